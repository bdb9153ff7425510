//! Processes, links, monitors and clusters in the style of Erlang's BEAM, over QUIC with mutual TLS.
//!
//! # Processes
//!
//! A [`Runtime`] runs processes on tokio. A process is an async body with a [`Pid`] and a mailbox. A panic ends
//! only that process, and those that link to it or monitor it learn why.
//!
//! ```
//! use regatta::{ExitReason, Runtime};
//!
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let runtime = Runtime::new();
//! let worker = runtime.spawn(|mut ctx| async move {
//!     let message = ctx.recv().await.message();
//!     assert_eq!(message.as_deref(), Some(&b"hello"[..]));
//! });
//!
//! runtime.send(worker.pid(), "hello").await?;
//! assert_eq!(worker.join().await, ExitReason::Normal);
//! # Ok(()) }
//! ```
//!
//! # A supervised server, called from another node
//!
//! A [`Server`] is a process with typed calls and casts. A [`Supervisor`](supervisor::Supervisor) restarts it when
//! it fails. A [`ClusterNode`] makes a runtime a member of a cluster: sends, calls, links and monitors then work
//! the same across nodes.
//!
//! ```
//! use regatta::server::ServerOptions;
//! use regatta::supervisor::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
//! use regatta::{ClusterNode, Context, ExitReason, Identity, Next, ReplyTo, Runtime, Server, ServerRef};
//!
//! struct Counter(u64);
//!
//! impl Server for Counter {
//!     type Args = u64;
//!     type Call = u64;
//!     type Reply = u64;
//!     type Cast = ();
//!
//!     async fn init(start: u64, _: &mut Context) -> Result<Self, ExitReason> {
//!         Ok(Self(start))
//!     }
//!
//!     async fn call(&mut self, more: u64, caller: ReplyTo<Self>, _: &mut Context) -> Next {
//!         self.0 += more;
//!         caller.reply(self.0);
//!         Next::Continue
//!     }
//! }
//!
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // For development, all nodes share one identity. `regatta ca` issues one to each node.
//! let identity = Identity::generate()?;
//! let london = ClusterNode::bind("london", Runtime::new(), "127.0.0.1:0".parse()?, &identity)?;
//! let tokyo = ClusterNode::bind("tokyo", Runtime::new(), "127.0.0.1:0".parse()?, &identity)?;
//! tokyo.connect(london.local_addr()?).await?;
//!
//! let child = ChildSpec::server::<Counter>("counter", ServerOptions::named("counter"), || 40);
//! london.runtime().start::<Supervisor>(SupervisorSpec::new(Strategy::OneForOne).child(child)).await?;
//!
//! // A reference by name stays valid when the server is restarted.
//! let counter = ServerRef::<Counter>::on("london", "counter")?;
//! assert_eq!(tokyo.runtime().call(&counter, 2).await?, 42);
//! # Ok(()) }
//! ```
//!
//! A call across nodes can fail after the server has acted on it. [`CallError::may_have_happened`] tells whether
//! it is safe to try again.
//!
//! # Modules
//!
//! | To | See |
//! |---|---|
//! | send, receive, link, monitor; names, groups and timers | [`actor`], [`Context`] |
//! | write typed servers, and restart them | [`server`], [`supervisor`] |
//! | publish typed events to all nodes | [`topic`] |
//! | address millions of durable things by key | the crate `regatta-entities` |
//! | form a cluster; global names, remote spawn, certificates, access rights | [`cluster`] |
//! | start a node from a file and from variables | [`NodeSettings`] |
//! | use a cluster without being a member | [`ClusterClient`] |
//! | inspect, trace and operate running nodes | [`attach`] |
//! | follow a request through all nodes with `tracing` | [`telemetry`] |
//! | tell the test harness what must hold, and where to inject faults | [`always!`], [`sometimes!`], [`fault_point!`] |
//! | replace the socket or the clock | [`net`], [`Clock`] |
//!
//! In the repository, `docs/MESSAGES.md` and `docs/CLUSTER.md` state what a program may rely on. The crate
//! `regatta-harness` tests a service under partitions and crashes.
//!
//! # Cargo features
//!
//! `generate`, on by default, adds what makes keys and certificates: [`ClusterCa`] and [`Identity::generate`].
//! Nodes that only load their identity can be built without it.
//!
//! `http` adds `ClusterNode::serve_http` and the [setting](NodeSettings) `http`: probes and metrics on an HTTP port.
//!
//! `disk` adds the module `disk`: files that survive a restart.
//!
//! `aws-lc-rs` makes TLS between nodes use that library, with the post-quantum key exchange X25519MLKEM768. Such a node
//! still connects to nodes without the feature, with X25519.

/// Whether one of these bugs is planted. Always `false` without the feature `planted`.
#[cfg(feature = "planted")]
macro_rules! planted {
    ($($bug:ident)|+) => {
        $($crate::planted::has($crate::planted::Bug::$bug))||+
    };
}
#[cfg(not(feature = "planted"))]
macro_rules! planted {
    ($($bug:ident)|+) => {
        false
    };
}

pub mod actor;
pub mod attach;
mod clock;
pub mod cluster;
#[cfg(feature = "disk")]
pub mod disk;
mod fatal;
#[doc(hidden)]
pub mod instrument;
mod log_limit;
pub mod net;
pub mod server;
pub mod supervisor;
mod sync;
pub mod telemetry;
pub mod topic;

/// What most programs need: `use regatta::prelude::*;`.
pub mod prelude {
    pub use crate::cluster::{Factory, Quorum};
    pub use crate::server::ServerOptions;
    pub use crate::supervisor::{ChildSpec, Restart, Strategy, Supervisor, SupervisorSpec};
    pub use crate::topic::Topic;
    pub use crate::{
        CallError, ClusterClient, ClusterNode, Context, ExitReason, Identity, Next, NodeSettings, Pid,
        Received, ReplyTo, Runtime, Server, ServerRef,
    };
}

// Apart from the prelude, each public name has one path. The modules do not export these again.
pub use actor::builder::RuntimeBuilder;
pub use actor::context::Context;
pub use actor::error::SendError;
pub use actor::process::ProcessHandle;
pub use actor::received::Received;
pub use actor::runtime::Runtime;
pub use bytes::Bytes;
pub use clock::{Clock, SystemClock, Timer};
pub use cluster::client::ClusterClient;
pub use cluster::node::{ClusterNode, RemoteNode};
pub use cluster::settings::NodeSettings;
pub use cluster::spawn::SpawnRemote;
#[cfg(feature = "generate")]
pub use cluster::trust::ClusterCa;
pub use cluster::trust::{Identity, Issuer};
#[cfg(feature = "hostile")]
#[doc(hidden)]
pub use regatta_proto::hostile;
pub use regatta_proto::id::{Incarnation, Name, NodeId, NodeName, ParseIdError, Pid, Reference};
pub use regatta_proto::limits::Limits;
#[cfg(feature = "planted")]
#[doc(hidden)]
pub use regatta_proto::planted;
pub use regatta_proto::reason::ExitReason;
pub use server::callbacks::{Next, Server};
pub use server::error::CallError;
pub use server::reference::ServerRef;
pub use server::reply::ReplyTo;
