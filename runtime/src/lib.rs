//! Processes, links, monitors and clusters in the style of Erlang's BEAM, over QUIC with mutual TLS.
//!
//! - A [`Runtime`] runs processes: async bodies with a mailbox, a pid, links and monitors.
//! - A [`Server`] is a process with typed calls and casts. A [`Supervisor`](supervisor::Supervisor) restarts
//!   processes that fail.
//! - A [`ClusterNode`] makes a runtime a member of a cluster. Sends, calls, links and monitors then work the
//!   same across nodes.
//! - [`attach`] inspects, traces and operates running nodes.
//!
//! The cargo feature `generate`, on by default, adds what makes keys and certificates: [`ClusterCa`] and
//! [`Identity::generate`]. Nodes that only load their identity can be built without it.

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
pub mod clock;
pub mod cluster;
pub mod net;
pub mod server;
pub mod supervisor;
mod sync;

pub use actor::{Context, ProcessHandle, Received, Runtime, RuntimeBuilder, SendError};
pub use bytes::Bytes;
pub use clock::{Clock, SystemClock, Timer};
#[cfg(feature = "generate")]
pub use cluster::ClusterCa;
pub use cluster::{ClusterClient, ClusterNode, Identity, RemoteNode, SpawnRemote};
#[cfg(feature = "hostile")]
#[doc(hidden)]
pub use regatta_proto::hostile;
pub use regatta_proto::id::{Incarnation, Name, NodeId, NodeName, ParseIdError, Pid, Reference};
pub use regatta_proto::limits::Limits;
#[cfg(feature = "planted")]
#[doc(hidden)]
pub use regatta_proto::planted;
pub use regatta_proto::reason::ExitReason;
pub use server::{CallError, Next, ReplyTo, Server, ServerRef};
