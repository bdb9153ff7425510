//! Decides whether two findings are the same failure.

use regatta_scenario::Scenario;
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::draft::Draft;
use regatta_scenario::model::Rule;

use crate::run::STANDSTILL;

/// A failure without its numbers, which differ from run to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Same {
    outcome: Outcome,
    /// The expectation, the step, or the check that is always on.
    what: String,
    /// What happened, with `#` for numbers.
    message: String,
    /// The index of the step in the first file, if it is a step.
    step: Option<usize>,
}

impl Same {
    /// The failure of a finding. Steps are those of `draft`, or else of the first file.
    pub(super) fn of(finding: &Finding, scenario: &Scenario, draft: Option<&Draft>) -> Self {
        let on_line = |line| scenario.steps.iter().position(|step| step.line == line);
        let index = finding.line.and_then(on_line);
        // Which of several processes is the busiest, in the second line, differs from run to run.
        let first_line = finding.message.lines().next().filter(|_| finding.what == STANDSTILL);
        Self {
            outcome: finding.outcome,
            what: finding.what.clone(),
            message: masked(first_line.unwrap_or(&finding.message)),
            step: index.and_then(|index| draft.map_or(Some(index), |draft| draft.step(index))),
        }
    }
}

/// Whether a failure can only come from the cluster, and not from a missing part of the scenario: checks that are always
/// on, checkers of the history, and conditions that hold from the first step on.
pub(super) fn is_universal(finding: &Finding, scenario: &Scenario) -> bool {
    let expectation =
        scenario.expectations.iter().find(|it| finding.what == format!("expectation `{}`", it.id));
    match expectation {
        Some(expectation) => match expectation.rule {
            Rule::History(_) => true,
            Rule::Always(_) | Rule::Never(_) => expectation.since.is_none(),
            _ => false,
        },
        None => finding.what.starts_with("always on") || finding.outcome == Outcome::Internal,
    }
}

fn masked(message: &str) -> String {
    let mut masked = String::new();
    for character in message.chars() {
        match character {
            '0'..='9' if masked.ends_with('#') => {}
            '0'..='9' => masked.push('#'),
            other => masked.push(other),
        }
    }
    masked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_make_no_other_failure_and_words_do() {
        assert_eq!(masked("did not hold 3.03 s into the run"), masked("did not hold 12.5 s into the run"));
        assert_ne!(masked("held 3 s into the run"), masked("was never judged"));
    }
}
