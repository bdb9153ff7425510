//! Outgoing connections, and why they fail.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use quinn_proto::{ConnectionError, ConnectionHandle, EndpointEvent};

use super::admission::OTHER_CLUSTER;
use super::connection::{Dial, PeerConnection, Phase, Side};
use super::race::Race;
use super::state::{Engine, SupersededDial};
use crate::cluster::peers::ConnectionIndex;
use crate::connection::close::{CloseCode, CloseReason, DisconnectReason};
use crate::connection::congestion::PathObserver;
use crate::connection::reordering::Tap;
use crate::connection::transport;
use crate::host::{ConnectError, Event, Host, PeerConnectionId};
use crate::id::NodeName;
use crate::limits::NEXT_PATH_AFTER;
use crate::route::{PathKind, Route, StreamCommand};

impl Engine {
    /// Dials a node. The result arrives as [`Event::DialEnded`] with the same `token`, within the handshake
    /// timeout.
    pub fn connect(&mut self, now: Instant, addr: SocketAddr, token: u64, host: &mut impl Host) {
        if self.shut_down {
            return host.event(Event::DialEnded { token, result: Err(ConnectError::Shutdown) });
        }
        if let Err(detail) = self.dial(now, addr, Dial::Host(token), None) {
            let error = ConnectError::Address { addr, detail };
            host.event(Event::DialEnded { token, result: Err(error) });
        }
    }

    /// Starts a dial, for the host or to the member `wanted`. Any node of the cluster may answer: only its certificate
    /// tells which one it is, and a member may have moved.
    pub(super) fn dial(
        &mut self,
        now: Instant,
        addr: SocketAddr,
        dial: Dial,
        wanted: Option<NodeName>,
    ) -> Result<(), String> {
        let id = self.next_generation;
        let routes = self.routes_to(now, Route::udp(addr).peer(), wanted.as_ref(), id as u32)?;
        let mut race = Race { id, dial, wanted, routes, began: now, next_at: now, relay_error: None };

        self.attempt(now, &mut race)?;
        if !race.routes.is_empty() {
            self.races.insert(id, race);
        }
        Ok(())
    }

    /// Dials by the next route of a race, which must have one.
    pub(super) fn attempt(&mut self, now: Instant, race: &mut Race) -> Result<(), String> {
        let route = race.routes.pop_front().expect("a route is left");
        race.next_at = now + NEXT_PATH_AFTER;

        let (mut transport, observer) = transport::config(&self.limits, route.kind(), now);
        if route.kind() == PathKind::Udp && !race.routes.is_empty() {
            // QUIC then repeats its first packet as the next path begins, so one lost packet does not decide the race.
            transport.initial_rtt(NEXT_PATH_AFTER / 3);
        }
        let mut config = self.credentials.wrapped_client(&|tls| Arc::new(Tap::new(tls, &observer)));
        config.transport_config(Arc::new(transport));
        let name = self.credentials.server_name();
        let (handle, quic) =
            self.endpoint.connect(now, config, route.encoded(), &name).map_err(|error| error.to_string())?;

        let index = self.add(now, handle, (quic, observer), route, Side::Dialer { dial: race.dial });
        let connection = self.connections[index as usize].as_mut().expect("just added");
        connection.race = Some(race.id);
        connection.wanted.clone_from(&race.wanted);
        connection.open_by = Some(match race.dial {
            Dial::Host(_) => race.began + self.limits.handshake_timeout,
            Dial::Member => now + self.limits.redial_timeout,
        });
        if route.kind() == PathKind::Tcp {
            self.stream_commands.push_back((route, StreamCommand::Open));
        }
        Ok(())
    }

    /// Removes a connection that is not live, without a close frame or an event.
    pub(super) fn discard(&mut self, index: ConnectionIndex) {
        let Some(mut connection) = self.connections[index as usize].take() else { return };
        // One that is drained may have told the endpoint already.
        self.exchange_events(&mut connection);
        if !connection.quic.is_drained() {
            self.endpoint.handle_event(ConnectionHandle(index as usize), EndpointEvent::drained());
        }
        self.close_stream(&connection);
    }

    pub(super) fn add(
        &mut self,
        now: Instant,
        handle: ConnectionHandle,
        quic: (quinn_proto::Connection, Arc<PathObserver>),
        route: Route,
        side: Side,
    ) -> ConnectionIndex {
        let id = PeerConnectionId { index: handle.0 as ConnectionIndex, generation: self.next_generation };
        self.next_generation += 1;
        if self.connections.len() <= handle.0 {
            self.connections.resize_with(handle.0 + 1, || None);
        }
        // The endpoint reuses the handle of a drained connection, which may not have been removed yet.
        if let Some(drained) = self.connections[handle.0].take() {
            self.close_stream(&drained);
        }
        self.connections[handle.0] = Some(Box::new(PeerConnection::new(
            id,
            quic,
            route,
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
        if let Some(race) = self.connections.get_mut(index as usize).and_then(|it| it.as_mut()?.race.take()) {
            self.end_race(race);
        }

        let Some(Some(connection)) = self.connections.get_mut(index as usize) else { return };
        connection.phase = Phase::Ended;
        connection.contest = None;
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
        let Some(error) = self.attempt_failed(now, index, error) else { return };
        let Some(Some(connection)) = self.connections.get_mut(index as usize) else { return };
        connection.phase = Phase::Ended;
        (connection.open_by, connection.contest) = (None, None);
        if let Some(peer) = &connection.peer {
            self.peers.ended(index, &peer.id.name);
        }

        let addr = connection.addr;
        match (connection.side, rejection) {
            (Side::Dialer { dial }, _) => {
                let wanted = connection.wanted.take();
                self.dial_failed(now, addr, dial, wanted, error, host);
            }
            (Side::Acceptor, Some(reason)) => {
                self.rejected(addr, reason, error.to_string(), error.remedy(), host);
            }
            (Side::Acceptor, None) => {}
        }
    }

    /// Reports that a dial has made no connection.
    pub(super) fn dial_failed(
        &mut self,
        now: Instant,
        addr: SocketAddr,
        dial: Dial,
        wanted: Option<NodeName>,
        error: ConnectError,
        host: &mut impl Host,
    ) {
        host.event(Event::DialFailed { addr, error: error.clone() });
        match dial {
            Dial::Host(token) => host.event(Event::DialEnded { token, result: Err(error) }),
            Dial::Member => {
                let is_lasting = matches!(
                    error,
                    ConnectError::Address { .. }
                        | ConnectError::NotTrusted(_)
                        | ConnectError::Identity(_)
                        | ConnectError::Incompatible(_)
                );
                self.members.dial_ended(&wanted.expect("set with the dial"), is_lasting, now);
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
        // The remedy for an incompatible peer would merge two clusters.
        CloseCode::BadHello if detail.starts_with(OTHER_CLUSTER) => ConnectError::Refused(detail),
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
