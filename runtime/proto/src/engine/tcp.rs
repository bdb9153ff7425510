//! Connections whose datagrams travel in a TCP stream. The socket has the streams; the engine decides when each opens and closes.
//!
//! - **A full stream holds its connection back.** Nothing is dropped, so QUIC does not repeat what TCP is about to deliver. The backlog
//!   waits in the senders' queues, where heartbeats and small messages pass it.
//! - **A connection outlives its stream.** The dialer opens another when that ends or [falls behind](super::tcp_watch). To the
//!   acceptor, the dialer has [moved](super::path).
//! - **A stream outlives its goodbye.** The close frame waits behind all that TCP has not sent yet, and a kernel drops that as soon as
//!   the peer sends anything to a closed socket. So at a shutdown the stream *lingers* until the peer answers with a close frame of
//!   its own or ends the stream, for at most [`LINGER_MAX`].

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::connection::{Dial, PeerConnection, Phase, Side};
use super::state::Engine;
use super::tcp_watch::StreamWatch;
use crate::cluster::peers::ConnectionIndex;
use crate::connection::congestion::PathObserver;
use crate::host::{ConnectError, Host};
use crate::limits::NEXT_PATH_AFTER;
use crate::route::{PathKind, Route, StreamCommand, StreamEvent, TcpMode};

/// What a connection knows of its stream.
#[derive(Debug)]
pub(crate) struct TcpState {
    /// Whether the stream takes nothing for now.
    pub(super) is_blocked: bool,
    /// Whether the stream has ended or was reset, and no other has taken its place.
    pub(super) has_ended: bool,
    /// The stream that the socket keeps for this connection.
    kept: Option<Route>,
    /// When the dialer last asked for a stream.
    pub(super) asked_at: Instant,
    /// When its present stream was opened.
    pub(super) opened_at: Option<Instant>,
    pub(super) watch: StreamWatch,
}

impl TcpState {
    pub(super) fn new(route: Route, side: Side, path: Arc<PathObserver>, now: Instant) -> Self {
        let opens = route.kind() == PathKind::Tcp && side != Side::Acceptor;
        Self {
            is_blocked: opens,
            has_ended: false,
            kept: opens.then_some(route),
            asked_at: now,
            opened_at: None,
            watch: StreamWatch::new(path),
        }
    }
}

impl Engine {
    /// Sets whether later dials use TCP. If they do, or if the socket accepts streams, the driver has to serve
    /// [`poll_stream_command`](Self::poll_stream_command) and [`handle_stream_event`](Self::handle_stream_event).
    pub fn set_tcp(&mut self, mode: TcpMode) {
        self.tcp = mode;
    }

    /// What the socket has to do next with its streams. Call it after [`poll_transmit`](Self::poll_transmit).
    pub fn poll_stream_command(&mut self) -> Option<(Route, StreamCommand)> {
        self.stream_commands.pop_front()
    }

    /// Whether a peer may still answer a goodbye over TCP. A forwarded port reports an error if the stream is closed before that.
    #[must_use]
    pub fn is_draining_streams(&self) -> bool {
        self.connections.iter().flatten().any(|it| it.peer.is_some() && it.tcp.opened_at.is_some())
    }

    /// Whether a goodbye may still be on its way in a TCP stream. If the socket is closed now, the peer may take the shutdown for a crash.
    #[must_use]
    pub fn has_lingering_streams(&self) -> bool {
        !self.lingering.is_empty()
    }

    /// Adds to [`NodeStats::tcp_refused`](super::NodeStats::tcp_refused).
    pub fn count_refused_streams(&mut self, count: u64) {
        self.stats.tcp_refused += count;
    }

    /// Handles news of a stream. Its end must come after the datagrams that it has carried.
    pub fn handle_stream_event(
        &mut self,
        now: Instant,
        route: Route,
        event: StreamEvent,
        host: &mut impl Host,
    ) {
        if matches!(event, StreamEvent::Ended(_)) {
            self.lingering.remove(&route);
        }

        // A hostile member can move several connections to one stream.
        for index in 0..self.connections.len() as ConnectionIndex {
            let Some(connection) = self.connections[index as usize].as_deref_mut() else { continue };
            if connection.quic.remote_address() != route.encoded() {
                continue;
            }

            connection.tcp.is_blocked = matches!(event, StreamEvent::Full | StreamEvent::Ended(_));
            connection.tcp.has_ended = matches!(event, StreamEvent::Ended(_));
            match event {
                StreamEvent::Full => continue,
                StreamEvent::Writable => {}
                StreamEvent::Opened => self.stream_opened(now, index),
                StreamEvent::Ended(cause) => self.stream_ended(now, index, cause, host),
            }
            self.mark_dirty(index);
        }
    }

