//! The grounds for a verdict, and the one place that makes a verdict from them.
//!
//! A check cannot say that it holds without saying what it has [`Examined`], and [`outcome`] gives no pass without the
//! result of each check. What a run has not tested is a [`Gap`], which makes it invalid or becomes a warning.

use std::num::NonZeroU64;

use regatta_scenario::document::evidence::{CheckResult, Evidence, Examined, Skip};
use regatta_scenario::document::finding::{Kind, Subject};
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::Tolerance;
use regatta_scenario::{Scenario, exit};
use regatta_text::name_text;

use crate::run::session::{Remark, Session};

/// Names that one message lists.
const NAMES_SHOWN_MAX: usize = 5;

/// What a check returns.
#[must_use]
pub(crate) enum Checked {
    /// It has found nothing wrong in this.
    Held(Examined),
    /// It has failed, or cannot decide.
    Objected(Vec<Finding>),
    /// It could not have failed, for this reason.
    Vacuous(String),
    /// It may depend on a step whose failure was tolerated.
    AfterFailedStep,
    /// The run had failed before, so the check did not get its time.
    CutShort,
}

impl Checked {
    /// The result of a check that has found nothing wrong in `count` things. `if_none` is the reason if that is 0.
    pub(super) fn counted(count: usize, examined: fn(NonZeroU64) -> Examined, if_none: &str) -> Self {
        match NonZeroU64::new(count as u64) {
            Some(count) => Self::Held(examined(count)),
            None => Self::Vacuous(if_none.to_owned()),
        }
    }

    pub(super) fn result(&self) -> CheckResult {
        let (cause, reason) = match self {
            Self::Held(examined) => return CheckResult::Held(*examined),
            Self::Objected(all) if all.iter().any(|it| it.outcome == Outcome::Fail) => {
                return CheckResult::Failed;
            }
            Self::Objected(all) => (Skip::NoVerdict, all.first().map_or("", |it| &it.message)),
            Self::Vacuous(reason) => (Skip::NoSubject, reason.as_str()),
            Self::AfterFailedStep => (Skip::FailedStep, "a step has failed"),
            Self::CutShort => (Skip::NoVerdict, "the run had gone wrong before"),
        };
        CheckResult::Unjudged { cause, reason: reason.to_owned() }
    }
}

impl From<Finding> for Checked {
    fn from(finding: Finding) -> Self {
        Self::Objected(vec![finding])
    }
}

/// The failure that a check has found. The caller of the check adds the expectation.
pub(super) fn failure(kind: Kind, message: String) -> Finding {
    Finding::failure(Subject::Unknown, kind, message)
}

/// The same for a check that cannot decide.
pub(super) fn no_verdict(message: String) -> Finding {
    Finding::new(Outcome::Invalid, Subject::Unknown, message)
}

/// Something that the file asks for, and that the run has not tested.
pub(super) enum Gap {
    /// A check could not have failed.
    NoEvidence(Finding),
    /// A fault has reached nothing.
    IdleFault(Finding),
    /// A correct file can have this gap too.
    Warning(Remark),
}

impl Gap {
    /// A warning of no particular kind.
    pub(super) fn warning(text: String) -> Self {
        Self::Warning(text.into())
    }
}

/// What a run has tested, and what it has not.
#[must_use]
pub(crate) struct Grounds {
    pub(super) evidence: Evidence,
    pub(super) gaps: Vec<Gap>,
}

impl Grounds {
    /// Makes a finding or a warning of each gap. A report gets its evidence only from here.
    pub(crate) fn weigh(self, session: &Session) -> Evidence {
        // After a failure much is untested. That failure is the finding to read.
        if session.has_findings() {
            return self.evidence;
        }

        for gap in self.gaps {
            let (mut found, tolerance) = match gap {
                Gap::NoEvidence(found) => (found, Tolerance::MissingEvidence),
                Gap::IdleFault(found) => (found, Tolerance::IdleFaults),
                Gap::Warning(warning) => {
                    session.warn(warning);
                    continue;
                }
            };
            if !allows(&session.scenario, tolerance) {
                found.message +=
                    &format!("\nif that is intended, add \"{}\" to `tolerate`", tolerance.name());
                session.find(found);
            } else if tolerance == Tolerance::IdleFaults {
                session.warn(found.message);
            } else {
                session.warn(format!("{}: {}", name_text(&found.what), found.message));
            }
        }
        self.evidence
    }
}

/// The outcome of a run: that of its worst finding, or a pass if the evidence covers each expectation. `None` if there is
/// neither, which is a bug in the harness.
pub(super) fn outcome(
    scenario: &Scenario,
    findings: &[Finding],
    evidence: Option<&Evidence>,
) -> Option<Outcome> {
    let outcomes = || findings.iter().map(|finding| finding.outcome);
    let code = exit::combine(outcomes().map(Outcome::code));
    if let Some(worst) = outcomes().find(|outcome| outcome.code() == code) {
        return Some(worst);
    }

    let checks = &evidence?.checks;
    let is_complete = checks.iter().map(|it| &it.id).eq(scenario.expectations.iter().map(|it| &it.id));
    let is_good = checks.iter().all(|check| match check.result {
        CheckResult::Held(_) => true,
        CheckResult::Unjudged { cause: Skip::FailedStep, .. } => allows(scenario, Tolerance::FailedSteps),
        CheckResult::Unjudged { cause: Skip::NoSubject, .. } => allows(scenario, Tolerance::MissingEvidence),
        CheckResult::Unjudged { cause: Skip::NoVerdict, .. } | CheckResult::Failed => false,
    });
    (is_complete && is_good).then_some(Outcome::Pass)
}

fn allows(scenario: &Scenario, tolerance: Tolerance) -> bool {
    // Added faults may leave any check without evidence.
    scenario.tolerates(tolerance) || tolerance == Tolerance::MissingEvidence && has_added_faults(scenario)
}

/// `explore` writes these two tolerances into a file to which it adds faults.
pub(super) fn has_added_faults(scenario: &Scenario) -> bool {
    scenario.tolerates(Tolerance::FailedSteps) && scenario.tolerates(Tolerance::IdleFaults)
}

/// Some names for a message; `None` if there is none.
pub(super) fn listed<'a>(mut names: impl Iterator<Item = &'a String>) -> Option<String> {
    let shown: Vec<String> =
        names.by_ref().take(NAMES_SHOWN_MAX).map(|name| format!("`{}`", name_text(name))).collect();
    match names.count() {
        _ if shown.is_empty() => None,
        0 => Some(shown.join(", ")),
        more => Some(format!("{} and {more} more", shown.join(", "))),
    }
}
