//! The calls on a socket, and the arrival of a packet. Errors are those of Linux.

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use bytes::Bytes;
use rustix::io::Errno;

use super::hosts::Hosts;
use super::options::{Options, Protocol, SocketKind};
use super::packet::{Body, Packet, Segment};
use super::pollers::Readiness;
use super::tcp::{Connection, State};
use super::udp::{DATAGRAM_BYTES_MAX, Datagrams};
use crate::fault::network::NodeIndex;

/// The sockets of all hosts. An IPv4 address never has the form of IPv6 here.
#[derive(Default)]
pub(crate) struct Stack {
    /// The time of the calls that follow.
    pub(crate) now_ns: u64,
    pub(crate) hosts: Hosts,
    /// What the simulation has to do.
    pub(crate) output: Vec<Output>,
    /// The sockets whose event loops have to be told.
    pub(super) changed: Vec<SocketId>,
    sockets: BTreeMap<SocketId, Socket>,
    opened: u64,
    /// The sockets that have bound a port. Accepted ones have not.
    ports: BTreeMap<(NodeIndex, Protocol, u16), Vec<SocketId>>,
    /// The connections that are not closed, by host, own address and peer.
    connections: BTreeMap<(NodeIndex, SocketAddr, SocketAddr), SocketId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SocketId(u64);

pub(crate) enum Output {
    Send(Packet),
    /// Call [`Stack::handle_timeout`] at this time.
    Timer(u64, SocketId),
    /// A host has dropped a datagram, because the buffer of the socket at this address is full.
    Overflow(SocketAddr),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReceiveMode {
    Take,
    Peek,
}

struct Socket {
    kind: SocketKind,
    options: Options,
    local: Option<SocketAddr>,
    role: Role,
}

enum Role {
    /// TCP, before it listens or connects.
    Unused,
    Listener {
        backlog: usize,
        established: VecDeque<SocketId>,
    },
    Stream(Box<Stream>),
    Datagrams {
        datagrams: Datagrams,
        error: Option<Errno>,
    },
}

struct Stream {
    connection: Connection,
    peer: SocketAddr,
    peer_host: NodeIndex,
    /// Until it is accepted.
    listener: Option<SocketId>,
    /// The earliest timer that the simulation has for it.
    timer_ns: Option<u64>,
}

impl Stack {
    pub(crate) fn open(&mut self, kind: SocketKind, options: Options) -> Result<SocketId, Errno> {
        if !self.hosts.has_power(kind.host) {
            return Err(Errno::NETDOWN);
        }
        let role = match kind.protocol {
            Protocol::Tcp => Role::Unused,
            Protocol::Udp => Role::Datagrams { datagrams: Datagrams::default(), error: None },
        };
        self.opened += 1;
        self.sockets.insert(SocketId(self.opened), Socket { kind, options, local: None, role });
        Ok(SocketId(self.opened))
    }

    /// Only the sockets of a host that has crashed are missing.
    fn socket(&mut self, id: SocketId) -> Result<&mut Socket, Errno> {
        self.sockets.get_mut(&id).ok_or(Errno::NETDOWN)
    }

    pub(crate) fn kind(&mut self, id: SocketId) -> Result<SocketKind, Errno> {
        Ok(self.socket(id)?.kind)
    }

    pub(crate) fn change_options<T>(
        &mut self,
        id: SocketId,
        change: impl FnOnce(&mut Options) -> T,
    ) -> Result<T, Errno> {
        let result = change(&mut self.socket(id)?.options);
        self.flush(id);
        Ok(result)
    }

    /// Why such a socket could not bind this address now.
    pub(crate) fn check_bind(
        &self,
        kind: SocketKind,
        options: &Options,
        address: SocketAddr,
    ) -> Result<(), Errno> {
        if !self.hosts.can_bind(kind.host, address.ip()) {
            return Err(Errno::ADDRNOTAVAIL);
        }
        let is_in_the_way = |other: &Socket| {
            let overlaps = other.receives_at(address.ip())
                || other.local.is_some_and(|local| covers(address.ip(), options, local.ip()));
            let shares_address = options.reuses_address
                && other.options.reuses_address
                && !matches!(other.role, Role::Listener { .. });
            overlaps && !shares_address && !(options.reuses_port && other.options.reuses_port)
        };
        let mut others = self.bound(kind.host, kind.protocol, address.port());
        if others.any(|(_, other)| is_in_the_way(other)) { Err(Errno::ADDRINUSE) } else { Ok(()) }
    }

