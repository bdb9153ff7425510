//! Runs the tasks of the simulation in an order that follows from the seed.
//!
//! Tasks run in turns. A turn runs every task that was ready when it started: first the schedulers of the
//! nodes' processes, then the nodes' I/O loops, then the harness, each kind in an order that the seed
//! chooses. Tasks that become ready during a turn run in the next one. So the replies of all processes that
//! received one batch of datagrams leave together, as on a real runtime.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;
use regatta_scenario::random::Random;
use tokio::sync::Notify;

use crate::history::enter;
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
}

struct State {
    owners: BTreeMap<OwnerId, Owner>,
    tasks: BTreeMap<TaskId, Task>,
    next_task: u64,
    random: Random,
}

#[derive(Debug, Default)]
struct Owner {
    /// The node's name, for its log.
    node: Option<Arc<str>>,
    tasks: BTreeSet<TaskId>,
    paused: bool,
    /// Tasks that became ready while the owner was paused.
    parked: BTreeSet<TaskId>,
}

struct Task {
    owner: OwnerId,
    /// `None` while the task runs.
    body: Option<Boxed<()>>,
    waker: Waker,
}

/// The tasks that are ready. Wakers may be called from anywhere, so it has its own lock.
#[derive(Default)]
struct Ready {
    tasks: Mutex<BTreeSet<TaskId>>,
    /// Notifies the loop that runs the simulation.
    any: Notify,
}

struct TaskWaker {
    task: TaskId,
    ready: Arc<Ready>,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.ready.tasks.lock().insert(self.task);
        self.ready.any.notify_one();
    }
}

impl Executor {
    /// Without tasks. `random` chooses the order of each turn.
    pub(super) fn new(random: Random) -> Self {
        let owners = BTreeMap::from([(OwnerId::HARNESS, Owner::default())]);
        let state = State { owners, tasks: BTreeMap::new(), next_task: 0, random };
        Self {
            state: Mutex::new(state),
            ready: Arc::default(),
            between_tasks: OnceLock::new(),
            is_halted: AtomicBool::new(false),
        }
    }

    /// Adds an owner for a node.
    pub(super) fn add_owner(&self, node: &str) -> OwnerId {
        let mut state = self.state.lock();
        let id = OwnerId(state.owners.keys().last().map_or(1, |last| last.0 + 1));
        state.owners.insert(id, Owner { node: Some(node.into()), ..Owner::default() });
        id
    }

    /// Starts a task, or drops it if its owner has ended.
    pub(super) fn spawn(&self, owner: OwnerId, kind: Kind, body: Boxed<()>) {
        let mut state = self.state.lock();
        let task = TaskId { kind, number: state.next_task };
        let Some(of) = state.owners.get_mut(&owner) else {
            drop(state);
            return drop(body);
        };
        of.tasks.insert(task);
        state.next_task += 1;
        let waker = Waker::from(Arc::new(TaskWaker { task, ready: self.ready.clone() }));
        state.tasks.insert(task, Task { owner, body: Some(body), waker: waker.clone() });
        drop(state);
        waker.wake();
    }

    /// Drops all tasks of an owner. Loops are dropped first, so that nothing that the others do while they
    /// end leaves the node.
    pub(super) fn end_owner(&self, owner: OwnerId) {
        let mut bodies = Vec::new();
        {
            let mut state = self.state.lock();
            let Some(ended) = state.owners.remove(&owner) else { return };
            for task in ended.tasks.into_iter().rev() {
                bodies.extend(state.tasks.remove(&task).and_then(|task| task.body));
            }
        }
        // Dropped in order and without the lock: a body's destructor may run anything.
        bodies.into_iter().for_each(drop);
    }

    /// Drops all tasks.
    pub(super) fn clear(&self) {
        let owners: Vec<OwnerId> = self.state.lock().owners.keys().rev().copied().collect();
        owners.into_iter().for_each(|owner| self.end_owner(owner));
    }

    /// How many tasks an owner has.
    pub(super) fn tasks_of(&self, owner: OwnerId) -> usize {
        self.state.lock().owners.get(&owner).map_or(0, |owner| owner.tasks.len())
    }

    /// Pauses the tasks of an owner, or lets them go on.
    pub(super) fn pause(&self, owner: OwnerId, paused: bool) {
        let parked = {
            let mut state = self.state.lock();
            let Some(of) = state.owners.get_mut(&owner) else { return };
            of.paused = paused;
            if paused { BTreeSet::new() } else { std::mem::take(&mut of.parked) }
        };
        self.ready.tasks.lock().extend(parked);
    }

    /// Runs no turn after the current one. Any thread may call this.
    pub(super) fn halt(&self) {
        self.is_halted.store(true, Relaxed);
        self.ready.any.notify_one();
    }

    pub(super) fn is_halted(&self) -> bool {
        self.is_halted.load(Relaxed)
    }

    /// Runs one turn. Returns whether any task ran.
    pub(super) fn turn(&self) -> bool {
        let ready = std::mem::take(&mut *self.ready.tasks.lock());
        if ready.is_empty() || self.is_halted() {
            return false;
        }
        let tasks = self.state.lock().order(ready);
        for task in &tasks {
            self.run(*task);
            if let Some(hook) = self.between_tasks.get().and_then(Hook::upgrade) {
                hook();
            }
        }
        !tasks.is_empty()
    }

    /// Polls a task.
    fn run(&self, task: TaskId) {
        let (mut body, waker, node) = {
            let mut state = self.state.lock();
            // An earlier task of this turn may have ended this one.
            let Some(of) = state.tasks.get_mut(&task) else { return };
            let Some(body) = of.body.take() else { return };
            let (owner, waker) = (of.owner, of.waker.clone());
            (body, waker, state.owners.get(&owner).and_then(|owner| owner.node.clone()))
        };
        let _entered = enter(node);
        let poll = body.as_mut().poll(&mut Context::from_waker(&waker));
        let mut state = self.state.lock();
        match poll {
            Poll::Pending => {
                if let Some(of) = state.tasks.get_mut(&task) {
                    of.body = Some(body);
                    return;
                }
            }
            Poll::Ready(()) => {
                if let Some(ended) = state.tasks.remove(&task)
                    && let Some(owner) = state.owners.get_mut(&ended.owner)
                {
                    owner.tasks.remove(&task);
                }
            }
        }
        // Without the lock: the body's destructor may run anything.
        drop(state);
        drop(body);
    }

    /// Whether a task is ready.
    pub(super) fn is_ready(&self) -> bool {
        !self.ready.tasks.lock().is_empty()
    }

    /// Waits until a task is ready, or the executor is halted.
    pub(super) async fn until_ready(&self) {
        while !self.is_ready() && !self.is_halted() {
            self.ready.any.notified().await;
        }
    }
}

impl State {
    /// The ready tasks whose owners are not paused, in the order of this turn.
    fn order(&mut self, ready: BTreeSet<TaskId>) -> Vec<TaskId> {
        let mut kinds: [Vec<TaskId>; 3] = Default::default();
        for task in ready {
            let Some(owner) = self.tasks.get(&task).map(|task| task.owner) else { continue };
            let Some(owner) = self.owners.get_mut(&owner) else { continue };
            if owner.paused {
                owner.parked.insert(task);
            } else {
                kinds[task.kind as usize].push(task);
            }
        }
        for tasks in &mut kinds {
            self.random.shuffle(tasks);
        }
        kinds.concat()
    }
}
