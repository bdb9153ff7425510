//! What a store must do for the outbox. `tests/entities/outbox/contract.rs` checks it for each.

use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;

use regatta::Bytes;

use super::contract::{Commit, StoreError};

/// The future of an operation of an [`OutboxStore`] or an [`SqlStore`](super::SqlStore): `Box::pin(async move { … })`.
pub type StoreFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, StoreError>> + Send + 'a>>;

/// Keeps messages, effects, events and request ids beside the records of a [`Store`](super::Store), which returns it from
/// [`outbox`](super::Store::outbox).
///
/// Each [`Table`] maps a kind, a shard and a key to a value. Keys and values are bytes that the store need not understand.
/// A key has at most 1,200 of them. The rules of `Store` on instants, durability and failures apply.
pub trait OutboxStore: Send + Sync {
    /// Creates the tables unless they exist, and notes that a kind, which has been opened, has an outbox.
    fn enable(&self, kind: &'static str) -> StoreFuture<'_, ()>;

    /// The kinds that have an outbox, each with its number of shards. This also works before the tables exist.
    fn enabled(&self) -> StoreFuture<'_, Vec<(String, u32)>>;

    /// Does what [`Store::commit`](super::Store::commit) does, and applies each write together with the commit of its
    /// [fence](Write::fence), or not at all. No row occurs twice.
    fn commit_with(
        &self,
        kind: &'static str,
        commits: Vec<Commit>,
        writes: Vec<Write>,
    ) -> StoreFuture<'_, Vec<u32>>;

    /// The rows of each span in the order of their keys, all as they are at one instant. It goes through the spans in
    /// order, and takes no further row once the keys and values that it has taken amount to `bytes_max`.
    fn read(&self, kind: &'static str, spans: Vec<Span>, bytes_max: usize) -> StoreFuture<'_, Vec<Vec<Row>>>;

    /// For each of these shards, its greatest key in [`Table::Events`].
    fn last_events(&self, kind: &'static str, shards: Range<u32>) -> StoreFuture<'_, Vec<Option<Vec<u8>>>>;

    /// The number of rows of all kinds in [`Table::Messages`] and [`Table::Effects`], or `max` if that is less.
    fn backlog(&self, max: u64) -> StoreFuture<'_, u64>;
}

/// A table of an [`OutboxStore`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Table {
    /// The records of the [`Store`](super::Store), with their keys in UTF-8. No [`Write`] has this table.
    Entities,
    /// Messages that wait for their receivers.
    Messages,
    /// Effects that have no result yet.
    Effects,
    /// The feed.
    Events,
    /// The ids that callers have given to their requests, with the replies.
    Requests,
}

impl Table {
    /// Those that [`OutboxStore::enable`] creates.
    pub const OF_OUTBOX: &[Self] = &[Self::Messages, Self::Effects, Self::Events, Self::Requests];

    /// Its name in a database, such as `regatta_messages`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Entities => "regatta_entities",
            Self::Messages => "regatta_messages",
            Self::Effects => "regatta_effects",
            Self::Events => "regatta_events",
            Self::Requests => "regatta_requests",
        }
    }

    #[cfg(any(feature = "postgres", feature = "sqlite"))]
    pub(super) const fn value_column(self) -> &'static str {
        match self {
            Self::Entities => "record",
            _ => "value",
        }
    }
}

/// A change to one row.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Write {
    /// The shard of the [`Commit`] that it belongs to.
    pub fence: u32,
    /// The table of the row.
    pub table: Table,
    /// Its kind. For a message that is the receiver's, and may differ from that of the commit.
    pub kind: Arc<str>,
    /// Its shard within that kind.
    pub shard: u32,
    /// Its key.
    pub key: Vec<u8>,
    /// Its new value, which may be empty. `None` deletes the row.
    pub value: Option<Bytes>,
    /// Whether the row is known not to exist. A [`JointStore`](super::JointStore) may refuse the commit if it does.
    pub is_new: bool,
    /// Whether the commit is the result of the message or effect that this deletes. A store should fail the commit if it does not
    /// find the row, because the row may come back and would then take effect again.
    pub must_exist: bool,
}

impl Write {
    /// A write whose fence is the shard of its row.
    #[must_use]
    pub const fn new(table: Table, kind: Arc<str>, shard: u32, key: Vec<u8>, value: Option<Bytes>) -> Self {
        Self { fence: shard, table, kind, shard, key, value, is_new: false, must_exist: false }
    }
}

/// The first rows of one shard within a range of keys.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Span {
    /// Their table.
    pub table: Table,
    /// Their shard.
    pub shard: u32,
    /// The range, in the order of bytes. Its start is not above its end.
    pub keys: Range<Vec<u8>>,
    /// How many rows at most.
    pub max: u32,
}

impl Span {
    /// A span with these fields.
    #[must_use]
    pub const fn new(table: Table, shard: u32, keys: Range<Vec<u8>>, max: u32) -> Self {
        Self { table, shard, keys, max }
    }
}

/// A row that was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// Its key.
    pub key: Vec<u8>,
    /// Its value.
    pub value: Vec<u8>,
}

impl Row {
    pub(crate) const fn bytes(&self) -> usize {
        self.key.len() + self.value.len()
    }
}