    fn stream_opened(&mut self, now: Instant, index: ConnectionIndex) {
        let Some(connection) = self.connections[index as usize].as_deref_mut() else { return };
        connection.tcp.opened_at = Some(now);

        if connection.phase == Phase::Live {
            // The acceptor learns of the new stream only from a packet.
            connection.loss_probe.ping_now();
            connection.tcp.watch.start_anew();
            self.stats.tcp_reopened += 1;
        } else if connection.phase == Phase::Handshaking {
            // The first packet leaves only now.
            if connection.side == (Side::Dialer { dial: Dial::Member }) {
                connection.open_by = Some(now + self.limits.redial_timeout);
            }
            if let Some(race) = connection.race.and_then(|id| self.races.get_mut(&id)) {
                race.next_at = now + NEXT_PATH_AFTER;
            }
        }
    }

    fn stream_ended(
        &mut self,
        now: Instant,
        index: ConnectionIndex,
        cause: io::ErrorKind,
        host: &mut impl Host,
    ) {
        let Some(connection) = self.connections[index as usize].as_deref_mut() else { return };
        let has_worked = connection.tcp.opened_at.take().is_some_and(|at| connection.arrived > Some(at));

        match connection.phase {
            Phase::Live if connection.is_dialed() && has_worked => {
                connection.tcp.asked_at = now;
                self.stream_commands.push_back((connection.route, StreamCommand::Open));
            }
            Phase::Live | Phase::Ended => {}
            Phase::Handshaking | Phase::Opening | Phase::Confirming => {
                let error = ConnectError::Lost(format!("TCP: {cause}"));
                self.open_failed(now, index, error, Some("closed_by_peer"), host);
                self.discard(index);
            }
        }
    }

    /// Has the socket keep the stream that a live connection uses, in place of the one before.
    pub(super) fn follow_stream(&mut self, connection: &mut PeerConnection) {
        let route = Route::decode(connection.quic.remote_address());
        if connection.tcp.kept == Some(route) {
            return;
        }

        self.close_stream(connection);
        self.stream_commands.push_back((route, StreamCommand::Keep));
        connection.tcp.kept = Some(route);
        connection.tcp.is_blocked = false;
        connection.tcp.has_ended = false;
    }

    pub(super) fn close_stream(&mut self, connection: &PeerConnection) {
        // QUIC forgets a closed connection after about three round trips. TCP can need more.
        let route = connection.tcp.kept.filter(|route| !self.lingering.contains_key(route));
        self.stream_commands.extend(route.map(|route| (route, StreamCommand::Close)));
    }

    /// Keeps the stream of a live connection open for the goodbye that follows.
    pub(super) fn linger(&mut self, now: Instant, index: ConnectionIndex) {
        if let Some(connection) = self.connections[index as usize].as_deref()
            && connection.phase == Phase::Live
            && !connection.tcp.has_ended
            && let Some(route) = connection.tcp.kept
        {
            self.lingering.insert(route, now + LINGER_MAX);
        }
    }

    pub(super) fn stop_lingering_if_answered(&mut self, connection: &PeerConnection) {
        if let Some(route) = connection.tcp.kept
            && connection.quic.stats().frame_rx.connection_close > 0
        {
            self.lingering.remove(&route);
        }
    }

    /// Closes the streams whose peers have not answered the goodbye in time.
    pub(super) fn close_lingering(&mut self, now: Instant) {
        if self.lingering.is_empty() {
            return;
        }

        // A peer's time to answer starts when the goodbye leaves, which a stall of this node can delay.
        for connection in self.connections.iter().flatten().filter(|connection| connection.owes_close_frame) {
            if let Some(until) = connection.tcp.kept.and_then(|route| self.lingering.get_mut(&route)) {
                *until = now + LINGER_MAX;
            }
        }
        for (route, _) in self.lingering.extract_if(.., |_, until| *until <= now) {
            self.stream_commands.push_back((route, StreamCommand::Close));
        }
    }
}

/// Several round trips of a long path. With the default `leave_timeout`, a silent peer still delays a shutdown by less than a second.
const LINGER_MAX: Duration = Duration::from_millis(800);
