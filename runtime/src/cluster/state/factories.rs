//! The kinds of processes that peers can start on a node.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::RwLock;
use regatta_proto::id::{Name, Pid};
use rustc_hash::FxHashMap;

use crate::actor::{Runtime, foreign};
use crate::server::CodecError;

/// A factory: spawns one process from the caller's arguments and returns its pid.
pub type Spawnable = Arc<dyn Fn(&Runtime, Vec<u8>) -> Pid + Send + Sync>;

/// A factory as a node keeps it.
#[derive(Clone)]
pub(crate) enum Maker {
    Process(Spawnable),
    Server(Arc<MakeServer>),
}

type MakeServer = dyn Fn(&Runtime, ServerOrder<'_>) -> Result<Pid, CodecError> + Send + Sync;

/// What the factory of a server is asked for.
pub(crate) enum ServerOrder<'a> {
    /// The caller waits for the start, so the server takes the name itself.
    Start { cbor: &'a [u8], global: Option<String> },
    /// The caller does not know the types.
    Spawn { json: &'a [u8] },
}

/// The factories of a node.
#[derive(Default)]
pub(crate) struct Factories {
    registered: RwLock<FxHashMap<Name, Maker>>,
}

impl Factories {
    pub(crate) fn find(&self, name: &str) -> Option<Maker> {
        self.registered.read().get(name).cloned()
    }

    pub(crate) fn names(&self) -> BTreeSet<Name> {
        self.registered.read().keys().cloned().collect()
    }

    pub(crate) fn register(&self, name: Name, factory: Maker) {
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
