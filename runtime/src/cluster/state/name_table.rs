//! Global names as a node sees them, with a running digest, so that two nodes can compare what they know in
//! constant time.

use regatta_proto::id::{Name, Pid};
use regatta_proto::registry::Owner;
use rustc_hash::FxHashMap;

/// Names and their owners.
#[derive(Debug, Default)]
pub(crate) struct NameTable {
    /// Each with the age of the runtime when it got the name, in nanoseconds, and with the number of that insertion.
    owners: FxHashMap<Name, (Owner, u64, u64)>,
    insertions: u64,
    /// The sum of the entries' hashes, which does not depend on their order.
    digest: u64,
}

impl NameTable {
    pub(crate) fn get(&self, name: &str) -> Option<&Owner> {
        self.owners.get(name).map(|(owner, ..)| owner)
    }

    /// One of the items of [`iter`](Self::iter).
    pub(crate) fn entry(&self, name: &str) -> Option<(&Name, &Owner, u64)> {
        self.owners.get_key_value(name).map(|(name, (owner, since, _))| (name, owner, *since))
    }

    /// Sets the owner of a name.
    pub(crate) fn insert(&mut self, name: Name, owner: Owner, now: u64) {
        let added = hash(name.as_str(), owner.pid);
        let lost = self.owners.get(&name).map_or(0, |(before, ..)| hash(name.as_str(), before.pid));
        self.digest = self.digest.wrapping_sub(lost).wrapping_add(added);
        self.insertions += 1;
        self.owners.insert(name, (owner, now, self.insertions));
    }

    pub(crate) fn remove(&mut self, name: &str) {
        if let Some((owner, ..)) = self.owners.remove(name) {
            self.digest = self.digest.wrapping_sub(hash(name, owner.pid));
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.owners.len()
    }

    /// Equal for tables with the same names and owners.
    pub(crate) const fn digest(&self) -> u64 {
        self.digest
    }

    pub(crate) const fn insertions(&self) -> u64 {
        self.insertions
    }

    /// The names that have got their owners after so many insertions.
    pub(crate) fn after(&self, insertions: u64) -> impl Iterator<Item = (&Name, &Owner)> {
        let later = self.owners.iter().filter(move |(_, (.., number))| *number > insertions);
        later.map(|(name, (owner, ..))| (name, owner))
    }

    /// All names with their owners and since when they are, in arbitrary order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Name, &Owner, u64)> {
        self.owners.iter().map(|(name, (owner, since, _))| (name, owner, *since))
    }
}

/// FNV-1a over name and owner, then mixed further, because sums of plain FNV hashes collide easily.
pub(crate) fn hash(name: &str, owner: Pid) -> u64 {
    let numbers = [owner.incarnation().raw(), owner.serial()].map(u64::to_le_bytes);
    let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
    for byte in name.bytes().chain(numbers.into_iter().flatten()) {
        hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    }
    hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    hash ^ (hash >> 31)
}

#[cfg(test)]
mod tests {
    use regatta_proto::id::{Incarnation, NodeName};

    use super::*;

    fn owner(serial: u64) -> Owner {
        let node = NodeName::new("a").expect("a name");
        Owner { node, pid: Pid::new(Incarnation::from_raw(7), serial), token: None }
    }

    fn table(entries: &[(&str, u64)]) -> NameTable {
        let mut table = NameTable::default();
        for (name, serial) in entries {
            table.insert(Name::new(*name).expect("a name"), owner(*serial), 0);
        }
        table
    }

    #[test]
    fn the_digest_depends_on_names_and_owners_and_not_on_their_history() {
        let mut one = table(&[("x", 1), ("y", 2)]);
        assert_eq!(one.digest(), table(&[("y", 2), ("x", 1)]).digest());
        assert_eq!(one.digest(), table(&[("x", 9), ("y", 2), ("x", 1)]).digest());
        assert_ne!(one.digest(), table(&[("x", 2), ("y", 1)]).digest());
        assert_ne!(one.digest(), table(&[("x", 1)]).digest());
        one.remove("y");
        one.remove("y");
        assert_eq!((one.digest(), one.len()), (table(&[("x", 1)]).digest(), 1));
        one.remove("x");
        assert_eq!(one.digest(), NameTable::default().digest());
    }
}
