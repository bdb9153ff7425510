//! The agent of a node: its view, and each command with what carries it out.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta::attach::Transport;
use regatta::cluster::ConnectError;
use regatta::{ClusterNode, Identity, Pid};
use regatta_console::{Command, Console};
use regatta_os::NodeIndex;
use regatta_scenario::document::Figures;
use regatta_scenario::model::AttachList;
use serde_json::Value;
use tokio::sync::SetOnce;

use super::calls::Calls;
use super::checks::Checks;
use super::gauges::Sampler;
use crate::behaviour::machine::Machine;
use crate::behaviour::{Setup, Workers, start_control};
use crate::fault::network::Network;
use crate::load::{self, LoadStates, Requester, Slices, SocketCounts, Source};
use crate::program::{NodePrograms, Probing, machine_with_image};
use crate::world::backend::Boxed;
use crate::world::clock::NodeClock;
use crate::world::command::{NodeCommand, NodeReply, reply};
use crate::world::context::RunContext;
use crate::world::error::{Cause, NodeError};
use crate::world::view::{Counted, NodeView};

/// How long the fault `cpu-hog` keeps a worker before it yields, as any process that computes would.
const HOG_TURN: Duration = Duration::from_millis(20);

/// What an agent needs of its backend.
pub(crate) trait NodePlatform: Send + Sync {
    /// Applies these rules to what the node sends.
    fn set_network(&self, network: Network);

    /// Binds another address and returns it.
    ///
    /// # Errors
    /// The operating system's error.
    fn rebind(&self) -> io::Result<SocketAddr>;

    /// What went through the node's socket so far, if it is counted.
    fn socket_counts(&self) -> Option<SocketCounts> {
        None
    }

    /// The clock of the simulation, if the node is in one. Unlike the node's own clock, no step makes it wrong.
    fn virtual_clock(&self) -> Option<Arc<dyn regatta::Clock>> {
        None
    }

    /// The node's workers, if they are simulated.
    fn workers(&self) -> Option<Arc<dyn Workers>> {
        None
    }

    /// What runs the node's commands, if that is simulated.
    fn simulated_machine(&self) -> Option<Arc<dyn Machine>> {
        None
    }

    /// Starts a task on the node's executor.
    fn spawn(&self, task: Boxed<()>);
}

/// The agent of one running node.
pub(crate) struct Agent {
    pub(crate) node: ClusterNode,
    /// The process on the node that acts for the harness.
    pub(crate) control_pid: Pid,
    pub(super) context: Arc<RunContext>,
    /// What the node's processes start with, but for label and arguments.
    pub(crate) setup: Setup,
    pub(crate) programs: NodePrograms,
    clock: Arc<NodeClock>,
    pub(super) platform: Arc<dyn NodePlatform>,
    /// The slices of loads that have not measured all of them.
    slices: Slices,
    load_states: LoadStates,
    /// Whether the fault `cpu-hog` is active.
    hog: Arc<AtomicBool>,
    /// Counts the starts and ends of the fault `hostile`.
    pub(super) hostile_changes: Arc<AtomicU64>,
    calls: Calls,
    sampler: Option<Sampler>,
    checks: Arc<Checks>,
    /// Is set when the node and its processes have shut down.
    stopped: SetOnce<()>,
    /// The last view, and the node's count of changes when it was taken.
    last: Mutex<Option<(u64, Arc<NodeView>)>>,
}

impl Agent {
    /// The agent of the scenario's node with this index, which has just started. Runs inside the node's
    /// executor.
    pub(crate) fn new(
        index: NodeIndex,
        starts_before: u64,
        node: ClusterNode,
        context: &Arc<RunContext>,
        clock: Arc<NodeClock>,
        platform: Arc<dyn NodePlatform>,
    ) -> Arc<Self> {
        let (name, shared) = (&context.scenario.nodes[index].name, context.shared.clone());
        let setup = Setup {
            workers: platform.workers(),
            own_machine: platform
                .simulated_machine()
                .or_else(|| machine_with_image(&context.scenario, &context.shared, name)),
            ..context.setup(index, starts_before)
        };
        context.behaviours.register_factories(&node, &setup);
        let control_pid = start_control(node.runtime(), &setup);
        shared.add_node(name, node.clone());
        let mut changes = node.changes();
        platform.spawn(Box::pin(async move {
            while changes.changed().await.is_ok() {
                shared.touch();
            }
        }));
        let checks = Arc::new(Checks::default());
        platform.spawn(Box::pin(checks.clone().watch(node.node_events(), setup.clone())));
        Arc::new(Self {
            node,
            control_pid,
            context: context.clone(),
            setup: setup.clone(),
            programs: NodePrograms::new(
                &context.scenario,
                &context.scenario.nodes[index],
                setup,
                Probing {
                    follows_ready: context.settings.parts.readiness,
                    time_factor: context.settings.time_factor,
                },
            ),
            clock,
            platform,
            slices: Slices::default(),
            load_states: LoadStates::default(),
            hog: Arc::default(),
            hostile_changes: Arc::default(),
            calls: Calls::default(),
            sampler: context.settings.is_watched.then(Sampler::new),
            checks,
            stopped: SetOnce::new(),
            last: Mutex::default(),
        })
    }

