//! The driver's interface: datagrams and time in, datagrams and the next deadline out.

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use bytes::BytesMut;
use quinn_proto::{ConnectionHandle, DatagramEvent, EcnCodepoint, Event as Quic, StreamEvent, Transmit};

use super::connection::{PeerConnection, Phase, Stop};
use super::heartbeats::report_late_packets;
use super::queries;
use super::state::Engine;
use crate::cluster::peers::ConnectionIndex;
use crate::host::{CallError, ConnectError, Event, Host};
use crate::limits::{MTU_MAX, STATELESS_DATAGRAMS_MAX, TCP_DATAGRAM_BYTES_MAX};
use crate::route::{PathKind, Route};

/// Maximum size of one transmit. With segmentation offload, systems refuse larger ones, and quinn-udp does
/// not report that.
const TRANSMIT_BYTES_MAX: usize = 64_000;
/// Datagrams that one connection may send before the next has its turn.
const TURN_DATAGRAMS: usize = 64;
/// The same for a relayed connection, whose turn must fit into the queue of its carrier.
const RELAYED_TURN_DATAGRAMS: usize = 8;

impl Engine {
    /// Handles a received datagram.
    pub fn handle_datagram(
        &mut self,
        now: Instant,
        from: SocketAddr,
        to: Option<IpAddr>,
        ecn: Option<EcnCodepoint>,
        data: BytesMut,
        host: &mut impl Host,
    ) {
        self.stats.datagrams_received += 1;
        // These limits bound the memory that a slice of a packet holds.
        if data.len() > usize::from(MTU_MAX)
            && (data.len() > usize::from(TCP_DATAGRAM_BYTES_MAX)
                || Route::decode(from).kind() != PathKind::Tcp)
        {
            return;
        }
        self.packet = data.as_ptr().addr()..data.as_ptr().addr() + data.len();
        let mut response = Vec::new();
        match self.endpoint.handle(now, from, to, ecn, data, &mut response) {
            Some(DatagramEvent::ConnectionEvent(handle, event)) => {
                if let Some(Some(connection)) = self.connections.get_mut(handle.0) {
                    connection.handle_datagram(now, from, event);
                    connection.path.received(from, self.packet.len());
                    self.mark_dirty(handle.0 as ConnectionIndex);
                }
            }
            Some(DatagramEvent::NewConnection(incoming)) => self.incoming(now, incoming, host),
            Some(DatagramEvent::Response(transmit)) => self.stateless.push_back((transmit, response)),
            None => {}
        }
        self.stateless.truncate(STATELESS_DATAGRAMS_MAX);
    }

    /// Handles expired timers: of connections, openings and calls.
    pub fn handle_timeout(&mut self, now: Instant, host: &mut impl Host) {
        // First, because a stall of this node must be known before peers are judged, also by QUIC's timers.
        self.run_peer_timers(now, host);
        self.close_remaining(now, host);
        self.close_lingering(now);
        self.retry_streams(now);
        for index in 0..self.connections.len() {
            let Some(connection) = self.connections[index].as_deref_mut() else { continue };
            let tail =
                connection.loss_probe.due().is_some_and(|due| due <= now) && connection.loss_probe.expired();
            let late = connection.open_by.is_some_and(|by| by <= now);
            let checks = connection.contest.as_ref().is_some_and(|contest| contest.check_at <= now);
            let expired = connection.timeout.take_if(|timeout| *timeout <= now).is_some();
            if expired && !connection.owes_close_frame {
                connection.quic.handle_timeout(now);
            }
            if expired || checks {
                self.mark_dirty(index as ConnectionIndex);
            }
            if tail {
                self.resume_sending(index as ConnectionIndex);
            }
            if late {
                self.opening_timed_out(now, index as ConnectionIndex, host);
            }
        }
        self.run_races(now, host);
        self.run_member_timers(now, host);
        self.run_confirmed_timers(now, host);
        for (call, index) in self.calls.expired(now) {
            if let Some(wanted) = self.pending_spawns.take(call)
                && let Some(Some(connection)) = self.connections.get_mut(index as usize)
                && !planted!(LateChild)
            {
                connection.watches.abandon_spawn(call, wanted);
            }
            host.event(Event::CallEnded { call, result: Err(CallError::Timeout) });
            self.check_watch_limit(now, index, host);
        }
        let over: Vec<u64> = self
            .superseded_dials
            .iter()
            .filter(|(_, joined)| joined.by <= now)
            .map(|(token, _)| *token)
            .collect();
        for token in over {
            self.superseded_dials.remove(&token);
            let detail = "the peer kept another connection, which was never established".to_owned();
            host.event(Event::DialEnded { token, result: Err(ConnectError::Lost(detail)) });
        }
    }

