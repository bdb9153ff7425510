//! Backpressure: counts the bytes that are queued for one connection, and decides who may add to them.
//!
//! Senders add what they queue; the engine subtracts what it has written to QUIC. From the high-water mark on, the
//! queue is closed until it is below the low-water mark; the distance between the two keeps senders from waking up
//! for every packet. While it is closed, senders with little queued are admitted from a reserve.
//!
//! This is the only state of the engine that other threads touch. So it also tells senders what the peer understands.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::flow::Flow;
pub use super::reserve::Refusal;
use super::reserve::{Loan, Reserve};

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
    reserve: Mutex<Reserve>,
    /// What `reserve` has lent, readable without its lock. These bytes do not count towards the marks.
    lent: AtomicUsize,
    /// [`Reserve::is_onset`], readable without its lock.
    is_onset: AtomicBool,
}

impl SendBudget {
    pub(crate) fn new(high: usize, low: usize) -> Self {
        Self {
            queued: AtomicUsize::new(0),
            answers: AtomicUsize::new(0),
            waited_for: AtomicBool::new(false),
            high,
            low,
            reserve: Mutex::new(Reserve::new(if planted!(OneWatermark) { 0 } else { high })),
            lent: AtomicUsize::new(0),
            is_onset: AtomicBool::new(false),
        }
    }

    /// Bytes in the queue.
    #[must_use]
    pub fn queued_bytes(&self) -> usize {
        self.queued.load(Ordering::Relaxed)
    }

    /// Whether a message may be queued now. If not, the engine reports
    /// [`Event::Writable`](crate::host::Event::Writable) once it may. Start to wait for that event before you
    /// ask again, or you may miss it.
    ///
    /// The answer is the same for all senders. With [`admit`](Self::admit), none waits for the backlog of another.
    #[must_use]
    #[inline]
    pub fn has_room(&self) -> bool {
        self.queued.load(Ordering::Acquire) < self.high || self.close()
    }

    /// Whether `flow` may queue a body of `len` bytes now, if necessary from the reserve. After `true`, queue the message at
    /// once. After `false`, ask [`resume`](Self::resume) at each [`Event::Writable`](crate::host::Event::Writable).
    #[must_use]
    #[inline]
    pub fn admit(&self, flow: Flow, len: usize) -> bool {
        self.is_open() || self.lend(flow, len)
    }

    /// Whether [`admit`](Self::admit) would succeed after other senders have queued `ahead` more bytes from the reserve. If
    /// not, the engine reports [`Event::Writable`](crate::host::Event::Writable) when that may have changed. Start to wait
    /// for that event before you ask, or you may miss it.
    #[must_use]
    pub fn would_admit(&self, flow: Flow, len: usize, ahead: usize) -> bool {
        self.is_open() || self.reserve().has_room(flow, len, ahead)
    }

    /// Describes a message that [`admit`](Self::admit) has just refused, for the time that it waits.
    #[must_use]
    pub fn refusal(&self, flow: Flow, len: usize) -> Refusal {
        self.reserve().refusal(flow, len)
    }

    /// Like [`would_admit`](Self::would_admit), but leaves room for small senders, however many others wait.
    #[must_use]
    pub fn would_resume(&self, refusal: Refusal, ahead: usize) -> bool {
        self.is_open() || self.reserve().has_room_after(refusal, ahead)
    }

    /// Ends a wait if [`would_resume`](Self::would_resume) holds. After `true`, ask [`admit`](Self::admit) at once.
    #[must_use]
    pub fn resume(&self, refusal: Refusal) -> bool {
        if !self.is_open() {
            return self.reserve().resume(refusal);
        }

        let mut reserve = self.reserve();
        reserve.resume_in_open_queue(refusal);
        self.publish(&reserve);
        true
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
        self.queued.fetch_sub(bytes, Ordering::SeqCst);
        if self.is_onset.load(Ordering::Relaxed) {
            let mut reserve = self.reserve();
            reserve.written(bytes);
            self.publish(&reserve);
        }

        self.waited_for.load(Ordering::SeqCst)
            && self.shared_bytes() < self.low
            && self.waited_for.swap(false, Ordering::SeqCst)
    }

