//! A second environment, whose nodes have the same CA and get the addresses of crashed nodes, but have their own store.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::Mutex;
use regatta::cluster::RosterWrite;
use regatta_entities::store::{RosterStore, Simulated, StoreId};
use regatta_harness::behaviour::Setup;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Environment {
    Own,
    Other,
}

#[derive(Default)]
struct Environments {
    /// That of the current start of each node with a roster.
    nodes: Mutex<BTreeMap<String, Environment>>,
    other_store: Arc<Simulated>,
    is_copied: AtomicBool,
}

impl Environment {
    /// Decides on a node that is about to start. Those in the argument `reused` are of the other environment from their second start on.
    pub(crate) fn assign(setup: &Setup) {
        let environments = setup.shared::<Environments>();
        let mut nodes = environments.nodes.lock();
        let is_reused = nodes.contains_key(&setup.node) && lists(setup, "reused");
        nodes.insert(setup.node.clone(), if is_reused { Self::Other } else { Self::Own });

        // A copy has the id of the original.
        if setup.number("is_copy", 0) == 0 {
            environments.other_store.set_id(StoreId(1));
        }
    }

    pub(crate) fn of(setup: &Setup) -> Self {
        setup.shared::<Environments>().nodes.lock().get(&setup.node).copied().unwrap_or(Self::Own)
    }

    pub(crate) fn store(self, setup: &Setup) -> Arc<Simulated> {
        match self {
            Self::Own => setup.shared(),
            Self::Other => setup.shared::<Environments>().other_store.clone(),
        }
    }

    /// The callers of the other environment use only keys with this prefix, and no others do.
    pub(crate) fn of_key(key: &str) -> Self {
        if key.starts_with(OTHER_KEYS) { Self::Other } else { Self::Own }
    }
}

/// With the argument `is_copy`, the first node of the other environment copies the roster, as the restore of a dump does.
pub(crate) async fn copy_roster(setup: &Setup) {
    let environments = setup.shared::<Environments>();
    if setup.number("is_copy", 0) == 0 || environments.is_copied.swap(true, Relaxed) {
        return;
    }

    // A fault point may make the copy incomplete, which is a copy all the same.
    let copy = &environments.other_store;
    let _ = copy.mark().await;
    for row in setup.shared::<Simulated>().read_roster(0).await.unwrap_or_default() {
        let _ = copy.write_roster(RosterWrite::Insert(row)).await;
    }
}

/// Whether a list among the arguments has the node's name.
pub(crate) fn lists(setup: &Setup, argument: &str) -> bool {
    setup.args[argument].as_array().is_some_and(|nodes| nodes.iter().any(|node| *node == *setup.node))
}

pub(crate) const OTHER_KEYS: &str = "other-environment";
