//! What a store must do. `tests/entities/stores.rs` checks it for each.

use std::error::Error;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use regatta::Bytes;
use thiserror::Error;

use super::joint::JointStore;
use super::outbox::{OutboxStore, Table};
use super::roster::RosterStore;
use super::sql::SqlStore;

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
    ///
    /// A kind with projections also claims the number of each shard plus 4,096, as a counter. A store that refuses those
    /// numbers works, but a node that stops right after its claims then causes a rebuild.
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

    /// The first `max` keys of these shards that are due within a range of times, each with its time. With it, a host asks only
    /// when a timer is near. The default returns `None`, and the host then calls [`due`](Self::due) twice a second.
    fn timers(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        due_us: Range<u64>,
        max: u32,
    ) -> impl Future<Output = Result<Option<Vec<Timer>>, StoreError>> + Send {
        let _ = (kind, shards, due_us, max);
        async { Ok(None) }
    }

    /// The first `max` keys of these shards from `first` on, in the order of their bytes. Operators, scans and exports need this;
    /// the default refuses it.
    fn keys(
        &self,
        kind: &'static str,
        shards: Range<u32>,
        first: &str,
        max: u32,
    ) -> impl Future<Output = Result<Vec<String>, StoreError>> + Send {
        let _ = (kind, shards, first, max);
        async { Err(StoreError::new("this store cannot list keys; implement `Store::keys`")) }
    }

    /// Each kind that was opened, with its number of shards. Exports need this; the default refuses it.
    fn kinds(&self) -> impl Future<Output = Result<Vec<(String, u32)>, StoreError>> + Send {
        async { Err(StoreError::new("this store cannot list kinds; implement `Store::kinds`")) }
    }

    /// What is wrong with the store although it works, for `check`. This must not wait.
    fn concerns(&self) -> Vec<String> {
        Vec::new()
    }

    /// The store itself, if it can keep an outbox, which entities need. By default it cannot, and serves only as a roster.
    fn outbox(&self) -> Option<&dyn OutboxStore> {
        None
    }

    /// The store itself, if one commit can serve several kinds. By default it cannot.
    fn joint(&self) -> Option<&dyn JointStore> {
        None
    }

    /// The store itself, if it can run the SQL of [projections](crate::Projection). By default it cannot.
    fn sql(&self) -> Option<&dyn SqlStore> {
        None
    }

    /// The store itself, if it can keep the [roster](regatta::cluster::Roster) of its cluster. By default it cannot.
    fn roster(&self) -> Option<&dyn RosterStore> {
        None
    }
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

/// A key, and the [time](Change::due_us) from which it is due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timer {
    /// The key.
    pub key: String,
    /// In microseconds since 1970.
    pub due_us: u64,
}

/// Why an operation of a store has failed. It may have taken effect all the same.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{text}")]
pub struct StoreError {
    text: String,
    pub(crate) scope: Scope,
}

/// What an error says beyond its text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Scope {
    Unknown,
    /// Waiting does not help.
    Lasting,
    /// The database does not hold the store that the client has found there first, or not all of it.
    Replaced,
    /// A commit has had no effect, and would have had one without these keys.
    Keys(Vec<Arc<str>>),
    /// The same for the rows of these writes to the outbox.
    Rows(Vec<(Table, Vec<u8>)>),
    /// The same for rows that the store cannot name.
    SomeRows,
}

impl StoreError {
    /// An error with this text.
    pub fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), scope: Scope::Unknown }
    }

    /// An error that waiting does not mend, such as a wrong password. A node that gets it from [`Store::open`] gives up at once.
    #[must_use]
    pub fn lasting(self) -> Self {
        Self { scope: Scope::Lasting, ..self }
    }

    /// An error of a [`Store::commit`] that has had no effect at all, because these keys cannot be written for now. The node
    /// commits the others without them.
    #[must_use]
    pub fn because_of(self, keys: Vec<Arc<str>>) -> Self {
        Self { scope: Scope::Keys(keys), ..self }
    }

    /// The same for [`OutboxStore::commit_with`], with the table and the key of each row that cannot be written for now.
    #[must_use]
    pub fn because_of_rows(self, rows: Vec<(Table, Vec<u8>)>) -> Self {
        Self { scope: Scope::Rows(rows), ..self }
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
        Self::new(text.replace('\n', "; "))
    }

    /// Whether the database has no store, an incomplete one, or another one than this client has used, as during a restore. The
    /// operation has had no effect. The client works again once its own store is back.
    #[must_use]
    pub fn is_replaced(&self) -> bool {
        self.scope == Scope::Replaced
    }

    pub(crate) fn no_outbox() -> Self {
        Self::new("entities need a store that implements `Store::outbox`").lasting()
    }

    pub(crate) fn no_sql() -> Self {
        Self::new("this store runs no SQL; implement `Store::sql`, or give `Simulated` the feature `sqlite`")
            .lasting()
    }

    pub(crate) fn no_roster() -> Self {
        Self::new("this store keeps no roster; implement `Store::roster`").lasting()
    }
}

