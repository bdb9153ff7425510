//! The tasks that an executor runs for a runtime: its schedulers.

use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::{Arc, Weak};
use std::task::{Context as Poller, Poll};
use std::time::{Duration, Instant};

use super::super::poll::ProcessTask;
use super::super::runtime::{Inner, Runtime};
use super::super::send_budget;
use super::super::task_tracker::TaskToken;
use super::cell_cache;
use super::local::{self, WakeReason};
use super::pool::{Pool, Schedulers};

/// A scheduler, as a task of the executor.
pub(crate) struct Scheduler {
    pool: Arc<Pool>,
    runtime: Weak<Inner>,
    index: usize,
    asleep: bool,
    /// It was woken to search for work, and has not found any yet.
    searching: bool,
    /// Busy time slices since it became idle. Every [`IO_EVERY`] of them, the executor polls its I/O.
    busy_slices: u32,
    /// Consecutive time slices that left a few processes waiting.
    backlogged: u32,
    _token: TaskToken,
}

/// How a time slice ended.
enum SliceEnd {
    /// There was nothing left to run.
    Idle,
    /// There is more to run.
    Busy,
    /// A process has sent so much that its one poll was long work.
    Flooded,
}

impl Scheduler {
    pub(super) fn new(pool: Arc<Pool>, runtime: Weak<Inner>, index: usize, token: TaskToken) -> Self {
        Self {
            pool,
            runtime,
            index,
            asleep: false,
            searching: false,
            busy_slices: 0,
            backlogged: 0,
            _token: token,
        }
    }

    /// Polls processes until none is ready or the time slice is over. `index` is the slot of this thread's
    /// run queue.
    fn run_slice(&mut self, index: usize) -> SliceEnd {
        // The model checker has no clock.
        let timed = self.pool.has_many() && !cfg!(feature = "model");
        let begun = timed.then(Instant::now);
        let mut long = local::with(self.pool.id(), |local| local.long_polls).unwrap_or(false);
        let mut polls = 0;
        let ended = loop {
            if polls % INJECTED_EVERY == 0 {
                self.pool.take_injected();
            }
            let Some(task) = self.next() else { break SliceEnd::Idle };
            if std::mem::take(&mut self.searching) {
                self.pool.sleepers.found_work();
            }
            poll(&self.pool, index, task, cell_cache::park);
            polls += 1;
            if !timed && polls >= POLLS_PER_SLICE {
                break SliceEnd::Busy;
            }
            if !timed && send_budget::is_spent() {
                break SliceEnd::Flooded;
            }
            if !long && polls % CLOCK_EVERY != 0 {
                continue;
            }
            if !tokio::task::coop::has_budget_remaining() {
                break SliceEnd::Busy;
            }
            if let Some(begun) = begun {
                let elapsed = begun.elapsed();
                long = elapsed > SHARED_POLL * polls;
                if elapsed > TIME_SLICE {
                    break SliceEnd::Busy;
                }
            }
        };
        if timed {
            local::with(self.pool.id(), |local| local.long_polls = long);
        }
        ended
    }

    fn next(&self) -> Option<ProcessTask> {
        let own = || local::with(self.pool.id(), |local| local.queue.pop()).flatten();
        own().or_else(|| {
            self.pool.take_injected();
            own().or_else(|| self.pool.steal())
        })
    }
}

impl Future for Scheduler {
    type Output = ();

