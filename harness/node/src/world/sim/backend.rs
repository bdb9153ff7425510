//! The backend `sim`: starts, pauses and ends simulated nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::ready;
use parking_lot::Mutex;
use regatta::actor::Spawner;
use regatta::{Clock, Identity, Incarnation, Runtime};
use regatta_os::NodeIndex;
use regatta_os::files::Crash;
use regatta_os::linked::start::Start;
use regatta_os::linked::{Escape, HAS_SOCKETS};
use regatta_os::threads::Listing;
use regatta_scenario::model::{ProcessOrder, TaskOrder, Tcp, TcpChunks};
use regatta_scenario::random::Random;
use tokio::sync::oneshot;

use super::addresses::add_hosts;
use super::blocking;
use super::crypto;
use super::executor::{Kind, OwnerId};
use super::machine::Machine;
use super::network::SocketId;
use super::order::SeededOrder;
use super::programs::SimMachine;
use super::simulation::Sim;
use super::socket::SimSocket;
use super::timer::SimClock;
use super::workers::SimWorkers;
use crate::behaviour::Workers;
use crate::fault::capture::Capture as CapturedDatagrams;
use crate::fault::emulator::{Counts, LostPacket};
use crate::fault::network::{Key, Network};
use crate::history::{EventKind, SERVICE_FAILED, enter};
use crate::instrument::end_on_node;
use crate::load::SocketCounts;
use crate::world::agent::{Agent, NodePlatform};
use crate::world::backend::{Alarm, Backend, Boxed, Capture, Hook, NodeControl, NodeHandle, NodeLaunch};
use crate::world::busy::{self, Busy};
use crate::world::clock::NodeClock;
use crate::world::command::{NodeCommand, NodeReply};
use crate::world::context::RunContext;
use crate::world::error::{NodeError, StartError};
use crate::world::tasks::leftover_tasks;
use crate::world::udp::node_builder;
use crate::world::view::NodeView;

/// Starts nodes in a simulation.
pub struct SimBackend {
    sim: Arc<Sim>,
    context: Arc<RunContext>,
    /// The microseconds at which nodes have started.
    starts_us: Mutex<BTreeSet<u64>>,
}

impl SimBackend {
    /// A backend whose nodes run in `sim`.
    pub fn new(sim: Arc<Sim>, context: Arc<RunContext>) -> Self {
        if HAS_SOCKETS {
            context.shared.folders.simulate_real_files(&context.scenario, context.settings.seed);
        }
        if HAS_SOCKETS && context.scenario.nodes.iter().any(|node| node.threads) {
            sim.allow_threads(context.settings.seed);
        }
        add_hosts(&sim, &context.scenario, &context.shared);
        sim.system.with_sockets(|sockets| {
            let is_seeded = context.scenario.tcp_chunks == TcpChunks::Seeded;
            sockets.stack.chunks = is_seeded.then(|| Random::apart(context.settings.seed, "tcp chunks"));
        });
        Self { sim, context, starts_us: Mutex::default() }
    }

    /// A microsecond at which no other node has started. A start takes no virtual time, and only twelve
    /// random bits would distinguish two incarnations of the same microsecond.
    fn unique_start(&self, now_us: u64) -> u64 {
        let mut starts_us = self.starts_us.lock();
        (now_us..).find(|at_us| starts_us.insert(*at_us)).unwrap_or(now_us)
    }

