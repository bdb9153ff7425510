//! The harness's end of the nodes' processes: pipes, what they reported last, signals, and exits.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read};
use std::net::IpAddr;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Duration;

use litemap::LiteMap;
use parking_lot::Mutex;
use rustix::process::Signal;
use serde::de::DeserializeOwned;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use super::contained::ToContainer;
use super::launcher::Enclosure;
use super::protocol::{FromNode, LineWriter, Report, STOPPED, ToNode};
use crate::behaviour::RegistryEntries;
use crate::fault::emulator::Counts;
use crate::fault::network::{Key, Network};
use crate::history::{Tail, line_time};
use crate::world::backend::{Boxed, Capture, ContainerChange, LastWords, NodeControl};
use crate::world::busy::Busy;
use crate::world::command::{NodeCommand, NodeReply, reply};
use crate::world::context::RunContext;
use crate::world::error::NodeError;
use crate::world::view::NodeView;

/// How long a node may take to hold before it is stopped or killed anyway. It takes a turn of its loop,
/// unless a process blocks its only thread.
pub(super) const HOLD_WITHIN: Duration = Duration::from_secs(5);
/// How long a process may take to exit after its node has stopped. A process that hangs never does; one on a machine with
/// many times more work than cores has taken more than 5 s.
const EXIT_WITHIN: Duration = Duration::from_secs(30);
/// How long a node may take to sample its processes.
const SAMPLED_WITHIN: Duration = Duration::from_secs(10);
/// How long the log of a process that has failed may take to be read.
const LOG_WITHIN: Duration = Duration::from_secs(1);
/// Bytes of a node's log that are kept.
const LOG_BYTES_MAX: usize = 4 << 20;

/// A reply that has yet to come. It fails if the process ends first.
type Pending = oneshot::Receiver<NodeReply>;

/// The processes of a run.
#[derive(Default)]
pub(super) struct Nodes {
    /// All that were started so far.
    pub(super) children: Mutex<Vec<Arc<ChildProcess>>>,
    /// The network's rules now: a node that starts needs them before its first datagram.
    pub(super) network: Mutex<Network>,
}

impl Nodes {
    /// The processes that have not exited.
    fn running(&self) -> Vec<Arc<ChildProcess>> {
        self.children.lock().iter().filter(|child| !child.is_gone()).cloned().collect()
    }
}

impl Drop for Nodes {
    /// Ends what is left after a run, such as a node whose start was given up.
    fn drop(&mut self) {
        self.running().iter().for_each(|child| child.abandon());
    }
}

/// A node's process.
pub(super) struct ChildProcess {
    pub(super) name: String,
    context: Arc<RunContext>,
    nodes: Weak<Nodes>,
    /// The number of this start among all starts of nodes.
    start: u64,
    pub(super) enclosure: Arc<dyn Enclosure>,
    state: Mutex<State>,
    /// Its stdin; `None` once that is closed, which ends the process.
    stdin: Mutex<Option<LineWriter>>,
    exit: watch::Sender<Option<ExitStatus>>,
}

#[derive(Default)]
struct State {
    view: Arc<NodeView>,
    counts: BTreeMap<Key, Counts>,
    registry: RegistryEntries,
    replies: LiteMap<u64, oneshot::Sender<NodeReply>>,
    last_number: u64,
    log: Vec<u8>,
    paused: bool,
    /// Whether its services have got a `SIGTERM`.
    is_signalled: bool,
    /// The label of the receiver of each load that it runs. It needs their tallies.
    receivers: Vec<String>,
}

