//! The opening of a connection, from the end of the QUIC handshake to the first signal.

use std::time::Instant;

use bytes::Bytes;
use prost::Message;
use quinn_proto::{Dir, ReadError, StreamId};

use super::connection::{Dial, Exchange, PeerConnection, Phase, Side, Stop};
use super::state::Engine;
use crate::access::{Request, Rights};
use crate::cluster::peers::{ConnectionIndex, Decision};
use crate::connection::close::{CloseCode, CloseReason, DisconnectReason};
use crate::connection::handshake::{self, PROTOCOL_VERSION, VerifiedPeer};
use crate::host::{Event, Host};
use crate::id::NodeId;
use crate::limits::{BIDI_STREAMS, CONTROL_FRAME_BYTES_MAX, LANES, UNI_STREAMS};
use crate::route::{PathKind, TcpMode};
use crate::wire::address;
use crate::wire::codec::Deframer;
use crate::wire::control::{Confirm, Control, ControlBody, Hello, Welcome};

impl Engine {
    /// The QUIC handshake is complete: the dialer sends its hello.
    pub(super) fn handshake_finished(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
    ) -> Result<(), Stop> {
        connection.phase = Phase::Opening;
        self.race_won(connection);
        if connection.wanted.is_some() {
            // The peer has answered, so the rest of the opening gets the full timeout.
            connection.open_by = Some(now + self.limits.handshake_timeout);
        }
        if matches!(connection.side, Side::Dialer { .. }) {
            let Some(stream) = connection.quic.streams().open(Dir::Bi) else {
                return Err(CloseReason::protocol("the peer allows no control stream").into());
            };
            connection.sender.control_opened(&mut connection.quic, stream);
            connection.send_control(ControlBody::Hello(self.hello()))?;
        }
        Ok(())
    }

    /// The peer opened streams. Until the connection is live, only the dialer's control stream is accepted.
    pub(super) fn accept_streams(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        dir: Dir,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        if connection.phase < Phase::Live {
            let greeting = connection.side == Side::Acceptor && connection.sender.control_stream().is_none();
            if dir == Dir::Bi
                && greeting
                && let Some(stream) = connection.quic.streams().accept(dir)
            {
                connection.sender.control_opened(&mut connection.quic, stream);
                self.readable(now, connection, stream, host)?;
            }
            return Ok(());
        }
        // One event may stand for several streams, and a new stream has no `Readable` event.
        while let Some(stream) = connection.quic.streams().accept(dir) {
            match dir {
                Dir::Uni => {
                    connection.streams.insert(stream, Default::default());
                }
                Dir::Bi => {
                    connection.exchanges.insert(stream, Exchange::Receiving(Deframer::default()));
                }
            }
            self.readable(now, connection, stream, host)?;
        }
        Ok(())
    }

    /// A stream has data.
    pub(super) fn readable(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        stream: StreamId,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        if connection.sender.control_stream() == Some(stream) {
            self.read_control(now, connection, stream, host)
        } else if stream.dir() == Dir::Uni {
            self.read_signals(now, connection, stream, host)
        } else {
            self.read_query_stream(now, connection, stream, host)
        }
    }

    fn read_control(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        stream: StreamId,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        for frame in read_frames(connection, stream)? {
            let control = Control::decode(&frame[..]).map_err(CloseReason::protocol)?;
            match control.body {
                Some(body) => self.handle_control(now, connection, body, host)?,
                None if control.required => {
                    return Err(CloseReason::protocol("unknown required control message").into());
                }
                None => self.stats.unknown_received += 1,
            }
        }
        Ok(())
    }