    fn start(&self, launch: &NodeLaunch, identity: &Identity) -> Result<NodeHandle, StartError> {
        let (sim, context) = (&self.sim, &self.context);
        let name = context.scenario.nodes[launch.index].name.clone();
        let purpose = format!("node {name} {}", launch.before);
        let task_order = (context.scenario.task_order == TaskOrder::Seeded)
            .then(|| Random::apart(context.settings.seed, &format!("tasks of {purpose}")));
        context.shared.folders.files().inspect(|files| files.renew(&name));
        let has_threads = context.scenario.nodes[launch.index].threads;
        let timing = |purpose: &str| sim.timing(&context.scenario, purpose, launch.before == 0);
        let threads = has_threads.then(|| sim.node_threads(&name, timing(&purpose)));
        let machine = sim.machines.start(&name, &sim.system, task_order, Start::new(threads.flatten()))?;
        let _inside = machine.as_deref().map(Machine::enter);
        sim.system.with_sockets(|sockets| sockets.stack.hosts.set_power(launch.index, true));
        let owner = sim.executor.add_owner(&name, machine.clone());
        let socket = sim.network.lock().open(launch.index, launch.addr);
        let has_tcp = context.scenario.nodes[launch.index].tcp != Tcp::Off;
        if has_tcp {
            sim.network.lock().listen(socket);
        }
        let mut random = Random::apart(context.settings.seed, &purpose);
        let clock = NodeClock::new(context.clock.clone());
        sim.system.add_node(&name, &clock);
        let spawner = Arc::new(NodeSpawner { sim: sim.clone(), owner, loops: AtomicBool::new(false) });
        let mut runtime = Runtime::builder()
            .clock(clock.clone())
            .spawner(spawner.clone())
            .on_abnormal_exit(context.shared.exit_recorder(&name))
            .incarnation(Incarnation::at(self.unique_start(clock.unix_us()), random.next_u64()));
        if context.scenario.process_order == ProcessOrder::Seeded {
            let mut order =
                SeededOrder::new(Random::apart(context.settings.seed, &format!("order of {purpose}")));
            runtime = runtime.process_order(move |ready| order.choose(ready));
        }
        let builder = node_builder(context, launch, identity, runtime.build())
            .inspect_err(|_| sim.executor.end_owner(owner))?
            .spin(Duration::ZERO)
            .entropy(random.seed())
            .cryptography(crypto::seeded);
        let node = {
            let _entered = enter(Some(name.as_str().into()));
            spawner.loops.store(true, Relaxed);
            let node = builder.start(SimSocket { sim: sim.clone(), id: socket, has_tcp });
            spawner.loops.store(false, Relaxed);
            node
        };
        let node = node.inspect_err(|_| sim.executor.end_owner(owner))?;
        let addr = node.local_addr()?;
        let workers = Arc::new(SimWorkers::new(sim.clone(), owner));
        let programs = sim.programs().map(|_| {
            let timing = timing(&format!("programs of {purpose}"));
            let has_linked_code = context.scenario.has_linked_code(&name);
            SimMachine::new(sim, launch.index, &name, clock.clone(), timing, has_linked_code)
        });
        let platform = SimPlatform { sim: sim.clone(), owner, socket, workers, programs };
        let agent = Agent::new(launch.index, launch.before, node, context, clock, Arc::new(platform.clone()));
        let control_pid = agent.control_pid;
        let (agent, context) = (Mutex::new(Some(agent)), context.clone());
        let control = Arc::new(SimControl {
            name: name.clone(),
            index: launch.index,
            machine: machine.clone(),
            context,
            platform,
            agent,
        });
        Ok(NodeHandle { name, control_pid, addr, control })
    }
}

impl Backend for SimBackend {
    fn launch(&self, launch: NodeLaunch, identity: Identity) -> Boxed<Result<NodeHandle, StartError>> {
        Box::pin(ready(self.start(&launch, &identity)))
    }

    fn spawn(&self, task: Boxed<()>) {
        self.sim.executor.spawn(OwnerId::HARNESS, Kind::Harness, task);
    }

    fn between_tasks(&self, hook: Hook) {
        self.sim.executor.between_tasks.get_or_init(|| hook);
    }

    fn when_idle_at(&self, time: Duration, alarm: Alarm) {
        self.sim.set_alarm(time, alarm);
    }

    fn busy_tasks(&self) -> Vec<Busy> {
        let Sim { threads, machines, system, .. } = &*self.sim;
        busy::sample_tasks(|| {
            let thread = threads.get().and_then(|threads| threads.all.running());
            let task = || machines.running().or_else(|| system.blocking.holder());
            thread.map(|(node, name)| (node, Some(name))).or_else(|| Some((task()?, None)))
        })
    }

    fn settle_threads(&self) {
        self.sim.settle_threads();
    }

    fn list_threads(&self, listing: Listing) -> String {
        self.sim.list_threads(listing)
    }

    fn set_network(&self, network: &Network) -> bool {
        self.sim.network.lock().emulator.set(network.clone());
        true
    }

    fn counts(&self) -> BTreeMap<Key, Counts> {
        self.sim.network.lock().emulator.counts().clone()
    }

    fn lost(&self) -> Option<Vec<LostPacket>> {
        self.sim.network.lock().emulator.lost().map(<[_]>::to_vec)
    }

    fn captured(&self) -> Capture {
        self.sim.network.lock().capture.as_mut().map(CapturedDatagrams::take).unwrap_or_default()
    }
}

