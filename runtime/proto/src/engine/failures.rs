//! What the failure detector's findings mean for connections, members, names and the host.
//!
//! A node's status and its connection are separate. The end of a connection fires its links and monitors at
//! once, whatever happens to the node. The node itself is *unreachable* while a member on this side is
//! connected to it, or if it was heard just now (it closed the connection itself). It is *down* when neither
//! holds.

use std::time::{Duration, Instant};

use super::connection::encode;
use super::heartbeats::update_last_heard;
use super::state::Engine;
use crate::cluster::detector::{DetectorEvent, Timeouts};
use crate::cluster::members::{Loss, MemberStatus};
use crate::cluster::peers::ConnectionIndex;
use crate::cluster::topology::ClusterView;
use crate::connection::close::{CloseCode, CloseReason, DisconnectReason};
use crate::host::{DownCause, Event, Evidence, Host, NodeChange, ProbeResult};
use crate::id::{NodeId, NodeName};
use crate::wire::control::ControlBody;

/// Connection changes are held back this long, to leave in one message.
const ANNOUNCE_DELAY: Duration = Duration::from_millis(10);
/// Minimum of packets sent before a path can count as lossy.
const LOSSY_PACKETS_MIN: u64 = 20;
/// Cluster size above which the timeouts grow.
const LARGE: f64 = 100.0;

impl Engine {
    /// The cluster as this node sees it. All nodes that hear each other converge on the same view.
    #[must_use]
    pub fn view(&self) -> ClusterView {
        self.topology.compute()
    }

    /// Why a node, or its connection, was last declared down or unreachable.
    #[must_use]
    pub fn down_evidence(&self, node: &str) -> Option<&Evidence> {
        self.members.evidence(node)
    }

    /// Sends heartbeats if they are due, and checks the peers if there is a reason.
    pub(super) fn run_peer_timers(&mut self, now: Instant, host: &mut impl Host) {
        if self.shut_down {
            (self.heartbeat_due, self.check_due, self.connections_due) = (None, None, None);
            return;
        }
        let heartbeat_due = self.heartbeat_due.filter(|due| *due <= now);
        let is_due = |due: Option<Instant>| due.is_some_and(|due| due <= now);
        if heartbeat_due.is_none() && !is_due(self.check_due) && !is_due(self.connections_due) {
            return;
        }
        let lately = now.checked_sub(self.limits.suspect_after / 2);
        for connection in self.connections.iter_mut().flatten() {
            if heartbeat_due.is_some() || connection.heard_at < lately {
                update_last_heard(connection, &mut self.detector);
            }
        }
        if let Some(due) = heartbeat_due {
            if self.health.tick(due, now) {
                self.detector
                    .reset_after_stall(due.checked_sub(self.limits.heartbeat_interval).unwrap_or(due), now);
                self.members.reset_after_stall(now + self.timeouts().unanswered);
            }
            self.check_certificates(now, host);
            self.members.note_reachable(now, || self.topology.compute().members);
            self.note_returns(now, host);
            self.send_heartbeats(now, due);
            self.ask_witnesses(now, host);
        }
        self.check_peers(now, host);
        self.send_connections(now, host);
    }

    /// Looks for forgotten nodes that have returned to other members.
    fn note_returns(&mut self, now: Instant, host: &mut impl Host) {
        // A node that has shut down stays in the view until the peers that missed its goodbye have given it up.
        let patience = self.limits.down_unanswered_after.saturating_mul(2);
        let interval = self.limits.heartbeat_interval;
        if self.members.note_returns(now, interval, patience, || self.topology.component()) {
            host.event(Event::ViewChanged);
        }
    }

    fn timeouts(&self) -> Timeouts {
        let limits = &self.limits;
        let timeouts = Timeouts {
            suspect: limits.suspect_after,
            denied: limits.down_denied_after,
            unanswered: limits.down_unanswered_after,
            probe_interval: limits.heartbeat_interval / 2,
            life: limits.heartbeat_interval * 5 / 2,
        };
        let size = 1.0 + self.peers.live_connections().count() as f64;
        timeouts.times(f64::from(self.health.multiplier()) * (size.log10() / LARGE.log10()).max(1.0))
    }

