//! [`ClusterNode`], the handle of a node.

use std::fmt;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use regatta_proto::host::ConnectError;
use regatta_proto::id::NodeId;
use regatta_proto::route::PathKind;
use tokio::sync::watch;

pub use regatta_proto::engine::{ClusterView, ConnectionInfo, MemberInfo, MemberStatus, NodeStats};

use super::core::Core;
use super::error::ForgetError;
use super::events::{Evidence, NodeEvents};
use super::state::life::Stage;
use crate::actor::{Runtime, SendError};

/// A runtime that is a member of a cluster.
///
/// Clones are handles to the same node. The node shuts down with [`shutdown`](Self::shutdown), or when the
/// last handle is dropped. Its supervisors stop then, and its other processes continue to run without the cluster.
///
/// ```
/// use regatta::{ClusterNode, Identity, Runtime};
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let addr = "127.0.0.1:0".parse()?;
/// # let addr2 = addr;
/// let id = Identity::generate()?; // one identity for all nodes, for development
/// let london = ClusterNode::bind("london", Runtime::new(), addr, &id)?;
/// let tokyo = ClusterNode::bind("tokyo", Runtime::new(), addr2, &id)?;
/// tokyo.connect(london.local_addr()?).await?; // like Node.connect/1
///
/// let greeter = london.runtime().spawn(|mut ctx| async move {
///     let message = ctx.recv().await.message().expect("a message");
///     assert_eq!(message, "hello");
/// });
/// london.register_global("greeter", greeter.pid());
/// tokyo.settled(|node| node.whereis_global("greeter").is_some()).await;
/// tokyo.send_global("greeter", b"hello").await?;
/// greeter.join().await;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct ClusterNode {
    handle: Arc<Handle>,
}

/// A node that this value does not keep running.
#[cfg(feature = "http")]
pub(super) struct WeakNode(std::sync::Weak<Handle>);

#[cfg(feature = "http")]
impl WeakNode {
    pub(super) fn new(node: &ClusterNode) -> Self {
        Self(Arc::downgrade(&node.handle))
    }

    pub(super) fn upgrade(&self) -> Option<ClusterNode> {
        Some(ClusterNode { handle: self.0.upgrade()? })
    }
}

/// Shuts the node down when the last clone is dropped.
struct Handle {
    core: Arc<Core>,
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.core.shutdown_in_order();
    }
}

