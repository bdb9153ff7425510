//! What each backend implements: starting nodes, and acting on a running one.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use regatta::{Identity, Pid, Runtime};
use regatta_os::NodeIndex;
use regatta_os::files::Crash;
use regatta_os::threads::Listing;
use regatta_scenario::model::Build;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::busy::Busy;
use super::command::{NodeCommand, NodeReply};
use super::error::{NodeError, StartError};
use super::view::NodeView;
use crate::fault::capture::Captured;
use crate::fault::emulator::{Counts, LostPacket};
use crate::fault::network::{Key, Network};

/// A future of a trait object.
pub type Boxed<T> = BoxFuture<'static, T>;

/// The last datagrams that were sent, and how many older ones were dropped from the record.
pub type Capture = (Vec<Captured>, u64);

/// A node that is to be started.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct NodeLaunch {
    /// The node's index in the scenario.
    pub index: NodeIndex,
    /// How often it was started before.
    pub before: u64,
    /// The build that it runs.
    pub build: Build,
    /// Its last address. A restarted node takes it again, because its peers dial it there.
    pub addr: Option<SocketAddr>,
    /// By how much a fault keeps the wall clock of its machine wrong.
    #[serde(default)]
    pub clock_offset_ms: i64,
}

/// What can happen to the container of a node.
#[derive(Debug, Clone, Copy)]
pub enum ContainerChange {
    /// It leaves the network, and gives up its address.
    Disconnect,
    /// It returns to the network with another address, if it has left.
    Reconnect,
    /// It may use this many processors, or all.
    Cpus(Option<f64>),
    /// It may use this many bytes of memory, or all.
    Memory(Option<u64>),
    /// It stays after the run.
    Keep,
}

