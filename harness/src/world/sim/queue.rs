//! Virtual time, and the events to come.

use std::collections::BTreeMap;
use std::task::Waker;

use super::network::InFlight;

/// How much time passes with each turn of the executor. Events and timers wait until no task is ready, though.
const TURN_NS: u64 = 1_000;

/// What happens at a moment.
pub(super) enum SimEvent {
    /// A datagram arrives.
    Arrival(InFlight),
    /// A timer is due for which this task waits.
    Timer(Waker),
}

/// An event's time and number. Events of the same time happen in the order in which they were added.
pub(super) type EventKey = (u64, u64);

/// The time, and the events to come.
#[derive(Default)]
pub(super) struct EventQueue {
    /// Nanoseconds since the start of the simulation. Never decreases.
    now_ns: u64,
    pub(super) events: BTreeMap<EventKey, SimEvent>,
    added: u64,
}

impl EventQueue {
    pub(super) const fn now_ns(&self) -> u64 {
        self.now_ns
    }

    pub(super) fn add(&mut self, at_ns: u64, event: SimEvent) -> EventKey {
        self.added += 1;
        let key = (at_ns, self.added);
        self.events.insert(key, event);
        key
    }

    /// The time of the next event; now if it is overdue.
    pub(super) fn next_ns(&self) -> Option<u64> {
        self.events.keys().next().map(|(at, _)| (*at).max(self.now_ns))
    }

    /// Advances to the next event and removes it.
    pub(super) fn pop(&mut self) -> Option<SimEvent> {
        let ((at, _), event) = self.events.pop_first()?;
        self.advance_to(at);
        Some(event)
    }

    /// Advances to a time, unless it is over.
    pub(super) fn advance_to(&mut self, at_ns: u64) {
        self.now_ns = self.now_ns.max(at_ns);
    }

    /// Advances by a turn of the executor.
    pub(super) const fn advance_turn(&mut self) {
        self.now_ns += TURN_NS;
    }
}
