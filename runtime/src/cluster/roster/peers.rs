//! The other members as peers: dials them, notes which ones are missing, and decides whether this node serves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use regatta_proto::engine::{MemberInfo, MemberStatus};
use regatta_proto::id::NodeId;

use super::cuts;
use super::rows::{MemberId, Snapshot};
use super::silence::REDIAL;
use crate::cluster::core::Core;
use crate::cluster::state::standing::Place;

pub(super) struct Peers {
    core: Arc<Core>,
    lease: Duration,
    /// The members to which this node has no connection.
    missing: BTreeMap<MemberId, Missing>,
    /// The members that the latest rows put aside, each with the number of its cuts.
    aside: BTreeMap<MemberId, usize>,
    /// Since when the rows put this node aside.
    aside_since: Option<Instant>,
}

struct Missing {
    node: NodeId,
    since: Instant,
    /// When to dial it next, and how often that was done.
    dial_at: Instant,
    dials: usize,
}

impl Peers {
    pub(super) const fn new(core: Arc<Core>, lease: Duration) -> Self {
        Self { core, lease, missing: BTreeMap::new(), aside: BTreeMap::new(), aside_since: None }
    }

    /// Notes which members have a connection now.
    pub(super) fn look(&mut self, now: Instant, snapshot: &Snapshot) {
        let mut before = std::mem::take(&mut self.missing);
        for (id, member) in &snapshot.members {
            // A registration that had failed may have left another row of this node.
            let Some(node) = member.node().filter(|node| *node != self.core.id) else { continue };
            if self.core.peers.with(node.name.as_str(), |peer| peer.peer == node) != Some(true) {
                let missing =
                    before.remove(id).unwrap_or(Missing { node, since: now, dial_at: now, dials: 0 });
                self.missing.insert(*id, missing);
            }
        }
    }

    /// The time that a member gets beyond its lease. It has some if it had a connection at the last look.
    pub(super) fn grace(&self, id: MemberId) -> Duration {
        if self.missing.contains_key(&id) { Duration::ZERO } else { REDIAL }
    }

    /// Whether the latest rows put a member aside.
    pub(super) fn is_aside(&self, id: MemberId) -> bool {
        self.aside.contains_key(&id)
    }

    /// What this node's row says: the members that have been missing for longer than a dial takes.
    pub(super) fn misses(&self, now: Instant) -> Vec<MemberId> {
        let long = self.missing.iter().filter(|(_, missing)| now - missing.since >= self.lease / 2);
        long.map(|(id, _)| *id).collect()
    }

    /// Takes the cuts from rows that were just read.
    pub(super) fn weigh_cuts(&mut self, now: Instant, snapshot: &Snapshot, me: Option<MemberId>) {
        self.aside = cuts::aside(&snapshot.members);
        let is_aside = me.is_some_and(|me| self.aside.contains_key(&me));
        self.aside_since = is_aside.then(|| self.aside_since.unwrap_or(now));
    }

    /// The place of the member `me`, which has had the place `before`.
    pub(super) fn place(&self, read_at: Instant, snapshot: &Snapshot, me: MemberId, before: Place) -> Place {
        // The reports of a split arrive one by one, and the first ones may put the wrong member aside.
        if self.aside_since.is_some_and(|since| read_at - since >= self.lease / 2) {
            return Place::Aside(self.aside[&me]);
        }
        if before == Place::Serving {
            return Place::Serving;
        }

        let seniority = |id: &MemberId| snapshot.members.get(id).map(|member| (member.rank, *id));
        let is_awaited = |id: &&MemberId| seniority(id) < seniority(&me) && !self.aside.contains_key(id);
        let awaited = self.missing.keys().filter(is_awaited).count();
        match awaited.max(self.aside.get(&me).copied().unwrap_or(0)) {
            0 => Place::Serving,
            nodes => Place::Joining(nodes),
        }
    }

    /// Dials the members that the engine does not dial by itself, and forgets the lost nodes that have no row.
    pub(super) fn follow(&mut self, now: Instant, snapshot: &Snapshot) {
        let known: Vec<MemberInfo> = self.core.read_engine(|engine| engine.members().collect());

        for (id, missing) in self.missing.iter_mut().filter(|(_, missing)| missing.dial_at <= now) {
            let is_dialled =
                known.iter().any(|known| known.id == missing.node && known.status != MemberStatus::Left);
            let addrs = snapshot.members[id].addrs();
            if is_dialled || addrs.is_empty() {
                continue;
            }
            // The dial goes on without its future, and the engine logs a failure.
            drop(self.core.dial(addrs[missing.dials % addrs.len()]));
            missing.dials += 1;
            missing.dial_at = now + DIAL_EVERY;
        }

        let listed: BTreeSet<&str> = snapshot.members.values().map(|member| member.name.as_str()).collect();
        for known in known.iter().filter(|known| !listed.contains(known.id.name.as_str())) {
            let is_lost = match known.status {
                MemberStatus::Down => true,
                // Gossip of a new member can be faster than the next read.
                MemberStatus::Discovered => now.saturating_duration_since(known.since) >= self.lease,
                MemberStatus::Up | MemberStatus::Suspect | MemberStatus::Unreachable | MemberStatus::Left => {
                    false
                }
            };
            if is_lost {
                let _another_node_reaches_it = self.core.forget(known.id.name.as_str());
            }
        }
    }
}

/// As often as the engine dials a member that it has lost.
const DIAL_EVERY: Duration = Duration::from_secs(1);
