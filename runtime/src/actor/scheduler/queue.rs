//! A run queue: first in, first out, with a run-next slot in front.
//!
//! Two processes that exchange messages find everything that they touch in the nearest cache if they run one
//! after the other. So the first process that a short poll sends a message to goes into the **run-next slot**
//! and runs before the queue, at most [`RUN_NEXT_MAX`] times in a row.
//!
//! Other schedulers do not steal from the slot, because its process runs in a moment. The watchdog does, if
//! the thread is blocked. When a thread puts the queue back, the process in the slot moves to the queue.
//!
//! A simulation can [choose](RunQueue::choose_with) which process runs next instead.

use crossbeam_deque::{Steal, Stealer, Worker};

/// The owner's end of the queue.
pub(super) struct RunQueue<T> {
    waiting: Worker<T>,
    /// The run-next slot: a queue of at most one process. With a chooser, the processes that it has passed over.
    run_next: Worker<T>,
    next: Next,
    /// How many times in a row the run-next slot may go first. With 0, the queue is strictly first in, first
    /// out.
    streak_max: u32,
    streak: u32,
    chooser: Option<Chooser<T>>,
}

/// Returns the index of the entry that goes first, of two or more in the order in which they were added.
pub(super) type Chooser<T> = Box<dyn FnMut(&[T]) -> usize + Send>;

/// Which process runs next. A chooser is a case of this, so that other queues make no check for it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Next {
    /// The one that has waited longest.
    Oldest,
    /// The one in the run-next slot, unless the watchdog has taken it.
    Slot,
    /// The one that the chooser names.
    Chosen,
}

/// The end for other threads.
pub(super) struct QueueStealer<T> {
    waiting: Stealer<T>,
    run_next: Stealer<T>,
}

impl<T> RunQueue<T> {
    pub(super) fn new(streak_max: u32) -> Self {
        Self {
            waiting: Worker::new_fifo(),
            run_next: Worker::new_fifo(),
            next: Next::Oldest,
            streak_max,
            streak: 0,
            chooser: None,
        }
    }

    /// Lets `chooser` decide which of the oldest [`CHOICE_MAX`] processes runs next. Only for the queue of a single
    /// scheduler: others would not find the processes that it has passed over.
    pub(super) fn choose_with(&mut self, chooser: Chooser<T>) {
        self.next = Next::Chosen;
        self.chooser = Some(chooser);
    }

    pub(super) fn stealer(&self) -> QueueStealer<T> {
        QueueStealer { waiting: self.waiting.stealer(), run_next: self.run_next.stealer() }
    }

    /// Adds a process at the end.
    #[inline]
    pub(super) fn push(&mut self, entry: T) {
        self.waiting.push(entry);
    }

    /// Adds a process to the run-next slot, or at the end if it may not go first.
    #[inline]
    pub(super) fn push_run_next(&mut self, entry: T) {
        // If the queue is empty, the process is next anyway.
        if self.streak < self.streak_max && self.next == Next::Oldest && !self.waiting.is_empty() {
            self.next = Next::Slot;
            self.run_next.push(entry);
        } else {
            self.waiting.push(entry);
        }
    }

    #[inline]
    pub(super) fn pop(&mut self) -> Option<T> {
        if self.next != Next::Oldest {
            if self.next == Next::Chosen {
                return self.pop_chosen();
            }
            self.next = Next::Oldest;
            if let Some(next) = self.run_next.pop() {
                self.streak += 1;
                return Some(next);
            }
        }
        self.streak = 0;
        self.waiting.pop()
    }

    #[cold]
    fn pop_chosen(&mut self) -> Option<T> {
        let oldest = || self.run_next.pop().or_else(|| self.waiting.pop());
        if self.len() < 2 {
            return oldest();
        }

        let mut ready: Vec<T> = std::iter::from_fn(oldest).take(CHOICE_MAX).collect();
        let index = self.chooser.as_mut().map_or(0, |chooser| chooser(&ready));
        let chosen = ready.remove(index);
        ready.into_iter().for_each(|passed| self.run_next.push(passed));
        Some(chosen)
    }

    /// Moves the process in the run-next slot to the end.
    pub(super) fn flush_run_next(&mut self) {
        if self.next == Next::Slot {
            self.next = Next::Oldest;
            self.run_next.pop().into_iter().for_each(|next| self.waiting.push(next));
        }
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len() + self.run_next.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.run_next.is_empty()
    }

