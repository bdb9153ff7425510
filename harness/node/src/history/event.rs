//! What happens in a run, as data.

use regatta::Pid;
use serde::{Deserialize, Serialize};

/// The kinds of [recorded](EventKind::Recorded) events whose value is the name of a state.
pub const STATE_ENTERED: &str = "state entered";
/// The kind of the event with which a node leaves a state.
pub const STATE_LEFT: &str = "state left";
/// The kind of the recorded event whose value says how a service or a program has failed.
pub const SERVICE_FAILED: &str = "error of a service";

/// Something that happened.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// When, in nanoseconds since the run's start.
    pub at_ns: u64,
    /// What.
    pub kind: EventKind,
}

/// What happened.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum EventKind {
    /// A step started.
    StepStarted {
        /// Its index in the scenario.
        step: usize,
    },
    /// A step ended.
    StepEnded {
        /// Its index in the scenario.
        step: usize,
        /// Its outcome.
        outcome: String,
    },
    /// A fault started.
    FaultStarted {
        /// Its number in this run.
        key: u32,
        /// Its id, or else its kind.
        name: String,
        /// The nodes that it affects; empty for all.
        nodes: Vec<String>,
    },
    /// A fault ended.
    FaultEnded {
        /// Its number in this run.
        key: u32,
    },
    /// A load started with its warm-up.
    LoadStarted {
        /// Its index in the scenario.
        load: usize,
    },
    /// A load ended.
    LoadEnded {
        /// Its index in the scenario.
        load: usize,
    },
    /// A server refused a connection, so a load asked another one. Each sender records only the first such refusal.
    LoadRefused {
        /// The id of the load.
        load: String,
        /// The server, as a report names it.
        server: String,
    },
    /// A node started or ended.
    Node {
        /// The node.
        node: String,
        /// Whether it runs now.
        runs: bool,
    },
    /// A node gained or lost a connection.
    Connection {
        /// The node.
        node: String,
        /// Its peer.
        peer: String,
        /// Whether there is a connection now.
        up: bool,
    },
    /// A node learned of another owner of a global name.
    Name {
        /// The node.
        node: String,
        /// The name.
        name: String,
        /// The owner's node; `None` if the name is free.
        owner: Option<String>,
    },
    /// A process sent a message.
    Sent(MessageEvent),
    /// A process received a message.
    Received(MessageEvent),
    /// A process was notified of another's end, or of a conflict over a name.
    Notified {
        /// The notified process.
        watcher: Pid,
        /// The process that ended.
        process: Pid,
        /// `monitor`, `link` or `name`.
        kind: String,
        /// The exit reason.
        reason: String,
        /// The monitor, if it was one. Each fires once.
        monitor: Option<u64>,
    },
    /// A process ended abnormally.
    Exited {
        /// Its node.
        node: String,
        /// The process.
        process: Pid,
        /// Its label; without one, a name or the type of its body.
        label: String,
        /// The panic message or the exit reason.
        reason: String,
    },
    /// A task of tokio panicked that is no process.
    TaskPanicked {
        /// Its node, if that is known.
        node: Option<String>,
        /// The file and the line.
        place: String,
        /// The panic message.
        message: String,
    },
    /// A process started to monitor another, at the harness's request.
    Monitored {
        /// The monitoring process.
        watcher: Pid,
        /// The monitored process.
        process: Pid,
        /// The monitor.
        monitor: u64,
    },
    /// A client started an operation on a register.
    Invoked {
        /// The client.
        client: Pid,
        /// The operation's number, counted by the client.
        number: u64,
        /// The operation.
        operation: RegisterOperation,
    },
    /// A client got the response to its operation. An operation without a response may have taken effect.
    Responded {
        /// The client.
        client: Pid,
        /// The operation's number.
        number: u64,
        /// The value that was read; `None` for a write.
        value: Option<u64>,
    },
    /// A behaviour recorded an event of its own, with [`Setup::record`](crate::behaviour::Setup::record).
    Recorded {
        /// Its node.
        node: String,
        /// The label of its process.
        label: String,
        /// What kind of event it is, in the behaviour's words.
        kind: String,
        /// The event.
        value: serde_json::Value,
    },
    /// An expectation was met or violated.
    Expectation {
        /// Its id.
        id: String,
        /// Whether it was met.
        met: bool,
    },
}

/// An operation on a register.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RegisterOperation {
    /// Read the value.
    Read,
    /// Write this value.
    Write(u64),
}

/// A message when it was sent or received.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageEvent {
    /// The sender.
    pub from: Pid,
    /// The receiver.
    pub to: Pid,
    /// `data`, `request` or `reply`.
    pub kind: String,
    /// The sequence number of `data`, or the number of a request and its reply.
    pub number: u64,
    /// The size, header included.
    pub bytes: u64,
}
