//! Runs the tasks of the simulation in an order that follows from the seed.
//!
//! Tasks run in turns. A turn runs every task that was ready when it started: first the schedulers of the
//! nodes' processes, then the nodes' I/O loops, then the harness, each kind in an order that the seed
//! chooses. Tasks that become ready during a turn run in the next one. So the replies of all processes that
//! received one batch of datagrams leave together, as on a real runtime.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Waker};

use futures_util::task::{ArcWake, waker_ref};
use litemap::LiteMap;
use parking_lot::Mutex;
use regatta_scenario::random::Random;

use super::machine::Machine;
use crate::history::enter;
use crate::instrument::end_on_node;
use crate::world::backend::{Boxed, Hook};

/// What a task is. The kinds run in this order within a turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// The scheduler of a node's processes, or a command to a node.
    Process,
    /// The I/O loop of a node.
    Loop,
    /// A task of the harness.
    Harness,
}

/// A task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct TaskId {
    kind: Kind,
    number: u64,
}

/// What tasks belong to: one start of a node, or the harness.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct OwnerId(u64);

impl OwnerId {
    pub(super) const HARNESS: Self = Self(0);
}

/// Runs tasks.
pub(super) struct Executor {
    state: Mutex<State>,
    ready: Arc<Ready>,
    pub(super) between_tasks: OnceLock<Hook>,
    is_halted: AtomicBool,
    has_run_worker: AtomicBool,
}

struct State {
    owners: LiteMap<OwnerId, Owner>,
    /// An id is never used again, because a node may be ended twice, and another may start in between.
    last_owner: OwnerId,
    next_task: u64,
    random: Random,
}

#[derive(Default)]
struct Owner {
    /// The node's name, for its log.
    node: Option<Arc<str>>,
    /// The node's runtime, if it has its own.
    machine: Option<Arc<Machine>>,
    /// Shared with its tasks.
    holds: Arc<Holds>,
    tasks: BTreeMap<TaskId, Arc<Task>>,
    /// Tasks that became ready while they were held.
    parked: Vec<Arc<Task>>,
}

/// What keeps the tasks of an owner from running.
#[derive(Default)]
struct Holds {
    /// Holds all of them.
    is_paused: AtomicBool,
    /// Holds those that run processes.
    is_blocked: AtomicBool,
}

/// A task, and also its waker. It has what a turn needs of its owner, so that a turn looks nothing up.
struct Task {
    id: TaskId,
    owner: OwnerId,
    node: Option<Arc<str>>,
    machine: Option<Arc<Machine>>,
    holds: Arc<Holds>,
    is_worker: bool,
    /// Whether it is among the ready or the parked tasks.
    is_queued: AtomicBool,
    is_ended: AtomicBool,
    /// `None` while the task runs, and once it has ended.
    body: Mutex<Option<Boxed<()>>>,
    ready: Arc<Ready>,
}

/// The tasks that are ready. Wakers may be called from anywhere, so it has its own lock.
#[derive(Default)]
struct Ready {
    /// Whether there are any. Written under the lock, readable without it.
    any: AtomicBool,
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    tasks: Vec<Arc<Task>>,
    /// The loop that runs the simulation, while it waits.
    sleeper: Option<Waker>,
}

/// Room for the tasks of a turn, so that a turn allocates nothing.
#[derive(Default)]
pub(super) struct Turn(Vec<Arc<Task>>);

impl Executor {
    /// Without tasks. `random` chooses the order of each turn.
    pub(super) fn new(random: Random) -> Self {
        let mut owners = LiteMap::new();
        owners.insert(OwnerId::HARNESS, Owner::default());
        Self {
            state: Mutex::new(State { owners, last_owner: OwnerId::HARNESS, next_task: 0, random }),
            ready: Arc::default(),
            between_tasks: OnceLock::new(),
            is_halted: AtomicBool::new(false),
            has_run_worker: AtomicBool::new(false),
        }
    }

    /// Adds an owner for a node.
    pub(super) fn add_owner(&self, node: &str, machine: Option<Arc<Machine>>) -> OwnerId {
        let mut state = self.state.lock();
        state.last_owner.0 += 1;
        let id = state.last_owner;
        state.owners.insert(id, Owner { node: Some(node.into()), machine, ..Owner::default() });
        id
    }

