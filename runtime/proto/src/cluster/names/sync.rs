//! Copies of other nodes' claims, and how they stay exact.

use super::change::{Change, TooMany};
use super::claims::{ClaimEntry, Omitted, OwnerState};
use super::own::Claim;
use super::table::{CLOCK_COUNTER_BITS, Names, OWN};
use crate::id::{Name, NodeId, NodeName};
use crate::wire::control;

/// A peer's clock that is further ahead does not advance the local one.
const CLOCK_AHEAD_MS_MAX: u64 = 60_000;

/// Heartbeats in a row that may announce another version before the copy counts as outdated.
const HEARTBEATS_BEHIND_MAX: u8 = 2;

/// Whether a wrong digest is repaired. Disabled by planted bugs that a repair would hide.
fn repairs() -> bool {
    !planted!(LostWithdraw | NothingResent | ForeignClaim)
}

impl Names {
    /// Version and digest of the copy of a peer's claims.
    pub(crate) fn copy_version(&self, peer: &NodeId) -> control::NamesVersion {
        let state = self.number(peer).map(|number| self.owner_state(number));
        let whole = state.filter(|state| !state.is_syncing);
        whole.map_or_else(control::NamesVersion::default, |state| control::NamesVersion {
            version: state.version,
            digest: state.digest,
        })
    }

    /// Number of names and memberships in the copy of a peer's claims.
    pub(crate) fn copy_count(&self, peer: &NodeId) -> usize {
        self.number(peer).map_or(0, |number| self.owner_state(number).claims)
    }

    /// How many names of other nodes an update withdraws that its sender cannot have claimed.
    ///
    /// An honest node may withdraw a claim that it never announced, such as one that lost at once. But each claim
    /// and each withdrawal raises its version, so its update has versions to spare.
    pub(crate) fn forged_withdrawals(&self, peer: &NodeId, update: &control::Names) -> u32 {
        let number = self.number(peer);
        let claimed = update.withdrawn.iter().filter_map(|name| self.claims.get(name.as_str()));
        let foreign = claimed
            .filter(|claimants| claimants.all().iter().all(|entry| Some(entry.owner) != number))
            .count();
        // The pages of a full transfer contain no withdrawals.
        if update.all {
            return foreign as u32;
        }
        // Only a complete copy shows that the claims were not made before `base`.
        let state = number.map(|number| self.owner_state(number));
        let is_complete =
            update.base == 0 || state.is_some_and(|state| state.announced == (update.base, state.digest));
        let listed = update.claimed.len() + update.withdrawn.len() + update.memberships.len();
        let changes = if is_complete { listed + foreign } else { listed };
        let versions = update.version.saturating_sub(update.base);
        (changes as u64).saturating_sub(versions).min(foreign as u64) as u32
    }

