//! The interface between the engine and the node that runs it.
//!
//! The node implements [`Host`]. The engine calls it synchronously, without a queue in between, while it is
//! mutably borrowed: a host must not run user code in these calls.

use std::collections::BTreeSet;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use thiserror::Error;

use crate::access::{Denial, Principal};
use crate::connection::budget::SendBudget;
use crate::connection::close::DisconnectReason;
use crate::id::{Name, NodeId, NodeName, Pid, Reference};
use crate::registry::{ConfirmError, FencingToken, Owner};
use crate::signal::{Delivery, Signal, TargetRef};
use crate::spawn::{ChildStart, SpawnRefusal, SpawnRequest};
use crate::wire::mark::Mark;
use crate::wire::query::{Query, QueryReply};

pub use crate::cluster::evidence::{DownCause, Evidence, ProbeResult};

/// Identifies one connection. A later connection to the same peer has another generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerConnectionId {
    /// The connection's slot in the engine, reused after the connection has ended.
    pub index: u32,
    /// Counts the connections of this engine; never reused.
    pub generation: u64,
}

/// The node that runs the engine.
pub trait Host {
    /// Delivers a signal to a local process. It was sent by a remote process, or the loss of a connection
    /// caused it. Only a request or reply can have a mark. The result matters only for messages.
    fn deliver(&mut self, from: Pid, to: TargetRef<'_>, signal: Signal, mark: Option<Mark>) -> Delivery;

    /// Handles an event.
    fn event(&mut self, event: Event);

    /// The wall clock, in milliseconds since 1970. It dates claims to names and tells when certificates expire.
    fn wall_ms(&self) -> u64;

    /// Whether a local process exists, and `matches` accepts its names.
    fn has_names(&self, serial: u64, matches: impl FnOnce(&BTreeSet<Name>) -> bool) -> bool;

    /// A number that changes whenever a live process loses a name.
    fn names_epoch(&self) -> u64;

    /// The factory of a local process, if `peer` has spawned it.
    fn factory_of(&self, serial: u64, peer: &Principal) -> Option<Name>;

    /// The live processes that `peer` has spawned here, plus its requests that have no reply yet.
    fn children(&self, peer: &Principal) -> usize;
}

/// Why a dial made no connection. Nothing that was meant for the connection has been sent.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ConnectError {
    /// The address is this node's own. No connection was made.
    #[error("{0} is this node's own address")]
    SelfDial(SocketAddr),
    /// The address cannot be dialled. No connection was made.
    #[error("cannot dial {addr}: {detail}")]
    Address {
        /// The address.
        addr: SocketAddr,
        /// What is wrong with it.
        detail: String,
    },
    /// One side does not trust the other's certificate. Both need certificates of the same CA, the same secret,
    /// or the same shared identity. No connection was made.
    #[error("no mutual trust: {0}")]
    NotTrusted(String),
    /// A node's name does not match its certificate, or is already taken. No connection was made.
    #[error("wrong identity: {0}")]
    Identity(String),
    /// The peer speaks another protocol or version, or belongs to another cluster. No connection was made.
    #[error("incompatible peer: {0}")]
    Incompatible(String),
    /// The peer refused the connection. No connection was made.
    #[error("the peer refused the connection: {0}")]
    Refused(String),
    /// The peer did not answer in time: it is down, unreachable, or not a node. No connection was made.
    #[error("no answer from {0} in time")]
    Timeout(SocketAddr),
    /// The connection was lost during the handshake. No connection was made.
    #[error("the connection was lost during the handshake: {0}")]
    Lost(String),
    /// This node was shut down. No connection was made.
    #[error("this node was shut down")]
    Shutdown,
}

impl ConnectError {
    /// What an operator can do about it. `None` if the error says so itself, or time may help.
    #[must_use]
    pub const fn remedy(&self) -> Option<&'static str> {
        match self {
            Self::NotTrusted(_) => Some(
                "nodes of one cluster need certificates of the same CA, the same secret, or the same shared identity; check \
                 that certificates are not expired or revoked, and both clocks; change nothing if the peer is of another \
                 cluster",
            ),
            Self::Identity(_) => Some(
                "each running node needs a name of its own, the one in its certificate; if this node was started \
                 twice, stop one of the two",
            ),
            Self::Incompatible(_) => Some(
                "if both nodes are of one cluster, run the same version on them, and use the same cluster name",
            ),
            Self::Address { .. } => {
                Some("give, or let the other node advertise, an address that this node can send to")
            }
            _ => None,
        }
    }
}

