//! Finds the owner of a shard for a caller, and never one with another store.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use parking_lot::RwLock;
use regatta::{Name, Pid, Runtime};

use crate::error::Cause;
use crate::placement::{Layout, shard_name, shard_of};
use crate::store::StoreId;

/// The hosts of one kind, as one caller knows them. It stays with the first store that it has seen.
pub(crate) struct Routes {
    kind: &'static str,
    runtime: Runtime,
    known: RwLock<Option<Arc<Table>>>,
}

/// Where an attempt goes.
pub(crate) struct Route {
    pub(crate) shard: u32,
    pub(crate) owner: Pid,
    pub(crate) has_store: bool,
}

struct Table {
    layout: Layout,
    shards: Vec<OnceLock<Entry>>,
}

struct Entry {
    name: Name,
    /// The incarnation of the last owner that was found to have the layout. A host never changes its layout.
    checked: AtomicU64,
}

impl Routes {
    pub(crate) fn new(runtime: &Runtime, kind: &'static str) -> Self {
        Self { kind, runtime: runtime.clone(), known: RwLock::default() }
    }

    pub(crate) fn find(&self, key: &str) -> Result<Route, Cause> {
        let known = self.known.read().clone();
        let table = known.or_else(|| self.refresh_table()).ok_or_else(|| self.no_host())?;
        let shard = shard_of(key, table.layout.shards);
        let entry = table.shards[shard as usize].get_or_init(|| Entry {
            name: Name::new(shard_name(self.kind, shard)).expect("a kind and a number make a name"),
            checked: AtomicU64::new(0),
        });

        // The name alone proves nothing: the hosts of another store have the same names.
        let has_layout = |owner: &Pid| {
            let node = owner.incarnation();
            if entry.checked.load(Relaxed) == node.raw() {
                return true;
            }
            let has_layout = table.layout.is_that_of(&self.runtime, self.kind, node);
            if has_layout {
                entry.checked.store(node.raw(), Relaxed);
            }
            has_layout
        };
        match self.runtime.whereis_global(&entry.name) {
            Some(owner) if has_layout(&owner) => {
                Ok(Route { shard, owner, has_store: table.layout.store.is_some() })
            }
            Some(_) if self.has_only_strangers() => Err(Cause::OtherStore(self.kind)),
            _ => Err(Cause::NoOwner(entry.name.to_string())),
        }
    }

    /// Learns the layout from the hosts. `None` while none is ready, and then the last layout stays in use.
    pub(crate) fn refresh(&self) -> Option<Layout> {
        self.refresh_table().map(|table| table.layout)
    }

    /// The store that the caller has used.
    pub(crate) fn store(&self) -> Option<StoreId> {
        self.known.read().as_ref()?.layout.store
    }

    /// Why [`refresh`](Self::refresh) has found no layout.
    pub(crate) fn no_host(&self) -> Cause {
        if self.has_only_strangers() { Cause::OtherStore(self.kind) } else { Cause::NoHost(self.kind) }
    }

    fn has_only_strangers(&self) -> bool {
        Layout::prevailing(&self.runtime, self.kind).is_some()
            && Layout::for_caller(&self.runtime, self.kind, self.store()).is_none()
    }

    fn refresh_table(&self) -> Option<Arc<Table>> {
        let layout = Layout::for_caller(&self.runtime, self.kind, self.store())?;
        let mut known = self.known.write();
        known.take_if(|table| table.layout != layout);
        let new =
            || Arc::new(Table { layout, shards: (0..layout.shards).map(|_| OnceLock::new()).collect() });
        Some(known.get_or_insert_with(new).clone())
    }
}
