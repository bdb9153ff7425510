//! A runtime as a member of a cluster: nodes connect over QUIC, and their processes work together across
//! them.
//!
//! Start a [`ClusterNode`] and connect it to any member. Sends, calls, links and monitors then work across nodes.
//!
//! ```
//! use regatta::{ClusterNode, Identity, Runtime};
//!
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let identity = Identity::generate()?; // shared by all nodes, for development
//! let london = ClusterNode::bind("london", Runtime::new(), "127.0.0.1:0".parse()?, &identity)?;
//! let tokyo = ClusterNode::bind("tokyo", Runtime::new(), "127.0.0.1:0".parse()?, &identity)?;
//! tokyo.connect(london.local_addr()?).await?;
//! # Ok(()) }
//! ```
//!
//! | To | See |
//! |---|---|
//! | configure a node in code, or from a file and variables | [`ClusterNodeBuilder`], [`NodeSettings`] |
//! | call a server from any node | [`Runtime::start_global`](crate::Runtime::start_global) |
//! | run one server in the whole cluster | [`ClusterNode::run_unique_server`] |
//! | let nodes come and go under any name, with a database | [`Roster`] |
//! | start a server on another node | [`ClusterNode::start_on`] |
//! | decide who may connect, and what peers may do | [`Identity`], [`Acl`] |
//! | use a cluster without being a member | [`ClusterClient`] |
//!
//! [`ClusterClient`]: crate::ClusterClient
//! [`ClusterNode`]: crate::ClusterNode
//! [`ClusterNode::run_unique_server`]: crate::ClusterNode::run_unique_server
//! [`ClusterNode::start_on`]: crate::ClusterNode::start_on
//! [`Identity`]: crate::Identity
//! [`NodeSettings`]: crate::NodeSettings

// No row uses a row above it, except that `core::blocked` adds a hook for simulations to `ClusterNode`.
//
// | File or folder | Its one job |
// |---|---|
// | `settings` | `NodeSettings`: a node from a file and from variables |
// | `http` | probes and metrics on an HTTP port |
// | `client` | `ClusterClient`: a program that uses the cluster and is no member |
// | `start`, `builder`, `work` | starts a node; configures it; hands the engine's work to the capabilities |
// | `metrics` | counters and gauges for exporters |
// | `attach` | asks other nodes about themselves, and answers such queries |
// | `roster` | members and confirmed names in a database |
// | `life` | discovery, readiness, leaving; new identities and ACLs |
// | `spawn` | processes on other nodes, also as children of a supervisor |
// | `names` | global names, conflicts, confirmed names, cluster singletons |
// | `messages` | messages to processes of other nodes by name |
// | `node` | `ClusterNode`: connections, members, shutdown |
// | `core` | the engine behind its lock, between the runtime and the network loop |
// | `state`, `events`, `error` | what `core` holds; which nodes come and go; why operations fail |
// | `access` | what peers may do, and the audit log |
// | `trust` | who a node is, and which peers it accepts |
// | `format`, `debounce` | the versions of stored files; when watched files have changed |

mod access;
mod attach;
mod builder;
pub(crate) mod client;
mod core;
mod debounce;
mod error;
mod events;
mod format;
#[cfg(feature = "http")]
mod http;
mod life;
mod messages;
mod metrics;
mod names;
pub(crate) mod node;
mod roster;
pub(crate) mod settings;
pub(crate) mod spawn;
mod start;
mod state;
pub(crate) mod trust;
mod work;

pub use access::{
    Acl, AclFileError, AuditError, AuditLog, AuditSummary, DenialReason, ParseAclError, Principal, Right,
    UnknownVerb, Verb, read_acl,
};
pub use attach::RemoteProcess;
pub use builder::ClusterNodeBuilder;
pub use client::ClientError;
pub use error::{BindError, ConnectError, ForgetError, RegisterGlobalError, SpawnError, UniqueError};
pub use events::{
    DisconnectReason, DownCause, EventsError, Evidence, NodeChange, NodeEvent, NodeEvents, ProbeResult,
};
pub use format::LaterFormat;
pub use life::discovery::{Discovery, DnsSeeds, Found, SeedFile, StaticSeeds};
pub use life::leave::{ApplicationFailed, LeaveReport};
pub use life::readiness::{NotReady, Readiness};
pub use names::confirmed::{ConfirmName, ConfirmNameError, FencingToken, Quorum};
pub use node::{ClusterView, ConnectionInfo, MemberInfo, MemberStatus, NodeStats};
pub use regatta_proto::spawn::SpawnRefusal;
pub use roster::{Roster, RosterFuture, RosterRow, RosterSummary, RosterWrite};
pub use settings::{SettingsError, StartNodeError};
pub use spawn::{Factory, RemoteChild, Spawnable};
pub use state::reporters::{Blocked, Report, Reporter};
#[doc(hidden)]
pub use trust::{ALPN, NodeCredentials, TlsConfigs, TlsError, endpoint_config};
#[cfg(feature = "generate")]
pub use trust::{
    CA_VALID_FOR, CaDirectory, CaDirectoryError, DEFAULT_CLUSTER, IssueOptions, IssuedCertificate,
    NODE_VALID_FOR, RotationStep, SHARED_VALID_FOR,
};
pub use trust::{
    CertificateError, ClusterSecret, IdentityError, IdentitySummary, ParseIssuerError, PeerCertificate, Role,
    SecretError, SetIdentityError,
};
