//! Which nodes are connected to each other. All nodes that can reach each other agree on this graph.
//!
//! Each node announces its connections, with a version, and sends every change to all its peers. From these
//! rows every node computes the same view: the **members** are the nodes that it can reach, directly or
//! through others; a pair of members is **cut** if the two should be connected but are not. A connection
//! exists if both ends announce it.
//!
//! Nodes that are not connected to the owner of a row receive it from others: a heartbeat contains the digest
//! of the sender's view, and a node that repeatedly sees a different digest sends that peer the rows it
//! cannot have received from their owners ([`Topology::rows_for`]).
//!
//! # Invariants
//! - The view depends only on the rows, so equal rows give equal views.
//! - While the owner of a row is connected, only the owner can change the row.
//! - Hidden nodes are in no row. There are at most
//!   [`Limits::members_max`](crate::limits::Limits::members_max) rows besides those of peers, each with at
//!   most as many entries.
//! - The work for a view is linear in the entries of the rows.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::detector::ConnectionGraph;
use crate::cluster::digest::mix;
use crate::id::{Incarnation, NodeId, NodeName};
use crate::limits::{CUTS_MAX, RELAYED_CONNECTIONS_MAX};
use crate::wire::control;

/// The cluster as this node sees it. After a change has spread, it is equal on all nodes that can reach each
/// other, if each member is known to all of them. During a partition, a new node and a distant member may not learn of each other.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterView {
    /// This node and all nodes that it can reach, directly or through others, by name.
    pub members: Vec<NodeId>,
    /// Pairs of members that should be connected but are not. The smaller name comes first. At most
    /// [`CUTS_MAX`] are listed.
    pub cuts: Vec<(NodeId, NodeId)>,
}

/// The connections that one node announced.
#[derive(Debug)]
struct Row {
    name: NodeName,
    version: u64,
    sparse: bool,
    connected: BTreeSet<Incarnation>,
    /// The entries that count towards [`RELAYED_CONNECTIONS_MAX`].
    relayed: usize,
}

/// The rows of all nodes, including this one.
#[derive(Debug)]
pub(crate) struct Topology {
    me: NodeId,
    hidden: bool,
    rows: BTreeMap<Incarnation, Row>,
    /// The nodes that this one is connected to, without hidden ones.
    peers: BTreeMap<Incarnation, NodeName>,
    /// The connections that were last announced to the peers.
    announced: BTreeSet<Incarnation>,
    announced_version: u64,
    /// The sum of [`Row::relayed`].
    relayed: usize,
    rows_max: usize,
    /// Digest of the view; `None` after a change.
    digest: Option<u64>,
    /// Whether a row has changed since the host was notified.
    changed: bool,
}

impl Topology {
    pub(crate) fn new(me: NodeId, sparse: bool, hidden: bool, rows_max: usize) -> Self {
        let own = Row { name: me.name.clone(), version: 1, sparse, relayed: 0, connected: BTreeSet::new() };
        Self {
            rows: BTreeMap::from([(me.incarnation, own)]),
            me,
            hidden,
            peers: BTreeMap::new(),
            announced: BTreeSet::new(),
            announced_version: 1,
            rows_max,
            relayed: 0,
            digest: None,
            changed: false,
        }
    }

    /// Adds a connection to a peer that is not hidden.
    pub(crate) fn connection_up(&mut self, peer: &NodeId) {
        if self.peers.insert(peer.incarnation, peer.name.clone()).is_none() {
            self.update_own(|connected| connected.insert(peer.incarnation));
        }
    }

    pub(crate) fn connection_down(&mut self, peer: &NodeId) {
        if self.peers.remove(&peer.incarnation).is_some() {
            self.update_own(|connected| connected.remove(&peer.incarnation));
        }
    }

    fn update_own(&mut self, change: impl FnOnce(&mut BTreeSet<Incarnation>) -> bool) {
        let own = self.rows.get_mut(&self.me.incarnation).expect("the local row is never removed");
        change(&mut own.connected);
        own.version += 1;
        self.mark_changed();
    }

