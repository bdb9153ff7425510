//! Messages to processes of other nodes by name: in order, without order, in a datagram, or acknowledged.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use regatta_proto::connection::flow::Flow;
use regatta_proto::connection::outgoing::Outgoing;
use regatta_proto::id::Name;
use regatta_proto::limits::{BULK_BYTES_MIN, NEVER, TooLarge};
use regatta_proto::signal::TargetRef;
use tokio::time::{Instant, timeout_at};

use super::core::Core;
use super::node::ClusterNode;
use super::state::outbox::Outbox;
use crate::actor::{AckError, SendError, send_budget};

impl ClusterNode {
    /// Sends a message to the process that is registered as `to_name` on the node `to_node`, which may be
    /// this node.
    ///
    /// `Ok` means that the message was accepted for sending, not that it has been received. Waits while the
    /// queue to the node is full, unless the caller has little in it.
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let identity = Identity::generate()?;
    /// # let bind = |name| ClusterNode::bind(name, Runtime::new(), ([127, 0, 0, 1], 0).into(), &identity);
    /// # let [london, tokyo] = [bind("london")?, bind("tokyo")?];
    /// # tokyo.connect(london.local_addr()?).await?;
    /// let printer = london.runtime().spawn(|mut ctx| async move { drop(ctx.recv().await) });
    /// london.runtime().register("printer", printer.pid())?;
    ///
    /// tokyo.send("london", "printer", b"a page").await?;
    /// printer.join().await;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`SendError`]. The message was not sent.
    #[inline]
    pub async fn send(&self, to_node: &str, to_name: &str, payload: &[u8]) -> Result<(), SendError> {
        send_budget::spend(payload.len()).await;
        match self.core().send_at_once(to_node, to_name, payload) {
            Some(sent) => sent,
            // Boxed to keep the future of senders small that need not wait.
            None => Box::pin(self.core().send_when_ready(to_node, to_name, payload)).await,
        }
    }

    /// [`send`](Self::send) without ordering: this message may overtake the caller's earlier messages, and
    /// later ones may overtake it. A lost packet delays only the messages in it.
    ///
    /// # Errors
    /// [`SendError`]. The message was not sent.
    pub async fn send_unordered(
        &self,
        to_node: &str,
        to_name: &str,
        payload: &[u8],
    ) -> Result<(), SendError> {
        send_budget::spend(payload.len()).await;
        let core = self.core();
        let Some(outbox) = core.outbox_unless_local(to_node, to_name).await? else {
            return core.runtime.send_named(to_name, payload.to_vec());
        };
        outbox.admitted(Flow::Unordered(core.caller()), payload.len()).await;
        core.trace_unordered(&outbox, core.caller(), TargetRef::Name(to_name), payload);
        core.put(&outbox, |from, outgoing| {
            outgoing.message_unordered(from, TargetRef::Name(to_name), payload)
        })
    }

    /// Sends a message in a single datagram. It may be lost or reordered, but is never duplicated. Never
    /// waits.
    ///
    /// A message to another node may have about 1,100 bytes, minus the length of `to_name`;
    /// [`SendError::TooLarge`] contains the exact limit.
    ///
    /// # Errors
    /// [`SendError`]. The message was not sent.
    pub fn send_datagram(&self, to_node: &str, to_name: &str, payload: &[u8]) -> Result<(), SendError> {
        let core = self.core();
        Name::check(to_name)?;
        if to_node == self.name() {
            return core.runtime.send_named(to_name, payload.to_vec());
        }
        let outbox = match core.peers.by_name(to_node) {
            Some(outbox) => outbox,
            None if core.dial_member(|id| id.name.as_str() == to_node) => return Err(SendError::Busy),
            // The connection may have come up in between.
            None => core.peers.by_name(to_node).ok_or(SendError::NoConnection)?,
        };
        if !outbox.admit(Flow::Datagrams(core.caller()), payload.len()) {
            return Err(SendError::Busy);
        }
        core.trace_unordered(&outbox, core.caller(), TargetRef::Name(to_name), payload);
        core.put(&outbox, |from, outgoing| outgoing.message_datagram(from, TargetRef::Name(to_name), payload))
    }

