//! Conflicts: which of several claims to a name wins, and what that means for a local claim.

use std::cmp::Reverse;

use super::change::Change;
use super::claims::{ClaimEntry, Claimants};
use super::table::{Names, OWN};
use crate::id::{Name, NodeId, Pid};
use crate::registry::{FencingToken, Owner};
use crate::wire::control;

impl Names {
    /// Applies the program's decision on a [`Change::Conflict`].
    pub(crate) fn resolve(&mut self, name: &str, serial: u64, claimed_at: u64, keeps: bool) -> Vec<Change> {
        let mut changes = Vec::new();
        let Some((name, claimants)) = self.claims.get_key_value(name) else { return changes };
        let name = name.clone();
        let is_mine = self.own.holder(name.as_str()) == Some(serial) && self.best(claimants).owner == OWN;
        // If the other claim has been withdrawn, there is nothing left to yield to.
        let is_there =
            claimants.all().iter().any(|entry| is_rival(entry) && entry.claim.claimed_at == claimed_at);
        if !is_mine || !is_there {
            // Should the claim come again, the program decides again.
            self.own.forget_conflict(&name, claimed_at);
            return changes;
        }
        if keeps {
            if let Some(claim) = self.own.keep(&name, claimed_at) {
                self.insert(name, ClaimEntry { owner: OWN, sync_round: 0, claim });
            }
            return changes;
        }
        let policy = self.own.policy(name.as_str());
        let mine = claimants.all().iter().find(|entry| entry.owner == OWN).expect("the best claim is local");
        let yielded_at = mine.claim.claimed_at;
        changes.extend(self.withdraw(name.as_str(), serial));
        if let Some(winner) = self.owner(name.as_str()) {
            changes.push(Change::Lost { name, serial, claimed_at: yielded_at, winner, policy });
        }
        changes
    }

    /// A peer withdrew its claim because a local process holds the name. Returns the notification for that
    /// process.
    pub(crate) fn handle_yielded(&mut self, peer: &NodeId, claim: &control::Claim) -> Option<Change> {
        let name = Name::new(&claim.name).ok()?;
        let serial = self.own.holder(name.as_str())?;
        let pid = Pid::new(peer.incarnation, claim.serial);
        let loser = Owner { node: peer.name.clone(), pid, token: token(claim.token) };
        let policy = self.own.policy(name.as_str());
        let is_new = self.own.note_conflict(&name, peer.incarnation, claim.claimed_at);
        is_new.then_some(Change::Kept { name, serial, loser, policy })
    }

    /// This node has granted the token to `holder`. If that has claimed the name under this token, its claim now
    /// wins over those of other peers, whatever tokens they announce.
    pub(crate) fn granted(&mut self, name: &str, holder: &NodeId, token: u64) -> Vec<Change> {
        let mut changes = Vec::new();
        let (Some(number), Some((name, claimants))) = (self.number(holder), self.claims.get_key_value(name))
        else {
            return changes;
        };
        let is_news = |entry: &ClaimEntry| {
            entry.owner == number && entry.claim.token == token && !entry.claim.is_granted
        };
        if token == 0 || !claimants.all().iter().any(is_news) {
            return changes;
        }
        let (name, before) = (name.clone(), self.winner(claimants));
        for entry in self.claims.get_mut(&name).expect("just found").all_mut() {
            entry.claim.is_granted = entry.owner == number || entry.owner == OWN && entry.claim.is_granted;
        }
        self.note_change(&mut changes, name, before);
        changes
    }

    /// Records a new owner, if it changed, and resolves the conflict with a local claim.
    pub(super) fn note_change(&mut self, changes: &mut Vec<Change>, name: Name, before: Option<Owner>) {
        let owner = self.owner(name.as_str());
        if owner != before {
            changes.push(Change::Owner { name: name.clone(), owner });
        }
        self.resolve_conflict(name, changes);
    }

    /// Compares a local claim with the others.
    pub(super) fn resolve_conflict(&mut self, name: Name, changes: &mut Vec<Change>) {
        let Some(serial) = self.own.holder(name.as_str()) else { return };
        let Some(Claimants::Many(all)) = self.claims.get(name.as_str()) else { return };
        let policy = self.own.policy(name.as_str());
        let best = self.best(&self.claims[name.as_str()]);
        let mine =
            all.iter().find(|entry| entry.owner == OWN).expect("the holder has a claim in the table").claim;
        if best.owner != OWN {
            let waits = mine.resolves && best.claim.resolves && best.claim.kept_against < mine.claimed_at;
            if !waits {
                let (winner, claimed_at) = (self.as_owner(&best), mine.claimed_at);
                self.withdraw(name.as_str(), serial);
                changes.push(Change::Lost { name, serial, claimed_at, winner, policy });
            }
            return;
        }
        let mut others: Vec<ClaimEntry> = all.iter().copied().filter(is_rival).collect();
        others.sort_by_key(|entry| self.rank(entry));
        for entry in others {
            let (name, other, claim) = (name.clone(), self.as_owner(&entry), entry.claim);
            if !self.own.note_conflict(&name, other.pid.incarnation(), claim.claimed_at) {
                continue;
            }
            changes.push(if mine.resolves && claim.resolves && mine.kept_against < claim.claimed_at {
                Change::Conflict { name, serial, other, claimed_at: claim.claimed_at }
            } else {
                Change::Kept { name, serial, loser: other, policy }
            });
        }
    }

    pub(super) fn winner(&self, claimants: &Claimants) -> Option<Owner> {
        let best = self.best(claimants);
        (!best.claim.has_ended).then(|| self.as_owner(&best))
    }

    pub(super) fn best(&self, claimants: &Claimants) -> ClaimEntry {
        match claimants {
            Claimants::One(entry) => *entry,
            Claimants::Many(all) if planted!(LastHeardWins) => *all.last().expect("at least two"),
            Claimants::Many(all) => *all.iter().min_by_key(|entry| self.rank(entry)).expect("at least two"),
        }
    }

    pub(super) fn rank(&self, entry: &ClaimEntry) -> impl Ord + use<> {
        let id = &self.owner_state(entry.owner).id;
        let is_granted = entry.claim.is_granted;
        let confirmation = (is_granted && entry.owner == OWN, is_granted, entry.claim.token);
        (
            entry.claim.has_ended,
            Reverse(confirmation),
            entry.claim.claimed_at,
            id.incarnation,
            id.name.clone(),
        )
    }

    pub(super) fn as_owner(&self, entry: &ClaimEntry) -> Owner {
        let id = &self.owner_state(entry.owner).id;
        let pid = Pid::new(id.incarnation, entry.claim.serial);
        Owner { node: id.name.clone(), pid, token: token(entry.claim.token) }
    }
}

/// Whether a claim competes with a local one.
const fn is_rival(entry: &ClaimEntry) -> bool {
    entry.owner != OWN && !entry.claim.has_ended
}

/// 0 means that the claim is not confirmed.
fn token(raw: u64) -> Option<FencingToken> {
    (raw > 0).then(|| FencingToken::from_raw(raw))
}
