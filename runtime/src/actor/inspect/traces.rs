//! Takes the events of a trace.

use crate::actor::runtime::Runtime;
use crate::actor::trace::{Record, TraceState};

/// The oldest unread events of a trace.
pub(crate) struct TraceBatch {
    pub(crate) events: Vec<Record>,
    /// Whether more are waiting.
    pub(crate) more: bool,
    /// Events that were lost so far.
    pub(crate) lost: u64,
    pub(crate) state: TraceState,
}

impl Runtime {
    /// Takes up to `max` events. `None` if the owner has no such trace.
    pub(crate) fn take_trace_events(&self, owner: u64, id: u64, max: usize) -> Option<TraceBatch> {
        let mut batch = None;
        self.read_trace(owner, id, &mut |trace| {
            batch = Some(TraceBatch {
                events: trace.events.drain(..trace.events.len().min(max)).collect(),
                more: !trace.events.is_empty(),
                lost: trace.lost,
                state: trace.state,
            });
        });
        batch
    }
}
