//! The claimant of a node with a roster. It asks for no votes: the node tells it what the roster lists, and how long its lease runs.
//!
//! # Invariants
//! - A name that is not fenced is granted only while the lease runs, and ends with it.
//! - A grant is for one attempt. A later attempt for the same name needs a new token.

use std::time::Instant;

use super::claimant::{Claimant, ClaimantAction, State};
use crate::id::Name;
use crate::limits::NEVER;
use crate::registry::{ConfirmError, FencingToken, Owner};
use crate::wire::control::Released;

#[derive(Debug, Default)]
pub(super) struct RosterLease {
    until: Option<Instant>,
    /// Counts the names that were wanted or released.
    changes: u64,
}

/// The confirmed names of a node with a roster, ordered by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RosterClaims {
    /// The names that processes wait for, each with the number of its request.
    pub wanted: Vec<(Name, u64)>,
    /// The names that processes hold.
    pub held: Vec<(Name, FencingToken)>,
}

/// What a roster has answered to a request for a name.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum RosterAnswer {
    /// It lists the name for this node, with this token.
    Listed(FencingToken),
    /// It lists the name for another member. The request waits until its deadline, because that member may have ended.
    Taken(Owner),
    /// It already has this many names, which is its limit.
    Full(usize),
}

impl Claimant {
    pub(crate) fn use_roster(&mut self) {
        self.roster.get_or_insert_default();
    }

    pub(crate) const fn has_roster(&self) -> bool {
        self.roster.is_some()
    }

    /// Notes that a name was wanted or released.
    pub(crate) fn note_change(&mut self) {
        if let Some(roster) = &mut self.roster {
            roster.changes += 1;
        }
    }

    pub(crate) fn changes(&self) -> u64 {
        self.roster.as_ref().map_or(0, |roster| roster.changes)
    }

    pub(crate) fn listing(&self) -> RosterClaims {
        let mut listing = RosterClaims::default();
        for (name, claim) in &self.claims {
            match claim.state {
                State::Trying { call, .. } => listing.wanted.push((name.clone(), call)),
                State::Held { .. } => listing.held.push((name.clone(), FencingToken::from_raw(claim.token))),
            }
        }
        listing
    }

    /// The node's lease now runs until `end`.
    pub(crate) fn renewed(&mut self, end: Instant) {
        let Some(roster) = &mut self.roster else { return };
        roster.until = Some(end);

        for claim in self.claims.values_mut() {
            if let State::Held { until } = &mut claim.state {
                *until = end.max(*until);
            }
        }
    }

    /// Handles the answer to the request `answered`.
    pub(crate) fn answered(
        &mut self,
        now: Instant,
        name: Name,
        answered: u64,
        answer: RosterAnswer,
    ) -> Option<ClaimantAction> {
        let lease_end = self.roster.as_ref()?.until?;
        let claim = self.claims.get_mut(&name)?;
        let State::Trying { call, contender, .. } = &mut claim.state else { return None };
        let call = Some(*call).filter(|call| *call == answered)?;

        match answer {
            RosterAnswer::Listed(token) => {
                let until = if claim.is_fenced { now + NEVER } else { lease_end };
                if until <= now {
                    return None;
                }
                claim.state = State::Held { until };
                claim.token = token.raw();
                claim.due = now + NEVER;
                self.attempts -= 1;
                self.agenda.look_by(&name, until);
                Some(ClaimantAction::Confirmed { call, name, serial: claim.serial, token })
            }
            RosterAnswer::Taken(owner) => {
                *contender = Some(owner);
                None
            }
            RosterAnswer::Full(max) => {
                self.remove(name.as_str());
                Some(ClaimantAction::Refused { call, error: ConfirmError::RosterFull { max } })
            }
        }
    }

    /// Takes a name from the process that holds it under this token.
    pub(crate) fn revoke(&mut self, name: Name, token: FencingToken) -> Vec<ClaimantAction> {
        let Some(claim) = self.claims.get(&name).filter(|claim| claim.token == token.raw()) else {
            return Vec::new();
        };
        let serial = claim.serial;
        self.remove(name.as_str());

        let released = Released { name: name.to_string(), token: token.raw() };
        vec![ClaimantAction::Release(released), ClaimantAction::Lost { name, serial, token }]
    }
}
