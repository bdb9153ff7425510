//! The service answers again once the faults have ended. A service that answers nothing is linearizable too.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize as _;
use serde::de::IgnoredAny;

use super::checker::seconds;
use super::event::{Event, EventKind};
use super::linearizable::ClientEvent;
use super::rules::{FinishedRun, Violation};

/// The name of this checker.
pub(crate) const ANSWERS_AGAIN: &str = "answers-again";
/// What the kind of a client's events begins with. Its name follows.
pub(crate) const OPERATIONS_OF: &str = "operations of ";

/// Clients whose last failure is longer ago at the end of the run have stopped asking, as those with a `count` do.
const STILL_ASKING: Duration = Duration::from_secs(15);

/// What the clients of one name have got since some time.
#[derive(Default)]
pub(crate) struct Unanswered {
    failures: u64,
    last_failure_ns: u64,
    last_reason: String,
}

pub(super) fn check(run: &FinishedRun<'_>) -> Vec<Violation> {
    let ends: Option<Vec<Duration>> = run.faults.iter().map(|fault| fault.ended).collect();
    let Some(ends) = ends else {
        return vec![Violation::unjudged("whether the service answers again", "a fault has not ended")];
    };
    // The calm phase also ends the fault points, and what steps have done is over by then.
    let is_step_end =
        |event: &&Event| run.scenario.calm.is_some() && matches!(event.kind, EventKind::StepEnded { .. });
    let last_step_ns = run.history.events.iter().rfind(is_step_end).map_or(0, |event| event.at_ns);
    let since_ns = ends.into_iter().map(|end| end.as_nanos() as u64).fold(last_step_ns, u64::max);

    let still_asks = |it: &Unanswered| Duration::from_nanos(it.last_failure_ns) + STILL_ASKING >= run.ended;
    let stuck = unanswered(&run.history.events, since_ns).into_iter().filter(|(_, it)| still_asks(it));
    let violation = |(client, it): (&str, Unanswered)| {
        let Unanswered { failures, last_failure_ns, last_reason } = it;
        let (since, last) = (seconds(since_ns), seconds(last_failure_ns));
        Violation::new(
            format!("`{client}` gets an answer once the faults have ended"),
            format!(
                "since {since}, {failures} operations have failed and none was answered\nthe last one, at {last}: {last_reason}"
            ),
        )
    };
    stuck.map(violation).collect()
}

/// The clients, by name, whose operations since this time have all failed.
pub(crate) fn unanswered(events: &[Event], since_ns: u64) -> BTreeMap<&str, Unanswered> {
    let mut invoked = BTreeSet::new();
    let mut answered = BTreeSet::new();
    let mut failed: BTreeMap<&str, Unanswered> = BTreeMap::new();
    for event in events.iter().filter(|event| event.at_ns >= since_ns) {
        let EventKind::Recorded { kind, value, .. } = &event.kind else { continue };
        let Some(client) = kind.strip_prefix(OPERATIONS_OF) else { continue };
        match ClientEvent::<IgnoredAny, IgnoredAny>::deserialize(value) {
            Ok(ClientEvent::Invoked(id, _)) => drop(invoked.insert(id)),
            Ok(ClientEvent::Answered(id, _)) if invoked.contains(&id) => drop(answered.insert(client)),
            Ok(ClientEvent::Failed(id, reason) | ClientEvent::GivenUp(id, reason))
                if invoked.contains(&id) =>
            {
                let of = failed.entry(client).or_default();
                *of = Unanswered {
                    failures: of.failures + 1,
                    last_failure_ns: event.at_ns,
                    last_reason: reason,
                };
            }
            _ => {}
        }
    }
    failed.retain(|client, _| !answered.contains(client));
    failed
}
