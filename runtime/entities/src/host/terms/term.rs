//! The time in which a shard is open on this node under one epoch.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use parking_lot::Mutex;
use regatta::Pid;
use tokio::sync::{Notify, RwLock, mpsc};

use super::care::Care;
use super::job::{ActiveEntity, Outcome, Ticket};
use super::resumed::Unreadable;
use crate::entity::Event;
use crate::host::Host;
use crate::outbox::StoredEffect;
use crate::record::{ShardNotes, ShardRecord};
use crate::store::{Change, Epoch, Table, Write};

pub(crate) struct Term {
    pub(crate) host: Arc<Host>,
    pub(crate) shard: u32,
    pub(crate) epoch: Epoch,
    /// With `notes`, the [record of the shard](ShardRecord). Whenever that is written, the committer takes both as they are then.
    pub(crate) floor_us: AtomicU64,
    pub(crate) notes: Mutex<ShardNotes>,
    /// The number of the next event. Only the committer changes it.
    pub(crate) head: AtomicU64,
    /// The number of the next message.
    pub(crate) sent: AtomicU64,
    /// Set if the previous owner has not released the shard.
    pub(crate) care: Option<Care>,
    /// An operation holds this for writing from its read of rows to its commit. Effects and the expiry hold it for reading
    /// while they commit.
    pub(crate) edits: RwLock<()>,
    /// Grows with each commit of an operation. A message or an effect that was read before that must be read again.
    revision: AtomicU64,
    /// The attempts of effects, by the keys of their rows.
    pub(crate) attempts: Mutex<BTreeMap<Vec<u8>, RunningAttempt>>,
    pub(crate) unreadable: Unreadable,
    pub(crate) channels: Channels,
    /// The server of the shard, once that has the term.
    pub(crate) server: OnceLock<Pid>,
    is_closing: AtomicBool,
    is_over: AtomicBool,
    ended: Notify,
}

/// An attempt of an effect whose outcome is not committed yet.
pub(crate) struct RunningAttempt {
    pub(crate) name: &'static str,
    pub(crate) effect: StoredEffect,
    pub(crate) process: Option<Pid>,
    /// When it passes its timeout. The wall clock may be corrected before that.
    pub(crate) ends: Instant,
    /// The new key of its row, once the shard was released.
    pub(crate) moved_to: Option<Vec<u8>>,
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
    pub(crate) record: ShardRecord,
    pub(crate) head: u64,
    /// See [`Owner::announced`](crate::record::Owner::announced).
    pub(crate) announced: Option<u64>,
}

impl Term {
    pub(crate) fn new(
        host: Arc<Host>,
        channels: Channels,
        shard: u32,
        claimed: Claimed,
        care: Option<Care>,
    ) -> Self {
        Self {
            host,
            shard,
            epoch: claimed.epoch,
            floor_us: claimed.record.floor_us.into(),
            notes: claimed.record.notes.into(),
            head: claimed.head.into(),
            sent: 0.into(),
            care,
            edits: RwLock::default(),
            revision: 0.into(),
            attempts: Mutex::default(),
            unreadable: Unreadable::default(),
            channels,
            server: OnceLock::new(),
            is_closing: false.into(),
            is_over: false.into(),
            ended: Notify::new(),
        }
    }

    /// From now on, no attempt of an effect begins.
    pub(crate) fn close(&self) {
        self.is_closing.store(true, Ordering::SeqCst);
    }

    /// Whether it neither closes nor is over.
    pub(crate) fn is_open(&self) -> bool {
        !self.is_closing.load(Ordering::SeqCst) && !self.is_over()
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

    pub(crate) fn revision(&self) -> u64 {
        self.revision.load(Ordering::SeqCst)
    }

    pub(crate) fn revise(&self) {
        self.revision.fetch_add(1, Ordering::SeqCst);
    }

    /// A write to a row of this shard.
    pub(crate) fn write(&self, table: Table, key: Vec<u8>, value: Option<Vec<u8>>) -> Write {
        Write::new(table, self.host.shared_kind.clone(), self.shard, key, value.map(Into::into))
    }

    /// The same for a row that cannot exist yet.
    pub(crate) fn insertion(&self, table: Table, key: Vec<u8>, value: Vec<u8>) -> Write {
        Write { is_new: true, ..self.write(table, key, Some(value)) }
    }

    /// Commits writes that belong to no entity. Returns whether the store has accepted them.
    pub(crate) async fn commit(self: &Arc<Self>, writes: Vec<Write>) -> bool {
        Arc::new(ActiveEntity::new(self.clone(), "".into())).commit(None, writes).await
    }

    /// The same, together with the record of the shard.
    pub(crate) async fn commit_record(self: &Arc<Self>, writes: Vec<Write>) -> bool {
        Arc::new(ActiveEntity::new(self.clone(), "".into())).commit(Some(self.record()), writes).await
    }

    /// The change that stores the record of the shard.
    pub(crate) fn record(&self) -> Change {
        let record =
            ShardRecord { floor_us: self.floor_us.load(Ordering::SeqCst), notes: self.notes.lock().clone() };
        Change { key: "".into(), record: Some(record.encode().into()), due_us: None }
    }
}
