//! [`ClusterClient`]: the cluster as a program sees it that is no member.

use std::future::{Future, poll_fn};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use regatta_proto::host::ConnectError;
use regatta_proto::id::Pid;
use serde::Serialize;
use thiserror::Error;

use super::attach::RemoteProcess;
use super::builder::ClusterNodeBuilder;
use super::error::{BindError, SpawnError};
use super::life::discovery::{Discovery, StaticSeeds};
use super::life::rejoin::rejoin;
use super::node::{ClusterNode, MemberInfo};
use super::spawn::{Factory, RemoteChild, SpawnRemote};
use super::trust::{Identity, IdentitySummary, SetIdentityError};
use crate::actor::{Runtime, SendError};
use crate::attach::{Attach, AttachError};
use crate::net::PathKind;
use crate::server::{Server, ServerRef};

/// Why a client did not connect.
#[derive(Error)]
#[non_exhaustive]
pub enum ClientError {
    /// No address was given. The client is not connected.
    #[error("no address was given; give that of at least one node of the cluster")]
    NoAddress,
    /// The discovery returned an error instead of addresses. The client is not connected.
    #[error("the search for nodes failed: {0}")]
    Discovery(io::Error),
    /// The client was not started.
    #[error(transparent)]
    Start(#[from] BindError),
    /// No node could be connected to.
    #[error("no connection to any of the given nodes: {}", list(.0))]
    NoConnection(Vec<(SocketAddr, ConnectError)>),
}

fn list(errors: &[(SocketAddr, ConnectError)]) -> String {
    let errors: Vec<String> = errors.iter().map(|(addr, error)| format!("{addr}: {error}")).collect();
    errors.join("; ")
}

/// A client of a cluster: it sees all members, global names and groups, and can send, call and spawn, but is
/// no member.
///
/// Meant for tools and for programs that come and go. Members do not list a client, do not count it for
/// majorities, report no events about it, and forget it with its connection. It registers no global names and
/// runs no unique processes, so it never takes part in a conflict.
///
/// It connects to all members, as a node does, and dials lost ones again. If none is left, it searches at its seeds
/// and where the members were, at least every 5 s, so it outlives restarts. Members never dial a client, so it
/// needs no address that they can reach. Any identity of the cluster will do, also that of a running node,
/// and any number of clients can use the same one. With that of an [operator](super::Role::Operator), a program
/// can only be a client, and can only [attach](Self::attach): nodes deny its own messages, calls and spawns.
///
/// Where UDP gets no answer, a client tries [TCP](ClusterNodeBuilder::tcp). Through a node that it reaches that way, it connects to the
/// members that it cannot reach itself, so one forwarded port is enough. That needs the right `attach:observe` on that node.
///
/// Its [`runtime`](Self::runtime) offers everything that works by pid or with a
/// [`ServerRef`](crate::ServerRef): calls, links, monitors, groups, and processes of the client's own.
///
/// ```
/// use regatta::ClusterClient;
/// # use regatta::{ClusterNode, Identity, Runtime};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let identity = Identity::generate()?;
/// # let london = ClusterNode::bind("london", Runtime::new(), "127.0.0.1:0".parse()?, &identity)?;
/// # let seed = london.local_addr()?;
/// # let greeter = london.runtime().spawn(|mut ctx| async move { drop(ctx.recv().await) });
/// # london.register_global("greeter", greeter.pid());
/// let client = ClusterClient::connect([seed], &identity).await?; // one node is enough
/// assert_eq!(client.whereis_global("greeter").as_deref(), Some("london"));
/// client.send_global("greeter", b"hello").await?;
/// # greeter.join().await;
/// # Ok(())
/// # }
/// ```
///
/// Clones are handles to the same client. It disconnects when the last one is dropped.
#[derive(Debug, Clone)]
pub struct ClusterClient {
    node: ClusterNode,
}

impl ClusterClient {
    /// Connects to a cluster through the first of `seeds` that answers. All of them are dialled at once.
    ///
    /// Returns once the names and groups of all members that can be reached are known, like
    /// [`ClusterNode::connect`], and within the same time. Must be called inside a tokio runtime with I/O and
    /// time enabled.
    ///
    /// # Errors
    /// [`ClientError`].
    pub async fn connect(
        seeds: impl IntoIterator<Item = SocketAddr>,
        identity: &Identity,
    ) -> Result<Self, ClientError> {
        Self::discover(StaticSeeds(seeds.into_iter().collect()), identity).await
    }

    /// Like [`connect`](Self::connect), with seeds that may change. The discovery is asked now, and again whenever the
    /// client has no member left. The client can use IPv6 only if the first result has such an address.
    ///
    /// ```
    /// use regatta::ClusterClient;
    /// use regatta::cluster::DnsSeeds;
    /// # use regatta::{ClusterNode, Identity, Runtime};
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let identity = Identity::generate()?;
    /// # let london = ClusterNode::bind("london", Runtime::new(), "127.0.0.1:0".parse()?, &identity)?;
    /// # let port = london.local_addr()?.port();
    /// let client = ClusterClient::discover(DnsSeeds::new("localhost", port), &identity).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`ClientError`].
    pub async fn discover(discovery: impl Discovery, identity: &Identity) -> Result<Self, ClientError> {
        let seeds = discovery.addresses().await.map_err(ClientError::Discovery)?;
        let client = Self::connect_once(&seeds, identity).await?;
        rejoin(client.node.core(), Arc::new(discovery));
        Ok(client)
    }