/// Why a call ended without a reply.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum CallError {
    /// There is no connection to the node. The request was not sent.
    #[error("no connection to the node; the request was not sent")]
    NotSent,
    /// The connection was lost before the reply. The request may have been carried out.
    #[error("the connection was lost; the request may have been carried out")]
    ConnectionLost,
    /// The deadline passed. The request may have been carried out, or may still be.
    #[error("no reply before the deadline; the request may have been carried out")]
    Timeout,
    /// The peer does not support this request. Nothing was carried out.
    #[error("the peer refused: {0}")]
    Refused(String),
    /// Too many calls are waiting for a reply ([`calls_max`](crate::limits::Limits::calls_max)). The request
    /// was not sent.
    #[error("too many calls are waiting for a reply; the request was not sent")]
    TooMany,
}

/// The result of a call.
#[derive(Debug, Clone, PartialEq)]
pub enum CallOutcome {
    /// Of a remote spawn: the child, or why none was started.
    Spawned(Result<Pid, SpawnRefusal>),
    /// Of a query: the reply.
    Queried(QueryReply),
    /// Of a message with acknowledgement: what happened to the message.
    Delivery(Delivery),
}

/// A change in another node's state, as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum NodeChange {
    /// A new connection to the node is up. Nothing carries over from an earlier one.
    Up,
    /// The node has been silent for too long. Other nodes are asked about it.
    Suspect,
    /// A suspected node was heard again. The connection was kept.
    Trusted,
    /// The connection was lost, but the node may be alive. Links, monitors and calls across the connection
    /// have ended; the node's global names stay. The node is dialled again.
    Unreachable {
        /// Members that report a connection to the node. Empty if the node itself closed the connection,
        /// which proves that it was alive.
        seen_by: Vec<NodeName>,
    },
    /// No member on this side of the network reaches the node. Its global names are free. It is dialled until
    /// it is connected again or forgotten.
    Down {
        /// Why the node is considered down.
        evidence: Box<Evidence>,
    },
    /// The node shut down in an orderly way. This incarnation will not return.
    Left,
}

impl fmt::Display for NodeChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Up => f.write_str("up"),
            Self::Suspect => f.write_str("suspect"),
            Self::Trusted => f.write_str("trusted again"),
            Self::Unreachable { seen_by } if seen_by.is_empty() => f.write_str("unreachable"),
            Self::Unreachable { seen_by } => {
                let names: Vec<&str> = seen_by.iter().map(NodeName::as_str).collect();
                write!(f, "unreachable, seen by {}", names.join(", "))
            }
            Self::Down { evidence } => write!(f, "down: {evidence}"),
            Self::Left => f.write_str("left"),
        }
    }
}

