//! A node's own claims to names and its processes' group memberships: their current state, their version, and
//! the latest changes.
//!
//! # Invariants
//! - Every change raises the version by one. A version and its digest identify one set of claims for the
//!   lifetime of the node.
//! - Only the last [`LOG_MAX`] changes are remembered. A peer that is further behind is sent everything.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;

use crate::cluster::digest::{fnv1a, mix};
use crate::constants::drawn;
use crate::id::Name;
use crate::wire::control;

/// Changes that are remembered.
const LOG_MAX: usize = 4_096;
/// Claims and memberships per control message. With the longest names it stays below the limit of a control
/// frame.
pub(super) const CLAIMS_PER_MESSAGE: usize = 200;

/// Marks the claim of a start that has not won yet. A node of 0.1 gives this value no meaning, so the mark needs no new field.
pub(super) const COMPETING: u64 = u64::MAX;

/// A claim to a name, as its owner announces it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Claim {
    pub(super) serial: u64,
    pub(super) claimed_at: u64,
    /// Only a part of the digest: a node of 0.1 may set it.
    pub(super) resolves: bool,
    /// [`COMPETING`] while a start competes for the name. Otherwise only a part of the digest.
    pub(super) kept_against: u64,
    /// Fencing token of a confirmed claim; 0 if the claim is not confirmed.
    pub(super) token: u64,
    /// This node has seen the token granted: by its own vote, or to itself by a majority. Not announced.
    pub(super) is_granted: bool,
    /// This node has heard of the end of the process, so the claim no longer counts. Not announced.
    pub(super) has_ended: bool,
}

/// What one change is about, and where a page ends. All names sort before all memberships.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Name(Name),
    /// A group, and the serial of a process.
    Member(Name, u64),
}

/// What a membership adds to its owner's digest.
pub(super) fn membership_hash(group: &str, serial: u64, count: u32) -> u64 {
    [serial, u64::from(count)].into_iter().fold(mix(!fnv1a(group)), |hash, number| mix(hash ^ mix(number)))
}

impl From<&control::Claim> for Claim {
    fn from(claim: &control::Claim) -> Self {
        let control::Claim { serial, claimed_at, resolves, kept_against, token, .. } = *claim;
        Self { serial, claimed_at, resolves, kept_against, token, is_granted: false, has_ended: false }
    }
}

impl Claim {
    pub(super) const fn is_competing(self) -> bool {
        self.kept_against == COMPETING
    }

    pub(super) fn to_wire(self, name: &Name) -> control::Claim {
        let Self { serial, claimed_at, resolves, kept_against, token, .. } = self;
        control::Claim { name: name.to_string(), serial, claimed_at, resolves, kept_against, token }
    }

    /// What a claim adds to its owner's digest. The sum does not depend on the order.
    pub(super) fn hash(self, name: &str) -> u64 {
        // FNV-1a, then a splitmix64 step, which spreads every bit over all.
        let text = fnv1a(name);
        let numbers = [self.serial, self.claimed_at, u64::from(self.resolves), self.kept_against, self.token];
        numbers.into_iter().fold(mix(text), |hash, number| mix(hash.wrapping_add(number)))
    }
}

/// The claims and memberships of this node.
#[derive(Debug, Default)]
pub(super) struct OwnClaims {
    version: u64,
    digest: u64,
    claims: BTreeMap<Name, Claim>,
    /// The names of each local process that has any.
    by_serial: BTreeMap<u64, BTreeSet<Name>>,
    /// How often each process has joined each group.
    memberships: BTreeMap<(Name, u64), u32>,
    /// The sum of those counts.
    joins: usize,
    /// What the latest changes were about. The last one led to the current version.
    log: VecDeque<Key>,
    /// Version and digest as last announced.
    announced: (u64, u64),
}

impl OwnClaims {
    /// Number of claims and memberships.
    pub(super) fn len(&self) -> usize {
        self.claims.len() + self.joins
    }

    /// The local process that holds the name.
    pub(super) fn holder(&self, name: &str) -> Option<u64> {
        self.claims.get(name).map(|claim| claim.serial)
    }

    /// The names of a process.
    pub(super) fn of(&self, serial: u64) -> Vec<Name> {
        self.by_serial.get(&serial).into_iter().flatten().cloned().collect()
    }

    /// Claims a name, and replaces an earlier local claim.
    pub(super) fn claim(&mut self, name: Name, claim: Claim) {
        if let Some(before) = self.claims.insert(name.clone(), claim) {
            self.digest = self.digest.wrapping_sub(before.hash(name.as_str()));
            self.unassign(before.serial, name.as_str());
        }
        self.digest = self.digest.wrapping_add(claim.hash(name.as_str()));
        self.by_serial.entry(claim.serial).or_default().insert(name.clone());
        self.changed(Key::Name(name));
    }

    /// Removes a name from a process.
    fn unassign(&mut self, serial: u64, name: &str) -> Option<Name> {
        let names = self.by_serial.get_mut(&serial)?;
        let name = names.take(name)?;
        if names.is_empty() {
            self.by_serial.remove(&serial);
        }
        Some(name)
    }

