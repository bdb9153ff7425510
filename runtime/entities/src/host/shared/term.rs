//! The time in which a shard is open on this node under one epoch.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use tokio::sync::{Notify, mpsc};

use super::Host;
use super::job::{Outcome, Ticket};
use crate::entity::Event;
use crate::store::Epoch;

/// The time in which a shard is open on this node under one epoch.
pub(crate) struct Term {
    pub(crate) host: Arc<Host>,
    pub(crate) shard: u32,
    pub(crate) epoch: Epoch,
    /// See [`encode_floor`](crate::record::encode_floor).
    pub(crate) floor_us: AtomicU64,
    /// The number of the next event. Only the committer changes it.
    pub(crate) head: AtomicU64,
    /// The number of the next message.
    pub(crate) sent: AtomicU64,
    pub(crate) channels: Channels,
    is_over: AtomicBool,
    ended: Notify,
}

/// Where the outcomes of jobs go. The jobs in them count against the host's limit of bytes.
#[derive(Clone)]
pub(crate) struct Channels {
    pub(crate) committer: mpsc::UnboundedSender<Outcome>,
    pub(crate) announcer: mpsc::UnboundedSender<(Vec<Event>, Ticket)>,
}

/// What the store has of a shard when it is claimed.
pub(crate) struct Claimed {
    pub(crate) epoch: Epoch,
    pub(crate) floor_us: u64,
    pub(crate) head: u64,
}

impl Term {
    pub(crate) fn new(host: Arc<Host>, channels: Channels, shard: u32, claimed: Claimed) -> Self {
        Self {
            host,
            shard,
            epoch: claimed.epoch,
            floor_us: claimed.floor_us.into(),
            head: claimed.head.into(),
            sent: 0.into(),
            channels,
            is_over: false.into(),
            ended: Notify::new(),
        }
    }

    /// From now on, nothing of this term is sent to the store.
    pub(crate) fn end(&self) {
        self.is_over.store(true, Ordering::SeqCst);
        self.ended.notify_one();
    }

    pub(crate) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::SeqCst)
    }

    /// Waits for the end. Only one task may.
    pub(crate) async fn ended(&self) {
        self.ended.notified().await;
    }
}
