//! The member table, and how connections change it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::config::{AddressFamilies, MembershipConfig};
use super::entry::{Entry, dialable};
use super::status::{Loss, MemberInfo, MemberStatus};
use crate::cluster::backoff::Backoff;
use crate::cluster::evidence::Evidence;
use crate::id::{Incarnation, NodeId, NodeName};

/// How long a reported address of a connected member stays useful. A dead connection is given up well before.
pub(super) const REPORTED_ADDR_TTL: Duration = Duration::from_secs(10);
/// A shorter connection does not count as success: dials continue with their previous backoff.
const STEADY_AFTER: Duration = Duration::from_secs(10);
/// Pauses between the end of a connection that lost many packets and the next dial, by the number of such
/// connections in a row. Without them the pair would connect and disconnect every few seconds, and all other
/// members would be told each time.
const LOSSY_PAUSES: [Duration; 3] =
    [Duration::from_secs(5), Duration::from_secs(10), Duration::from_secs(20)];
/// After a connection of this length the path may be tried again at once.
const LOSSY_UNTIL: Duration = Duration::from_secs(120);

/// A peer that has reported members.
#[derive(Debug)]
pub(super) struct Source {
    /// Those that this node dials and has not verified.
    pub(super) names: BTreeSet<NodeName>,
    /// Those of them that wait for the budget.
    pub(super) waiting: BTreeSet<NodeName>,
    /// When the budget is full again.
    pub(super) full_at: Instant,
}

/// All other nodes that this one knows.
#[derive(Debug)]
pub(crate) struct Members {
    pub(super) me: NodeId,
    pub(super) membership: MembershipConfig,
    /// Whether this node connects to the members that it learns of.
    pub(super) dials_all: bool,
    pub(super) families: AddressFamilies,
    pub(super) members_max: usize,
    pub(super) forget_after: Duration,
    pub(super) entries: BTreeMap<NodeName, Entry>,
    pub(super) due: BTreeSet<(Instant, NodeName)>,
    pub(super) dialing: BTreeSet<NodeName>,
    pub(super) sources: BTreeMap<NodeName, Source>,
    /// Entries that have a source.
    pub(super) charged: usize,
    /// Members to announce to the peers, each with the peer that reported it.
    pub(super) updates: BTreeMap<NodeName, NodeName>,
    pub(super) announce_at: Option<Instant>,
    /// When to note next which members are reachable through others.
    pub(super) reachable_due: Option<Instant>,
    /// Members whose on-demand connection failed.
    pub(super) failed_dials: Vec<NodeName>,
    /// Whether some members may be dialled only on demand.
    pub(super) is_sparse: bool,
    pub(super) random: fastrand::Rng,
}

impl Members {
    pub(crate) fn new(
        me: NodeId,
        membership: MembershipConfig,
        families: AddressFamilies,
        members_max: usize,
        forget_after: Duration,
    ) -> Self {
        let seed = me.seed();
        let is_sparse = !membership.connect_all || membership.hidden;
        Self {
            dials_all: membership.connect_all && !membership.hidden || me.is_client(),
            me,
            membership,
            families,
            members_max,
            forget_after,
            entries: BTreeMap::new(),
            due: BTreeSet::new(),
            dialing: BTreeSet::new(),
            sources: BTreeMap::new(),
            charged: 0,
            updates: BTreeMap::new(),
            announce_at: None,
            reachable_due: None,
            failed_dials: Vec::new(),
            is_sparse,
            random: fastrand::Rng::with_seed(seed),
        }
    }

    /// How this node takes part in the cluster.
    pub(crate) const fn config(&self) -> &MembershipConfig {
        &self.membership
    }

    /// All members, ordered by name.
    pub(crate) fn all(&self) -> impl Iterator<Item = MemberInfo> {
        self.entries.values().filter(|entry| !entry.id.is_client()).map(|entry| MemberInfo {
            id: entry.id.clone(),
            status: entry.status,
            since: entry.since,
            addrs: entry.addrs.clone(),
            hidden: entry.hidden,
            dials: entry.dials,
        })
    }

