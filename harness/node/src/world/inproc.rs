//! The backend `inproc`: all nodes in this OS process, each with its own tokio runtime and loopback address.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use futures_util::future::ready;
use parking_lot::Mutex;
use regatta::Identity;
use regatta_os::platform;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;

use super::backend::{Backend, Boxed, Capture, NodeControl, NodeHandle, NodeLaunch};
use super::command::{NodeCommand, NodeReply};
use super::context::RunContext;
use super::error::{NodeError, StartError};
use super::tasks::leftover_tasks;
use super::udp::{LoopbackNetwork, UdpNode};
use super::view::NodeView;
use crate::fault::emulator::Counts;
use crate::fault::network::Key;
use crate::fault::socket::Tap;

/// How long the threads of a stopped service may take to end. A blocking task may never.
const END_WITHIN: Duration = Duration::from_secs(2);

/// Starts nodes in this OS process.
pub struct InprocBackend {
    context: Arc<RunContext>,
    network: LoopbackNetwork,
}

impl InprocBackend {
    /// A backend without nodes.
    pub fn new(context: Arc<RunContext>) -> Self {
        let network = LoopbackNetwork::new();
        context.shared.prepare(&context.scenario, |node| network.address(node).ip());
        Self { context, network }
    }

    fn start(&self, launch: &NodeLaunch, identity: &Identity) -> Result<NodeHandle, StartError> {
        let tokio = self.runtime(launch)?;
        let started = {
            let _inside = tokio.enter();
            UdpNode::start(&self.context, launch, identity, self.network.address(launch.index))
        };
        let node = match started {
            Ok(node) => node,
            Err(error) => {
                tokio.shutdown_background();
                return Err(error);
            }
        };
        let name = self.context.scenario.nodes[launch.index].name.clone();
        let (control_pid, addr) = (node.agent.control_pid, node.addr);
        let control = Arc::new(InprocControl {
            name: name.clone(),
            context: self.context.clone(),
            running: Mutex::new(Some(Running { node, held: None, tokio })),
        });
        Ok(NodeHandle { name, control_pid, addr, control })
    }

    /// A runtime with one worker, whose threads log as the node and may be pinned to a core.
    fn runtime(&self, launch: &NodeLaunch) -> Result<Runtime, StartError> {
        let node = &self.context.scenario.nodes[launch.index];
        let core = node.pin.then_some(launch.index);
        if let Some(core) = core {
            let pinned = std::thread::spawn(move || platform::pin_to_core(core)).join();
            let pinned = pinned.map_err(|_| "the thread that pins itself panicked")?;
            pinned.map_err(|error| format!("its threads cannot be pinned to a core: {error}"))?;
        }
        let (logs, name) = (self.context.logs.clone(), Arc::<str>::from(node.name.as_str()));
        let observer = self.context.observer();
        let start_thread = move || {
            observer.adopt_thread();
            if let Some(logs) = &logs {
                logs.adopt_thread(&name);
            }
            // The thread above has shown that this works.
            let _pinned = core.map(platform::pin_to_core);
        };
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        builder.worker_threads(1).thread_name(format!("node {}", node.name)).enable_all();
        Ok(builder.on_thread_start(start_thread).build()?)
    }
}

impl Backend for InprocBackend {
    fn launch(&self, launch: NodeLaunch, identity: Identity) -> Boxed<Result<NodeHandle, StartError>> {
        Box::pin(ready(self.start(&launch, &identity)))
    }
}

struct InprocControl {
    name: String,
    context: Arc<RunContext>,
    /// `None` once the node has ended.
    running: Mutex<Option<Running>>,
}

struct Running {
    node: UdpNode,
    /// While the node is paused: its only worker waits until this is dropped.
    held: Option<Sender<()>>,
    tokio: Runtime,
}

impl InprocControl {
    fn with<T>(&self, act: impl FnOnce(&mut Running) -> T) -> Option<T> {
        self.running.lock().as_mut().map(act)
    }

    fn tap(&self) -> Option<Arc<Tap>> {
        self.running.lock().as_ref()?.node.tap.clone()
    }
}

impl Drop for InprocControl {
    /// Dropping a tokio runtime would wait for a worker that a process may block for ever.
    fn drop(&mut self) {
        self.abandon();
    }
}

impl NodeControl for InprocControl {
    fn ask(self: Arc<Self>, command: NodeCommand) -> Boxed<NodeReply> {
        let reply = self.with(|running| {
            if let (NodeCommand::Network(network), Some(tap)) = (&command, &running.node.tap) {
                // The socket follows the rules at once, even if the node is paused.
                tap.network(network.clone());
            }
            running.tokio.spawn(running.node.agent.clone().perform(command))
        });
        Box::pin(async move {
            reply.ok_or_else(NodeError::gone)?.await.unwrap_or_else(|_| Err(NodeError::gone()))
        })
    }

    fn view(&self) -> Arc<NodeView> {
        self.with(|running| running.node.agent.view()).unwrap_or_default()
    }

    fn counts(&self) -> BTreeMap<Key, Counts> {
        self.tap().map(|tap| tap.counts()).unwrap_or_default()
    }

    fn captured(self: Arc<Self>, _within: Duration) -> Boxed<Capture> {
        Box::pin(ready(self.tap().map(|tap| tap.captured()).unwrap_or_default()))
    }

    fn runtime(&self) -> Option<regatta::Runtime> {
        self.with(|running| running.node.agent.node.runtime().clone())
    }

    fn pause(self: Arc<Self>, paused: bool) -> Boxed<()> {
        let held = self.with(|running| {
            if let Some(tap) = &running.node.tap {
                tap.pause(paused);
            }
            running.held = None;
            paused.then(|| {
                let (release, released) = channel::<()>();
                let (hold, held) = oneshot::channel();
                running.held = Some(release);
                running.tokio.spawn(async move {
                    let _unwanted = hold.send(());
                    let _released = released.recv();
                });
                held
            })
        });
        Box::pin(async move {
            if let Some(held) = held.flatten() {
                // The worker gets there once the process that it runs yields.
                let _ended = held.await;
            }
        })
    }

    fn clean_up(self: Arc<Self>) -> Boxed<Vec<String>> {
        Box::pin(async move {
            let running = self.running.lock().take();
            let Some(Running { node, tokio, .. }) = running else { return Vec::new() };
            drop(node);
            // Its next start needs the ports, which are free once the worker has dropped the tasks.
            if self.context.shared.instruments.is_server(&self.name) {
                let _ended = tokio::task::spawn_blocking(move || tokio.shutdown_timeout(END_WITHIN)).await;
                return Vec::new();
            }

            let metrics = tokio.metrics();
            let left = leftover_tasks(|| metrics.num_alive_tasks()).await;
            tokio.shutdown_background();
            left.into_iter().collect()
        })
    }

    fn kill(self: Arc<Self>) -> Boxed<()> {
        Box::pin(async move {
            let running = self.running.lock().take();
            let Some(Running { node, held, tokio }) = running else { return };
            if let Some(tap) = &node.tap {
                // Nothing leaves the socket while the threads end.
                tap.pause(true);
            }
            self.context.shared.remove_node(&self.name);
            drop(held);
            // Dropping a runtime waits for its threads, which would block those of this one.
            let _dropped = tokio::task::spawn_blocking(move || drop(tokio)).await;
        })
    }

    fn abandon(&self) {
        if let Some(Running { held, tokio, .. }) = self.running.lock().take() {
            drop(held);
            tokio.shutdown_background();
        }
    }
}
