//! A thread that keeps a blocked worker from delaying other processes.
//!
//! A process that blocks its thread, or computes for long, also blocks the run queue that the thread has, and
//! perhaps a scheduler that the executor was about to run there. While schedulers run, the watchdog checks
//! all queues every few milliseconds. If a queue is not empty and its thread has polled nothing since the
//! last check, the watchdog moves the processes to the injection queue and wakes a scheduler. It wakes it
//! from here, so that the executor runs it on another thread. If a process blocks its worker much longer, the
//! watchdog logs a warning.
//!
//! The watchdog sleeps while the schedulers do. An idle runtime costs nothing.

use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use regatta_proto::id::Pid;

use super::super::runtime::{Inner, Runtime};
use super::super::task_tracker::TaskToken;
use super::pool::Pool;
use crate::sync::Mutex;
use crate::sync::atomic::{AtomicBool, Ordering, fence};

/// The thread's handle and state, for the schedulers.
#[derive(Default)]
pub(super) struct Watchdog {
    /// It sleeps until [`wake`](Self::wake).
    sleeps: AtomicBool,
    thread: Mutex<Option<JoinHandle<()>>>,
}

/// What the last check saw of a run queue.
#[derive(Clone, Copy)]
struct Seen {
    /// The number of polls, and the process that was being polled.
    progress: (u64, u64),
    since: Instant,
    warned: bool,
}

impl Watchdog {
    /// A time slice begins: wakes the watchdog if it sleeps. To be called after the run queue was taken.
    #[inline]
    pub(super) fn attend(&self) {
        fence(Ordering::SeqCst);
        if self.sleeps.load(Ordering::SeqCst) {
            self.wake();
        }
    }

    #[cold]
    pub(super) fn wake(&self) {
        self.sleeps.store(false, Ordering::SeqCst);
        if let Some(thread) = &*self.thread.lock() {
            thread.thread().unpark();
        }
    }

    /// Takes the thread, to join it.
    pub(super) fn take(&self) -> Option<JoinHandle<()>> {
        self.thread.lock().take()
    }
}

/// Starts the thread, which ends with the pool. If the system refuses, the runtime works without.
pub(super) fn start(pool: &Arc<Pool>, runtime: Weak<Inner>, token: TaskToken) {
    // The model checker has no clock, and is to find processes that are forgotten, not to save them.
    if cfg!(feature = "model") {
        return;
    }
    let mut thread = pool.watchdog.thread.lock();
    if thread.is_some() {
        return;
    }
    let mine = Arc::clone(pool);
    let builder = thread::Builder::new().name("regatta-watchdog".to_owned()).stack_size(STACK_BYTES);
    match builder.spawn(move || {
        run(&mine, &runtime);
        drop(token);
    }) {
        Ok(handle) => *thread = Some(handle),
        Err(error) => {
            tracing::warn!(%error, "cannot start the watchdog thread: a blocked worker will delay other processes");
        }
    }
}

fn run(pool: &Pool, runtime: &Weak<Inner>) {
    let now = Instant::now();
    let mut seen: Vec<_> = pool
        .slots()
        .iter()
        .map(|slot| Seen { progress: slot.progress(), since: now, warned: false })
        .collect();
    let mut outside = None;
    let mut quiet = 0;
    while !pool.is_closed() {
        thread::park_timeout(CHECK_INTERVAL);
        let now = Instant::now();
        let mut idle = true;
        for (slot, seen) in pool.slots().iter().zip(&mut seen) {
            let progress = slot.progress();
            if progress != seen.progress {
                *seen = Seen { progress, since: now, warned: false };
                idle = false;
                continue;
            }
            if !slot.is_empty() {
                pool.rescue(slot);
                idle = false;
            }
            let (_, process) = progress;
            if process != 0 {
                idle = false;
                if !seen.warned && now - seen.since > WARN_AFTER {
                    seen.warned = true;
                    warn(runtime, process, now - seen.since);
                }
            }
        }
        let waits = pool.injected_takes();
        if waits.is_some() {
            idle = false;
            if waits == outside {
                // The scheduler that was woken for it has not come.
                pool.wake_another();
            }
        }
        outside = waits;
        quiet = if idle { quiet + 1 } else { 0 };
        if quiet > IDLE_CHECKS {
            quiet = 0;
            sleep(pool);
        }
    }
}

/// Sleeps until a time slice begins.
fn sleep(pool: &Pool) {
    pool.watchdog.sleeps.store(true, Ordering::SeqCst);
    fence(Ordering::SeqCst);
    // Finds a time slice that began before its thread could see that this one sleeps.
    let begun = || pool.slots().iter().any(|slot| slot.is_taken());
    while pool.watchdog.sleeps.load(Ordering::SeqCst) && !pool.is_closed() && !begun() {
        thread::park();
    }
    pool.watchdog.sleeps.store(false, Ordering::SeqCst);
}

fn warn(runtime: &Weak<Inner>, process: u64, blocked: Duration) {
    let Some(runtime) = runtime.upgrade().map(Runtime::of) else { return };
    let pid = Pid::new(runtime.incarnation(), process);
    let (label, initial_call) =
        runtime.process_info(pid).map(|info| (info.label, info.initial_call)).unwrap_or_default();
    tracing::warn!(
        process = %pid,
        label = label.as_deref(),
        initial_call,
        blocked_ms = blocked.as_millis() as u64,
        "a process blocks its worker thread: use `spawn_blocking` for blocking work"
    );
    // Counted last: when the counter changes, the warning is in the log.
    runtime.inner.blocked_workers.fetch_add(1, Ordering::Release);
}

/// Time between two checks while schedulers run.
const CHECK_INTERVAL: Duration = Duration::from_millis(4);
/// Checks without any activity after which it sleeps.
const IDLE_CHECKS: u32 = 50;
/// How long a poll may take before it is logged.
const WARN_AFTER: Duration = Duration::from_millis(500);
/// The thread calls nothing that needs much stack.
const STACK_BYTES: usize = 128 * 1024;

#[cfg(test)]
#[cfg(not(feature = "model"))]
mod tests {
    use super::super::pool::Schedulers;
    use super::*;

    #[test]
    fn a_turn_that_wakes_no_process_lets_the_watchdog_sleep() {
        let schedulers = Schedulers::new(2);
        let sleeps = &schedulers.pool().watchdog.sleeps;
        sleeps.store(true, Ordering::SeqCst);
        let ran = schedulers.inline_scheduler().run(1, Duration::MAX);
        assert_eq!((ran.polls, sleeps.load(Ordering::SeqCst)), (0, true));
    }
}
