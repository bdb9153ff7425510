//! Outgoing connections, and why they fail.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;

use quinn_proto::{ConnectionError, ConnectionHandle};

use super::connection::{Dial, PeerConnection, Phase, Side};
use super::state::{Engine, SupersededDial};
use crate::cluster::members::lacks_scope;
use crate::cluster::peers::ConnectionIndex;
use crate::connection::close::{CloseCode, CloseReason, DisconnectReason};
use crate::connection::congestion::PathObserver;
use crate::connection::transport;
use crate::host::{ConnectError, Event, Host, PeerConnectionId};

impl Engine {
    /// Dials a node. The result arrives as [`Event::DialEnded`] with the same `token`, within the handshake
    /// timeout.
    pub fn connect(&mut self, now: Instant, addr: SocketAddr, token: u64, host: &mut impl Host) {
        if self.shut_down {
            return host.event(Event::DialEnded { token, result: Err(ConnectError::Shutdown) });
        }
        if let Err(detail) = self.dial(now, addr, Dial::Host(token)) {
            let error = ConnectError::Address { addr, detail };
            host.event(Event::DialEnded { token, result: Err(error) });
        }
    }

    /// Starts a dial, and returns the new connection. Whichever node answers is accepted: only its certificate tells which
    /// one it is, and a member may have moved.
    pub(super) fn dial(
        &mut self,
        now: Instant,
        addr: SocketAddr,
        dial: Dial,
    ) -> Result<ConnectionIndex, String> {
        // Replies to an IPv4-mapped address arrive from the plain IPv4 address.
        let addr = match addr.ip().to_canonical() {
            ip @ IpAddr::V4(_) => SocketAddr::new(ip, addr.port()),
            IpAddr::V6(_) => addr,
        };
        if !self.members.reaches(&addr) {
            return Err(
                "this node's socket does not support the address family; bind it to [::] for both".to_owned()
            );
        }
        if lacks_scope(&addr) {
            return Err(
                "a link-local address needs the number of its interface, as in [fe80::1%2]:4000".to_owned()
            );
        }

        let (name, mut config) = (self.credentials.server_name(), self.credentials.client());
        let (transport, observer) = transport::config(&self.limits, now);
        config.transport_config(transport);
        let (handle, quic) =
            self.endpoint.connect(now, config, addr, &name).map_err(|error| error.to_string())?;
        Ok(self.add(now, handle, (quic, observer), addr, Side::Dialer { dial }))
    }

    pub(super) fn add(
        &mut self,
        now: Instant,
        handle: ConnectionHandle,
        quic: (quinn_proto::Connection, Arc<PathObserver>),
        addr: SocketAddr,
        side: Side,
    ) -> ConnectionIndex {
        let id = PeerConnectionId { index: handle.0 as ConnectionIndex, generation: self.next_generation };
        self.next_generation += 1;
        if self.connections.len() <= handle.0 {
            self.connections.resize_with(handle.0 + 1, || None);
        }
        self.connections[handle.0] = Some(Box::new(PeerConnection::new(
            id,
            quic,
            addr,
            side,
            &self.limits,
            self.buffers.clone(),
            now,
        )));
        self.mark_dirty(id.index);
        id.index
    }

    /// The peer keeps another connection instead of this one: the dial succeeds once that one is live.
    pub(super) fn dial_superseded(&mut self, now: Instant, index: ConnectionIndex, host: &mut impl Host) {
        let Some(Some(connection)) = self.connections.get_mut(index as usize) else { return };
        connection.phase = Phase::Ended;
        let by = connection.open_by.take().unwrap_or(now);
        connection.close(now, CloseCode::DuplicateConnection, "another connection stays");
        // The peer may have dropped the dial before it introduced itself. Then its certificate tells its name.
        let proven =
            || self.credentials.peer(connection.quic.crypto_session().peer_identity()).ok()?.node_name();
        let peer = connection.peer.as_ref().map(|verified| verified.id.name.clone()).or_else(proven);
        let (side, addr, wanted) = (connection.side, connection.addr, connection.wanted.take());
        if let Some(peer) = &peer {
            self.peers.ended(index, peer);
        }
        if let Some(wanted) = wanted {
            self.members.dial_ended(&wanted, peer.as_ref().is_some_and(|peer| *peer != wanted), now);
        }
        if let Side::Dialer { dial: Dial::Host(token) } = side {
            let dial = SupersededDial { peer, addr, by };
            let other = self.connections().find(|other| dial.is_to(&other.peer.name, other.addr));
            match other.map(|other| other.peer) {
                Some(peer) => host.event(Event::DialEnded { token, result: Ok(peer) }),
                None => drop(self.superseded_dials.insert(token, dial)),
            }
        }
        self.mark_dirty(index);
    }

