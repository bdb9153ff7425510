//! Earlier names of methods.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use crate::actor::{ProcessInfo, ReceiveMarker, ShutdownReport};
use crate::cluster::{ClusterNodeBuilder, ConnectionInfo, Evidence, TlsConfigs};
use crate::server::{ServerAddress, StartError};
use crate::supervisor::{ChildSpec, SupervisorTree};
use crate::{
    CallError, ClusterNode, Context, Name, NodeName, Pid, Reference, Runtime, SendError, Server, ServerRef,
};

type Starting<'a> = Pin<Box<dyn Future<Output = Result<Pid, StartError>> + Send + 'a>>;

impl ChildSpec {
    #[doc(hidden)]
    #[deprecated = "use `from_fn`"]
    pub fn started_by(
        id: impl Into<String>,
        start: impl for<'a> Fn(&'a Context) -> Starting<'a> + Send + Sync + 'static,
    ) -> Self {
        Self::from_fn(id, start)
    }
}

impl ClusterNode {
    #[doc(hidden)]
    #[deprecated = "use `connections`"]
    pub fn links(&self) -> Vec<ConnectionInfo> {
        self.connections()
    }

    #[doc(hidden)]
    #[deprecated = "use `down_evidence`"]
    pub fn why_down(&self, node: &str) -> Option<Evidence> {
        self.down_evidence(node)
    }
}

impl ClusterNodeBuilder {
    #[doc(hidden)]
    #[deprecated = "use `fallback_driver`"]
    #[must_use]
    pub fn guard(self, guard: bool) -> Self {
        self.fallback_driver(guard)
    }
}

impl Context {
    #[doc(hidden)]
    #[deprecated = "use `call_timeout`"]
    pub fn call_within<S: Server>(
        &self,
        server: &ServerRef<S>,
        request: S::Call,
        timeout: Duration,
    ) -> impl Future<Output = Result<S::Reply, CallError>> + Send {
        self.call_timeout(server, request, timeout)
    }

    #[doc(hidden)]
    #[deprecated = "use `receive_marker`"]
    pub fn mark(&mut self) -> ReceiveMarker {
        self.receive_marker()
    }
}

impl Runtime {
    #[doc(hidden)]
    #[deprecated = "use `call_timeout`"]
    pub async fn call_within<S: Server>(
        &self,
        server: &ServerRef<S>,
        request: S::Call,
        timeout: Duration,
    ) -> Result<S::Reply, CallError> {
        self.call_timeout(server, request, timeout).await
    }

    #[doc(hidden)]
    #[deprecated = "use `which_groups`"]
    pub fn groups_with_members(&self) -> Vec<Name> {
        self.which_groups()
    }

    #[doc(hidden)]
    #[deprecated = "use `process_info`"]
    pub fn info(&self, pid: Pid) -> Option<ProcessInfo> {
        self.process_info(pid)
    }

    #[doc(hidden)]
    #[deprecated = "use `process_infos`"]
    pub fn infos(&self, after_serial: u64, max: usize) -> Vec<ProcessInfo> {
        self.process_infos(after_serial, max)
    }

    #[doc(hidden)]
    #[deprecated = "use `processes`"]
    pub fn list(&self) -> Vec<Pid> {
        self.processes()
    }

    #[doc(hidden)]
    #[deprecated = "use `new_reference`"]
    pub fn reference(&self) -> Reference {
        self.new_reference()
    }

    #[doc(hidden)]
    #[deprecated = "use `shutdown_timeout`"]
    pub async fn shutdown_within(&self, grace: Duration) -> ShutdownReport {
        self.shutdown_timeout(grace).await
    }
}

impl SendError {
    #[doc(hidden)]
    #[deprecated = "a message that was not sent is never delivered"]
    pub const fn may_have_happened(&self) -> bool {
        false
    }
}

impl<S: Server> ServerRef<S> {
    #[doc(hidden)]
    #[deprecated = "use `new`"]
    pub const fn at(address: ServerAddress) -> Self {
        Self::new(address)
    }

    #[doc(hidden)]
    #[deprecated = "use `address`"]
    pub const fn place(&self) -> &ServerAddress {
        self.address()
    }

    #[doc(hidden)]
    #[deprecated = "use `pid`"]
    pub const fn to_pid(&self) -> Option<Pid> {
        self.pid()
    }
}

impl SupervisorTree {
    #[doc(hidden)]
    #[deprecated = "use `child_count`"]
    pub fn size(&self) -> usize {
        self.child_count()
    }
}

impl TlsConfigs {
    #[doc(hidden)]
    #[deprecated = "dial with `server_name`, and compare the name in the peer's certificate"]
    pub fn server_name_of(&self, node: &NodeName) -> String {
        // A node's own DNS name differs from that of all members in its first label.
        let cluster = self.server_name.split_once('.').map_or("", |(_, cluster)| cluster);
        format!("{node}.{cluster}")
    }
}