impl ChildProcess {
    /// Takes over a process whose standard streams are all piped.
    pub(super) fn new(
        name: String,
        mut process: Child,
        enclosure: Arc<dyn Enclosure>,
        context: Arc<RunContext>,
        nodes: Weak<Nodes>,
        start: u64,
    ) -> io::Result<Arc<Self>> {
        let missing = || io::Error::other("a pipe is missing");
        let stdin = process.stdin.take().ok_or_else(missing)?;
        let stdout = process.stdout.take().ok_or_else(missing)?;
        let stderr = process.stderr.take().ok_or_else(missing)?;
        let child = Arc::new(Self {
            name,
            context,
            nodes,
            start,
            enclosure,
            state: Mutex::new(State { last_number: STOPPED, ..State::default() }),
            stdin: Mutex::new(Some(LineWriter::new(stdin)?)),
            exit: watch::Sender::new(None),
        });
        let this = child.clone();
        let (is_reading, reading) = std::sync::mpsc::channel::<()>();
        thread::Builder::new().name("node stderr".to_owned()).spawn(move || {
            this.read_log(stderr);
            drop(is_reading);
        })?;
        let this = child.clone();
        thread::Builder::new().name("node stdout".to_owned()).spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                match serde_json::from_str(&line) {
                    Ok(FromNode::Reply { number, reply }) => this.resolve(number, reply),
                    Ok(FromNode::Report(report)) => this.import(*report),
                    Err(error) => tracing::error!(%error, line, "a node wrote an unknown line"),
                }
            }
            // A process that closes its stdout is about to exit.
            let status = process.wait().unwrap_or_default();
            this.enclosure.note_exit();
            if !status.success() && status.signal() != Some(libc::SIGKILL) {
                // Its last lines say why. A program that it has started may keep the pipe open.
                let _read = reading.recv_timeout(LOG_WITHIN);
            }
            this.exit.send_replace(Some(status));
            this.state.lock().replies.clear();
            this.close_stdin();
            this.context.shared.touch();
        })?;
        Ok(child)
    }

    fn read_log(&self, mut stderr: impl Read) {
        let mut buffer = [0; 4096];
        while let Ok(bytes @ 1..) = stderr.read(&mut buffer) {
            let log = &mut self.state.lock().log;
            if log.len() + bytes > LOG_BYTES_MAX {
                log.splice(..log.len() / 2, *b"[earlier lines are left out]\n");
            }
            log.extend_from_slice(&buffer[..bytes]);
        }
    }

    fn resolve(&self, number: u64, reply: NodeReply) {
        if let Some(pending) = self.state.lock().replies.remove(&number) {
            let _unwanted = pending.send(reply);
        }
    }

    /// Sends the node a receiver's counts. They include earlier starts of the receiver's node, so they never fall.
    fn send_tally(&self, label: &str) {
        if let Some(counts) = self.context.shared.tallies.total().remove(label) {
            self.write(&ToNode::Tally { label: label.to_owned(), counts });
        }
    }

    /// Takes in what is new, and passes it on to the other nodes that need it: its processes to all, and the
    /// tally of each load's receiver to the node that runs the load.
    fn import(&self, report: Report) {
        let shared = &self.context.shared;
        if let Some(update) = report.state {
            shared.import(self.start, update.clone());
            let before = std::mem::replace(&mut self.state.lock().registry, update.registry.clone());
            let others = self.nodes.upgrade().map(|nodes| nodes.running()).unwrap_or_default();
            for other in others.iter().filter(|other| other.start != self.start) {
                if before != update.registry {
                    other.write(&ToNode::Registry(update.registry.clone()));
                }
                let receivers = other.state.lock().receivers.clone();
                for label in receivers.iter().filter(|label| update.tallies.contains_key(*label)) {
                    other.send_tally(label);
                }
            }
        }
        report.events.into_iter().for_each(|event| shared.add_event(event));
        shared.recorder.entities.extend(report.entities);
        self.context.keys.extend(report.keys);
        {
            let mut state = self.state.lock();
            if let Some(view) = report.view {
                state.view = Arc::new(view);
            }
            if let Some(counts) = report.counts {
                state.counts = counts;
            }
        }
        shared.touch();
    }

    /// Writes a line to the process. One that has exited ignores it.
    pub(super) fn write(&self, line: &impl serde::Serialize) {
        if let Some(stdin) = &*self.stdin.lock() {
            stdin.write(line);
        }
    }

    /// Closes the stdin of the process, which ends it.
    fn close_stdin(&self) {
        self.stdin.lock().take();
    }

    /// Writes a line that gets a reply.
    pub(super) fn request(&self, line: impl FnOnce(u64) -> ToNode) -> Pending {
        let number = {
            let mut state = self.state.lock();
            state.last_number += 1;
            state.last_number
        };
        let pending = self.expect(number);
        self.write(&line(number));
        pending
    }

    /// Asks for something that a report can do without. It is empty if the node does not reply in time.
    async fn fetch<T: DeserializeOwned + Default>(
        &self,
        within: Duration,
        line: impl FnOnce(u64) -> ToNode,
    ) -> T {
        // The node of a paused process stays held: another thread replies.
        if self.state.lock().paused {
            self.enclosure.signal(Signal::CONT).await;
        }
        let reply = timeout(within, self.request(line)).await.ok().and_then(Result::ok);
        if self.state.lock().paused {
            self.enclosure.signal(Signal::STOP).await;
        }
        reply.and_then(|reply| serde_json::from_value(reply.ok()?).ok()).unwrap_or_default()
    }

    /// The reply with this number.
    pub(super) fn expect(&self, number: u64) -> Pending {
        let (reply, pending) = oneshot::channel();
        let mut state = self.state.lock();
        if !self.is_gone() {
            state.replies.insert(number, reply);
        }
        pending
    }

    /// Lets the node report everything and then do nothing, so that what other nodes see of it is known to
    /// the harness before it is stopped or killed.
    pub(super) async fn hold(&self) {
        let _late = timeout(HOLD_WITHIN, self.request(|number| ToNode::Hold { number })).await;
    }

    /// Sends `SIGTERM`. Through an engine that would take longer than the node needs to leave.
    fn terminate(&self) {
        if self.enclosure.is_container() {
            self.write(&ToNode::Container(ToContainer::Terminate));
        } else {
            drop(self.enclosure.signal(Signal::TERM));
        }
    }

    /// Stops the node as a service manager does, with one `SIGTERM`.
    async fn stop(self: Arc<Self>) -> NodeReply {
        let stopped = self.expect(STOPPED);
        let is_signalled = self.state.lock().is_signalled;
        if is_signalled {
            // Many programs take a second signal as the order to abort.
            self.write(&ToNode::Command { number: STOPPED, command: NodeCommand::Stop });
        } else {
            self.terminate();
        }

        match stopped.await {
            Ok(reply) => reply,
            // A service may finish its shutdown with `exit(0)`.
            Err(_) if is_signalled && self.exited().await.success() => reply(Vec::<String>::new()),
            Err(_) => Err(NodeError::gone()),
        }
    }

    /// Waits for the exit of the process.
    pub(super) async fn exited(&self) -> ExitStatus {
        let mut exit = self.exit.subscribe();
        exit.wait_for(Option::is_some).await.ok().and_then(|status| *status).unwrap_or_default()
    }

    /// The end of its log.
    pub(super) fn log(&self) -> String {
        String::from_utf8_lossy(&self.state.lock().log).into_owned()
    }
}

