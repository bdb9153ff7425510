//! The events to come.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::task::Waker;

use regatta_os::sockets::{Packet, SocketId};

use super::network::{InFlight, TcpEvent};

/// What happens at a moment.
pub(super) enum SimEvent {
    /// A datagram arrives.
    Arrival(InFlight),
    /// A segment arrives, or something else happens to a TCP stream.
    Tcp(TcpEvent),
    /// A packet of a service's own socket arrives.
    Packet(Box<Packet>),
    /// A timer of such a socket is due.
    Socket(SocketId),
    /// The threads wake up that wait for such a socket.
    Wake(SocketId),
    /// A timer is due for which this task waits.
    Timer(Waker),
    /// The wait of a node's thread times out.
    Threads,
}

/// Identifies an event. Events of the same time happen in the order in which they were added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct EventKey {
    at_ns: u64,
    number: u64,
    slot: usize,
}

/// The events to come. They are large, so they stay in their slots while a heap orders their keys.
#[derive(Default)]
pub(super) struct EventQueue {
    /// Also those of cancelled events, until they come first or are the majority.
    keys: BinaryHeap<Reverse<EventKey>>,
    slots: Vec<Slot>,
    free: Vec<usize>,
    added: u64,
}

#[derive(Default)]
struct Slot {
    /// That of its event; 0 if it is free.
    number: u64,
    event: Option<SimEvent>,
}

impl EventQueue {
    pub(super) fn add(&mut self, at_ns: u64, event: SimEvent) -> EventKey {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Slot::default());
            self.slots.len() - 1
        });
        self.added += 1;
        self.slots[slot] = Slot { number: self.added, event: Some(event) };

        let key = EventKey { at_ns, number: self.added, slot };
        self.keys.push(Reverse(key));
        key
    }

    /// An event that has neither happened nor been cancelled.
    pub(super) fn get_mut(&mut self, key: EventKey) -> Option<&mut SimEvent> {
        let slot = &mut self.slots[key.slot];
        slot.event.as_mut().filter(|_| slot.number == key.number)
    }

    /// Removes an event, unless it has happened.
    pub(super) fn cancel(&mut self, key: EventKey) {
        self.take(key);
        let pending = self.slots.len() - self.free.len();
        if self.keys.len() > 2 * pending + CANCELLED_KEPT {
            self.keys.retain(|Reverse(key)| self.slots[key.slot].number == key.number);
        }
    }

    /// The time of the next event.
    pub(super) fn next_ns(&mut self) -> Option<u64> {
        loop {
            let Reverse(key) = self.keys.peek()?;
            if self.slots[key.slot].number == key.number {
                return Some(key.at_ns);
            }
            self.keys.pop();
        }
    }

    /// Removes the next event.
    pub(super) fn pop(&mut self) -> Option<SimEvent> {
        self.next_ns()?;
        let Reverse(key) = self.keys.pop()?;
        self.take(key)
    }

    /// Removes the next event if it is a packet that is due and wanted.
    pub(super) fn pop_packet(
        &mut self,
        now_ns: u64,
        is_wanted: impl Fn(&Packet) -> bool,
    ) -> Option<Box<Packet>> {
        self.next_ns().filter(|due_ns| *due_ns <= now_ns)?;
        let Reverse(key) = *self.keys.peek()?;
        if !matches!(self.get_mut(key)?, SimEvent::Packet(packet) if is_wanted(packet)) {
            return None;
        }
        let Some(SimEvent::Packet(packet)) = self.pop() else {
            unreachable!("the next event is that packet")
        };
        Some(packet)
    }

    fn take(&mut self, key: EventKey) -> Option<SimEvent> {
        let slot = &mut self.slots[key.slot];
        if slot.number != key.number {
            return None;
        }
        slot.number = 0;
        self.free.push(key.slot);
        slot.event.take()
    }
}

/// So many keys of cancelled events are not worth a pass over the heap.
const CANCELLED_KEPT: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    fn add(queue: &mut EventQueue, at_ns: u64) -> EventKey {
        queue.add(at_ns, SimEvent::Timer(Waker::noop().clone()))
    }

    #[test]
    fn events_happen_by_time_and_then_in_the_order_in_which_they_were_added() {
        let mut queue = EventQueue::default();
        let [late, cancelled, first] = [9, 1, 5].map(|at_ns| add(&mut queue, at_ns));
        queue.cancel(cancelled);
        // It takes the slot of the cancelled one, whose key must not reach it.
        let second = add(&mut queue, 5);
        queue.cancel(cancelled);

        for key in [first, second, late] {
            assert_eq!(queue.next_ns(), Some(key.at_ns));
            assert!(queue.get_mut(key).is_some() && queue.pop().is_some() && queue.get_mut(key).is_none());
        }
        assert!(queue.next_ns().is_none() && queue.pop().is_none());
    }

    #[test]
    fn cancelled_events_do_not_pile_up() {
        let mut queue = EventQueue::default();
        add(&mut queue, 1);
        for at_ns in 2..1_000 {
            let key = add(&mut queue, at_ns);
            queue.cancel(key);
        }
        assert!(queue.keys.len() <= 2 + CANCELLED_KEPT && queue.slots.len() == 2);
        assert_eq!(queue.next_ns(), Some(1));
    }
}
