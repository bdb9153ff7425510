//! What the schedulers of one runtime share: their run queues, the injection queue, and waking each other.
//!
//! There is one run queue for each scheduler. If there are several, there is one more, for an inline
//! scheduler, so that every worker thread finds a queue.

use std::sync::{Arc, Weak};
use std::task::Waker;

use regatta_proto::reason::ExitReason;

use super::super::cell::ProcessCell;
use super::super::poll::ProcessTask;
use super::super::runtime::Inner;
use super::super::task_tracker::TaskTracker;
use super::cell_cache;
use super::inject::InjectQueue;
use super::local::{self, LocalQueue, Pushed, WakeReason};
use super::queue::{QueueStealer, RUN_NEXT_MAX};
use super::sleepers::{SCHEDULERS_MAX, Sleepers};
use super::task::{Nudge, Scheduler};
use super::watchdog::{self, Watchdog};
use crate::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use crate::sync::{Mutex, spin_loop};

/// The schedulers of one runtime. They end when this is dropped.
pub(crate) struct Schedulers {
    pool: Arc<Pool>,
    /// Whether they have been given to an executor.
    started: AtomicBool,
}

/// Returns the index of the process that runs next, given the serials of the ready ones.
pub(crate) type ProcessChooser = Box<dyn FnMut(&[u64]) -> usize + Send + Sync>;

/// What the schedulers share.
pub(super) struct Pool {
    slots: Box<[Slot]>,
    /// The waker of each scheduler's task.
    wakers: Box<[Mutex<Option<Waker>>]>,
    pub(super) sleepers: Sleepers,
    injected: InjectQueue,
    nudge: Mutex<Option<Waker>>,
    pub(super) watchdog: Watchdog,
    closed: AtomicBool,
}

/// A run queue, on its own cache lines. Any scheduler may use any queue.
#[repr(align(128))]
pub(super) struct Slot {
    /// The queue, while no thread has it.
    local: Mutex<Option<Box<LocalQueue>>>,
    queue: QueueStealer<ProcessTask>,
    /// Polls so far. Written by the thread that has the queue.
    polls: AtomicU64,
    /// The serial of the process that is being polled, or was last. 0 between time slices.
    process: AtomicU64,
}

impl Schedulers {
    /// Creates one scheduler for each worker, up to [`SCHEDULERS_MAX`].
    pub(crate) fn new(workers: usize) -> Self {
        let pool = Arc::new_cyclic(|pool: &Weak<Pool>| {
            let id = pool.as_ptr().addr();
            let schedulers = workers.clamp(1, SCHEDULERS_MAX);
            // A single scheduler does not read the clock, and cannot tell short polls from long ones.
            let (slots, streak_max) = if schedulers > 1 { (schedulers + 1, RUN_NEXT_MAX) } else { (1, 0) };
            let slot = |index| {
                let local = LocalQueue::new(id, index, streak_max);
                let queue = local.queue.stealer();
                let (polls, process) = (AtomicU64::new(0), AtomicU64::new(0));
                Slot { local: Mutex::new(Some(local)), queue, polls, process }
            };
            Pool {
                slots: (0..slots).map(slot).collect(),
                wakers: (0..schedulers).map(|_| Mutex::new(None)).collect(),
                sleepers: Sleepers::new(),
                injected: InjectQueue::default(),
                nudge: Mutex::new(None),
                watchdog: Watchdog::default(),
                closed: AtomicBool::new(false),
            }
        });
        Self { pool, started: AtomicBool::new(false) }
    }

    /// Lets `chooser` order the processes, if there is a single scheduler. To be called before any process runs.
    pub(crate) fn choose_with(&self, mut chooser: ProcessChooser) {
        if let [slot] = &*self.pool.slots
            && let Some(local) = &mut *slot.local.lock()
        {
            local.queue.choose_with(Box::new(move |ready| {
                let serials: Vec<u64> = ready.iter().map(|task| task.cell().serial()).collect();
                chooser(&serials)
            }));
        }
    }

    /// Puts a process into this thread's run queue, or else into the injection queue.
    #[inline]
    pub(crate) fn schedule(task: ProcessTask, reason: WakeReason) {
        let pool = task.cell().runtime().inner.schedulers.id();
        // The pool lives as long as the runtime, and that as long as the cell. Where the cell moves away, the
        // runtime is cloned. Not otherwise, because all cores would contend for its reference count.
        match local::push(pool, task, reason) {
            Pushed::Done => {}
            Pushed::Help(cell) => cell.runtime().inner.schedulers.pool.call_for_help(),
            Pushed::NoQueue(task) => {
                let runtime = task.cell().runtime().clone();
                runtime.inner.schedulers.pool.inject(task);
            }
        }
    }

