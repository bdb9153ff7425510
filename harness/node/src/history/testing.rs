//! Short histories for the tests of checkers and reports.

use regatta::{Incarnation, Pid};

use super::checker::History;
use super::event::{Event, EventKind, MessageEvent};

/// A process on the node 1 or 2.
pub fn pid(node: u64, serial: u64) -> Pid {
    Pid::new(Incarnation::from_raw(node), serial)
}

/// These events, a nanosecond apart, on the running nodes `n1` and `n2`.
pub fn history(events: Vec<EventKind>) -> History {
    let events = events.into_iter().zip(1..).map(|(kind, at_ns)| Event { at_ns, kind }).collect();
    let nodes = [(Incarnation::from_raw(1), "n1".to_owned()), (Incarnation::from_raw(2), "n2".to_owned())];
    History {
        events,
        nodes: nodes.into(),
        running: vec![Incarnation::from_raw(1), Incarnation::from_raw(2)],
        ..History::default()
    }
}

/// A small message with this number.
pub fn message(from: Pid, to: Pid, number: u64) -> MessageEvent {
    MessageEvent { from, to, kind: "data".to_owned(), number, bytes: 32 }
}