    /// Checks all peers, and acts on the result.
    fn check_peers(&mut self, now: Instant, host: &mut impl Host) {
        let timeouts = self.timeouts();
        let findings = self.detector.check(now, &timeouts, &self.topology);
        let mut asks: Vec<(NodeName, u64)> = Vec::new();
        for finding in findings {
            match finding {
                DetectorEvent::Suspected(node) => {
                    self.stats.suspicions += 1;
                    self.members.suspected(&node, true);
                    self.node_changed(node, NodeChange::Suspect, host);
                }
                DetectorEvent::Trusted(node) => {
                    self.stats.false_suspicions += 1;
                    self.members.suspected(&node, planted!(SuspectStays));
                    self.node_changed(node, NodeChange::Trusted, host);
                }
                DetectorEvent::Probe { via, target } => asks.push((via, target.incarnation.raw())),
                DetectorEvent::Unreachable { node, generation, asked } => {
                    self.give_up(now, &node, generation, asked, true, host);
                }
                DetectorEvent::Down { node, generation, asked } => {
                    self.give_up(now, &node, generation, asked, false, host);
                }
            }
        }
        self.send_probes(asks);
        self.declare_unseen_down(now, host);
        let due = self.detector.next_due(now, &timeouts);
        let graces = self.members.unreachable().map(|(_, grace)| grace).filter(|grace| *grace > now);
        self.check_due = due.into_iter().chain(graces).min();
    }

    /// Reports a change to a member. Clients come and go without one.
    pub(super) fn node_changed(&self, node: NodeId, change: NodeChange, host: &mut impl Host) {
        if !node.is_client() {
            host.event(Event::NodeChanged { node, change });
        }
    }

    /// Gives up a connection whose peer is silent.
    fn give_up(
        &mut self,
        now: Instant,
        node: &NodeId,
        generation: u64,
        asked: Vec<(NodeName, ProbeResult)>,
        is_cut: bool,
        host: &mut impl Host,
    ) {
        let Some(index) = self.peers.live(node.name.as_str()) else { return };
        let connection = self.connections[index as usize].as_deref();
        if connection.is_none_or(|connection| connection.id.generation != generation) {
            return;
        }
        let refusal = CloseReason::new(CloseCode::NotHeard, "nothing was heard of this end for too long");
        let Some(connection) =
            self.end_connection(now, index, DisconnectReason::Silence, Some(&refusal), host)
        else {
            return;
        };
        if self.members.client_gone(&connection.peer) {
            return self.release_names(&connection.peer, host);
        }
        let mut evidence = self.evidence(now, index, DownCause::Disconnected(DisconnectReason::Silence));
        evidence.probes = asked;
        if is_cut {
            // A probed node's latest answer replaces what its gossip said before.
            let hears = |said: &ProbeResult| matches!(said, ProbeResult::HeardAgo(ago) if *ago < self.limits.suspect_after);
            for (name, said) in &evidence.probes {
                evidence.seen_by.retain(|seer| seer != name);
                if hears(said) {
                    evidence.seen_by.push(name.clone());
                }
            }
            evidence.seen_by.sort();
            self.stats.connections_cut += 1;
            // As long as an answer stays valid.
            self.node_unreachable(now, connection, now + self.timeouts().suspect, evidence, host);
        } else {
            evidence.seen_by.clear();
            self.node_down(now, connection, evidence, host);
        }
    }