    pub(super) fn handle_control(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        body: ControlBody,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        let Some(body) = self.admit(now, connection, body, host)? else { return Ok(()) };
        let Some(body) = self.contest(now, connection, body, host)? else { return Ok(()) };
        let body = if connection.phase == Phase::Live {
            self.screen(now, connection, body, host)
        } else {
            Some(body)
        };
        let Some(body) = body else { return Ok(()) };
        match (connection.side, connection.phase, body) {
            (Side::Acceptor, Phase::Opening, ControlBody::Hello(hello)) => {
                self.handle_hello(now, connection, &hello, host)
            }
            (Side::Dialer { .. }, Phase::Opening, ControlBody::Welcome(welcome)) => {
                self.handle_welcome(now, connection, welcome, host)
            }
            (Side::Acceptor, Phase::Confirming, ControlBody::Confirm(Confirm { held })) => {
                connection.held = held.unwrap_or_default();
                let verified = connection.peer.clone().expect("set with the welcome");
                let replaced = self.peers.confirmed(connection.id.index, &verified);
                self.supersede(now, &verified.id, replaced, host);
                self.go_live(now, connection, host)
            }
            (_, Phase::Live, ControlBody::Names(names)) => self.handle_names(now, connection, names, host),
            (_, Phase::Live, ControlBody::Ballots(ballots)) => {
                self.handle_ballots(now, connection, &ballots, host)
            }
            (_, Phase::Live, ControlBody::Votes(votes)) => {
                self.handle_votes(now, connection, &votes, host);
                Ok(())
            }
            (_, Phase::Live, ControlBody::NamesRequest(_)) => {
                // A peer that still lacks the names asks again.
                if !std::mem::replace(&mut connection.recent.names_request, true) {
                    connection.paging = Some(None);
                }
                Ok(())
            }
            (_, Phase::Live, ControlBody::NamesExchange(exchange)) => {
                self.handle_names_exchange(now, connection, exchange, host);
                Ok(())
            }
            (_, Phase::Live, ControlBody::NamesInDoubt(question)) => match self.names.answer(question) {
                Some(answer) => Ok(connection.send_control(ControlBody::NamesGivenUp(answer))?),
                None => Ok(()),
            },
            (_, Phase::Live, ControlBody::NamesGivenUp(answer)) => {
                self.handle_names_given_up(connection, answer, host);
                Ok(())
            }
            (_, Phase::Live, ControlBody::Members(members)) => {
                self.handle_members(now, connection, &members, host)
            }
            (_, Phase::Live, ControlBody::Connections(connections)) => {
                self.handle_connections(now, connection, &connections)
            }
            (_, Phase::Live, ControlBody::Widened(widened)) => {
                connection.width.offered = Some(widened);
                Ok(())
            }
            (_, Phase::Live, ControlBody::Renewal(renewal)) => {
                connection.certificates.offered = Some(Box::new(renewal));
                Ok(())
            }
            (_, _, body) => {
                let kind = Request::of_control(&body).name();
                Err(CloseReason::protocol(format_args!("unexpected control message: {kind}")).into())
            }
        }
    }

    /// Acceptor: handles the dialer's hello.
    fn handle_hello(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        hello: &Hello,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        let verified = self.verify_hello(connection, hello)?;
        match self.peers.hello(connection.id.index, &verified) {
            Decision::Proceed { connected, replaced } => {
                self.supersede(now, &verified.id, replaced, host);
                let held = Some(self.names.copy_version(&verified.id));
                connection.peer = Some(verified);
                connection.phase = Phase::Confirming;
                allow_streams(connection);
                connection.send_control(ControlBody::Welcome(Welcome {
                    hello: Some(self.hello()),
                    connected,
                    held,
                }))?;
                Ok(())
            }
            Decision::Duplicate => Err(Stop::Duplicate),
        }
    }

    /// Dialer: handles the acceptor's welcome.
    fn handle_welcome(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        welcome: Welcome,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        let hello = welcome.hello.ok_or_else(|| CloseReason::protocol("welcome without a hello"))?;
        let verified = self.verify_hello(connection, &hello)?;
        let decision = self.peers.welcome(connection.id.index, &verified, welcome.connected);
        let held = Some(self.names.copy_version(&verified.id));
        connection.held = welcome.held.unwrap_or_default();
        let id = verified.id.clone();
        connection.peer = Some(verified);
        match decision {
            Decision::Proceed { replaced, .. } => {
                self.supersede(now, &id, replaced, host);
                connection.send_control(ControlBody::Confirm(Confirm { held }))?;
                allow_streams(connection);
                self.go_live(now, connection, host)
            }
            Decision::Duplicate => Err(Stop::Duplicate),
        }
    }

