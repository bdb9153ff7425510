//! The queue to one peer: frames that processes have sent and the engine has not taken yet.
//!
//! A sender takes one lock, encodes its frame and releases the lock. It awaits nothing in between, so a
//! sender that is killed leaves a whole message or none. Only the first sender after the engine has emptied
//! the queue wakes the loop.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use regatta_proto::connection::budget::SendBudget;
use regatta_proto::connection::outgoing::Outgoing;
use regatta_proto::engine::Engine;
use regatta_proto::host::PeerConnectionId;
use regatta_proto::id::NodeId;
use regatta_proto::limits::TooLarge;
use tokio::sync::Notify;

use crate::actor::SendError;

/// A connection to a peer, as senders see it.
#[derive(Debug)]
pub(crate) struct Outbox {
    pub(crate) peer: NodeId,
    pub(crate) connection: PeerConnectionId,
    pub(crate) budget: Arc<SendBudget>,
    /// `None` once the connection has ended.
    outgoing: Mutex<Option<Outgoing>>,
    /// Whether the loop knows that there is something to take. Used only under the lock of `outgoing`.
    scheduled: AtomicBool,
    /// Notified when there is room, or the connection has ended.
    room: Notify,
}

impl Outbox {
    pub(crate) fn new(
        peer: NodeId,
        connection: PeerConnectionId,
        budget: Arc<SendBudget>,
        message_bytes_max: usize,
    ) -> Self {
        Self {
            peer,
            connection,
            outgoing: Mutex::new(Some(Outgoing::for_connection(message_bytes_max, budget.clone()))),
            budget,
            scheduled: AtomicBool::new(false),
            room: Notify::new(),
        }
    }

    /// Queues what `put` writes. Returns whether the loop must be told.
    pub(crate) fn push(
        &self,
        put: impl FnOnce(&mut Outgoing) -> Result<usize, TooLarge>,
    ) -> Result<bool, SendError> {
        let mut outgoing = self.outgoing.lock();
        let Some(queue) = outgoing.as_mut() else { return Err(SendError::NoConnection) };
        let bytes = put(queue).map_err(|TooLarge { len, max }| SendError::TooLarge { len, max })?;
        // Counted under the lock, so that the engine cannot take it before.
        self.budget.add(bytes);
        let is_first = !self.scheduled.load(Ordering::Relaxed);
        self.scheduled.store(true, Ordering::Relaxed);
        Ok(is_first)
    }

    /// Passes the queue to the engine.
    pub(crate) fn take(&self, take: impl FnOnce(&mut Outgoing)) {
        if let Some(queue) = self.outgoing.lock().as_mut() {
            self.scheduled.store(false, Ordering::Relaxed);
            take(queue);
        }
    }

    /// The bytes that count as queued, and those that the buffers hold. `None` once the connection has ended.
    pub(crate) fn accounted_and_held(&self, engine: &Engine) -> Option<(usize, usize)> {
        let outgoing = self.outgoing.lock();
        Some((self.budget.queued_bytes(), engine.held_bytes(self.connection, outgoing.as_ref()?)?))
    }

    /// Closes the queue. Returns the frames that are left.
    pub(crate) fn close(&self) -> Option<Outgoing> {
        let left = self.outgoing.lock().take();
        if !planted!(WaitingForgotten) {
            self.room.notify_waiters();
        }
        left
    }

    /// Whether a message need not wait: the queue is below its high-water mark, or it is closed, so that no room will
    /// come and [`push`](Self::push) fails. Other signals never wait.
    pub(crate) fn has_room(&self) -> bool {
        self.budget.has_room() || self.outgoing.lock().is_none()
    }

    /// The queue is below its low-water mark again.
    pub(crate) fn writable(&self) {
        if planted!(OneSenderWoken) {
            return self.room.notify_one();
        }
        self.room.notify_waiters();
    }

    /// Waits until a message may be queued or the connection has ended.
    pub(crate) async fn ready(&self) {
        while !self.budget.has_room() {
            let mut room = std::pin::pin!(self.room.notified());
            room.as_mut().enable();
            // Checked again, now that no notification can be missed.
            if self.has_room() {
                return;
            }
            room.await;
        }
    }
}
