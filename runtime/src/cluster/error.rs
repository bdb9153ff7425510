//! The errors of a node's operations: one enum per operation.

use std::io;
use std::net::SocketAddr;

use regatta_proto::host::CallError;
use regatta_proto::id::{ParseIdError, Pid};
use regatta_proto::reason::ExitReason;
use regatta_proto::spawn::SpawnRefusal;
use thiserror::Error;

pub use regatta_proto::host::ConnectError;

use super::access::AclFileError;
use super::trust::CertificateError;
use crate::actor::SendError;
use crate::server::CodecError;

/// Why a node was not started.
#[derive(Error)]
#[non_exhaustive]
pub enum BindError {
    /// The text is not a valid node name. The node was not started.
    #[error(transparent)]
    Name(#[from] ParseIdError),
    /// The identity was issued to another name. Use that name, or issue an identity for this one. The node was not
    /// started.
    #[error("the identity was issued to \"{issued}\" and cannot be used by \"{name}\"")]
    Identity {
        /// The requested name.
        name: String,
        /// The name in the certificate.
        issued: String,
    },
    /// The identity is an operator's, which only a [`ClusterClient`](crate::ClusterClient) can use. The node was not
    /// started.
    #[error("\"{name}\" needs a certificate with the role node; {issued} can only connect as a client")]
    Role {
        /// The requested name.
        name: String,
        /// The SPIFFE ID in the certificate.
        issued: String,
    },
    /// The node's certificate has expired or is revoked, or its CA is not among the node's roots. The node was not
    /// started.
    #[error("{0}; start the node with a valid certificate")]
    Certificate(#[from] CertificateError),
    /// The node has the development identity, and other hosts can reach its address. The node was not started.
    #[error(
        "other hosts can reach {addr}, and the node has the development identity; bind a loopback address, give the node \
         its own identity, or allow this with `development(true)` on its builder"
    )]
    DevelopmentIdentity {
        /// The address.
        addr: SocketAddr,
    },
    /// The file of the ACL cannot be used. The node was not started.
    #[error(transparent)]
    Acl(#[from] AclFileError),
    /// TLS cannot use the identity. The node was not started.
    #[error("the identity cannot be used: {0}")]
    Tls(String),
    /// The runtime already belongs to another node. The node was not started.
    #[error("the runtime already belongs to another node; each node needs its own")]
    RuntimeInUse,
    /// The address cannot be bound. The node was not started.
    #[error("cannot bind {addr}: {source}")]
    Address {
        /// The address.
        addr: SocketAddr,
        /// The operating system's error.
        source: io::Error,
    },
    /// The system cannot start a thread for the network. The node can do without:
    /// [`fallback_driver(false)`](crate::cluster::ClusterNodeBuilder::fallback_driver) and no
    /// [`spin`](crate::cluster::ClusterNodeBuilder::spin). The node was not started.
    #[error("cannot start a thread for the network: {0}")]
    Thread(#[source] io::Error),
    /// Other nodes cannot dial a wildcard address. Set one that they can with
    /// [`advertise`](crate::cluster::ClusterNodeBuilder::advertise), or leave the full mesh with
    /// [`connect_all(false)`](crate::cluster::ClusterNodeBuilder::connect_all). The node was not started.
    #[error("other nodes cannot dial {addr}; set a reachable address with `advertise`")]
    Advertised {
        /// The wildcard address.
        addr: SocketAddr,
    },
    /// [`Limits::message_bytes_max`](crate::Limits::message_bytes_max) is too high. Send larger data in
    /// pieces. The node was not started.
    #[error("a message limit of {asked} bytes is above the maximum of {max} bytes")]
    MessageBytes {
        /// The requested limit.
        asked: usize,
        /// The highest possible limit.
        max: usize,
    },
    /// The call was not made inside a tokio runtime. The node was not started.
    #[error("a node must be started inside a tokio runtime with I/O and time enabled")]
    NoTokio,
    /// A node with a [roster](crate::cluster::ClusterNodeBuilder::roster) is hidden, or does not connect to all
    /// members. The node was not started.
    #[error(
        "a node with a roster must connect to all members; do not set `hidden`, or `connect_all` to false"
    )]
    PartialMember,
}

