//! The way from a node to the store, with faults that a test switches on.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use regatta_entities::store::{Commit, Epoch, Opened, Simulated, Store, StoreError};
use regatta_harness::behaviour::Setup;
use tokio::time::sleep;

/// What is wrong in this run.
#[derive(Default)]
pub(crate) struct Faults {
    /// The nodes that do not reach the store.
    pub(crate) cut: Mutex<BTreeSet<String>>,
    /// Whether they learn that only after 5 s.
    pub(crate) is_silent: AtomicBool,
    /// Whether they can still open it, as with a role that may not read the records.
    pub(crate) is_open: AtomicBool,
    pub(crate) is_locked: AtomicBool,
    /// Whether the next commit fails after it has taken effect.
    pub(crate) loses_reply: AtomicBool,
    /// How often the bad key has blocked a node.
    pub(crate) blocks: AtomicU64,
}

/// The store as one node sees it. It writes 50 MB a second.
pub(crate) struct Way {
    store: Arc<Simulated>,
    faults: Arc<Faults>,
    node: String,
}

impl Way {
    pub(crate) fn of(setup: &Setup) -> Self {
        Self { store: setup.shared(), faults: setup.shared(), node: setup.node.clone() }
    }

    async fn reach(&self) -> Result<&Simulated, StoreError> {
        if !self.faults.cut.lock().contains(&self.node) {
            return Ok(&self.store);
        }
        sleep(Duration::from_millis(if self.faults.is_silent.load(Relaxed) { 5_000 } else { 1 })).await;
        Err(StoreError::new("the store is not reached"))
    }
}

impl Store for Way {
    async fn open(&self, kind: &'static str, shards: u32) -> Result<Opened, StoreError> {
        let store = if self.faults.is_open.load(Relaxed) { &self.store } else { self.reach().await? };
        store.open(kind, shards).await
    }

    async fn claim(&self, kind: &'static str, shard: u32) -> Result<Epoch, StoreError> {
        self.reach().await?.claim(kind, shard).await
    }

    async fn load(&self, kind: &'static str, shard: u32, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        self.reach().await?.load(kind, shard, key).await
    }

    async fn commit(&self, kind: &'static str, commits: Vec<Commit>) -> Result<Vec<u32>, StoreError> {
        let store = self.reach().await?;
        let changes = || commits.iter().flat_map(|commit| &commit.changes);
        if self.faults.is_locked.load(Relaxed) && changes().any(|change| &*change.key == BAD) {
            sleep(Duration::from_millis(2)).await;
            return Err(StoreError::new("it is locked").because_of(vec![BAD.into()]));
        }

        let bytes: usize =
            changes().filter_map(|change| change.record.as_ref()).map(|record| record.len()).sum();
        sleep(Duration::from_millis(bytes as u64 / 50_000)).await;
        let applied = store.commit(kind, commits).await?;
        if self.faults.loses_reply.swap(false, Relaxed) {
            return Err(StoreError::new("the reply was lost"));
        }
        Ok(applied)
    }

    async fn due(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        now_us: u64,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        self.reach().await?.due(kind, shards, now_us, max).await
    }

    async fn keys(
        &self,
        kind: &'static str,
        shards: Range<u32>,
        first: &str,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        self.reach().await?.keys(kind, shards, first, max).await
    }
}

pub(crate) const BAD: &str = "bad";