    pub(crate) fn choose_port(&mut self, kind: SocketKind) -> Result<u16, Errno> {
        self.hosts.choose_port(|port| !self.ports.contains_key(&(kind.host, kind.protocol, port)))
    }

    pub(crate) fn bind(&mut self, id: SocketId, mut address: SocketAddr) -> Result<(), Errno> {
        let &mut Socket { kind, options, local, .. } = self.socket(id)?;
        if local.is_some() {
            return Err(Errno::INVAL);
        }
        self.check_bind(kind, &options, address)?;
        if address.port() == 0 {
            address.set_port(self.choose_port(kind)?);
        }

        self.socket(id)?.local = Some(address);
        self.ports.entry((kind.host, kind.protocol, address.port())).or_default().push(id);
        self.hosts.has_bound(kind.host, kind.protocol, address);
        Ok(())
    }

    /// The address of a socket, which gets any port if it has none.
    fn bind_if_needed(&mut self, id: SocketId) -> Result<SocketAddr, Errno> {
        if self.socket(id)?.local.is_none() {
            let any = self.local_address(id)?;
            self.bind(id, any)?;
        }
        self.local_address(id)
    }

    pub(crate) fn local_address(&mut self, id: SocketId) -> Result<SocketAddr, Errno> {
        let socket = self.socket(id)?;
        let any: IpAddr =
            if socket.kind.is_v6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
        Ok(socket.local.unwrap_or(SocketAddr::new(any, 0)))
    }

    pub(crate) fn peer_address(&mut self, id: SocketId) -> Result<SocketAddr, Errno> {
        match &self.socket(id)?.role {
            Role::Stream(stream) if stream.connection.state == State::Established => Ok(stream.peer),
            Role::Datagrams { datagrams, .. } => datagrams.peer.ok_or(Errno::NOTCONN),
            _ => Err(Errno::NOTCONN),
        }
    }

    pub(crate) fn listen(&mut self, id: SocketId, backlog: i32) -> Result<(), Errno> {
        self.bind_if_needed(id)?;
        let wanted = usize::try_from(backlog).map_or(BACKLOG_MAX, |backlog| backlog.min(BACKLOG_MAX));
        match &mut self.socket(id)?.role {
            role @ Role::Unused => *role = Role::Listener { backlog: wanted, established: VecDeque::new() },
            Role::Listener { backlog, .. } => *backlog = wanted,
            Role::Stream(_) => return Err(Errno::INVAL),
            Role::Datagrams { .. } => return Err(Errno::OPNOTSUPP),
        }
        Ok(())
    }

    /// Returns the socket of the oldest connection, and its peer.
    pub(crate) fn accept(&mut self, id: SocketId) -> Result<(SocketId, SocketAddr), Errno> {
        let Role::Listener { established, .. } = &mut self.socket(id)?.role else { return Err(Errno::INVAL) };
        let accepted = established.pop_front().ok_or(Errno::AGAIN)?;
        let stream = self.stream(accepted)?;
        stream.listener = None;
        Ok((accepted, stream.peer))
    }

    /// Begins a connection, or sets the peer of a UDP socket.
    pub(crate) fn connect(&mut self, id: SocketId, peer: SocketAddr) -> Result<(), Errno> {
        if matches!(self.socket(id)?.role, Role::Listener { .. } | Role::Stream(_)) {
            return Err(Errno::ISCONN);
        }
        let Packet { from_host, to_host, from, to, .. } = self.address(id, peer, Body::PortUnreachable)?;

        let now_ns = self.now_ns;
        let socket = self.socket(id)?;
        socket.local = Some(from);
        if let Role::Datagrams { datagrams, .. } = &mut socket.role {
            datagrams.peer = Some(to);
            return Ok(());
        }
        let connection = Connection::open(now_ns, id.0, None);
        let stream = Stream { connection, peer: to, peer_host: to_host, listener: None, timer_ns: None };
        socket.role = Role::Stream(Box::new(stream));
        self.connections.insert((from_host, from, to), id);
        self.flush(id);
        Ok(())
    }

