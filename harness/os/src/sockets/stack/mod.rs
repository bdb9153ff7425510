//! The calls on a socket. Errors are those of Linux.
//!
//! `ports` decides which socket has which address, `datagrams` sends through UDP, `arrival` gives a packet to its socket, and
//! `listing` describes all of a host.

mod arrival;
mod datagrams;
mod listing;
mod ports;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use bytes::Bytes;
use regatta_types::random::Random;
use rustix::io::Errno;

pub(crate) use self::datagrams::Sending;
pub(crate) use self::listing::Listed;
pub(crate) use self::ports::Binding;
use super::hosts::Hosts;
use super::options::{Options, Protocol, SocketKind};
use super::packet::{Body, Marks, Packet};
use super::pollers::Readiness;
use super::remarks::{Remark, Remarks};
use super::tcp::{Connection, Figures, LinuxState, State};
use super::udp::{Datagram, Datagrams, is_broadcast};
use crate::NodeIndex;
use crate::threads::Key;

/// The sockets of all hosts. An IPv4 address never has the form of IPv6 here.
#[derive(Default)]
pub struct Stack {
    /// The time of the calls that follow.
    pub now_ns: u64,
    pub hosts: Hosts,
    pub remarks: Remarks,
    /// Decides which reads and writes of TCP are short. Without it, none is.
    pub chunks: Option<Random>,
    /// What the simulation has to do.
    pub output: Vec<Output>,
    /// The sockets whose event loops have to be told.
    pub(super) changed: Vec<SocketId>,
    /// The packets that an isolated host has sent to itself. They arrive before the call that has sent them returns.
    local: VecDeque<Packet>,
    sockets: BTreeMap<SocketId, Socket>,
    opened: u64,
    /// The sockets that have bound a port. Accepted ones have not.
    ports: BTreeMap<(NodeIndex, Protocol, u16), Vec<SocketId>>,
    /// The connections that are not closed, by host, own address and peer.
    connections: BTreeMap<(NodeIndex, SocketAddr, SocketAddr), SocketId>,
}

/// Numbers the sockets of a simulation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SocketId(u64);

impl SocketId {
    pub(crate) const fn key(self) -> Key {
        Key::Socket(self.0)
    }
}

/// What the stack asks of the simulation.
pub enum Output {
    /// Carry this packet to its receiver.
    Send(Packet),
    /// This packet has stayed within its host, and has arrived already.
    Arrived(Packet),
    /// Call `Sockets::wake` after the time that a thread needs to wake up.
    Wake(SocketId),
    /// Call `Stack::handle_timeout` at this time.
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
    /// What `bind` was given. In `local`, the port is chosen, and `connect` replaces a wildcard.
    requested: Option<SocketAddr>,
    local: Option<SocketAddr>,
    role: Role,
}

enum Role {
    /// TCP, before it listens or connects.
    Unused,
    Listener {
        backlog: usize,
        established: VecDeque<SocketId>,
        /// The handshakes with sockets of the same host. Linux completes those within `connect`, so they fill the backlog.
        opening: BTreeSet<SocketId>,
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
    /// When that host first lost its power after the connection was made.
    peer_crashed_ns: Option<u64>,
    /// Until it is accepted.
    listener: Option<SocketId>,
    /// The earliest timer that the simulation has for it.
    timer_ns: Option<u64>,
    /// Whether `connect` has yet to return the result of the handshake.
    is_connecting: bool,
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
        self.sockets
            .insert(SocketId(self.opened), Socket { kind, options, requested: None, local: None, role });
        Ok(SocketId(self.opened))
    }

    /// Only the sockets of a host that has crashed are missing.
    fn socket(&mut self, id: SocketId) -> Result<&mut Socket, Errno> {
        self.sockets.get_mut(&id).ok_or(Errno::NETDOWN)
    }

    pub(crate) fn kind(&mut self, id: SocketId) -> Result<SocketKind, Errno> {
        Ok(self.socket(id)?.kind)
    }

