//! The nodes of a run, the same for every backend: which run, which addresses and identities they have, and
//! the rules of their network.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use regatta::attach::{Listing, LocalNode};
use regatta::{Identity, Pid};
use regatta_scenario::Scenario;
use regatta_scenario::model::{Build, Connect};

use super::backend::{Backend, Capture, Hook, NodeHandle, NodeLaunch};
use super::busy::{self, Busy};
use super::command::NodeCommand;
use super::context::RunContext;
use super::deadlock::unless_deadlocked;
use super::error::{Cause, NodeError, StartError};
use super::identities::Identities;
use super::tasks::Task;
use super::view::NodeView;
use crate::disk::temporary_folder;
use crate::fault::emulator::{Counts, LostPacket};
use crate::fault::network::{Key, Network, NodeIndex, OWN, Rule, own_rules};

/// How long a node may take to hand over its last datagrams for a report.
const CAPTURED_WITHIN: Duration = Duration::from_secs(60);
/// The same when it is stopped or killed, which a step waits for.
const CAPTURED_AT_END_WITHIN: Duration = Duration::from_secs(2);

/// How many requests and replies of servers each node has refused on each build.
type Refused = BTreeMap<(String, Build), u64>;

/// The nodes of a run.
pub(crate) struct Cluster {
    context: Arc<RunContext>,
    backend: Arc<dyn Backend>,
    state: Mutex<State>,
    /// For each node of the scenario; held while the node is started, stopped, paused or changed by a fault.
    pub(super) locks: BTreeMap<String, tokio::sync::Mutex<()>>,
}

struct State {
    identities: Identities,
    /// Identities for running nodes. A paused node reads its folder late.
    identity_folders: Vec<tempfile::TempDir>,
    running: BTreeMap<String, Running>,
    /// The nodes that were asked to shut down, and have not done so yet.
    stopping: BTreeMap<String, NodeHandle>,
    /// The nodes in the order of their first start: a node dials those that started before it.
    started: Vec<String>,
    /// For each node, those that it was to dial at its last start, and has not reached.
    missed_dials: BTreeMap<String, Vec<String>>,
    /// Whether any start has missed a dial, and whether any node was stopped.
    has_missed: bool,
    has_stopped: bool,
    /// How often each node was started.
    launches: BTreeMap<NodeIndex, u64>,
    /// The build that each node runs, or gets at its next start.
    builds: BTreeMap<String, Build>,
    network: Network,
    /// What was counted and captured at nodes that have ended.
    past_counts: BTreeMap<Key, Counts>,
    past_captured: Vec<Capture>,
    past_refused: Refused,
}

#[derive(Clone)]
struct Running {
    handle: NodeHandle,
    paused: bool,
}