    /// A connection ended before it was established. `rejection` is the reason for the audit log, if the peer is at fault.
    pub(super) fn open_failed(
        &mut self,
        now: Instant,
        index: ConnectionIndex,
        error: ConnectError,
        rejection: Option<&'static str>,
        host: &mut impl Host,
    ) {
        let Some(Some(connection)) = self.connections.get_mut(index as usize) else { return };
        connection.phase = Phase::Ended;
        (connection.open_by, connection.contest) = (None, None);
        if let Some(peer) = &connection.peer {
            self.peers.ended(index, &peer.id.name);
        }
        if matches!(connection.side, Side::Dialer { .. }) {
            host.event(Event::DialFailed { addr: connection.addr, error: error.clone() });
        }
        match connection.side {
            Side::Dialer { dial: Dial::Host(token) } => {
                host.event(Event::DialEnded { token, result: Err(error) });
            }
            Side::Dialer { dial: Dial::Member } => {
                let wanted = connection.wanted.take().expect("set with the dial");
                let no = matches!(
                    error,
                    ConnectError::NotTrusted(_) | ConnectError::Identity(_) | ConnectError::Incompatible(_)
                );
                self.members.dial_ended(&wanted, no, now);
            }
            Side::Acceptor => {
                let Some(reason) = rejection else { return };
                let addr = connection.addr;
                self.rejected(addr, reason, error.to_string(), error.remedy(), host);
            }
        }
    }

    /// The opening exceeded its deadline.
    pub(super) fn opening_timed_out(&mut self, now: Instant, index: ConnectionIndex, host: &mut impl Host) {
        let refusal = CloseReason::new(CloseCode::HandshakeTimeout, "the connection did not open in time");
        self.end(now, index, DisconnectReason::Silence, Some(&refusal), host);
    }
}

/// The dial error for a peer that this end refused.
pub(super) fn refused(refusal: &CloseReason, addr: SocketAddr) -> ConnectError {
    by_code(refusal.code, refusal.detail.clone(), addr)
}

fn by_code(code: CloseCode, detail: String, addr: SocketAddr) -> ConnectError {
    match code {
        CloseCode::BadHello => ConnectError::Incompatible(detail),
        CloseCode::IdentityMismatch => ConnectError::Identity(detail),
        CloseCode::SelfDial => ConnectError::SelfDial(addr),
        CloseCode::HandshakeTimeout => ConnectError::Timeout(addr),
        CloseCode::Revoked | CloseCode::Expired => ConnectError::NotTrusted(format!("{code}: {detail}")),
        CloseCode::Shutdown
        | CloseCode::DuplicateConnection
        | CloseCode::Protocol
        | CloseCode::Limit
        | CloseCode::NotHeard => ConnectError::Refused(format!("{code}: {detail}")),
    }
}

/// The dial error for a connection that QUIC closed before it was established.
pub(super) fn connect_error(reason: ConnectionError, addr: SocketAddr) -> ConnectError {
    let transport = |code: u64, text: String| match code {
        // TLS alerts (RFC 9001, section 4.8): 120 is `no_application_protocol`, 70 `protocol_version`.
        0x178 | 0x146 => ConnectError::Incompatible(text),
        0x100..0x200 => ConnectError::NotTrusted(text),
        0x02 => ConnectError::Refused("the peer accepts no new connections at the moment".to_owned()),
        _ => ConnectError::Lost(text),
    };
    let clean = |text: String| text.escape_debug().to_string();
    match reason {
        ConnectionError::TimedOut => ConnectError::Timeout(addr),
        ConnectionError::VersionMismatch => ConnectError::Incompatible("no common QUIC version".to_owned()),
        ConnectionError::TransportError(error) => {
            transport(u64::from(error.code), clean(format!("this node reports: {error}")))
        }
        ConnectionError::ConnectionClosed(close) => {
            transport(u64::from(close.error_code), clean(format!("the peer reports: {close}")))
        }
        ConnectionError::ApplicationClosed(close) => {
            let detail = close.reason.escape_ascii().to_string();
            match CloseCode::from_number(close.error_code.into_inner()) {
                Some(code) => by_code(code, detail, addr),
                None => ConnectError::Refused(detail),
            }
        }
        other => ConnectError::Lost(clean(other.to_string())),
    }
}
