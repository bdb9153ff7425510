//! Which members are forgotten, which of those have returned, and which count as voters.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::dials::connects_by_default;
use super::entry::Entry;
use super::status::MemberStatus;
use super::table::Members;
use crate::id::{Incarnation, NodeId, NodeName};

/// Longest pause between two notes of the members that are reachable through others.
const REACHABLE_PAUSE_MAX: Duration = Duration::from_secs(60);

impl Members {
    /// Makes room for a node that is about to connect by removing a lost member: first those that left, and
    /// voters only if that cannot turn a minority into a majority. If no member can go, the table exceeds its
    /// limit, because an authenticated node is never rejected for lack of room.
    pub(crate) fn make_room(&mut self, name: &NodeName) {
        if self.entries.len() < self.members_max || self.entries.contains_key(name) {
            return;
        }
        let may_forget_voters = !self.votes() || self.reaches_majority();
        let order = |entry: &Entry| match entry.status {
            MemberStatus::Left => Some(0),
            MemberStatus::Discovered | MemberStatus::Down if !entry.votes() => Some(1),
            MemberStatus::Discovered | MemberStatus::Down if may_forget_voters => Some(2),
            _ => None,
        };
        let over = self.entries.iter().filter_map(|(name, entry)| Some((order(entry)?, entry.since, name)));
        if let Some(over) = over.min().map(|(_, _, name)| name.clone()) {
            self.remove(&over);
        }
    }

    /// Marks a disconnected member as left on an operator's request: it is neither dialled nor counted, and
    /// the other members learn of it. Returns the incarnation that was known, or `None` for an unknown name.
    ///
    /// # Errors
    /// The member is connected.
    pub(crate) fn forget(&mut self, name: &str, now: Instant) -> Result<Option<NodeId>, NodeId> {
        let Some(entry) = self.entries.get_mut(name) else { return Ok(None) };
        let id = entry.id.clone();
        if entry.connection.is_some() {
            return Err(id);
        }
        if entry.status != MemberStatus::Left {
            self.presume_left(&id.name, now);
            self.announce(&id.name, &id.name.clone(), now);
        }
        Ok(Some(id))
    }

    /// Marks a disconnected member as left, although it has not said so to this node.
    pub(super) fn presume_left(&mut self, name: &NodeName, now: Instant) {
        let Some(entry) = self.entries.get_mut(name) else { return };
        entry.leave(now);
        (entry.may_return, entry.reachable_for) = (true, Duration::ZERO);
        self.failed_dials.extend(entry.wanted.take().map(|_| name.clone()));
        self.set_due(name, Some(now + self.forget_after));
    }

    /// Discovers anew the members that were presumed to have left, and have been `reachable` through others for
    /// `patience`. Until a handshake, that lasts only while they stay reachable. Returns whether a status has changed.
    ///
    /// Call it with each heartbeat. Each call counts as one `interval`, so that a stall of this node counts for nothing.
    pub(crate) fn note_returns(
        &mut self,
        now: Instant,
        interval: Duration,
        patience: Duration,
        reachable: impl FnOnce() -> BTreeSet<Incarnation>,
    ) -> bool {
        if !self.entries.values().any(|entry| entry.may_return) {
            return false;
        }

        let reachable = reachable();
        let mut back = Vec::new();
        let mut gone = Vec::new();
        for (name, entry) in self.entries.iter_mut().filter(|(_, entry)| entry.may_return) {
            if !reachable.contains(&entry.id.incarnation) {
                entry.reachable_for = Duration::ZERO;
                if entry.status != MemberStatus::Left {
                    gone.push(name.clone());
                }
                continue;
            }

            entry.reachable_for = entry.reachable_for.saturating_add(interval);
            // An unverified member is dialled by default only within the budget of a peer.
            let escapes_budget =
                !entry.is_verified && entry.source.is_none() && connects_by_default(self.dials_all, entry);
            if entry.status == MemberStatus::Left && entry.reachable_for > patience && !escapes_budget {
                (entry.status, entry.since, entry.dial_not_before) = (MemberStatus::Discovered, now, None);
                back.push(name.clone());
            }
        }

        for name in &back {
            self.dial_soon(name, now);
        }
        for name in &gone {
            self.presume_left(name, now);
        }
        !back.is_empty() || !gone.is_empty()
    }

