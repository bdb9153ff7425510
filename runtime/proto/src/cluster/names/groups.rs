//! Memberships of process groups, as in OTP's `pg`. Each node announces which of its processes are in which
//! group and how often; versions and repair are shared with its names.

use super::change::Change;
use super::claims::MembershipEntry;
use super::own::membership_hash;
use super::table::Names;
use crate::id::{Name, Pid};
use crate::wire::control::GroupMembership;

impl Names {
    /// How many times a local process is a member of the group.
    pub(crate) fn membership(&self, group: &Name, serial: u64) -> u32 {
        self.own.membership(group, serial)
    }

    /// Sets how often a local process is a member of a group. Returns whether that changed.
    pub(crate) fn set_membership(&mut self, group: Name, serial: u64, count: u32) -> bool {
        self.own.set_membership(group, serial, count)
    }

    /// Applies a membership from the node of its process. A count of 0 removes it.
    pub(super) fn apply_membership(
        &mut self,
        number: u32,
        update: &GroupMembership,
        changes: &mut Vec<Change>,
    ) {
        // A group name that is invalid in this version is ignored.
        let Ok(group) = Name::new(&update.group) else { return };
        let (count, serial) = (update.count, update.serial);
        let sync_round = self.owner_state(number).sync_round;
        let key = (group.clone(), serial);
        let theirs = self.memberships.0.entry(number).or_default();
        let before = if count > 0 {
            theirs.insert(key, MembershipEntry { count, sync_round })
        } else {
            theirs.remove(&key)
        };
        self.count_changed(number, group, serial, (before.map_or(0, |entry| entry.count), count), changes);
    }

    /// Forgets the memberships that were not received in this sync round, or all of them.
    pub(super) fn forget_memberships(
        &mut self,
        number: u32,
        sync_round: Option<u32>,
        changes: &mut Vec<Change>,
    ) {
        let Some(theirs) = self.memberships.0.get_mut(&number) else { return };
        let stale: Vec<_> = theirs.extract_if(.., |_, entry| sync_round != Some(entry.sync_round)).collect();
        if theirs.is_empty() {
            self.memberships.0.remove(&number);
        }
        for ((group, serial), entry) in stale {
            self.count_changed(number, group, serial, (entry.count, 0), changes);
        }
    }

    /// Updates the owner's digest, and records the change if there is one.
    fn count_changed(
        &mut self,
        number: u32,
        group: Name,
        serial: u64,
        (before, count): (u32, u32),
        changes: &mut Vec<Change>,
    ) {
        if before == count {
            return;
        }
        let hash = |count| if count > 0 { membership_hash(group.as_str(), serial, count) } else { 0 };
        let state = self.owner_state_mut(number);
        state.digest = state.digest.wrapping_sub(hash(before)).wrapping_add(hash(count));
        state.claims = state.claims + count as usize - before as usize;
        let pid = Pid::new(state.id.incarnation, serial);
        changes.push(Change::Member { group, pid, count });
    }

    /// All memberships in the copy of an owner.
    #[cfg(test)]
    pub(super) fn memberships_of(&self, number: u32) -> Vec<(Name, u64, u32)> {
        let theirs = self.memberships.0.get(&number).into_iter().flatten();
        theirs.map(|((group, serial), entry)| (group.clone(), *serial, entry.count)).collect()
    }
}