/// Why a global name was not registered.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RegisterGlobalError {
    /// Another process holds the name. Nothing was registered.
    #[error("the name is taken by a process of \"{node}\"")]
    Taken {
        /// The node of that process.
        node: String,
    },
    /// The process has ended, or is not on this node. Nothing was registered.
    #[error("no such process on this node")]
    NoProc,
    /// This node already has as many global names and group memberships as other nodes accept from one node. Nothing
    /// was registered.
    #[error(
        "this node already has {max} global names and group memberships, the most that other nodes accept \
        (Limits::names_per_peer_max, which should be the same on all nodes)"
    )]
    TooMany {
        /// The limit, [`Limits::names_per_peer_max`](crate::Limits::names_per_peer_max).
        max: usize,
    },
    /// The text is no process name. Nothing was registered.
    #[error(transparent)]
    BadName(#[from] ParseIdError),
}

/// Why a node was not forgotten.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ForgetError {
    /// The node is running: it is connected to this node, or to one that this node hears.
    #[error("node \"{node}\" is still connected; shut it down first")]
    Connected {
        /// The node.
        node: String,
    },
    /// This node does not know the node.
    #[error("this node does not know a node \"{node}\"")]
    Unknown {
        /// The node.
        node: String,
    },
}

/// Why [`start_on`](crate::ClusterNode::start_on) or [`spawn_remote`](crate::ClusterNode::spawn_remote) did not return a process.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SpawnError {
    /// The request was not sent.
    #[error("the request was not sent: {0}")]
    NotSent(#[from] SendError),
    /// [`Limits::calls_max`](crate::Limits::calls_max) calls are pending. The request was not sent.
    #[error("too many calls to other nodes are pending")]
    TooManyCalls,
    /// The node refused, and the process does not run. Further processes that the factory has spawned may.
    #[error("the node refused: {0}")]
    Refused(#[from] SpawnRefusal),
    /// The arguments of a start cannot be encoded. The request was not sent.
    #[error("the arguments cannot be encoded: {0}")]
    Encode(CodecError),
    /// A live process has the name of the start. The server has ended without running `init`.
    #[error("the name is taken by {by}")]
    Taken {
        /// The process that has the name.
        by: Pid,
    },
    /// `init` returned this reason or panicked, or the server was ended before `init` returned. The server has ended.
    #[error("the server did not start: {0}")]
    Init(ExitReason),
    /// The node's reply was not one to a spawn. A process may have been started.
    #[error("the node's reply was not understood; a process may have been started")]
    BadReply,
    /// The connection was lost before the reply arrived. A process may have been started.
    #[error("the connection to the node was lost; a process may have been started")]
    ConnectionLost,
    /// No reply arrived in time. A process may have been started, or may still start.
    #[error("no reply in time; a process may have been started")]
    Timeout,
}

impl SpawnError {
    /// Whether a process may have been started, now or later.
    #[must_use]
    pub const fn may_have_happened(&self) -> bool {
        match self {
            Self::NotSent(_)
            | Self::TooManyCalls
            | Self::Refused(_)
            | Self::Encode(_)
            | Self::Taken { .. }
            | Self::Init(_) => false,
            Self::BadReply | Self::ConnectionLost | Self::Timeout => true,
        }
    }
}

impl From<CallError> for SpawnError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::NotSent => Self::NotSent(SendError::NoConnection),
            CallError::TooMany => Self::TooManyCalls,
            CallError::Refused(_) => Self::BadReply,
            CallError::ConnectionLost => Self::ConnectionLost,
            CallError::Timeout => Self::Timeout,
        }
    }
}

/// Why a node has not become a candidate for a unique process.
#[derive(Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum UniqueError {
    /// The text is not a valid process name.
    #[error(transparent)]
    Name(#[from] ParseIdError),
    /// The node does not [know the size of its cluster](crate::ClusterNode::knows_cluster_size).
    #[error("{UNKNOWN_SIZE}")]
    UnknownSize,
}

pub(super) const UNKNOWN_SIZE: &str = "the node does not know the size of its cluster, so each node could confirm the name alone; \
    set `expect_nodes` to the number of nodes, or give them a roster";