    pub(super) fn pool(&self) -> &Pool {
        &self.pool
    }

    /// Takes the watchdog's thread, to join it.
    pub(crate) fn watchdog(&self) -> Option<std::thread::JoinHandle<()>> {
        self.pool.watchdog.take()
    }

    /// An id that no other live schedulers have.
    #[inline]
    pub(crate) fn id(&self) -> usize {
        self.pool.id()
    }

    /// Calls `send` with the cell of this serial, from this thread's cache or from `find`.
    #[inline]
    pub(crate) fn reach<T>(
        &self,
        serial: u64,
        find: impl FnOnce() -> Option<Arc<ProcessCell>>,
        send: impl FnOnce(&Arc<ProcessCell>) -> T,
    ) -> Option<T> {
        let reached = cell_cache::reach(self, serial, find, send)?;
        if reached.check && self.pool.backlog() > 0 && !local::is_inline(self.pool.id()) {
            self.pool.call_for_help();
        }
        Some(reached.result)
    }

    /// Gives the schedulers to an executor, unless one has them. To be called after a process was scheduled.
    pub(crate) fn start(
        &self,
        runtime: &Arc<Inner>,
        tasks: &TaskTracker,
        mut spawn: impl FnMut(ExecutorTask),
    ) {
        if self.started.load(Ordering::SeqCst) || self.started.swap(true, Ordering::SeqCst) {
            return;
        }
        for index in 0..self.pool.wakers.len() {
            let (pool, runtime) = (self.pool.clone(), Arc::downgrade(runtime));
            spawn(ExecutorTask::Scheduler(Scheduler::new(pool, runtime, index, tasks.token())));
        }
        if self.pool.has_many() {
            spawn(ExecutorTask::Nudge(Nudge::new(self.pool.clone(), tasks.token())));
            watchdog::start(&self.pool, Arc::downgrade(runtime), tasks.token());
        }
    }

    /// The executor has dropped a scheduler: the next call of [`start`](Self::start) may use another one.
    pub(crate) fn stopped(&self) {
        self.started.store(false, Ordering::SeqCst);
    }

    /// Ends all processes in queues that no thread has.
    pub(crate) fn clear(&self) {
        let injected = self.pool.injected.take(usize::MAX);
        injected.into_iter().for_each(|task| task.end(ExitReason::Killed));
        for slot in &self.pool.slots {
            let local = slot.local.lock().take();
            if let Some(mut local) = local {
                while let Some(task) = local.queue.pop() {
                    task.end(ExitReason::Killed);
                }
                *slot.local.lock() = Some(local);
            }
        }
    }
}

impl Schedulers {
    /// Polls of processes so far.
    pub(crate) fn polls(&self) -> u64 {
        self.pool.slots.iter().map(|slot| slot.progress().0).sum()
    }

    /// Ends the schedulers. To be called when no process is left and none will be scheduled.
    pub(crate) fn close(&self) {
        self.pool.closed.store(true, Ordering::SeqCst);
        for waker in self.pool.wakers.iter().chain([&self.pool.nudge]) {
            let waker = waker.lock().take();
            waker.into_iter().for_each(Waker::wake);
        }
        self.pool.watchdog.wake();
    }
}

impl Drop for Schedulers {
    fn drop(&mut self) {
        self.close();
    }
}

/// A task for the executor.
pub(crate) enum ExecutorTask {
    Scheduler(Scheduler),
    Nudge(Nudge),
}

