//! The receiver's half of a mailbox: the entries that were taken out of the inbox and not handled yet.
//!
//! It belongs to the body and is dropped with it.

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context as Poller, Poll};
use std::time::Duration;

use regatta_proto::id::Reference;

use super::cell::{ProcessCell, SELECTIVE, STOP, SUSPENDED};
use super::foreign;
use super::mailbox::{Envelope, Other, OverflowPolicy};
use super::receive_marker::{ReceiveMarker, ReceiveMarkers};
use super::received::Received;
use super::timers::Deadline;
use super::trace::Slot;
use super::typed_message::PendingMessage;
use crate::sync::atomic::Ordering;

pub(super) struct Receiver {
    pub(super) cell: Arc<ProcessCell>,
    queue: VecDeque<Envelope>,
    /// Receives left before the process yields.
    budget: u16,
    /// A receive inside a sub-executor of the body may have registered its waker.
    foreign: bool,
    /// Allocated with the first marker.
    markers: Option<Box<ReceiveMarkers>>,
}

impl Receiver {
    pub(super) fn new(cell: Arc<ProcessCell>) -> Self {
        Self { cell, queue: VecDeque::new(), budget: RECEIVE_BUDGET, foreign: false, markers: None }
    }

    /// The next message or signal. Typed messages stay in the queue: they are for the server's loop.
    #[inline]
    pub(super) fn poll_recv(&mut self, poller: &mut Poller<'_>) -> Poll<Received> {
        if !self.may_receive(poller) {
            return Poll::Pending;
        }
        if self.queue.is_empty() && !self.refill(poller) {
            return Poll::Pending;
        }
        if self.queue.front().is_some_and(Envelope::is_typed) {
            return self.poll_match(&mut 0, &mut |_| true, poller);
        }
        let envelope = self.take_first();
        Poll::Ready(self.hand_over(envelope))
    }

    /// The next entry of any kind.
    pub(super) fn poll_next(&mut self, poller: &mut Poller<'_>) -> Poll<Result<Received, PendingMessage>> {
        if !self.may_receive(poller) || self.queue.is_empty() && !self.refill(poller) {
            return Poll::Pending;
        }
        let envelope = self.take_first();
        self.count(&envelope);
        Poll::Ready(envelope.received())
    }

    /// The first message or signal that `wanted` accepts, after the first `seen` entries of the queue. `seen` counts up,
    /// so that each entry is looked at once.
    pub(super) fn poll_match(
        &mut self,
        seen: &mut usize,
        wanted: &mut impl FnMut(&Received) -> bool,
        poller: &mut Poller<'_>,
    ) -> Poll<Received> {
        if !self.may_receive(poller) {
            return Poll::Pending;
        }
        loop {
            while let Some(envelope) = self.queue.get_mut(*seen) {
                if matches(envelope, wanted) {
                    let envelope = self.take_out(*seen);
                    return Poll::Ready(self.hand_over(envelope));
                }
                *seen += 1;
            }
            if !self.refill(poller) {
                return Poll::Pending;
            }
        }
    }

