//! Expectations that hold, but may have tested nothing. A correct file can have each of these, so they are only warnings.

use regatta_node::history::{Event, EventKind, STATE_ENTERED};
use regatta_scenario::Scenario;
use regatta_scenario::condition::Condition;
use regatta_scenario::judge::Verdict;
use regatta_scenario::model::{Expectation, Rule};

use crate::run::session::Session;

/// The fields of `received` that stay 0 unless a message arrives.
const FLAWS_OF_MESSAGES: [&str; 4] = ["out_of_order", "corrupt", "duplicates", "gaps"];

/// Why an expectation that holds may have tested nothing.
pub(super) fn about(session: &Session, expectation: &Expectation, verdict: &Verdict) -> Option<String> {
    let other = || {
        without_time(session, expectation).or_else(|| without_subject(session, expectation.rule.condition()?))
    };
    verdict.vacuity(expectation).or_else(|| other().map(str::to_owned))
}

/// A rule about a stretch of time that has none.
fn without_time(session: &Session, expectation: &Expectation) -> Option<&'static str> {
    let Scenario { steps, loads, calm, .. } = &*session.scenario;
    let is_over_time = match &expectation.rule {
        Rule::History(name) => !session.options.behaviours.audits.contains_key(name),
        rule => matches!(rule, Rule::Always(_) | Rule::Never(_)),
    };
    let begins_at_end = steps.last().is_none_or(|last| last.id.is_some() && last.id == expectation.since);
    (is_over_time && begins_at_end && loads.is_empty() && calm.is_none())
        .then_some("the run ends as soon as it applies; add a step such as `sleep`")
}

/// A condition on something that the run has never had.
fn without_subject(session: &Session, condition: &Condition) -> Option<&'static str> {
    let reads = |field: &str| condition.words().any(|word| word == field);
    if reads("received")
        && FLAWS_OF_MESSAGES.into_iter().any(reads)
        && session.shared.tallies.total().values().all(|counts| *counts == Default::default())
    {
        return Some("no process has received a message");
    }

    let is_state =
        |event: &Event| matches!(&event.kind, EventKind::Recorded { kind, .. } if kind == STATE_ENTERED);
    (reads("states") && session.shared.recorder.select(&is_state).is_empty())
        .then_some("no node has reported a state")
}
