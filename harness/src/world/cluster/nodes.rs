//! What a [`Cluster`] knows of its nodes, and how it reaches them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use regatta::Pid;
use regatta_node::fault::emulator::Counts;
use regatta_node::fault::network::{Key, Network, own_rules};
use regatta_node::world::{
    Alarm, Backend, Busy, Capture, Cause, Hook, NodeCommand, NodeError, NodeHandle, NodeView, RunContext,
    RunUsage, Running, StartError, Task, busy,
};
use regatta_os::NodeIndex;
use regatta_os::threads::Listing;
use regatta_scenario::Scenario;
use regatta_scenario::model::Build;

use super::conditions::Conditions;
use crate::world::deadlock::unless_deadlocked;
use crate::world::identities::Identities;

/// How many requests and replies of servers each node has refused on each build.
pub(super) type Refused = BTreeMap<(String, Build), u64>;

/// The nodes of a run.
pub(crate) struct Cluster {
    pub(super) context: Arc<RunContext>,
    pub(super) backend: Arc<dyn Backend>,
    pub(super) state: Mutex<State>,
    /// For each node of the scenario; held while the node is started, stopped, paused or changed by a fault.
    pub(super) locks: BTreeMap<String, tokio::sync::Mutex<()>>,
    pub(crate) on_start: OnceLock<OnStart>,
}

/// Is called with the name of each node that starts, before its processes do.
type OnStart = Box<dyn Fn(&str) + Send + Sync>;

pub(super) struct State {
    pub(super) identities: Identities,
    /// Identities for running nodes. A paused node reads its folder late.
    pub(super) identity_folders: Vec<tempfile::TempDir>,
    /// The nodes that were to start at the end of a fault, and could not with their certificate.
    pub(super) awaiting_certificate: BTreeSet<String>,
    /// The nodes that have got an identity while their clock was wrong, and may have refused it.
    pub(super) unsure_renewals: BTreeSet<String>,
    /// By node, also while the node is down.
    pub(super) conditions: BTreeMap<String, Conditions>,
    pub(super) running: BTreeMap<String, Running>,
    /// The commands that wait for each paused node. If they were sent at once, the node would run them in any order.
    pub(super) deferred: BTreeMap<String, VecDeque<NodeCommand>>,
    /// The nodes that were asked to shut down, and have not done so yet.
    pub(super) stopping: BTreeMap<String, NodeHandle>,
    /// The nodes in the order of their first start: a node dials those that started before it.
    pub(super) started: Vec<String>,
    /// For each node, those that it was to dial at its last start, and has not reached.
    pub(super) missed_dials: BTreeMap<String, Vec<String>>,
    /// Whether any start has missed a dial, and whether any node was stopped.
    pub(super) has_missed: bool,
    pub(super) has_stopped: bool,
    /// How often each node was started.
    pub(super) launches: BTreeMap<NodeIndex, u64>,
    /// The build that each node runs, or gets at its next start.
    pub(super) builds: BTreeMap<String, Build>,
    pub(super) network: Network,
    /// What was counted and captured at nodes that have ended.
    pub(super) past_counts: BTreeMap<Key, Counts>,
    pub(super) past_captured: Vec<Capture>,
    pub(super) past_refused: Refused,
}

impl Cluster {
    /// A cluster in which no node runs yet.
    pub(crate) fn new(context: Arc<RunContext>, backend: Arc<dyn Backend>) -> Self {
        let scenario = &context.scenario;
        let rules = own_rules(&scenario.network, |name| index_of(scenario, name));
        let locks = scenario.nodes.iter().map(|node| (node.name.clone(), tokio::sync::Mutex::default()));
        let state = State {
            identities: Identities::new(context.clone()),
            identity_folders: Vec::new(),
            awaiting_certificate: BTreeSet::new(),
            unsure_renewals: BTreeSet::new(),
            conditions: BTreeMap::new(),
            running: BTreeMap::new(),
            deferred: BTreeMap::new(),
            stopping: BTreeMap::new(),
            started: Vec::new(),
            missed_dials: BTreeMap::new(),
            has_missed: false,
            has_stopped: false,
            launches: BTreeMap::new(),
            builds: scenario.nodes.iter().map(|node| (node.name.clone(), node.build)).collect(),
            network: Network { addresses: Vec::new(), rules },
            past_counts: BTreeMap::new(),
            past_captured: Vec::new(),
            past_refused: Refused::new(),
        };
        Self { locks: locks.collect(), state: Mutex::new(state), context, backend, on_start: OnceLock::new() }
    }

