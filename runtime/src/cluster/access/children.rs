//! The processes that peers have spawned on this node.

use std::collections::{BTreeMap, BTreeSet};

use regatta_proto::access::Principal;
use regatta_proto::host::PeerConnectionId;
use regatta_proto::id::Name;

/// A live process that a peer has spawned.
#[derive(Debug)]
pub(crate) struct Child {
    pub(crate) spawner: Principal,
    pub(crate) factory: Name,
    /// The connection that it ends with.
    pub(crate) bound_to: Option<PeerConnectionId>,
}

/// All of them, by serial.
#[derive(Debug, Default)]
pub(crate) struct Children {
    live: BTreeMap<u64, Child>,
    bound: BTreeSet<(PeerConnectionId, u64)>,
    /// What counts against each peer's quota: its children, and its requests whose factory has yet to return.
    counts: BTreeMap<Principal, usize>,
}

impl Children {
    pub(crate) fn count(&self, spawner: &Principal) -> usize {
        self.counts.get(spawner).copied().unwrap_or(0)
    }

    /// Takes one place of a peer's quota.
    pub(crate) fn reserve(&mut self, spawner: &Principal) {
        *self.counts.entry(spawner.clone()).or_default() += 1;
    }

    /// Returns a place.
    pub(crate) fn release(&mut self, spawner: &Principal) {
        if let Some((spawner, count @ 2..)) = self.counts.remove_entry(spawner) {
            self.counts.insert(spawner, count - 1);
        }
    }

    pub(crate) fn insert(&mut self, serial: u64, child: Child) {
        self.reserve(&child.spawner);
        self.bound.extend(child.bound_to.map(|connection| (connection, serial)));
        self.live.insert(serial, child);
    }

    /// A process has ended, which may be a child.
    pub(crate) fn remove(&mut self, serial: u64) {
        let Some(child) = self.live.remove(&serial) else { return };
        self.release(&child.spawner);
        if let Some(connection) = child.bound_to {
            self.bound.remove(&(connection, serial));
        }
    }

    /// The factory of a process, if `spawner` has spawned it.
    pub(crate) fn factory_of(&self, serial: u64, spawner: &Principal) -> Option<Name> {
        self.live.get(&serial).filter(|child| child.spawner == *spawner).map(|child| child.factory.clone())
    }

    /// The children that end with a connection.
    pub(crate) fn bound_to(&self, connection: PeerConnectionId) -> Vec<u64> {
        self.bound.range((connection, 0)..=(connection, u64::MAX)).map(|(_, serial)| *serial).collect()
    }
}
