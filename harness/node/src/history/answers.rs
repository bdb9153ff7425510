//! The service answers again once the faults have ended. A service that answers nothing is linearizable too.

use std::collections::BTreeSet;
use std::time::Duration;

use litemap::LiteMap;
use serde::Deserialize as _;
use serde::de::IgnoredAny;

use super::checker::seconds;
use super::event::{Event, EventKind};
use super::linearizable::ClientEvent;
use super::rules::{FinishedRun, Violation};

/// The name of this checker.
pub const ANSWERS_AGAIN: &str = "answers-again";
/// What the kind of a client's events begins with. Its name follows.
pub const OPERATIONS_OF: &str = "operations of ";

/// Clients whose last failure is longer ago at the end of the run have stopped asking, as those with a `count` do.
const STILL_ASKING: Duration = Duration::from_secs(15);
/// An operation that is open at the end of the run is a failure once it has had so long.
const OPEN_TOO_LONG: Duration = Duration::from_secs(10);

/// What one client has got since some time.
#[derive(Default)]
pub struct Outcomes<'a> {
    /// The name that it was added with.
    name: &'a str,
    node: &'a str,
    is_answered: bool,
    /// Those that it has begun since its node started.
    operations: u64,
    failures: u64,
    /// With its time.
    last_failure: Option<(u64, String)>,
    /// When the operation began that has not ended.
    open_ns: Option<u64>,
}

impl Outcomes<'_> {
    /// Whether the client has got an answer, or has ended the last of its `count` operations.
    pub fn needs_no_more(&self, count: Option<u64>) -> bool {
        self.is_answered || self.open_ns.is_none() && count.is_some_and(|count| self.operations >= count)
    }
}

pub(super) fn check(run: &FinishedRun<'_>) -> Vec<Violation> {
    let Some(since_ns) = calm_since_ns(run) else {
        return vec![Violation::unjudged("whether the service answers again", "a fault has not ended")];
    };

    let age = |at_ns| run.ended.saturating_sub(Duration::from_nanos(at_ns));
    let violation = |(label, of): (&str, Outcomes<'_>)| {
        let last = match (of.last_failure, of.open_ns) {
            (Some((at_ns, reason)), _) if age(at_ns) <= STILL_ASKING => {
                format!("the last failure, at {}: {reason}", seconds(at_ns))
            }
            (_, Some(at_ns)) if age(at_ns.max(since_ns)) >= OPEN_TOO_LONG => {
                format!("the operation of {} has not ended", seconds(at_ns))
            }
            _ => return None,
        };
        let since = seconds(since_ns);
        Some(Violation::new(
            format!("`{}` gets an answer once the faults have ended", of.name),
            format!("since {since}, `{label}` has had {} failures and no answer\n{last}", of.failures),
        ))
    };
    unanswered(&run.history.events, since_ns).into_iter().filter_map(violation).collect()
}

/// From when on the clients must get answers; `None` if a fault has not ended.
pub fn calm_since_ns(run: &FinishedRun<'_>) -> Option<u64> {
    // The calm phase also ends the fault points, and what steps have done is over by then.
    let is_step_end =
        |event: &&Event| run.scenario.calm.is_some() && matches!(event.kind, EventKind::StepEnded { .. });
    let last_step_ns = run.history.events.iter().rfind(is_step_end).map_or(0, |event| event.at_ns);
    run.faults
        .iter()
        .try_fold(last_step_ns, |since_ns, fault| Some(since_ns.max(fault.ended?.as_nanos() as u64)))
}

/// Whether [`unanswered`] reads an event.
pub fn is_about_answers(event: &Event) -> bool {
    match &event.kind {
        EventKind::Recorded { kind, .. } => kind.starts_with(OPERATIONS_OF),
        kind => matches!(kind, EventKind::Node { .. }),
    }
}

/// The clients, by label, that have asked since this time and have got no answer.
pub fn unanswered(events: &[Event], since_ns: u64) -> LiteMap<&str, Outcomes<'_>> {
    let mut clients = outcomes(events, since_ns);
    clients.retain(|_, of| !of.is_answered && (of.failures > 0 || of.open_ns.is_some()));
    clients
}

/// What each client of a running node has got since this time, by label. One that has never asked is missing.
pub fn outcomes(events: &[Event], since_ns: u64) -> LiteMap<&str, Outcomes<'_>> {
    let mut clients: LiteMap<&str, Outcomes<'_>> = LiteMap::new();
    let mut gone = BTreeSet::new();
    for Event { at_ns, kind } in events {
        match kind {
            EventKind::Node { node, runs: false } => {
                clients.retain(|_, of| of.node != node);
                gone.insert(node.as_str());
            }
            EventKind::Node { node, runs: true } => drop(gone.remove(node.as_str())),
            _ => {}
        }
        let EventKind::Recorded { node, label, kind, value } = kind else { continue };
        let Some(name) = kind.strip_prefix(OPERATIONS_OF) else { continue };
        let of = clients.entry(label).or_insert_with(|| Outcomes { name, node, ..Outcomes::default() });

        // A client does one operation at a time. One that began under the faults says nothing.
        let counts = of.open_ns.take().is_some_and(|open_ns| open_ns >= since_ns);
        match ClientEvent::<IgnoredAny, IgnoredAny>::deserialize(value) {
            Ok(ClientEvent::Invoked(..)) => {
                of.operations += 1;
                of.open_ns = Some(*at_ns);
            }
            Ok(ClientEvent::Answered(..)) => of.is_answered |= counts,
            Ok(ClientEvent::Failed(_, reason) | ClientEvent::GivenUp(_, reason)) if counts => {
                of.failures += 1;
                of.last_failure = Some((*at_ns, reason));
            }
            _ => {}
        }
    }
    // A node that leaves counts as gone while its clients can still begin an operation.
    clients.retain(|_, of| !gone.contains(of.node));
    clients
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operation_that_begins_while_its_node_leaves_needs_no_answer() {
        let value = serde_json::to_value(ClientEvent::<(), ()>::Invoked(0, ())).expect("it is JSON");
        let invoked = EventKind::Recorded {
            node: "n1".to_owned(),
            label: "client".to_owned(),
            kind: format!("{OPERATIONS_OF}client"),
            value,
        };
        let gone = EventKind::Node { node: "n1".to_owned(), runs: false };
        let events = [gone, invoked].map(|kind| Event { at_ns: 1, kind });

        assert_eq!((unanswered(&events[1..], 0).len(), unanswered(&events, 0).len()), (1, 0));
    }
}
