//! The machines of a simulation: which of them runs next, and when their timers are due.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use litemap::LiteMap;
use parking_lot::Mutex;
use regatta_os::linked::start::Start;
use regatta_scenario::random::Random;
use tokio::runtime::Builder;

use super::machine::{Machine, MachineId, NextStep, Pending};
use super::system::{SimSystem, TICK_NS};

/// Makes the builder of a runtime whose threads belong to the simulation.
pub(super) type NewBuilder = Box<dyn Fn(Option<Arc<Start>>) -> Builder + Send + Sync>;

pub(super) struct Machines {
    state: Mutex<State>,
    pending: Arc<Pending>,
    /// The first of the deadlines, readable without the lock.
    next_ns: AtomicU64,
    /// Whether one may be late, readable without the lock.
    may_be_late: AtomicBool,
    /// The node whose tasks run now, for the thread that explains a standstill.
    running: Mutex<Option<Arc<str>>>,
    /// Set while the simulation runs, if the nodes have runtimes of their own.
    pub(super) new_builder: Mutex<Option<NewBuilder>>,
}

struct State {
    /// Each with its deadline.
    all: LiteMap<MachineId, (Arc<Machine>, Option<u64>)>,
    deadlines: BTreeSet<(u64, MachineId)>,
    /// Those that had tasks after their last step. Any code may wake those, as through a value that the nodes share.
    with_tasks: LiteMap<MachineId, Arc<Machine>>,
    started: usize,
    /// The nodes that had a task which never waited.
    throttled: BTreeSet<Arc<str>>,
    random: Random,
}

impl Machines {
    /// `random` chooses the order of those that are woken together.
    pub(super) fn new(random: Random) -> Self {
        let state = State {
            all: LiteMap::new(),
            deadlines: BTreeSet::new(),
            with_tasks: LiteMap::new(),
            started: 0,
            throttled: BTreeSet::new(),
            random,
        };
        Self {
            state: Mutex::new(state),
            pending: Arc::default(),
            next_ns: u64::MAX.into(),
            may_be_late: false.into(),
            running: Mutex::default(),
            new_builder: Mutex::default(),
        }
    }

    /// Starts a machine, unless all nodes share the runtime of the harness. `task_order` varies the order of its tasks.
    pub(super) fn start(
        &self,
        node: &str,
        system: &Arc<SimSystem>,
        task_order: Option<Random>,
        start: Start,
    ) -> io::Result<Option<Arc<Machine>>> {
        let Some(new_builder) = &*self.new_builder.lock() else { return Ok(None) };
        let mut state = self.state.lock();
        let machine = Arc::new(Machine::start(
            state.started,
            node,
            |start| new_builder(Some(start)),
            system,
            &self.pending,
            task_order,
            start,
        )?);
        state.started += 1;
        state.all.insert(machine.id, (machine.clone(), None));
        Ok(Some(machine))
    }

    pub(super) fn end(&self, machine: &Machine) {
        self.set_deadline(machine.id, None);
        let mut state = self.state.lock();
        state.all.remove(&machine.id);
        state.with_tasks.remove(&machine.id);
        drop(state);
        machine.end();
    }

    pub(super) fn end_all(&self) {
        // It keeps the whole run alive.
        self.new_builder.lock().take();
        self.state.lock().with_tasks.clear();
        let all = std::mem::take(&mut self.state.lock().all);
        all.into_iter().for_each(|(_, (machine, _))| machine.end());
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

    /// Wakes the machines that are late, without waiting for the next tick.
    pub(super) fn end_lateness(&self) {
        if self.may_be_late.swap(false, Relaxed) {
            self.state.lock().all.values().for_each(|(machine, _)| machine.end_lateness());
        }
    }

    /// Whether a machine has work now.
    pub(super) fn are_woken(&self) -> bool {
        let state = self.state.lock();
        if !state.with_tasks.is_empty() {
            state.with_tasks.values().for_each(|machine| machine.wake_if_queued());
        }
        self.pending.woken.has_any()
    }

    /// Wakes the machines whose code has run since their last step. Returns whether there are any.
    pub(super) fn wake_touched(&self) -> bool {
        if self.pending.touched.has_any() {
            let ids = self.pending.touched.take();
            let state = self.state.lock();
            let machines = ids.iter().filter_map(|id| Some(&state.all.get(id)?.0));
            machines.filter(|machine| machine.is_touched()).for_each(|machine| machine.wake());
        }
        self.pending.woken.has_any()
    }

    pub(super) fn touch_all(&self) {
        for (machine, _) in self.state.lock().all.values() {
            machine.touch();
            machine.wake_if_queued();
        }
    }

    /// Gives each machine that was woken a step, and calls `after_each` then. A paused one is woken again when it goes on.
    pub(super) fn step_woken(&self, tick_ns: u64, after_each: impl Fn()) {
        for machine in self.take_woken() {
            if !machine.take_is_woken() || machine.is_paused.load(Relaxed) {
                continue;
            }
            if let Some(until_ns) = machine.late_until_ns(tick_ns) {
                self.may_be_late.store(true, Relaxed);
                self.set_deadline(machine.id, Some(until_ns));
                continue;
            }
            *self.running.lock() = Some(machine.node.clone());
            let next = machine.step();
            *self.running.lock() = None;
            if machine.has_tasks() {
                self.state.lock().with_tasks.entry(machine.id).or_insert_with(|| machine.clone());
            } else {
                self.state.lock().with_tasks.remove(&machine.id);
            }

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
        let mut ids = self.pending.woken.take();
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

    /// The node whose tasks run now. Any thread may ask.
    pub(super) fn running(&self) -> Option<Arc<str>> {
        self.running.lock().clone()
    }
}
