//! The program's resolvers of conflicts between global names.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use regatta_proto::id::{Name, Pid};

use crate::actor::foreign;

/// Decides which of two processes keeps a name.
pub type Resolver = Arc<dyn Fn(&NameConflict) -> Keep + Send + Sync>;

/// A conflict, as the resolver of the earlier registration sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct NameConflict {
    /// The contested name.
    pub name: Name,
    /// The process of this node, which registered the name first.
    pub mine: Pid,
    /// The other process.
    pub other: Pid,
    /// The name of the other process's node.
    pub other_node: String,
}

/// Which process keeps the name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    /// The one on this node.
    Mine,
    /// The other one.
    Other,
}

/// The resolvers of a node's processes. They are user code, so each is dropped after the lock has been
/// released.
#[derive(Default)]
pub(crate) struct Resolvers(Mutex<BTreeMap<u64, BTreeMap<Name, Resolver>>>);

impl Resolvers {
    pub(crate) fn put(&self, serial: u64, name: Name, resolver: Resolver) {
        let before = self.0.lock().entry(serial).or_default().insert(name, resolver);
        drop(before);
    }

    pub(crate) fn find(&self, serial: u64, name: &str) -> Option<Resolver> {
        self.0.lock().get(&serial)?.get(name).cloned()
    }

    pub(crate) fn forget(&self, serial: u64, name: &str) {
        let mut all = self.0.lock();
        let Some(names) = all.get_mut(&serial) else { return };
        let before = names.remove(name);
        if names.is_empty() {
            all.remove(&serial);
        }
        drop(all);
        foreign::discard(before);
    }

    /// Removes those of a process that has ended. The caller discards them.
    #[must_use]
    pub(crate) fn take(&self, serial: u64) -> Vec<Resolver> {
        self.0.lock().remove(&serial).unwrap_or_default().into_values().collect()
    }

    /// Drops all resolvers. One that holds its node would keep the node alive for ever.
    pub(crate) fn clear(&self) {
        let all = std::mem::take(&mut *self.0.lock());
        foreign::discard(all.into_values().flat_map(BTreeMap::into_values));
    }
}

impl Drop for Resolvers {
    fn drop(&mut self) {
        self.clear();
    }
}
