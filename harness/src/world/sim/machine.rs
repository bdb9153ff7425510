//! The tokio runtime of one start of a node. Its tasks and timers stop when the node is paused, and end when the node does.
//!
//! The runtime is an ordinary one, with a clock that is not paused: `Instant` is virtual already. The simulation runs it until it
//! would wait. Its `epoll_wait` then returns at once, and [tells](EventLoop::has_polled) when the next timer is due.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::task::{Poll, Waker};
use std::time::Duration;

use futures_util::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::runtime::{Builder, EnterGuard, Handle, Runtime};

use super::system::SimSystem;
use crate::history::{Entered, enter};
use crate::sockets::{EventLoop, PollerId};
use crate::system::wakers;

/// How often a runtime asks for events in one step, before others get their turn. It polls up to 61 tasks in between.
const POLLS_IN_STEP: u32 = 8;
/// A runtime that has not been idle for so many steps has a task that never waits.
const BUSY_STEPS_MAX: u32 = 1_000;
/// How often real descriptors are looked at, in virtual time.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Numbers the machines of a simulation, from 0.
pub(super) type MachineId = usize;

pub(super) struct Machine {
    pub(super) id: MachineId,
    pub(super) node: Arc<str>,
    pub(super) is_paused: AtomicBool,
    system: Arc<SimSystem>,
    handle: Handle,
    /// `None` once the node has ended.
    runtime: Mutex<Option<Runtime>>,
    event_loop: Arc<Loop>,
    poller: PollerId,
    /// What `Instant` reads here at least. Code that sleeps or spins on its thread moves the clock of its node ahead, and that
    /// clock then stands still until the simulation has caught up.
    ahead_until_ns: AtomicU64,
    busy_steps: AtomicU32,
}

/// When a machine needs its next step, unless something wakes it.
pub(super) enum NextStep {
    Now,
    After(Duration),
    /// It has a task that never waits, and would keep time from passing.
    Throttled,
    Never,
}

/// The machines that were woken.
#[derive(Default)]
pub(super) struct Woken {
    pub(super) ids: Mutex<Vec<MachineId>>,
    /// Whether there are any. Written under the lock, readable without it.
    pub(super) any: AtomicBool,
    pub(super) sleeper: AtomicWaker,
}

/// What the functions of the C library know of a machine.
struct Loop {
    id: MachineId,
    woken: Arc<Woken>,
    /// Stands for the count of its `eventfd`.
    is_woken: AtomicBool,
    has_real_descriptors: AtomicBool,
    step: Mutex<Step>,
}

#[derive(Default)]
struct Step {
    polls: u32,
    waker: Option<Waker>,
    end: Option<NextStep>,
}

/// Lets the thread act as a machine until it is dropped.
#[must_use]
pub(super) struct Inside<'a> {
    machine: &'a Machine,
    spent_before_ns: u64,
    _node: Entered,
    _tokio: EnterGuard<'a>,
}

impl Machine {
    pub(super) fn start(
        id: MachineId,
        node: &str,
        mut tokio: Builder,
        system: &Arc<SimSystem>,
        woken: &Arc<Woken>,
    ) -> io::Result<Self> {
        let event_loop = Arc::new(Loop {
            id,
            woken: woken.clone(),
            is_woken: false.into(),
            has_real_descriptors: false.into(),
            step: Mutex::default(),
        });
        let poller = system.with_sockets(|sockets| {
            let poller = sockets.pollers.add(event_loop.clone());
            *sockets.pollers.building.insert(poller)
        });

        // Its timers count milliseconds from now, so they fall on those of the simulation.
        let spent_ns = system.replace_spent(0);
        let built = tokio.enable_all().build();
        system.replace_spent(spent_ns);
        system.with_sockets(|sockets| sockets.pollers.building = None);
        let runtime = built.inspect_err(|_| wakers::remove(&*event_loop))?;

        Ok(Self {
            id,
            node: node.into(),
            is_paused: false.into(),
            system: system.clone(),
            handle: runtime.handle().clone(),
            runtime: Mutex::new(Some(runtime)),
            event_loop,
            poller,
            ahead_until_ns: 0.into(),
            busy_steps: 0.into(),
        })
    }