    /// Steals a batch of processes from another queue. Returns one of them.
    pub(super) fn steal(&mut self, other: &QueueStealer<T>) -> Option<T> {
        loop {
            match other.waiting.steal_batch_and_pop(&self.waiting) {
                Steal::Success(entry) => return Some(entry),
                Steal::Empty => return None,
                Steal::Retry => {}
            }
        }
    }
}

impl<T> QueueStealer<T> {
    /// Whether there is anything to steal, apart from the run-next slot.
    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Whether the queue and the run-next slot are empty.
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.run_next.is_empty()
    }

    /// Removes all processes, the one in the run-next slot first.
    pub(super) fn rescue(&self, mut each: impl FnMut(T)) {
        for end in [&self.run_next, &self.waiting] {
            for _ in 0..end.len() {
                match end.steal() {
                    Steal::Success(entry) => each(entry),
                    Steal::Empty => break,
                    Steal::Retry => {}
                }
            }
        }
    }
}

/// How many times in a row the run-next slot may go first. It multiplies the time that the others may wait:
/// only short polls fill the slot, and the end of a time slice ends a streak too. Two processes that exchange
/// messages gain most of what there is to gain.
pub(super) const RUN_NEXT_MAX: u32 = 16;
/// How many processes a chooser is offered. It bounds the cost of a choice.
const CHOICE_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    /// Pops entries. After each, pushes the one that `wakes` returns to the run-next slot.
    fn order(queue: &mut RunQueue<u32>, polls: usize, wakes: impl Fn(u32) -> Option<u32>) -> Vec<u32> {
        let mut order = Vec::new();
        while order.len() < polls
            && let Some(entry) = queue.pop()
        {
            order.push(entry);
            if let Some(woken) = wakes(entry) {
                queue.push_run_next(woken);
            }
        }
        order
    }

    #[test]
    fn the_run_next_slot_goes_first_a_limited_number_of_times() {
        let mut queue = RunQueue::new(2);
        [10, 20, 30].into_iter().for_each(|entry| queue.push(entry));
        // 10 and 11 wake each other.
        let pair = |entry| (entry < 20).then(|| 21 - entry);
        assert_eq!(order(&mut queue, 9, pair), [10, 11, 10, 20, 30, 11, 10, 11, 10]);
    }

    #[test]
    fn only_one_process_fits_into_the_run_next_slot() {
        let mut queue = RunQueue::new(8);
        queue.push(1);
        queue.push_run_next(2);
        queue.push_run_next(3);
        assert_eq!(order(&mut queue, 9, |_| None), [2, 1, 3]);
    }

    #[test]
    fn without_a_run_next_slot_the_queue_is_first_in_first_out() {
        let mut queue = RunQueue::new(0);
        queue.push(1);
        queue.push_run_next(2);
        queue.push(3);
        assert_eq!(order(&mut queue, 9, |_| None), [1, 2, 3]);
    }

    #[test]
    fn a_chooser_picks_among_the_oldest_entries_and_the_others_keep_their_order() {
        let mut queue = RunQueue::new(0);
        queue.choose_with(Box::new(|ready| ready.len() - 1));
        (1..=66).for_each(|entry| queue.push(entry));

        assert_eq!(queue.pop(), Some(64));
        queue.flush_run_next();
        assert_eq!(queue.len(), 65);
        let expected: Vec<u32> = [65, 66].into_iter().chain((1..=63).rev()).collect();
        assert_eq!(order(&mut queue, 99, |_| None), expected);
        assert!(queue.is_empty());
    }

    #[test]
    fn a_thief_skips_the_run_next_slot_and_the_watchdog_does_not() {
        let (mut queue, mut other) = (RunQueue::new(8), RunQueue::new(8));
        queue.push(1);
        queue.push_run_next(2);
        let end = queue.stealer();
        assert!(end.has_waiting());
        assert_eq!(other.steal(&end), Some(1));
        assert_eq!(other.steal(&end), None);
        assert!(!end.has_waiting() && !end.is_empty() && queue.len() == 1);
        queue.push(3);
        let mut found = Vec::new();
        end.rescue(|entry| found.push(entry));
        assert_eq!(found, [2, 3]);
        assert!(end.is_empty() && queue.is_empty());
    }

    #[test]
    fn flushing_the_run_next_slot_moves_its_process_to_the_end() {
        let mut queue = RunQueue::new(8);
        queue.push(1);
        queue.push_run_next(2);
        queue.flush_run_next();
        assert_eq!(RunQueue::new(8).steal(&queue.stealer()), Some(1));
        assert_eq!(queue.pop(), Some(2));
    }
}
