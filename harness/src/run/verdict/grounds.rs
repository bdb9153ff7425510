//! The grounds for a verdict, and the one place that makes a verdict from them.
//!
//! A check cannot say that it holds without saying what it has [`Examined`], and [`outcome`] gives no pass without the
//! result of each check. What a run has not tested is a [`Gap`], which makes it invalid unless the file tolerates it.

use std::num::NonZeroU64;

use regatta_scenario::document::evidence::{CheckResult, Evidence, Examined, Skip};
use regatta_scenario::document::finding::{Kind, Subject};
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::Tolerance;
use regatta_scenario::{Scenario, exit};
use regatta_text::name_text;

use crate::run::session::{Gap, Part, RemarkKind, Session};

/// Names that one message lists.
const NAMES_SHOWN_MAX: usize = 5;
/// Gaps that one run lists. Further ones tend to have the same cause.
const GAPS_SHOWN_MAX: usize = 10;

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

/// What a run has tested, and what it has not.
#[must_use]
pub(crate) struct Grounds {
    pub(super) evidence: Evidence,
    pub(super) gaps: Vec<Gap>,
}

impl Grounds {
    /// Makes a finding or a note of each gap. A report gets its evidence only from here.
    pub(crate) fn weigh(self, session: &Session) -> Evidence {
        let Self { mut evidence, mut gaps } = self;
        // After a failure much is untested. That failure is the finding to read.
        if session.has_findings() {
            return evidence;
        }
        gaps.splice(..0, std::mem::take(&mut session.results.lock().gaps));
        gaps.dedup();

        let mut findings = Vec::new();
        for gap in gaps {
            if let Part::Expectation(index) = gap.of
                && let result @ CheckResult::Held(_) = &mut evidence.checks[index].result
            {
                *result = CheckResult::Unjudged { cause: Skip::NoSubject, reason: gap.why.clone() };
            }
            findings.extend(refusal(session, gap));
        }
        findings.into_iter().take(GAPS_SHOWN_MAX).for_each(|found| session.find(found));
        evidence
    }
}

/// The finding about a gap. If the file tolerates the gap, the run gets a note instead.
fn refusal(session: &Session, Gap { of, allowed_by, why }: Gap) -> Option<Finding> {
    let table = Table::of(&session.scenario, &of, allowed_by);
    let word = allowed_by.name();
    let kind = match of {
        _ if table.tolerate.contains(&allowed_by) => RemarkKind::Other,
        _ if !allows(&session.scenario, allowed_by) => {
            let place = table.name.map_or("the file".to_owned(), |name| format!("this {name}"));
            let message = format!("{why}\nif that is intended, give {place} `tolerate = [\"{word}\"]`");
            return Some(Finding {
                line: table.line,
                ..Finding::new(Outcome::Invalid, table.subject, message)
            });
        }
        Part::Expectation(_) => RemarkKind::SkippedCheck,
        _ => RemarkKind::Untested(word.to_owned()),
    };

    let is_fault = allowed_by == Tolerance::IdleFaults;
    session.note(kind.saying(if is_fault {
        why
    } else {
        format!("{}: {why}", name_text(table.subject.to_string()))
    }));
    None
}

/// The table that a gap concerns.
struct Table<'a> {
    subject: Subject,
    /// Absent if the file has no such table.
    name: Option<&'static str>,
    line: Option<usize>,
    tolerate: &'a [Tolerance],
}

impl<'a> Table<'a> {
    fn of(scenario: &'a Scenario, part: &Part, allowed_by: Tolerance) -> Self {
        let fault = Subject::Fault { name: None };
        let (subject, name, line, tolerate) = match part {
            Part::Expectation(index) => {
                let it = &scenario.expectations[*index];
                (Subject::Expectation { id: it.id.clone() }, "expectation", it.line, &it.tolerate)
            }
            Part::Step(index) => {
                let it = &scenario.steps[*index];
                let step = Subject::Step { verb: it.verb.to_owned(), id: it.id.clone() };
                (
                    if allowed_by == Tolerance::IdleFaults { fault } else { step },
                    "step",
                    Some(it.line),
                    &it.tolerate,
                )
            }
            Part::Load(index) => {
                let it = &scenario.loads[*index];
                (Subject::Load { id: Some(it.id.clone()) }, "load", Some(it.line), &it.tolerate)
            }
            Part::Nemesis(index) => {
                let it = &scenario.nemeses[*index];
                (fault, "nemesis", Some(it.line), &it.tolerate)
            }
            Part::File(subject) => {
                return Self { subject: subject.clone(), name: None, line: None, tolerate: &[] };
            }
        };
        Self { subject, name: line.and(Some(name)), line, tolerate }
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
    let is_good = checks.iter().zip(&scenario.expectations).all(|(check, expectation)| match check.result {
        CheckResult::Held(_) => true,
        CheckResult::Unjudged { cause: Skip::FailedStep, .. } => allows(scenario, Tolerance::FailedSteps),
        CheckResult::Unjudged { cause: Skip::NoSubject, .. } => {
            expectation.tolerate.contains(&Tolerance::MissingEvidence)
                || allows(scenario, Tolerance::MissingEvidence)
        }
        CheckResult::Unjudged { cause: Skip::NoVerdict, .. } | CheckResult::Failed => false,
    });
    (is_complete && is_good).then_some(Outcome::Pass)
}

fn allows(scenario: &Scenario, tolerance: Tolerance) -> bool {
    // Added faults may leave any check without evidence.
    scenario.tolerates(tolerance) || tolerance == Tolerance::MissingEvidence && scenario.has_added_faults()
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