    /// Tasks, timers and sockets that are made meanwhile belong to this machine.
    pub(super) fn enter(&self) -> Inside<'_> {
        let ahead_ns = self.ahead_until_ns.load(Relaxed).saturating_sub(self.system.tick_ns());
        Inside {
            machine: self,
            spent_before_ns: self.system.replace_spent(ahead_ns),
            _node: enter(Some(self.node.clone())),
            _tokio: self.handle.enter(),
        }
    }

    pub(super) fn wake(&self) {
        self.event_loop.wake();
    }

    /// Whether something has woken it since it last asked for events.
    pub(super) fn take_is_woken(&self) -> bool {
        self.event_loop.is_woken.swap(false, Relaxed)
    }

    /// Runs its tasks for a while. The thread must not be inside of another runtime's `block_on`.
    pub(super) fn step(&self) -> NextStep {
        let runtime = self.runtime.lock();
        let Some(runtime) = &*runtime else { return NextStep::Never };
        let inside = self.enter();
        let next = runtime.block_on(poll_fn(|cx| {
            let mut step = self.event_loop.step.lock();
            match step.end.take() {
                Some(end) => Poll::Ready(end),
                None => {
                    step.waker = Some(cx.waker().clone());
                    Poll::Pending
                }
            }
        }));
        drop(inside);

        if matches!(next, NextStep::Now) {
            let is_spinning = self.busy_steps.fetch_add(1, Relaxed) >= BUSY_STEPS_MAX;
            return if is_spinning { NextStep::Throttled } else { next };
        }
        self.busy_steps.store(0, Relaxed);

        let ahead_ns = self.ahead_until_ns.load(Relaxed).saturating_sub(self.system.tick_ns());
        let has_real_descriptors = self.event_loop.has_real_descriptors.load(Relaxed);
        match next {
            NextStep::After(time) if has_real_descriptors => NextStep::After(time.min(LOOK_EVERY)),
            NextStep::Never if has_real_descriptors => NextStep::After(LOOK_EVERY),
            NextStep::After(time) => NextStep::After(time + Duration::from_nanos(ahead_ns)),
            next => next,
        }
    }

    /// Drops its tasks. Blocking tasks that have begun run to their end.
    pub(super) fn end(&self) {
        let Some(runtime) = self.runtime.lock().take() else { return };
        wakers::remove(&*self.event_loop);
        let _inside = self.enter();
        runtime.shutdown_background();
        self.system.with_sockets(|sockets| sockets.pollers.remove(self.poller));
    }
}

impl Drop for Inside<'_> {
    fn drop(&mut self) {
        let Machine { system, ahead_until_ns, .. } = self.machine;
        let spent_ns = system.replace_spent(self.spent_before_ns);
        if spent_ns > 0 {
            ahead_until_ns.fetch_max(system.tick_ns().saturating_add(spent_ns), Relaxed);
        }
    }
}

impl EventLoop for Loop {
    fn wake(&self) {
        if !self.is_woken.swap(true, Relaxed) {
            self.woken.push(self.id);
        }
    }

    fn has_polled(&self, has_events: bool, timeout: Option<Duration>) {
        let is_woken = self.is_woken.swap(false, Relaxed);
        let is_idle = !has_events && !is_woken && timeout != Some(Duration::ZERO);

        let mut step = self.step.lock();
        step.polls += 1;
        if is_idle || step.polls >= POLLS_IN_STEP {
            step.polls = 0;
            step.end =
                Some(if is_idle { timeout.map_or(NextStep::Never, NextStep::After) } else { NextStep::Now });
            step.waker.take().into_iter().for_each(Waker::wake);
        }
    }

    fn watches_real_descriptor(&self) {
        self.has_real_descriptors.store(true, Relaxed);
        self.wake();
    }
}

impl Woken {
    fn push(&self, id: MachineId) {
        let mut ids = self.ids.lock();
        ids.push(id);
        self.any.store(true, Relaxed);
        drop(ids);
        self.sleeper.wake();
    }
}