impl Pool {
    pub(super) fn id(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::SeqCst)
    }

    pub(super) fn has_many(&self) -> bool {
        self.wakers.len() > 1
    }

    /// Sets the waker of a scheduler.
    pub(super) fn register(&self, index: usize, waker: &Waker) {
        let mut mine = self.wakers[index].lock();
        if !mine.as_ref().is_some_and(|mine| mine.will_wake(waker)) {
            let before = mine.replace(waker.clone());
            drop(mine);
            drop(before);
        }
    }

    pub(super) fn register_nudge(&self, waker: &Waker) {
        let before = self.nudge.lock().replace(waker.clone());
        drop(before);
    }

    /// Takes a run queue for this thread, if possible the one that it had last.
    pub(super) fn take_local(&self) -> Box<LocalQueue> {
        loop {
            // There are more queues than schedulers, so one is free, though it may move while this looks.
            if let Some(local) = self.try_take_local() {
                return local;
            }
            spin_loop();
        }
    }

    /// Takes a free run queue, if there is one at the first look.
    pub(super) fn try_take_local(&self) -> Option<Box<LocalQueue>> {
        let home = local::home(self.id()).unwrap_or(0);
        let mut near = self.slots[home..].iter().chain(&self.slots[..home]);
        near.find_map(|slot| slot.local.lock().take())
    }

    pub(super) fn slot(&self, index: usize) -> &Slot {
        &self.slots[index]
    }

    pub(super) fn put_local(&self, local: Box<LocalQueue>) {
        let slot = &self.slots[local.index];
        slot.process.store(0, Ordering::Relaxed);
        *slot.local.lock() = Some(local);
    }

    /// Moves processes from the injection queue to this thread's queue.
    pub(super) fn take_injected(&self) {
        if self.injected.is_empty() {
            return;
        }
        let taken = self.injected.take(INJECTED_AT_ONCE);
        local::with(self.id(), |local| taken.into_iter().for_each(|task| local.queue.push(task)));
    }

    /// Steals from the other queues: one process to run now, and some for this thread's queue.
    pub(super) fn steal(&self) -> Option<ProcessTask> {
        local::with(self.id(), |local| {
            let many = self.slots.len();
            let mut others = (1..many).map(|offset| &self.slots[(local.index + offset) % many].queue);
            others.find_map(|other| local.queue.steal(other))
        })
        .flatten()
    }

    /// Puts a process into the injection queue, and wakes a scheduler.
    pub(super) fn inject(&self, task: ProcessTask) {
        self.injected.push(task);
        self.wake_one();
    }

    pub(super) fn slots(&self) -> &[Slot] {
        &self.slots
    }

    /// How many times the injection queue was taken from, or `None` if it is empty.
    pub(super) fn injected_takes(&self) -> Option<u64> {
        (!self.injected.is_empty()).then(|| self.injected.takes())
    }

    /// Whether any queue has processes.
    pub(super) fn has_work(&self) -> bool {
        !self.injected.is_empty() || self.slots.iter().any(|slot| slot.queue.has_waiting())
    }

    /// The number of processes in this thread's queue and in the injection queue.
    pub(super) fn backlog(&self) -> usize {
        let own = local::with(self.id(), |local| local.queue.len()).unwrap_or(0);
        own + self.injected.len()
    }

    /// Wakes a sleeping scheduler, unless one is already searching for work.
    pub(super) fn wake_one(&self) {
        if let Some(index) = self.sleepers.pick() {
            self.wake(index);
        }
    }

    fn wake(&self, index: usize) {
        let waker = self.wakers[index].lock().clone();
        waker.into_iter().for_each(Waker::wake);
    }

    /// Moves the processes of a blocked run queue to the injection queue, and wakes a scheduler.
    pub(super) fn rescue(&self, slot: &Slot) {
        slot.queue.rescue(|task| self.injected.push(task));
        self.wake_another();
    }

    /// Wakes a sleeping scheduler, even if one is already searching for work.
    pub(super) fn wake_another(&self) {
        self.sleepers.found_work();
        self.wake_one();
    }

    /// Wakes a scheduler on another thread, while this one goes on.
    ///
    /// A task that is woken on a tokio worker is kept for that worker until a second one is woken. The nudge
    /// is that second one.
    pub(super) fn call_for_help(&self) {
        if self.sleepers.might_wake()
            && let Some(index) = self.sleepers.pick()
        {
            self.wake(index);
            self.wake_nudge();
        }
    }

    /// Makes the executor share what was woken on this thread.
    pub(super) fn wake_nudge(&self) {
        let nudge = self.nudge.lock().clone();
        nudge.into_iter().for_each(Waker::wake);
    }
}

impl Slot {
    /// Records that this process is polled next.
    #[inline]
    pub(super) fn polls(&self, serial: u64) {
        self.polls.store(self.polls.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
        self.process.store(serial, Ordering::Relaxed);
    }

    /// The number of polls, and the serial of the process that is being polled. 0 between time slices.
    pub(super) fn progress(&self) -> (u64, u64) {
        (self.polls.load(Ordering::Relaxed), self.process.load(Ordering::Relaxed))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Whether a thread has the queue.
    pub(super) fn is_taken(&self) -> bool {
        self.local.lock().is_none()
    }
}

/// Processes that a scheduler takes from the injection queue at once.
const INJECTED_AT_ONCE: usize = 128;