    pub(crate) fn options(&mut self, id: SocketId) -> Result<Options, Errno> {
        Ok(self.socket(id)?.options)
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

    pub(crate) fn peer_address(&mut self, id: SocketId) -> Result<SocketAddr, Errno> {
        match &self.socket(id)?.role {
            Role::Stream(stream) if stream.connection.state == State::Established => Ok(stream.peer),
            Role::Datagrams { datagrams, .. } => datagrams.peer.ok_or(Errno::NOTCONN),
            _ => Err(Errno::NOTCONN),
        }
    }

    pub(crate) fn listen(&mut self, id: SocketId, backlog: i32) -> Result<(), Errno> {
        if self.kind(id)?.protocol == Protocol::Udp {
            return Err(Errno::OPNOTSUPP);
        }
        self.bind_if_needed(id)?;
        self.check_listen(id)?;
        let wanted = usize::try_from(backlog).map_or(BACKLOG_MAX, |backlog| backlog.min(BACKLOG_MAX));
        match &mut self.socket(id)?.role {
            role @ Role::Unused => {
                *role =
                    Role::Listener { backlog: wanted, established: VecDeque::new(), opening: BTreeSet::new() }
            }
            Role::Listener { backlog, .. } => *backlog = wanted,
            Role::Stream(_) | Role::Datagrams { .. } => return Err(Errno::INVAL),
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

        let socket = self.sockets.get_mut(&id).ok_or(Errno::NETDOWN)?;
        socket.local = Some(from);
        if let Role::Datagrams { datagrams, .. } = &mut socket.role {
            datagrams.peer = Some(to);
            return Ok(());
        }
        let connection = Connection::open(self.now_ns, id.0, None).chunked(self.chunks.as_mut());
        let stream = Stream {
            connection,
            peer: to,
            peer_host: to_host,
            peer_crashed_ns: None,
            listener: None,
            timer_ns: None,
            is_connecting: true,
        };
        socket.role = Role::Stream(Box::new(stream));
        self.connections.insert((from_host, from, to), id);
        self.flush(id);
        Ok(())
    }

    /// As in Linux, the first `connect` after a handshake tells how that has ended. `None` if there is nothing to tell.
    pub(super) fn conclude_connect(&mut self, id: SocketId) -> Option<Result<(), Errno>> {
        let stream = self.stream(id).ok().filter(|stream| stream.is_connecting)?;
        Some(match stream.connection.state {
            State::SynSent => Err(Errno::ALREADY),
            State::Closed => {
                let error = stream.connection.error.take().unwrap_or(Errno::CONNABORTED);
                self.abort(id).and(Err(error))
            }
            State::SynReceived | State::Established => {
                stream.is_connecting = false;
                Ok(())
            }
        })
    }

    /// A UDP socket forgets its peer, and whatever was chosen for its own address.
    pub(crate) fn disconnect(&mut self, id: SocketId) -> Result<(), Errno> {
        let socket = self.socket(id)?;
        let Role::Datagrams { datagrams, .. } = &mut socket.role else { return Err(Errno::OPNOTSUPP) };
        datagrams.peer = None;
        self.restore_address(id)
    }

    /// A TCP socket resets what connections it has, and may then connect again.
    pub(crate) fn abort(&mut self, id: SocketId) -> Result<(), Errno> {
        self.change_stream(id, |stream, _| stream.connection.abort());
        if matches!(std::mem::replace(&mut self.socket(id)?.role, Role::Unused), Role::Listener { .. }) {
            self.reset_unaccepted(id);
        }
        self.restore_address(id)
    }

    /// Undoes what `connect` has chosen for the socket's own address.
    fn restore_address(&mut self, id: SocketId) -> Result<(), Errno> {
        let socket = self.socket(id)?;
        match socket.requested {
            Some(requested) if requested.port() != 0 => socket.local = Some(requested),
            _ => self.release_port(id),
        }
        Ok(())
    }

    /// Makes a packet from a socket to an address.
    fn address(&mut self, id: SocketId, mut to: SocketAddr, body: Body) -> Result<Packet, Errno> {
        let &mut Socket { kind: SocketKind { host, protocol, .. }, options, .. } = self.socket(id)?;
        if options.is_v6_only && to.is_ipv4() {
            return Err(Errno::NETUNREACH);
        }
        if protocol == Protocol::Udp && is_broadcast(to.ip()) && !options.may_broadcast {
            return Err(Errno::ACCESS);
        }

        if to.ip().is_unspecified() {
            to.set_ip(if to.is_ipv6() { Ipv6Addr::LOCALHOST.into() } else { Ipv4Addr::LOCALHOST.into() });
        }
        let is_bound_here = self.bound(host, protocol, to.port()).any(|(_, it)| it.receives_at(to.ip()));
        let route = self.hosts.route(host, protocol, to, is_bound_here);
        let to_host = route.inspect_err(|_| self.remarks.add(Remark::Unreachable, host, to))?;
        // A program's `getaddrinfo` connects a UDP socket to each address that it sorts, and sends nothing.
        let only_asks =
            protocol == Protocol::Udp && !matches!(body, Body::Udp(..)) && self.hosts.is_isolated(host);
        if self.hosts.is_local(to.ip()) && !is_bound_here && !only_asks {
            let remark = if to_host == host { Remark::Unbound(protocol) } else { Remark::ForeignLoopback };
            self.remarks.add(remark, host, to);
        }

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
    pub(crate) fn send(&mut self, id: SocketId, parts: &[&[u8]], how: Sending) -> Result<usize, Errno> {
        let now_ns = self.now_ns;
        let Socket { kind, role, .. } = self.sockets.get_mut(&id).ok_or(Errno::NETDOWN)?;
        match role {
            Role::Unused | Role::Listener { .. } => Err(Errno::PIPE),
            Role::Stream(stream) => {
                let written = stream.connection.write(now_ns, parts);
                if stream.connection.is_full() {
                    self.remarks.add(Remark::FullStream, kind.host, stream.peer);
                }
                self.flush(id);
                written
            }
            Role::Datagrams { .. } => self.send_datagram(id, parts, how),
        }
    }

    /// Returns up to `bytes_max` bytes of a stream, or a whole datagram with its sender.
    pub(crate) fn receive(
        &mut self,
        id: SocketId,
        bytes_max: usize,
        mode: ReceiveMode,
    ) -> Result<(Bytes, Option<SocketAddr>), Errno> {
        match &mut self.socket(id)?.role {
            Role::Unused | Role::Listener { .. } => Err(Errno::NOTCONN),
            Role::Stream(stream) => {
                let data = stream.connection.peek(bytes_max)?;
                if mode == ReceiveMode::Take {
                    self.consume(id, data.len())?;
                }
                Ok((data, None))
            }
            Role::Datagrams { datagrams, error } => {
                if let Some(error) = error.take() {
                    return Err(error);
                }
                let Datagram { from, data, .. } = datagrams.first().cloned().ok_or(Errno::AGAIN)?;
                if mode == ReceiveMode::Take {
                    datagrams.remove_first();
                }
                Ok((data, Some(from)))
            }
        }
    }

    /// The address to which the next datagram of a socket was sent, and its marks.
    pub(crate) fn next_header(&self, id: SocketId) -> Option<(IpAddr, Marks)> {
        let Role::Datagrams { datagrams, .. } = &self.sockets.get(&id)?.role else { return None };
        datagrams.first().map(|it| (it.to, it.marks))
    }

    /// Removes bytes of a stream that were peeked at.
    pub(crate) fn consume(&mut self, id: SocketId, bytes: usize) -> Result<(), Errno> {
        let now_ns = self.now_ns;
        self.stream(id)?.connection.consume(now_ns, bytes);
        self.flush(id);
        Ok(())
    }

    pub(crate) fn shut_down(&mut self, id: SocketId, reads: bool, writes: bool) -> Result<(), Errno> {
        let now_ns = self.now_ns;
        match &mut self.socket(id)?.role {
            Role::Stream(stream) => stream.connection.shut_down(now_ns, reads, writes)?,
            role @ Role::Listener { .. } if reads => {
                *role = Role::Unused;
                self.reset_unaccepted(id);
            }
            Role::Listener { .. } => {}
            Role::Unused => return Err(Errno::NOTCONN),
            // It takes effect even if it fails for want of a peer. Programs wake a blocked receiver that way.
            Role::Datagrams { datagrams, .. } => {
                datagrams.is_read_shut |= reads;
                datagrams.is_write_shut |= writes;
                self.changed.push(id);
                return self.peer_address(id).map(drop);
            }
        }
        self.changed.push(id);
        self.flush(id);
        Ok(())
    }

    /// The socket has left its event loop, as by `into_std`. Its owner may now expect calls that block until they are complete.
    pub(crate) fn end_chunks(&mut self, id: SocketId) {
        if let Some(Socket { role: Role::Stream(stream), .. }) = self.sockets.get_mut(&id) {
            stream.connection.end_chunks();
        }
    }

    /// What `FIONREAD` returns: the unread bytes of a stream, or the length of the next datagram.
    pub(crate) fn unread(&mut self, id: SocketId) -> Result<usize, Errno> {
        match &self.socket(id)?.role {
            Role::Unused => Ok(0),
            Role::Listener { .. } => Err(Errno::INVAL),
            Role::Stream(stream) => Ok(stream.connection.unread()),
            Role::Datagrams { datagrams, .. } => Ok(datagrams.first().map_or(0, |it| it.data.len())),
        }
    }

    /// What `SIOCOUTQ` returns: the bytes that were written and are not acknowledged.
    pub(crate) fn unacknowledged(&mut self, id: SocketId) -> usize {
        self.stream(id).map_or(0, |stream| stream.connection.unacknowledged())
    }

    pub(crate) fn linux_state(&mut self, id: SocketId) -> Result<LinuxState, Errno> {
        Ok(match &self.socket(id)?.role {
            Role::Listener { .. } => LinuxState::Listen,
            Role::Stream(stream) => stream.connection.linux_state(),
            Role::Unused | Role::Datagrams { .. } => LinuxState::Close,
        })
    }

    pub(super) fn figures(&mut self, id: SocketId) -> Figures {
        self.stream(id).map(|stream| stream.connection.figures()).unwrap_or_default()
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
                is_readable: datagrams.first().is_some() || datagrams.is_read_shut,
                is_writable: true,
                is_read_closed: datagrams.is_read_shut,
                is_closed: datagrams.is_read_shut && datagrams.is_write_shut,
                has_error: error.is_some(),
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
                self.reset_unaccepted(id);
            }
            Role::Unused | Role::Datagrams { .. } => self.remove(id),
        }
    }

    fn reset_unaccepted(&mut self, listener: SocketId) {
        let is_child =
            |socket: &Socket| matches!(&socket.role, Role::Stream(it) if it.listener == Some(listener));
        self.select(is_child).into_iter().for_each(|child| self.close(child));
    }

    /// The program of a host ends, and the kernel closes what it has left open.
    pub fn close_all(&mut self, host: NodeIndex) {
        self.select(|socket| socket.kind.host == host).into_iter().for_each(|id| self.close(id));
    }

    /// A host loses its power. It forgets its sockets and tells no peer.
    pub fn crash(&mut self, host: NodeIndex) {
        self.hosts.set_power(host, false);
        self.sockets.retain(|_, socket| socket.kind.host != host);
        self.ports.retain(|(of, ..), _| *of != host);
        self.connections.retain(|(of, ..), _| *of != host);
        for socket in self.sockets.values_mut() {
            if let Role::Stream(stream) = &mut socket.role
                && stream.peer_host == host
            {
                stream.peer_crashed_ns.get_or_insert(self.now_ns);
            }
        }
    }

    pub fn handle_timeout(&mut self, id: SocketId) {
        let now_ns = self.now_ns;
        self.change_stream(id, |stream, options| {
            stream.timer_ns.take_if(|timer_ns| *timer_ns <= now_ns);
            stream.connection.handle_timeout(now_ns, options);
        });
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

        let state = stream.connection.state;
        if let Some(listener) = stream.listener.filter(|_| was_opening && state != State::SynReceived) {
            if state == State::Closed {
                stream.connection.close(self.now_ns, true);
            }
            self.end_handshake(listener, id, state);
        }
        self.flush(id);
    }

    /// Passes on the segments and the timer of a connection, and forgets a connection that has ended.
    fn flush(&mut self, id: SocketId) {
        let Some(Socket { kind, options, local: Some(from), role: Role::Stream(stream), .. }) =
            self.sockets.get_mut(&id)
        else {
            return;
        };
        let Stream { connection, peer, peer_host, timer_ns, .. } = &mut **stream;
        let packets = connection.sent.drain(..).map(|segment| Packet {
            from_host: kind.host,
            to_host: *peer_host,
            from: *from,
            to: *peer,
            body: Body::Tcp(segment),
        });
        if self.hosts.stays_within(kind.host, *peer_host) {
            self.local.extend(packets);
        } else {
            self.output.extend(packets.map(Output::Send));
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

    fn emit(&mut self, packet: Packet) {
        if self.hosts.stays_within(packet.from_host, packet.to_host) {
            self.local.push_back(packet);
        } else {
            self.output.push(Output::Send(packet));
        }
    }

    fn remove(&mut self, id: SocketId) {
        self.release_port(id);
        self.sockets.remove(&id);
    }
}

/// The default of `net.core.somaxconn`.
const BACKLOG_MAX: usize = 4_096;
