//! The table entry of one member, and the gossip row it is updated from.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::scope::with_scope;
use super::status::MemberStatus;
use crate::cluster::backoff::Backoff;
use crate::cluster::evidence::Evidence;
use crate::id::{Incarnation, NodeId, NodeName};
use crate::wire::{address, control};

/// Addresses kept per node.
pub(super) const ADDRS_MAX: usize = 8;

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) id: NodeId,
    /// How often a start with a lower incarnation has replaced one with a higher incarnation.
    pub(super) term: u64,
    /// Version of the member's own row; 0 until one has arrived.
    pub(super) version: u64,
    pub(super) addrs: Vec<SocketAddr>,
    pub(super) hidden: bool,
    pub(super) sparse: bool,
    /// Remote address of its latest connection.
    pub(super) last_addr: Option<SocketAddr>,
    /// The address that it had before it moved.
    pub(super) former_addr: Option<SocketAddr>,
    /// Address at which another member last reported a connection to it.
    pub(super) reported_addr: Option<(SocketAddr, Instant)>,
    /// Whether a node of this name has been connected to this one.
    pub(super) is_verified: bool,
    /// The peer whose budget pays for dials, until the member is verified.
    pub(super) source: Option<NodeName>,
    /// When it left, unless it has been connected since. Gossip of a later start does not make it a voter again.
    pub(super) left_at: Option<Instant>,
    /// Whether this incarnation has left only by the word of an operator or of another member, and so may be running.
    pub(super) may_return: bool,
    /// If it may return: for how long it has been reachable through other members without a break.
    pub(super) reachable_for: Duration,
    /// Whether a peer may not know it, because the peer connected while it was lost, or has forgotten it.
    pub(super) may_be_unknown: bool,
    pub(super) status: MemberStatus,
    pub(super) since: Instant,
    /// When it was last noted as reachable through other members.
    pub(super) reached_at: Option<Instant>,
    /// Generation of its connection while it is up.
    pub(super) connection: Option<u64>,
    /// While unreachable: the member does not count as down before this, even if no node sees it.
    pub(super) grace: Instant,
    /// Why it, or its connection, was last considered lost.
    pub(super) evidence: Option<Box<Evidence>>,
    /// A later incarnation that others report while this one is connected, and its addresses.
    pub(super) newer_start: Option<(Incarnation, Vec<SocketAddr>)>,
    pub(super) backoff: Backoff,
    /// Dials to it so far.
    pub(super) dials: u64,
    /// Connections in a row that ended on a path with at least a third of its packets lost.
    pub(super) lossy_disconnects: usize,
    /// Earliest next dial after such a connection.
    pub(super) dial_not_before: Option<Instant>,
    /// A local caller waits for a connection: the member is dialled until this time.
    pub(super) wanted: Option<Instant>,
    /// An on-demand connection failed: no new attempt before this time.
    pub(super) retry_after: Option<Instant>,
    /// When to dial the member, or to forget it.
    pub(super) due: Option<Instant>,
}

impl Entry {
    pub(super) fn new(id: NodeId, status: MemberStatus, now: Instant) -> Self {
        Self {
            id,
            term: 0,
            version: 0,
            addrs: Vec::new(),
            hidden: false,
            sparse: false,
            last_addr: None,
            former_addr: None,
            reported_addr: None,
            is_verified: false,
            source: None,
            left_at: None,
            may_return: false,
            reachable_for: Duration::ZERO,
            may_be_unknown: false,
            status,
            since: now,
            reached_at: None,
            connection: None,
            grace: now,
            evidence: None,
            newer_start: None,
            backoff: Backoff::new(now),
            dials: 0,
            lossy_disconnects: 0,
            dial_not_before: None,
            wanted: None,
            retry_after: None,
            due: None,
        }
    }

    /// Addresses to try, most likely first.
    pub(super) fn candidates(&self) -> Vec<SocketAddr> {
        let reported = self.newer_start.iter().flat_map(|(_, addrs)| addrs);
        let mut all: Vec<SocketAddr> = Vec::new();
        let last_reported = self.reported_addr.iter().map(|(addr, _)| addr);
        for addr in reported.chain(last_reported).chain(&self.addrs).chain(&self.last_addr) {
            if !all.contains(addr) {
                all.push(*addr);
            }
        }
        all
    }

    /// Whether it is lost, and another member is connected at its last address.
    pub(super) fn is_displaced(&self, occupied: &BTreeSet<SocketAddr>) -> bool {
        self.connection.is_none() && self.last_addr.is_some_and(|addr| occupied.contains(&addr))
    }

    /// For a member without a connection: when any node was last known to be connected to it.
    pub(super) fn last_connected(&self) -> Instant {
        self.reached_at.map_or(self.since, |at| at.max(self.since))
    }

    /// Whether it votes on confirmed names.
    pub(super) fn votes(&self) -> bool {
        self.is_verified && !self.hidden && !self.sparse
    }

    pub(super) fn leave(&mut self, now: Instant) {
        (self.status, self.since) = (MemberStatus::Left, now);
        self.left_at.get_or_insert(now);
    }

    pub(super) fn apply(&mut self, row: &Row, now: Instant) {
        self.version = row.version;
        self.addrs.clone_from(&row.addrs);
        self.hidden = row.hidden || self.id.is_client();
        self.sparse = row.sparse;
        self.note_reported_addr(row, now);
    }

    pub(super) fn note_reported_addr(&mut self, row: &Row, now: Instant) {
        self.reported_addr = row.seen.map(|addr| (addr, now)).or(self.reported_addr);
    }
}

/// One member as a gossip message describes it.
pub(super) struct Row {
    pub(super) id: NodeId,
    pub(super) term: u64,
    pub(super) version: u64,
    pub(super) addrs: Vec<SocketAddr>,
    pub(super) hidden: bool,
    pub(super) sparse: bool,
    pub(super) left: bool,
    pub(super) seen: Option<SocketAddr>,
    pub(super) disconnected: Duration,
}

impl Row {
    /// When any node was last connected to the member, according to the sender.
    pub(super) fn since(&self, now: Instant) -> Instant {
        now.checked_sub(self.disconnected).unwrap_or(now)
    }

    /// `None` if the name is invalid in this version, which then cannot dial the node. Link-local addresses get `scope`.
    pub(super) fn read(member: &control::Member, scope: u32) -> Option<Self> {
        let name = NodeName::new(&member.node).ok()?;
        let read = |bytes: &[u8]| address::read(bytes).filter(dialable).map(|addr| with_scope(addr, scope));
        let addrs = member.addrs.iter().filter_map(|bytes| read(bytes));
        Some(Self {
            id: NodeId { name, incarnation: Incarnation::from_raw(member.incarnation) },
            term: member.term,
            version: member.version,
            addrs: addrs.take(ADDRS_MAX).collect(),
            hidden: member.hidden,
            sparse: member.sparse,
            left: member.left,
            seen: read(&member.seen),
            disconnected: Duration::from_secs(member.disconnected_s),
        })
    }
}

/// Whether this is a unicast address with a port.
pub(super) fn dialable(addr: &SocketAddr) -> bool {
    addr.port() != 0 && !addr.ip().is_unspecified() && !addr.ip().is_multicast()
}