    /// What the reserve has lent since the last call, in order. The engine [repays](Self::repay) each loan.
    pub(crate) fn take_loans(&self) -> Vec<Loan> {
        if self.lent.load(Ordering::SeqCst) == 0 {
            return Vec::new();
        }
        self.reserve().take_loans()
    }

    /// Returns bytes of a flow to the reserve. Returns whether waiting senders must be woken.
    pub(crate) fn repay(&self, flow: Flow, bytes: usize) -> bool {
        let mut reserve = self.reserve();
        reserve.repay(flow, bytes);
        self.publish(&reserve);
        drop(reserve);

        self.waited_for.load(Ordering::SeqCst)
    }

    /// Whether any sender may queue any message. A full queue stays closed down to the low-water mark. Otherwise
    /// senders of small messages would take each byte that becomes free, and a large one would wait for ever.
    #[inline]
    fn is_open(&self) -> bool {
        let is_closed = self.waited_for.load(Ordering::Relaxed);
        if !is_closed && self.queued.load(Ordering::Acquire) < self.high {
            return true;
        }
        (!is_closed && self.shared_bytes() < self.high) || self.close()
    }

    /// Asks the engine to announce room. Returns whether it has made room just now, without seeing the request.
    #[cold]
    fn close(&self) -> bool {
        self.waited_for.store(true, Ordering::SeqCst);
        self.shared_bytes() < self.low
    }

    #[cold]
    fn lend(&self, flow: Flow, len: usize) -> bool {
        let mut reserve = self.reserve();
        let is_lent = reserve.lend(flow, len);
        self.publish(&reserve);
        is_lent
    }

    /// The queued bytes that count towards the marks.
    pub(crate) fn shared_bytes(&self) -> usize {
        self.queued.load(Ordering::SeqCst).saturating_sub(self.lent.load(Ordering::SeqCst))
    }

    fn publish(&self, reserve: &Reserve) {
        self.lent.store(reserve.lent(), Ordering::SeqCst);
        self.is_onset.store(reserve.is_onset(), Ordering::Relaxed);
    }

    /// No panic can leave the reserve half changed.
    fn reserve(&self) -> MutexGuard<'_, Reserve> {
        self.reserve.lock().unwrap_or_else(PoisonError::into_inner)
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

    #[test]
    fn a_full_queue_admits_only_from_the_reserve_until_it_is_below_the_low_water_mark() {
        const MIB: usize = 1 << 20;
        let budget = SendBudget::new(4 * MIB, MIB);
        budget.add(4 * MIB);
        assert!(budget.admit(Flow::Ordered(1), MIB));
        budget.add(MIB);
        assert!(!budget.admit(Flow::Ordered(1), 1), "it has used up its part of the reserve");

        assert!(!budget.release(2 * MIB));
        assert!(
            !budget.admit(Flow::Ordered(1), 1),
            "the queue is below its high-water mark, and still closed"
        );
        assert!(budget.would_admit(Flow::Ordered(2), 1, 0));

        assert!(budget.release(MIB + 1), "what the reserve has lent does not count");
        assert!(budget.admit(Flow::Ordered(1), 16 * MIB));
    }

    #[test]
    fn a_repaid_loan_wakes_the_senders_of_a_full_queue() {
        let budget = SendBudget::new(4_000, 1_000);
        budget.add(4_000);
        assert!(budget.admit(Flow::Unordered(1), 1_000));
        budget.add(1_000);
        assert!(!budget.would_admit(Flow::Unordered(1), 1_000, 0));

        let [Loan { flow, bytes, .. }] = budget.take_loans()[..] else { panic!("there was one loan") };
        assert!(!budget.release(1_000));
        assert!(budget.repay(flow, bytes));
        assert!(budget.would_admit(Flow::Unordered(1), 1_000, 0));
    }
}