    /// The connection is live, and carries signals from here on.
    fn go_live(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        // The credentials may have been replaced during the handshake.
        connection.update_certificates(&*self.credentials, host.wall_ms())?;
        let peer = connection.peer.clone().expect("set before the connection goes live");
        if !peer.id.is_client() {
            self.evict_impostors(now, &peer.id, host);
        }
        connection.phase = Phase::Live;
        connection.open_by = None;
        connection
            .sender
            .set_bodies_bytes_max(peer.bodies_bytes_max.min(self.limits.bodies_sent_bytes_max()));
        self.stats.connections_up += 1;
        host.event(Event::Connected {
            peer: peer.id.clone(),
            connection: connection.id,
            dialed: matches!(connection.side, Side::Dialer { .. }),
            budget: connection.sender.budget.clone(),
            message_bytes_max: peer.message_bytes_max.min(self.limits.message_bytes_max),
        });
        connection.access.rights = Rights::new(self.access.acl.as_ref(), &peer.principal);
        connection.access.principal = peer.principal;
        self.member_connected(now, connection, host)?;
        self.send_missing_names(connection)?;
        let addr = connection.addr;
        // Other dials to the peer end now. The peer may have closed them already, and its close frames may be
        // lost.
        let others = self.connections.iter().flatten().filter(|other| {
            other.phase == Phase::Opening && other.addr == addr && matches!(other.side, Side::Dialer { .. })
        });
        let others: Vec<ConnectionIndex> = others.map(|other| other.id.index).collect();
        for other in others {
            self.dial_superseded(now, other, host);
        }
        let joined = self.superseded_dials.extract_if(.., |_, dial| dial.is_to(&peer.id.name, addr));
        let own = match connection.side {
            Side::Dialer { dial: Dial::Host(token) } => Some(token),
            Side::Dialer { dial: Dial::Member } | Side::Acceptor => None,
        };
        let tokens: Vec<u64> = joined.map(|(token, _)| token).chain(own).collect();
        for token in tokens {
            host.event(Event::DialEnded { token, result: Ok(peer.id.clone()) });
        }
        // Streams that arrived before the confirmation have waited for it.
        self.accept_streams(now, connection, Dir::Uni, host)?;
        self.accept_streams(now, connection, Dir::Bi, host)
    }

    /// Ends the connections that a new one replaces, to the same node or to an earlier incarnation of it.
    pub(super) fn supersede(
        &mut self,
        now: Instant,
        by: &NodeId,
        replaced: Vec<ConnectionIndex>,
        host: &mut impl Host,
    ) {
        let refusal = CloseReason::new(CloseCode::DuplicateConnection, "another connection took its place");
        for index in replaced {
            let peer =
                self.connections[index as usize].as_ref().and_then(|connection| connection.peer.as_ref());
            let is_same = peer.is_none_or(|peer| peer.id == *by);
            let cause = if is_same { DisconnectReason::Superseded } else { DisconnectReason::Restarted };
            self.end(now, index, cause, Some(&refusal), host);
        }
    }

    pub(super) fn verify_hello(
        &self,
        connection: &PeerConnection,
        hello: &Hello,
    ) -> Result<VerifiedPeer, CloseReason> {
        let identity = connection.quic.crypto_session().peer_identity();
        let proven = self
            .credentials
            .peer(identity)
            .map_err(|detail| CloseReason::new(CloseCode::IdentityMismatch, detail))?;
        let verified = handshake::verify(hello, &proven, &self.me, &self.cluster)?;
        if connection.route.kind() == PathKind::Relay && !connection.is_dialed() && !verified.id.is_client() {
            return Err(CloseReason::protocol("only clients connect through a relay"));
        }
        self.check_among_peers(&verified)?;
        Ok(verified)
    }