    /// [`send`](Self::send) that waits until the message is in the receiver's mailbox, for up to `timeout`.
    /// Whether the receiver reads it is not known then.
    ///
    /// If the future is dropped, the message has been sent either completely or not at all.
    ///
    /// # Errors
    /// [`AckError`], which tells whether the message may have been delivered.
    pub async fn send_acked(
        &self,
        to_node: &str,
        to_name: &str,
        payload: &[u8],
        timeout: Duration,
    ) -> Result<(), AckError> {
        send_budget::spend(payload.len()).await;
        let payload = Bytes::copy_from_slice(payload);
        let (core, deadline) = (self.core(), Instant::now() + timeout.min(NEVER));
        let outbox = timeout_at(deadline, core.outbox_unless_local(to_node, to_name)).await;
        let Some(outbox) = outbox.map_err(|_| SendError::Busy)?? else {
            return Ok(core.runtime.send_named(to_name, payload)?);
        };
        core.acked(core.caller(), &outbox, TargetRef::Name(to_name), payload, deadline).await
    }

    /// Sends a message to the process that holds a global name, wherever it runs. Like [`send`](Self::send),
    /// it may wait for room in the queue to the process's node. If the name has just been withdrawn, the send
    /// can succeed although no process gets the message.
    ///
    /// # Errors
    /// [`SendError`]. The message was not sent.
    pub async fn send_global(&self, name: &str, payload: &[u8]) -> Result<(), SendError> {
        send_budget::spend(payload.len()).await;
        let core = self.core();
        let owner = core.names.read().get(name).map(|owner| (owner.node.clone(), owner.pid));
        let (node, pid) = owner.ok_or(SendError::NoProc)?;
        if pid.incarnation() == core.id.incarnation {
            return core.runtime.try_send(pid, payload.to_vec());
        }
        let outbox = core.reach(node.as_str()).await;
        let outbox = outbox.filter(|outbox| outbox.peer.incarnation == pid.incarnation());
        let outbox = outbox.ok_or(SendError::NoConnection)?;
        let from = core.caller();
        outbox.admitted(Flow::Ordered(from), payload.len()).await;
        core.send_by_name(&outbox, from, name, payload)
    }

    /// Sends each peer a frame with random content, to test them.
    #[cfg(feature = "hostile")]
    #[doc(hidden)]
    pub fn send_hostile(&self, hostile: &mut regatta_proto::hostile::Hostile) {
        self.core().with_engine(|_, engine, _| hostile.send(engine));
    }
}

impl Core {
    /// Sends without waiting. `None` if that is not possible: the connection must be waited for, or room on
    /// it.
    fn send_at_once(&self, node: &str, name: &str, body: &[u8]) -> Option<Result<(), SendError>> {
        if let Err(error) = Name::check(name) {
            return Some(Err(error.into()));
        }
        if node == self.id.name.as_str() {
            return Some(self.runtime.send_named(name, body.to_vec()));
        }

        let from = self.caller();
        let at_once = |outbox: &Arc<Outbox>| {
            outbox.admit(Flow::Ordered(from), body.len()).then(|| self.send_by_name(outbox, from, name, body))
        };
        self.peers.with(node, at_once).flatten()
    }

    async fn send_when_ready(&self, node: &str, name: &str, body: &[u8]) -> Result<(), SendError> {
        let outbox = self.reach(node).await.ok_or(SendError::NoConnection)?;
        let from = self.caller();
        outbox.admitted(Flow::Ordered(from), body.len()).await;
        self.send_by_name(&outbox, from, name, body)
    }

    #[inline(always)]
    fn send_by_name(
        &self,
        outbox: &Arc<Outbox>,
        from: u64,
        name: &str,
        body: &[u8],
    ) -> Result<(), SendError> {
        self.trace_message(outbox, from, TargetRef::Name(name), body);
        if body.len() > BULK_BYTES_MIN {
            return self.send_large(outbox, from, name, body);
        }
        self.push(outbox, |outgoing| outgoing.message(from, TargetRef::Name(name), body))
    }

    /// Copies the body before the queue is locked, so that other senders and the network loop need not wait.
    #[inline(never)]
    fn send_large(&self, outbox: &Arc<Outbox>, from: u64, name: &str, body: &[u8]) -> Result<(), SendError> {
        let body = self.body_buffers.copy(body);
        self.push(outbox, |outgoing| outgoing.message_owned(from, TargetRef::Name(name), body))
    }

    /// The queue to `node`, which is connected if necessary. `None` if it is this node.
    async fn outbox_unless_local(&self, node: &str, name: &str) -> Result<Option<Arc<Outbox>>, SendError> {
        Name::check(name)?;
        if node == self.id.name.as_str() {
            return Ok(None);
        }
        self.reach(node).await.map(Some).ok_or(SendError::NoConnection)
    }

    fn put(
        &self,
        outbox: &Arc<Outbox>,
        put: impl FnOnce(u64, &mut Outgoing) -> Result<usize, TooLarge>,
    ) -> Result<(), SendError> {
        let from = self.caller();
        self.push(outbox, |outgoing| put(from, outgoing))
    }
}
