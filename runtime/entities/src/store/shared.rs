//! A store that is chosen when the program runs.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use super::{Commit, Epoch, Opened, OutboxStore, SqlStore, Store, StoreError, erased};

/// A store of any type, so that code need not be generic over it. Clones share the store.
///
/// ```
/// use regatta_entities::store::{SharedStore, Simulated};
///
/// let store = match std::env::var("DATABASE") {
///     Ok(place) => SharedStore::connect(&place)?,
///     Err(_) => SharedStore::new(Simulated::default()),
/// };
/// # Ok::<(), regatta_entities::store::StoreError>(())
/// ```
#[derive(Clone)]
pub struct SharedStore(Arc<dyn erased::AnyStore>);

impl SharedStore {
    /// Wraps a store.
    pub fn new(store: impl Store) -> Self {
        Self(Arc::new(store))
    }

    /// PostgreSQL for a URL or settings, which have a `:` or a `=`, and otherwise the SQLite file with this path. This needs
    /// the feature `sqlite`, and `postgres-tls` for PostgreSQL.
    ///
    /// # Errors
    /// Those of `Postgres::configure` and [`Sqlite::open`](super::Sqlite::open), or the feature is missing.
    #[cfg(feature = "sqlite")]
    pub fn connect(place: &str) -> Result<Self, StoreError> {
        if place.contains([':', '=']) && !std::path::Path::new(place).exists() {
            #[cfg(feature = "postgres-tls")]
            return super::Postgres::configure(place).map(Self::new);
            #[cfg(not(feature = "postgres-tls"))]
            return Err(StoreError::new(
                "this build has no PostgreSQL; build it with the feature `postgres-tls` of `regatta-entities`",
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
        self.0.open(kind, shards).await
    }

    async fn claim(&self, kind: &'static str, shard: u32) -> Result<Epoch, StoreError> {
        self.0.claim(kind, shard).await
    }

    async fn load(&self, kind: &'static str, shard: u32, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        self.0.load(kind, shard, key).await
    }

    async fn commit(&self, kind: &'static str, commits: Vec<Commit>) -> Result<Vec<u32>, StoreError> {
        self.0.commit(kind, commits).await
    }

    async fn due(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        now_us: u64,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        self.0.due(kind, shards, now_us, max).await
    }

    async fn keys(
        &self,
        kind: &'static str,
        shards: Range<u32>,
        first: &str,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        self.0.keys(kind, shards, first, max).await
    }

    async fn kinds(&self) -> Result<Vec<(String, u32)>, StoreError> {
        self.0.kinds().await
    }

    fn concerns(&self) -> Vec<String> {
        self.0.concerns()
    }

    fn outbox(&self) -> Option<&dyn OutboxStore> {
        self.0.outbox()
    }

    fn sql(&self) -> Option<&dyn SqlStore> {
        self.0.sql()
    }
}