    fn mark_changed(&mut self) {
        self.digest = None;
        self.changed = true;
    }

    /// Whether the view may have changed since the last call.
    pub(crate) const fn take_changed(&mut self) -> bool {
        std::mem::replace(&mut self.changed, false)
    }

    /// The changes of this node's row since the last announcement. Hidden nodes announce nothing.
    pub(crate) fn take_update(&mut self) -> Option<control::Connections> {
        let own = &self.rows[&self.me.incarnation];
        if own.version == self.announced_version || self.hidden {
            return None;
        }
        let raw = |nodes: &BTreeSet<Incarnation>, others: &BTreeSet<Incarnation>| -> Vec<u64> {
            nodes.difference(others).map(|node| node.raw()).collect()
        };
        let (connected, lost) = (raw(&own.connected, &self.announced), raw(&self.announced, &own.connected));
        let news = control::Connections {
            base: self.announced_version,
            connected,
            lost,
            ..self.row(self.me.incarnation)
        };
        self.announced.clone_from(&own.connected);
        self.announced_version = own.version;
        // Nothing to announce if a connection came and went in between.
        (!news.connected.is_empty() || !news.lost.is_empty()).then_some(news)
    }

    /// This node's row as last announced, for a new peer. Later changes follow separately.
    pub(crate) fn introduction(&self) -> Option<control::Connections> {
        let connected = self.announced.iter().map(|node| node.raw()).collect();
        let version = self.announced_version;
        let row = control::Connections { version, connected, ..self.row(self.me.incarnation) };
        (!self.hidden).then_some(row)
    }

    /// Handles a row that a peer announced or passed on.
    pub(crate) fn handle_update(&mut self, from: &NodeId, connections: &control::Connections) {
        let Ok(name) = NodeName::new(&connections.node) else { return };
        let owner = Incarnation::from_raw(connections.incarnation);
        let is_own = owner == from.incarnation;
        let relayed = connections.base == 0 && !self.peers.contains_key(&owner);
        let known = self.rows.get(&owner).map(|row| row.version);
        let is_later = connections.version > known.unwrap_or(0);
        let entries = if is_own { 0 } else { connections.connected.len() };
        let all_relayed = self.relayed + entries - self.rows.get(&owner).map_or(0, |row| row.relayed);
        if owner == self.me.incarnation
            || is_own && name != from.name
            || !(is_own || relayed && is_later)
            || all_relayed > RELAYED_CONNECTIONS_MAX
            || !is_own && known.is_none() && self.rows.len() > self.rows_max
            || connections.connected.len() > self.rows_max
        {
            return;
        }
        let row = self.rows.entry(owner).or_insert_with(|| Row {
            name: name.clone(),
            version: 0,
            sparse: connections.sparse,
            relayed: 0,
            connected: BTreeSet::new(),
        });
        let connected = connections.connected.iter().copied().map(Incarnation::from_raw);
        if connections.base == 0 {
            row.connected = connected.collect();
        } else {
            // If the base is missing, the row stays incomplete until another node passes on the whole row.
            for lost in &connections.lost {
                row.connected.remove(&Incarnation::from_raw(*lost));
            }
            row.connected.extend(connected);
            while row.connected.len() > self.rows_max {
                row.connected.pop_last();
            }
        }
        (row.name, row.relayed, self.relayed) = (name, entries, all_relayed);
        row.sparse = connections.sparse;
        row.version = connections.version;
        self.mark_changed();
    }

    /// Removes the row of an incarnation that will not return.
    pub(crate) fn forget(&mut self, node: &NodeId) {
        if node.incarnation != self.me.incarnation
            && let Some(row) = self.rows.remove(&node.incarnation)
        {
            self.relayed -= row.relayed;
            self.mark_changed();
        }
    }

