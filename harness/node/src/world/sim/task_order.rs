//! Varies the order of a node's tokio tasks, for `task_order = "seeded"`.
//!
//! tokio runs ready tasks first in, first out, and its stable API can neither reorder that queue nor run code before a poll. So
//! the seed decides when tasks enter the queue, in three ways that a real runtime shows too:
//!
//! - The runtime gets other intervals for looking at its events, and at the tasks that were woken from outside.
//! - The runtime is late until the next tick, so that the tasks of several packets and timers are ready together.
//! - A task loses most of its [cooperative budget](tokio::task::coop) when it reads the clock or uses a socket. One of its next
//!   operations of tokio then yields although it is ready, and the task goes to the end of the queue.
//!
//! Tasks that one poll spawns or wakes still begin in that order.

use std::cell::Cell;
use std::task::{Context, Poll, Waker};

use regatta_scenario::random::Random;
use tokio::runtime::Builder;
use tokio::task::coop::{has_budget_remaining, poll_proceed};

/// The choices for one start of a node.
pub(super) struct TaskOrder {
    random: Random,
    /// How many tasks the runtime polls in a round, after which it asks for events.
    pub(super) event_interval: u32,
    late_chance: f64,
    yield_chance: f64,
}

thread_local! {
    /// How much budget the next task loses that calls the system. It has no destructor, so that it can be read at any time.
    static BUDGET_TO_TAKE: Cell<u64> = const { Cell::new(0) };
}

impl TaskOrder {
    /// Draws the choices, and sets those of the runtime.
    pub(super) fn new(mut random: Random, runtime: &mut Builder) -> Self {
        let event_interval = one_of(&INTERVALS, &mut random);
        runtime.event_interval(event_interval).global_queue_interval(one_of(&INTERVALS, &mut random));
        let late_chance = one_of(&CHANCES, &mut random);
        let yield_chance = one_of(&CHANCES, &mut random);
        Self { random, event_interval, late_chance, yield_chance }
    }

    /// Whether the runtime, which has work now, gets to it only at the next tick.
    pub(super) fn is_late(&mut self) -> bool {
        self.random.happens(self.late_chance)
    }

    /// Decides whether a task of the next round yields early. At most one does, so each task makes progress.
    ///
    /// Drawing here, and not in each call of the system, keeps a further reading of the clock from changing later choices.
    pub(super) fn begin_round(&mut self) {
        let yields = self.random.happens(self.yield_chance);
        // Small remainders are the likeliest, because most polls have few operations.
        let left_max = 1 + self.random.below(BUDGET_LEFT_MAX);
        BUDGET_TO_TAKE.set(if yields { BUDGET - self.random.below(left_max) } else { 0 });
    }
}

/// The runtime has ended its step, and other code gets the thread.
pub(super) fn end_rounds() {
    BUDGET_TO_TAKE.set(0);
}

/// Code calls the system. If it is a task, and this round has one that yields early, takes its budget.
#[inline]
pub(super) fn may_take_budget() {
    // The runtime reads the clock too, outside of any task.
    if BUDGET_TO_TAKE.get() == 0 || tokio::task::try_id().is_none() {
        return;
    }
    let mut context = Context::from_waker(Waker::noop());
    for _ in (0..BUDGET_TO_TAKE.take()).take_while(|_| has_budget_remaining()) {
        if let Poll::Ready(unit) = poll_proceed(&mut context) {
            unit.made_progress();
        }
    }
}

fn one_of<T: Copy>(all: &[T], random: &mut Random) -> T {
    all[random.below(all.len() as u64) as usize]
}

/// tokio's default for [`TaskOrder::event_interval`].
pub(super) const EVENT_INTERVAL: u32 = 61;
/// From events that come between any two tasks to events that wait for all.
const INTERVALS: [u32; 4] = [1, 2, 5, EVENT_INTERVAL];
/// From a node that is rarely disturbed to one that is so all the time.
const CHANCES: [f64; 3] = [0.05, 0.25, 0.5];
/// The operations that tokio allows a task in one poll.
const BUDGET: u64 = 128;
/// A task that loses its budget keeps fewer operations than this.
const BUDGET_LEFT_MAX: u64 = 12;
