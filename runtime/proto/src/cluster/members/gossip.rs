//! Membership gossip: what nodes report about themselves and about each other.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::dials::connects_by_default;
use super::entry::{Entry, Row};
use super::status::MemberStatus;
use super::table::Members;
use crate::constants::drawn;
use crate::id::{Incarnation, NodeId, NodeName};
use crate::limits::UNVERIFIED_PER_PEER_MAX;
use crate::wire::{address, control};

/// Updates are held back this long, to leave in one message.
pub(super) const ANNOUNCE_DELAY: Duration = Duration::from_millis(10);
/// Members per control message. With the longest names and all addresses it stays below the frame limit.
const MEMBERS_PER_MESSAGE: usize = 200;

/// What a gossip message means for the engine, other than dials.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct GossipOutcome {
    /// The sender introduced itself as not hidden.
    pub(crate) is_open: bool,
    /// Members that this node could not reach and that left the cluster in an orderly way.
    pub(crate) left: Vec<NodeId>,
    /// The sender stands for this many unverified members, which is too many. They were removed.
    pub(crate) excess: Option<usize>,
}

impl Members {
    /// Applies a membership message from a peer.
    pub(crate) fn handle_gossip(
        &mut self,
        from: &NodeId,
        message: &control::Members,
        now: Instant,
    ) -> GossipOutcome {
        let mut outcome = GossipOutcome::default();
        let scope = self.scope_for(&from.name);
        for row in message.members.iter().filter_map(|member| Row::read(member, scope)) {
            if row.id.name == self.me.name {
                continue;
            }
            if row.id == *from {
                outcome.is_open = !row.hidden && !from.is_client();
                self.handle_own_row(&row, now);
            } else if !row.hidden && !self.is_hidden(&from.name) {
                self.is_sparse |= row.sparse;
                if self.handle_report(from, &row, now) {
                    outcome.left.push(row.id.clone());
                }
                if self.dials(&row) {
                    self.charge(&row.id.name, &from.name, now);
                }
                let charged = self.charged_to(&from.name);
                if charged > UNVERIFIED_PER_PEER_MAX {
                    self.remove_charged(&from.name);
                    // A sparse node passes on what it cannot verify, so the lie may be another's.
                    outcome.excess = self.is_voter(&from.name).then_some(charged);
                    break;
                }
            }
        }
        outcome
    }

    /// Whether this node would dial the member of this row.
    fn dials(&self, row: &Row) -> bool {
        self.dials_all && !row.sparse && !row.left
    }

    /// Whether a peer takes no part in gossip.
    pub(crate) fn is_hidden(&self, name: &NodeName) -> bool {
        self.entries.get(name).is_some_and(|entry| entry.hidden)
    }

    /// Whether this node tells its peers of a member. One that it can verify has to be verified first.
    fn passes_on(&self, name: &NodeName) -> bool {
        self.entries.get(name).is_some_and(|entry| {
            let awaits_proof = !entry.is_verified
                && entry.status != MemberStatus::Left
                && connects_by_default(self.dials_all, entry);
            entry.version > 0 && !entry.hidden && !self.membership.hidden && !awaits_proof
        })
    }

    /// Whether this node passes on a list of connections: it is of such a member, and agrees with what is known of it.
    pub(crate) fn passes_on_connections(&self, row: &control::Connections) -> bool {
        self.entries.get(row.node.as_str()).is_some_and(|entry| {
            self.passes_on(&entry.id.name)
                && entry.sparse == row.sparse
                && self.knows(&row.node, Incarnation::from_raw(row.incarnation))
        })
    }

    /// Applies what a peer reports about itself.
    fn handle_own_row(&mut self, row: &Row, now: Instant) {
        let name = &row.id.name;
        let Some(entry) = self.entries.get_mut(name).filter(|entry| entry.connection.is_some()) else {
            return;
        };
        // Whatever its version, because gossip may have announced any.
        let differs = (row.version, &row.addrs, row.hidden, row.sparse)
            != (entry.version, &entry.addrs, entry.hidden, entry.sparse);
        if entry.id == row.id && differs {
            entry.apply(row, now);
            self.announce(name, name, now);
        }
    }

