//! Heartbeats with their digests, probes of silent nodes, the replies, and reports of late packets.

use std::time::{Duration, Instant};

use quinn_proto::FrameStats;

use super::access::Authorizer;
use super::connection::{PeerConnection, Phase, RecentMessages, Stop};
use super::state::Engine;
use crate::access::Request;
use crate::cluster::detector::Detector;
use crate::cluster::health::STALL;
use crate::cluster::peers::ConnectionIndex;
use crate::connection::close::CloseReason;
use crate::host::Host;
use crate::id::{NodeName, Pid};
use crate::signal::Signal;
use crate::wire::control::{ControlBody, NamesRequest};
use crate::wire::datagram::{self, Datagram};
use crate::wire::heartbeat::{Heartbeat, PROBES_PER_HEARTBEAT_MAX, ProbeReply};

/// Heartbeats in a row that may carry a different view, before the peer is sent what it may lack.
const VIEWS_DIFFER_MAX: u32 = 2;
/// Heartbeats of a peer whose digests are compared between two heartbeats of this node.
const COMPARISONS_MAX: u32 = 2;

impl Engine {
    /// Sends a heartbeat to every peer.
    pub(super) fn send_heartbeats(&mut self, now: Instant, due: Instant) {
        self.access.remove_full_buckets(now);
        let view = self.topology.digest();
        let (names_version, names_digest) = self.names.announced();
        let datagram = Heartbeat { view, names_version, names_digest, ..Heartbeat::default() }.datagram();
        let live: Vec<ConnectionIndex> = self.peers.live_connections().collect();
        // Keeps the original phase, unless a heartbeat was missed.
        let heartbeat = self.limits.heartbeat_interval;
        let next = if due + heartbeat > now { due + heartbeat } else { now + heartbeat };
        self.heartbeat_due = (!live.is_empty()).then_some(next);
        self.buffers.trim(live.is_empty());
        for index in live {
            let Some(Some(connection)) = self.connections.get_mut(index as usize) else { continue };
            connection.streams_idle += heartbeat;
            connection.recent = RecentMessages::default();
            if planted!(NoKeepAlive) {
                continue;
            }
            // If the datagram buffer is full, the heartbeat is lost like any datagram.
            let _ = connection.quic.datagrams().send(datagram.clone(), true);
            self.watch_stream(now, index);
            self.mark_dirty(index);
        }
    }

    /// Handles datagrams of a peer.
    pub(super) fn read_datagrams(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        while let Some(datagram) = connection.quic.datagrams().recv() {
            // Datagrams may be lost, so those that arrive early are dropped.
            if connection.phase != Phase::Live {
                continue;
            }
            let datagram = datagram::read(&datagram).map_err(CloseReason::protocol)?;
            let request = Request::of_datagram(&datagram);
            match datagram {
                Datagram::Heartbeat(heartbeat) => self.heartbeat(now, connection, &heartbeat, host)?,
                Datagram::Message { from, to, body } => {
                    let from = Pid::new(connection.peer_id().incarnation, from);
                    self.stats.signals_received += 1;
                    let mut authorizer =
                        Authorizer { now, node: &mut self.access, peer: &mut connection.access };
                    if authorizer.check(request, to, host).is_ok() {
                        host.deliver(from, to, Signal::Message(body), None);
                    }
                }
                Datagram::Relayed(hop) => self.hop_received(connection, hop)?,
                Datagram::Skipped => self.stats.unknown_received += 1,
            }
        }
        Ok(())
    }

    fn heartbeat(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        heartbeat: &Heartbeat,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        let peer = connection.peer_id().clone();
        update_last_heard(connection, &mut self.detector);
        let rtt = connection.quic.rtt();
        for heard in &heartbeat.replies {
            // Converted to the local clock. The node was heard at least this long ago.
            let at = heard.ago_ms.map(|ago_ms| now.checked_sub(Duration::from_millis(ago_ms) + rtt));
            self.detector.handle_probe_reply(&peer.name, heard.incarnation, at.flatten());
            self.check_due = Some(now);
        }
        if !heartbeat.probes.is_empty() {
            let probes = heartbeat.probes.iter().take(PROBES_PER_HEARTBEAT_MAX);
            let replies: Vec<ProbeReply> =
                probes.filter_map(|incarnation| self.probe_reply(now, *incarnation)).collect();
            if !replies.is_empty() {
                let datagram = Heartbeat { replies, ..Heartbeat::default() }.datagram();
                let _ = connection.quic.datagrams().send(datagram, true);
            }
        }
        connection.observer.handle_report(&heartbeat.arrived);
        // Probes, replies and reports carry no digests.
        if heartbeat.view == 0 || connection.recent.heartbeats == COMPARISONS_MAX {
            return Ok(());
        }
        connection.recent.heartbeats += 1;
        let mut changes = Vec::new();
        let outdated =
            self.names.needs_resync(&peer, heartbeat.names_version, heartbeat.names_digest, &mut changes);
        self.report(changes, host);
        if outdated {
            connection.send_control(ControlBody::NamesRequest(NamesRequest {}))?;
        }
        connection.views_differ =
            if heartbeat.view == self.topology.digest() { 0 } else { connection.views_differ + 1 };
        // Rows that pile up would end the connection to a slow peer.
        if connection.views_differ >= VIEWS_DIFFER_MAX && connection.sender.control_waiting_bytes() == 0 {
            connection.views_differ = 0;
            self.members.announce_returned(now, || self.topology.relayed_members());
            let rows = self.topology.rows_for(&peer).into_iter();
            for connections in rows.filter(|row| self.members.passes_on_connections(row)) {
                connection.send_control(ControlBody::Connections(connections))?;
            }
        }
        Ok(())
    }