/// A node that runs and has yet to dial.
struct Started<'a> {
    _lock: tokio::sync::MutexGuard<'a, ()>,
    handle: NodeHandle,
    targets: Vec<String>,
    /// Whether one connection is enough: the others are found through it.
    one_is_enough: bool,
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
            running: BTreeMap::new(),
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
        Self { locks: locks.collect(), state: Mutex::new(state), context, backend }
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

    fn running(&self, name: &str) -> Result<Running, NodeError> {
        self.state.lock().running.get(name).cloned().ok_or_else(|| wrong_state(name, "does not run"))
    }

    /// All running nodes, sorted by name.
    pub(crate) fn nodes(&self) -> Vec<NodeHandle> {
        self.state.lock().running.values().map(|node| node.handle.clone()).collect()
    }

    /// Whether a node runs.
    pub(crate) fn is_running(&self, name: &str) -> bool {
        self.state.lock().running.contains_key(name)
    }

    /// The running node of a process.
    pub(crate) fn node_of(&self, pid: Pid) -> Option<NodeHandle> {
        self.nodes().into_iter().find(|node| node.control_pid.incarnation() == pid.incarnation())
    }

    /// Starts a node and its processes, and lets it dial others.
    ///
    /// # Errors
    /// If the node does not run then. Dials may fail.
    pub(crate) async fn start(&self, name: &str) -> Result<(), NodeError> {
        self.start_all([name].into_iter()).await
    }

    /// Like [`start`](Self::start), but does nothing if the node runs when it is this call's turn.
    pub(crate) async fn start_unless_running(&self, name: &str) -> Result<(), NodeError> {
        let lock = self.locks[name].lock().await;
        if !self.is_running(name) {
            self.dial_targets(self.launch(name, lock).await?).await;
        }
        Ok(())
    }

    /// Starts several nodes in order, and then lets all dial at the same moment.
    ///
    /// # Errors
    /// Like [`start`](Self::start). The nodes before the one that failed run.
    pub(crate) async fn start_all(&self, names: impl Iterator<Item = &str>) -> Result<(), NodeError> {
        let mut started = Vec::new();
        for name in names {
            started.push(self.launch(name, self.locks[name].lock().await).await?);
        }
        join_all(started.into_iter().map(|started| self.dial_targets(started))).await;
        Ok(())
    }

    async fn launch<'a>(
        &self,
        name: &str,
        lock: tokio::sync::MutexGuard<'a, ()>,
    ) -> Result<Started<'a>, NodeError> {
        if self.is_running(name) {
            return Err(wrong_state(name, "runs already"));
        }
        let scenario = &self.context.scenario;
        let index = index_of(scenario, name);
        let node = &scenario.nodes[index];
        self.context.pulse.beat();
        let (launch, identity) = self.prepare(index)?;
        let launched = self.backend.launch(launch, identity).await;
        let handle = launched.map_err(|error| wrong_state(name, &format!("did not start: {error}")))?;
        let targets = {
            let mut state = self.state.lock();
            let before = state.started.clone();
            if !before.iter().any(|other| other == name) {
                state.started.push(name.to_owned());
            }
            state.network.addresses.push((handle.addr, index));
            state.running.insert(name.to_owned(), Running { handle: handle.clone(), paused: false });
            match &node.connect {
                Connect::First => before.into_iter().filter(|other| other != name).collect(),
                Connect::To(nodes) => nodes.clone(),
            }
        };
        self.send_network().await;
        let processes = scenario.processes.iter().enumerate().filter(|(_, process)| process.on == name);
        for (process, _) in processes {
            handle.ask::<()>(NodeCommand::Start { process }).await?;
        }
        Ok(Started { _lock: lock, handle, targets, one_is_enough: node.connect == Connect::First })
    }

    /// What the backend needs to start a node.
    fn prepare(&self, index: NodeIndex) -> Result<(NodeLaunch, Identity), NodeError> {
        let node = &self.context.scenario.nodes[index];
        let mut state = self.state.lock();
        let identity = state.identities.of(&node.name).map_err(no_identity(&node.name))?;
        let launches = state.launches.entry(index).or_default();
        let before = std::mem::replace(launches, *launches + 1);
        let last = state.network.addresses.iter().rev().find(|(_, node)| *node == index);
        let build = state.builds[&node.name];
        Ok((NodeLaunch { index, before, build, addr: last.map(|(addr, _)| *addr) }, identity))
    }

    async fn dial_targets(&self, started: Started<'_>) {
        let Started { handle, targets, .. } = &started;
        let miss = |missed: Vec<String>| self.state.lock().missed_dials.insert(handle.name.clone(), missed);
        // The step that waits for this may be given up.
        miss(targets.clone());

        let mut missed = Vec::new();
        for target in targets {
            // A node runs even if every dial of it is refused.
            if !self.dial(handle, target).await {
                missed.push(target.clone());
            } else if started.one_is_enough {
                break;
            }
        }
        self.state.lock().has_missed |= !missed.is_empty();
        miss(missed);
    }

    /// Lets nodes repeat the dials of their start that failed, as nodes with a list of seeds do. If a node has gone that was
    /// to introduce them, those that would dial any node dial the first one that runs.
    pub(crate) async fn repeat_missed_dials(&self) {
        let missed = {
            let state = &mut *self.state.lock();
            let mut missed = std::mem::take(&mut state.missed_dials);
            // A dial whose step was given up has not been noted.
            let has_missed = state.has_missed || missed.values().any(|targets| !targets.is_empty());
            let has_lost_a_seed = state.has_stopped || state.running.len() < state.started.len();

            let scenario = &self.context.scenario;
            let dials_any =
                |node: &&String| scenario.nodes[index_of(scenario, node)].connect == Connect::First;
            let mut nodes = state.running.keys().filter(dials_any);
            if let Some(first) = nodes.next().filter(|_| has_missed && has_lost_a_seed) {
                nodes.for_each(|node| missed.entry(node.clone()).or_default().push(first.clone()));
            }
            missed
        };

        let dials =
            missed.iter().flat_map(|(node, targets)| targets.iter().map(move |target| (node, target)));
        let dials = dials.filter_map(|(node, target)| Some((self.unpaused(node).ok()?, target)));
        join_all(dials.map(async |(node, target)| self.dial(&node, target).await)).await;
    }

    /// Returns whether the nodes are connected then.
    async fn dial(&self, node: &NodeHandle, target: &str) -> bool {
        let Ok(target) = self.node(target) else { return false };
        node.ask::<()>(NodeCommand::Dial { addr: target.addr }).await.is_ok()
    }

    /// Shuts a node down gracefully.
    ///
    /// # Errors
    /// If it does not run, or something of it is left.
    pub(crate) async fn stop(&self, name: &str) -> Result<(), NodeError> {
        let _lock = self.locks[name].lock().await;
        self.shut_down(name, None).await
    }

    /// Gives a node a build. One that runs is drained for up to `drain`, stopped and started. Returns whether it ran.
    ///
    /// # Errors
    /// Like [`stop`](Self::stop) and [`start`](Self::start).
    pub(crate) async fn replace(&self, name: &str, build: Build, drain: Duration) -> Result<bool, NodeError> {
        let lock = self.locks[name].lock().await;
        let has_run = self.is_running(name);
        if has_run {
            self.shut_down(name, Some(drain)).await?;
        }

        self.state.lock().builds.insert(name.to_owned(), build);
        if has_run {
            self.dial_targets(self.launch(name, lock).await?).await;
        }
        Ok(has_run)
    }

    /// The build that a node runs, or gets at its next start.
    pub(crate) fn build(&self, name: &str) -> Build {
        self.state.lock().builds[name]
    }

    /// Stops a node whose lock is held. With `drain`, it hands its work over first.
    async fn shut_down(&self, name: &str, drain: Option<Duration>) -> Result<(), NodeError> {
        let Running { handle: node, paused } = self.running(name)?;
        if paused {
            node.control.clone().pause(false).await;
        }
        self.remove(name)?;
        self.state.lock().stopping.insert(name.to_owned(), node.clone());
        self.state.lock().has_stopped = true;
        if let Some(deadline) = drain {
            // If the node has ended, stopping it reports that.
            let _ended = node.ask::<()>(NodeCommand::Drain { deadline }).await;
        }
        let mut left = node.ask::<Vec<String>>(NodeCommand::Stop).await.unwrap_or_else(|error| {
            vec![format!("an unknown state, because it ended before it was stopped: {error}")]
        });
        self.keep_counts(&node).await;
        left.extend(node.control.clone().clean_up().await);
        self.state.lock().stopping.remove(name);
        if left.is_empty() {
            Ok(())
        } else {
            Err(wrong_state(name, &format!("left something behind: {}", left.join(", "))))
        }
    }

    /// Ends a node at once: its tasks and its socket are dropped, and its peers get no close frame.
    ///
    /// # Errors
    /// If it does not run.
    pub(crate) async fn kill(&self, name: &str) -> Result<(), NodeError> {
        let _lock = self.locks[name].lock().await;
        let node = self.remove(name)?;
        self.keep_counts(&node).await;
        node.control.kill().await;
        Ok(())
    }

    /// Shuts all nodes down gracefully, at the same time. Returns the errors of those of which something is
    /// left.
    pub(crate) async fn stop_all(&self) -> Vec<NodeError> {
        let nodes = self.nodes();
        let stopped = join_all(nodes.iter().map(|node| self.stop(&node.name))).await;
        stopped.into_iter().filter_map(Result::err).collect()
    }

    /// Ends all nodes without waiting for them.
    pub(crate) fn abandon(&self) {
        for node in self.with_threads() {
            self.abandon_node(&node);
        }
    }

    /// Ends a node without waiting for it.
    pub(crate) fn abandon_node(&self, node: &NodeHandle) {
        {
            let mut state = self.state.lock();
            state.running.remove(&node.name);
            state.stopping.remove(&node.name);
        }
        node.control.abandon();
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
        all.sort_by_key(|busy| Reverse(busy.hits));
        Some(all)
    }

    /// Pauses a node, or lets it go on.
    ///
    /// # Errors
    /// If it does not run.
    pub(crate) async fn pause(&self, name: &str, paused: bool) -> Result<(), NodeError> {
        let _lock = self.locks[name].lock().await;
        self.node(name)?.control.pause(paused).await;
        if let Some(node) = self.state.lock().running.get_mut(name) {
            node.paused = paused;
        }
        Ok(())
    }

    /// Lets a node carry out the start of a fault.
    ///
    /// # Errors
    /// If it does not run, is paused, or fails to.
    pub(crate) async fn start_fault(&self, name: &str, command: NodeCommand) -> Result<(), NodeError> {
        let _lock = self.locks[name].lock().await;
        self.unpaused(name)?.ask(command).await
    }

    /// Lets a node carry out a command if it runs. A paused node does so when it goes on, and is not waited for.
    ///
    /// # Errors
    /// If the node fails to.
    pub(crate) async fn tell(&self, name: &str, command: NodeCommand) -> Result<(), NodeError> {
        let _lock = self.locks[name].lock().await;
        let Ok(node) = self.running(name) else { return Ok(()) };
        let ended = node.handle.ask::<()>(command);
        if node.paused {
            return Ok(());
        }
        ended.await.or_else(|error| if error.cause == Cause::Gone { Ok(()) } else { Err(error) })
    }

    /// Gives a node another address.
    ///
    /// # Errors
    /// If it does not run, is paused, or gets none.
    pub(crate) async fn rebind(&self, name: &str) -> Result<(), NodeError> {
        let _lock = self.locks[name].lock().await;
        let node = self.unpaused(name)?;
        let bound: SocketAddr = node.ask(NodeCommand::Rebind).await?;
        // A node in a container binds all of its addresses.
        let ip = if bound.ip().is_unspecified() { node.addr.ip() } else { bound.ip() };
        self.moved(name, SocketAddr::new(ip, bound.port())).await;
        Ok(())
    }

    /// Notes the new address of a node, so that the rules of the network apply to it.
    pub(super) async fn moved(&self, name: &str, addr: SocketAddr) {
        {
            let mut state = self.state.lock();
            state.network.addresses.push((addr, index_of(&self.context.scenario, name)));
            if let Some(node) = state.running.get_mut(name) {
                node.handle.addr = addr;
            }
        }
        self.send_network().await;
    }

    /// Gives a node a new certificate, with its usual validity unless `valid_for` is given.
    ///
    /// # Errors
    /// If it has a shared key, or refuses the certificate.
    pub(crate) async fn renew(&self, name: &str, valid_for: Option<Duration>) -> Result<(), NodeError> {
        self.state.lock().identities.issue(name, valid_for).map_err(no_identity(name))?;
        self.send_identity(name).await
    }

    /// Revokes the certificates of a node, and tells all other nodes.
    ///
    /// # Errors
    /// If it has a shared key.
    pub(crate) async fn revoke(&self, name: &str) -> Result<(), NodeError> {
        let revoked = self.state.lock().identities.revoke(name);
        revoked.map_err(|error| wrong_state(name, &format!("cannot be revoked: {error}")))?;
        for other in self.nodes().iter().filter(|other| other.name != name) {
            self.send_identity(&other.name).await?;
        }
        Ok(())
    }

    /// Lets a node load its current identity, if it runs and that has not expired.
    async fn send_identity(&self, name: &str) -> Result<(), NodeError> {
        let folder = temporary_folder().map_err(NodeError::new)?;
        let command = NodeCommand::Identity { folder: folder.path().to_owned() };
        {
            let mut state = self.state.lock();
            let identity = state.identities.of(name).map_err(no_identity(name))?;
            if identity.check(state.identities.now()).is_err() {
                return Ok(());
            }
            identity.save(&folder).map_err(NodeError::new)?;
            state.identity_folders.push(folder);
        }
        self.tell(name, command).await
    }

    /// Lets `regatta attach` find a node, as an operator that the node trusts.
    pub(crate) fn list_locally(&self, node: &NodeHandle) -> Result<Listing, StartError> {
        let folder = temporary_folder()?;
        let identity = Some(folder.path().to_owned());
        self.operator(&node.name)?.save(&folder)?;
        self.state.lock().identity_folders.push(folder);
        Ok(LocalNode { name: node.name.parse()?, addr: node.addr, identity }.list()?)
    }

    /// The identity of an operator that a node trusts.
    pub(super) fn operator(&self, name: &str) -> Result<Identity, StartError> {
        self.state.lock().identities.operator(name)
    }

    /// Nodes that have ended so far.
    pub(crate) fn ended(&self) -> u64 {
        let state = self.state.lock();
        state.launches.values().sum::<u64>() - state.running.len() as u64
    }

    /// The paused nodes.
    pub(crate) fn paused(&self) -> Vec<String> {
        let state = self.state.lock();
        state.running.iter().filter(|(_, node)| node.paused).map(|(name, _)| name.clone()).collect()
    }

    /// A node that runs and is not paused.
    pub(crate) fn unpaused(&self, name: &str) -> Result<NodeHandle, NodeError> {
        let node = self.running(name)?;
        if node.paused { Err(wrong_state(name, "is paused")) } else { Ok(node.handle) }
    }

    /// Changes the rules of the network. All nodes follow them when this returns, except for paused ones.
    pub(crate) async fn change_rules(&self, change: impl FnOnce(&mut Vec<Rule>)) {
        change(&mut self.state.lock().network.rules);
        self.send_network().await;
    }

    /// The rules of the active faults.
    pub(crate) fn fault_rules(&self) -> Vec<Rule> {
        self.state.lock().network.rules.iter().filter(|rule| rule.key != OWN).cloned().collect()
    }

    /// What the rules have done so far, by fault.
    pub(crate) fn counts(&self) -> BTreeMap<Key, Counts> {
        let mut all = self.state.lock().past_counts.clone();
        let of_nodes = self.nodes().into_iter().map(|node| node.control.counts());
        add_counts(&mut all, of_nodes.chain([self.backend.counts()]).flatten());
        all
    }

    /// What the file's network has lost, if that is known.
    pub(crate) fn lost(&self) -> Option<Vec<LostPacket>> {
        self.backend.lost()
    }

    /// The last datagrams of all nodes, ordered by time, and how many older ones there were.
    pub(crate) async fn captured(&self) -> Capture {
        let mut parts = std::mem::take(&mut self.state.lock().past_captured);
        parts.push(self.backend.captured());
        for node in self.nodes() {
            parts.push(node.control.captured(CAPTURED_WITHIN).await);
        }
        let dropped = parts.iter().map(|(_, dropped)| dropped).sum();
        let mut all: Vec<_> = parts.into_iter().flat_map(|(kept, _)| kept).collect();
        all.sort_by_key(|datagram| datagram.at_ns);
        (all, dropped)
    }

    /// What the nodes have refused so far, without those that have refused nothing.
    pub(crate) fn refused(&self) -> Refused {
        let mut all = self.state.lock().past_refused.clone();
        for (node, view) in self.views() {
            let build = self.build(&node);
            *all.entry((node, build)).or_default() += view.counted.refused_typed;
        }
        all.retain(|_, count| *count > 0);
        all
    }

    /// See [`Backend::logs`].
    pub(crate) fn logs(&self) -> BTreeMap<String, String> {
        self.backend.logs()
    }

    /// The views of the running nodes.
    pub(crate) fn views(&self) -> impl Iterator<Item = (String, Arc<NodeView>)> {
        let running = self.nodes().into_iter().filter(|node| !node.control.is_gone());
        running.map(|node| (node.name, node.control.view()))
    }

    /// See [`Backend::between_tasks`].
    pub(crate) fn between_tasks(&self, hook: Hook) {
        self.backend.between_tasks(hook);
    }

    /// Removes a node that is about to end.
    pub(super) fn remove(&self, name: &str) -> Result<NodeHandle, NodeError> {
        let node = self.state.lock().running.remove(name);
        node.map(|node| node.handle).ok_or_else(|| wrong_state(name, "does not run"))
    }

    pub(super) async fn keep_counts(&self, node: &NodeHandle) {
        let counts = node.control.counts();
        let captured = node.control.clone().captured(CAPTURED_AT_END_WITHIN).await;
        // Taking the whole view would affect a simulation, which has only one build and does without this count.
        let refused = node.control.membership().counted.refused_typed;
        let mut state = self.state.lock();
        let build = state.builds[&node.name];
        *state.past_refused.entry((node.name.clone(), build)).or_default() += refused;
        add_counts(&mut state.past_counts, counts);
        state.past_captured.push(captured);
    }

    /// Sends the rules of the network to every node.
    async fn send_network(&self) {
        let network = self.state.lock().network.clone();
        if self.backend.set_network(&network) {
            return;
        }
        let nodes = self.state.lock().running.clone();
        let mut pending = Vec::new();
        for Running { handle, paused } in nodes.into_values() {
            let applied = handle.ask::<()>(NodeCommand::Network(network.clone()));
            // A paused node applies them when it goes on.
            if !paused {
                pending.push(applied);
            }
        }
        let _ended = join_all(pending).await;
    }
}

/// A node is not in the state that an operation needs or leads to.
fn wrong_state(name: &str, state: &str) -> NodeError {
    NodeError::new(format!("node `{name}` {state}"))
}

fn no_identity(name: &str) -> impl FnOnce(StartError) -> NodeError {
    move |error| wrong_state(name, &format!("gets no identity: {error}"))
}

fn add_counts(all: &mut BTreeMap<Key, Counts>, more: impl IntoIterator<Item = (Key, Counts)>) {
    for (key, counts) in more {
        all.entry(key).or_default().add(&counts);
    }
}

/// A node's index in the scenario.
pub(crate) fn index_of(scenario: &Scenario, name: &str) -> NodeIndex {
    scenario.nodes.iter().position(|node| node.name == name).unwrap_or(usize::MAX)
}