    /// The node's view now: the same one as before if nothing has changed.
    pub(crate) fn view(&self) -> Arc<NodeView> {
        let parts = self.context.settings.parts;
        let mut last = self.last.lock();
        // Read first, so that a change during the rest is noticed next time.
        let changes = *self.node.changes().borrow();
        let shared = &self.context.shared;
        let calls = self
            .calls
            .long(self.node.runtime(), shared.recorder.now(), |pid| shared.registry.label_in_runtime(pid));
        let gauges = self.sampler.as_ref().map(|sampler| sampler.gauges(&self.node, &self.context));
        let states = self.setup.states.0.lock().clone();
        let counted = Counted { calls, gauges, states, ..Counted::of(&self.node, &self.programs, parts) };
        let view = match last.take() {
            Some((before, view)) if before == changes && view.counted == counted => view,
            Some((before, mut view)) if before == changes => {
                Arc::make_mut(&mut view).counted = counted;
                view
            }
            outdated => {
                Arc::new(NodeView::of(&self.node, parts, counted, outdated.as_ref().map(|(_, view)| &**view)))
            }
        };
        last.insert((changes, view)).1.clone()
    }

    /// Carries out a command. The future is very large, and without the box each backend would compile a copy.
    pub(crate) fn perform(self: Arc<Self>, command: NodeCommand) -> Boxed<NodeReply> {
        Box::pin(self.dispatch(command))
    }