    /// Polls `poll` until it is ready or `timeout` has passed.
    pub(super) async fn with_timeout<T>(
        &mut self,
        timeout: Duration,
        mut poll: impl FnMut(&mut Self, &mut Poller<'_>) -> Poll<T>,
    ) -> Option<T> {
        if timeout.is_zero() {
            return self.without_waiting(poll).await;
        }
        let cell = Arc::clone(&self.cell);
        let mut deadline = pin!(Deadline::after(cell.runtime(), Some(&cell), timeout));
        poll_fn(|poller| match poll(self, poller) {
            Poll::Pending => deadline.as_mut().poll(poller).map(|()| None),
            received => received.map(Some),
        })
        .await
    }

    /// Polls `poll` once. If it is pending, the process yields before it gets `None`: a body that asks in a loop then
    /// neither blocks its thread nor misses its exit signal.
    async fn without_waiting<T>(
        &mut self,
        mut poll: impl FnMut(&mut Self, &mut Poller<'_>) -> Poll<T>,
    ) -> Option<T> {
        let mut polled = false;
        poll_fn(|poller| {
            if polled {
                return Poll::Ready(None);
            }
            let out_of_budget = self.budget == 0;
            let received = poll(self, poller).map(Some);
            if received.is_pending() && !out_of_budget {
                polled = true;
                poller.waker().wake_by_ref();
            }
            received
        })
        .await
    }

    pub(super) fn make_marker(&mut self) -> ReceiveMarker {
        let mut state = self.cell.lock();
        state.mailbox.take(&mut self.queue);
        let may_be_dropped = state.mailbox.policy() == OverflowPolicy::DropOldest;
        drop(state);
        self.markers.get_or_insert_default().make(if may_be_dropped { 0 } else { self.queue.len() })
    }

    /// How many entries of the queue are before the marker.
    pub(super) fn position(&self, marker: ReceiveMarker) -> usize {
        self.markers.as_ref().map_or(0, |markers| markers.find(marker))
    }

    /// Removes the `Down` of a monitor, if it is in the mailbox.
    pub(super) fn remove_down(&mut self, monitor: Reference) {
        let is_it = |envelope: &Envelope| match envelope {
            Envelope::Other(Other::Signal(signal)) => {
                matches!(&**signal, Received::Down { reference, .. }
                    if *reference == monitor || planted!(WrongDownRemoved))
            }
            _ => false,
        };
        if !planted!(DownAfterDemonitor) {
            self.cell.lock().mailbox.take_at_least(&mut self.queue, is_it);
        }

        let down = self.queue.iter().position(is_it);
        if let Some(at) = down {
            self.take_out(at);
            self.cell.own.handled.add(1, 0);
        }
    }

    #[inline]
    fn take_first(&mut self) -> Envelope {
        if let Some(markers) = &mut self.markers {
            markers.taken(0);
        }
        self.queue.pop_front().expect("the queue is not empty")
    }

    fn take_out(&mut self, at: usize) -> Envelope {
        if at > 0 && !self.cell.has(SELECTIVE) {
            self.cell.set(SELECTIVE);
        }
        if let Some(markers) = &mut self.markers {
            markers.taken(at);
        }
        self.queue.remove(at).expect("the index was found in the queue")
    }

    /// Whether the process may receive now. If not, it is woken when it may.
    #[inline]
    fn may_receive(&mut self, poller: &mut Poller<'_>) -> bool {
        if self.cell.has(STOP | SUSPENDED) || self.budget == 0 {
            return self.may_receive_slow(poller);
        }
        true
    }

    #[cold]
    fn may_receive_slow(&mut self, poller: &mut Poller<'_>) -> bool {
        // `resume` wakes the process. A receive inside a sub-executor has its own waker, which must be registered.
        if !self.cell.is_woken_by(poller.waker()) {
            let mut state = self.cell.lock();
            let before = if self.cell.has(STOP | SUSPENDED) { state.wait(poller.waker()) } else { None };
            drop(state);
            drop(before);
            self.foreign = true;
        }
        if self.cell.has(STOP | SUSPENDED) {
            return false;
        }
        if self.budget == 0 {
            self.budget = RECEIVE_BUDGET;
            poller.waker().wake_by_ref();
            return false;
        }
        true
    }

    /// Takes what is in the inbox. If that is empty, the next push wakes the process.
    #[inline]
    fn refill(&mut self, poller: &mut Poller<'_>) -> bool {
        let taken = self.cell.own.handled.count() + self.queue.len() as u64;
        // Read without the lock, `arrived` may be stale. That is safe: the scheduler checks again when it parks the task.
        let nothing = self.cell.shared.arrived.load(Ordering::Relaxed) == taken
            && !self.foreign
            && (self.queue.capacity() <= QUEUE_KEPT || !self.queue.is_empty())
            && self.cell.is_woken_by(poller.waker());
        if !nothing {
            return self.refill_locked(poller);
        }
        self.wait_for_message();
        false
    }

    fn refill_locked(&mut self, poller: &mut Poller<'_>) -> bool {
        let own = self.cell.is_woken_by(poller.waker());
        let mut state = self.cell.lock();
        if state.mailbox.take(&mut self.queue) {
            return true;
        }
        let before = if own { state.receiver.take() } else { state.wait(poller.waker()) };
        // After a flood of messages, free the memory while the process waits.
        let large = self.queue.is_empty() && self.queue.capacity() > QUEUE_KEPT;
        let spare = if large { state.mailbox.shrink(QUEUE_KEPT) } else { VecDeque::new() };
        drop(state);
        drop((before, spare));
        if large {
            self.queue.shrink_to(QUEUE_KEPT);
        }
        self.foreign = !own;
        if own {
            self.wait_for_message();
        }
        self.budget = RECEIVE_BUDGET;
        false
    }

    #[inline]
    fn wait_for_message(&mut self) {
        self.cell.own.wants_message.store(true, Ordering::Relaxed);
        self.budget = RECEIVE_BUDGET;
    }

    #[inline(always)]
    fn hand_over(&mut self, envelope: Envelope) -> Received {
        self.count(&envelope);
        envelope.received().expect("typed messages are skipped")
    }

    #[inline]
    fn count(&mut self, envelope: &Envelope) {
        self.budget -= 1;
        if self.cell.runtime().is_tracing() {
            self.trace(envelope);
        }
        self.cell.own.handled.add(1, envelope.bytes());
    }

    #[cold]
    fn trace(&self, envelope: &Envelope) {
        let index = if self.cell.has(SELECTIVE) { u64::MAX } else { self.cell.own.handled.count() };
        let slot = Slot { address: envelope.address(), index };
        self.cell.runtime().trace_handled(self.cell.pid(), slot, envelope.summary().kind);
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        foreign::discard(self.queue.drain(..));
    }
}

fn matches(envelope: &mut Envelope, wanted: &mut impl FnMut(&Received) -> bool) -> bool {
    match envelope {
        Envelope::Other(Other::Signal(signal)) => wanted(signal),
        Envelope::Other(Other::Typed(_)) => false,
        Envelope::Message(payload) => {
            let entry = Received::Message(std::mem::take(payload));
            let matched = wanted(&entry);
            *payload = entry.message().expect("it was made from a message");
            matched
        }
    }
}

/// Receives without waiting after which a process yields to others.
pub(super) const RECEIVE_BUDGET: u16 = 256;
/// Entries that the queue keeps room for while the process waits.
const QUEUE_KEPT: usize = 1_024;