    async fn connect_once(seeds: &[SocketAddr], identity: &Identity) -> Result<Self, ClientError> {
        let own = match seeds.iter().any(SocketAddr::is_ipv6) {
            _ if seeds.is_empty() => return Err(ClientError::NoAddress),
            // Both protocols.
            true => IpAddr::V6(Ipv6Addr::UNSPECIFIED),
            false => IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        };
        let node = ClusterNodeBuilder::client(Runtime::new(), identity.clone(), SocketAddr::new(own, 0))?;
        let mut dials: Vec<_> = seeds.iter().map(|addr| (*addr, Box::pin(node.connect(*addr)))).collect();
        let mut errors = Vec::new();
        let is_connected = poll_fn(|poller| {
            let mut is_connected = false;
            dials.retain_mut(|(addr, dial)| match dial.as_mut().poll(poller) {
                std::task::Poll::Pending => true,
                std::task::Poll::Ready(result) => {
                    is_connected |= result.is_ok();
                    errors.extend(result.err().map(|error| (*addr, error)));
                    false
                }
            });
            if is_connected || dials.is_empty() {
                std::task::Poll::Ready(is_connected)
            } else {
                std::task::Poll::Pending
            }
        });
        if is_connected.await {
            drop(dials);
            Ok(Self { node })
        } else {
            Err(ClientError::NoConnection(errors))
        }
    }

    /// The client's runtime. Its processes can be sent to, linked and monitored from all members.
    #[must_use]
    pub fn runtime(&self) -> &Runtime {
        self.node.runtime()
    }

    /// The members of the cluster, sorted by name.
    #[must_use]
    pub fn members(&self) -> Vec<MemberInfo> {
        self.node.members()
    }

    /// [`ClusterNode::global_names`].
    #[must_use]
    pub fn global_names(&self) -> Vec<(String, String)> {
        self.node.global_names()
    }

    /// [`ClusterNode::whereis_global`].
    #[must_use]
    pub fn whereis_global(&self, name: &str) -> Option<String> {
        self.node.whereis_global(name)
    }

    /// [`ClusterNode::whereis_global_pid`].
    #[must_use]
    pub fn whereis_global_pid(&self, name: &str) -> Option<Pid> {
        self.node.whereis_global_pid(name)
    }

    /// [`ClusterNode::send`].
    ///
    /// # Errors
    /// [`SendError`]. The message was not sent.
    pub async fn send(&self, to_node: &str, to_name: &str, payload: &[u8]) -> Result<(), SendError> {
        self.node.send(to_node, to_name, payload).await
    }

    /// [`ClusterNode::send_global`].
    ///
    /// # Errors
    /// [`SendError`]. The message was not sent.
    pub async fn send_global(&self, name: &str, payload: &[u8]) -> Result<(), SendError> {
        self.node.send_global(name, payload).await
    }

    /// [`ClusterNode::start_on`].
    ///
    /// # Errors
    /// [`SpawnError`].
    pub async fn start_on<S: Server, A: Serialize>(
        &self,
        node: &str,
        factory: Factory<S, A>,
        global: Option<&str>,
        args: &A,
    ) -> Result<ServerRef<S>, SpawnError> {
        self.node.start_on(node, factory, global, args).await
    }

    /// [`ClusterNode::spawn_remote_with`].
    ///
    /// # Errors
    /// [`SpawnError`].
    pub async fn spawn_remote(
        &self,
        to_node: &str,
        factory: &str,
        args: Vec<u8>,
        options: SpawnRemote,
    ) -> Result<RemoteChild, SpawnError> {
        self.node.spawn_remote_with(to_node, factory, args, options).await
    }

    /// Inspects, traces and operates the members, as far as their ACLs allow. The result keeps the client connected.
    #[must_use]
    pub fn attach(&self) -> Attach {
        self.node.attach()
    }

    /// The name of the member that is connected at this address.
    #[doc(hidden)]
    #[must_use]
    pub fn member_at(&self, addr: SocketAddr) -> Option<String> {
        let is_there =
            |other: SocketAddr| (other.ip().to_canonical(), other.port()) == (addr.ip(), addr.port());
        self.node.connections().iter().find(|info| is_there(info.addr)).map(|info| info.peer.name.to_string())
    }

    /// [`ClusterNode::path_to`].
    #[must_use]
    pub fn path_to(&self, member: &str) -> Option<PathKind> {
        self.node.path_to(member)
    }

    /// [`ClusterNode::remote_processes`].
    ///
    /// # Errors
    /// [`AttachError`].
    pub async fn remote_processes(&self, of_node: &str) -> Result<Vec<RemoteProcess>, AttachError> {
        self.node.remote_processes(of_node).await
    }

    /// [`ClusterNode::remote_identity`].
    ///
    /// # Errors
    /// [`AttachError`].
    pub async fn remote_identity(&self, of_node: &str) -> Result<IdentitySummary, AttachError> {
        self.node.remote_identity(of_node).await
    }

    /// [`ClusterNode::set_identity`].
    ///
    /// # Errors
    /// [`SetIdentityError`]. Nothing was changed.
    pub fn set_identity(&self, identity: &Identity) -> Result<(), SetIdentityError> {
        self.node.set_identity(identity)
    }

    /// Waits until `holds` returns `true`, like [`ClusterNode::settled`].
    pub async fn settled(&self, holds: impl Fn(&Self) -> bool + Send + Sync) {
        self.node.settled(|_| holds(self)).await;
    }

    /// Disconnects after everything that was sent has been delivered, and waits for the end.
    pub async fn close(self) {
        self.node.shutdown();
        self.node.ended().await;
    }
}
