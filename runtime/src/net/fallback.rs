//! A thread that does the loop's work while the loop is not polled.
//!
//! The loop is a task. Processes that hold every worker of the runtime, by a computation or a blocking call,
//! would also hold up the network: the node would receive nothing and send no heartbeat, and its peers would
//! take it for dead. So this thread checks ten times a second whether the task has been polled. If it has
//! not, although a timer is due, frames are queued or datagrams have arrived, the thread does a turn every
//! millisecond until the task is polled again. Messages then reach their mailboxes and queued frames are
//! sent, but no process runs here.
//!
//! On a node at rest it checks half as often, and does not wait for a second check: the longest delay is the same.
//!
//! A check costs one atomic read if the loop is busy, and a receive that finds nothing if it sleeps.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;

use super::driven::Driven;
use super::socket::Socket;
use super::turn::{Caller, IoState, LoopState};
use crate::clock::Clock;

/// The thread's handle. Dropping it ends the thread.
#[derive(Debug)]
pub(super) struct FallbackDriver {
    stop: Arc<AtomicBool>,
    thread: Thread,
}

impl FallbackDriver {
    /// Starts the thread. Must be called inside a tokio runtime, which the thread enters.
    ///
    /// # Errors
    /// The system cannot start a thread.
    pub(super) fn start<D: Driven, S: Socket>(
        shared: &Arc<LoopState<D, S>>,
        clock: Arc<dyn Clock>,
    ) -> io::Result<Self> {
        let stop = Arc::new(AtomicBool::new(false));
        let worker = Worker { shared: Arc::downgrade(shared), stop: stop.clone(), clock };
        let tokio = Handle::current();
        let run = move || {
            let _inside = tokio.enter();
            worker.run();
        };
        let thread = thread::Builder::new().name("regatta-driver".into()).spawn(run)?.thread().clone();
        Ok(Self { stop, thread })
    }
}

impl Drop for FallbackDriver {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Release);
        self.thread.unpark();
    }
}

/// What the thread runs.
struct Worker<D, S> {
    shared: Weak<LoopState<D, S>>,
    stop: Arc<AtomicBool>,
    clock: Arc<dyn Clock>,
}

impl<D: Driven, S: Socket> Worker<D, S> {
    fn run(&self) {
        let (mut seen, mut is_at_rest) = (0, false);
        while !self.stop.load(Ordering::Acquire) {
            thread::park_timeout(if is_at_rest { 2 * CHECK_EVERY } else { CHECK_EVERY });
            let Some(shared) = self.shared.upgrade() else { return };
            let polls = shared.polls.load(Ordering::Relaxed);
            let looks = polls == seen || is_at_rest;
            if looks && self.turn(&shared) {
                // A task that was polled since the last check may only be a little late.
                self.take_over(&shared, polls, if polls == seen { Duration::ZERO } else { CHECK_EVERY });
            }

            let now = shared.polls.load(Ordering::Relaxed);
            is_at_rest = looks && now - seen <= RESTING_POLLS;
            seen = now;
        }
    }

    /// Does the loop's work until the loop is polled again. Reports that if it takes longer than `grace`.
    fn take_over(&self, shared: &LoopState<D, S>, polls: u64, grace: Duration) {
        let mut report_at = Some(Instant::now() + grace);
        let mut lasted = Duration::ZERO;
        let mut looked_at = Instant::now();
        loop {
            thread::park_timeout(TURN_EVERY);
            if shared.polls.load(Ordering::Relaxed) != polls || self.stop.load(Ordering::Acquire) {
                return shared.driven.fallback_lasts(None);
            }

            // A time in which the whole program was suspended does not count.
            let seconds = lasted.as_secs();
            lasted += std::mem::replace(&mut looked_at, Instant::now()).elapsed().min(CHECK_EVERY);
            if lasted.as_secs() > seconds {
                shared.driven.fallback_lasts(Some(lasted));
            }
            // Not after the first turn: its datagrams may just have arrived and woken the task.
            if report_at.take_if(|at| *at <= Instant::now()).is_some() {
                shared.driven.fallback_started();
            }
            self.turn(shared);
        }
    }

    /// Does one turn unless there is nothing to do, the loop is at work, or the node is paused. Returns
    /// whether it did. A socket that failed is left for the loop to report.
    fn turn(&self, shared: &LoopState<D, S>) -> bool {
        let is_paused = |io: &IoState<S>| io.socket.is_paused();
        if shared.io.try_lock().is_none_or(|io| io.as_ref().is_none_or(is_paused)) {
            return false;
        }
        let now = self.clock.now();
        let is_due = || shared.driven.timeout().is_some_and(|due| due <= now);
        let turned = shared
            .turn(now, usize::MAX, Caller::Fallback, |arrived| arrived.any || arrived.queued > 0 || is_due());
        matches!(turned, Ok(Some(_)))
    }
}

/// How often the thread checks whether the loop is polled.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// A loop with no more polls between two checks is at rest: it has only the heartbeats of a few peers.
const RESTING_POLLS: u64 = 32;
/// How often it does a turn while the loop is not.
const TURN_EVERY: Duration = Duration::from_millis(1);
