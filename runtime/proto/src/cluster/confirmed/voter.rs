//! The voter's side of confirmed names: which claimant has a grant for which name, and until when.
//!
//! # Invariants
//! - An attempt gets a grant only if no other grant of the name is in force.
//! - A renewal also gets one beside that of an attempt whose round is over. So a name has at most two.
//! - A token is granted at most once per name, and never after a higher one; only its holder can renew it.
//!   Failed attempts of the voter's own node do not count.
//! - When names are forgotten for lack of room, their highest token applies to all unknown names.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::rules::{is_plausible, round_max, voters_lease};
use crate::id::{Name, NodeId};
use crate::wire::control::{Ballot, Verdict, Vote};

/// A full table is searched for expired grants at most this often per lease, and per table of new names.
const SWEEPS_MAX: u32 = 16;

/// The last grants for a name.
#[derive(Debug)]
struct Entry {
    /// The highest token granted for the name.
    highest: u64,
    grants: Vec<Grant>,
}

#[derive(Debug)]
struct Grant {
    claimant: NodeId,
    serial: u64,
    token: u64,
    until: Instant,
    kind: Kind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// For a claimant that does not hold the name yet. From `over_at` on, it cannot get the name with this grant.
    Attempt { over_at: Instant },
    /// For the holder.
    Renewal,
    /// For the holder, but not given, because an attempt may still succeed. It keeps that attempt from getting another grant.
    Reserved,
}

impl Grant {
    fn new(now: Instant, claimant: &NodeId, ballot: &Ballot) -> Self {
        let lease = Duration::from_millis(ballot.lease_ms);
        let until = now + voters_lease(lease);
        let kind = if ballot.renews {
            Kind::Renewal
        } else if ballot.timely {
            Kind::Attempt { over_at: now + voters_lease(round_max(lease)) }
        } else {
            Kind::Attempt { over_at: until }
        };
        Self { claimant: claimant.clone(), serial: ballot.serial, token: ballot.token, until, kind }
    }

    fn is_of(&self, claimant: &NodeId, token: u64) -> bool {
        self.claimant == *claimant && self.token == token
    }

    /// Whether it stays in force in spite of a ballot.
    fn withstands(&self, now: Instant, claimant: &NodeId, ballot: &Ballot) -> bool {
        let is_replaced = if self.claimant.name == claimant.name {
            // A node gives a name to one process at a time, so its latest request counts. An earlier incarnation is gone.
            self.claimant.incarnation < claimant.incarnation
                || self.claimant == *claimant && self.token <= ballot.token
        } else {
            self.kind == Kind::Reserved && ballot.renews
        };
        self.until > now && !is_replaced
    }
}

impl Entry {
    fn judge(&mut self, now: Instant, claimant: &NodeId, ballot: &Ballot) -> Verdict {
        let mut grant = Grant::new(now, claimant, ballot);
        let mut rivals = self.grants.iter().filter(|it| it.withstands(now, claimant, ballot));

        match (rivals.next(), rivals.next()) {
            (None, _) => {
                // A holder may renew its token even if this voter has seen a higher one, which no majority granted.
                let is_same = self.grants.iter().any(|it| it.is_of(claimant, ballot.token));
                if !is_same && !ballot.renews && ballot.token <= self.highest {
                    return Verdict::StaleToken;
                }
            }
            (Some(Grant { kind: Kind::Attempt { over_at }, claimant: rival, .. }), None)
                if ballot.renews && rival.name != claimant.name =>
            {
                if now < *over_at || !ballot.timely {
                    grant.kind = Kind::Reserved;
                }
            }
            _ => return Verdict::Held,
        }

        let is_given = grant.kind != Kind::Reserved;
        self.grants.retain(|it| it.withstands(now, claimant, ballot));
        self.grants.reserve_exact(1);
        self.grants.push(grant);
        if !is_given {
            return Verdict::Held;
        }

        self.highest = self.highest.max(ballot.token);
        Verdict::Granted
    }
}

#[derive(Debug)]
pub(crate) struct Voter {
    entries: BTreeMap<Name, Entry>,
    /// The highest token of all forgotten names.
    floor: u64,
    /// When the node may start to vote; `None` until its start is known.
    votes_from: Option<Instant>,
    lease_max: Duration,
    names_max: usize,
    /// Ballots for new names since the last search for expired grants, and when that was.
    sweep: Option<(usize, Instant)>,
}

impl Voter {
    /// A voter that grants leases up to `lease_max` and remembers up to `names_max` names.
    pub(crate) fn new(lease_max: Duration, names_max: usize) -> Self {
        Self { entries: BTreeMap::new(), floor: 0, votes_from: None, lease_max, names_max, sweep: None }
    }

    /// Notes that the node is running. Only the first call counts: grants from before a restart may last for
    /// another lease.
    pub(crate) fn started(&mut self, now: Instant) {
        if self.votes_from.is_none() {
            self.votes_from = Some(now + voters_lease(self.lease_max));
        }
    }

    /// The time until its votes count.
    pub(crate) fn votes_in(&self, now: Instant) -> Duration {
        self.votes_from.map_or(voters_lease(self.lease_max), |from| from.saturating_duration_since(now))
    }