    /// Makes a packet from a socket to an address.
    fn address(&mut self, id: SocketId, mut to: SocketAddr, body: Body) -> Result<Packet, Errno> {
        let SocketKind { host, protocol, .. } = self.kind(id)?;
        if to.ip().is_unspecified() {
            to.set_ip(if to.is_ipv6() { Ipv6Addr::LOCALHOST.into() } else { Ipv4Addr::LOCALHOST.into() });
        }
        let is_bound_here = self.bound(host, protocol, to.port()).any(|(_, it)| it.receives_at(to.ip()));
        let to_host = self.hosts.route(host, protocol, to, is_bound_here)?;

        let mut from = self.bind_if_needed(id)?;
        if from.ip().is_unspecified() {
            from.set_ip(self.hosts.source(host, to.ip()));
            // An answer to a datagram finds its way by this address alone.
            if protocol == Protocol::Udp && host != to_host {
                self.hosts.has_bound(host, protocol, from);
            }
        }
        Ok(Packet { from_host: host, to_host, from, to, body })
    }

    /// Writes to a stream, or sends the parts as one datagram.
    pub(crate) fn send(
        &mut self,
        id: SocketId,
        parts: &[&[u8]],
        to: Option<SocketAddr>,
    ) -> Result<usize, Errno> {
        let now_ns = self.now_ns;
        match &mut self.socket(id)?.role {
            Role::Unused | Role::Listener { .. } => Err(Errno::PIPE),
            Role::Stream(stream) => {
                let written = stream.connection.write(now_ns, parts);
                self.flush(id);
                written
            }
            Role::Datagrams { datagrams, error } => {
                let to = to.or(datagrams.peer).ok_or(Errno::DESTADDRREQ)?;
                let data = parts.concat();
                let bytes = data.len();
                if bytes > DATAGRAM_BYTES_MAX {
                    return Err(Errno::MSGSIZE);
                }
                if let Some(error) = error.take() {
                    return Err(error);
                }
                let packet = self.address(id, to, Body::Udp(data.into()))?;
                self.output.push(Output::Send(packet));
                Ok(bytes)
            }
        }
    }

    /// Returns up to `bytes_max` bytes of a stream, or a whole datagram with its sender.
    pub(crate) fn receive(
        &mut self,
        id: SocketId,
        bytes_max: usize,
        mode: ReceiveMode,
    ) -> Result<(Bytes, Option<SocketAddr>), Errno> {
        let now_ns = self.now_ns;
        match &mut self.socket(id)?.role {
            Role::Unused | Role::Listener { .. } => Err(Errno::NOTCONN),
            Role::Stream(stream) => {
                let data = stream.connection.peek(bytes_max)?;
                if mode == ReceiveMode::Take {
                    stream.connection.consume(now_ns, data.len());
                    self.flush(id);
                }
                Ok((data, None))
            }
            Role::Datagrams { datagrams, error } => {
                if let Some(error) = error.take() {
                    return Err(error);
                }
                let (from, data) = datagrams.first().cloned().ok_or(Errno::AGAIN)?;
                if mode == ReceiveMode::Take {
                    datagrams.remove_first();
                }
                Ok((data, Some(from)))
            }
        }
    }

    pub(crate) fn shut_down(&mut self, id: SocketId, reads: bool, writes: bool) -> Result<(), Errno> {
        let now_ns = self.now_ns;
        self.stream(id)?.connection.shut_down(now_ns, reads, writes)?;
        self.changed.push(id);
        self.flush(id);
        Ok(())
    }

    /// What `SO_ERROR` returns.
    pub(crate) fn take_error(&mut self, id: SocketId) -> Result<Option<Errno>, Errno> {
        Ok(match &mut self.socket(id)?.role {
            Role::Stream(stream) => stream.connection.error.take(),
            Role::Datagrams { error, .. } => error.take(),
            Role::Unused | Role::Listener { .. } => None,
        })
    }

    pub(crate) fn readiness(&self, id: SocketId) -> Readiness {
        let none = Readiness::default();
        match self.sockets.get(&id).map(|socket| &socket.role) {
            None | Some(Role::Unused) => Readiness { is_writable: true, is_closed: true, ..none },
            Some(Role::Listener { established, .. }) => {
                Readiness { is_readable: !established.is_empty(), ..none }
            }
            Some(Role::Stream(stream)) => stream.connection.readiness(),
            Some(Role::Datagrams { datagrams, error }) => Readiness {
                is_readable: datagrams.first().is_some(),
                is_writable: true,
                has_error: error.is_some(),
                ..none
            },
        }
    }

