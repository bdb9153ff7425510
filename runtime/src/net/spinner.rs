//! A thread that spins in place of the loop's task, on a runtime of several workers.
//!
//! There the task must not spin itself: each time it yielded, tokio would wake another worker to share the
//! load, and if it did not yield, the tasks queued behind it on its worker would starve. So when spinning
//! pays (`spin`, `payoff`), the task hands its work to this thread, which asks the socket
//! again and again; the socket wakes nothing in that time. Processes woken by a message run on the thread, as
//! they would on the task's worker.
//!
//! The thread gives the work back when messages stop following each other closely, when there is more to do
//! than one thread should handle, and when the loop ends. `handoff` says which of the two has it.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::task::Context;
use std::time::{Duration, Instant};
use std::{io, panic, thread};

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tracing::Span;

use super::budget::DeliveryBudget;
use super::driven::Driven;
use super::handoff::Handoff;
use super::payoff::Payoff;
use super::platform::has_unmetered_cores;
use super::socket::Socket;
use super::spin::Spin;
use super::task_thread::TaskThread;
use super::turn::{Caller, LoopState};
use crate::clock::Clock;

/// The task's end of the thread. Dropping it ends the thread.
pub(super) struct Spinner {
    handoff: Arc<Handoff>,
    policy: Arc<Mutex<Policy>>,
    /// What the thread runs, until it is started.
    run: Option<Box<dyn FnOnce() + Send + Sync>>,
    /// `None` before its start, and once it has been joined.
    thread: Option<TaskThread>,
}

impl Spinner {
    /// Prepares the thread, which starts when it is first needed. Must be called inside a tokio runtime.
    pub(super) fn new<D: Driven, S: Socket>(
        shared: &Arc<LoopState<D, S>>,
        policy: Policy,
        clock: Arc<dyn Clock>,
        span: Span,
    ) -> Self {
        let handoff = Arc::new(Handoff::new());
        let policy = Arc::new(Mutex::new(policy));
        let worker = Worker {
            shared: Arc::downgrade(shared),
            handoff: handoff.clone(),
            policy: policy.clone(),
            clock,
            tokio: Handle::current(),
        };
        let run = move || {
            let _inside = worker.tokio.enter();
            span.in_scope(|| worker.run());
        };
        Self { handoff, policy, run: Some(Box::new(run)), thread: None }
    }

    /// Starts the thread, which waits for work. Only the first call tries.
    ///
    /// # Errors
    /// The system cannot start a thread.
    pub(super) fn start(&mut self) -> io::Result<()> {
        if let Some(run) = self.run.take() {
            self.thread = Some(TaskThread::start("regatta-spin", STACK_BYTES, run)?);
        }
        Ok(())
    }

    /// Whether the thread has the loop's work. If so, it does what the task was woken for, and wakes the task
    /// when it gives the work back.
    ///
    /// # Panics
    /// If the work panicked on the thread.
    pub(super) fn has_work(&self, cx: &Context<'_>) -> bool {
        self.handoff.is_away(cx.waker())
    }

    /// The loop had something to do, and has delivered so many signals.
    pub(super) fn worked(&self, now: Instant, signals: usize) {
        self.policy.lock().worked(now, signals);
    }

    /// Whether the idle task should hand its work over instead of sleeping.
    pub(super) fn goes_on(&mut self, now: impl FnOnce() -> Instant) -> bool {
        if !self.policy.lock().goes_on(now, None) {
            return false;
        }
        if let Err(error) = self.start() {
            tracing::warn!(%error, "cannot start the spinning thread: the node sleeps between messages");
        }
        self.thread.is_some()
    }

    /// Gives the work to the thread. The socket must have been released.
    pub(super) fn hand_over(&self, cx: &Context<'_>) {
        self.handoff.hand_over(cx.waker());
        self.wake();
    }

    fn wake(&self) {
        self.thread.iter().for_each(TaskThread::unpark);
    }
}

impl Drop for Spinner {
    /// Waits for the process that the thread may be running, as the end of a tokio runtime does for its
    /// workers, but at most for [`END_WAIT_MAX`].
    fn drop(&mut self) {
        self.handoff.stop();
        self.wake();
        if self.thread.take().is_some_and(|thread| !thread.join(END_WAIT_MAX)) {
            tracing::warn!(
                waited = ?END_WAIT_MAX,
                "a process still blocks the spinning thread, and may be cut off when the program exits: \
                 use `spawn_blocking` for blocking work, or turn spinning off with `spin(Duration::ZERO)`"
            );
        }
    }
}