    /// Votes on a ballot.
    pub(crate) fn vote(&mut self, now: Instant, wall_ms: u64, claimant: &NodeId, ballot: &Ballot) -> Vote {
        let verdict = self.judge(now, wall_ms, claimant, ballot);
        // A voter that has just started keeps its grant without giving it. Otherwise, a rival of the holder that
        // the others have elected could get its first vote, and be believed here.
        let verdict =
            if self.votes_from.is_none_or(|from| from > now) { Verdict::JustStarted } else { verdict };
        let entry = self.entries.get(ballot.name.as_str());
        let highest = entry.map_or(self.floor, |entry| entry.highest);
        let holder = entry
            .and_then(|entry| entry.grants.iter().rfind(|it| it.withstands(now, claimant, ballot)))
            .filter(|_| verdict == Verdict::Held);
        let (holder, holder_incarnation, holder_serial) = holder.map_or_else(Default::default, |grant| {
            (grant.claimant.name.to_string(), grant.claimant.incarnation.raw(), grant.serial)
        });
        Vote {
            name: ballot.name.clone(),
            token: ballot.token,
            round: ballot.round,
            verdict: verdict as i32,
            highest,
            holder,
            holder_incarnation,
            holder_serial,
        }
    }

    /// Votes on a ballot of this node. The token of an attempt counts only once that has [won](Self::won): if this node's
    /// clock is far ahead, no other voter accepts it, and it would keep this one from granting the name afterwards.
    pub(crate) fn vote_for_itself(
        &mut self,
        now: Instant,
        wall_ms: u64,
        me: &NodeId,
        ballot: &Ballot,
    ) -> Vote {
        let before = self.entries.get(ballot.name.as_str()).map(|entry| entry.highest);
        let vote = self.vote(now, wall_ms, me, ballot);

        if !ballot.renews
            && let Some(entry) = self.entries.get_mut(ballot.name.as_str())
        {
            entry.highest = before.unwrap_or(self.floor);
        }
        vote
    }

    fn judge(&mut self, now: Instant, wall_ms: u64, claimant: &NodeId, ballot: &Ballot) -> Verdict {
        let lease = Duration::from_millis(ballot.lease_ms);
        let Ok(name) = Name::new(&ballot.name) else { return Verdict::Refused };
        if lease > self.lease_max || !is_plausible(ballot.token, wall_ms) {
            return Verdict::Refused;
        }
        if !self.entries.contains_key(&name) {
            if !self.has_room(now) {
                return Verdict::Refused;
            }
            // After `has_room`, which may have raised the floor.
            self.entries.insert(name.clone(), Entry { highest: self.floor, grants: Vec::new() });
        }
        self.entries.get_mut(&name).expect("it is there now").judge(now, claimant, ballot)
    }

    /// Whether the last grant of the name went to this claimant under this token, and was not released.
    pub(crate) fn has_granted(&self, name: &str, claimant: &NodeId, token: u64) -> bool {
        let grant = self
            .entries
            .get(name)
            .and_then(|entry| entry.grants.iter().rfind(|it| it.kind != Kind::Reserved));
        grant.is_some_and(|grant| grant.is_of(claimant, token))
    }

    /// Notes that an attempt has succeeded, so that its grant is never shared.
    pub(crate) fn won(&mut self, name: &str, claimant: &NodeId, token: u64) {
        let Some(entry) = self.entries.get_mut(name) else { return };
        entry.highest = entry.highest.max(token);
        for grant in
            entry.grants.iter_mut().filter(|it| it.is_of(claimant, token) && it.kind != Kind::Reserved)
        {
            grant.kind = Kind::Renewal;
        }
    }

    /// Releases the claimant's grant if it was made under this token or a lower one.
    pub(crate) fn released(&mut self, claimant: &NodeId, name: &str, token: u64) {
        if let Some(entry) = self.entries.get_mut(name) {
            entry.grants.retain(|grant| grant.claimant != *claimant || grant.token > token);
        }
    }

    /// Releases all grants of an incarnation that has ended.
    pub(crate) fn release_all(&mut self, claimant: &NodeId) {
        for entry in self.entries.values_mut() {
            entry.grants.retain(|grant| grant.claimant != *claimant);
        }
    }

    /// Whether there is room for another name. Forgets names without a valid grant if necessary.
    fn has_room(&mut self, now: Instant) -> bool {
        let is_due = self.sweep.as_mut().is_none_or(|(ballots, at)| {
            *ballots += 1;
            *ballots >= self.names_max / SWEEPS_MAX as usize || now >= *at + self.lease_max / SWEEPS_MAX
        });
        if self.entries.len() >= self.names_max && is_due {
            self.sweep = Some((0, now));
            let floor = &mut self.floor;
            self.entries.retain(|_, entry| {
                let is_held = entry.grants.iter().any(|grant| grant.until > now);
                if !is_held {
                    *floor = entry.highest.max(*floor);
                }
                is_held
            });
        }
        self.entries.len() < self.names_max
    }
}