/// Starts the tasks of one node.
struct NodeSpawner {
    sim: Arc<Sim>,
    owner: OwnerId,
    /// Whether the node is starting, and what it spawns is its I/O loop.
    loops: AtomicBool,
}

impl Spawner for NodeSpawner {
    fn spawn(&self, task: Boxed<()>) {
        if self.loops.load(Relaxed) {
            self.sim.executor.spawn(self.owner, Kind::Loop, task);
        } else {
            self.sim.executor.spawn_worker(self.owner, task);
        }
    }
}

#[derive(Clone)]
struct SimPlatform {
    sim: Arc<Sim>,
    owner: OwnerId,
    socket: SocketId,
    workers: Arc<SimWorkers>,
    /// Set if the scenario has a command.
    programs: Option<Arc<SimMachine>>,
}

impl NodePlatform for SimPlatform {
    fn set_network(&self, _network: Network) {
        // The backend has applied the rules for all nodes.
    }

    fn rebind(&self) -> io::Result<SocketAddr> {
        self.sim.network.lock().rebind(self.socket)
    }

    fn socket_counts(&self) -> Option<SocketCounts> {
        self.sim.network.lock().counts(self.socket)
    }

    fn virtual_clock(&self) -> Option<Arc<dyn Clock>> {
        Some(Arc::new(SimClock(self.sim.clone())))
    }

    fn workers(&self) -> Option<Arc<dyn Workers>> {
        Some(self.workers.clone())
    }

    fn simulated_machine(&self) -> Option<Arc<dyn crate::behaviour::machine::Machine>> {
        Some(self.programs.clone()?)
    }

    fn spawn(&self, task: Boxed<()>) {
        self.sim.executor.spawn(self.owner, Kind::Process, task);
    }
}

struct SimControl {
    name: String,
    index: NodeIndex,
    machine: Option<Arc<Machine>>,
    context: Arc<RunContext>,
    platform: SimPlatform,
    /// `None` once the node has ended.
    agent: Mutex<Option<Arc<Agent>>>,
}

impl SimControl {
    fn agent(&self) -> Option<Arc<Agent>> {
        self.agent.lock().clone()
    }

    fn drop_agent(&self) {
        let agent = self.agent.lock().take();
        end_on_node(&self.name, || drop(agent));
    }

    /// How many of these the run has had: an error of a service, a panic, and a violation of `always!`.
    fn kinds_of_failures(&self) -> usize {
        let shared = &self.context.shared;
        let errors = shared.recorder.select(
            &|event| matches!(&event.kind, EventKind::Recorded { kind, .. } if kind == SERVICE_FAILED),
        );
        let (panics, _) = shared.recorder.panics();
        let violations = shared.instruments.observed.lock().findings();
        [errors.len(), panics.len(), violations.len()].into_iter().filter(|count| *count > 0).count()
    }

    /// Lets nothing leave the node from now on.
    fn disconnect(&self) {
        let SimPlatform { sim, socket, .. } = &self.platform;
        sim.network.lock().close(*socket);
        sim.system.with_sockets(|sockets| sockets.stack.crash(self.index));
    }

    /// Kills the node's programs, and drops the tasks that the simulation runs for it.
    fn end_tasks(&self) {
        self.platform.programs.iter().for_each(|programs| programs.end());
        self.platform.sim.settle_threads();
        self.machine.iter().for_each(|machine| machine.pause_threads(true));
        self.machine.iter().for_each(|machine| machine.start.life.allow_changes());
        self.platform.sim.executor.end_owner(self.platform.owner);
    }

    /// Drops all that the node runs.
    fn end(&self) {
        let sim = &self.platform.sim;
        let inside = self.machine.as_deref().map(Machine::enter);
        self.end_tasks();
        self.drop_agent();
        self.machine.iter().for_each(|machine| sim.machines.end(machine));
        drop(inside);

        let crashed = self.context.shared.folders.files().filter(|files| files.has_crashed(&self.name));
        if let Some((files, machine)) = crashed.zip(self.machine.as_deref()) {
            // The destructors may have woken blocking tasks, which clean up too.
            machine.start.life.fail_changes();
            blocking::run(&sim.system);
            files.install(&self.name, &machine.start.life);
        }

        // A blocking socket that is still open has never been given to tokio.
        let has_real_socket = sim.system.with_sockets(|sockets| {
            sockets.descriptors.undecided.values().any(|it| it.kind.host == self.index && it.steps_done > 0)
        });
        if has_real_socket {
            sim.system.note(Escape::Socket, Some(self.name.as_str().into()));
        }
    }
}

