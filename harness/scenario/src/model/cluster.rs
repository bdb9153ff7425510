//! What the cluster consists of: nodes, their credentials, and processes.

use std::sync::Arc;
use std::time::Duration;

use regatta_proto::access::Acl;
use regatta_proto::limits::Limits;
use regatta_proto::route::TcpMode;
use regatta_types::words;
use serde::{Deserialize, Serialize};

use super::program::Program;

/// How a node proves who it is.
#[derive(Debug, Clone, PartialEq)]
pub enum Trust {
    /// A certificate, from an authority made for the run.
    Issued {
        /// The authority's name; nodes trust only their own authority.
        ca: String,
        /// How long the certificate is valid from its issue; the runtime's default if absent.
        valid_for: Option<Duration>,
        /// The name that the node announces, if it is not the one in its certificate.
        claims: Option<String>,
    },
    /// A self-signed key, shared by all nodes with this text.
    Shared(String),
}

/// One node of the cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct Node {
    /// Its name, unique in the scenario.
    pub name: String,
    /// The name in its table: `n` for `n1` … `n5`, otherwise the name itself.
    pub group: String,
    /// Further host names, under which programs find it.
    pub aliases: Vec<String>,
    /// Its entry of [`Scenario::trust`](crate::Scenario::trust).
    pub trust: String,
    /// What its peers may do on it; everything if absent.
    pub acl: Option<Acl>,
    /// When it starts.
    pub start: StartMode,
    /// The build that it runs until an `upgrade` step gives it the other one.
    pub build: Build,
    /// Whether it belongs to the cluster. If not, it dials no node and no node dials it.
    pub cluster: bool,
    /// Whether the threads that its code starts take turns in `sim`. Otherwise they run beside the simulation.
    pub threads: bool,
    /// The nodes that it dials when it starts.
    pub connect: Connect,
    /// Whether its threads stay on one core, where time is real. The core is chosen by its place among the nodes.
    ///
    /// The kernel's placement of threads causes most of the difference between two identical runs.
    pub pin: bool,
    /// How long its I/O loop spins before it sleeps, where time is real; the runtime's default if absent.
    pub spin: Option<Duration>,
    /// Whether it connects to every member that it learns of.
    ///
    /// If not, it dials a member at the first message, call or spawn. A link or a monitor causes no dial.
    pub connect_all: bool,
    /// Whether it is a hidden node.
    pub hidden: bool,
    /// Whether it uses TCP besides UDP.
    pub tcp: Tcp,
    /// How many voting nodes it expects the cluster to have; not known if absent.
    pub expect_nodes: Option<u64>,
    /// Whether it finds the other nodes in the suite's roster, which also decides on its confirmed names.
    pub roster: bool,
    /// Its limits, where they are not the runtime's.
    pub limits: NodeLimits,
}

words! {
    /// Whether a node uses TCP besides UDP.
    pub enum Tcp {
        /// Only UDP.
        Off = "off",
        /// TCP when UDP gets no answer.
        Fallback = "fallback",
        /// UDP when TCP gets no answer.
        Prefer = "prefer",
    }
}

impl From<Tcp> for TcpMode {
    fn from(tcp: Tcp) -> Self {
        match tcp {
            Tcp::Off => Self::Off,
            Tcp::Fallback => Self::Fallback,
            Tcp::Prefer => Self::Prefer,
        }
    }
}

/// The limits that a file can set for a node. Each replaces the one of [`Limits`] with its name.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeLimits {
    /// The largest body of a message.
    pub message_bytes_max: Option<u64>,
    /// Above this queue of a connection, senders wait. They continue below a quarter of it.
    pub queue_bytes_high: Option<u64>,
    /// The receive window of a stream. The windows of a connection are eight times as large.
    pub stream_window_bytes: Option<u64>,
    /// How long a confirmed name is valid without renewal.
    pub lease: Option<Duration>,
}

impl NodeLimits {
    /// The runtime's limits with these changes.
    #[must_use]
    pub fn applied(self) -> Limits {
        let mut limits = Limits::default();
        if let Some(bytes) = self.message_bytes_max {
            limits.message_bytes_max = bytes as usize;
        }
        if let Some(bytes) = self.queue_bytes_high {
            limits.queue_bytes_high = bytes as usize;
            limits.queue_bytes_low = bytes as usize / 4;
        }
        if let Some(bytes) = self.stream_window_bytes {
            limits.stream_window_bytes = bytes as u32;
            limits.connection_window_bytes = 8 * bytes as u32;
            limits.send_window_bytes = 8 * bytes;
        }
        limits.lease = self.lease.unwrap_or(limits.lease);
        limits
    }
}

/// The nodes that a node dials when it starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Connect {
    /// The nodes that were started before it, in turn until one accepts.
    First,
    /// These, in this order.
    To(Vec<String>),
}

/// A process that starts with its node.
#[derive(Debug, Clone, PartialEq)]
pub struct Process {
    /// What steps, loads and reports call it; unique in the scenario.
    pub label: String,
    /// Its node.
    pub on: String,
    /// What it does: a [built-in behaviour](crate::behaviours), or one that the user's crate registered.
    pub behaviour: String,
    /// Its name on its node.
    pub name: Option<String>,
    /// Its name in the cluster.
    pub global: Option<String>,
    /// The group that it joins.
    pub group: Option<String>,
    /// The limit of its mailbox; the runtime's if absent.
    pub mailbox: Option<Mailbox>,
    /// The arguments of its behaviour.
    pub args: Option<serde_json::Value>,
    /// The program that it is. Its behaviour is then [`PROGRAM_BEHAVIOUR`](super::PROGRAM_BEHAVIOUR).
    pub program: Option<Arc<Program>>,
}

/// The limit of a mailbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mailbox {
    /// How many messages it holds.
    pub messages: u64,
    /// What happens to a message above that.
    pub overflow: Overflow,
}

words! {
    /// What happens to a message for a full mailbox: the policies of `regatta::actor::OverflowPolicy`.
    pub enum Overflow {
        /// It is refused.
        Reject = "reject",
        /// It is dropped.
        DropNewest = "drop-newest",
        /// The oldest ones are dropped.
        DropOldest = "drop-oldest",
        /// The receiver ends.
        ExitReceiver = "exit-receiver",
    }
}

words! {
    /// When a node starts.
    pub enum StartMode {
        /// Before the first step.
        Auto = "auto",
        /// By a `start` step.
        Manual = "manual",
    }
}

words! {
    /// Which build of the suite a node runs.
    #[derive(Serialize, Deserialize)]
    pub enum Build {
        /// The one that runs the scenario.
        Current = "current",
        /// The one that `--previous` names. In a run without one, it is the current build too.
        Previous = "previous",
    }
}
