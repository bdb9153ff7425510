//! What a store must do so that one commit can serve several kinds. `tests/entities/outbox/joint.rs` checks it for each.

use std::any::Any;
use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use regatta::Bytes;

use super::contract::Commit;
use super::outbox::{StoreFuture, Table, Write};

/// Commits the changes of several kinds together. A [`Store`](super::Store) returns it from [`joint`](super::Store::joint).
///
/// It only adds speed: the kinds of a node share their commits, and most messages reach their receivers without a read.
/// The rules of [`Store`](super::Store) on instants, durability and failures apply.
pub trait JointStore: Send + Sync {
    /// Applies all of a commit if each of its shards has the given epoch and each condition holds. Otherwise it applies nothing.
    fn commit_jointly(&self, commit: JointCommit) -> StoreFuture<'_, Verdict>;

    /// Kinds share their commits if their stores return the same value. So keep one for all clones of a store.
    fn sharing(&self) -> &Sharing;
}

/// Changes to several kinds, which take effect together. No row is written twice.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct JointCommit {
    /// At most one for each kind.
    pub parts: Vec<Part>,
    /// What must be stored before the commit.
    pub conditions: Vec<Condition>,
}

/// The arguments of [`commit_with`](super::OutboxStore::commit_with) for one kind of a [`JointCommit`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Part {
    /// The kind.
    pub kind: &'static str,
    /// At least one.
    pub commits: Vec<Commit>,
    /// Those to the outbox.
    pub writes: Vec<Write>,
    /// Whether a changed key has a record already, if its owner knows that. A store may refuse the commit if this is wrong.
    pub has_record: HashMap<Arc<str>, bool>,
}

impl Part {
    /// A part that knows nothing about the stored records.
    #[must_use]
    pub fn new(kind: &'static str, commits: Vec<Commit>, writes: Vec<Write>) -> Self {
        Self { kind, commits, writes, has_record: HashMap::new() }
    }
}

/// A shard has no row from one key up to another, and has a given value or no row at that other key.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Condition {
    /// [`Table::Messages`] or [`Table::Entities`].
    pub table: Table,
    /// The kind of the shard.
    pub kind: &'static str,
    /// The shard.
    pub shard: u32,
    /// Where the keys without a row begin. It is not above `key`.
    pub first: Vec<u8>,
    /// The key behind them.
    pub key: Vec<u8>,
    /// The value of its row. With `None`, it has no row.
    pub value: Option<Bytes>,
}

impl Condition {
    /// The condition that this key has this value. Earlier keys do not matter.
    #[must_use]
    pub fn new(table: Table, kind: &'static str, shard: u32, key: Vec<u8>, value: Option<Bytes>) -> Self {
        Self { table, kind, shard, first: key.clone(), key, value }
    }

    /// The one row that decides the condition.
    #[cfg(any(feature = "simulated", feature = "sqlite"))]
    pub(super) fn span(&self) -> super::Span {
        super::Span::new(self.table, self.shard, self.first.clone()..[&self.key[..], &[0]].concat(), 1)
    }

    /// Whether it holds, given the first row of its [`span`](Self::span).
    #[cfg(any(feature = "simulated", feature = "sqlite"))]
    pub(super) fn holds(&self, first: Option<&super::Row>) -> bool {
        match first {
            Some(row) => row.key == self.key && self.value.as_deref() == Some(&row.value),
            None => self.value.is_none(),
        }
    }
}

/// What a store has done with a [`JointCommit`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// All of it has taken effect.
    Applied,
    /// Nothing has taken effect, because the conditions with these indices do not hold.
    Unmet(Vec<usize>),
    /// Nothing has taken effect, for another reason, such as an old epoch or a locked row. Each kind then commits by itself.
    Refused,
}

/// Where the kinds that use one store find each other. A [`JointStore`] only keeps it.
#[derive(Default)]
pub struct Sharing {
    /// By the incarnation of the node, because the nodes of a test may share a store.
    nodes: Mutex<BTreeMap<u64, Weak<dyn Any + Send + Sync>>>,
}

impl Sharing {
    /// The value of a node, which lives for as long as the node uses it.
    pub(crate) fn of<T: Any + Default + Send + Sync>(&self, node: u64) -> Arc<T> {
        let mut nodes = self.nodes.lock();
        nodes.retain(|_, shared| shared.strong_count() > 0);

        let known = nodes.get(&node).and_then(Weak::upgrade).and_then(|shared| shared.downcast().ok());
        let shared: Arc<T> = known.unwrap_or_default();
        nodes.insert(node, Arc::<T>::downgrade(&shared));
        shared
    }
}

impl fmt::Debug for Sharing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sharing").finish_non_exhaustive()
    }
}
