//! Copies that lack some of their owner's claims, because the ACL has refused those.

use super::change::Change;
use super::claims::Omitted;
use super::table::Names;
use crate::access::Principal;
use crate::id::{Name, NodeId};
use crate::wire::control;

impl Names {
    /// Notes who sent an update and what was removed from it, before the update is applied.
    pub(crate) fn note_screened(
        &mut self,
        peer: &NodeId,
        principal: &Principal,
        update: &control::Names,
        omitted: Omitted,
    ) -> Vec<Change> {
        let mut changes = Vec::new();
        let number = self.number_or_add(peer, &mut changes);
        let state = self.owner_state_mut(number);
        state.principal = Some(principal.clone());
        state.omitted = if update.all && update.first { omitted } else { state.omitted.max(omitted) };
        changes
    }

    /// Whether the copy lacks claims that this node may still accept.
    pub(crate) fn has_delayed_claims(&self, peer: &NodeId) -> bool {
        self.number(peer).is_some_and(|number| self.owner_state(number).omitted == Omitted::ForNow)
    }

    /// The peers that have sent claims.
    pub(crate) fn claimants(&self) -> Vec<(NodeId, Principal)> {
        self.owners
            .iter()
            .flatten()
            .filter_map(|state| Some((state.id.clone(), state.principal.clone()?)))
            .collect()
    }

    /// Removes a peer's claims to the names and groups that `keeps` rejects. Those omitted before are requested again.
    pub(crate) fn retain(&mut self, peer: &NodeId, mut keeps: impl FnMut(&str) -> bool) -> Vec<Change> {
        let mut changes = Vec::new();
        let Some(number) = self.number(peer) else { return changes };
        let before = self.owner_state(number).claims;
        for name in self.names_of(number, |_| true).into_iter().filter(|name| !keeps(name.as_str())) {
            let owner = self.owner(name.as_str());
            self.remove(&name, number);
            self.note_change(&mut changes, name, owner);
        }
        let memberships = self.memberships.0.get(&number).into_iter().flat_map(|all| all.keys());
        let rejected: Vec<_> = memberships.filter(|(group, _)| !keeps(group.as_str())).cloned().collect();
        for (group, serial) in rejected {
            let left = control::GroupMembership { group: group.to_string(), serial, count: 0 };
            self.apply_membership(number, &left, &mut changes);
        }
        let state = self.owner_state_mut(number);
        if state.omitted != Omitted::Nothing {
            state.omitted = Omitted::ForNow;
        } else if state.claims < before {
            state.omitted = Omitted::Denied;
        }
        changes
    }

    /// Whether the peer's copy has this claim.
    pub(crate) fn has_claim(&self, peer: &NodeId, claim: &control::Claim) -> bool {
        let number = self.number(peer);
        let mut all = self.claims.get(claim.name.as_str()).into_iter().flat_map(|claimants| claimants.all());
        all.any(|entry| {
            (Some(entry.owner), entry.claim.serial, entry.claim.claimed_at)
                == (number, claim.serial, claim.claimed_at)
        })
    }

    /// Whether the peer's copy has this membership, with any count.
    pub(crate) fn has_membership(&self, peer: &NodeId, membership: &control::GroupMembership) -> bool {
        let known = || {
            let key = (Name::new(&membership.group).ok()?, membership.serial);
            self.memberships.0.get(&self.number(peer)?)?.get(&key)
        };
        known().is_some()
    }
}
