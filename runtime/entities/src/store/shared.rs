//! A store that is chosen when the program runs.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use regatta::cluster::{Roster, RosterFuture, RosterRow, RosterWrite};

use super::roster::admit;
use super::{
    Commit, Epoch, JointStore, Opened, OutboxStore, RosterStore, SqlStore, Store, StoreError, Timer, erased,
};

/// A store of any type, so that code need not be generic over it. Clones share the store.
///
/// It is also the [`Roster`] of the nodes that use it: `builder.roster(store.clone())`.
///
/// ```no_run
/// use regatta_entities::store::SharedStore;
///
/// let store = SharedStore::connect(&std::env::var("DATABASE")?)?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct SharedStore {
    store: Arc<dyn erased::AnyStore>,
    /// Whether the store had its mark at the last read of the roster.
    is_marked: Arc<AtomicBool>,
}

impl SharedStore {
    /// Wraps a store.
    pub fn new(store: impl Store) -> Self {
        Self { store: Arc::new(store), is_marked: Arc::default() }
    }

    /// PostgreSQL for a URL or settings, which have a `:` or a `=`, and otherwise the SQLite file with this path. This needs
    /// the feature `sqlite`, and `postgres` for PostgreSQL.
    ///
    /// # Errors
    /// Those of `Postgres::new` and [`Sqlite::open`](super::Sqlite::open), or the feature is missing.
    #[cfg(feature = "sqlite")]
    pub fn connect(place: &str) -> Result<Self, StoreError> {
        if place.contains([':', '=']) && !std::path::Path::new(place).exists() {
            #[cfg(feature = "postgres")]
            return super::Postgres::new(place).map(Self::new);
            #[cfg(not(feature = "postgres"))]
            return Err(StoreError::new(
                "this build has no PostgreSQL; build it with the feature `postgres` of `regatta-entities`",
            ));
        }
        super::Sqlite::open(place).map(Self::new)
    }
}

impl fmt::Debug for SharedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedStore").finish_non_exhaustive()
    }
}

impl Store for SharedStore {
    async fn open(&self, kind: &'static str, shards: u32) -> Result<Opened, StoreError> {
        self.store.open(kind, shards).await
    }

    async fn claim(&self, kind: &'static str, shard: u32) -> Result<Epoch, StoreError> {
        self.store.claim(kind, shard).await
    }

    async fn load(&self, kind: &'static str, shard: u32, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        self.store.load(kind, shard, key).await
    }

    async fn commit(&self, kind: &'static str, commits: Vec<Commit>) -> Result<Vec<u32>, StoreError> {
        self.store.commit(kind, commits).await
    }

    async fn due(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        now_us: u64,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        self.store.due(kind, shards, now_us, max).await
    }

    async fn timers(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        due_us: Range<u64>,
        max: u32,
    ) -> Result<Option<Vec<Timer>>, StoreError> {
        self.store.timers(kind, shards, due_us, max).await
    }

    async fn keys(
        &self,
        kind: &'static str,
        shards: Range<u32>,
        first: &str,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        self.store.keys(kind, shards, first, max).await
    }

    async fn kinds(&self) -> Result<Vec<(String, u32)>, StoreError> {
        self.store.kinds().await
    }

    fn concerns(&self) -> Vec<String> {
        self.store.concerns()
    }

    fn outbox(&self) -> Option<&dyn OutboxStore> {
        self.store.outbox()
    }

    fn sql(&self) -> Option<&dyn SqlStore> {
        self.store.sql()
    }

    fn joint(&self) -> Option<&dyn JointStore> {
        self.store.joint()
    }

    fn roster(&self) -> Option<&dyn RosterStore> {
        self.store.roster()
    }
}

impl Roster for SharedStore {
    fn read(&self, known: u64) -> RosterFuture<'_, Vec<RosterRow>> {
        Box::pin(async move {
            let roster = self.store.roster().ok_or_else(StoreError::no_roster)?;
            // After a failure, the mark may be gone. Looking for it gives a better error than a missing table does.
            if !self.is_marked.swap(false, Relaxed) {
                admit(roster, true).await?;
            }

            let rows = roster.read_roster(known).await?;
            self.is_marked.store(true, Relaxed);
            Ok(rows)
        })
    }

    fn write(&self, write: RosterWrite) -> RosterFuture<'_, bool> {
        Box::pin(async {
            Ok(self.store.roster().ok_or_else(StoreError::no_roster)?.write_roster(write).await?)
        })
    }
}
