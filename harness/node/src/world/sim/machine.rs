//! The tokio runtime of one start of a node. Its tasks and timers stop when the node is paused, and end when the node does.
//!
//! The runtime is an ordinary one, with a clock that is not paused: `Instant` is virtual already. The simulation runs it until it
//! would wait. Its `epoll_wait` then returns at once, and [tells](EventLoop::has_polled) when the next timer is due.
//!
//! Between two steps, tokio tells no one of a new timer or of a task that was woken. So a machine whose code has run is stepped
//! again before time passes, and the simulation looks at the queue of each runtime.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::task::{Poll, Waker};
use std::time::Duration;

use parking_lot::Mutex;
use regatta_os::linked;
use regatta_os::linked::start::{self, Following, Start};
use regatta_os::sockets::{EventLoop, LOOK_EVERY, PollerId};
use regatta_scenario::random::Random;
use tokio::runtime::{Builder, EnterGuard, Handle, Runtime, RuntimeMetrics};

use super::system::{SimSystem, TICK_NS};
use super::task_order::{self, EVENT_INTERVAL, TaskOrder};
use crate::history::{Entered, enter};
use crate::instrument::end_on_node;

/// How often a runtime asks for events in one step, before others get their turn. It polls up to 61 tasks in between.
const POLLS_IN_STEP: u32 = 8;
/// A runtime that has not been idle for so many steps has a task that never waits.
const BUSY_STEPS_MAX: u32 = 1_000;

/// Numbers the machines of a simulation, from 0.
pub(super) type MachineId = usize;

pub(super) struct Machine {
    pub(super) id: MachineId,
    pub(super) node: Arc<str>,
    pub(super) is_paused: AtomicBool,
    system: Arc<SimSystem>,
    handle: Handle,
    metrics: RuntimeMetrics,
    /// `None` once the node has ended.
    runtime: Mutex<Option<Runtime>>,
    event_loop: Arc<Loop>,
    poller: PollerId,
    pub(super) start: Arc<Start>,
    /// Whether its code has run since its last step.
    is_touched: AtomicBool,
    busy_steps: AtomicU32,
    /// It gets no step before this tick. At first it is 0, so no machine is late in the first tick.
    late_until_ns: AtomicU64,
}

/// When a machine needs its next step, unless something wakes it.
pub(super) enum NextStep {
    Now,
    After(Duration),
    /// It has a task that never waits, and would keep time from passing.
    Throttled,
    Never,
}

/// The machines that need a step.
#[derive(Default)]
pub(super) struct Pending {
    /// Those that have work now.
    pub(super) woken: MachineList,
    /// Those that may have a new timer.
    pub(super) touched: MachineList,
}

#[derive(Default)]
pub(super) struct MachineList {
    ids: Mutex<Vec<MachineId>>,
    /// Whether there are any. Written under the lock, readable without it.
    any: AtomicBool,
}

/// What the functions of the C library know of a machine.
struct Loop {
    id: MachineId,
    pending: Arc<Pending>,
    is_woken: AtomicBool,
    has_real_descriptors: AtomicBool,
    /// [`POLLS_IN_STEP`], or more if the runtime polls fewer tasks in between.
    polls_in_step: u32,
    step: Mutex<Step>,
    task_order: Option<Mutex<TaskOrder>>,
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
    _start: Following,
    _node: Entered,
    _tokio: EnterGuard<'a>,
}

impl Machine {
    pub(super) fn start(
        id: MachineId,
        node: &str,
        new_builder: impl FnOnce(Arc<Start>) -> Builder,
        system: &Arc<SimSystem>,
        pending: &Arc<Pending>,
        task_order: Option<Random>,
        start: Start,
    ) -> io::Result<Self> {
        let start = Arc::new(start);
        let mut builder = new_builder(start.clone());
        let task_order = task_order.map(|random| TaskOrder::new(random, &mut builder));
        let event_interval = task_order.as_ref().map_or(EVENT_INTERVAL, |order| order.event_interval);

        let event_loop = Arc::new(Loop {
            id,
            pending: pending.clone(),
            is_woken: false.into(),
            has_real_descriptors: false.into(),
            polls_in_step: POLLS_IN_STEP * EVENT_INTERVAL / event_interval,
            step: Mutex::default(),
            task_order: task_order.map(Mutex::new),
        });
        let poller = system.with_sockets(|sockets| {
            let poller = sockets.pollers.add(event_loop.clone());
            *sockets.pollers.building.insert(poller)
        });

        let runtime = {
            // Its timers count milliseconds from now, so they fall on those of the simulation.
            let _start = start::follow(&start);
            system.begin_turn();
            builder.enable_all().build()
        };
        system.with_sockets(|sockets| sockets.pollers.building = None);
        let runtime = runtime?;

        Ok(Self {
            id,
            node: node.into(),
            is_paused: false.into(),
            system: system.clone(),
            handle: runtime.handle().clone(),
            metrics: runtime.metrics(),
            runtime: Mutex::new(Some(runtime)),
            event_loop,
            poller,
            start,
            is_touched: false.into(),
            busy_steps: 0.into(),
            late_until_ns: 0.into(),
        })
    }