impl ClusterNode {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        Self { handle: Arc::new(Handle { core }) }
    }

    pub(super) fn core(&self) -> &Arc<Core> {
        &self.handle.core
    }

    /// The node's name.
    #[must_use]
    pub fn name(&self) -> &str {
        self.core().id.name.as_str()
    }

    /// The node's name and incarnation.
    #[must_use]
    pub fn id(&self) -> &NodeId {
        &self.core().id
    }

    /// The runtime that the node serves to the cluster.
    #[must_use]
    pub fn runtime(&self) -> &Runtime {
        &self.core().runtime
    }

    /// The address that the node is bound to.
    ///
    /// # Errors
    /// `NotConnected` once the node has shut down.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        if self.core().is_over() {
            return Err(io::Error::new(io::ErrorKind::NotConnected, "the node has shut down"));
        }
        Ok(self.core().addresses.bound)
    }

    /// Connects to the node at `addr`. If the two are already connected, or the other node dials at the same
    /// time, both calls succeed and one connection remains.
    ///
    /// Dialling again never replaces a connection that is alive at both ends. A node cannot connect to itself. The call
    /// fails at once for an address that the socket cannot reach.
    ///
    /// Returns once this node sees the global names and groups of that node, and of the members that it tells
    /// of. Members that cannot be reached are not waited for, and the whole call takes at most
    /// [`Limits::handshake_timeout`](crate::Limits::handshake_timeout), 3 s by default. Names that have not
    /// arrived by then follow.
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let identity = Identity::generate()?;
    /// # let bind = |name| ClusterNode::bind(name, Runtime::new(), ([127, 0, 0, 1], 0).into(), &identity);
    /// # let [london, tokyo] = [bind("london")?, bind("tokyo")?];
    /// let peer = tokyo.connect(london.local_addr()?).await?;
    /// assert_eq!(peer.name(), "london");
    /// assert_eq!(tokyo.peers(), ["london"]);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`ConnectError`], at the latest when the handshake times out.
    pub async fn connect(&self, addr: SocketAddr) -> Result<RemoteNode, ConnectError> {
        let core = self.core();
        let within = core.read_engine(|engine| engine.limits().handshake_timeout);
        let until = core.runtime.clock().now() + within;
        let id = core.dial(addr).await?;
        core.introduced(&id, until).await;
        Ok(RemoteNode { node: self.clone(), id })
    }

    /// The names of all connected nodes, sorted, without [clients](crate::ClusterClient).
    #[must_use]
    pub fn peers(&self) -> Vec<String> {
        let peers = self.core().peers.all();
        let nodes = peers.iter().filter(|peer| !peer.peer.is_client());
        nodes.map(|peer| peer.peer.name.to_string()).collect()
    }

    /// The connections to other nodes and to [clients](crate::ClusterClient), sorted by their names.
    #[must_use]
    pub fn connections(&self) -> Vec<ConnectionInfo> {
        self.core().read_engine(|engine| engine.connections().collect())
    }

    /// What carries the connection to a node or client; `None` without one.
    #[must_use]
    pub fn path_to(&self, peer: &str) -> Option<PathKind> {
        self.core().read_engine(|engine| engine.path_to(peer))
    }

    /// The bytes that count as queued for a connected node, and those that the buffers hold. The harness checks
    /// that they are equal.
    #[doc(hidden)]
    #[must_use]
    pub fn queued_and_held_bytes(&self, node: &str) -> Option<(usize, usize)> {
        let outbox = self.core().peers.by_name(node)?;
        self.core().read_engine(|engine| outbox.accounted_and_held(engine))
    }

    /// The [version of the application](super::ClusterNodeBuilder::version) on this node or a connected one. `None` without a
    /// connection, or if the node has set none.
    #[must_use]
    pub fn version_of(&self, node: &str) -> Option<String> {
        self.core().read_engine(|engine| engine.version_of(node).map(str::to_owned))
    }

    /// The other nodes of the cluster that this one knows, connected or not, sorted by name.
    #[must_use]
    pub fn members(&self) -> Vec<MemberInfo> {
        self.core().read_engine(|engine| engine.members().collect())
    }

    /// Declares that a lost node will not come back, on all nodes. It is no longer dialled, and after two
    /// leases it no longer counts as a voter on confirmed names.
    ///
    /// Without this, a lost node counts as a voter for [`Limits::forget_after`](crate::Limits::forget_after),
    /// because it may only be cut off. If many nodes are killed and replaced under new names, that makes a
    /// majority hard to reach. A forgotten node that is running after all is a member again when it dials.
    /// Until then, both sides of the cut may have a majority, and a confirmed name two holders.
    ///
    /// # Errors
    /// [`ForgetError`]: the node is connected or unknown. Nothing was changed.
    pub fn forget(&self, node: &str) -> Result<(), ForgetError> {
        self.core().forget(node)
    }

    /// The cluster as this node sees it: its members, and which pairs of them are cut off from each other.
    /// Nodes that hear each other converge on the same view. A hidden node sees the view of the others.
    ///
    /// Hidden nodes appear in no view, and nodes with `connect_all(false)` appear in no cut. If a node starts during a
    /// partition, it and a member that it reaches only through others may lack each other in their views until the
    /// partition ends.
    #[must_use]
    pub fn view(&self) -> ClusterView {
        self.core().read_engine(regatta_proto::engine::Engine::view)
    }

    /// The evidence on which this node last found a node to be down or unreachable.
    #[must_use]
    pub fn down_evidence(&self, node: &str) -> Option<Evidence> {
        self.core().read_engine(|engine| engine.down_evidence(node).cloned())
    }

    /// Subscribes to events about other nodes: who comes, goes, or cannot be reached.
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let identity = Identity::generate()?;
    /// # let bind = |name| ClusterNode::bind(name, Runtime::new(), ([127, 0, 0, 1], 0).into(), &identity);
    /// # let [london, tokyo] = [bind("london")?, bind("tokyo")?];
    /// # tokyo.connect(london.local_addr()?).await?;
    /// let mut events = tokyo.node_events();
    /// london.shutdown();
    /// assert_eq!(events.next().await?.node.name.as_str(), "london");
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn node_events(&self) -> NodeEvents {
        self.core().events.subscribe()
    }

    /// The node's counters.
    #[must_use]
    pub fn stats(&self) -> NodeStats {
        let core = self.core();
        let mut stats = core.read_engine(regatta_proto::engine::Engine::stats);
        stats.takeovers = core.handovers.takeovers.load(Ordering::Relaxed);
        stats.spins = core.handovers.spins.load(Ordering::Relaxed);
        stats.socket_drops = core.socket_drops();
        stats
    }

    /// A counter that changes with every connection, member, global name, view and identity. Wait for it
    /// instead of polling.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.core().changes.subscribe()
    }

    /// Waits until `holds` returns `true`. It is called again at each of this node's
    /// [`changes`](Self::changes), so it must depend on this node alone. Wrap the call in a timeout if the
    /// condition may never hold.
    pub async fn settled(&self, holds: impl Fn(&Self) -> bool + Send + Sync) {
        let mut changes = self.changes();
        while !holds(self) {
            // `changes` was marked as seen before the last check, so no change is missed.
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Starts to shut the node down: it delivers what was sent, says goodbye to its peers and closes the
    /// socket. Returns at once; [`ended`](Self::ended) waits for the end.
    ///
    /// [Unique processes](Self::run_unique), supervision trees and [global servers](Runtime::start_global) first get 5 s to end.
    /// The runtime and its other processes continue without the cluster. Calls in flight are not waited for:
    /// [`leave`](Self::leave) does that.
    ///
    /// Peers have [`Limits::leave_timeout`](crate::Limits::leave_timeout) to acknowledge the last messages, and up to
    /// 800 ms more over TCP. A slower peer may miss some messages. It may also miss the goodbye, and then reports this
    /// node as down instead of left.
    pub fn shutdown(&self) {
        self.core().shutdown_in_order();
    }

    /// Waits until the node has shut down and its socket is closed.
    pub fn ended(&self) -> impl Future<Output = ()> + Send + 'static + use<> {
        let over = self.core().reached(Stage::Over);
        let has_left = self.core().standing.get().map(|standing| standing.has_left.subscribe());
        async move {
            over.await;
            // Otherwise the program might exit first, and the others would wait for its lease to end.
            if let Some(mut has_left) = has_left {
                let _node_is_gone = has_left.wait_for(|has_left| *has_left).await;
            }
        }
    }
}

impl fmt::Debug for ClusterNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let core = self.core();
        f.debug_struct("ClusterNode")
            .field("id", &core.id)
            .field("addr", &core.addresses.bound)
            .finish_non_exhaustive()
    }
}

/// A connected peer.
#[derive(Debug, Clone)]
pub struct RemoteNode {
    node: ClusterNode,
    id: NodeId,
}

impl RemoteNode {
    /// The peer's name.
    #[must_use]
    pub fn name(&self) -> &str {
        self.id.name.as_str()
    }

    /// The peer's name and incarnation.
    #[must_use]
    pub fn id(&self) -> &NodeId {
        &self.id
    }

    /// [`ClusterNode::send`] to this peer.
    ///
    /// # Errors
    /// [`SendError`]. The message was not sent.
    pub async fn send(&self, to_name: &str, payload: &[u8]) -> Result<(), SendError> {
        self.node.send(self.name(), to_name, payload).await
    }
}
