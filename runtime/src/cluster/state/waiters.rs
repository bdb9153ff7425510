//! The senders that wait for room in the queue to one peer, in the order in which they began to wait.
//!
//! A sender keeps its place if it is woken in vain. So senders of large messages take turns, although only a few fit at a time.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::task::{Poll, Waker};

use parking_lot::Mutex;
use regatta_proto::connection::budget::Refusal;

/// The waiting senders of one connection.
#[derive(Debug, Default)]
pub(super) struct Waiters(Mutex<Line>);

#[derive(Debug, Default)]
struct Line {
    by_ticket: BTreeMap<u64, Waiter>,
    next_ticket: u64,
}

#[derive(Debug)]
struct Waiter {
    refusal: Refusal,
    waker: Waker,
}

/// A place in the line, which is given up when this is dropped.
struct Ticket<'a> {
    waiters: &'a Waiters,
    number: u64,
}

impl Waiters {
    /// Waits with a refused message until `is_ready` holds.
    pub(super) async fn wait(&self, refusal: Refusal, is_ready: impl Fn() -> bool) {
        let ticket = self.draw_ticket();
        poll_fn(|poller| {
            // Before the look, so that no wake-up is missed.
            let waiter = Waiter { refusal, waker: poller.waker().clone() };
            let before = self.0.lock().by_ticket.insert(ticket.number, waiter);
            drop(before);

            if is_ready() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    /// Wakes the senders that `has_room` accepts. It is asked in their order.
    pub(super) fn wake(&self, mut has_room: impl FnMut(Refusal) -> bool) {
        let mut line = self.0.lock();
        let woken: Vec<_> = line.by_ticket.extract_if(.., |_, waiter| has_room(waiter.refusal)).collect();
        drop(line);

        // Wakers are foreign code, so they run without the lock.
        woken.into_iter().for_each(|(_, waiter)| waiter.waker.wake());
    }

    fn draw_ticket(&self) -> Ticket<'_> {
        let mut line = self.0.lock();
        line.next_ticket += 1;
        Ticket { waiters: self, number: line.next_ticket }
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let waiter = self.waiters.0.lock().by_ticket.remove(&self.number);
        drop(waiter);
    }
}