    /// Lets members be dialled at any address, because a relay needs only their names.
    pub(crate) fn reach_all_families(&mut self) {
        self.families = AddressFamilies { v4: true, v6: true };
    }

    /// A member's connection is established.
    pub(crate) fn connection_up(&mut self, id: &NodeId, generation: u64, addr: SocketAddr, now: Instant) {
        self.refund(&id.name, now);
        let entry = self.entries.entry(id.name.clone());
        let entry = entry.or_insert_with(|| Entry::new(id.clone(), MemberStatus::Up, now));
        let may_be_unknown = std::mem::take(&mut entry.may_be_unknown);
        if entry.id != *id {
            entry.term = entry.term.saturating_add(u64::from(id.incarnation < entry.id.incarnation));
            let reported = entry.newer_start.take().filter(|(incarnation, _)| *incarnation == id.incarnation);
            entry.id = id.clone();
            entry.version = 0;
            // This start may vote although the last did not, and a voter that is not counted would allow two majorities.
            (entry.hidden, entry.sparse) = (false, false);
            // How long an earlier start was away says nothing about this one.
            entry.backoff = Backoff::new(now);
            entry.addrs = reported.map(|(_, addrs)| addrs).unwrap_or_default();
        }
        if !entry.is_verified {
            // Its own row is news for the peers now.
            entry.version = 0;
        }
        (entry.is_verified, entry.left_at) = (true, None);
        entry.may_return = false;
        entry.hidden |= id.is_client();
        entry.status = MemberStatus::Up;
        entry.since = now;
        entry.connection = Some(generation);
        (entry.newer_start, entry.reported_addr) = (None, None);
        (entry.wanted, entry.retry_after, entry.dial_not_before) = (None, None, None);
        self.moved(&id.name, addr, now);
        self.set_due(&id.name, None);

        // It may not dial the peers that do not know it, or not reach them.
        if may_be_unknown {
            self.announce(&id.name, &id.name, now);
        }
    }

    /// Applies what a connected member's hello says of it. Its own row may be lost with the connection, and a node that does
    /// not vote would then count as a lost voter.
    pub(crate) fn handle_hello(&mut self, name: &NodeName, hidden: bool, sparse: bool) {
        let Some(entry) = self.entries.get_mut(name) else { return };
        // The hello of an earlier release says neither, so only the row clears them.
        entry.hidden |= hidden;
        entry.sparse |= sparse;
    }

    /// A connected member is at this address, which may be another than before.
    pub(crate) fn moved(&mut self, name: &NodeName, addr: SocketAddr, now: Instant) {
        let Some(entry) = self.entries.get_mut(name) else { return };
        let before = std::mem::replace(&mut entry.last_addr, Some(addr).filter(dialable));
        if before.is_none() || before == entry.last_addr {
            return;
        }

        entry.former_addr = before;
        // Members that lost it may not find it at its announced addresses.
        self.announce(name, name, now);
        self.dial_displaced(now);
    }

    /// Removes a client whose connection ended. Returns `false` for a member.
    pub(crate) fn client_gone(&mut self, id: &NodeId) -> bool {
        let is_client = id.is_client();
        if is_client {
            self.remove(&id.name);
        }
        is_client
    }