    /// Applies an update, or a page of a full transfer, from the owner.
    pub(crate) fn handle_update(
        &mut self,
        peer: &NodeId,
        message: control::Names,
        wall_ms: u64,
    ) -> Result<Vec<Change>, TooMany> {
        let mut changes = Vec::new();
        let number = self.number_or_add(peer, &mut changes);
        let state = self.owner_state_mut(number);
        if message.digest != 0 {
            state.announced = (message.version, message.digest);
        }
        let everything = message.all;
        if everything && (message.first || !state.is_syncing) {
            state.is_syncing = true;
            state.sync_round = state.sync_round.wrapping_add(1);
            state.stale = state.names;
            state.version = 0;
        }
        let sync_round = state.sync_round;
        // A version includes all earlier changes. If some are missing, the copy keeps version 0, which
        // requests everything again.
        let follows = everything || message.base <= state.version;
        for name in message.withdrawn {
            if planted!(LostWithdraw) {
                continue;
            }
            let Ok(name) = Name::new(name) else { continue };
            let before = self.owner(name.as_str());
            if self.remove(&name, number).is_some() {
                self.note_change(&mut changes, name, before);
            }
        }
        for claim in message.claimed {
            // A name that is invalid in this version is ignored.
            let Ok(name) = Name::new(&claim.name) else { continue };
            let before = self.owner(name.as_str());
            let counter_bits = if planted!(ClockUnit) { 0 } else { CLOCK_COUNTER_BITS };
            if claim.claimed_at >> counter_bits <= wall_ms + CLOCK_AHEAD_MS_MAX {
                self.clock =
                    if planted!(ClockSetBack) { claim.claimed_at } else { self.clock.max(claim.claimed_at) };
            }
            self.insert(name.clone(), ClaimEntry { owner: number, sync_round, claim: Claim::from(&claim) });
            if self.owner_state(number).claims > 2 * self.per_peer_max {
                return Err(TooMany { claims: self.owner_state(number).claims, changes });
            }
            self.note_change(&mut changes, name, before);
        }
        for membership in message.memberships {
            self.apply_membership(number, &membership, &mut changes);
            if self.owner_state(number).claims > 2 * self.per_peer_max {
                return Err(TooMany { claims: self.owner_state(number).claims, changes });
            }
        }
        if everything && !message.more {
            self.forget_stale(number, &mut changes);
        }
        // A claim may arrive before the withdrawal that makes room for it.
        if !message.more && self.owner_state(number).claims > self.per_peer_max {
            return Err(TooMany { claims: self.owner_state(number).claims, changes });
        }
        let state = self.owner_state_mut(number);
        if everything && !message.more {
            state.is_syncing = false;
        }
        if !message.more && !state.is_syncing {
            // The digest differs from the owner's, so an earlier change was lost or wrong.
            let is_wrong = repairs() && message.digest != 0 && state.differs(message.digest);
            if follows && !is_wrong {
                state.version = message.version;
                if state.omitted != Omitted::ForNow {
                    state.behind = 0;
                }
            } else {
                state.version = 0;
            }
        }
        Ok(changes)
    }

    /// Compares the copy with a heartbeat, and returns whether to request everything. The first heartbeat of
    /// a later incarnation removes the claims of the earlier one.
    pub(crate) fn needs_resync(
        &mut self,
        peer: &NodeId,
        version: u64,
        digest: u64,
        changes: &mut Vec<Change>,
    ) -> bool {
        if version == 0 || !repairs() {
            return false;
        }
        let number = self.number_or_add(peer, changes);
        let state = self.owner_state_mut(number);
        state.announced = (version, digest);
        let wrong = state.version < version
            || state.version == version && state.differs(digest)
            || state.omitted == Omitted::ForNow;
        if !wrong || state.is_syncing {
            state.behind = 0;
            return false;
        }
        state.behind += 1;
        let outdated = state.behind > HEARTBEATS_BEHIND_MAX;
        if outdated {
            state.behind = 0;
        }
        outdated
    }

    /// The claims of other nodes, as if this node owned them.
    #[cfg(feature = "planted")]
    pub(crate) fn foreign_claims(&self) -> control::Names {
        let others = self.claims.iter().flat_map(|(name, claimants)| {
            let theirs = claimants.all().iter().filter(|entry| entry.owner != OWN);
            theirs.map(|entry| entry.claim.to_wire(name))
        });
        let version = self.announced().0;
        control::Names { claimed: others.collect(), base: version, version, ..Default::default() }
    }

    /// Removes a peer and all its claims.
    pub(crate) fn peer_gone(&mut self, peer: &NodeName) -> Vec<Change> {
        if planted!(NamesOfTheDead) {
            return Vec::new();
        }
        let Some(number) = self.numbers.get(peer).copied().filter(|number| *number != OWN) else {
            return Vec::new();
        };
        let mut changes = Vec::new();
        self.forget(number, &mut changes, |_| true);
        self.forget_memberships(number, None, &mut changes);
        self.numbers.remove(peer);
        self.owners[number as usize] = None;
        changes
    }

    /// A full transfer ended: removes what it did not contain.
    fn forget_stale(&mut self, number: u32, changes: &mut Vec<Change>) {
        let OwnerState { sync_round, stale, .. } = *self.owner_state(number);
        if stale > 0 {
            self.forget(number, changes, |entry| entry.sync_round != sync_round);
        }
        self.forget_memberships(number, Some(sync_round), changes);
    }

    /// Removes some claims of one owner.
    fn forget(&mut self, number: u32, changes: &mut Vec<Change>, which: impl Fn(&ClaimEntry) -> bool) {
        for name in self.names_of(number, which) {
            let before = self.owner(name.as_str());
            self.remove(&name, number);
            self.note_change(changes, name, before);
        }
    }
}