    /// Checks a new peer against those that are connected, or about to be.
    fn check_among_peers(&self, peer: &VerifiedPeer) -> Result<(), CloseReason> {
        let VerifiedPeer { id, principal, .. } = peer;
        let others = self
            .open_peers()
            .map(|(_, other)| other)
            .filter(|other| (&other.id, &other.principal) != (id, principal));
        // Pids are routed by their incarnation alone. A member has priority over a client.
        let is_taken = |other: &VerifiedPeer| {
            other.id.incarnation == id.incarnation && (id.is_client() || !other.id.is_client())
        };
        if others.clone().any(is_taken) || id.is_client() && self.members.has_incarnation(id.incarnation) {
            let detail = format!(
                "\"{}\" announced the incarnation {}, which another peer has",
                id.name, id.incarnation
            );
            return Err(CloseReason::new(CloseCode::IdentityMismatch, detail));
        }
        let clients =
            1 + others.filter(|other| other.principal == *principal && other.id.is_client()).count();
        if id.is_client() && clients > self.limits.clients_max {
            let detail =
                format!("{clients} clients of {principal} exceed the limit of {}", self.limits.clients_max);
            return Err(CloseReason::new(CloseCode::Limit, detail));
        }
        Ok(())
    }

    /// Disconnects a client that took a member's incarnation before this node knew the member.
    fn evict_impostors(&mut self, now: Instant, member: &NodeId, host: &mut impl Host) {
        let impostors = self
            .open_peers()
            .filter(|(_, other)| other.id.incarnation == member.incarnation && other.id != *member);
        for index in impostors.map(|(index, _)| index).collect::<Vec<_>>() {
            let refusal = CloseReason::new(
                CloseCode::IdentityMismatch,
                format_args!("its incarnation is that of {member}"),
            );
            self.end(now, index, (&refusal).into(), Some(&refusal), host);
        }
    }

    /// The peers that are connected, or about to be.
    pub(super) fn open_peers(&self) -> impl Iterator<Item = (ConnectionIndex, &VerifiedPeer)> + Clone {
        let open = self
            .connections
            .iter()
            .flatten()
            .filter(|other| matches!(other.phase, Phase::Confirming | Phase::Live));
        open.filter_map(|other| Some((other.id.index, other.peer.as_ref()?)))
    }

    fn hello(&self) -> Hello {
        let addr = self.members.config().addrs.first().filter(|_| self.tcp != TcpMode::Off);
        Hello {
            version_min: PROTOCOL_VERSION,
            version_max: PROTOCOL_VERSION,
            features: self.features.bits(),
            application_version: self.application_version.clone(),
            cluster: self.cluster.to_string(),
            node: self.me.name.to_string(),
            incarnation: self.me.incarnation.raw(),
            message_bytes_max: self.limits.message_bytes_max as u64,
            bodies_bytes_max: self.limits.bodies_received_bytes_max(),
            has_roster: self.claimant.has_roster(),
            hidden: self.members.config().hidden,
            sparse: !self.members.config().connect_all,
            addr: addr.map(address::bytes).unwrap_or_default(),
        }
    }
}

/// Reads the complete frames that are available on a control or query stream.
pub(super) fn read_frames(
    connection: &mut PeerConnection,
    stream: StreamId,
) -> Result<Vec<Bytes>, CloseReason> {
    let mut frames = Vec::new();
    let too_long = if connection.phase == Phase::Opening { CloseCode::BadHello } else { CloseCode::Limit };
    let mut receive = connection.quic.recv_stream(stream);
    let Ok(mut chunks) = receive.read(true) else { return Ok(frames) };
    let ended = loop {
        match chunks.next(usize::MAX) {
            Ok(Some(chunk)) => {
                connection.control.push(chunk.bytes);
                while let Some(frame) = connection
                    .control
                    .next(CONTROL_FRAME_BYTES_MAX)
                    .map_err(|error| CloseReason::new(too_long, error))?
                {
                    frames.push(frame);
                }
            }
            Ok(None) | Err(ReadError::Reset(_)) => break true,
            Err(ReadError::Blocked) => break false,
        }
    };
    // The connection is being serviced, so flow control updates are sent in any case.
    let _ = chunks.finalize();
    if ended { Err(CloseReason::protocol("the control stream ended")) } else { Ok(frames) }
}

/// Allows the peer to open lanes, large bodies and queries.
fn allow_streams(connection: &mut PeerConnection) {
    connection.quic.set_max_concurrent_streams(Dir::Uni, (LANES as u32 + UNI_STREAMS).into());
    connection.quic.set_max_concurrent_streams(Dir::Bi, BIDI_STREAMS.into());
}