    /// A member's connection ended; `lossy` if its path had lost at least a third of the packets.
    pub(crate) fn connection_down(
        &mut self,
        id: &NodeId,
        generation: u64,
        loss: Loss,
        lossy: bool,
        now: Instant,
    ) {
        let Some(entry) = self.entries.get_mut(&id.name).filter(|entry| entry.connection == Some(generation))
        else {
            return;
        };
        let lived = now.saturating_duration_since(entry.since);
        let steady = lived >= STEADY_AFTER;
        if lived >= LOSSY_UNTIL {
            entry.lossy_disconnects = 0;
        }
        entry.connection = None;
        entry.since = now;
        entry.reported_addr =
            entry.reported_addr.filter(|(_, at)| now.saturating_duration_since(*at) <= REPORTED_ADDR_TTL);
        match loss {
            Loss::Left => {
                entry.leave(now);
                let due = now + self.forget_after;
                self.set_due(&id.name, Some(due));
                if planted!(LeaveNotTold) {
                    return;
                }
                return self.announce(&id.name, &id.name.clone(), now);
            }
            Loss::Unreachable(grace) => {
                entry.status = MemberStatus::Unreachable;
                entry.grace = grace;
            }
            Loss::Down => entry.status = MemberStatus::Down,
        }
        entry.lossy_disconnects += usize::from(lossy);
        // This also applies if the other end closed the connection before this one noticed the loss.
        if entry.lossy_disconnects > 0 {
            let pause = LOSSY_PAUSES[entry.lossy_disconnects.min(LOSSY_PAUSES.len()) - 1];
            // Jitter, so that the two ends do not dial at the same moment.
            let due = now + pause.mul_f64(0.8 + 0.4 * self.random.f64());
            (entry.backoff, entry.dial_not_before) = (Backoff::new(due), Some(due));
            return self.set_due(&id.name, Some(due));
        }
        if steady || entry.backoff.attempts() == 0 {
            self.dial_soon(&id.name, now);
        } else {
            let due = entry.backoff.next(now, false, &mut self.random);
            self.set_due(&id.name, Some(due));
        }
    }

    /// A connected member became suspect, or is trusted again.
    pub(crate) fn suspected(&mut self, id: &NodeId, is_suspect: bool) {
        if let Some(entry) =
            self.entries.get_mut(&id.name).filter(|entry| entry.id == *id && entry.connection.is_some())
        {
            entry.status = if is_suspect { MemberStatus::Suspect } else { MemberStatus::Up };
        }
    }

    /// Unreachable members, each with the end of its grace period.
    pub(crate) fn unreachable(&self) -> impl Iterator<Item = (&NodeId, Instant)> {
        let unreachable = self.entries.values().filter(|entry| entry.status == MemberStatus::Unreachable);
        unreachable.map(|entry| (&entry.id, entry.grace))
    }

    /// This node was stalled: no member counts as down before `until`.
    pub(crate) fn reset_after_stall(&mut self, until: Instant) {
        for entry in self.entries.values_mut() {
            entry.grace = entry.grace.max(until);
        }
    }

    /// An unreachable member is down.
    pub(crate) fn down(&mut self, name: &NodeName) {
        if let Some(entry) =
            self.entries.get_mut(name).filter(|entry| entry.status == MemberStatus::Unreachable)
        {
            entry.status = MemberStatus::Down;
        }
    }

    pub(crate) fn set_evidence(&mut self, name: &NodeName, evidence: Box<Evidence>) {
        if let Some(entry) = self.entries.get_mut(name) {
            entry.evidence = Some(evidence);
        }
    }

    /// Why a member, or its connection, was last considered lost.
    pub(crate) fn evidence(&self, name: &str) -> Option<&Evidence> {
        self.entries.get(name)?.evidence.as_deref()
    }

    /// A member's status, and the incarnation that it applies to.
    pub(crate) fn status(&self, name: &NodeName) -> Option<(&NodeId, MemberStatus)> {
        self.entries.get(name).map(|entry| (&entry.id, entry.status))
    }

    /// Whether a member has this incarnation.
    pub(crate) fn has_incarnation(&self, incarnation: Incarnation) -> bool {
        self.entries.values().any(|entry| entry.id.incarnation == incarnation && !entry.id.is_client())
    }

    /// Whether this is the latest known incarnation of a member.
    pub(crate) fn knows(&self, name: &str, incarnation: Incarnation) -> bool {
        self.entries.get(name).is_some_and(|entry| {
            entry.id.incarnation == incarnation
                || entry.newer_start.as_ref().is_some_and(|(newer, _)| *newer == incarnation)
        })
    }
}