    /// Processes received data and writes queued data. Call it after any input, and before
    /// [`poll_transmit`](Self::poll_transmit).
    pub fn process(&mut self, now: Instant, host: &mut impl Host) {
        self.voter.started(now);
        self.process_due = None;
        loop {
            while let Some(index) = self.dirty.pop_front() {
                self.service(now, index, host);
                if self.held_bytes > self.limits.held_bytes_max {
                    self.close_largest(now, host);
                }
            }
            self.run_relay(now, host);
            self.send_ballots(now, host);
            self.send_names(now, host);
            if self.dirty.is_empty() {
                break;
            }
        }
        if self.topology.take_changed() {
            host.event(Event::ViewChanged);
        }
        for node in self.members.take_failed_dials() {
            host.event(Event::MemberDialFailed { node });
        }
    }

    /// Returns the next datagrams to send: up to `max_datagrams` of one size to one address, appended to
    /// `buffer`. For a TCP stream, there may be more.
    pub fn poll_transmit(
        &mut self,
        now: Instant,
        max_datagrams: usize,
        buffer: &mut Vec<u8>,
    ) -> Option<Transmit> {
        loop {
            let transmit = self.next_transmit(now, max_datagrams, buffer)?;
            if Route::decode(transmit.destination).kind() != PathKind::Relay {
                return Some(transmit);
            }
            self.send_relayed(now, &transmit, buffer);
        }
    }

    #[inline]
    fn next_transmit(
        &mut self,
        now: Instant,
        max_datagrams: usize,
        buffer: &mut Vec<u8>,
    ) -> Option<Transmit> {
        if !self.stateless.is_empty() && !std::mem::take(&mut self.sent_stateless) {
            return self.transmit_stateless(buffer);
        }
        while let Some(index) = self.sending.front().copied() {
            let Some(Some(connection)) = self.connections.get_mut(index as usize) else {
                self.sending.pop_front();
                continue;
            };
            let is_blocked = connection.tcp.is_blocked || connection.path.is_blocked(&connection.quic);
            // A close frame does not wait: the node may be about to end.
            if is_blocked && connection.phase != Phase::Ended {
                self.sending.pop_front();
                self.finish_sending(now, index);
                continue;
            }

            // Only `process` can tell the host. While the path has work, the next acknowledgement is soon enough.
            if connection.sender.feed(&mut connection.quic) && !std::mem::replace(&mut connection.dirty, true)
            {
                self.dirty.push_back(index);
                self.process_due = Some(now);
            }

            connection.loss_probe.ping(&mut connection.quic);
            let fit = TRANSMIT_BYTES_MAX / usize::from(connection.quic.current_mtu());
            let max_datagrams = match connection.route.kind() {
                PathKind::Udp => max_datagrams.min(TURN_DATAGRAMS).min(fit),
                // A stream needs no segmentation offload.
                PathKind::Tcp => fit,
                PathKind::Relay => RELAYED_TURN_DATAGRAMS,
            };
            if let Some(transmit) = connection.quic.poll_transmit(now, max_datagrams, buffer) {
                connection.loss_probe.pinged();
                connection.path.transmitted(&transmit);
                connection.sender.transmitted(transmit.size);
                self.stats.datagrams_sent +=
                    transmit.segment_size.map_or(1, |size| transmit.size.div_ceil(size)) as u64;
                // Round robin over the connections.
                self.sending.rotate_left(1);
                return Some(transmit);
            }
            self.sending.pop_front();
            self.finish_sending(now, index);
        }
        self.transmit_stateless(buffer)
    }

    fn transmit_stateless(&mut self, buffer: &mut Vec<u8>) -> Option<Transmit> {
        let (transmit, bytes) = self.stateless.pop_front()?;
        buffer.extend_from_slice(&bytes);
        self.stats.datagrams_sent += 1;
        self.sent_stateless = true;
        Some(transmit)
    }

    /// When to call [`handle_timeout`](Self::handle_timeout).
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        // Called twice in each turn of the loop. A chain of iterators takes several times as many instructions.
        let mut first: Option<Instant> = None;
        let mut note = |due: Option<Instant>| {
            if let Some(due) = due
                && first.is_none_or(|first| due < first)
            {
                first = Some(due);
            }
        };