/// Decides when the thread spins.
pub(super) enum Policy {
    /// The program has asked for spinning, which then follows the gaps between messages.
    Asked(Spin),
    /// The default: only while it makes the traffic faster, and never under a CPU quota.
    WhileFaster(Payoff),
}

impl Policy {
    fn worked(&mut self, now: Instant, signals: usize) {
        match self {
            Self::Asked(spin) => spin.worked(now),
            // The quota is read for each attempt, because that of a container can change while it runs.
            Self::WhileFaster(payoff) => payoff.delivered(now, signals, has_unmetered_cores),
        }
    }

    /// Asks for the time only if it matters, so that a node which never spins reads no clock for this.
    fn goes_on(&mut self, now: impl FnOnce() -> Instant, due: Option<Instant>) -> bool {
        match self {
            Self::Asked(spin) => spin.goes_on(now(), due),
            Self::WhileFaster(payoff) => payoff.is_trying() && payoff.goes_on(now()),
        }
    }

    fn crowded(&mut self) {
        match self {
            Self::Asked(spin) => spin.crowded(),
            // One interrupted poll looks the same. If it lasts, the messages fall behind their pace.
            Self::WhileFaster(_) => {}
        }
    }
}

/// What the thread runs.
struct Worker<D, S> {
    shared: Weak<LoopState<D, S>>,
    handoff: Arc<Handoff>,
    policy: Arc<Mutex<Policy>>,
    clock: Arc<dyn Clock>,
    tokio: Handle,
}

impl<D: Driven, S: Socket> Worker<D, S> {
    fn run(&self) {
        while !self.handoff.is_stopped() {
            if !self.handoff.is_here() {
                thread::park();
                continue;
            }
            // Panics of processes are caught where they are polled. This one is the loop's own, and is raised
            // again in the task.
            let spun = self
                .shared
                .upgrade()
                .map(|shared| panic::catch_unwind(panic::AssertUnwindSafe(|| self.spin(&shared))));
            self.handoff.give_back(spun.is_some_and(|spun| spun.is_err()));
        }
    }

    /// Does the loop's work until the task should have it back. That includes a socket that failed: the task
    /// reports it.
    fn spin(&self, shared: &LoopState<D, S>) {
        let driven = &shared.driven;
        let mut due = driven.timeout();
        let mut budget = DeliveryBudget::default();
        driven.stay_awake();
        while !self.handoff.is_stopped() {
            shared.polls.fetch_add(1, Ordering::Relaxed);
            let now = self.clock.now();
            let Some(has_arrived) = shared.look() else { return };
            let is_nudged = self.handoff.take_nudge();
            let is_due = due.is_some_and(|due| due <= now);
            if !has_arrived && !is_nudged && !is_due && driven.queued() == 0 {
                if !self.policy.lock().goes_on(|| now, due) {
                    return;
                }
                // Other threads that want this core get it.
                thread::yield_now();
                continue;
            }
            let max_signals = budget.signals(driven.peers());
            let turn = async {
                shared.turn(now, max_signals, Caller::Spinner, |arrived| {
                    budget.learn(arrived);
                    if arrived.any || arrived.queued > 0 {
                        self.policy.lock().worked(now, arrived.signals);
                    }
                    true
                })
            };
            // As a task, for the sake of tokio's budget: without one, a process that always finds something
            // to receive would never yield.
            let Ok(Some((arrived, sent))) = self.tokio.block_on(turn) else { return };
            if arrived.any || sent.any {
                driven.worked(self.clock.now().saturating_duration_since(now));
            }
            if sent.is_last || sent.blocked {
                return;
            }
            if arrived.others_run || sent.more || arrived.signals >= max_signals {
                return self.policy.lock().crowded();
            }
            due = driven.timeout();
            driven.stay_awake();
        }
    }
}

/// The thread polls processes, and tokio does not tell how much stack a program has given its workers. This is 32 times
/// tokio's default. Only the part that is used takes memory.
const STACK_BYTES: usize = 64 << 20;
/// The wait for the thread holds a worker, and a runtime that ends cancels its timers and sockets only after all workers have
/// stopped. So a process that blocks on one of those would wait for ever. Ordinary blocking calls end far sooner than this.
const END_WAIT_MAX: Duration = Duration::from_secs(5);
