//! What a store must do. `tests/entities/stores.rs` checks it for each.

use std::error::Error;
use std::fmt;
use std::sync::Arc;

use regatta::Bytes;
use thiserror::Error;

/// Keeps records by kind, shard and key, for all nodes of a cluster.
///
/// Each operation must take effect at one instant, be durable when it returns, and end within a few seconds. One that fails
/// or is dropped may still take effect, at any later time.
pub trait Store: Send + Sync + 'static {
    /// Notes that a kind has this many shards, unless the store has it already.
    fn open(
        &self,
        kind: &'static str,
        shards: u32,
    ) -> impl Future<Output = Result<Opened, StoreError>> + Send;

    /// Raises the epoch of a shard, and returns it. No commit under an earlier epoch takes effect from then on.
    fn claim(&self, kind: &'static str, shard: u32)
    -> impl Future<Output = Result<Epoch, StoreError>> + Send;

    /// The record of a key.
    fn load(
        &self,
        kind: &'static str,
        shard: u32,
        key: &str,
    ) -> impl Future<Output = Result<Option<Vec<u8>>, StoreError>> + Send;

    /// Applies each commit as a whole if its epoch is that of its shard, and returns those shards. No shard occurs twice.
    fn commit(
        &self,
        kind: &'static str,
        commits: Vec<Commit>,
    ) -> impl Future<Output = Result<Vec<u32>, StoreError>> + Send;

    /// At most `max` keys of these shards that are due at `now_us`, the earliest first.
    fn due(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        now_us: u64,
        max: u32,
    ) -> impl Future<Output = Result<Vec<String>, StoreError>> + Send;
}

/// What [`Store::open`] finds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Opened {
    /// That of the store.
    pub id: StoreId,
    /// The number of shards with which the kind was first opened.
    pub shards: u32,
}

/// A random number that a store gets when it is created. Nodes compare it, to be sure that they use the same store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoreId(pub u64);

impl fmt::Display for StoreId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// How often a shard has been claimed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Epoch(pub u64);

/// Changes to one shard. Without any, it only checks the epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Commit {
    /// The shard.
    pub shard: u32,
    /// What its owner has claimed.
    pub epoch: Epoch,
    /// At most one for each key.
    pub changes: Vec<Change>,
}

/// A change to one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// Any text of up to 512 bytes, also an empty one.
    pub key: Arc<str>,
    /// The new record. `None` deletes the key.
    pub record: Option<Bytes>,
    /// From when on [`Store::due`] returns the key, in microseconds since 1970. It is below 2<sup>63</sup>.
    pub due_us: Option<u64>,
}

/// Why an operation of a store has failed. It may have taken effect all the same.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct StoreError(String);

impl StoreError {
    /// An error with this text.
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// An error with the text of another, and those of its sources that it does not repeat.
    #[must_use]
    pub fn of(error: &dyn Error) -> Self {
        let mut text = error.to_string();
        for source in
            std::iter::successors(error.source(), |error| (*error).source()).map(ToString::to_string)
        {
            if !text.contains(&source) {
                text = format!("{text}: {source}");
            }
        }
        // PostgreSQL puts details on lines of their own.
        Self(text.replace('\n', "; "))
    }

    /// Refuses tables of another format than the one that this release has.
    #[cfg(any(feature = "postgres", feature = "sqlite"))]
    pub(super) fn unless_format_1(format: i32) -> Result<(), Self> {
        match format {
            1 => Ok(()),
            _ => Err(Self(format!(
                "its tables have format {format}, and this release reads 1; upgrade Regatta"
            ))),
        }
    }
}

/// Several kinds can share a store.
impl<S: Store> Store for Arc<S> {
    async fn open(&self, kind: &'static str, shards: u32) -> Result<Opened, StoreError> {
        S::open(self, kind, shards).await
    }

    async fn claim(&self, kind: &'static str, shard: u32) -> Result<Epoch, StoreError> {
        S::claim(self, kind, shard).await
    }

    async fn load(&self, kind: &'static str, shard: u32, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        S::load(self, kind, shard, key).await
    }

    async fn commit(&self, kind: &'static str, commits: Vec<Commit>) -> Result<Vec<u32>, StoreError> {
        S::commit(self, kind, commits).await
    }

    async fn due(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        now_us: u64,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        S::due(self, kind, shards, now_us, max).await
    }
}