    /// The live connection at `index` ended for another reason than the failure detector.
    pub(super) fn member_lost(
        &mut self,
        now: Instant,
        index: ConnectionIndex,
        connection: EndedConnection,
        cause: DisconnectReason,
        host: &mut impl Host,
    ) {
        // Another connection of the same client may replace this one. It then starts with what is known.
        if cause != DisconnectReason::Superseded && self.members.client_gone(&connection.peer) {
            return self.release_names(&connection.peer, host);
        }
        let mut evidence = self.evidence(now, index, DownCause::Disconnected(cause.clone()));
        match cause {
            DisconnectReason::Shutdown => {
                self.members.connection_down(&connection.peer, connection.generation, Loss::Down, false, now);
            }
            DisconnectReason::PeerShutdown => {
                let loss = if planted!(LeftIsDialled) { Loss::Down } else { Loss::Left };
                self.members.connection_down(&connection.peer, connection.generation, loss, false, now);
                self.node_left(connection.peer, true, host);
            }
            // Another connection to the same incarnation replaces it.
            DisconnectReason::Superseded => {
                let grace = now + self.timeouts().unanswered;
                self.members.connection_down(
                    &connection.peer,
                    connection.generation,
                    Loss::Unreachable(grace),
                    false,
                    now,
                );
            }
            DisconnectReason::Restarted => {
                evidence.cause = DownCause::Restarted;
                self.topology.forget(&connection.peer);
                self.node_down(now, connection, evidence, host);
            }
            DisconnectReason::Silence
            | DisconnectReason::Reset
            | DisconnectReason::Closed { .. }
            | DisconnectReason::ClosedByPeer(_) => {
                // A close frame is a sign of life, and so is a stateless reset, which only the peer can
                // produce.
                let heard_at = match cause {
                    DisconnectReason::Silence => now.checked_sub(evidence.silent_for).unwrap_or(now),
                    _ => now,
                };
                let grace = heard_at + self.timeouts().unanswered;
                if grace > now || !evidence.seen_by.is_empty() {
                    self.node_unreachable(now, connection, grace, evidence, host);
                } else {
                    self.node_down(now, connection, evidence, host);
                }
            }
        }
    }

    /// A node left: it closed its connection in an orderly way, others report that, or an operator forgot it.
    /// Only its own word releases the votes that it holds at once.
    pub(super) fn node_left(&mut self, node: NodeId, by_its_own_word: bool, host: &mut impl Host) {
        self.release_names(&node, host);
        if by_its_own_word {
            self.voter.release_all(&node);
        }
        self.topology.forget(&node);
        host.event(Event::NodeChanged { node, change: NodeChange::Left });
    }

    /// The connection to a node is lost, but the node may live.
    fn node_unreachable(
        &mut self,
        now: Instant,
        connection: EndedConnection,
        grace: Instant,
        evidence: Evidence,
        host: &mut impl Host,
    ) {
        let seen_by = evidence.seen_by.clone();
        let lossy = is_lossy(&evidence);
        self.members.connection_down(
            &connection.peer,
            connection.generation,
            Loss::Unreachable(grace),
            lossy,
            now,
        );
        self.members.set_evidence(&connection.peer.name, Box::new(evidence));
        host.event(Event::NodeChanged { node: connection.peer, change: NodeChange::Unreachable { seen_by } });
        self.check_due = Some(self.check_due.map_or(grace, |due| due.min(grace)));
    }

    /// A node that was connected until now is down.
    fn node_down(
        &mut self,
        now: Instant,
        connection: EndedConnection,
        evidence: Evidence,
        host: &mut impl Host,
    ) {
        let lossy = is_lossy(&evidence);
        self.members.connection_down(&connection.peer, connection.generation, Loss::Down, lossy, now);
        self.declare_down(connection.peer, evidence, host);
    }

    fn declare_down(&mut self, node: NodeId, evidence: Evidence, host: &mut impl Host) {
        self.stats.nodes_down += 1;
        self.release_names(&node, host);
        // Another incarnation runs, so this one has ended and its votes are free at once.
        if evidence.cause == DownCause::Restarted {
            self.voter.release_all(&node);
        }
        let evidence = Box::new(evidence);
        self.members.set_evidence(&node.name, evidence.clone());
        host.event(Event::NodeChanged { node, change: NodeChange::Down { evidence } });
    }

    /// Releases the names of a lost node, and reports it to the host.
    fn release_names(&mut self, node: &NodeId, host: &mut impl Host) {
        let changes = self.names.peer_gone(&node.name);
        self.report(changes, host);
    }