    /// The program closes a socket. A connection stays until it has sent what was written.
    pub(crate) fn close(&mut self, id: SocketId) {
        let now_ns = self.now_ns;
        let Ok(socket) = self.socket(id) else { return };
        match &mut socket.role {
            Role::Stream(stream) => {
                stream.connection.close(now_ns, socket.options.resets_on_close || stream.listener.is_some());
                self.flush(id);
            }
            Role::Listener { .. } => {
                self.remove(id);
                let is_child =
                    |socket: &Socket| matches!(&socket.role, Role::Stream(it) if it.listener == Some(id));
                self.select(is_child).into_iter().for_each(|child| self.close(child));
            }
            Role::Unused | Role::Datagrams { .. } => self.remove(id),
        }
    }

    /// The program of a host ends, and the kernel closes what it has left open.
    pub(crate) fn close_all(&mut self, host: NodeIndex) {
        self.select(|socket| socket.kind.host == host).into_iter().for_each(|id| self.close(id));
    }

    /// A host loses its power. It forgets its sockets and tells no peer.
    pub(crate) fn crash(&mut self, host: NodeIndex) {
        self.hosts.set_power(host, false);
        self.sockets.retain(|_, socket| socket.kind.host != host);
        self.ports.retain(|(of, ..), _| *of != host);
        self.connections.retain(|(of, ..), _| *of != host);
    }

    pub(crate) fn handle_timeout(&mut self, id: SocketId) {
        let now_ns = self.now_ns;
        self.change_stream(id, |stream, options| {
            stream.timer_ns.take_if(|timer_ns| *timer_ns <= now_ns);
            stream.connection.handle_timeout(now_ns, options);
        });
    }

    pub(crate) fn handle_packet(&mut self, packet: &Packet) {
        match &packet.body {
            _ if !self.hosts.has_power(packet.to_host) => {}
            Body::Tcp(segment) => self.handle_segment(packet, segment),
            Body::Udp(_) | Body::PortUnreachable => self.handle_datagram(packet),
        }
    }

    fn handle_segment(&mut self, packet: &Packet, segment: &Segment) {
        let header = &segment.header;
        let is_first = header.is_syn && header.acknowledged.is_none();
        let now_ns = self.now_ns;

        if let Some(&id) = self.connections.get(&(packet.to_host, packet.to, packet.from)) {
            if self.stream(id).is_ok_and(|stream| stream.connection.owns(header)) {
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
            None => self.output.push(Output::Send(packet.reply(Body::Tcp(segment.reset())))),
        }
    }

    fn answer_syn(&mut self, listener: SocketId, packet: &Packet, syn: &Segment) {
        let Socket { kind, options, role, .. } = &self.sockets[&listener];
        // The peer repeats its SYN. Linux holds one more connection than the backlog says.
        if matches!(role, Role::Listener { backlog, established } if established.len() > *backlog) {
            return;
        }

        self.opened += 1;
        let id = SocketId(self.opened);
        let stream = Stream {
            connection: Connection::open(self.now_ns, id.0, Some(syn)),
            peer: packet.from,
            peer_host: packet.from_host,
            listener: Some(listener),
            timer_ns: None,
        };
        let role = Role::Stream(Box::new(stream));
        self.sockets.insert(id, Socket { kind: *kind, options: *options, local: Some(packet.to), role });
        self.connections.insert((packet.to_host, packet.to, packet.from), id);
        self.flush(id);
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
            (Body::Udp(data), Some(Role::Datagrams { datagrams, .. })) => {
                if !datagrams.push(packet.from, data.clone(), bytes_max) {
                    self.output.push(Output::Overflow(packet.to));
                }
            }
            (Body::Udp(_), _) => self.output.push(Output::Send(packet.reply(Body::PortUnreachable))),
            // Only a connected socket learns of it.
            (_, Some(Role::Datagrams { datagrams, error })) if datagrams.peer.is_some() => {
                *error = Some(Errno::CONNREFUSED);
            }
            _ => return,
        }
        self.changed.extend(id);
    }

    /// The bound socket that gets a packet. One with the exact address comes before one with any address.
    fn receiver(
        &self,
        packet: &Packet,
        protocol: Protocol,
        wants: impl Fn(&Role) -> bool,
    ) -> Option<SocketId> {
        let bound = self.bound(packet.to_host, protocol, packet.to.port());
        let willing = bound.filter(|(_, socket)| socket.receives_at(packet.to.ip()) && wants(&socket.role));
        willing.max_by_key(|(_, socket)| socket.local == Some(packet.to)).map(|(id, _)| id)
    }