    /// Tasks, timers and sockets that are made meanwhile belong to this machine.
    pub(super) fn enter(&self) -> Inside<'_> {
        self.touch();
        self.system.begin_turn();
        Inside {
            _start: start::follow(&self.start),
            _node: enter(Some(self.node.clone())),
            _tokio: self.handle.enter(),
        }
    }

    pub(super) fn touch(&self) {
        if !self.is_touched.load(Relaxed) {
            self.is_touched.store(true, Relaxed);
            self.event_loop.pending.touched.push(self.id);
        }
    }

    pub(super) fn is_touched(&self) -> bool {
        self.is_touched.load(Relaxed)
    }

    pub(super) fn has_tasks(&self) -> bool {
        self.metrics.num_alive_tasks() > 0
    }

    /// Wakes it if code outside of its runtime has spawned or woken a task.
    pub(super) fn wake_if_queued(&self) {
        if self.metrics.global_queue_depth() > 0 && !self.is_paused.load(Relaxed) && !self.is_late() {
            self.wake();
        }
    }

    pub(super) fn wake(&self) {
        self.event_loop.wake();
    }

    /// Whether something has woken it since it last asked for events.
    pub(super) fn take_is_woken(&self) -> bool {
        self.event_loop.is_woken.swap(false, Relaxed)
    }

    fn is_late(&self) -> bool {
        self.system.tick_ns() < self.late_until_ns.load(Relaxed)
    }

    /// Lets it run in this tick after all, if it is late.
    pub(super) fn end_lateness(&self) {
        if self.is_late() {
            // As if it had waited for this tick.
            self.late_until_ns.store(self.system.tick_ns(), Relaxed);
            self.wake();
        }
    }

    /// The tick for which its next step has to wait, if the seed makes it late.
    pub(super) fn late_until_ns(&self, tick_ns: u64) -> Option<u64> {
        let order = self.event_loop.task_order.as_ref()?;
        let until_ns = self.late_until_ns.load(Relaxed);
        // In the tick for which it has waited it is not late again, so no work waits for more than one tick.
        let has_waited = tick_ns / TICK_NS == until_ns / TICK_NS;
        if !self.is_late() && !has_waited && order.lock().is_late() {
            self.late_until_ns.store((tick_ns / TICK_NS + 1) * TICK_NS, Relaxed);
        }
        self.is_late().then(|| self.late_until_ns.load(Relaxed))
    }

    /// Runs its tasks for a while. The thread must not be inside of another runtime's `block_on`.
    pub(super) fn step(&self) -> NextStep {
        let runtime = self.runtime.lock();
        let Some(runtime) = &*runtime else { return NextStep::Never };
        // A step finds all timers, so it needs no further one.
        self.is_touched.store(true, Relaxed);
        let inside = self.enter();
        self.event_loop.begin_round();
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
        task_order::end_rounds();
        drop(inside);
        self.is_touched.store(false, Relaxed);

        if matches!(next, NextStep::Now) {
            let is_spinning = self.busy_steps.fetch_add(1, Relaxed) >= BUSY_STEPS_MAX;
            return if is_spinning { NextStep::Throttled } else { next };
        }
        self.busy_steps.store(0, Relaxed);

        let ahead_ns = self.start.ahead_ns.load(Relaxed).saturating_sub(self.system.tick_ns());
        let has_real_descriptors = self.event_loop.has_real_descriptors.load(Relaxed);
        match next {
            NextStep::After(time) if has_real_descriptors => NextStep::After(time.min(LOOK_EVERY)),
            NextStep::Never if has_real_descriptors => NextStep::After(LOOK_EVERY),
            NextStep::After(time) => NextStep::After(time + Duration::from_nanos(ahead_ns)),
            next => next,
        }
    }

    /// Stops the threads of its node, or lets them go on.
    pub(super) fn pause_threads(&self, is_paused: bool) {
        self.start.threads.iter().for_each(|node| node.threads.pause(node.group, is_paused));
    }

    /// Drops its tasks. Blocking tasks that have begun run to their end, unless they are among the threads that take turns.
    pub(super) fn end(&self) {
        let Some(runtime) = self.runtime.lock().take() else { return };
        let _inside = self.enter();
        end_on_node(&self.node, || runtime.shutdown_background());
        self.system.with_sockets(|sockets| sockets.pollers.remove(self.poller));

        if let Some(node) = &self.start.threads {
            node.threads.end_group(node.group);
            linked::close_unix_sockets(&self.start);
            linked::release_file_locks(&self.start);
        }
    }
}

impl Loop {
    fn begin_round(&self) {
        if let Some(order) = &self.task_order {
            order.lock().begin_round();
        }
    }
}

impl EventLoop for Loop {
    fn wake(&self) {
        if !self.is_woken.swap(true, Relaxed) {
            self.pending.woken.push(self.id);
        }
    }

    fn has_polled(&self, has_events: bool, timeout: Option<Duration>) {
        let is_woken = self.is_woken.swap(false, Relaxed);
        let is_idle = !has_events && !is_woken && timeout != Some(Duration::ZERO);

        self.begin_round();
        let mut step = self.step.lock();
        step.polls += 1;
        if is_idle || step.polls >= self.polls_in_step {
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

impl MachineList {
    fn push(&self, id: MachineId) {
        let mut ids = self.ids.lock();
        ids.push(id);
        self.any.store(true, Relaxed);
    }

    pub(super) fn has_any(&self) -> bool {
        self.any.load(Relaxed)
    }

    pub(super) fn take(&self) -> Vec<MachineId> {
        let mut ids = self.ids.lock();
        self.any.store(false, Relaxed);
        std::mem::take(&mut *ids)
    }
}
