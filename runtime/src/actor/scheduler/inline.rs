//! Running woken processes from within a task that is not a scheduler.
//!
//! The node's I/O task delivers many messages at a time. The processes that they wake run on the same thread
//! right away, so that their replies leave in the same datagrams.

use std::marker::PhantomData;
use std::time::{Duration, Instant};

use super::super::send_budget;
use super::cell_cache;
use super::local::{self, Entered};
use super::pool::{Pool, Schedulers};
use super::task::{self, LONG_POLL};

/// Gives this thread a run queue while it exists. Processes that the thread wakes go there, and whatever is
/// left at the end goes to the schedulers.
///
/// It belongs to one poll of one task, and must be dropped before the poll ends.
pub(crate) struct InlineScheduler<'a> {
    pool: &'a Pool,
    /// `None` if this thread runs processes already, or no queue was free. Then the schedulers run what it
    /// wakes.
    entered: Option<Entered>,
    index: usize,
    here: PhantomData<*const ()>,
}

/// The result of [`InlineScheduler::run`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct InlineRun {
    /// The number of polls.
    pub(crate) polls: u32,
    /// Whether other processes are ready, as far as this thread knows.
    pub(crate) more: bool,
}

impl Schedulers {
    /// Gives this thread a run queue until the result is dropped.
    pub(crate) fn inline_scheduler(&self) -> InlineScheduler<'_> {
        let pool = self.pool();
        let local = if local::has(pool.id()) { None } else { pool.try_take_local() };
        let Some(mut local) = local else {
            return InlineScheduler { pool, entered: None, index: 0, here: PhantomData };
        };
        local.inline = true;
        let index = local.index;
        InlineScheduler { pool, entered: Some(local::enter(local)), index, here: PhantomData }
    }
}

impl InlineScheduler<'_> {
    /// Runs the processes in this thread's queue, in the order in which they were woken, until it has made
    /// `polls_max` polls or `time_max` is over.
    ///
    /// If polls have been long lately, it runs nothing: the caller has other work, and other cores can help.
    /// On a single worker the clock is not read, so that what runs depends on the inputs alone.
    pub(crate) fn run(&mut self, polls_max: u32, time_max: Duration) -> InlineRun {
        let id = self.pool.id();
        let mut ran = InlineRun { polls: 0, more: false };
        if self.entered.is_none() {
            // The schedulers run what was woken.
            ran.more = true;
            return ran;
        }
        if local::with(id, |local| local.queue.is_empty()) == Some(true) {
            // A heartbeat wakes no process, and must not wake the watchdog.
            local::with(id, |local| local.long_polls = false);
            return ran;
        }
        self.pool.watchdog.attend();
        let began = self.pool.has_many().then(Instant::now);
        // Reset, so that the next call tries again.
        let mut long = local::with(id, |local| std::mem::take(&mut local.long_polls)) == Some(true);
        while !long
            && ran.polls < polls_max
            && (!ran.polls.is_multiple_of(CLOCK_EVERY) || tokio::task::coop::has_budget_remaining())
        {
            let Some(task) = local::with(id, |local| local.queue.pop()).flatten() else { break };
            task::poll(self.pool, self.index, task, cell_cache::park_once);
            ran.polls += 1;
            if send_budget::is_spent() {
                break;
            }
            // Reading the clock costs as much as a short poll.
            let looks = ran.polls <= WARM_UP_POLLS || ran.polls.is_multiple_of(CLOCK_EVERY);
            if let Some(elapsed) = began.filter(|_| looks).map(|began| began.elapsed()) {
                long = elapsed > LONG_POLL * ran.polls.max(WARM_UP_POLLS);
                if elapsed > time_max {
                    break;
                }
            }
        }
        let left = local::with(id, |local| {
            local.long_polls = long && ran.polls > 0;
            !local.queue.is_empty()
        });
        ran.more = left.unwrap_or(false);
        ran
    }
}

impl Drop for InlineScheduler<'_> {
    fn drop(&mut self) {
        let Some(entered) = self.entered.take() else { return };
        let mut local = entered.leave();
        local.inline = false;
        let (left, long) = (!local.queue.is_empty(), local.long_polls);
        self.pool.put_local(local);
        if left {
            self.pool.wake_one();
            if long {
                self.pool.wake_nudge();
            }
        }
    }
}

/// Polls before their average time is judged: the first ones find cold caches.
const WARM_UP_POLLS: u32 = 8;
/// Polls between two looks at tokio's budget. After [`WARM_UP_POLLS`], also at the clock.
const CLOCK_EVERY: u32 = 4;
