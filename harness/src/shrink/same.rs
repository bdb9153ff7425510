//! Decides whether two findings are the same failure.

use regatta_node::history::ANSWERS_AGAIN;
use regatta_scenario::Scenario;
use regatta_scenario::document::finding::{Kind, Subject};
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::draft::Draft;
use regatta_scenario::model::{Action, Rule, Tolerance};

use crate::run::Signature;

/// A failure without its data, which differs from run to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Same {
    outcome: Outcome,
    signature: Signature,
    /// The index of the step in the first file, if it is a step.
    step: Option<usize>,
}

impl Same {
    /// The failure of a finding. Steps are those of `draft`, or else of the first file.
    pub(super) fn of(finding: &Finding, scenario: &Scenario, draft: Option<&Draft>) -> Self {
        let on_line = |line| scenario.steps.iter().position(|step| step.line == line);
        let index = finding.line.and_then(on_line);
        Self {
            outcome: finding.outcome,
            signature: Signature::of(finding),
            step: index.and_then(|index| draft.map_or(Some(index), |draft| draft.step(index))),
        }
    }
}

/// Whether a failure can only come from the cluster, and not from a missing part of the scenario: checks that are always
/// on, checkers of the history, and conditions that hold from the first step on.
pub(super) fn is_universal(finding: &Finding, scenario: &Scenario) -> bool {
    let id = finding.subject.expectation();
    match scenario.expectations.iter().find(|it| id == Some(&it.id)) {
        Some(expectation) => match &expectation.rule {
            // Clients also get no answer if their server is missing.
            Rule::History(checker) => checker != ANSWERS_AGAIN,
            Rule::Always(_) | Rule::Never(_) => expectation.since.is_none(),
            _ => false,
        },
        // A program may also end because another one is missing.
        None if finding.subject == Subject::Exit && scenario.programs().count() > 1 => false,
        None => finding.subject.is_always_on() || finding.outcome == Outcome::Internal,
    }
}

/// Whether a finding is about a condition that must hold under added faults. It may be one that a missing process breaks too.
pub(super) fn is_despite_faults(finding: &Finding, scenario: &Scenario) -> bool {
    scenario.tolerates(Tolerance::FailedSteps)
        && expectation_of(finding, scenario).is_some_and(|rule| rule.condition().is_some())
}

/// The steps that end the faults of a file and let it recover, if the finding may be about that recovery. Without them, a
/// correct cluster would fail too.
pub(super) fn recovery_steps(finding: &Finding, scenario: &Scenario) -> Vec<usize> {
    let is_of_any_moment = match expectation_of(finding, scenario) {
        Some(Rule::Always(_) | Rule::Never(_)) => true,
        // A checker of rules knows the faults.
        Some(Rule::History(checker)) => {
            !matches!(finding.kind, Kind::Violation(_))
                || ["order", "delivery", "linearizable"].contains(&&**checker)
        }
        Some(_) => false,
        None => finding.subject.is_always_on(),
    };
    let is_step = matches!(finding.subject, Subject::Step { .. });
    if is_of_any_moment || scenario.calm.is_some() && !is_step {
        return Vec::new();
    }

    let failed = scenario.steps.iter().position(|step| is_step && Some(step.line) == finding.line);
    let done = &scenario.steps[..failed.unwrap_or(scenario.steps.len())];
    let Some(heal) = done.iter().rposition(|step| matches!(step.action, Action::Heal(_))) else {
        return Vec::new();
    };
    let sleeps = done[heal + 1..].iter().take_while(|step| matches!(step.action, Action::Sleep(_))).count();
    (heal..=heal + sleeps).collect()
}

/// The rule of the expectation that a finding is about.
fn expectation_of<'a>(finding: &Finding, scenario: &'a Scenario) -> Option<&'a Rule> {
    let mut all = scenario.expectations.iter();
    all.find(|it| finding.subject.expectation() == Some(&it.id)).map(|it| &it.rule)
}