    /// Keeps the members that are reachable through others from being forgotten. Call it with each heartbeat; it asks
    /// for the `reachable` nodes only now and then.
    pub(crate) fn note_reachable(&mut self, now: Instant, reachable: impl FnOnce() -> Vec<NodeId>) {
        // Short beside `forget_after`, because a newcomer inherits the age of the last note through gossip.
        let pause = (self.forget_after / 16).min(REACHABLE_PAUSE_MAX);
        if now < *self.reachable_due.get_or_insert(now + pause) {
            return;
        }
        self.reachable_due = Some(now + pause);
        if self.entries.values().all(|entry| entry.connection.is_some()) {
            return;
        }

        for id in reachable() {
            let entry = self.entries.get_mut(&id.name);
            let Some(entry) = entry.filter(|entry| entry.id == id && entry.connection.is_none()) else {
                continue;
            };
            entry.reached_at = Some(now);

            // A member that is not dialled is due when it can be forgotten.
            let is_dialled = entry.status != MemberStatus::Discovered
                || entry.wanted.is_some()
                || connects_by_default(self.dials_all, entry);
            if !is_dialled && !self.dialing.contains(&id.name) {
                self.set_due(&id.name, Some(now + self.forget_after));
            }
        }
    }

    /// Whether a disconnected member has been away long enough to be removed.
    pub(super) fn is_forgotten(&self, entry: &Entry, now: Instant) -> bool {
        let is_long = now.saturating_duration_since(entry.last_connected()) >= self.forget_after;
        match entry.status {
            MemberStatus::Left => true,
            MemberStatus::Discovered | MemberStatus::Down => {
                is_long && (!entry.votes() || !self.votes() || self.reaches_majority())
            }
            MemberStatus::Up | MemberStatus::Suspect | MemberStatus::Unreachable => false,
        }
    }

    pub(super) fn remove(&mut self, name: &NodeName) {
        self.set_due(name, None);
        self.discharge(name);
        if let Some(mut entry) = self.entries.remove(name) {
            self.failed_dials.extend(entry.wanted.take().map(|_| name.clone()));
        }
    }

    /// Number of nodes that vote on names, including this one: all that are verified and neither hidden nor
    /// sparse. A node that left still counts for `remember`, as long as its votes do.
    pub(crate) fn voters(&self, now: Instant, remember: Duration) -> usize {
        let others = self.entries.values().filter(|entry| {
            let is_over = entry.left_at.is_some_and(|at| now.saturating_duration_since(at) >= remember);
            entry.votes() && !is_over
        });
        others.count() + usize::from(self.votes())
    }

    /// Number of members that are known only from gossip, and would vote.
    pub(crate) fn unverified_voters(&self) -> usize {
        let unverified =
            self.entries.values().filter(|entry| !entry.is_verified && entry.status != MemberStatus::Left);
        unverified.filter(|entry| !entry.hidden && !entry.sparse).count()
    }

    /// The members that raise the majority for a new name, and that are down or have not answered a dial.
    pub(crate) fn lost_voters(&self) -> impl Iterator<Item = &NodeName> {
        let counts = |entry: &Entry| {
            if entry.is_verified {
                entry.votes() && entry.left_at.is_none()
            } else {
                !entry.hidden && !entry.sparse
            }
        };
        let is_lost = |entry: &Entry| match entry.status {
            MemberStatus::Down => true,
            // A node that is just joining has this status too, until the first dial has succeeded.
            MemberStatus::Discovered => entry.backoff.attempts() > 1,
            MemberStatus::Up | MemberStatus::Suspect | MemberStatus::Unreachable | MemberStatus::Left => {
                false
            }
        };
        self.entries.iter().filter(move |(_, entry)| counts(entry) && is_lost(entry)).map(|(name, _)| name)
    }

    /// Whether this node is connected to more than half of the voters.
    pub(super) fn reaches_majority(&self) -> bool {
        let others = self.entries.values().filter(|entry| entry.votes() && entry.left_at.is_none());
        let (mut voters, mut connected) = (1, 1);
        for other in others {
            voters += 1;
            connected += usize::from(other.connection.is_some());
        }
        2 * connected > voters
    }

    /// Whether this node votes on names.
    pub(crate) fn votes(&self) -> bool {
        self.membership.connect_all && !self.membership.hidden
    }

    /// Whether a connected node votes on names.
    pub(crate) fn is_voter(&self, name: &NodeName) -> bool {
        self.entries.get(name).is_some_and(Entry::votes)
    }
}
