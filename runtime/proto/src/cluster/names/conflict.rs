//! Conflicts: which of several claims to a name wins, and what that means for a local claim.

use std::cmp::Reverse;

use super::change::Change;
use super::claims::{ClaimEntry, Claimants};
use super::table::{Names, OWN};
use crate::id::{Name, NodeId, Pid};
use crate::registry::{FencingToken, Owner};

impl Names {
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
        let best = self.best(&self.claims[name.as_str()]);
        if best.owner != OWN {
            let winner = self.as_owner(&best);
            self.withdraw(name.as_str(), serial);
            changes.push(Change::Lost { name, serial, winner });
        }
    }

    pub(super) fn winner(&self, claimants: &Claimants) -> Option<Owner> {
        let best = self.best(claimants);
        (!best.claim.has_ended && !best.claim.is_competing()).then(|| self.as_owner(&best))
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

/// 0 means that the claim is not confirmed.
fn token(raw: u64) -> Option<FencingToken> {
    (raw > 0).then(|| FencingToken::from_raw(raw))
}
