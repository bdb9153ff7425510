//! What the harness asks of a node and what the node replies, as data: the same within an OS process and
//! between two.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use regatta::Pid;
use regatta::attach::Query;
use regatta_scenario::model::{Address, AttachList, ScopedName, Spawn};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::error::NodeError;
use crate::fault::network::Network;
use crate::program::FaultAttempt;

/// What a node is asked to do. The node's agent carries it out and replies `null` unless said
/// otherwise.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each variant explains its fields")]
pub enum NodeCommand {
    /// Start the process of the scenario with this index.
    Start { process: usize },
    /// Wait until the node's programs are ready.
    Ready,
    /// Run the command of the step with this index. Replies its output.
    Run { step: usize, within: Duration },
    /// Run the command of the expectation with this index. Replies the end of its standard error, as a `Result<String, NoAnswer>`.
    RunExpected { expectation: usize, within: Duration },
    /// Run a command of a fault. Replies a `Result<(), NoAnswer>`.
    RunFault(FaultAttempt),
    /// Run a command that was typed at the prompt. Replies a [`Typed`](crate::world::Typed).
    RunTyped { arguments: Vec<String>, within: Duration },
    /// Kill the process of a program that the number chooses. Replies whether there was one.
    KillProcess { choice: u64 },
    /// A fault is about to shut the programs down, so they may end with any status.
    ExcuseShutdown,
    /// Like [`Rest`](Self::Rest), and wait until the programs that are clients have ended.
    EndClients,
    /// Dial an address.
    Dial { addr: SocketAddr },
    /// Look up a name. Replies an `Option<Pid>`.
    Whereis(ScopedName),
    /// Start a process from a factory, here or on another node. Replies its `Pid`.
    Spawn { caller: Pid, spawn: Spawn, within: Duration },
    /// Register a name of a process of this node.
    Register { pid: Pid, name: ScopedName },
    /// Unregister it.
    Unregister { pid: Pid, name: ScopedName },
    /// Register a global name that a majority confirms. Replies the fencing token.
    Confirm { pid: Pid, name: String, deadline: Duration },
    /// Join a process of this node to a group.
    Join { pid: Pid, group: String },
    /// Remove it from a group.
    Leave { pid: Pid, group: String },
    /// Make the receives of a process of this node wait, or let it receive again.
    Suspend { pid: Pid, suspended: bool },
    /// Send numbered messages.
    Send(SendCommand),
    /// Send a request of `payload` bytes to `target`, addressed as `route`. Replies the body of its reply, a
    /// number if it is one.
    Call { target: Pid, route: Address, payload: u64, deadline: Duration },
    /// Put a request with this body into the mailbox of a process of this node.
    Act { pid: Pid, body: String },
    /// Link a process of this node.
    Link { pid: Pid, target: Pid },
    /// Let a process of this node monitor another.
    Monitor { pid: Pid, target: Pid },
    /// Send an exit signal from a process of this node.
    Exit { from: Pid, target: Pid, reason: String },
    /// List what an operator sees of another node. Replies a `Vec<String>`.
    List { node: String, list: AttachList },
    /// Answer a query about this node, with all rights. Replies a `QueryAnswer`.
    Query(Query),
    /// Run the load of the scenario with this index, to these processes; the first of them has this label.
    /// Replies a [`LoadReply`](crate::load::LoadReply), or nothing before the last slice.
    Load { load: usize, to: Vec<Pid>, label: String },
    /// Replies the [`RequestTotals`](crate::load::RequestTotals) of the load with this id.
    RequestTotals { load: String },
    /// Makes one operation of the load with this index, and fails if that does.
    ProbeLoad { load: usize },
    /// Replies whether all mailboxes and connection queues are empty.
    IsIdle,
    /// Replies the label of a process, as an `Option<String>`.
    Label { process: Pid },
    /// Replies whether a process is a server that drops messages of bytes.
    IgnoresMessages { process: Pid },
    /// Check what must hold at the end of every run. Replies the check and a message for each problem.
    Check,
    /// Apply these rules to what the node sends.
    Network(Network),
    /// Bind another address. Replies it.
    Rebind,
    /// Keep every worker busy, or stop doing so.
    Hog { on: bool },
    /// Send frames with random content to all peers, or stop doing so.
    Hostile { on: bool },
    /// Let the clients begin no more operations.
    Rest,
    /// Run the audit with this name once. Replies a `Result<(), String>`.
    Audit { name: String },
    /// Let no `fault_point!` fire any more.
    EndFaultPoints,
    /// Load the identity in this folder.
    Identity { folder: PathBuf },
    /// Set the wall clock off.
    Clock { offset_ms: i64, drift: f64 },
    /// Replies why the node is not ready, an `Option<String>`.
    Readiness,
    /// Replies a [`ShutdownState`](crate::behaviour::ShutdownState).
    ShutdownState,
    /// Tell the node's services to shut down. With `by_signal`, its OS process then gets a `SIGTERM` that is meant only for them.
    BeginShutdown { by_signal: bool },
    /// Hand the node's work over and leave the cluster. [`Stop`](Self::Stop) has to follow.
    Drain { deadline: Duration },
    /// Shut down gracefully. Replies what was left, a `Vec<String>`.
    Stop,
}

/// Numbered messages to one receiver.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SendCommand {
    /// The process of the scenario that sends; without one, `senders` temporary processes do.
    pub from: Option<Pid>,
    /// How many temporary processes send.
    pub senders: u64,
    /// The receiver.
    pub target: Pid,
    /// How the receiver is addressed.
    pub route: Address,
    /// The first sequence number.
    pub first: u64,
    /// How many messages each sender sends.
    pub count: u64,
    /// The size of each message, in bytes.
    pub payload: u64,
}

/// The reply to a command, as JSON of the type that the command names.
pub(crate) type NodeReply = Result<Value, NodeError>;

/// A reply with this value.
pub(crate) fn reply(value: impl Serialize) -> NodeReply {
    serde_json::to_value(value).map_err(NodeError::new)
}