    /// Sets how often a process is a member of a group. Returns whether that changed.
    pub(super) fn set_membership(&mut self, group: Name, serial: u64, count: u32) -> bool {
        let key = (group, serial);
        let before = self.memberships.get(&key).copied().unwrap_or(0);
        if before == count {
            return false;
        }
        let hash = |count| if count > 0 { membership_hash(key.0.as_str(), serial, count) } else { 0 };
        self.digest = self.digest.wrapping_sub(hash(before)).wrapping_add(hash(count));
        self.joins = self.joins + count as usize - before as usize;
        self.changed(Key::Member(key.0.clone(), serial));
        if count > 0 {
            self.memberships.insert(key, count);
        } else {
            self.memberships.remove(&key);
        }
        true
    }

    /// How many times the process is a member of the group.
    pub(super) fn membership(&self, group: &Name, serial: u64) -> u32 {
        self.memberships.get(&(group.clone(), serial)).copied().unwrap_or(0)
    }

    /// All memberships.
    #[cfg(test)]
    pub(super) fn memberships(&self) -> impl Iterator<Item = (String, u64, u32)> {
        self.memberships.iter().map(|((group, serial), count)| (group.to_string(), *serial, *count))
    }

    /// Withdraws the name if the process holds it.
    pub(super) fn withdraw(&mut self, name: &str, serial: u64) -> Option<Name> {
        let name = self.unassign(serial, name)?;
        let own = self.claims.remove(&name).expect("every name of a process has a claim");
        self.digest = self.digest.wrapping_sub(own.hash(name.as_str()));
        self.changed(Key::Name(name.clone()));
        Some(name)
    }

    fn changed(&mut self, key: Key) {
        self.version += 1;
        self.log.push_back(key);
        if self.log.len() > drawn("log of names", LOG_MAX) {
            self.log.pop_front();
        }
    }

    pub(super) fn has_updates(&self) -> bool {
        self.announced.0 != self.version
    }

    pub(super) fn announced(&self) -> (u64, u64) {
        self.announced
    }

    /// Changes that are not announced yet. `None`: more than are remembered, so everything has to be sent.
    pub(super) fn take_updates(&mut self) -> Option<Vec<control::Names>> {
        let base = self.announced.0;
        self.announced = (self.version, self.digest);
        self.changes_since(base)
    }

    /// The changes that a peer with this copy lacks. `None`: it needs everything.
    pub(super) fn updates_since(&self, held: &control::NamesVersion) -> Option<Vec<control::Names>> {
        if held.version == self.version {
            return (held.digest == self.digest).then(Vec::new);
        }
        self.changes_since(held.version).filter(|_| held.version > 0 && held.version < self.version)
    }

    /// The current state of everything that changed since a version.
    fn changes_since(&self, base: u64) -> Option<Vec<control::Names>> {
        let behind = usize::try_from(self.version.checked_sub(base)?).ok()?;
        let first = self.log.len().checked_sub(behind)?;
        let keys: BTreeSet<&Key> = self.log.range(first..).collect();
        let keys: Vec<&Key> = keys.into_iter().collect();
        let mut messages: Vec<control::Names> = keys
            .chunks(drawn("claims of an update", CLAIMS_PER_MESSAGE))
            .map(|keys| {
                let version = self.version;
                let mut message = control::Names { base, version, more: true, ..control::Names::default() };
                keys.iter().for_each(|key| self.put(&mut message, key));
                message
            })
            .collect();
        if let Some(last) = messages.last_mut() {
            last.more = false;
            last.digest = self.digest;
        }
        Some(messages)
    }

    /// Adds the current state of a claim or membership to a message.
    fn put(&self, message: &mut control::Names, key: &Key) {
        match key {
            Key::Name(name) => match self.claims.get(name) {
                Some(own) => message.claimed.push(own.to_wire(name)),
                None => message.withdrawn.push(name.to_string()),
            },
            Key::Member(group, serial) => {
                let count = self.memberships.get(&(group.clone(), *serial)).copied().unwrap_or(0);
                let (group, serial) = (group.to_string(), *serial);
                message.memberships.push(control::GroupMembership { group, serial, count });
            }
        }
    }

    /// A page of all claims, starting after `after`, and the key to continue from if there are more.
    pub(super) fn page(&self, after: Option<&Key>) -> (control::Names, Option<Key>) {
        let (names_from, members_from) = match after {
            None => (Some(Bound::Unbounded), Bound::Unbounded),
            Some(Key::Name(name)) => (Some(Bound::Excluded(name)), Bound::Unbounded),
            Some(Key::Member(group, serial)) => (None, Bound::Excluded((group.clone(), *serial))),
        };
        let names = names_from.map(|from| self.claims.range::<Name, _>((from, Bound::Unbounded)));
        let names = names.into_iter().flatten().map(|(name, _)| Key::Name(name.clone()));
        let members = self.memberships.range((members_from, Bound::Unbounded));
        let members = members.map(|((group, serial), _)| Key::Member(group.clone(), *serial));
        let mut keys = names.chain(members.filter(|_| !planted!(GroupsNotResent)));
        // The page may already contain changes that are not announced yet. All peers are sent those later.
        let (version, first) = (self.announced.0, after.is_none());
        let mut page = control::Names { version, all: true, first, ..control::Names::default() };
        let mut last = None;
        for key in keys.by_ref().take(drawn("claims of a page", CLAIMS_PER_MESSAGE)) {
            self.put(&mut page, &key);
            last = Some(key);
        }
        let last = keys.next().and(last);
        page.more = last.is_some();
        (page, last)
    }
}