    fn bound(
        &self,
        host: NodeIndex,
        protocol: Protocol,
        port: u16,
    ) -> impl Iterator<Item = (SocketId, &Socket)> {
        self.ports.get(&(host, protocol, port)).into_iter().flatten().map(|id| (*id, &self.sockets[id]))
    }

    fn select(&self, is_wanted: impl Fn(&Socket) -> bool) -> Vec<SocketId> {
        self.sockets.iter().filter(|(_, socket)| is_wanted(socket)).map(|(id, _)| *id).collect()
    }

    fn stream(&mut self, id: SocketId) -> Result<&mut Stream, Errno> {
        match &mut self.socket(id)?.role {
            Role::Stream(stream) => Ok(stream),
            _ => Err(Errno::NOTCONN),
        }
    }

    /// Lets something happen to a connection that its program has not asked for, and tells the program.
    fn change_stream(&mut self, id: SocketId, change: impl FnOnce(&mut Stream, &Options)) {
        let Some(Socket { options, role: Role::Stream(stream), .. }) = self.sockets.get_mut(&id) else {
            return;
        };
        // tokio takes a short read for an empty buffer, so each arrival is an event.
        let visible = |connection: &Connection| (connection.readiness(), connection.unread());
        let before = visible(&stream.connection);
        let was_opening = stream.connection.state == State::SynReceived;
        change(stream, options);
        if visible(&stream.connection) != before {
            self.changed.push(id);
        }

        match (stream.listener.filter(|_| was_opening), stream.connection.state) {
            (Some(_), State::Closed) => stream.connection.close(self.now_ns, true),
            (Some(listener), State::Established) => {
                if let Ok(Socket { role: Role::Listener { established, .. }, .. }) = self.socket(listener) {
                    established.push_back(id);
                }
                self.changed.push(listener);
            }
            _ => {}
        }
        self.flush(id);
    }

    /// Passes on the segments and the timer of a connection, and forgets a connection that has ended.
    fn flush(&mut self, id: SocketId) {
        let Some(Socket { kind, options, local: Some(from), role: Role::Stream(stream) }) =
            self.sockets.get_mut(&id)
        else {
            return;
        };
        let Stream { connection, peer, peer_host, timer_ns, .. } = &mut **stream;
        for segment in connection.sent.drain(..) {
            let body = Body::Tcp(segment);
            let packet = Packet { from_host: kind.host, to_host: *peer_host, from: *from, to: *peer, body };
            self.output.push(Output::Send(packet));
        }

        // A timer that comes too early only sets the next one, so none is ever cancelled.
        if let Some(due_ns) = connection.poll_timeout(options)
            && timer_ns.is_none_or(|timer_ns| due_ns < timer_ns)
        {
            *timer_ns = Some(due_ns);
            self.output.push(Output::Timer(due_ns, id));
        }

        let key = (kind.host, *from, *peer);
        if connection.state == State::Closed && self.connections.get(&key) == Some(&id) {
            self.connections.remove(&key);
        }
        if connection.is_finished() {
            self.remove(id);
        }
    }

    fn remove(&mut self, id: SocketId) {
        let Some(Socket { kind, local: Some(local), .. }) = self.sockets.remove(&id) else { return };
        let key = (kind.host, kind.protocol, local.port());
        let Some(bound) = self.ports.get_mut(&key) else { return };
        bound.retain(|other| *other != id);
        if bound.is_empty() {
            self.ports.remove(&key);
        }
    }
}

impl Socket {
    fn receives_at(&self, ip: IpAddr) -> bool {
        self.local.is_some_and(|local| covers(local.ip(), &self.options, ip))
    }
}

/// Whether a socket that is bound to the first address receives what goes to the second one.
fn covers(bound: IpAddr, options: &Options, ip: IpAddr) -> bool {
    match bound {
        _ if !bound.is_unspecified() => bound == ip,
        IpAddr::V4(_) => ip.is_ipv4(),
        IpAddr::V6(_) => ip.is_ipv6() || !options.is_v6_only,
    }
}

/// The default of `net.core.somaxconn`.
const BACKLOG_MAX: usize = 4_096;