        for connection in self.connections.iter().flatten() {
            note(connection.timeout);
            note(connection.open_by);
            note(connection.loss_probe.due());
            note(connection.contest.as_ref().map(|contest| contest.check_at));
        }
        for joined in self.superseded_dials.values() {
            note(Some(joined.by));
        }
        if !self.races.is_empty() {
            self.races.values().for_each(|race| note(race.due()));
        }
        if self.shut_down {
            note(self.lingering.values().min().copied());
        } else {
            note(self.members.next_due());
            note(self.claimant.next_due());
        }
        note(self.process_due);
        note(self.names_due);
        note(self.heartbeat_due);
        note(self.check_due);
        note(self.streams_due);
        note(self.connections_due);
        note(self.shutdown_deadline);
        note(self.calls.next_deadline());
        first
    }

    /// Services one connection: QUIC's events, pending writes, and the next timer.
    fn service(&mut self, now: Instant, index: ConnectionIndex, host: &mut impl Host) {
        // The connection is taken out of the table, so that handlers can change the rest of the engine.
        let Some(mut connection) = self.connections.get_mut(index as usize).and_then(Option::take) else {
            return;
        };
        connection.dirty = false;
        let mut end = None;
        self.exchange_events(&mut connection);
        while let Some(event) = connection.quic.poll() {
            if connection.phase == Phase::Ended {
                continue;
            }
            if let Err(reason) = self.quic_event(now, &mut connection, event, host) {
                end = Some(reason);
                break;
            }
        }
        if end.is_none() && connection.phase == Phase::Live {
            self.follow_path(now, &mut connection, host);
            report_late_packets(now, &mut connection);
            end = self.adjust_windows(&mut connection).err().map(Stop::from);
        }
        if end.is_none() {
            end = self.resume_contest(now, &mut connection, host).err();
        }
        if end.is_none() && connection.phase == Phase::Live && connection.paging.is_some() {
            end = self.send_name_pages(now, &mut connection).err().map(Stop::from);
        }
        if end.is_none() && connection.phase != Phase::Ended {
            queries::write(&mut connection);
            connection.sender.write(&mut connection.quic);
            if connection.sender.take_room_made() {
                host.event(Event::Writable { connection: connection.id });
            }
            self.stats.datagrams_dropped += connection.sender.take_datagrams_dropped();
        }
        if end.is_none() && connection.phase == Phase::Live {
            end = self.count_held(&mut connection).err().map(Stop::from);
        }
        if connection.phase == Phase::Ended {
            self.stop_lingering_if_answered(&connection);
        }
        if end.is_none() && self.is_flushed(&mut connection) {
            end = Some(Stop::Flushed);
        }
        self.connections[index as usize] = Some(connection);
        self.resume_sending(index);
        match end {
            Some(Stop::Lost(cause)) => self.quic_closed(now, index, cause, host),
            Some(Stop::Refused(refusal)) => self.end(now, index, (&refusal).into(), Some(&refusal), host),
            Some(Stop::Duplicate) => self.dial_superseded(now, index, host),
            Some(Stop::Flushed) => self.goodbye(now, index, host),
            None => {}
        }
    }

    /// Passes events between a connection and the endpoint.
    pub(super) fn exchange_events(&mut self, connection: &mut PeerConnection) {
        let handle = ConnectionHandle(connection.id.index as usize);
        while let Some(event) = connection.quic.poll_endpoint_events() {
            if let Some(event) = self.endpoint.handle_event(handle, event) {
                connection.quic.handle_event(event);
            }
        }
    }

    /// A connection has nothing more to send: sets its timer, or removes it if it is drained.
    fn finish_sending(&mut self, now: Instant, index: ConnectionIndex) {
        let Some(mut connection) = self.connections[index as usize].take() else { return };
        self.exchange_events(&mut connection);
        connection.sending = false;
        connection.owes_close_frame = false;
        connection.timeout = connection.quic.poll_timeout();
        connection.loss_probe.sent(now, &connection.quic);
        if connection.quic.is_drained() {
            self.close_stream(&connection);
        } else {
            self.connections[index as usize] = Some(connection);
        }
    }

    fn quic_event(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        event: Quic,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        match event {
            Quic::Connected => self.handshake_finished(now, connection),
            Quic::ConnectionLost { reason } => Err(Stop::Lost(reason)),
            Quic::Stream(StreamEvent::Opened { dir }) => self.accept_streams(now, connection, dir, host),
            Quic::Stream(StreamEvent::Readable { id }) => self.readable(now, connection, id, host),
            Quic::Stream(StreamEvent::Writable { id }) => {
                connection.sender.writable(id);
                Ok(())
            }
            Quic::Stream(StreamEvent::Stopped { id, error_code }) => {
                Ok(connection.sender.stopped(id, error_code.into_inner())?)
            }
            Quic::Stream(StreamEvent::Finished { id }) => {
                connection.sender.finished(id);
                Ok(())
            }
            Quic::Stream(StreamEvent::Available { .. }) => {
                connection.sender.streams_available();
                Ok(())
            }
            Quic::DatagramReceived => self.read_datagrams(now, connection, host),
            Quic::HandshakeDataReady | Quic::DatagramsUnblocked => Ok(()),
        }
    }
}