    /// Starts a task, or drops it if its owner has ended.
    pub(super) fn spawn(&self, owner: OwnerId, kind: Kind, body: Boxed<()>) {
        self.add(owner, kind, false, body);
    }

    /// The same for a task that runs processes, which [`block`](Self::block) holds.
    pub(super) fn spawn_worker(&self, owner: OwnerId, body: Boxed<()>) {
        self.add(owner, Kind::Process, true, body);
    }

    fn add(&self, owner: OwnerId, kind: Kind, is_worker: bool, body: Boxed<()>) {
        let mut state = self.state.lock();
        let id = TaskId { kind, number: state.next_task };
        let Some(of) = state.owners.get_mut(&owner) else {
            drop(state);
            return drop(body);
        };

        let task = Arc::new(Task {
            id,
            owner,
            node: of.node.clone(),
            machine: of.machine.clone(),
            holds: of.holds.clone(),
            is_worker,
            is_queued: AtomicBool::new(true),
            is_ended: AtomicBool::new(false),
            body: Mutex::new(Some(body)),
            ready: self.ready.clone(),
        });
        of.tasks.insert(id, task.clone());
        state.next_task += 1;
        drop(state);
        self.ready.push(task);
    }

    /// Drops all tasks of an owner. Loops are dropped first, so that nothing that the others do while they
    /// end leaves the node.
    pub(super) fn end_owner(&self, owner: OwnerId) {
        let Some(ended) = self.state.lock().owners.remove(&owner) else { return };
        let bodies: Vec<_> = ended.tasks.values().rev().filter_map(|task| task.end()).collect();
        let _inside = ended.machine.as_deref().map(Machine::enter);
        // Dropped in order and without a lock: a body's destructor may run anything.
        for body in bodies {
            match &ended.node {
                Some(node) => end_on_node(node, || drop(body)),
                None => drop(body),
            }
        }
    }

    /// Drops all tasks.
    pub(super) fn clear(&self) {
        let owners: Vec<OwnerId> = self.state.lock().owners.keys().rev().copied().collect();
        owners.into_iter().for_each(|owner| self.end_owner(owner));
        // They and the list would keep each other alive.
        self.ready.waiting.lock().tasks.clear();
    }

    /// How many tasks an owner has.
    pub(super) fn tasks_of(&self, owner: OwnerId) -> usize {
        self.state.lock().owners.get(&owner).map_or(0, |owner| owner.tasks.len())
    }

    /// Pauses the tasks of an owner, or lets them go on.
    pub(super) fn pause(&self, owner: OwnerId, paused: bool) {
        self.hold(owner, |holds| &holds.is_paused, paused);
    }

    /// The same for its workers alone.
    pub(super) fn block(&self, owner: OwnerId, blocked: bool) {
        self.hold(owner, |holds| &holds.is_blocked, blocked);
    }

    fn hold(&self, owner: OwnerId, flag: fn(&Holds) -> &AtomicBool, held: bool) {
        let parked = {
            let mut state = self.state.lock();
            let Some(of) = state.owners.get_mut(&owner) else { return };
            flag(&of.holds).store(held, Relaxed);
            // The next turn parks those again that the other flag holds.
            if held { Vec::new() } else { std::mem::take(&mut of.parked) }
        };
        parked.into_iter().for_each(|task| self.ready.push(task));
    }

    /// Runs no turn after the current one. Any thread may call this.
    pub(super) fn halt(&self) {
        self.is_halted.store(true, Relaxed);
        let sleeper = self.ready.waiting.lock().sleeper.take();
        sleeper.into_iter().for_each(Waker::wake);
    }

    pub(super) fn is_halted(&self) -> bool {
        self.is_halted.load(Relaxed)
    }

    /// Runs one turn, and calls `after_each` after each task. Returns whether any task ran.
    pub(super) fn turn(&self, Turn(tasks): &mut Turn, after_each: impl Fn()) -> bool {
        if !self.is_ready() || self.is_halted() {
            return false;
        }
        self.ready.take(tasks);
        self.order(tasks);

        let any = !tasks.is_empty();
        for task in tasks.drain(..) {
            self.run(&task);
            after_each();
            if let Some(hook) = self.between_tasks.get().and_then(Hook::upgrade) {
                hook();
            }
        }
        any
    }