    /// What the nodes are started with.
    pub(crate) fn context(&self) -> &RunContext {
        &self.context
    }

    /// Starts a task of the harness.
    pub(crate) fn spawn<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> Task<T> {
        Task::start(&*self.backend, task)
    }

    /// A running node.
    ///
    /// # Errors
    /// If it does not run.
    pub(crate) fn node(&self, name: &str) -> Result<NodeHandle, NodeError> {
        self.running(name).map(|node| node.handle)
    }

    pub(super) fn running(&self, name: &str) -> Result<Running, NodeError> {
        self.state.lock().running.get(name).cloned().ok_or_else(|| wrong_state(name, "does not run"))
    }

    /// All running nodes, sorted by name.
    pub(crate) fn nodes(&self) -> Vec<NodeHandle> {
        Running::handles(&self.state.lock().running)
    }

    /// Whether a node runs.
    pub(crate) fn is_running(&self, name: &str) -> bool {
        self.state.lock().running.contains_key(name)
    }

    /// The running node of a process.
    pub(crate) fn node_of(&self, pid: Pid) -> Option<NodeHandle> {
        self.nodes().into_iter().find(|node| node.control_pid.incarnation() == pid.incarnation())
    }

    /// The build that a node runs, or gets at its next start.
    pub(crate) fn build(&self, name: &str) -> Build {
        self.state.lock().builds[name]
    }

    /// The nodes that run or shut down.
    pub(crate) fn with_threads(&self) -> Vec<NodeHandle> {
        let mut nodes = self.nodes();
        nodes.extend(self.state.lock().stopping.values().cloned());
        nodes
    }

    /// The processes that keep these nodes busy, the busiest first; `None` if a node of this OS process is deadlocked.
    /// Blocks the thread for a few seconds.
    pub(crate) async fn busy(&self, nodes: &[NodeHandle]) -> Option<Vec<Busy>> {
        let elsewhere = join_all(nodes.iter().map(|node| node.control.clone().busy())).await;
        let here = nodes.iter().filter_map(|node| Some((node.name.clone(), node.control.runtime()?)));
        let here: Vec<_> = here.collect();

        let mut all = self.context.pulse.rest(|| unless_deadlocked(move || busy::sample(&here)))?;
        all.extend(elsewhere.into_iter().flatten());
        all.extend(self.backend.busy_tasks());
        all.sort_by_key(|busy| Reverse(busy.per_mille()));
        Some(all)
    }

    /// Lets the simulated threads run on until they wait, so that none holds a lock of the harness.
    pub(crate) fn settle_threads(&self) {
        self.backend.settle_threads();
    }

    /// Says what the simulated threads do, and where.
    pub(crate) fn list_threads(&self, listing: Listing) -> String {
        self.backend.list_threads(listing)
    }

    /// Lets a node carry out a command if it runs. A paused node does so when it goes on, and is not waited for.
    ///
    /// # Errors
    /// If the node fails to.
    pub(crate) async fn tell(&self, name: &str, command: NodeCommand) -> Result<(), NodeError> {
        let _lock = self.locks[name].lock().await;
        self.tell_locked(name, command).await
    }

