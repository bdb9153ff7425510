//! The machines of a simulation: which of them runs next, and when their timers are due.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use regatta_scenario::random::Random;
use tokio::runtime::Builder;

use super::machine::{Machine, MachineId, NextStep, Woken};
use super::system::{SimSystem, TICK_NS};
use crate::world::busy::{self, Busy};

/// Makes the builder of a runtime whose threads belong to the simulation.
pub(super) type NewBuilder = Box<dyn Fn() -> Builder + Send + Sync>;

pub(super) struct Machines {
    state: Mutex<State>,
    woken: Arc<Woken>,
    /// The first of the deadlines, readable without the lock.
    next_ns: AtomicU64,
    /// The node whose tasks run now, for the thread that explains a standstill.
    running: Mutex<Option<Arc<str>>>,
    /// Set if the nodes have runtimes of their own.
    pub(super) new_builder: OnceLock<NewBuilder>,
}

struct State {
    /// Each with its deadline.
    all: BTreeMap<MachineId, (Arc<Machine>, Option<u64>)>,
    deadlines: BTreeSet<(u64, MachineId)>,
    started: usize,
    /// The nodes that had a task which never waited.
    throttled: BTreeSet<Arc<str>>,
    random: Random,
}

impl Machines {
    /// `random` chooses the order of those that are woken together.
    pub(super) fn new(random: Random) -> Self {
        let state = State {
            all: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            started: 0,
            throttled: BTreeSet::new(),
            random,
        };
        Self {
            state: Mutex::new(state),
            woken: Arc::default(),
            next_ns: u64::MAX.into(),
            running: Mutex::default(),
            new_builder: OnceLock::new(),
        }
    }

    /// Starts a machine, unless all nodes share the runtime of the harness.
    pub(super) fn start(&self, node: &str, system: &Arc<SimSystem>) -> io::Result<Option<Arc<Machine>>> {
        let Some(new_builder) = self.new_builder.get() else { return Ok(None) };
        let mut state = self.state.lock();
        let machine = Arc::new(Machine::start(state.started, node, new_builder(), system, &self.woken)?);
        state.started += 1;
        state.all.insert(machine.id, (machine.clone(), None));
        Ok(Some(machine))
    }

    pub(super) fn end(&self, machine: &Machine) {
        self.set_deadline(machine.id, None);
        self.state.lock().all.remove(&machine.id);
        machine.end();
    }

    pub(super) fn end_all(&self) {
        let all = std::mem::take(&mut self.state.lock().all);
        all.into_values().for_each(|(machine, _)| machine.end());
    }

    /// When the first timer is due.
    pub(super) fn next_ns(&self) -> Option<u64> {
        Some(self.next_ns.load(Relaxed)).filter(|next_ns| *next_ns != u64::MAX)
    }

    /// Wakes those whose timers are due.
    pub(super) fn wake_due(&self, tick_ns: u64) {
        while self.next_ns.load(Relaxed) <= tick_ns {
            let state = self.state.lock();
            let Some(machine) = state.deadlines.first().map(|(_, id)| state.all[id].0.clone()) else {
                return;
            };
            drop(state);
            self.set_deadline(machine.id, None);
            machine.wake();
        }
    }

    pub(super) fn are_woken(&self) -> bool {
        self.woken.any.load(Relaxed)
    }

    /// Ready once another thread has woken a machine.
    pub(super) fn poll_woken(&self, cx: &Context<'_>) -> Poll<()> {
        self.woken.sleeper.register(cx.waker());
        if self.are_woken() { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Gives each machine that was woken a step, and calls `after_each` then. A paused one is woken again when it goes on.
    pub(super) fn step_woken(&self, tick_ns: u64, after_each: impl Fn()) {
        for machine in self.take_woken() {
            if !machine.take_is_woken() || machine.is_paused.load(Relaxed) {
                continue;
            }
            *self.running.lock() = Some(machine.node.clone());
            let next = machine.step();
            *self.running.lock() = None;

            let after = match next {
                NextStep::Now => {
                    machine.wake();
                    None
                }
                NextStep::After(time) => Some(time),
                NextStep::Throttled => {
                    self.state.lock().throttled.insert(machine.node.clone());
                    Some(Duration::from_nanos(TICK_NS))
                }
                NextStep::Never => None,
            };
            let at_ns = after.and_then(|after| tick_ns.checked_add(after.as_nanos().try_into().ok()?));
            self.set_deadline(machine.id, at_ns.map(|at_ns| at_ns / TICK_NS * TICK_NS));
            after_each();
        }
    }

    fn take_woken(&self) -> Vec<Arc<Machine>> {
        let mut ids = {
            let mut ids = self.woken.ids.lock();
            self.woken.any.store(false, Relaxed);
            std::mem::take(&mut *ids)
        };
        let mut state = self.state.lock();
        if ids.len() > 1 {
            // The order in which they were woken must not matter.
            ids.sort_unstable();
            ids.dedup();
            state.random.shuffle(&mut ids);
        }
        ids.iter().filter_map(|id| Some(state.all.get(id)?.0.clone())).collect()
    }

    fn set_deadline(&self, id: MachineId, at_ns: Option<u64>) {
        let State { all, deadlines, .. } = &mut *self.state.lock();
        let Some((_, deadline)) = all.get_mut(&id).filter(|(_, deadline)| *deadline != at_ns) else { return };
        if let Some(before_ns) = std::mem::replace(deadline, at_ns) {
            deadlines.remove(&(before_ns, id));
        }
        deadlines.extend(at_ns.map(|at_ns| (at_ns, id)));
        self.next_ns.store(deadlines.first().map_or(u64::MAX, |(at_ns, _)| *at_ns), Relaxed);
    }

    /// A sentence for each node that had a task which never waited.
    pub(super) fn notes(&self) -> Vec<String> {
        let note = |node| {
            format!(
                "a task on `{node}` ran without ever waiting, as a retry without a pause does; time passed anyway"
            )
        };
        self.state.lock().throttled.iter().map(note).collect()
    }

    /// The nodes whose tasks keep the simulation busy. Runs on another thread, and blocks it for a moment.
    pub(super) fn busy(&self) -> Vec<Busy> {
        busy::sample_tasks(|| self.running.lock().clone())
    }
}
