//! Starts, pauses and ends nodes.

use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use regatta::Identity;
use regatta_node::load::RequestTotals;
use regatta_node::world::{Cause, NodeCommand, NodeError, NodeHandle, NodeLaunch, Running};
use regatta_os::NodeIndex;
use regatta_os::files::Crash;
use regatta_scenario::model::{Build, Connect};

use super::nodes::{Cluster, index_of, no_identity, wrong_state};

/// A node that runs and has yet to dial.
struct Started<'a> {
    _lock: tokio::sync::MutexGuard<'a, ()>,
    handle: NodeHandle,
    targets: Vec<String>,
    /// Whether one connection is enough: the others are found through it.
    one_is_enough: bool,
}

impl Cluster {
    /// Starts a node and its processes, and lets it dial others.
    ///
    /// # Errors
    /// If the node does not run then. Dials may fail.
    pub(crate) async fn start(&self, name: &str) -> Result<(), NodeError> {
        self.start_all([name].into_iter()).await
    }

    /// Starts nodes in order, except those that run when it is their turn. None waits for the dials of another.
    ///
    /// # Errors
    /// Like [`start`](Self::start); the other nodes run. It is no error if a node fails for which `has_bad_certificate` holds:
    /// it [awaits a new one](Self::awaits_certificate).
    pub(crate) async fn start_unless_running(
        &self,
        names: &[&str],
        has_bad_certificate: impl Fn(&str) -> bool,
    ) -> Result<(), NodeError> {
        // It serves those that wait in the order in which they came.
        let order = tokio::sync::Mutex::new(());
        let starts = names.iter().enumerate().map(async |(position, name)| {
            let in_order = order.lock().await;
            let lock = self.locks[*name].lock().await;
            if self.is_running(name) {
                return Ok(());
            }
            // Asked first, because the node may get a new certificate while it fails to start with the old one.
            let may_fail = has_bad_certificate(name);
            let mut started = match self.launch(name, lock).await {
                Err(_) if may_fail => {
                    self.state.lock().awaiting_certificate.insert((*name).to_owned());
                    return Ok(());
                }
                started => started?,
            };
            drop(in_order);

            if started.one_is_enough {
                // Otherwise two of these could be content with each other, and never meet the rest.
                started.targets.sort_by_key(|target| names[position..].contains(&target.as_str()));
            }
            self.dial_targets(started).await;
            Ok(())
        });
        join_all(starts).await.into_iter().collect()
    }

    /// Whether a node could not start at the end of a fault because of its certificate, and has not started since.
    pub(crate) fn awaits_certificate(&self, name: &str) -> bool {
        self.state.lock().awaiting_certificate.contains(name)
    }

    /// Starts several nodes in order, and then lets all dial at the same moment. The next group starts only when the programs
    /// before it are ready. Those of one group may need each other for that.
    ///
    /// # Errors
    /// Like [`start`](Self::start), or a program is not ready. The nodes before the one that failed run.
    pub(crate) async fn start_all(&self, names: impl Iterator<Item = &str>) -> Result<(), NodeError> {
        let scenario = &self.context.scenario;
        let group = |name: &str| &scenario.nodes[index_of(scenario, name)].group;
        let mut started: Vec<Started<'_>> = Vec::new();
        for name in names {
            let is_next_group = started.last().is_some_and(|last| group(&last.handle.name) != group(name));
            if is_next_group && started.iter().any(|node| self.has_probes(&node.handle)) {
                self.finish_starts(std::mem::take(&mut started)).await?;
            }
            started.push(self.launch(name, self.locks[name].lock().await).await?);
        }
        self.finish_starts(started).await
    }

    /// Lets the nodes dial, and waits until their programs are ready. Faults can strike during that wait.
    async fn finish_starts(&self, started: Vec<Started<'_>>) -> Result<(), NodeError> {
        let probed = started.iter().map(|node| &node.handle).filter(|node| self.has_probes(node));
        let probed: Vec<NodeHandle> = probed.cloned().collect();
        join_all(started.into_iter().map(|started| self.dial_targets(started))).await;
        await_ready(&probed).await
    }

    /// Waits until the programs that may have restarted are ready. The end of a crash has not waited for that.
    ///
    /// # Errors
    /// One is not ready in its time.
    pub(crate) async fn await_restarted(&self) -> Result<(), NodeError> {
        let has_restarted = |node: &NodeHandle| {
            let scenario = &self.context.scenario;
            self.state.lock().launches[&index_of(scenario, &node.name)] > 1
                || scenario
                    .programs()
                    .any(|(it, program)| it.on == node.name && scenario.may_restart(program))
        };
        let mut nodes = self.nodes();
        nodes
            .retain(|node| self.has_probes(node) && has_restarted(node) && self.unpaused(&node.name).is_ok());
        await_ready(&nodes).await
    }