    /// Leaves out the tasks that have ended or are held, and puts the others into the order of this turn.
    fn order(&self, tasks: &mut Vec<Arc<Task>>) {
        tasks.retain(|task| {
            if task.is_ended.load(Relaxed) {
                return false;
            }
            if task.is_held() {
                self.state
                    .lock()
                    .owners
                    .entry(task.owner)
                    .and_modify(|owner| owner.parked.push(task.clone()));
                return false;
            }
            task.is_queued.store(false, Relaxed);
            true
        });

        if tasks.len() > 1 {
            // The order in which they were woken must not matter.
            tasks.sort_unstable_by_key(|task| task.id);
            let random = &mut self.state.lock().random;
            tasks
                .chunk_by_mut(|one, other| one.id.kind == other.id.kind)
                .for_each(|kind| random.shuffle(kind));
        }
    }

    /// Polls a task.
    fn run(&self, task: &Arc<Task>) {
        // An earlier task of this turn may have ended this one.
        let Some(mut body) = task.body.lock().take() else { return };
        let inside = task.machine.as_deref().map(Machine::enter);
        let _entered = inside.is_none().then(|| enter(task.node.clone()));
        let poll = body.as_mut().poll(&mut Context::from_waker(&waker_ref(task)));
        task.machine.iter().for_each(|machine| machine.wake_if_queued());
        if task.is_worker {
            self.has_run_worker.store(true, Relaxed);
        }

        if poll.is_ready() {
            task.is_ended.store(true, Relaxed);
            if let Some(owner) = self.state.lock().owners.get_mut(&task.owner) {
                owner.tasks.remove(&task.id);
            }
        }
        let mut place = task.body.lock();
        if task.is_ended.load(Relaxed) {
            // Without the lock: the body's destructor may run anything.
            drop(place);
            drop(body);
        } else {
            *place = Some(body);
        }
    }

    /// Whether a worker has run since the last call.
    pub(super) fn take_has_run_worker(&self) -> bool {
        self.has_run_worker.load(Relaxed) && self.has_run_worker.swap(false, Relaxed)
    }

    /// Whether a task is ready.
    pub(super) fn is_ready(&self) -> bool {
        self.ready.any.load(Relaxed)
    }

    /// Waits until `timer` has ended, a task is ready, or the executor is halted.
    pub(super) async fn sleep(&self, timer: impl Future<Output = ()>) {
        let mut timer = std::pin::pin!(timer);
        poll_fn(|cx| {
            let is_over = self.is_ready() || timer.as_mut().poll(cx).is_ready();
            let mut waiting = self.ready.waiting.lock();
            if is_over || self.is_ready() || self.is_halted() {
                waiting.sleeper = None;
                return Poll::Ready(());
            }
            waiting.sleeper = Some(cx.waker().clone());
            Poll::Pending
        })
        .await;
    }
}

impl Task {
    fn is_held(&self) -> bool {
        self.holds.is_paused.load(Relaxed) || self.is_worker && self.holds.is_blocked.load(Relaxed)
    }

    /// Ends the task. Returns its body, unless that is being polled.
    fn end(&self) -> Option<Boxed<()>> {
        self.is_ended.store(true, Relaxed);
        self.body.lock().take()
    }
}

impl ArcWake for Task {
    fn wake_by_ref(task: &Arc<Self>) {
        if !task.is_ended.load(Relaxed) && !task.is_queued.swap(true, Relaxed) {
            task.ready.push(task.clone());
        }
    }
}

impl Ready {
    fn push(&self, task: Arc<Task>) {
        let mut waiting = self.waiting.lock();
        waiting.tasks.push(task);
        self.any.store(true, Relaxed);
        let sleeper = waiting.sleeper.take();
        drop(waiting);
        sleeper.into_iter().for_each(Waker::wake);
    }

    /// Moves the tasks into an empty list.
    fn take(&self, into: &mut Vec<Arc<Task>>) {
        let mut waiting = self.waiting.lock();
        std::mem::swap(&mut waiting.tasks, into);
        self.any.store(false, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ending_a_node_again_leaves_the_next_node_alone() {
        let executor = Executor::new(Random::new(1));
        let crashed = executor.add_owner("n1", None);
        executor.end_owner(crashed);
        let next = executor.add_owner("n2", None);
        executor.spawn(next, Kind::Process, Box::pin(std::future::pending()));

        executor.end_owner(crashed);
        assert_eq!(executor.tasks_of(next), 1);
    }
}
