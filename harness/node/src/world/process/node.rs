//! The other end: this program as one node.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Write as _};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::{Identity, Runtime, SystemClock};
use regatta_os::platform;
use regatta_scenario::load_stored;
use rustix::process::{Signal, getpid, getppid, kill_process};
use tokio::io::AsyncReadExt as _;
use tokio::net::UnixStream;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::{MissedTickBehavior, interval, sleep};
use tracing_subscriber::util::SubscriberInitExt as _;

use super::contained::{self, IN_CONTAINER, ToContainer};
use super::monotonic::instant_at;
use super::protocol::{
    ASK_VERSION, FromNode, LineWriter, Lines, NODE_VARIABLE, NodeSpec, Report, STARTED, STOPPED, ToNode,
    VERSION, Version, unknown_command,
};
use crate::behaviour::{Behaviours, SharedState, StateUpdate};
use crate::fault::emulator::Counts;
use crate::fault::network::Key;
use crate::fault::socket::Tap;
use crate::history::{Recorder, enter_for_good, subscriber};
use crate::instrument::ThreadObserver;
use crate::world::backend::NodeLaunch;
use crate::world::busy;
use crate::world::command::{NodeCommand, NodeReply, reply};
use crate::world::context::RunContext;
use crate::world::error::{NodeError, StartError};
use crate::world::tasks::leftover_tasks;
use crate::world::udp::UdpNode;
use crate::world::view::NodeView;

/// How long a report waits for more changes.
const COLLECT_FOR: Duration = Duration::from_millis(1);