    /// Removes the rows of nodes that are neither known nor reachable, if there are many rows.
    pub(crate) fn prune(&mut self, is_known: impl Fn(&str, Incarnation) -> bool) {
        if self.rows.len() <= 2 * (1 + self.peers.len()) + 16 {
            return;
        }
        let component = self.component();
        self.rows.retain(|node, row| {
            component.contains(node) || *node == self.me.incarnation || is_known(row.name.as_str(), *node)
        });
        self.relayed = self.rows.values().map(|row| row.relayed).sum();
    }

    /// The rows that a peer with a different view cannot have received from their owners: of reachable nodes, and of
    /// those that they announce. Such a row may be the outdated one, and only the peer can have it replaced.
    pub(crate) fn rows_for(&self, peer: &NodeId) -> Vec<control::Connections> {
        let mut owners = self.component();
        let others: BTreeSet<Incarnation> =
            self.rows.keys().filter(|node| !owners.contains(node)).copied().collect();
        let rows = owners.iter().filter_map(|node| self.rows.get(node));
        let announced: BTreeSet<Incarnation> =
            rows.flat_map(|row| row.connected.intersection(&others)).copied().collect();
        owners.extend(announced);

        // The peer's own row decides. The owner's may be an outdated one that another node has passed on.
        let has_from_owner = |owner| {
            owner == peer.incarnation || owner == self.me.incarnation || self.reports(peer.incarnation, owner)
        };
        let is_known = |owner| self.rows.get(&owner).is_some_and(|row| row.version > 0);
        owners
            .into_iter()
            .filter(|owner| is_known(*owner) && !has_from_owner(*owner))
            .map(|owner| self.row(owner))
            .collect()
    }

    fn row(&self, owner: Incarnation) -> control::Connections {
        let row = &self.rows[&owner];
        control::Connections {
            node: row.name.to_string(),
            incarnation: owner.raw(),
            version: row.version,
            base: 0,
            sparse: row.sparse,
            connected: row.connected.iter().map(|node| node.raw()).collect(),
            lost: Vec::new(),
        }
    }

    /// Whether `node` announces a connection to `other`.
    pub(crate) fn reports(&self, node: Incarnation, other: Incarnation) -> bool {
        self.rows.get(&node).is_some_and(|row| row.connected.contains(&other))
    }

    /// The nodes that this one can reach, including itself unless it is hidden.
    pub(crate) fn component(&self) -> BTreeSet<Incarnation> {
        let start =
            if self.hidden { self.peers.keys().copied().collect() } else { vec![self.me.incarnation] };
        self.reached(start, BTreeSet::new(), &|_, _| false)
    }

    /// The reachable nodes whose rows others have passed on. The row that a lost peer has left behind proves nothing: it
    /// matches the rows of other lost peers, which are as old.
    pub(crate) fn relayed_members(&self) -> BTreeSet<Incarnation> {
        let mut members = self.component();
        members.retain(|node| self.rows.get(node).is_some_and(|row| row.relayed > 0));
        members
    }

    /// The nodes reachable from `start`, in addition to those already in `seen`.
    fn reached(
        &self,
        start: Vec<Incarnation>,
        mut seen: BTreeSet<Incarnation>,
        denied: &dyn Fn(Incarnation, Incarnation) -> bool,
    ) -> BTreeSet<Incarnation> {
        let mut next: Vec<Incarnation> = start.into_iter().filter(|node| seen.insert(*node)).collect();
        // Only nodes with a row can be reached. In a full mesh the first row reaches all of them, and the
        // search ends.
        let mut unseen = self.rows.keys().filter(|node| !seen.contains(node)).count();
        while unseen > 0
            && let Some(node) = next.pop()
        {
            let Some(row) = self.rows.get(&node) else { continue };
            for other in row.connected.iter().copied() {
                if !seen.contains(&other) && self.reports(other, node) && !denied(node, other) {
                    seen.insert(other);
                    next.push(other);
                    unseen -= 1;
                }
            }
        }
        seen
    }