    /// Applies what a peer reports about a third node. Returns whether that node was unreachable and has
    /// left.
    fn handle_report(&mut self, from: &NodeId, row: &Row, now: Instant) -> bool {
        let name = &row.id.name;
        let Some(entry) = self.entries.get_mut(name) else {
            let is_recent = row.disconnected < self.forget_after;
            // Reports that are never checked do not take the room of those that are.
            let used = if self.dials(row) { self.charged } else { self.entries.len() };
            if !row.left && is_recent && used < self.members_max {
                let mut entry = Entry::new(row.id.clone(), MemberStatus::Discovered, now);
                (entry.since, entry.term) = (row.since(now), row.term);
                entry.apply(row, now);
                self.entries.insert(name.clone(), entry);
                self.dial_soon(name, now);
                self.announce(name, &from.name, now);
            }
            return false;
        };
        let later = row.id.incarnation != entry.id.incarnation;
        if later && (row.term, row.id.incarnation) < (entry.term, entry.id.incarnation) {
            return false;
        }
        // A term belongs to one start. On another one, it would make that look like the latest.
        if !later {
            entry.term = entry.term.max(row.term);
        }
        let was_unreachable = entry.status == MemberStatus::Unreachable;
        if entry.connection.is_some() || was_unreachable && later {
            // A connected member speaks for itself. Only a later incarnation is worth a dial.
            if later && !row.left {
                entry.newer_start = Some((row.id.incarnation, row.addrs.clone()));
                self.dial_soon(name, now);
            } else if !later {
                // Kept for the case that this connection turns out to be dead: the report is not repeated.
                entry.note_reported_addr(row, now);
            }
            return false;
        }
        if !later && (entry.status == MemberStatus::Left || row.version < entry.version) {
            return false;
        }
        let news = later || row.left || row.version > entry.version;
        if later || row.left {
            // The incarnation that a caller waits for is gone.
            self.failed_dials.extend(entry.wanted.take().map(|_| name.clone()));
            (entry.retry_after, entry.reported_addr) = (None, None);
        }
        (entry.id, entry.term) = (row.id.clone(), entry.term.max(row.term));
        entry.apply(row, now);
        if row.left {
            self.presume_left(name, now);
        } else if later {
            entry.may_return = false;
            entry.status = MemberStatus::Discovered;
            entry.since = row.since(now);
            entry.dial_not_before = None;
            self.dial_soon(name, now);
        } else if entry.due.is_some_and(|due| due > now + Duration::from_secs(1)) {
            // Another member has reconnected to it: dial early.
            self.dial_soon(name, now);
        }
        if news {
            self.announce(name, &from.name, now);
        }
        was_unreachable && row.left
    }

    /// What a peer receives when its connection comes up: this node and the members it knows.
    pub(crate) fn introduction(&mut self, to: &NodeName, now: Instant) -> Vec<control::Members> {
        let me = control::Member {
            node: self.me.name.to_string(),
            incarnation: self.me.incarnation.raw(),
            version: 1,
            addrs: self.membership.addrs.iter().map(address::bytes).collect(),
            hidden: self.membership.hidden,
            sparse: !self.membership.connect_all,
            left: false,
            seen: Vec::new(),
            disconnected_s: 0,
            term: 0,
        };

        let is_lost = |entry: &Entry| matches!(entry.status, MemberStatus::Down | MemberStatus::Left);
        for entry in self.entries.values_mut().filter(|entry| is_lost(entry)) {
            entry.may_be_unknown = true;
        }

        let others = self.entries.values().filter(|entry| entry.id.name != *to);
        let known = others.filter(|entry| !is_lost(entry) && self.passes_on(&entry.id.name));
        in_messages(std::iter::once(me).chain(known.map(|entry| to_wire(entry, now))).collect())
    }

    /// Announces the members that a peer may not know, if they are `reachable` through others. The peer ignores their
    /// lists of connections until then.
    pub(crate) fn announce_returned(
        &mut self,
        now: Instant,
        reachable: impl FnOnce() -> BTreeSet<Incarnation>,
    ) {
        // One that counts as left is discovered anew first, or the announcement would repeat that it has left.
        let is_candidate = |entry: &Entry| entry.may_be_unknown && entry.status != MemberStatus::Left;
        if !self.entries.values().any(is_candidate) {
            return;
        }

        let reachable = reachable();
        let mut returned = Vec::new();
        for (name, entry) in &mut self.entries {
            if is_candidate(entry) && reachable.contains(&entry.id.incarnation) {
                entry.may_be_unknown = false;
                returned.push(name.clone());
            }
        }
        for name in &returned {
            self.announce(name, name, now);
        }
    }

    /// Updates that are due: each member, with the peer that reported it and need not be sent it.
    pub(crate) fn take_updates(&mut self, now: Instant) -> Vec<(NodeName, control::Member)> {
        if self.announce_at.is_none_or(|at| at > now) {
            return Vec::new();
        }
        self.announce_at = None;
        let news = std::mem::take(&mut self.updates);
        news.into_iter()
            .filter(|(name, _)| self.passes_on(name))
            .filter_map(|(name, from)| Some((from, to_wire(self.entries.get(&name)?, now))))
            .collect()
    }

    pub(super) fn announce(&mut self, name: &NodeName, from: &NodeName, now: Instant) {
        if !self.passes_on(name) {
            return;
        }
        self.updates.insert(name.clone(), from.clone());
        self.announce_at.get_or_insert(now + ANNOUNCE_DELAY);
    }
}

/// Splits members into messages that fit into a frame.
pub(crate) fn in_messages(members: Vec<control::Member>) -> Vec<control::Members> {
    let chunks = members.chunks(drawn("members", MEMBERS_PER_MESSAGE));
    chunks.map(|members| control::Members { members: members.to_vec() }).collect()
}

/// The row sent for a member: its own addresses, and the one this node is connected to if that is another.
fn to_wire(entry: &Entry, now: Instant) -> control::Member {
    let last_addr = entry.last_addr.filter(|addr| entry.connection.is_some() && !entry.addrs.contains(addr));
    control::Member {
        node: entry.id.name.to_string(),
        incarnation: entry.id.incarnation.raw(),
        version: entry.version,
        addrs: entry.addrs.iter().map(address::bytes).collect(),
        hidden: entry.hidden,
        sparse: entry.sparse,
        left: entry.status == MemberStatus::Left,
        seen: last_addr.as_ref().map(address::bytes).unwrap_or_default(),
        disconnected_s: match entry.connection {
            Some(_) => 0,
            None => now.saturating_duration_since(entry.last_connected()).as_secs(),
        },
        term: entry.term,
    }
}
