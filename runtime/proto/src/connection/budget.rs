//! Backpressure: counts the bytes that are queued for one connection.
//!
//! Senders add what they queue; the engine subtracts what it has written to QUIC, whose send window limits
//! the rest. Above the high-water mark, senders wait until the queue is below the low-water mark; the
//! distance between the two keeps them from waking up for every packet. This is the only state of the engine
//! that other threads touch, and it is atomic. So it also tells senders what the peer understands.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use crate::wire::features::Features;

/// The queued bytes of one connection, with their high-water and low-water marks.
#[derive(Debug)]
pub struct SendBudget {
    queued: AtomicUsize,
    /// At least this many of them are answers. Any written byte may have been one.
    answers: AtomicUsize,
    /// Set by a sender that found the queue full; cleared when the engine announces room.
    waited_for: AtomicBool,
    high: usize,
    low: usize,
    peer_features: OnceLock<Features>,
}

impl SendBudget {
    pub(crate) fn new(high: usize, low: usize) -> Self {
        Self {
            queued: AtomicUsize::new(0),
            answers: AtomicUsize::new(0),
            waited_for: AtomicBool::new(false),
            high,
            low,
            peer_features: OnceLock::new(),
        }
    }

    /// What the peer understands. `None` while a peer that announces no features is asked for them;
    /// [`Event::Introduced`](crate::host::Event::Introduced) follows its answer.
    #[must_use]
    #[inline]
    pub fn peer_features(&self) -> Option<Features> {
        self.peer_features.get().copied()
    }

    pub(crate) fn set_peer_features(&self, features: Features) {
        self.peer_features.get_or_init(|| features);
    }

    /// Bytes in the queue.
    #[must_use]
    pub fn queued_bytes(&self) -> usize {
        self.queued.load(Ordering::Relaxed)
    }

    /// Whether a message may be queued now. If not, the engine reports
    /// [`Event::Writable`](crate::host::Event::Writable) once it may. Start to wait for that event before you
    /// ask again, or you may miss it.
    #[must_use]
    #[inline]
    pub fn has_room(&self) -> bool {
        if self.queued.load(Ordering::Acquire) < self.high {
            return true;
        }
        self.waited_for.store(true, Ordering::SeqCst);
        // The engine may have made room between the two lines above without seeing the flag.
        self.queued.load(Ordering::SeqCst) < self.low
    }

    /// Counts queued bytes.
    #[inline]
    pub fn add(&self, bytes: usize) {
        self.queued.fetch_add(bytes, Ordering::AcqRel);
    }

    /// Notes that queued bytes are an [answer](crate::limits::LONG_ANSWERS_BYTES_MAX), which cannot wait for room.
    pub fn add_answer(&self, bytes: usize) {
        self.answers.fetch_add(bytes, Ordering::Relaxed);
    }

    /// A lower bound of the answers in the queue, in bytes.
    #[must_use]
    pub fn answer_bytes(&self) -> usize {
        self.answers.load(Ordering::Relaxed)
    }

    /// Counts written bytes. Returns whether waiting senders must be woken.
    pub(crate) fn release(&self, bytes: usize) -> bool {
        // Only the engine subtracts, so the value cannot fall in between.
        let answers = self.answer_bytes();
        if answers > 0 {
            self.answers.fetch_sub(answers.min(bytes), Ordering::Relaxed);
        }
        let before = self.queued.fetch_sub(bytes, Ordering::SeqCst);
        before - bytes < self.low && self.waited_for.swap(false, Ordering::SeqCst)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_waiting_sender_is_woken_once_when_there_is_room() {
        let budget = SendBudget::new(100, 50);
        budget.add(99);
        assert!(budget.has_room());
        budget.add(10);
        assert!(!budget.has_room());
        assert!(!budget.release(50), "59 queued: still above the low-water mark");
        assert!(budget.release(20), "39 queued: woken");
        assert!(!budget.release(20), "no sender is waiting");
    }

    #[test]
    fn a_sender_that_did_not_wait_is_not_woken() {
        let budget = SendBudget::new(100, 50);
        budget.add(80);
        assert!(!budget.release(80));
    }
}