/// Runs a node if the environment asks for one, and returns after its end. Call this first in `main`.
pub fn run_node_if_asked(behaviours: &Behaviours) -> Option<ExitCode> {
    let parent = std::env::var(NODE_VARIABLE).ok()?;
    if parent == ASK_VERSION {
        let written = serde_json::to_writer(std::io::stdout(), &Version { regatta_control: VERSION });
        return Some(if written.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE });
    }

    let has_harness = if parent == IN_CONTAINER {
        if let Some(ended) = contained::attach_if_asked() {
            return Some(ended);
        }
        contained::wait_for_start().is_some()
    } else {
        bind_to(&parent)
    };
    Some(if has_harness && run_node(behaviours).is_some() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Returns whether the parent process is still there.
fn bind_to(parent: &str) -> bool {
    // On Linux, the node dies with the thread that started it, even while it is stopped. Elsewhere, the end
    // of its stdin ends it.
    let bound = platform::die_with_parent();
    let orphan = getppid().is_none_or(|pid| pid.as_raw_nonzero().get().to_string() != parent);
    bound.is_err() || !orphan
}

/// `None` if the harness is gone or cannot be talked to.
fn run_node(behaviours: &Behaviours) -> Option<()> {
    let output = LineWriter::new(take_stdout()?).ok()?;
    let mut stdin = BufReader::new(std::io::stdin());
    let mut first = String::new();
    stdin.read_line(&mut first).ok()?;
    let spec = serde_json::from_str::<NodeSpec>(&first);
    let spec =
        spec.map_err(|error| writeln!(std::io::stderr(), "the harness is not understood: {error}")).ok()?;
    let (lines, received) = unbounded_channel();
    let (resume, resumed) = channel();
    let probe = Arc::new(Mutex::new(None::<Probe>));
    let shared_probe = probe.clone();
    let read = move || {
        let mut outlives = false;
        for line in stdin.lines().map_while(Result::ok) {
            match serde_json::from_str::<ToNode>(&line) {
                // A node that holds reads no other lines.
                Ok(ToNode::Continue) => drop(resume.send(())),
                Ok(ToNode::Busy { number }) => {
                    shared_probe.lock().iter().for_each(|probe| probe.busy(number));
                }
                Ok(ToNode::Captured { number }) => {
                    shared_probe.lock().iter().for_each(|probe| probe.captured(number));
                }
                Ok(ToNode::Container(ToContainer::Files(files))) => files.write(),
                Ok(ToNode::Container(ToContainer::Terminate)) => {
                    kill_process(getpid(), Signal::TERM).expect("a process may signal itself");
                }
                Ok(ToNode::Container(ToContainer::Exhaust { bytes_max })) => contained::exhaust(bytes_max),
                Ok(ToNode::Container(ToContainer::Outlive { number })) => {
                    outlives = true;
                    let done = FromNode::Reply { number, reply: reply(()) };
                    shared_probe.lock().iter().for_each(|probe| probe.output.write(&done));
                }
                Ok(line) => drop(lines.send(line)),
                Err(error) => match unknown_command(&line, &error) {
                    Some(refusal) => {
                        shared_probe.lock().iter().for_each(|probe| probe.output.write(&refusal));
                    }
                    None => tracing::error!(%error, line, "the harness wrote an unknown line"),
                },
            }
        }
        // The harness is gone or has ended the node.
        if !outlives {
            std::process::exit(0);
        }
    };
    thread::Builder::new().name("stdin".to_owned()).spawn(read).ok()?;
    if let Err(error) = start(behaviours, spec, received, &resumed, &output, &probe) {
        output.write(&FromNode::Reply { number: STARTED, reply: Err(NodeError::new(error)) });
    }
    probe.lock().take();
    output.finish();
    Some(())
}

/// What the thread that reads the stdin needs to answer by itself, because no process can block it.
struct Probe {
    node: (String, Runtime),
    tap: Option<Arc<Tap>>,
    output: Lines,
}

impl Probe {
    fn busy(&self, number: u64) {
        let busy = busy::sample(std::slice::from_ref(&self.node));
        self.output.write(&FromNode::Reply { number, reply: reply(busy) });
    }

    fn captured(&self, number: u64) {
        let captured = self.tap.as_ref().map(|tap| tap.captured()).unwrap_or_default();
        self.output.write(&FromNode::Reply { number, reply: reply(captured) });
    }
}

/// Reserves the stdout for the protocol: what behaviours print goes to the log.
fn take_stdout() -> Option<File> {
    let own = rustix::io::fcntl_dupfd_cloexec(rustix::stdio::stdout(), 3).ok()?;
    rustix::stdio::dup2_stdout(rustix::stdio::stderr()).ok()?;
    Some(own.into())
}

/// Starts the node, and serves it until the process ends.
fn start(
    behaviours: &Behaviours,
    spec: NodeSpec,
    lines: UnboundedReceiver<ToNode>,
    resumed: &Receiver<()>,
    output: &LineWriter,
    probe: &Mutex<Option<Probe>>,
) -> Result<(), StartError> {
    let loaded = load_stored(&spec.file, &spec.source, &spec.vocabulary);
    let cells = loaded.map_err(|problems| format!("its build cannot read the scenario: {problems}"))?.cells;
    let scenario = cells.into_iter().nth(spec.cell).ok_or("the scenario has fewer cells than before")?;
    if scenario.nodes[spec.launch.index].pin {
        let pinned = platform::pin_to_core(spec.launch.index);
        pinned.map_err(|error| format!("its thread cannot be pinned to a core: {error}"))?;
    }
    let clock = Arc::new(SystemClock);
    let recorder = Recorder::new(clock.clone(), instant_at(spec.started_ns), spec.settings.records);
    recorder.entities.keep_for_reports();
    let recorder = Arc::new(recorder);
    // A program that has set a subscriber keeps it.
    let _set = subscriber(recorder.clone(), std::io::stderr).try_init();
    let context = Arc::new(RunContext {
        scenario: Arc::new(scenario),
        behaviours: behaviours.clone(),
        shared: Arc::new(SharedState::new(recorder)),
        clock,
        settings: spec.settings,
        keys: Arc::default(),
        // The harness keeps the stderr.
        logs: None,
        pulse: Arc::default(),
    });
    context.shared.folders.set_root(spec.data);
    if spec.ips.len() == context.scenario.nodes.len() {
        context.shared.prepare(&context.scenario, |node| spec.ips[node]);
    }
    if spec.have_fault_points_ended {
        context.shared.instruments.end_fault_points();
    }

    let identity = Identity::load(&spec.identity)?;
    observed_runtime(&context, &spec.launch)?.block_on(async {
        let node = UdpNode::start(&context, &spec.launch, &identity, spec.fresh)?;
        if let Some(tap) = &node.tap {
            tap.network(spec.network);
        }
        let name = context.scenario.nodes[spec.launch.index].name.clone();
        let runtime = node.agent.node.runtime().clone();
        *probe.lock() = Some(Probe { node: (name, runtime), tap: node.tap.clone(), output: output.share() });
        Ok(serve(&context, node, lines, resumed, output).await?)
    })
}

/// A tokio runtime on this thread. The macros of the service report from here and from its threads for blocking work.
fn observed_runtime(context: &RunContext, launch: &NodeLaunch) -> std::io::Result<tokio::runtime::Runtime> {
    let observer = ThreadObserver { starts_before: launch.before, ..context.observer() };
    let name = Arc::from(context.scenario.nodes[launch.index].name.as_str());
    crate::instrument::adopt_process(observer.recorder.clone(), Arc::clone(&name));
    let adopt_thread = move || {
        enter_for_good(&name);
        observer.adopt_thread();
    };

    adopt_thread();
    tokio::runtime::Builder::new_current_thread().enable_all().on_thread_start(adopt_thread).build()
}

async fn serve(
    context: &RunContext,
    node: UdpNode,
    mut lines: UnboundedReceiver<ToNode>,
    resumed: &Receiver<()>,
    output: &LineWriter,
) -> std::io::Result<()> {
    let terminate = platform::signals::catch(&[libc::SIGTERM])?;
    terminate.set_nonblocking(true)?;
    let mut terminate = UnixStream::from_std(terminate)?;
    let mut is_signal_for_services = false;

    let (replies, mut replied) = unbounded_channel();
    let mut changes = context.shared.changes();
    let mut tick = interval(context.settings.poll_every);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (view, state, counts) = (Arc::default(), StateUpdate::default(), BTreeMap::new());
    let mut reporter = Reporter { context, node: &node, output, view, state, counts };
    reporter.reply(STARTED, reply((node.agent.control_pid, node.addr)));
    loop {
        tokio::select! {
            biased;
            _ = terminate.read_u8(), if !is_signal_for_services => break,
            Some(line) = lines.recv() => match line {
                ToNode::Command { command: NodeCommand::Stop, .. } => break,
                ToNode::Command { number, command } => {
                    is_signal_for_services |= matches!(command, NodeCommand::BeginShutdown { by_signal: true });
                    let (agent, replies) = (node.agent.clone(), replies.clone());
                    tokio::spawn(async move {
                        let _ended = replies.send((number, agent.perform(command).await));
                    });
                }
                ToNode::Registry(entries) => context.shared.registry.import(&entries),
                ToNode::Tally { label, counts } => context.shared.tallies.mirror(&label, counts),
                ToNode::Hold { number } => {
                    let _frozen = context.settings.in_namespaces.then(|| node.agent.programs.freeze());
                    reporter.reply(number, reply(()));
                    // This is the node's only thread: nothing of it runs until the harness continues it.
                    let _ended = resumed.recv();
                }
                ToNode::Continue | ToNode::Busy { .. } | ToNode::Captured { .. } | ToNode::Container(_) => {}
            },
            Some((number, reply)) = replied.recv() => reporter.reply(number, reply),
            _ = changes.changed() => {
                sleep(COLLECT_FOR).await;
                reporter.report();
            }
            _ = tick.tick() => reporter.report(),
        }
    }
    let stopped = node.agent.clone().perform(NodeCommand::Stop).await;
    let mut left: Vec<String> = serde_json::from_value(stopped.unwrap_or_default()).unwrap_or_default();
    reporter.report();
    let is_server = context.shared.instruments.is_server(node.agent.node.name());
    drop(node);
    if !is_server {
        let metrics = tokio::runtime::Handle::current().metrics();
        left.extend(leftover_tasks(|| metrics.num_alive_tasks()).await);
    }
    output.write(&FromNode::Reply { number: STOPPED, reply: reply(left) });
    // The harness may still ask for datagrams. It ends the process by closing its stdin.
    while lines.recv().await.is_some() {}
    Ok(())
}

/// Reports to the harness what has changed since the last report.
struct Reporter<'a> {
    context: &'a RunContext,
    node: &'a UdpNode,
    output: &'a LineWriter,
    view: Arc<NodeView>,
    state: StateUpdate,
    counts: BTreeMap<Key, Counts>,
}

impl Reporter<'_> {
    fn report(&mut self) {
        let RunContext { shared, keys, .. } = self.context;
        let counts = self.node.tap.as_ref().map(|tap| tap.counts()).unwrap_or_default();
        self.node.agent.programs.drain();
        let report = Report {
            events: shared.recorder.take(),
            entities: shared.recorder.entities.take(),
            keys: keys.take(),
            state: changed(&mut self.state, shared.export()),
            counts: changed(&mut self.counts, counts),
            view: changed(&mut self.view, self.node.agent.view()).map(Arc::unwrap_or_clone),
        };
        if report != Report::default() {
            self.output.write(&FromNode::Report(Box::new(report)));
        }
    }

    /// Replies to a command, after a report of what the command did.
    fn reply(&mut self, number: u64, reply: NodeReply) {
        self.report();
        self.output.write(&FromNode::Reply { number, reply });
    }
}

/// Replaces a value, and returns the new one if it differs.
fn changed<T: PartialEq + Clone>(last: &mut T, now: T) -> Option<T> {
    (*last != now).then(|| {
        last.clone_from(&now);
        now
    })
}
