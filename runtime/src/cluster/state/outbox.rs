//! The queue to one peer: frames that processes have sent and the engine has not taken yet.
//!
//! A sender takes one lock, encodes its frame and releases the lock. It awaits nothing in between, so a
//! sender that is killed leaves a whole message or none. Only the first sender after the engine has emptied
//! the queue wakes the loop.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use regatta_proto::connection::budget::SendBudget;
use regatta_proto::connection::flow::Flow;
use regatta_proto::connection::outgoing::Outgoing;
use regatta_proto::engine::Engine;
use regatta_proto::host::PeerConnectionId;
use regatta_proto::id::NodeId;
use regatta_proto::limits::TooLarge;
use rustc_hash::FxHashMap;

use super::waiters::Waiters;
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
    message_bytes_max: usize,
    /// Woken when there is room, or the connection has ended.
    waiters: Waiters,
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
            outgoing: Mutex::new(Some(Outgoing::new(message_bytes_max))),
            budget,
            scheduled: AtomicBool::new(false),
            message_bytes_max,
            waiters: Waiters::default(),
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
            self.waiters.wake(|_| true);
        }
        left
    }

    /// Whether `flow` may queue a body of `len` bytes. If so, [`push`](Self::push) must follow at once. Signals other than
    /// messages and requests do not ask.
    #[inline]
    pub(crate) fn admit(&self, flow: Flow, len: usize) -> bool {
        self.is_too_large(len) || self.budget.admit(flow, len) || self.is_closed()
    }

    /// Waits until [`admit`](Self::admit) succeeds.
    pub(crate) async fn admitted(&self, flow: Flow, len: usize) {
        while !self.admit(flow, len) {
            self.ready(flow, len).await;
        }
    }

    /// Waits until `flow` would be admitted, or the connection has ended.
    pub(crate) async fn ready(&self, flow: Flow, len: usize) {
        let refusal = self.budget.refusal(flow, len);
        self.waiters.wait(refusal, || self.budget.resume(refusal) || self.is_closed()).await;
    }

    /// There is more room: wakes the senders that it suffices for.
    pub(crate) fn writable(&self) {
        // No reserve has room for this, so it asks whether the queue is open for all.
        if self.budget.would_admit(Flow::Acks, usize::MAX, 0) {
            let mut is_first = true;
            return self.waiters.wake(|_| std::mem::take(&mut is_first) || !planted!(OneSenderWoken));
        }

        let mut ahead = 0;
        // Thousands of tasks may wait as the one sender outside of processes, of which the reserve admits only a few.
        let mut woken: FxHashMap<Flow, usize> = FxHashMap::default();
        self.waiters.wake(|refusal| {
            let flow = refusal.flow();
            let len = refusal.body_len();
            let is_admitted = woken.get(&flow).is_none_or(|bytes| *bytes < WOKEN_BYTES_MAX)
                && self.budget.would_resume(refusal, ahead);
            if is_admitted {
                ahead = len.saturating_add(ahead);
                let bytes = woken.entry(flow).or_default();
                *bytes = bytes.saturating_add(len.max(WOKEN_BYTES_MAX / 256));
            }
            is_admitted
        });
    }

    /// Whether no room will come, and [`push`](Self::push) fails.
    fn is_closed(&self) -> bool {
        self.outgoing.lock().is_none()
    }

    /// Whether [`push`](Self::push) refuses such a body, so that it needs no room.
    #[inline]
    fn is_too_large(&self, len: usize) -> bool {
        len > self.message_bytes_max
    }
}

/// The messages of one flow for which senders are woken at a time, while the queue is full; at most 256 of them.
const WOKEN_BYTES_MAX: usize = 32 * 1024;