/// What the stores in databases share.
#[cfg(any(feature = "postgres", feature = "sqlite"))]
impl StoreError {
    pub(super) fn replaced(text: impl Into<String>) -> Self {
        Self { text: text.into(), scope: Scope::Replaced }
    }

    /// An error of a commit that has had no effect, and that a part of its rows may not have.
    pub(super) fn because_of_some_rows(self) -> Self {
        Self { scope: Scope::SomeRows, ..self }
    }

    pub(super) fn row_unchanged() -> Self {
        Self::new(
            "the database has not found a row or has left it unchanged, so the commit was rolled back; if that lasts, \
             look for a trigger or a policy on the store's tables",
        )
        .because_of_some_rows()
    }

    pub(super) fn store_gone(known: StoreId) -> Self {
        Self::replaced(format!(
            "this node's store {known} is gone from the database; restore the store, or restart the nodes to begin with an empty one"
        ))
    }

    pub(super) fn unless_same_store(known: StoreId, found: StoreId) -> Result<(), Self> {
        if known == found {
            return Ok(());
        }
        Err(Self::replaced(format!(
            "the database has the store {found} in place of this node's store {known}; restore the store, or restart the nodes to \
             use the new one"
        )))
    }

    pub(super) fn incomplete_store(why: &str) -> Self {
        Self::replaced(format!(
            "the store is incomplete, as during a restore: {why}; let the restore finish, or restore the store again"
        ))
    }

    pub(super) fn mixed_stores(rows: u64) -> Self {
        Self::replaced(format!(
            "`regatta_store` has {rows} rows, so a dump was restored over another store, and the tables may mix the two; stop the \
             nodes, and restore the dump into an empty database"
        ))
    }

    /// A client that has seen the mark must not create the roster again.
    pub(super) fn unless_still_marked(mode: super::StoreMode) -> Result<(), Self> {
        if mode == super::StoreMode::Roster { Ok(()) } else { Err(Self::other_mode()) }
    }

    /// The error of a claim by a client that has not seen the store get its mark, or lose it.
    pub(super) fn other_mode() -> Self {
        Self::new(
            "the store has changed between majorities and a roster since this node started; stop the node",
        )
        .lasting()
    }

    /// Refuses tables of a later release.
    pub(super) fn unless_known_format(format: i32) -> Result<(), Self> {
        match format {
            1..=3 => Ok(()),
            _ => Err(Self::new(format!(
                "its tables have format {format}, and this release reads 1 to 3; upgrade Regatta"
            ))
            .lasting()),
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

    async fn timers(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        due_us: Range<u64>,
        max: u32,
    ) -> Result<Option<Vec<Timer>>, StoreError> {
        S::timers(self, kind, shards, due_us, max).await
    }

    async fn keys(
        &self,
        kind: &'static str,
        shards: Range<u32>,
        first: &str,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        S::keys(self, kind, shards, first, max).await
    }

    async fn kinds(&self) -> Result<Vec<(String, u32)>, StoreError> {
        S::kinds(self).await
    }

    fn concerns(&self) -> Vec<String> {
        S::concerns(self)
    }

    fn outbox(&self) -> Option<&dyn OutboxStore> {
        S::outbox(self)
    }

    fn sql(&self) -> Option<&dyn SqlStore> {
        S::sql(self)
    }

    fn joint(&self) -> Option<&dyn JointStore> {
        S::joint(self)
    }

    fn roster(&self) -> Option<&dyn RosterStore> {
        S::roster(self)
    }
}