impl NodeControl for SimControl {
    fn ask(self: Arc<Self>, command: NodeCommand) -> Boxed<NodeReply> {
        if matches!(command, NodeCommand::Stop) {
            self.platform.workers.release();
        }
        // Without a task, the question takes no choice from the seed, and cannot wait behind a blocked worker.
        if let (NodeCommand::ShutdownState, Some(agent)) = (&command, self.agent()) {
            return Box::pin(ready(agent.shutdown_state()));
        }

        let (done, reply) = oneshot::channel();
        if let Some(agent) = self.agent() {
            self.platform.spawn(Box::pin(async move {
                let _unwanted = done.send(agent.perform(command).await);
            }));
        }
        Box::pin(async move { reply.await.unwrap_or_else(|_| Err(NodeError::gone())) })
    }

    fn view(&self) -> Arc<NodeView> {
        self.agent().map(|agent| agent.view()).unwrap_or_default()
    }

    fn membership(&self) -> Arc<NodeView> {
        Arc::new(self.agent().map(|agent| NodeView::membership(&agent.node)).unwrap_or_default())
    }

    fn runtime(&self) -> Option<Runtime> {
        self.agent().map(|agent| agent.node.runtime().clone())
    }

    fn pause(self: Arc<Self>, paused: bool) -> Boxed<()> {
        self.platform.sim.executor.pause(self.platform.owner, paused);
        if let Some(machine) = self.machine.as_ref().filter(|_| !self.is_interrupted()) {
            self.platform.sim.settle_threads();
            machine.pause_threads(paused);
            self.platform.programs.iter().for_each(|programs| programs.pause(paused));
            machine.is_paused.store(paused, Relaxed);
            machine.wake();
        }
        Box::pin(ready(()))
    }

    fn clean_up(self: Arc<Self>) -> Boxed<Vec<String>> {
        Box::pin(async move {
            self.drop_agent();
            let SimPlatform { sim, owner, .. } = &self.platform;
            let left = leftover_tasks(|| sim.executor.tasks_of(*owner)).await;
            self.end();
            if self.context.scenario.nodes[self.index].threads {
                self.context.shared.folders.files().inspect(|files| files.leave_open(&self.name));
            }
            sim.system.with_sockets(|sockets| sockets.stack.close_all(self.index));
            left.into_iter().collect()
        })
    }

    fn kill(self: Arc<Self>) -> Boxed<()> {
        self.context.shared.remove_node(&self.name);
        // First, so that no destructor reaches the disk.
        self.take_disks(Crash::Kill);
        self.machine.iter().for_each(|machine| machine.start.life.kill());
        self.abandon();
        self.context.shared.folders.files().inspect(|files| files.end_node(&self.name));
        Box::pin(ready(()))
    }

    fn take_disks(&self, crash: Crash) {
        let shared = &self.context.shared;
        shared.folders.files().inspect(|files| files.note_failures(|| self.kinds_of_failures()));
        shared.folders.crash(&self.name, crash, shared.recorder.now());
        if shared.folders.files().is_some_and(|files| files.has_crashed(&self.name)) {
            self.machine.iter().for_each(|machine| machine.start.life.end());
        }
    }

    fn interrupt(self: Arc<Self>, crash: Crash) {
        let Some(machine) = &self.machine else { return };
        self.take_disks(crash);
        self.disconnect();
        machine.start.life.end();
        machine.start.life.fail_changes();

        // The tasks that are ready may still run in this turn or step, but in no later one.
        let sim = self.platform.sim.clone();
        sim.executor.pause(self.platform.owner, true);
        machine.is_paused.store(true, Relaxed);
        // The kill may have to wait for a command to the node, which then ends with an error.
        sim.executor.spawn(OwnerId::HARNESS, Kind::Harness, Box::pin(async move { self.end_tasks() }));
    }

    fn is_interrupted(&self) -> bool {
        self.machine.as_ref().is_some_and(|machine| machine.start.life.is_over())
    }

    fn is_setting_up(&self) -> bool {
        self.agent().is_some_and(|agent| agent.programs.is_setting_up())
    }

    fn has_state(&self, state: &str) -> bool {
        self.agent().is_some_and(|agent| agent.setup.states.0.lock().contains(state))
    }

    fn abandon(&self) {
        // First, so that nothing leaves the node while it ends.
        self.disconnect();
        self.end();
    }
}