    async fn dispatch(self: Arc<Self>, command: NodeCommand) -> NodeReply {
        let runtime = self.node.runtime();
        match command {
            NodeCommand::Start { process } => reply(self.start(process).await?),
            NodeCommand::Ready => {
                let ready = Box::pin(self.programs.ready()).await;
                reply(ready.map_err(|why| NodeError::with_cause(Cause::Refused, why))?)
            }
            NodeCommand::Run { step, within } => reply(Box::pin(self.run_command(step, within)).await?),
            NodeCommand::RunExpected { expectation, within } => {
                reply(Box::pin(self.run_expected(expectation, within)).await)
            }
            NodeCommand::RunFault(attempt) => {
                reply(Box::pin(attempt.run(&self.context.scenario.command_faults, &self.setup)).await)
            }
            NodeCommand::RunTyped { arguments, within } => {
                reply(Box::pin(self.run_typed(arguments, within)).await.map_err(NodeError::new)?)
            }
            NodeCommand::KillProcess { choice } => reply(self.programs.kill_process(choice)),
            NodeCommand::ExcuseShutdown => {
                self.programs.excuse_shutdown();
                reply(())
            }
            NodeCommand::EndClients => {
                self.context.shared.is_at_rest.store(true, Relaxed);
                Box::pin(self.programs.clients_have_ended()).await;
                reply(())
            }
            NodeCommand::Dial { addr } => reply(self.dial(addr).await?),
            NodeCommand::Whereis(name) => reply(self.whereis(&name)),
            NodeCommand::Spawn { caller, spawn, within } => reply(self.spawn(caller, spawn, within).await?),
            NodeCommand::Register { pid, name } => reply(self.register(pid, &name)?),
            NodeCommand::Unregister { pid, name } => {
                self.done(self.unregister(pid, &name), pid, "does not hold the name")
            }
            NodeCommand::Confirm { pid, name, deadline } => reply(self.confirm(pid, &name, deadline).await?),
            NodeCommand::Join { pid, group } => {
                reply(runtime.join_group(group, pid).map_err(NodeError::new)?)
            }
            NodeCommand::Leave { pid, group } => {
                self.done(runtime.leave_group(group, pid), pid, "is not in the group")
            }
            NodeCommand::Send(command) => reply(self.send(command).await?),
            NodeCommand::Suspend { pid, suspended } => {
                let done = if suspended { runtime.suspend(pid) } else { runtime.resume(pid) };
                if done {
                    self.programs.pause(pid, suspended);
                }
                self.done(done, pid, if suspended { "is gone" } else { "is not paused" })
            }
            NodeCommand::Call { target, route, payload, deadline } => {
                self.call(target, route, payload, deadline).await
            }
            NodeCommand::Act { pid, body } => reply(self.act(pid, &body)?),
            NodeCommand::Link { pid, target } => self.done(runtime.link(pid, target), pid, "is gone"),
            NodeCommand::Monitor { pid, target } => self.done(self.monitor(pid, target), pid, "is gone"),
            NodeCommand::Exit { from, target, reason } => reply(self.exit(from, target, &reason).await?),
            NodeCommand::List { node, list } => reply(self.list(&node, list).await?),
            NodeCommand::Query(query) => {
                reply(self.node.exchange(self.node.name(), query).await.map_err(NodeError::new)?)
            }
            NodeCommand::Load { load, to, label } => tokio::select! {
                biased;
                figures = self.load(load, &to, &label) => reply(figures?),
                // Its task would count as one that the node has left behind.
                () = self.stopped.wait() => Err(NodeError::gone()),
            },
            NodeCommand::RequestTotals { load } => reply(self.load_states.totals(&load)),
            NodeCommand::ProbeLoad { load } => reply(self.probe_load(load).await?),
            NodeCommand::IsIdle => reply(self.is_idle()),
            NodeCommand::Label { process } => reply(self.context.shared.registry.label_in_runtime(process)),
            NodeCommand::IgnoresMessages { process } => {
                reply(runtime.process_info(process).is_some_and(|info| info.ignores_messages))
            }
            NodeCommand::Check => {
                self.setup.shared.instruments.reclaim_panic_hook();
                reply(self.checks.run(&self.node, &self.setup).await)
            }
            NodeCommand::Network(network) => {
                self.platform.set_network(network);
                reply(())
            }
            NodeCommand::Rebind => reply(self.platform.rebind().map_err(NodeError::new)?),
            NodeCommand::Hog { on } => {
                self.hog(on);
                reply(())
            }
            NodeCommand::Hostile { on } => {
                self.set_hostile(on);
                reply(())
            }
            NodeCommand::Rest => {
                self.context.shared.is_at_rest.store(true, Relaxed);
                reply(())
            }
            NodeCommand::Audit { name } => reply(self.audit(&name).await),
            NodeCommand::EndFaultPoints => {
                self.context.shared.instruments.end_fault_points();
                reply(())
            }
            NodeCommand::Identity { folder } => {
                let identity = Identity::load(folder).map_err(NodeError::new)?;
                reply(self.node.set_identity(&identity).map_err(NodeError::new)?)
            }
            NodeCommand::Clock { offset_ms, drift } => {
                self.clock.set(offset_ms, drift);
                self.setup.machine().clock_has_changed();
                reply(())
            }
            NodeCommand::Readiness => {
                let readiness = self.node.readiness();
                reply((!readiness.is_ready()).then(|| readiness.to_string()))
            }
            NodeCommand::ShutdownState => self.shutdown_state(),
            NodeCommand::BeginShutdown { .. } => {
                self.setup.shutdown.begin();
                reply(())
            }
            NodeCommand::Drain { deadline } => {
                self.node.leave(deadline).await;
                reply(())
            }
            NodeCommand::Stop => reply(self.stop().await),
        }
    }

    /// The reply to [`NodeCommand::ShutdownState`].
    pub(crate) fn shutdown_state(&self) -> NodeReply {
        reply(self.setup.shutdown_state(self.node.runtime()))
    }

    /// The reply to a command that either took effect or did not, because the process is in this state.
    fn done(&self, done: bool, pid: Pid, state: &str) -> NodeReply {
        if done { reply(()) } else { Err(self.wrong_state(pid, state)) }
    }

    pub(super) fn wrong_state(&self, pid: Pid, state: &str) -> NodeError {
        NodeError::new(format!("process `{}` {state}", self.context.shared.registry.label(pid)))
    }

    /// What a process of this node starts with.
    pub(super) fn setup_of(&self, label: &str, args: Option<&Value>) -> Setup {
        Setup { label: label.to_owned(), args: args.cloned().unwrap_or_default(), ..self.setup.clone() }
    }

    async fn dial(&self, addr: SocketAddr) -> Result<(), NodeError> {
        let dialed = self.node.connect(addr).await.map(drop);
        dialed.map_err(|error| {
            let is_timeout = matches!(error, ConnectError::Timeout(_) | ConnectError::Shutdown);
            NodeError::with_cause(if is_timeout { Cause::Timeout } else { Cause::Refused }, error)
        })
    }

