//! Follows a peer whose address changes, as behind a NAT that gives its flow another port (RFC 9000, section 9).
//!
//! QUIC lets only the dialer move. It switches to the new address at the first authentic packet from there, challenges
//! that address, and switches back unless the peer answers. This file adds five rules:
//! - A connection stays on its kind of path, which decides the size of its datagrams.
//! - A connection stays at its address until it is live, because the limits on handshakes count by address.
//! - The node reports and gossips the new address only once the peer has answered there.
//! - Packets from other addresses have a budget. QUIC answers each with a full datagram, so a member that forges its
//!   source could otherwise flood a third party through this node.
//! - Probes of the MTU keep to the limit on amplification too, so that a lost challenge can be repeated.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use quinn_proto::{Connection, ConnectionEvent, Transmit};

use super::connection::{PeerConnection, Phase};
use super::heartbeats::frames;
use super::state::Engine;
use crate::host::{Event, Host};
use crate::route::{PathKind, Route};

/// Authentic packets from other addresses that a connection takes at once.
const BUDGET_PACKETS: u32 = 8;
/// The budget grows by one packet in this time. Each may be answered with a challenge and a probe of the MTU, about 6 kB.
const REFILL: Duration = Duration::from_secs(1);
/// An address that has not answered gets at most this multiple of the bytes that it has sent (RFC 9000, section 8).
const AMPLIFICATION: usize = 3;

/// How far a connection is in following its peer.
#[derive(Debug, Default)]
pub(crate) struct PathChange {
    /// When the budget is full again. `None` until it is used.
    full_at: Option<Instant>,
    /// What had been sent at the last look, while QUIC uses another address than the node reports.
    trial: Option<Sent>,
    /// The traffic with the address that QUIC has last moved to, until the node reports that address or QUIC returns.
    unproven: Option<Traffic>,
}

impl PathChange {
    /// Counts a datagram that has arrived.
    pub(super) fn received(&mut self, from: SocketAddr, bytes: usize) {
        if let Some(traffic) = self.unproven.as_mut().filter(|traffic| traffic.with == from) {
            traffic.received_bytes += bytes;
        }
    }

    /// Counts datagrams that QUIC sends.
    pub(super) fn transmitted(&mut self, transmit: &Transmit) {
        if let Some(traffic) = self.unproven.as_mut().filter(|traffic| traffic.with == transmit.destination) {
            traffic.sent_bytes += transmit.size;
        }
    }

    /// Whether the limit on amplification is reached, so that QUIC must not be asked for datagrams.
    ///
    /// quinn-proto would go on probing the MTU, and charge tens of kilobytes to that limit. If the first challenge or its
    /// response is lost, it could then send nothing else until it gives up on the address, three seconds later.
    pub(super) fn is_blocked(&self, quic: &Connection) -> bool {
        self.unproven.as_ref().is_some_and(|traffic| {
            traffic.sent_bytes >= AMPLIFICATION * traffic.received_bytes
                && traffic.with == quic.remote_address()
                && traffic.responses_before == quic.stats().frame_rx.path_response
        })
    }
}

/// What has been exchanged with a new address.
#[derive(Debug)]
struct Traffic {
    with: SocketAddr,
    received_bytes: usize,
    sent_bytes: usize,
    /// The responses to challenges that the connection had received when it moved there.
    responses_before: u64,
}

/// Where QUIC sends, and what it has sent so far.
#[derive(Debug, Clone, Copy)]
struct Sent {
    to: SocketAddr,
    challenges: u64,
    /// Frames that only regular packets carry, unlike probes.
    frames: u64,
}

impl Sent {
    fn by(quic: &Connection) -> Self {
        let sent = quic.stats().frame_tx;
        Self {
            to: quic.remote_address(),
            challenges: sent.path_challenge,
            frames: sent.acks + sent.stream + sent.datagram,
        }
    }

    /// quinn-proto does not tell when a path is validated. But until then, every regular packet carries a challenge.
    fn is_validated_since(self, before: Self) -> bool {
        self.to == before.to && self.challenges == before.challenges && self.frames > before.frames
    }
}

impl PeerConnection {
    /// Passes a datagram to QUIC, unless it is from an address that the peer may not move to now.
    pub(super) fn handle_datagram(&mut self, now: Instant, from: SocketAddr, datagram: ConnectionEvent) {
        if planted!(HandshakeIgnored) && self.phase != Phase::Live {
            return;
        }
        if from == self.quic.remote_address() {
            self.arrived = Some(now);
            return self.quic.handle_event(datagram);
        }

        let full_at = self.path.full_at.map_or(now, |full_at| full_at.max(now)) + REFILL;
        // The way back to the proven address is always open.
        let is_proven = from == self.route.encoded();
        let is_allowed = is_proven || full_at <= now + BUDGET_PACKETS * REFILL;
        let kind = Route::decode(from).kind();
        if self.phase != Phase::Live || !is_allowed || kind != self.route.kind() {
            return;
        }

        let frames_before = frames(&self.quic.stats().frame_rx);
        self.quic.handle_event(datagram);
        // Only authentic packets count, so that a stranger cannot use up the budget.
        if frames(&self.quic.stats().frame_rx) != frames_before {
            self.arrived = Some(now);
            if !is_proven {
                self.path.full_at = Some(full_at);
            }
        }
        if kind == PathKind::Udp && !is_proven && from == self.quic.remote_address() {
            let responses_before = self.quic.stats().frame_rx.path_response;
            self.path.unproven =
                Some(Traffic { with: from, received_bytes: 0, sent_bytes: 0, responses_before });
        }
    }
}

impl Engine {
    /// Takes over the address that QUIC has moved a connection to, once the peer has answered there.
    pub(super) fn follow_path(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        host: &mut impl Host,
    ) {
        if connection.route.kind() == PathKind::Tcp {
            self.follow_stream(connection);
        }
        if connection.quic.remote_address() == connection.route.encoded() || connection.quic.is_closed() {
            connection.path.trial = None;
            connection.path.unproven = None;
            return;
        }

        let sent = Sent::by(&connection.quic);
        let before = connection.path.trial.replace(sent);
        if before.is_some_and(|before| sent.is_validated_since(before)) {
            connection.route = Route::decode(sent.to);
            connection.addr = connection.route.peer();
            self.stats.paths_changed += 1;
            self.members.moved(&connection.peer_id().name, connection.addr_to_dial(), now);
            host.event(Event::ViewChanged);
        }
    }
}