    /// Like [`tell`](Self::tell), for a caller that holds the node's lock.
    pub(super) async fn tell_locked(&self, name: &str, command: NodeCommand) -> Result<(), NodeError> {
        let Ok(node) = self.running(name) else { return Ok(()) };
        if node.paused {
            self.state.lock().deferred.entry(name.to_owned()).or_default().push_back(command);
            return Ok(());
        }
        self.send_deferred(&node.handle).await;
        carry_out(&node.handle, command).await
    }

    /// Sends a node the commands that have waited during its pause, in order. The caller holds the node's lock.
    pub(super) async fn send_deferred(&self, node: &NodeHandle) {
        // One at a time, because the step that waits for this may be given up.
        let next = || self.state.lock().deferred.get_mut(&node.name)?.pop_front();
        while let Some(command) = next() {
            if let Err(error) = carry_out(node, command).await {
                tracing::warn!(node = %node.name, %error, "a change that was made during the pause is refused");
            }
        }
    }

    /// Nodes that have ended so far.
    pub(crate) fn ended(&self) -> u64 {
        let state = self.state.lock();
        state.launches.values().sum::<u64>() - state.running.len() as u64
    }

    /// The paused nodes.
    pub(crate) fn paused(&self) -> Vec<String> {
        Running::paused(&self.state.lock().running)
    }

    /// A node that runs and is not paused.
    pub(crate) fn unpaused(&self, name: &str) -> Result<NodeHandle, NodeError> {
        let node = self.running(name)?;
        if node.paused { Err(wrong_state(name, "is paused")) } else { Ok(node.handle) }
    }

    /// See [`Backend::logs`].
    pub(crate) fn logs(&self) -> BTreeMap<String, String> {
        self.backend.logs()
    }

    /// See [`Backend::usage`].
    pub(crate) fn usage(&self) -> Option<RunUsage> {
        self.backend.usage()
    }

    /// The views of the running nodes.
    pub(crate) fn views(&self) -> impl Iterator<Item = (String, Arc<NodeView>)> {
        let running = self.nodes().into_iter().filter(|node| !node.control.is_gone());
        running.map(|node| (node.name, node.control.view()))
    }

    /// The nodes that have a connection to this one. A paused node is among them if it had one when it was paused.
    pub(crate) fn connected_to(&self, name: &str) -> Vec<String> {
        let connected = self.views().filter(|(_, view)| view.connections.iter().any(|peer| peer == name));
        connected.map(|(peer, _)| peer).collect()
    }

    /// See [`Backend::between_tasks`].
    pub(crate) fn between_tasks(&self, hook: Hook) {
        self.backend.between_tasks(hook);
    }

    /// See [`Backend::when_idle_at`].
    pub(crate) fn when_idle_at(&self, time: Duration, alarm: Alarm) {
        self.backend.when_idle_at(time, alarm);
    }

    /// Removes a node that is about to end.
    pub(super) fn remove(&self, name: &str) -> Result<NodeHandle, NodeError> {
        let node = self.state.lock().running.remove(name);
        node.map(|node| node.handle).ok_or_else(|| wrong_state(name, "does not run"))
    }
}

/// Sends a command and waits for the reply. It is no error if the node ends before it replies.
pub(super) async fn carry_out(node: &NodeHandle, command: NodeCommand) -> Result<(), NodeError> {
    node.ask::<()>(command)
        .await
        .or_else(|error| if error.cause == Cause::Gone { Ok(()) } else { Err(error) })
}

/// A node is not in the state that an operation needs or leads to.
pub(super) fn wrong_state(name: &str, state: &str) -> NodeError {
    NodeError::new(format!("node `{name}` {state}"))
}

pub(super) fn no_identity(name: &str) -> impl FnOnce(StartError) -> NodeError {
    move |error| wrong_state(name, &format!("gets no identity: {error}"))
}

/// A node's index in the scenario.
pub(crate) fn index_of(scenario: &Scenario, name: &str) -> NodeIndex {
    scenario.nodes.iter().position(|node| node.name == name).unwrap_or(usize::MAX)
}