    /// Reachable nodes that announce a connection to this incarnation, ordered by their own incarnations.
    pub(crate) fn seen_by(&self, node: Incarnation) -> Vec<NodeName> {
        let component = self.component();
        let seers = component
            .into_iter()
            .filter(|other| *other != self.me.incarnation && *other != node && self.reports(*other, node));
        seers.filter_map(|other| Some(self.rows.get(&other)?.name.clone())).collect()
    }

    /// Computes the view.
    pub(crate) fn compute(&self) -> ClusterView {
        let component = self.component();
        let id = |node: Incarnation| NodeId { name: self.rows[&node].name.clone(), incarnation: node };
        let mut members: Vec<NodeId> =
            component.iter().filter(|node| self.rows.contains_key(node)).map(|node| id(*node)).collect();
        members.sort();
        let cuts: BTreeSet<(NodeId, NodeId)> = self
            .cut_pairs(&component)
            .into_iter()
            .map(|(one, other)| {
                let (one, other) = (id(one), id(other));
                if one.name <= other.name { (one, other) } else { (other, one) }
            })
            .collect();
        ClusterView { members, cuts: cuts.into_iter().collect() }
    }

    /// Each node with those that it should be connected to, but does not announce. Both directions count for the
    /// digest: otherwise an outdated row could hide behind the other end's, and never be replaced.
    fn cut_pairs(&self, component: &BTreeSet<Incarnation>) -> BTreeSet<(Incarnation, Incarnation)> {
        let full: BTreeSet<Incarnation> = component
            .iter()
            .copied()
            .filter(|node| self.rows.get(node).is_some_and(|row| !row.sparse))
            .collect();
        let mut cuts = BTreeSet::new();
        for node in &full {
            for other in full.difference(&self.rows[node].connected).filter(|other| *other != node) {
                cuts.insert((*node, *other));
                if cuts.len() == CUTS_MAX {
                    return cuts;
                }
            }
        }
        cuts
    }

    /// Connections of sparse nodes that only the first end announces, so that one of the two rows is outdated. They are
    /// no cuts, but count for the digest: otherwise all nodes could agree on a member that only outdated rows reach.
    fn one_sided_pairs(&self, component: &BTreeSet<Incarnation>) -> Vec<(Incarnation, Incarnation)> {
        let rows = || self.rows.iter().filter(|(node, _)| component.contains(node));
        let sparse: BTreeSet<Incarnation> =
            rows().filter(|(_, row)| row.sparse).map(|(node, _)| *node).collect();

        let mut pairs = Vec::new();
        for (node, row) in rows() {
            let others = row.connected.intersection(if row.sparse { component } else { &sparse });
            pairs.extend(others.filter(|other| !self.reports(**other, *node)).map(|other| (*node, *other)));
        }
        pairs
    }

    /// Digest of the view. Never 0.
    pub(crate) fn digest(&mut self) -> u64 {
        if let Some(digest) = self.digest {
            return digest;
        }
        let component = self.component();
        let mut digest = 1u64;
        for node in component.iter().filter(|node| self.rows.contains_key(node)) {
            digest = mix(digest ^ node.raw());
        }
        for (one, other) in self.cut_pairs(&component).into_iter().chain(self.one_sided_pairs(&component)) {
            digest = mix(mix(digest ^ one.raw()) ^ other.raw());
        }
        let digest = digest.max(1);
        self.digest = Some(digest);
        digest
    }
}

impl ConnectionGraph for Topology {
    fn is_connected_to(&self, peer: &NodeId, node: &NodeId) -> bool {
        self.reports(peer.incarnation, node.incarnation)
    }

    fn reached_through(
        &self,
        peers: &[NodeId],
        denied: &dyn Fn(Incarnation, Incarnation) -> bool,
    ) -> BTreeSet<Incarnation> {
        // This node's own row proves nothing about a suspect.
        let me = BTreeSet::from([self.me.incarnation]);
        self.reached(peers.iter().map(|peer| peer.incarnation).collect(), me, denied)
    }
}

#[cfg(test)]
#[path = "topology_tests.rs"]
mod tests;
