//! Gives a packet that has arrived to its socket, or answers that there is none.

use regatta_types::random::Random;
use rustix::io::Errno;

use super::{Output, Role, Socket, SocketId, Stack, Stream};
use crate::sockets::options::Protocol;
use crate::sockets::packet::{Body, Packet, Segment};
use crate::sockets::remarks::Remark;
use crate::sockets::tcp::{Connection, State};
use crate::sockets::udp::Datagram;

impl Stack {
    pub fn handle_packet(&mut self, packet: &Packet) {
        match &packet.body {
            _ if !self.hosts.has_power(packet.to_host) => {}
            Body::Tcp(segment) => self.handle_segment(packet, segment),
            Body::Udp(..) | Body::PortUnreachable => self.handle_datagram(packet),
        }
    }

    /// Hands over the packets that stay within their hosts, and the answers to them.
    pub(in crate::sockets) fn deliver_local(&mut self) {
        while let Some(packet) = self.local.pop_front() {
            self.handle_packet(&packet);
            self.output.push(Output::Arrived(packet));
        }
    }

    fn handle_segment(&mut self, packet: &Packet, segment: &Segment) {
        let header = &segment.header;
        let is_first = header.is_syn && header.acknowledged.is_none();
        let now_ns = self.now_ns;

        if let Some(&id) = self.connections.get(&(packet.to_host, packet.to, packet.from)) {
            if self.stream(id).is_ok_and(|stream| stream.connection.owns(header)) {
                // The handshake stays open, and its SYN is repeated until the listener has room.
                if !header.is_reset && self.waits_for_backlog(id) {
                    return self.remarks.add(Remark::FullBacklog, packet.to_host, packet.to);
                }
                return self.change_stream(id, |it, _| it.connection.handle_segment(now_ns, segment.clone()));
            }
            // The peer has restarted, and uses the port of a connection that is half open.
            if is_first {
                self.change_stream(id, |stream, _| stream.connection.handle_reset());
            }
        }

        let listener = self.receiver(packet, Protocol::Tcp, |role| matches!(role, Role::Listener { .. }));
        match listener.filter(|_| is_first) {
            Some(listener) => self.answer_syn(listener, packet, segment),
            None if header.is_reset => {}
            None => {
                let is_for_other_host = is_first && packet.from_host != packet.to_host;
                if is_for_other_host && self.hosts.has_bound_only_loopback(packet.to_host, packet.to) {
                    self.remarks.add(Remark::OnlyLoopback, packet.to_host, packet.to);
                }
                self.emit(packet.reply(Body::Tcp(segment.reset())));
            }
        }
    }

    /// Whether this is a handshake whose listener has no room for another connection.
    fn waits_for_backlog(&self, id: SocketId) -> bool {
        let Role::Stream(stream) = &self.sockets[&id].role else { return false };
        let listener = stream.listener.filter(|_| stream.connection.state == State::SynReceived);
        let role = listener.and_then(|listener| Some(&self.sockets.get(&listener)?.role));
        matches!(role, Some(Role::Listener { backlog, established, .. }) if established.len() > *backlog)
    }

    fn answer_syn(&mut self, listener: SocketId, packet: &Packet, syn: &Segment) {
        let Some(Socket { kind, options, role, .. }) = self.sockets.get_mut(&listener) else { return };
        let Role::Listener { backlog, established, opening } = role else { return };
        // The peer repeats its SYN. Linux holds one more connection than the backlog says.
        if established.len() + opening.len() > *backlog {
            return self.remarks.add(Remark::FullBacklog, packet.to_host, packet.to);
        }

        self.opened += 1;
        let id = SocketId(self.opened);
        if packet.from_host == packet.to_host {
            opening.insert(id);
        }
        let stream = Stream {
            connection: Connection::open(self.now_ns, id.0, Some(syn)).chunked(self.chunks.as_mut()),
            peer: packet.from,
            peer_host: packet.from_host,
            peer_crashed_ns: None,
            listener: Some(listener),
            timer_ns: None,
            is_connecting: false,
        };
        let role = Role::Stream(Box::new(stream));
        let socket = Socket { kind: *kind, options: *options, requested: None, local: Some(packet.to), role };
        self.sockets.insert(id, socket);
        self.connections.insert((packet.to_host, packet.to, packet.from), id);
        self.flush(id);
    }

    /// A handshake of this listener has ended in this state.
    pub(super) fn end_handshake(&mut self, listener: SocketId, id: SocketId, state: State) {
        let Ok(Socket { role: Role::Listener { established, opening, .. }, .. }) = self.socket(listener)
        else {
            return;
        };
        opening.remove(&id);
        if state == State::Established {
            established.push_back(id);
            self.changed.push(listener);
        }
    }

    fn handle_datagram(&mut self, packet: &Packet) {
        let wants_it = |role: &Role| match role {
            Role::Datagrams { datagrams, .. } => datagrams.peer.is_none_or(|peer| peer == packet.from),
            _ => false,
        };
        let id = self.receiver(packet, Protocol::Udp, wants_it);
        let socket = id.and_then(|id| self.sockets.get_mut(&id));
        let bytes_max = socket.as_ref().map_or(0, |socket| socket.options.datagram_buffer_bytes);

        match (&packet.body, socket.map(|socket| &mut socket.role)) {
            (Body::Udp(data, marks), Some(Role::Datagrams { datagrams, .. })) => {
                let datagram =
                    Datagram { from: packet.from, to: packet.to.ip(), marks: *marks, data: data.clone() };
                if !datagrams.push(datagram, bytes_max) {
                    self.output.push(Output::Overflow(packet.to));
                    self.remarks.add(Remark::Overflow, packet.to_host, packet.to);
                }
            }
            (Body::Udp(..), _) => self.emit(packet.reply(Body::PortUnreachable)),
            // Only a connected socket learns of it.
            (_, Some(Role::Datagrams { datagrams, error })) if datagrams.peer.is_some() => {
                *error = Some(Errno::CONNREFUSED);
            }
            _ => return,
        }
        self.changed.extend(id);
    }

    /// The bound socket that gets a packet. A connected socket comes first, and then one with the exact address.
    fn receiver(
        &self,
        packet: &Packet,
        protocol: Protocol,
        wants: impl Fn(&Role) -> bool,
    ) -> Option<SocketId> {
        let willing = || {
            let bound = self.bound(packet.to_host, protocol, packet.to.port());
            bound.filter(|(_, socket)| socket.receives_at(packet.to.ip()) && wants(&socket.role))
        };
        let rank = |socket: &Socket| {
            let is_connected =
                matches!(&socket.role, Role::Datagrams { datagrams, .. } if datagrams.peer.is_some());
            (is_connected, socket.local == Some(packet.to))
        };
        let (id, best) = willing().max_by_key(|(_, socket)| rank(socket))?;
        if !best.options.reuses_port {
            return Some(id);
        }

        // The sockets that share a port divide the senders among themselves.
        let sharing = || willing().filter(|(_, socket)| rank(socket) == rank(best));
        let sender = ((packet.from_host as u64) << u16::BITS) | u64::from(packet.from.port());
        let chosen = Random::new(sender).below(sharing().count() as u64);
        sharing().nth(chosen as usize).map(|(id, _)| id)
    }
}