    fn poll(self: Pin<&mut Self>, poller: &mut Poller<'_>) -> Poll<()> {
        let this = self.get_mut();
        if this.pool.is_closed() {
            return Poll::Ready(());
        }
        this.pool.register(this.index, poller.waker());
        if std::mem::take(&mut this.asleep) {
            this.searching = this.pool.sleepers.wake_up(this.index);
        }
        loop {
            let local = this.pool.take_local();
            this.pool.watchdog.attend();
            let index = local.index;
            let entered = local::enter(local);
            let ended = this.run_slice(index);
            let backlog = if let SliceEnd::Busy = ended { this.pool.backlog() } else { 0 };
            let local = entered.leave();
            match ended {
                SliceEnd::Flooded if !(this.busy_slices + 1).is_multiple_of(IO_EVERY) => {
                    this.pool.put_local(local);
                    this.busy_slices += 1;
                    poller.waker().wake_by_ref();
                    return Poll::Pending;
                }
                SliceEnd::Busy | SliceEnd::Flooded => {
                    this.pool.put_local(local);
                    this.busy_slices += 1;
                    if backlog <= 1 {
                        this.backlogged = 0;
                    }
                    if backlog > 1 && !this.busy_slices.is_multiple_of(IO_EVERY) {
                        this.backlogged += 1;
                        if (backlog > SHORT_BACKLOG || this.backlogged >= BACKLOGGED_SLICES)
                            && this.pool.sleepers.might_wake()
                        {
                            this.backlogged = 0;
                            this.pool.wake_one();
                        }
                        poller.waker().wake_by_ref();
                    } else {
                        // tokio resumes this task after it has polled its I/O, and does not wake another
                        // worker for it.
                        let resumed = pin!(tokio::task::yield_now()).poll(poller);
                        debug_assert!(resumed.is_pending(), "a yield is pending once");
                    }
                    return Poll::Pending;
                }
                SliceEnd::Idle => {
                    this.pool.put_local(local);
                    (this.busy_slices, this.backlogged) = (0, 0);
                    this.pool.sleepers.sleep(this.index, std::mem::take(&mut this.searching));
                    if this.pool.is_closed() {
                        return Poll::Ready(());
                    }
                    if !this.pool.has_work() {
                        this.asleep = true;
                        return Poll::Pending;
                    }
                    this.searching = this.pool.sleepers.wake_up(this.index);
                }
            }
        }
    }
}

/// Polls a process. `index` is the slot of this thread's run queue.
#[inline]
pub(super) fn poll(
    pool: &Pool,
    index: usize,
    task: ProcessTask,
    park: impl FnOnce(ProcessTask) -> Option<ProcessTask>,
) {
    pool.slot(index).polls(task.cell().serial());
    cell_cache::begin_poll();
    send_budget::renew();
    if let Some(task) = task.run(park) {
        // The process was woken while it ran, and goes to the end of the queue.
        Schedulers::schedule(task, WakeReason::Other);
    }
}

impl Drop for Scheduler {
    fn drop(&mut self) {
        if let Some(inner) = self.runtime.upgrade()
            && !self.pool.is_closed()
        {
            Runtime::of(inner).abandoned();
        }
    }
}

/// A task that does nothing. Waking it makes a tokio worker share what was woken before.
pub(crate) struct Nudge {
    pool: Arc<Pool>,
    _token: TaskToken,
}

impl Nudge {
    pub(super) fn new(pool: Arc<Pool>, token: TaskToken) -> Self {
        Self { pool, _token: token }
    }
}

impl Future for Nudge {
    type Output = ();

    fn poll(self: Pin<&mut Self>, poller: &mut Poller<'_>) -> Poll<()> {
        if self.pool.is_closed() {
            return Poll::Ready(());
        }
        self.pool.register_nudge(poller.waker());
        if self.pool.is_closed() { Poll::Ready(()) } else { Poll::Pending }
    }
}

/// Length of a time slice on a single scheduler, in polls. The clock is not read there, so that processes
/// always run in the same order.
const POLLS_PER_SLICE: u32 = 64;
/// Polls between two looks at the injection queue.
const INJECTED_EVERY: u32 = 16;
/// Polls between two looks at the clock and at tokio's budget, while polls are short.
const CLOCK_EVERY: u32 = 8;
/// Length of a time slice, if polls are short. The executor's other tasks wait no longer than this. Returning
/// to the executor costs a few microseconds, because tokio then wakes another worker.
const TIME_SLICE: Duration = Duration::from_micros(100);
/// Polls are long if they take more than this on average. Then an inline scheduler leaves them to the
/// schedulers.
pub(super) const LONG_POLL: Duration = Duration::from_micros(4);
/// Another core should help right away if polls take more than this on average. A sender and a receiver of
/// many small messages stay below: on one core, each message stays in its caches.
const SHARED_POLL: Duration = Duration::from_micros(16);
/// After a time slice that leaves more processes than this, another scheduler is woken. With fewer, only
/// after [`BACKLOGGED_SLICES`] such slices.
const SHORT_BACKLOG: usize = 4;
const BACKLOGGED_SLICES: u32 = 64;
/// Busy time slices after which the executor polls its I/O.
const IO_EVERY: u32 = 8;
