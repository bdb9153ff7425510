//! A runtime as a member of a cluster: nodes connect over QUIC, and their processes work together across
//! them.
//!
//! Most files are one capability of [`ClusterNode`]: its methods first, what they do to the node below.
//!
//! | File | Its one job |
//! |---|---|
//! | `node` | [`ClusterNode`]: start, membership, shutdown |
//! | `messages` | messages to processes of other nodes by name |
//! | `names`, `conflict` | global names, and what happens when two nodes register the same one |
//! | `confirmed`, `unique` | global names that a majority confirms, and cluster singletons |
//! | `spawn`, `remote_child` | processes on other nodes, also as children of a supervisor |
//! | `attach` | asks other nodes about themselves, and answers such queries |
//! | `reload` | replaces the identity or the ACL of a running node |
//! | `client` | [`ClusterClient`]: a program that uses the cluster and is no member |
//! | `discovery`, `events` | finds the first nodes to connect to; reports which come and go |
//! | `metrics` | counters and gauges for exporters |
//! | `error` | why these operations fail |
//! | `builder` | configures and starts a node |
//! | `trust` | who a node is, and which peers it accepts |
//! | `access` | what those peers may do, and the audit log |
//!
//! Inside a node:
//!
//! | File | Its one job |
//! |---|---|
//! | `core` | what the parts share: the engine behind its lock, and the queues in front of it |
//! | `driven` | the node as its network loop drives it |
//! | `host` | the node as its engine sees it |
//! | `remote` | the node as its runtime sees it: the way to processes of other nodes |
//! | `dialing` | connects to other nodes, on request or when a message is first sent |
//! | `outbox`, `peers` | the queue to one peer; the queues to all of them |
//! | `name_table` | global names as the node sees them, with a digest |
//! | `format` | the versions of the files that nodes and CAs store |
//! | `expiry` | warns before the node's certificate expires |
//! | `debounce` | tells when watched files have changed |
//! | `log_limit` | limits how fast strangers can fill the log |

// The hidden modules are public because programs of an earlier release name types by them.
mod access;
#[doc(hidden)]
pub mod attach;
#[doc(hidden)]
pub mod builder;
mod client;
#[doc(hidden)]
pub mod confirmed;
#[doc(hidden)]
pub mod conflict;
mod core;
mod debounce;
mod dialing;
#[doc(hidden)]
pub mod discovery;
mod driven;
#[doc(hidden)]
pub mod error;
#[doc(hidden)]
pub mod events;
mod expiry;
mod format;
mod host;
mod log_limit;
mod messages;
#[doc(hidden)]
pub mod metrics;
mod name_table;
mod names;
#[doc(hidden)]
pub mod node;
mod outbox;
mod peers;
mod reload;
mod remote;
mod remote_child;
#[doc(hidden)]
pub mod spawn;
mod trust;
mod unique;

pub use access::{
    Acl, AclFileError, AuditError, AuditLog, AuditSummary, DenialReason, ParseAclError, Principal,
    UnknownVerb, Verb, read_acl,
};
pub use attach::RemoteProcess;
pub use builder::ClusterNodeBuilder;
pub use client::{ClientError, ClusterClient};
pub use confirmed::{ConfirmName, ConfirmNameError, FencingToken, OnLoss, Quorum};
pub use conflict::{Keep, NameConflict, OnConflict, Resolver};
pub use discovery::{Discovery, DnsSeeds, Found, SeedFile, StaticSeeds};
pub use error::{BindError, ConnectError, ForgetError, RegisterGlobalError, SpawnError, UniqueChildError};
pub use events::{
    DisconnectReason, DownCause, EventsError, Evidence, NodeChange, NodeEvent, NodeEvents, ProbeResult,
};
pub use format::LaterFormat;
pub use node::{ClusterNode, ClusterView, ConnectionInfo, MemberInfo, MemberStatus, NodeStats, RemoteNode};
pub use regatta_proto::spawn::SpawnRefusal;
pub use regatta_proto::wire::features::{Feature, Features};
pub use spawn::{RemoteChild, SpawnRemote, Spawnable};
#[doc(hidden)]
pub use trust::NodeCredentials;
pub use trust::{
    ALPN, CertificateError, Identity, IdentityError, IdentitySummary, PeerCertificate, Role,
    SetIdentityError, TRUST_DOMAIN, TlsConfigs, TlsError, endpoint_config,
};
#[cfg(feature = "generate")]
pub use trust::{
    BACKDATE, CA_VALID_FOR, CaDirectory, CaDirectoryError, ClusterCa, DEFAULT_CLUSTER, IssueOptions,
    IssuedCertificate, NODE_VALID_FOR, RotationStep, SHARED_VALID_FOR,
};

#[doc(hidden)]
pub use crate::compat::cluster::*;