    /// Declares unreachable nodes down that no member sees any more.
    fn declare_unseen_down(&mut self, now: Instant, host: &mut impl Host) {
        let over = self.members.unreachable().filter(|(_, grace)| *grace <= now);
        let over: Vec<NodeId> = over.map(|(node, _)| node.clone()).collect();
        for node in over {
            if !self.topology.seen_by(node.incarnation).is_empty() {
                continue;
            }
            self.members.down(&node.name);
            let evidence = self.members.evidence(node.name.as_str()).cloned();
            // A connection that was being replaced leaves no evidence.
            let mut evidence =
                evidence.unwrap_or_else(|| self.no_evidence(now, DisconnectReason::Superseded));
            evidence.seen_by.clear();
            self.declare_down(node, evidence, host);
        }
    }

    /// A new connection is live: earlier incarnations of its node are over.
    pub(super) fn end_earlier_incarnation(&mut self, now: Instant, node: &NodeId, host: &mut impl Host) {
        let Some((before, status)) = self.members.status(&node.name) else { return };
        if before.incarnation == node.incarnation {
            return;
        }
        let before = before.clone();
        self.topology.forget(&before);
        if status == MemberStatus::Unreachable {
            let evidence = self.members.evidence(node.name.as_str()).cloned();
            let mut evidence =
                evidence.unwrap_or_else(|| self.no_evidence(now, DisconnectReason::Superseded));
            evidence.cause = DownCause::Restarted;
            self.declare_down(before, evidence, host);
        }
    }

    /// Collects the evidence on the peer of a connection that just ended.
    fn evidence(&self, now: Instant, index: ConnectionIndex, cause: DownCause) -> Evidence {
        let connection = self.connections[index as usize].as_deref().expect("it has just ended");
        let peer = connection.peer_id();
        let path = connection.quic.stats().path;
        Evidence {
            cause,
            silent_for: now.saturating_duration_since(connection.heard_at.unwrap_or(now)),
            rtt: connection.quic.rtt(),
            packets_sent: path.sent_packets,
            packets_lost: path.lost_packets,
            local_stall: self.health.recent_stall(now),
            timeout_multiplier: self.health.multiplier(),
            probes: Vec::new(),
            seen_by: self.topology.seen_by(peer.incarnation),
        }
    }

    /// The evidence for a node about which nothing else is known.
    fn no_evidence(&self, now: Instant, end: DisconnectReason) -> Evidence {
        Evidence {
            cause: DownCause::Disconnected(end),
            silent_for: Duration::ZERO,
            rtt: Duration::ZERO,
            packets_sent: 0,
            packets_lost: 0,
            local_stall: self.health.recent_stall(now),
            timeout_multiplier: self.health.multiplier(),
            probes: Vec::new(),
            seen_by: Vec::new(),
        }
    }

    /// Schedules the announcement of this node's connections to its peers.
    pub(super) fn connections_changed(&mut self, now: Instant) {
        self.connections_due.get_or_insert(now + ANNOUNCE_DELAY);
    }

    fn send_connections(&mut self, now: Instant, host: &mut impl Host) {
        if self.connections_due.is_none_or(|due| due > now) {
            return;
        }
        self.connections_due = None;
        let Some(news) = self.topology.take_update() else { return };
        let message = encode(ControlBody::Connections(news));
        let live: Vec<ConnectionIndex> = self.peers.live_connections().collect();
        for index in live {
            let Some(Some(connection)) = self.connections.get_mut(index as usize) else { continue };
            match connection.send_encoded(message.clone()) {
                Ok(()) => self.mark_dirty(index),
                Err(refusal) => self.end(now, index, (&refusal).into(), Some(&refusal), host),
            }
        }
        self.topology.prune(|name, incarnation| self.members.knows(name, incarnation));
    }
}

/// Whether the path lost at least a third of its packets. Such a path works, and will lose packets again. On
/// a path that was cut, losses cannot be told from delays.
fn is_lossy(evidence: &Evidence) -> bool {
    evidence.packets_sent >= LOSSY_PACKETS_MIN && 3 * evidence.packets_lost >= evidence.packets_sent
}

/// A live connection that has just ended.
pub(super) struct EndedConnection {
    pub(super) peer: NodeId,
    pub(super) generation: u64,
}
