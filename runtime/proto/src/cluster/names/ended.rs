//! Claims of other nodes' processes whose end is known.
//!
//! A `Down` or an exit can overtake the withdrawal of a name, and even its claim. Such a claim stays in the copy, which must
//! match its owner's digest, but it owns nothing and wins no conflict.

use rustc_hash::FxHashSet;

use super::claims::OwnerState;
use super::table::Names;
use crate::id::{Name, NodeId, Pid};
use crate::registry::Owner;

impl Names {
    /// A peer has reported the end of its process. Returns the names whose owner changes, each with its new owner.
    pub(crate) fn remote_process_ended(&mut self, peer: &NodeId, serial: u64) -> Vec<(Name, Option<Owner>)> {
        let number = match self.number(peer) {
            Some(number) => number,
            // The first update is still on its way.
            None if !self.numbers.contains_key(&peer.name) => self.add(peer),
            None => return Vec::new(),
        };
        if !self.owner_state_mut(number).ended.insert(serial) {
            return Vec::new();
        }

        let names: Vec<Name> = self.owner_state(number).names_of_process(serial).cloned().collect();
        let mut changed = Vec::new();
        for name in names {
            let before = self.owner(name.as_str());
            let claims = self.claims.get_mut(&name).expect("the index has only claimed names").all_mut();
            for entry in claims.iter_mut().filter(|entry| entry.owner == number) {
                entry.claim.has_ended = true;
            }

            let owner = self.owner(name.as_str());
            if owner != before {
                changed.push((name, owner));
            }
        }
        changed
    }

    /// Whether a process of a peer has claims, and is not known to have ended.
    pub(crate) fn has_claims_of(&self, pid: Pid) -> bool {
        let node = self.owners.iter().flatten().find(|state| state.id.incarnation == pid.incarnation());
        node.is_some_and(|node| {
            !node.ended.contains(pid.serial()) && node.names_of_process(pid.serial()).next().is_some()
        })
    }
}

impl OwnerState {
    fn names_of_process(&self, serial: u64) -> impl Iterator<Item = &Name> {
        self.index
            .range((serial, None)..)
            .take_while(move |(its, _)| *its == serial)
            .flat_map(|(_, name)| name)
    }
}

/// The serials of a peer's processes that have ended last: at least [`REMEMBERED`], and at most twice as many.
#[derive(Debug, Default)]
pub(super) struct RecentEnds {
    newer: FxHashSet<u64>,
    older: FxHashSet<u64>,
}

impl RecentEnds {
    pub(super) fn contains(&self, serial: u64) -> bool {
        self.newer.contains(&serial) || self.older.contains(&serial)
    }

    /// Returns whether the end is news.
    fn insert(&mut self, serial: u64) -> bool {
        if self.newer.len() == REMEMBERED {
            std::mem::swap(&mut self.newer, &mut self.older);
            self.newer.clear();
        }
        !self.older.contains(&serial) && self.newer.insert(serial)
    }
}

/// The ends that may overtake a claim while its packet is sent again. So many fit into a hash table of 4,096 slots.
const REMEMBERED: usize = 3_500;

#[cfg(test)]
mod tests {
    use super::super::tests::{name, node};
    use super::*;

    /// The table of the node `b`, whose process 7 has claimed `x` long ago.
    fn owner() -> Names {
        let mut owner = Names::new(node("b"), 10);
        owner.claim(name("x"), 7, 1).unwrap();
        owner
    }

    fn announce(owner: &mut Names, to: &mut Names) {
        for update in owner.take_updates().unwrap() {
            to.handle_update(&node("b"), update, 1_000).unwrap();
        }
    }

    #[test]
    fn an_end_frees_a_name_and_leaves_the_copy_exact() {
        let mut owner = owner();
        let mut watcher = Names::new(node("a"), 10);
        announce(&mut owner, &mut watcher);

        assert_eq!(
            watcher.remote_process_ended(&node("c"), 7),
            [],
            "a node speaks only for its own processes"
        );
        assert_eq!(watcher.remote_process_ended(&node("b"), 7), [(name("x"), None)]);
        let copy = watcher.copy_version(&node("b"));
        assert_eq!((copy.version, copy.digest), owner.announced());

        owner.process_ended(7);
        owner.claim(name("x"), 8, 2).unwrap();
        announce(&mut owner, &mut watcher);
        assert_eq!(watcher.owner("x").map(|it| it.pid.serial()), Some(8));
    }

    #[test]
    fn a_claim_that_arrives_after_the_end_of_its_process_loses_to_a_later_one() {
        let mut watcher = Names::new(node("a"), 10);
        watcher.remote_process_ended(&node("b"), 7);
        watcher.claim(name("x"), 1, 1_000).unwrap();

        announce(&mut owner(), &mut watcher);
        assert_eq!(watcher.owner("x").map(|it| it.node), Some(node("a").name));
    }

    #[test]
    fn only_the_latest_ends_are_remembered() {
        let mut ends = RecentEnds::default();
        for serial in 0..=2 * REMEMBERED as u64 {
            assert!(ends.insert(serial));
        }
        assert!(ends.contains(REMEMBERED as u64));
        assert!(!ends.contains(REMEMBERED as u64 - 1));
    }
}