    async fn list(&self, node: &str, list: AttachList) -> Result<Vec<String>, NodeError> {
        let line = match list {
            AttachList::Processes => return self.list_processes(node).await,
            AttachList::Names => "names --limit 1000000",
            AttachList::Peers => "connections --window 0s",
        };
        let command = Command::parse(line).map_err(NodeError::new)?;
        let response = Console::new(self.node.attach(), node).run(&command).await;
        match response.failures.first() {
            Some(failure) => Err(NodeError::new(&failure.error)),
            None => Ok(response.table.rows.iter().map(|row| row[0].to_string()).collect()),
        }
    }

    async fn list_processes(&self, node: &str) -> Result<Vec<String>, NodeError> {
        let processes = self.node.remote_processes(node).await.map_err(NodeError::new)?;
        let texts =
            processes.into_iter().flat_map(|process| process.names.into_iter().chain([process.label]));
        Ok(texts.collect())
    }

    fn source_of_load(&self) -> Source {
        let platform = self.platform.clone();
        Source {
            node: self.node.clone(),
            meter: self.sampler.as_ref().map(|sampler| sampler.meter.clone()),
            virtual_clock: platform.virtual_clock(),
            time_for_search: load::time_for_search(&self.context.scenario),
            socket: Box::new(move || platform.socket_counts()),
        }
    }

    /// `None` for a load of messages.
    async fn requester(&self, load: usize) -> Result<Option<Arc<Requester>>, NodeError> {
        let load = &self.context.scenario.loads[load];
        let Some(requests) = load.round.requests() else { return Ok(None) };
        let from = self.source_of_load();
        let new =
            Requester::new(load, requests, &from, &self.setup, &self.context.behaviours, &self.load_states);
        Ok(Some(Arc::new(Box::pin(new).await?)))
    }

    async fn probe_load(&self, load: usize) -> Result<(), NodeError> {
        let client = self.requester(load).await?.ok_or_else(|| NodeError::new("the load has no requests"))?;
        Box::pin(client.probe(&self.source_of_load())).await.map_err(NodeError::new)
    }

    async fn load(&self, load: usize, to: &[Pid], label: &str) -> Result<Option<Figures>, NodeError> {
        let source = self.source_of_load();
        let tally = self.context.shared.tallies.find(label);
        let client = self.requester(load).await?;
        if let Some(client) = &client {
            Box::pin(client.log_in(&source)).await;
        }

        let load = &self.context.scenario.loads[load];
        let mut figures =
            load::run(load, &source, to, tally.as_deref(), client.clone(), &self.slices).await?;
        if let Some((figures, client)) = figures.as_mut().zip(client) {
            figures.breakdown.requests.add_all(&client.login_times());
        }
        Ok(figures)
    }

    /// Runs an audit as a process, so that its panic is its result.
    async fn audit(&self, name: &str) -> Result<(), String> {
        let audit = self
            .context
            .behaviours
            .audits
            .get(name)
            .ok_or("the build of this node has no such audit")?
            .clone();
        let setup = self.setup_of(name, None);
        let (done, result) = tokio::sync::oneshot::channel();
        let process = self.node.runtime().spawn(|_| async move { drop(done.send(audit(setup).await)) });

        let reason = process.join().await;
        result.await.unwrap_or_else(|_| Err(format!("the audit has ended without a result: {reason}")))
    }

    /// Whether all mailboxes and connection queues are empty.
    fn is_idle(&self) -> bool {
        let processes = self.node.runtime().process_infos(0, usize::MAX);
        processes.iter().all(|info| info.mailbox_depth == 0)
            && self.node.connections().iter().all(|connection| connection.queued_bytes == 0)
    }

    /// Keeps every worker of the node's executor busy, or stops doing so.
    fn hog(&self, on: bool) {
        if self.hog.swap(on, Relaxed) == on || !on {
            return;
        }
        for _ in 0..tokio::runtime::Handle::current().metrics().num_workers() {
            let hog = self.hog.clone();
            self.platform.spawn(Box::pin(async move {
                while hog.load(Relaxed) {
                    let begun = Instant::now();
                    while begun.elapsed() < HOG_TURN {
                        std::hint::spin_loop();
                    }
                    tokio::task::yield_now().await;
                }
            }));
        }
    }

    /// Shuts down the node and its processes. Returns what was left.
    async fn stop(&self) -> Vec<String> {
        self.hog.store(false, Relaxed);
        self.context.shared.remove_node(&self.setup.node);
        self.node.shutdown();
        self.node.ended().await;
        let unresponsive = self.node.runtime().shutdown().await.unresponsive.len();
        let _stopped_before = self.stopped.set(());
        if unresponsive == 0 {
            Vec::new()
        } else {
            vec![format!("{unresponsive} processes that block their thread")]
        }
    }
}
