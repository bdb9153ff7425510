//! Which members this node dials, and when.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::entry::Entry;
use super::scope::lacks_scope;
use super::status::MemberStatus;
use super::table::Members;
use crate::cluster::backoff::{Backoff, RECENT_MAX};
use crate::id::{Incarnation, NodeId, NodeName};

/// Concurrent dials to members.
pub(super) const DIALS_MAX: usize = 64;
/// How long an on-demand connection is attempted before those who wait for it get an error.
pub(super) const WANTED_FOR: Duration = Duration::from_secs(2);
/// Pause before looking again at a member without a usable address.
const NOWHERE_PAUSE: Duration = Duration::from_secs(60);

impl Members {
    /// The next member to dial, and its address. Report the result with [`dial_ended`](Self::dial_ended).
    pub(crate) fn next_dial(&mut self, now: Instant) -> Option<(NodeName, SocketAddr)> {
        while self.dialing.len() < DIALS_MAX {
            let (due, name) = self.due.first()?.clone();
            if due > now {
                return None;
            }
            self.set_due(&name, None);
            if self.is_forgotten(&self.entries[&name], now) {
                self.remove(&name);
                continue;
            }
            let moved_to = self.vacated_for(&name);
            let entry = self.entries.get_mut(&name).expect("every due name has an entry");
            // A voter in a minority keeps other voters for longer than its peers may.
            entry.may_be_unknown |= entry.status == MemberStatus::Down
                && now.saturating_duration_since(entry.last_connected()) >= self.forget_after;
            let mut candidates = [moved_to, entry.candidates()].concat();
            candidates.retain(|addr| self.families.has(addr));
            // If no other is left, the dial fails with the cause.
            if !candidates.iter().all(lacks_scope) {
                candidates.retain(|addr| !lacks_scope(addr));
            }
            if candidates.is_empty() {
                self.failed_dials.extend(entry.wanted.take().map(|_| name.clone()));
                // Gossip may still bring an address.
                let due = (entry.last_connected() + self.forget_after).max(now + NOWHERE_PAUSE);
                self.set_due(&name, Some(due));
                continue;
            }
            let addr = candidates[entry.backoff.attempts() as usize % candidates.len()];
            if entry.wanted.is_none() && !self.pay_for_dial(&name, now) {
                continue;
            }
            let entry = self.entries.get_mut(&name).expect("just found");
            entry.backoff.dialed();
            entry.dials += 1;
            self.dialing.insert(name.clone());
            return Some((name, addr));
        }
        None
    }

    /// Whether some members may be dialled only on demand.
    pub(crate) fn is_sparse(&self) -> bool {
        self.is_sparse
    }

    /// Dials a known member that this node does not connect to by default. Returns whether a dial is under
    /// way: not if the member failed to answer a moment ago, or was connected before and is lost.
    pub(crate) fn request_connection(&mut self, which: impl Fn(&NodeId) -> bool, now: Instant) -> bool {
        let Some(entry) = self.entries.values_mut().find(|entry| which(&entry.id)) else { return false };
        if entry.status != MemberStatus::Discovered
            || connects_by_default(self.dials_all, entry)
            || entry.retry_after.is_some_and(|until| until > now)
            || !entry.candidates().iter().any(|addr| self.families.has(addr))
        {
            return false;
        }
        if entry.wanted.is_none() {
            entry.wanted = Some(now + WANTED_FOR);
            entry.backoff = Backoff::new(now);
            let name = entry.id.name.clone();
            if !self.dialing.contains(&name) {
                self.set_due(&name, Some(now));
            }
        }
        true
    }

    /// Members that this node has never been connected to, and dials only on demand.
    pub(crate) fn on_demand(&self) -> Vec<NodeId> {
        let is_on_demand = |entry: &&Entry| {
            entry.status == MemberStatus::Discovered && !connects_by_default(self.dials_all, entry)
        };
        self.entries.values().filter(is_on_demand).map(|entry| entry.id.clone()).collect()
    }

    /// Members that this node connects to by default and has never been connected to, until the first dial
    /// has ended.
    pub(crate) fn first_dials(&self) -> impl Iterator<Item = Incarnation> {
        let first = self.entries.values().filter(|entry| {
            let dials = entry.backoff.attempts();
            entry.status == MemberStatus::Discovered
                && connects_by_default(self.dials_all, entry)
                && (dials == 0 || dials == 1 && self.dialing.contains(&entry.id.name))
                && entry.candidates().iter().any(|addr| self.families.has(addr))
        });
        first.map(|entry| entry.id.incarnation)
    }

    /// Members whose on-demand connection has failed since the last call.
    pub(crate) fn take_failed_dials(&mut self) -> Vec<NodeName> {
        std::mem::take(&mut self.failed_dials)
    }

    /// The addresses of the connected members.
    fn occupied(&self) -> BTreeSet<SocketAddr> {
        let connected = self.entries.values().filter(|entry| entry.connection.is_some());
        connected.filter_map(|entry| entry.last_addr).collect()
    }

    /// Where to look for a member whose address another one has taken: at the addresses that members have left.
    fn vacated_for(&self, name: &NodeName) -> Vec<SocketAddr> {
        let Some(entry) = self.entries.get(name).filter(|entry| entry.is_verified) else { return Vec::new() };
        let occupied = self.occupied();
        if !entry.is_displaced(&occupied) {
            return Vec::new();
        }
        let left = self.entries.values().filter_map(|other| other.former_addr);
        left.filter(|addr| !occupied.contains(addr)).collect()
    }

