//! Confirmed names of a node with a roster. The engine keeps the claims and ends them with the lease; its driver talks to the database.

use std::time::{Duration, Instant};

use super::state::Engine;
use crate::cluster::confirmed::listed::{RosterAnswer, RosterClaims};
use crate::cluster::confirmed::rules::voters_lease;
use crate::host::Host;
use crate::id::{Name, NodeId};
use crate::registry::FencingToken;

impl Engine {
    /// Lets a roster decide on confirmed names. The node neither votes nor asks for votes. Call it before any other input.
    pub fn use_roster(&mut self) {
        self.claimant.use_roster();
    }

    /// How long another node must wait until a lease of this length has certainly ended, because clocks differ in speed.
    #[must_use]
    pub fn lease_with_margin(lease: Duration) -> Duration {
        voters_lease(lease)
    }

    /// The names that local processes want and hold.
    #[must_use]
    pub fn roster_claims(&self) -> RosterClaims {
        self.claimant.listing()
    }

    /// The roster has been read, and lists these members. The node admits them as peers.
    pub fn roster_listed(&mut self, members: Vec<NodeId>) {
        self.admission.listed = members;
    }

    /// A number that grows whenever a peer that was not listed begins to wait for admission. Read the roster again then.
    #[must_use]
    pub const fn roster_applicants(&self) -> u64 {
        self.admission.applicants
    }

    /// A number that grows whenever a local process wants or releases a name.
    #[must_use]
    pub fn roster_changes(&self) -> u64 {
        self.claimant.changes()
    }

    /// The node has renewed its row, so its lease runs until `end`.
    pub fn roster_renewed(&mut self, end: Instant) {
        self.claimant.renewed(end);
    }

    /// The roster has answered the request `call` for a name. Nothing happens if that request has ended.
    pub fn roster_answered(
        &mut self,
        now: Instant,
        name: Name,
        call: u64,
        answer: RosterAnswer,
        host: &mut impl Host,
    ) {
        let action = self.claimant.answered(now, name, call, answer);
        self.apply_actions(now, action.into_iter().collect(), host);
    }

    /// Takes a name from the local process that holds it under this token.
    pub fn roster_revoked(&mut self, now: Instant, name: Name, token: FencingToken, host: &mut impl Host) {
        let actions = self.claimant.revoke(name, token);
        self.stats.leases_lost += u64::from(!actions.is_empty());
        self.apply_actions(now, actions, host);
    }
}