    /// The answer to a probe: how long ago a node was heard. A node that was stalled does not answer until it
    /// has heard something new, because datagrams that waited in its socket do not show when they were sent.
    fn probe_reply(&mut self, now: Instant, incarnation: u64) -> Option<ProbeReply> {
        let stands = self.heartbeat_due.is_some_and(|due| now.saturating_duration_since(due) >= STALL);
        if stands {
            // This node has just resumed, and has not noticed the stall yet.
            return None;
        }
        let about = |connection: &PeerConnection| {
            connection.peer.as_ref().is_some_and(|peer| peer.id.incarnation.raw() == incarnation)
        };
        let live: Vec<ConnectionIndex> = self.peers.live_connections().collect();
        let connection =
            live.into_iter().find(|index| self.connections[*index as usize].as_deref().is_some_and(about));
        let Some(connection) = connection.and_then(|index| self.connections[index as usize].as_mut()) else {
            return Some(ProbeReply { incarnation, ago_ms: None });
        };
        update_last_heard(connection, &mut self.detector);
        let heard_at = self.detector.last_heard(&connection.peer.as_ref()?.id.name)?;
        let heard_at = if planted!(DamagedIsReported) { connection.arrived? } else { heard_at };
        let ago_ms = now.saturating_duration_since(heard_at).as_millis() as u64;
        Some(ProbeReply { incarnation, ago_ms: Some(ago_ms) })
    }

    /// Probes suspects through other peers, with one message per peer.
    pub(super) fn send_probes(&mut self, mut probes: Vec<(NodeName, u64)>) {
        probes.sort();
        for asked in probes.chunk_by(|(one, _), (other, _)| one == other) {
            let Some(index) = self.peers.live(asked[0].0.as_str()) else { continue };
            let Some(Some(connection)) = self.connections.get_mut(index as usize) else { continue };
            for some in asked.chunks(PROBES_PER_HEARTBEAT_MAX) {
                let probes = some.iter().map(|(_, about)| *about).collect();
                let _ = connection
                    .quic
                    .datagrams()
                    .send(Heartbeat { probes, ..Heartbeat::default() }.datagram(), true);
            }
            self.mark_dirty(index);
        }
    }
}

/// Tells the peer which of its packets were [overtaken](crate::connection::reordering) rather than lost.
#[inline]
pub(super) fn report_late_packets(now: Instant, connection: &mut PeerConnection) {
    let report = connection.observer.arrivals().poll_report(now, || connection.quic.rtt());
    if let Some(arrived) = report {
        // A report displaces no other datagram. Without it, the peer only slows down.
        let _ =
            connection.quic.datagrams().send(Heartbeat { arrived, ..Heartbeat::default() }.datagram(), false);
    }
}

/// Records when the peer was last heard: the arrival of the last datagram, if any authenticated frame arrived
/// since the last check.
pub(super) fn update_last_heard(connection: &mut PeerConnection, detector: &mut Detector) {
    let frames = frames(&connection.quic.stats().frame_rx);
    if std::mem::replace(&mut connection.frames_seen, frames) != frames || planted!(DamagedIsAlive) {
        connection.heard_at = connection.arrived;
    }
    if let (Some(at), Some(peer)) = (connection.heard_at, &connection.peer) {
        detector.heard(&peer.id.name, at);
    }
}

/// Frames of all types.
pub(super) fn frames(stats: &FrameStats) -> u64 {
    let streams = stats.stream + stats.reset_stream + stats.stop_sending + stats.crypto;
    let flow = stats.max_data + stats.max_stream_data + stats.max_streams_bidi + stats.max_streams_uni;
    let blocked = stats.data_blocked
        + stats.stream_data_blocked
        + stats.streams_blocked_bidi
        + stats.streams_blocked_uni;
    let ids = stats.new_connection_id + stats.retire_connection_id + stats.new_token;
    let path =
        stats.path_challenge + stats.path_response + stats.ping + stats.ack_frequency + stats.immediate_ack;
    let others = stats.acks + stats.datagram + stats.connection_close + u64::from(stats.handshake_done);
    streams + flow + blocked + ids + path + others
}
