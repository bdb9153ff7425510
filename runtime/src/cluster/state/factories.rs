//! The kinds of processes that peers can start on a node.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::RwLock;
use regatta_proto::id::{Name, Pid};
use rustc_hash::FxHashMap;

use crate::actor::{Runtime, foreign};

/// A factory: spawns one process from the caller's arguments and returns its pid.
pub type Spawnable = Arc<dyn Fn(&Runtime, Vec<u8>) -> Pid + Send + Sync>;

/// The factories of a node.
#[derive(Default)]
pub(crate) struct Factories {
    registered: RwLock<FxHashMap<Name, Spawnable>>,
}

impl Factories {
    pub(crate) fn find(&self, name: &str) -> Option<Spawnable> {
        self.registered.read().get(name).cloned()
    }

    pub(crate) fn names(&self) -> BTreeSet<Name> {
        self.registered.read().keys().cloned().collect()
    }

    pub(crate) fn register(&self, name: Name, factory: Spawnable) {
        let before = self.registered.write().insert(name, factory);
        drop(before);
    }

    /// Drops all factories. One that holds its node would keep the node alive for ever.
    pub(crate) fn clear(&self) {
        let all = std::mem::take(&mut *self.registered.write());
        foreign::discard(all);
    }
}

impl Drop for Factories {
    fn drop(&mut self) {
        self.clear();
    }
}