/// What the nodes, over all their starts, and the switch between them have used so far.
#[derive(Debug, Default)]
pub struct RunUsage {
    /// What the programs of each node have used.
    pub nodes: BTreeMap<NodeIndex, Usage>,
    /// What it took to carry their packets, if a switch does that.
    pub switch: Option<SwitchUsage>,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Usage {
    /// Processor time.
    pub time: Duration,
    pub memory_kib: u64,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct SwitchUsage {
    /// Processor time.
    pub time: Duration,
    /// The frames that it had no room for.
    pub overflowed: u64,
}

/// A function that a backend calls for as long as it exists.
pub type Hook = Weak<dyn Fn() + Send + Sync>;

/// A function that a backend calls once.
pub type Alarm = Box<dyn FnOnce() + Send>;

/// Starts nodes.
pub trait Backend: Send + Sync {
    /// Starts a node, without the scenario's processes.
    fn launch(&self, launch: NodeLaunch, identity: Identity) -> Boxed<Result<NodeHandle, StartError>>;

    /// Starts a task of the harness.
    fn spawn(&self, task: Boxed<()>) {
        tokio::spawn(task);
    }

    /// Calls `hook` after each poll of a task, if the backend has virtual time.
    fn between_tasks(&self, _hook: Hook) {}

    /// Calls `alarm` when everything of the millisecond at `time` has happened, if the backend has virtual time.
    fn when_idle_at(&self, _time: Duration, _alarm: Alarm) {}

    /// The nodes whose tasks of tokio keep a simulation busy. Blocks the thread for a moment.
    fn busy_tasks(&self) -> Vec<Busy> {
        Vec::new()
    }

    /// Lets the simulated threads run on until they wait, so that they can be stopped.
    fn settle_threads(&self) {}

    /// Says what the simulated threads do, and where.
    fn list_threads(&self, _listing: Listing) -> String {
        String::new()
    }

    /// Applies these rules if the backend has one network for all nodes. Otherwise returns `false`, and each
    /// node has to be told.
    fn set_network(&self, _network: &Network) -> bool {
        false
    }

    /// What the rules did in a network for all nodes.
    fn counts(&self) -> BTreeMap<Key, Counts> {
        BTreeMap::new()
    }

    /// What the file's network has lost, if the backend knows all of that.
    fn lost(&self) -> Option<Vec<LostPacket>> {
        None
    }

    /// The last datagrams in a network for all nodes.
    fn captured(&self) -> Capture {
        Capture::default()
    }

    /// What the nodes have used, if the backend can tell them apart.
    fn usage(&self) -> Option<RunUsage> {
        None
    }

    /// The logs of nodes in other OS processes, by name.
    fn logs(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }
}

/// Acts on one running node.
pub trait NodeControl: Send + Sync {
    /// Sends a command at once. The future is the reply.
    fn ask(self: Arc<Self>, command: NodeCommand) -> Boxed<NodeReply>;

    /// The node's latest view.
    fn view(&self) -> Arc<NodeView>;

    /// A view with at least members and statuses. Taking it does not affect a simulation.
    fn membership(&self) -> Arc<NodeView> {
        self.view()
    }

    /// Whether the node has ended without being asked to.
    fn is_gone(&self) -> bool {
        false
    }

    /// How its program has ended, if it has one and is [gone](Self::is_gone).
    fn last_words(&self) -> Option<LastWords> {
        None
    }

    /// What the rules did to datagrams that the node sent.
    fn counts(&self) -> BTreeMap<Key, Counts> {
        BTreeMap::new()
    }

    /// The last datagrams that the node sent; none if it takes longer than `within` to hand them over.
    fn captured(self: Arc<Self>, _within: Duration) -> Boxed<Capture> {
        Box::pin(ready(Capture::default()))
    }

    /// The node's runtime, if it is in this OS process and has not ended.
    fn runtime(&self) -> Option<Runtime> {
        None
    }

    /// The processes that keep the node busy, if it is in another OS process.
    fn busy(self: Arc<Self>) -> Boxed<Vec<Busy>> {
        Box::pin(ready(Vec::new()))
    }

    /// Freezes the node, or lets it go on.
    fn pause(self: Arc<Self>, paused: bool) -> Boxed<()>;

    /// Cleans up after a node that was [stopped](NodeCommand::Stop), and returns what it left running.
    fn clean_up(self: Arc<Self>) -> Boxed<Vec<String>>;

    /// Ends the node at once: its peers get no close frame.
    fn kill(self: Arc<Self>) -> Boxed<()>;

    /// Takes its simulated disk as such a crash leaves it. A [kill](Self::kill) must follow.
    fn take_disks(&self, _crash: Crash) {}

    /// The same from within a call of the node's code, which the harness cannot end. Nothing that the node does from now on
    /// has an effect.
    fn interrupt(self: Arc<Self>, _crash: Crash) {}

    /// Whether it has been [interrupted](Self::interrupt).
    fn is_interrupted(&self) -> bool {
        false
    }

    /// Whether the `setup` of a simulated program runs. That is not repeated, so nothing may interrupt it.
    fn is_setting_up(&self) -> bool {
        false
    }

    /// Whether its service reports this state. In a simulation, the node's own code may ask.
    fn has_state(&self, state: &str) -> bool {
        self.view().counted.states.contains(state)
    }

    /// Ends the node without waiting for it: the run is over.
    fn abandon(&self);

    /// Changes the node's container. Returns its next IP address if that changes.
    fn change_container(&self, _change: ContainerChange) -> Boxed<Result<Option<IpAddr>, NodeError>> {
        Box::pin(ready(Err(NodeError::no_container())))
    }

    /// Lets the node use more memory than its container may have, and waits until the kernel has killed it.
    fn exhaust_memory(self: Arc<Self>) -> Boxed<Result<(), NodeError>> {
        Box::pin(ready(Err(NodeError::no_container())))
    }

    /// Lets the node's container run on after the run, with a copy of this folder. Returns the path of the copy.
    fn outlive(self: Arc<Self>, _folder: &Path) -> Boxed<Result<PathBuf, NodeError>> {
        Box::pin(ready(Err(NodeError::no_container())))
    }
}

/// How the program of a node has ended.
pub struct LastWords {
    /// How the node's OS process has ended.
    pub status: std::process::ExitStatus,
    /// The end of its log.
    pub lines: String,
}

/// A running node.
#[derive(Clone)]
pub struct NodeHandle {
    /// Its name in the scenario.
    pub name: String,
    /// The process on the node that acts for the harness. It has the node's incarnation.
    pub control_pid: Pid,
    /// Where its peers reach it.
    pub addr: SocketAddr,
    /// Carries commands and faults to it.
    pub control: Arc<dyn NodeControl>,
}

impl NodeHandle {
    /// Sends a command at once. The future is the reply, of the type that the command names.
    pub fn ask<T: DeserializeOwned>(
        &self,
        command: NodeCommand,
    ) -> impl Future<Output = Result<T, NodeError>> + Send + use<T> {
        let reply = self.control.clone().ask(command);
        async move { serde_json::from_value(reply.await?).map_err(NodeError::new) }
    }
}