impl NodeControl for ChildProcess {
    fn ask(self: Arc<Self>, mut command: NodeCommand) -> Boxed<NodeReply> {
        if let NodeCommand::Identity { folder } = &mut command {
            match self.share(folder) {
                Ok(shared) => *folder = shared,
                Err(error) => return Box::pin(std::future::ready(Err(error))),
            }
        }
        if let NodeCommand::Stop = command {
            return Box::pin(self.stop());
        }
        let signals = matches!(command, NodeCommand::BeginShutdown { by_signal: true });
        self.state.lock().is_signalled |= signals;
        let receiver = match &command {
            NodeCommand::Load { label, .. } => Some(label.clone()),
            _ => None,
        };
        if let Some(label) = &receiver {
            // The receiver may be in another process. Its tally is passed on while the load runs.
            self.state.lock().receivers.push(label.clone());
            self.send_tally(label);
        }
        let reply = self.request(|number| ToNode::Command { number, command });
        Box::pin(async move {
            let reply = reply.await.unwrap_or_else(|_| Err(NodeError::gone()));
            if signals {
                self.terminate();
            }
            if let Some(label) = receiver {
                // Another load may have the same receiver, so only one entry goes.
                let receivers = &mut self.state.lock().receivers;
                if let Some(at) = receivers.iter().position(|receiver| *receiver == label) {
                    receivers.swap_remove(at);
                }
            }
            reply
        })
    }

