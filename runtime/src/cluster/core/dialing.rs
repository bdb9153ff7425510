//! Connects to other nodes: on request, or when a message is first sent to a member without a connection.

use std::collections::BTreeSet;
use std::future::{Future, poll_fn};
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use regatta_proto::engine::{Engine, MemberStatus};
use regatta_proto::host::ConnectError;
use regatta_proto::id::{Incarnation, NodeId, NodeName};
use tokio::sync::oneshot;

use super::engine::is_in_engine;
use super::shared::Core;
use crate::actor::SendError;
use crate::cluster::error::ForgetError;
use crate::cluster::state::outbox::Outbox;

impl Core {
    /// Starts a dial at once. The future resolves to its outcome, at the latest when the handshake times out.
    /// Dropping the future does not stop the dial.
    pub(crate) fn dial(
        self: &Arc<Self>,
        addr: SocketAddr,
    ) -> impl Future<Output = Result<NodeId, ConnectError>> + Send + use<> {
        let core = self.clone();
        let token = core.awaited.number();
        let (done, outcome) = oneshot::channel();
        core.awaited.dials.lock().insert(token, done);
        let dial = PendingDial { core, token };
        if !dial.core.life.is_closing() {
            dial.core.with_engine(|now, engine, host| engine.connect(now, addr, token, host));
        } else {
            dial.core.awaited.dials.lock().remove(&token);
        }
        async move {
            let _until_the_end = dial;
            outcome.await.unwrap_or(Err(ConnectError::Shutdown))
        }
    }

    /// Waits until the names of a new peer have arrived, and then for those of the members that it has
    /// reported, but not beyond `until` or the shutdown of this node.
    pub(crate) async fn introduced(&self, peer: &NodeId, until: Instant) {
        let mut changes = self.changes.subscribe();
        let mut timer = self.runtime.clock().timer();
        timer.set(until);
        let mut awaited = BTreeSet::from([peer.incarnation]);
        let mut knows_members = false;
        loop {
            let now_awaited = self.read_engine(Engine::awaited);
            awaited.retain(|node| now_awaited.contains(node));
            if awaited.is_empty() && !std::mem::replace(&mut knows_members, true) {
                // Nodes that join from now on are not waited for.
                awaited = now_awaited;
            }
            if awaited.is_empty() || self.life.is_closing() {
                return;
            }
            tokio::select! {
                biased;
                changed = changes.changed() => if changed.is_err() { return },
                () = poll_fn(|cx| timer.poll(cx)) => return,
            }
        }
    }

    /// The queue to the node with this incarnation. If it is a known member without a connection, it is
    /// dialled.
    ///
    /// # Errors
    /// [`SendError::Busy`] while the dial is under way, and the errors of
    /// [`Peers::find`](crate::cluster::state::peers::Peers::find).
    #[inline(always)]
    pub(crate) fn outbox_to(&self, incarnation: Incarnation) -> Result<Arc<Outbox>, SendError> {
        match self.peers.find(incarnation) {
            Err(SendError::NoConnection) => self.dial_or_find(incarnation),
            found => found,
        }
    }

    #[cold]
    fn dial_or_find(&self, incarnation: Incarnation) -> Result<Arc<Outbox>, SendError> {
        if self.dial_member(|id| id.incarnation == incarnation) {
            return Err(SendError::Busy);
        }
        // The connection may have come up in between.
        self.peers.find(incarnation)
    }

    /// The queue to a node, after dialling it if necessary. `None` if it cannot be reached.
    pub(crate) async fn reach(&self, node: &str) -> Option<Arc<Outbox>> {
        if let Some(outbox) = self.peers.by_name(node) {
            return Some(outbox);
        }
        let mut changes = self.changes.subscribe();
        loop {
            if let Some(outbox) = self.peers.by_name(node) {
                return Some(outbox);
            }
            if !self.dial_member(|id| id.name.as_str() == node) {
                // The connection may have come up in between.
                return self.peers.by_name(node);
            }
            changes.changed().await.ok()?;
        }
    }

    /// [`Self::reach`] with a timeout.
    pub(crate) async fn reach_within(&self, node: &str, timeout: Duration) -> Option<Arc<Outbox>> {
        match self.peers.by_name(node) {
            None => tokio::time::timeout(timeout, self.reach(node)).await.ok().flatten(),
            outbox => outbox,
        }
    }

    /// See [`ClusterNode::forget`](crate::ClusterNode::forget).
    pub(crate) fn forget(&self, node: &str) -> Result<(), ForgetError> {
        match self.with_engine(|now, engine, host| engine.forget(now, node, host)) {
            Ok(true) => Ok(()),
            Ok(false) => Err(ForgetError::Unknown { node: node.to_owned() }),
            Err(_) => Err(ForgetError::Connected { node: node.to_owned() }),
        }
    }

    /// The incarnation of a member without a connection that can be dialled when a message is sent to it.
    pub(crate) fn dialable(&self, node: &NodeName) -> Option<Incarnation> {
        if !self.is_sparse.load(Ordering::Relaxed) || is_in_engine() {
            return None;
        }
        let known = self.read_engine(|engine| engine.members().find(|member| member.id.name == *node));
        let known =
            known.filter(|member| matches!(member.status, MemberStatus::Discovered | MemberStatus::Up));
        known.map(|member| member.id.incarnation)
    }

    /// Waits for the end of the dial that [`Self::outbox_to`] started. Does not keep the node alive.
    pub(crate) async fn dialled(this: Weak<Self>, incarnation: Incarnation) {
        let Some(mut changes) = this.upgrade().map(|core| core.changes.subscribe()) else { return };
        loop {
            let found = this.upgrade().map(|core| core.outbox_to(incarnation).map(|_| ()));
            if !matches!(found, Some(Err(SendError::Busy))) || changes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Dials every member that this node does not connect to by itself. Returns how many of them are not connected.
    pub(crate) fn dial_all_members(&self) -> usize {
        if !self.is_sparse.load(Ordering::Relaxed) || self.life.is_closing() || is_in_engine() {
            return 0;
        }
        let unconnected = self.engine.lock().connect_members(self.runtime.clock().now());
        if unconnected > 0 {
            self.wake();
        }
        unconnected
    }

    /// Dials the member for which `which` returns `true`, unless it is connected. Returns whether a dial is
    /// under way.
    pub(crate) fn dial_member(&self, which: impl Fn(&NodeId) -> bool) -> bool {
        let may_dial = self.is_sparse.load(Ordering::Relaxed)
            && !self.life.is_closing()
            // A delivery may drop a value whose destructor sends, with the engine locked. That send finds no
            // connection.
            && !is_in_engine();
        let is_dialling = may_dial && self.engine.lock().connect_member(self.runtime.clock().now(), which);
        if is_dialling {
            self.wake();
        }
        is_dialling
    }
}

/// A dial whose outcome is awaited.
struct PendingDial {
    core: Arc<Core>,
    token: u64,
}

impl Drop for PendingDial {
    fn drop(&mut self) {
        self.core.awaited.dials.lock().remove(&self.token);
    }
}
