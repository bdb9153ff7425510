//! Incoming connections: accepted, asked to validate their address, or refused.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use quinn_proto::{ConnectionError, Incoming};

use super::connection::{Phase, Side};
use super::state::Engine;
use crate::connection::reordering::Tap;
use crate::connection::transport;
use crate::host::{Event, Host};
use crate::limits::HALF_OPEN_GRACE;
use crate::route::{PathKind, Route};

impl Engine {
    /// Accepts an incoming connection, sends a Retry to validate its address, or refuses it.
    pub(super) fn incoming(&mut self, now: Instant, incoming: Incoming, host: &mut impl Host) {
        let route = Route::decode(incoming.remote_address());
        let addr = route.peer();
        // A stream or circuit carries one connection, so a single one cannot use up the share of its address.
        if route.kind() != PathKind::Udp
            && self.connections.iter().flatten().any(|other| other.route == route)
        {
            self.stats.handshakes_refused += 1;
            return self.endpoint.ignore(incoming);
        }

        let (mut all, mut same_address) = (0, 0);
        for connection in self.connections.iter().flatten() {
            if connection.side == Side::Acceptor && connection.phase < Phase::Live {
                all += 1;
                // Each path has its share, so that the clients behind a relay do not lock out the relay itself.
                let is_alike = connection.route.kind() == route.kind();
                same_address += usize::from(is_alike && connection.addr.ip() == addr.ip());
            }
        }
        let limits = &self.limits;
        let mut response = Vec::new();
        // Only over UDP can the source be forged.
        if route.kind() == PathKind::Udp
            && !incoming.remote_address_validated()
            && (all >= limits.half_open_retry || same_address >= limits.half_open_retry_per_address)
            && incoming.may_retry()
        {
            if let Ok(transmit) = self.endpoint.retry(incoming, &mut response) {
                self.stateless.push_back((transmit, response));
            }
            return;
        }
        // Behind a proxy, all streams have one address. The socket bounds those, and displaces old ones where this would refuse new ones.
        if same_address >= limits.half_open_max_per_address && route.kind() != PathKind::Tcp
            || all >= limits.half_open_max && !self.evict_half_open(now, host)
        {
            let transmit = self.endpoint.refuse(incoming, &mut response);
            self.stateless.push_back((transmit, response));
            return self.rejected(addr, "limit", "too many half-open connections".to_owned(), None, host);
        }
        let (transport, observer) = transport::config(&self.limits, route.kind(), now);
        let mut server = self.server.clone();
        server.crypto = Arc::new(Tap::new(server.crypto, &observer));
        server.transport_config(Arc::new(transport));
        match self.endpoint.accept(incoming, now, &mut response, Some(Arc::new(server))) {
            Ok((handle, quic)) => {
                self.add(now, handle, (quic, observer), route, Side::Acceptor);
            }
            Err(error) => {
                self.stateless.extend(error.response.map(|transmit| (transmit, response)));
                self.rejected(addr, rejection_reason(&error.cause), error.cause.to_string(), None, host);
            }
        }
    }

    /// Drops the oldest slow handshake of the address that has the most. Returns whether there was one.
    fn evict_half_open(&mut self, now: Instant, host: &mut impl Host) -> bool {
        let unproven =
            self.connections.iter().flatten().filter(|connection| {
                connection.side == Side::Acceptor && connection.phase == Phase::Handshaking
            });
        let mut counts = BTreeMap::new();
        for connection in unproven.clone() {
            *counts.entry(connection.addr.ip()).or_insert(0) += 1;
        }
        let deadline = now + self.limits.handshake_timeout;
        let slow = unproven
            .filter(|connection| connection.open_by.is_some_and(|by| by + HALF_OPEN_GRACE <= deadline));
        let worst =
            slow.max_by_key(|connection| (counts[&connection.addr.ip()], Reverse(connection.open_by)));
        let Some((index, addr)) = worst.map(|connection| (connection.id.index, connection.addr)) else {
            return false;
        };
        // Without a close frame: a closing connection would keep its memory for seconds.
        self.discard(index);
        self.rejected(addr, "limit", "its handshake was slow, and there are too many".to_owned(), None, host);
        true
    }

    pub(super) fn rejected(
        &mut self,
        addr: SocketAddr,
        reason: &'static str,
        detail: String,
        remedy: Option<&'static str>,
        host: &mut impl Host,
    ) {
        self.stats.handshakes_refused += 1;
        host.event(Event::PeerRejected { addr, reason, detail, remedy });
    }
}

/// The audit log's word for the error that ended a handshake.
pub(super) fn rejection_reason(error: &ConnectionError) -> &'static str {
    match error {
        // 0x100 plus a TLS alert (RFC 9001, section 4.8).
        ConnectionError::TransportError(error) => match u64::from(error.code) {
            0x174 => "no_cert",
            0x130 => "unknown_ca",
            0x12c => "revoked",
            0x12d => "expired",
            0x12a | 0x12b | 0x12e | 0x133 => "bad_cert",
            _ => "protocol",
        },
        ConnectionError::TimedOut => "timeout",
        _ => "closed_by_peer",
    }
}