    fn has_probes(&self, node: &NodeHandle) -> bool {
        let mut programs = self.context.scenario.programs();
        programs.any(|(process, program)| process.on == node.name && program.is_awaited())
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
        self.state.lock().launches.insert(index, launch.before + 1);
        let launched = self.backend.launch(launch, identity).await;
        let handle = launched.map_err(|error| wrong_state(name, &format!("did not start: {error}")))?;
        let targets = {
            let mut state = self.state.lock();
            let before = state.started.clone();
            if !before.iter().any(|other| other == name) {
                state.started.push(name.to_owned());
            }
            state.awaiting_certificate.remove(name);
            state.deferred.remove(name);
            state.network.addresses.push((handle.addr, index));
            state.running.insert(name.to_owned(), Running { handle: handle.clone(), paused: false });
            match &node.connect {
                Connect::First if node.roster => Vec::new(),
                Connect::First => {
                    let is_peer =
                        |other: &String| other != name && scenario.nodes[index_of(scenario, other)].cluster;
                    before.into_iter().filter(is_peer).collect()
                }
                Connect::To(nodes) => nodes.clone(),
            }
        };
        self.on_start.get().inspect(|on_start| on_start(name));
        if self.build(name) == Build::Previous {
            refuse_old_harness(&handle).await?;
        }
        self.send_network().await;
        self.restore_conditions(&handle).await?;

        let processes = scenario.processes.iter().enumerate().filter(|(_, process)| process.on == name);
        for (process, _) in processes {
            match handle.ask::<()>(NodeCommand::Start { process }).await {
                // A fault has struck within a write of an earlier process.
                Err(_) if handle.control.is_interrupted() => break,
                started => started?,
            }
        }
        Ok(Started { _lock: lock, handle, targets, one_is_enough: node.connect == Connect::First })
    }

    /// What the backend needs to start a node.
    pub(super) fn prepare(&self, index: NodeIndex) -> Result<(NodeLaunch, Identity), NodeError> {
        let node = &self.context.scenario.nodes[index];
        let mut state = self.state.lock();
        let identity = state.identities.of(&node.name).map_err(no_identity(&node.name))?;
        let before = state.launches.get(&index).copied().unwrap_or_default();
        let last = state.network.addresses.iter().rev().find(|(_, node)| *node == index);
        let build = state.builds[&node.name];
        let conditions = state.conditions.get(&node.name);
        let clock_offset_ms = conditions.map_or(0, |all| all.clock_offset_ms(self.context.clock.now()));
        Ok((
            NodeLaunch { index, before, build, addr: last.map(|(addr, _)| *addr), clock_offset_ms },
            identity,
        ))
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
    ///
    /// The calm phase begins with this, because a fault may have kept a node from joining.
    pub(crate) async fn repeat_missed_dials(&self) {
        let missed = {
            let state = &mut *self.state.lock();
            let mut missed = std::mem::take(&mut state.missed_dials);
            // A dial whose step was given up has not been noted.
            let has_missed = state.has_missed || missed.values().any(|targets| !targets.is_empty());
            let has_lost_a_seed = state.has_stopped || state.running.len() < state.started.len();

            let scenario = &self.context.scenario;
            let dials_any = |name: &&String| {
                let node = &scenario.nodes[index_of(scenario, name)];
                node.connect == Connect::First && !node.roster
            };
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

    /// Lets one node repeat the dials of its start that failed, except those to nodes that it has met since or that are down.
    /// Returns whether none is left to repeat.
    pub(crate) async fn repeat_missed_dials_of(&self, name: &str) -> bool {
        // Its start may still be dialing.
        drop(self.locks[name].lock().await);
        let Ok(node) = self.unpaused(name) else { return false };

        let view = node.control.view();
        let mut missed = self.state.lock().missed_dials.get(name).cloned().unwrap_or_default();
        missed.retain(|target| !view.connections.contains(target) && self.is_running(target));
        let dials = missed.iter().map(|target| self.dial(&node, target));
        join_all(dials).await.into_iter().all(|has_connected| has_connected)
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
            self.finish_starts(vec![self.launch(name, lock).await?]).await?;
        }
        Ok(has_run)
    }

    /// Stops a node whose lock is held. With `drain`, it hands its work over first.
    async fn shut_down(&self, name: &str, drain: Option<Duration>) -> Result<(), NodeError> {
        let Running { handle: node, paused } = self.running(name)?;
        if paused {
            node.control.clone().pause(false).await;
            self.send_deferred(&node).await;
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
        self.crash(name, Crash::Kill).await
    }

    /// Like [`kill`](Self::kill), for either kind of crash.
    pub(crate) async fn crash(&self, name: &str, crash: Crash) -> Result<(), NodeError> {
        let _lock = self.locks[name].lock().await;
        let node = self.remove(name)?;
        self.keep_counts(&node).await;
        self.settle_threads();
        if crash == Crash::PowerCut {
            node.control.take_disks(crash);
        }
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

    /// Pauses a node, or lets it go on.
    ///
    /// # Errors
    /// If it does not run.
    pub(crate) async fn pause(&self, name: &str, paused: bool) -> Result<(), NodeError> {
        let _lock = self.locks[name].lock().await;
        let node = self.node(name)?;
        node.control.clone().pause(paused).await;
        if let Some(node) = self.state.lock().running.get_mut(name) {
            node.paused = paused;
        }
        if !paused {
            self.send_deferred(&node).await;
        }
        Ok(())
    }
}

/// Refuses a node whose harness is older than 0.1.6. It speaks the same version of the protocol, but lacks commands that
/// checks rely on, such as the one that this asks.
async fn refuse_old_harness(node: &NodeHandle) -> Result<(), NodeError> {
    let is_in_this_process = node.control.runtime().is_some();
    if is_in_this_process {
        return Ok(());
    }

    match node.ask::<RequestTotals>(NodeCommand::RequestTotals { load: String::new() }).await {
        Err(error) if error.cause != Cause::Gone => Err(wrong_state(
            &node.name,
            "runs a build whose `regatta-harness` is older than 0.1.6; choose a later build for `--previous`",
        )),
        _ => Ok(()),
    }
}

/// A node that a fault ends meanwhile has done nothing wrong. One that ends by itself is named by the verdict.
async fn await_ready(nodes: &[NodeHandle]) -> Result<(), NodeError> {
    let ready = nodes.iter().map(async |node| match node.ask::<()>(NodeCommand::Ready).await {
        Err(error) if error.cause == Cause::Gone => Ok(()),
        ready => ready,
    });
    try_join_all(ready).await.map(drop)
}