    /// A member has left an address: looks there for the members whose addresses are taken.
    pub(super) fn dial_displaced(&mut self, now: Instant) {
        let occupied = self.occupied();
        self.dial_all(now, |entry| entry.is_displaced(&occupied));
    }

    /// Dials the lost members without waiting for their backoff.
    pub(crate) fn dial_lost(&mut self, now: Instant) {
        self.dial_all(now, |entry| entry.is_verified && entry.connection.is_none());
    }

    fn dial_all(&mut self, now: Instant, which: impl Fn(&Entry) -> bool) {
        let entries = self.entries.values().filter(|entry| which(entry));
        let names: Vec<NodeName> = entries.map(|entry| entry.id.name.clone()).collect();
        for name in names {
            self.dial_soon(&name, now);
        }
    }

    /// A dial ended, with or without a connection; `refused` if the other end rejected it or was another node.
    pub(crate) fn dial_ended(&mut self, name: &NodeName, refused: bool, now: Instant) {
        self.dialing.remove(name);
        let refused = refused && self.vacated_for(name).is_empty();
        let is_rare = self.is_dialled_rarely(name);
        let Some(entry) = self.entries.get_mut(name) else { return };
        // A refusal counts once all of its addresses have been tried since the last news of it.
        let attempts = entry.backoff.attempts() as usize;
        let refused = refused && attempts > 0 && attempts.is_multiple_of(entry.candidates().len().max(1));
        match entry.status {
            // The reported newer incarnation is not there.
            MemberStatus::Up | MemberStatus::Suspect => entry.newer_start = None,
            MemberStatus::Left => {}
            MemberStatus::Discovered | MemberStatus::Unreachable | MemberStatus::Down => {
                let due = if is_rare {
                    entry.backoff.next_rare(now, refused, &mut self.random)
                } else {
                    entry.backoff.next(now, refused, &mut self.random)
                };
                let is_over = |until: &mut Instant| refused || *until <= now && !planted!(EndlessDial);
                if entry.wanted.take_if(is_over).is_some() {
                    entry.retry_after = Some(due);
                    self.failed_dials.push(name.clone());
                }
                let goes_on = entry.status != MemberStatus::Discovered
                    || entry.wanted.is_some()
                    || connects_by_default(self.dials_all, entry);
                // A member is forgotten only when it is due, so a long pause must not outlast that time.
                let forget_at = entry.last_connected() + self.forget_after;
                let is_forgotten_first = now < forget_at && forget_at < due;
                let due = if goes_on && !is_forgotten_first { due } else { forget_at };
                self.set_due(name, Some(due));
            }
        }
    }

    /// Whether [`RECENT_MAX`] other members were lost after this one. Members that are known only from gossip do not
    /// count among those, so that invented ones cannot slow down the dials to real ones.
    fn is_dialled_rarely(&self, name: &NodeName) -> bool {
        // An unreachable member is probably running.
        let is_lost = |entry: &&Entry| matches!(entry.status, MemberStatus::Down | MemberStatus::Discovered);
        let Some(entry) = self.entries.get(name).filter(is_lost) else { return false };

        let lost = self.entries.values().filter(is_lost).filter(|other| other.is_verified);
        let later = lost.filter(|other| (other.since, &other.id.name) > (entry.since, name));
        later.take(RECENT_MAX).count() == RECENT_MAX
    }

    /// When [`next_dial`](Self::next_dial) or [`take_updates`](Self::take_updates) next has work.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        let dial = self.due.first().map(|(due, _)| *due).filter(|_| self.dialing.len() < DIALS_MAX);
        dial.into_iter().chain(self.announce_at).min()
    }

    /// Schedules the first dial to a member that was discovered, lost or restarted.
    pub(super) fn dial_soon(&mut self, name: &NodeName, now: Instant) {
        let Some(entry) = self.entries.get_mut(name) else { return };
        let wanted = match entry.status {
            MemberStatus::Discovered => entry.wanted.is_some() || connects_by_default(self.dials_all, entry),
            MemberStatus::Up | MemberStatus::Suspect | MemberStatus::Unreachable | MemberStatus::Down => true,
            MemberStatus::Left => false,
        };
        // Also while a dial is under way: that one was started before the news, and its failure says little.
        entry.backoff = Backoff::new(now);
        if self.dialing.contains(name) {
            return;
        }
        // A member that is not dialled is due when it can be forgotten.
        let due = if wanted {
            // Members do not dial hidden nodes, so those need not wait for that.
            let yields = self.me.name > *name && !self.membership.hidden;
            let first = entry.backoff.first(yields, &mut self.random);
            entry.dial_not_before.map_or(first, |until| first.max(until))
        } else {
            entry.last_connected() + self.forget_after
        };
        self.set_due(name, Some(due));
    }

    pub(super) fn set_due(&mut self, name: &NodeName, due: Option<Instant>) {
        let Some(entry) = self.entries.get_mut(name) else { return };
        if let Some(before) = std::mem::replace(&mut entry.due, due) {
            self.due.remove(&(before, name.clone()));
        }
        if let Some(due) = due {
            self.due.insert((due, name.clone()));
        }
    }
}

/// Whether the mesh alone is a reason to connect to this member.
pub(super) fn connects_by_default(dials_all: bool, other: &Entry) -> bool {
    dials_all && !other.sparse && !other.hidden
}