    fn view(&self) -> Arc<NodeView> {
        self.state.lock().view.clone()
    }

    fn is_gone(&self) -> bool {
        self.exit.borrow().is_some()
    }

    fn last_words(&self) -> Option<LastWords> {
        let status = (*self.exit.borrow())?;
        let log = self.log();
        // A printed line has no time, and begins a burst if it follows a logged line.
        let tail: Tail =
            log.lines().map(|line| (line_time(line).map_or(Duration::MAX, |(at, _)| at), line)).collect();
        Some(LastWords { status, lines: tail.excerpt().join("\n") })
    }

    fn counts(&self) -> BTreeMap<Key, Counts> {
        self.state.lock().counts.clone()
    }

    fn captured(self: Arc<Self>, within: Duration) -> Boxed<Capture> {
        // The switch has them, and asking a paused node would let its programs run.
        if self.context.settings.in_namespaces {
            return Box::pin(std::future::ready(Capture::default()));
        }
        Box::pin(async move { self.fetch(within, |number| ToNode::Captured { number }).await })
    }

    fn busy(self: Arc<Self>) -> Boxed<Vec<Busy>> {
        Box::pin(async move { self.fetch(SAMPLED_WITHIN, |number| ToNode::Busy { number }).await })
    }

    fn pause(self: Arc<Self>, paused: bool) -> Boxed<()> {
        Box::pin(async move {
            // A second `Hold` would hold the node again when it goes on, and for ever.
            if std::mem::replace(&mut self.state.lock().paused, paused) == paused {
                return;
            }
            if paused {
                self.hold().await;
                self.enclosure.signal(Signal::STOP).await;
            } else {
                self.enclosure.signal(Signal::CONT).await;
                self.write(&ToNode::Continue);
            }
        })
    }

    fn clean_up(self: Arc<Self>) -> Boxed<Vec<String>> {
        Box::pin(async move {
            let mut left = Vec::new();
            self.close_stdin();
            match timeout(EXIT_WITHIN, self.exited()).await {
                Ok(status) if status.success() => {}
                Ok(status) => left.push(format!("a process that ended with {status}")),
                Err(_) => {
                    self.enclosure.signal(Signal::KILL).await;
                    self.exited().await;
                    left.push("a process that had to be killed".to_owned());
                }
            }
            if self.enclosure.abandon() {
                left.push("processes that it had started".to_owned());
            }
            left
        })
    }

    fn kill(self: Arc<Self>) -> Boxed<()> {
        Box::pin(async move {
            let is_paused = self.state.lock().paused;
            if !is_paused {
                self.hold().await;
            }
            self.enclosure.signal(Signal::KILL).await;
            self.exited().await;
        })
    }

    fn abandon(&self) {
        self.enclosure.abandon();
        self.close_stdin();
    }

    fn change_container(&self, change: ContainerChange) -> Boxed<Result<Option<IpAddr>, NodeError>> {
        self.enclosure.change(change)
    }

    fn exhaust_memory(self: Arc<Self>) -> Boxed<Result<(), NodeError>> {
        Box::pin(async move { self.run_out_of_memory().await })
    }

    fn outlive(self: Arc<Self>, folder: &Path) -> Boxed<Result<PathBuf, NodeError>> {
        let shared = self.share(folder);
        Box::pin(async move { self.detach().await.and(shared) })
    }
}
