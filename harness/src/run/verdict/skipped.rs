//! Why a run has not judged an expectation. The judge writes these notes, and `explore` counts them.

use std::fmt;

use regatta_node::history::{NO_PANIC, Subject};
use regatta_scenario::Scenario;
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::{Expectation, Rule};
use regatta_text::name_text;

use super::RunReport;

/// Why a run says nothing about an expectation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Skip {
    /// It may depend on a step that has failed.
    FailedStep,
    /// The history has no event that its checker reads.
    NoSubject,
    /// The checker could not decide, or the run had gone wrong before.
    NoVerdict,
}

impl Skip {
    /// `None` if the run has judged the expectation.
    pub(crate) fn of(report: &RunReport, expectation: &Expectation) -> Option<Self> {
        if let Some(finding) = finding_about(report, &expectation.id) {
            return (finding.outcome != Outcome::Fail).then_some(Self::NoVerdict);
        }
        let noted = Self::notes(expectation).find(|(_, note)| report.notes.contains(note));

        // Panics are looked for even in a run that has failed.
        let is_of_panics = matches!(&expectation.rule, Rule::History(checker) if checker == NO_PANIC);
        let may_end_run = |finding: &Finding| {
            !finding.what.starts_with("expectation ") && (finding.outcome != Outcome::Fail || !is_of_panics)
        };
        noted.map(|(skip, _)| skip).or(report.findings.iter().any(may_end_run).then_some(Self::NoVerdict))
    }

    /// Whether a note says that an expectation was skipped.
    pub(crate) fn is_note(text: &str, scenario: &Scenario) -> bool {
        scenario.expectations.iter().flat_map(Self::notes).any(|(_, note)| note == text)
    }

    /// The notes that the judge may write about an expectation.
    fn notes(expectation: &Expectation) -> impl Iterator<Item = (Self, String)> {
        let of_checker = match &expectation.rule {
            Rule::History(name) => {
                Subject::of(name).map(|subject| (Self::NoSubject, no_subject(name, subject)))
            }
            _ => None,
        };
        of_checker.into_iter().chain([(Self::FailedStep, failed_step(expectation))])
    }
}

impl fmt::Display for Skip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::FailedStep => "skipped after a failed step",
            Self::NoSubject => "nothing to judge",
            Self::NoVerdict => "a failure or an invalid result came first",
        })
    }
}

/// The first finding about the expectation with this id.
pub(crate) fn finding_about<'a>(report: &'a RunReport, id: &str) -> Option<&'a Finding> {
    let what = format!("expectation `{id}`");
    report.findings.iter().find(|finding| finding.what == what)
}

pub(super) fn failed_step(expectation: &Expectation) -> String {
    format!("expectation `{}` was not judged, because a step has failed", name_text(&expectation.id))
}

pub(super) fn no_subject(checker: &str, subject: Subject) -> String {
    format!("`{checker}` had nothing to judge: {}", subject.absence())
}