/// An event of the engine.
#[derive(Debug)]
pub enum Event {
    /// A dial ended.
    DialEnded {
        /// The token that the dial was started with.
        token: u64,
        /// The peer, or why there is no connection.
        result: Result<NodeId, ConnectError>,
    },
    /// A connection is up.
    Connected {
        /// The peer.
        peer: NodeId,
        /// The connection.
        connection: PeerConnectionId,
        /// Whether this node dialled.
        dialed: bool,
        /// Counts the bytes that are queued for it.
        budget: Arc<SendBudget>,
        /// The largest message that the peer accepts, in bytes.
        message_bytes_max: usize,
    },
    /// A connection ended. Links, monitors and calls across it have been ended.
    Disconnected {
        /// The peer.
        peer: NodeId,
        /// The connection.
        connection: PeerConnectionId,
        /// Why it ended.
        cause: DisconnectReason,
    },
    /// Another node changed its state.
    NodeChanged {
        /// The node, with the incarnation that is meant.
        node: NodeId,
        /// The change.
        change: NodeChange,
    },
    /// The agreed view of the cluster may have changed: its members, or the pairs of them that are not
    /// connected.
    ViewChanged,
    /// A peer has sent all its members and names, so [`Engine::awaited`](crate::engine::Engine::awaited) has changed.
    Introduced,
    /// A dial made no connection: one of the host, which [`DialEnded`](Self::DialEnded) reports as well, or one
    /// to a member.
    DialFailed {
        /// The address.
        addr: SocketAddr,
        /// Why there is no connection.
        error: ConnectError,
    },
    /// A member that [`Engine::connect_member`](crate::engine::Engine::connect_member) was asked for could
    /// not be reached.
    MemberDialFailed {
        /// The node.
        node: NodeName,
    },
    /// An incoming connection was rejected during its handshake, by this node or by the peer.
    PeerRejected {
        /// The peer's address.
        addr: SocketAddr,
        /// The kind of cause, as the audit log names it.
        reason: &'static str,
        /// Why it was rejected, by either end.
        detail: String,
        /// What an operator can do about it.
        remedy: Option<&'static str>,
    },
    /// A request of a peer was refused, for lack of a right or because of a limit.
    Denied(Denial),
    /// The sender of a denied signal waits for this answer. Queue it with
    /// [`Outgoing::signal`](crate::connection::outgoing::Outgoing::signal).
    SignalDenied {
        /// Serial of the local process that the signal was for; 0 if it was sent to a name.
        target: u64,
        /// The process that sent it.
        sender: Pid,
        /// The answer.
        answer: Signal,
    },
    /// A connection whose queue was full accepts messages again.
    Writable {
        /// The connection.
        connection: PeerConnectionId,
    },
    /// A global name has a new owner, or none.
    NameOwner {
        /// The name.
        name: Name,
        /// The owner; `None` if the name is free.
        owner: Option<Owner>,
    },
    /// A process of another node joined or left a group.
    GroupMember {
        /// The group.
        group: Name,
        /// The process.
        pid: Pid,
        /// How many times it is a member now.
        count: u32,
    },
    /// A local process lost its global name to a better claim. Its claim has been withdrawn.
    NameLost {
        /// The name.
        name: Name,
        /// Serial of the local process.
        serial: u64,
        /// The new owner.
        winner: Owner,
    },
    /// An attempt to have a name confirmed ended.
    ConfirmEnded {
        /// The number that the attempt was started with.
        call: u64,
        /// The fencing token, or why the name was not confirmed.
        result: Result<FencingToken, ConfirmError>,
    },
    /// A majority no longer confirms a name of a local process. Its claim has been withdrawn.
    ConfirmationLost {
        /// The name.
        name: Name,
        /// Serial of the local process.
        serial: u64,
        /// The token under which it was confirmed.
        token: FencingToken,
    },
    /// A peer asks for a process from a factory. Reply with
    /// [`Outgoing::spawn_reply`](crate::connection::outgoing::Outgoing::spawn_reply).
    SpawnRequested {
        /// The connection to reply on.
        connection: PeerConnectionId,
        /// The process that asks.
        caller: Pid,
        /// The request.
        request: SpawnRequest,
        /// Set if the caller waits until the child has started.
        start: Option<ChildStart>,
        /// The peer, if it may spawn. Otherwise the refusal to reply with.
        admitted: Result<Principal, SpawnRefusal>,
    },
    /// A message arrived whose sender wants an acknowledgement. Reply with
    /// [`Outgoing::ack`](crate::connection::outgoing::Outgoing::ack).
    AckRequested {
        /// The connection to reply on.
        connection: PeerConnectionId,
        /// The sender's number for the message.
        call: u64,
        /// What happened to the message.
        delivery: Delivery,
    },
    /// A peer sent a query. Reply with [`Engine::reply`](crate::engine::Engine::reply).
    QueryReceived {
        /// The connection to reply on.
        connection: PeerConnectionId,
        /// The stream to reply on.
        stream: u64,
        /// The query.
        query: Query,
        /// Who asks.
        peer: Principal,
        /// The serial number of its certificate.
        serial: Arc<str>,
    },
    /// A call of this node ended.
    CallEnded {
        /// The number that the call was started with.
        call: u64,
        /// The result, or why there is none.
        result: Result<CallOutcome, CallError>,
    },
    /// A remote spawn started a child after its call had ended. The child is linked to the caller or
    /// monitored by it, as requested, but the caller does not know the child.
    LateSpawn {
        /// Serial of the calling process.
        caller: u64,
        /// The child.
        child: Pid,
        /// Whether the child is linked to the caller.
        link: bool,
        /// The caller's monitor on the child.
        monitor: Option<Reference>,
    },
    /// The connection to a remote process that monitored a local one was lost. The monitor is gone.
    WatcherLost {
        /// Serial of the local process.
        target: u64,
        /// The process that monitored it.
        watcher: Pid,
        /// The monitor.
        reference: Reference,
    },
}
