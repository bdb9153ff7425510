//! The sockets of the virtual network, and what becomes of each datagram.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::task::Waker;
use std::time::Duration;

use bytes::BytesMut;
use litemap::LiteMap;
use regatta::net::{EcnCodepoint, Received, Route, StreamEvent, Transmit};
use regatta_os::NodeIndex;
use regatta_os::sockets::Subnet;

use super::streams::StreamTable;
use crate::fault::capture::Capture;
use crate::fault::emulator::{NetworkEmulator, PacketFate};
use crate::fault::network::OWN;
use crate::history::Digest;
use crate::load::SocketCounts;

/// The latency without any rule: about that of loopback with a wake-up.
pub(super) const LATENCY_NS: u64 = 50_000;
/// The largest datagram: an Ethernet frame without its headers.
pub(super) const DATAGRAM_BYTES_MAX: usize = 1_472;
/// Bytes that a socket buffers.
const SOCKET_BYTES_MAX: usize = 4 << 20;
/// Datagrams that one read returns.
const BATCH: usize = 32;
/// The port before the first one of a host.
const PORT_BEFORE_FIRST: u16 = 4_000;

/// A datagram on its way.
pub(crate) struct InFlight {
    from: SocketAddr,
    to: SocketAddr,
    ecn: Option<EcnCodepoint>,
    data: BytesMut,
}

/// A socket.
pub(crate) type SocketId = u64;

/// All sockets, and the rules between them.
pub(crate) struct Network {
    pub(crate) emulator: NetworkEmulator,
    pub(crate) capture: Option<Capture>,
    pub(crate) subnet: Subnet,
    /// Over every datagram: time, sender, receiver, size, content and fate.
    pub(crate) digest: Digest,
    /// Whether a socket of a service or a program has sent a packet to another host.
    pub(crate) has_left_a_host: bool,
    pub(super) sockets: LiteMap<SocketId, SocketState>,
    pub(super) by_address: LiteMap<SocketAddr, SocketId>,
    next_socket: SocketId,
    /// The last port of each host.
    ports: LiteMap<NodeIndex, u16>,
    pub(super) tcp: StreamTable,
}

pub(super) struct SocketState {
    pub(super) addr: SocketAddr,
    pub(super) node: NodeIndex,
    pub(super) received: VecDeque<Received>,
    received_bytes: usize,
    pub(super) counts: SocketCounts,
    pub(super) waker: Option<Waker>,
    /// Whether it accepts TCP.
    pub(super) listens: bool,
    pub(super) stream_events: VecDeque<(Route, StreamEvent)>,
}

impl SocketState {
    pub(super) fn push(&mut self, datagram: Received) {
        self.received_bytes += datagram.data.len();
        self.received.push_back(datagram);
    }
}

impl Network {
    pub(crate) fn new(emulator: NetworkEmulator, capture: Option<Capture>) -> Self {
        Self {
            emulator,
            capture,
            subnet: Subnet::default(),
            digest: Digest::default(),
            has_left_a_host: false,
            sockets: LiteMap::new(),
            by_address: LiteMap::new(),
            next_socket: 0,
            ports: LiteMap::new(),
            tcp: StreamTable::default(),
        }
    }

    /// A new address of a node's host.
    fn fresh_address(&mut self, node: NodeIndex) -> SocketAddr {
        let port = self.ports.entry(node).or_insert(PORT_BEFORE_FIRST);
        *port += 1;
        SocketAddr::from((self.subnet.address_of(node), *port))
    }

    /// Opens a socket on a node's host, at its last address if that is free.
    pub(crate) fn open(&mut self, node: NodeIndex, last: Option<SocketAddr>) -> SocketId {
        let free = last.filter(|addr| !self.by_address.contains_key(addr));
        let addr = free.unwrap_or_else(|| self.fresh_address(node));
        let id = self.next_socket;
        self.next_socket += 1;
        self.by_address.insert(addr, id);
        let socket = SocketState {
            addr,
            node,
            received: VecDeque::new(),
            received_bytes: 0,
            counts: SocketCounts::default(),
            waker: None,
            listens: false,
            stream_events: VecDeque::new(),
        };
        self.sockets.insert(id, socket);
        id
    }

    /// Gives a socket another address. Datagrams to the old one are lost.
    pub(crate) fn rebind(&mut self, id: SocketId) -> io::Result<SocketAddr> {
        let node = self.socket(id)?.node;
        let addr = self.fresh_address(node);
        let before = std::mem::replace(&mut self.socket(id)?.addr, addr);
        self.by_address.remove(&before);
        self.by_address.insert(addr, id);
        Ok(addr)
    }

    /// Closes a socket: nothing leaves or reaches it any more.
    pub(crate) fn close(&mut self, id: SocketId) {
        if let Some(socket) = self.sockets.remove(&id) {
            self.by_address.remove(&socket.addr);
        }
    }

    pub(crate) fn open_sockets(&self) -> usize {
        self.sockets.len()
    }

    fn socket(&mut self, id: SocketId) -> io::Result<&mut SocketState> {
        self.sockets.get_mut(&id).ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    pub(crate) fn address(&mut self, id: SocketId) -> io::Result<SocketAddr> {
        Ok(self.socket(id)?.addr)
    }

    /// What went through a socket, in both directions.
    pub(crate) fn counts(&self, id: SocketId) -> Option<SocketCounts> {
        self.sockets.get(&id).map(|socket| socket.counts)
    }

    /// Takes received datagrams. If there are none, returns `false` and wakes `waker` when one arrives.
    pub(crate) fn receive(
        &mut self,
        id: SocketId,
        received: &mut VecDeque<Received>,
        waker: Option<&Waker>,
    ) -> bool {
        let Ok(socket) = self.socket(id) else { return false };
        if socket.received.is_empty() {
            if let Some(waker) = waker {
                socket.waker.get_or_insert_with(|| waker.clone()).clone_from(waker);
            }
            return false;
        }

        let batch = socket.received.len().min(BATCH);
        for datagram in socket.received.drain(..batch) {
            socket.received_bytes -= datagram.data.len();
            socket.counts.bytes += datagram.data.len() as u64;
            received.push_back(datagram);
        }
        socket.counts.calls += 1;
        true
    }

    /// Sends datagrams, and calls `arrives` with each one that arrives and its time.
    pub(crate) fn send(
        &mut self,
        now_ns: u64,
        id: SocketId,
        transmit: &Transmit<'_>,
        mut arrives: impl FnMut(u64, InFlight),
    ) {
        // A socket that was closed under its node drops everything.
        let Ok(socket) = self.socket(id) else { return };
        socket.counts.calls += 1;
        socket.counts.bytes += transmit.contents.len() as u64;
        let (from, node) = (socket.addr, socket.node);
        let size = transmit.segment_size.unwrap_or(transmit.contents.len()).max(1);
        for data in transmit.contents.chunks(size) {
            for copy in self.judge(now_ns, from, node, transmit.destination, data).copies() {
                let late_ns = u64::try_from(copy.late.as_nanos()).unwrap_or(u64::MAX);
                let at_ns = now_ns.saturating_add(LATENCY_NS).saturating_add(late_ns);
                self.digest.mix(at_ns);
                let (to, ecn) = (transmit.destination, transmit.ecn);
                arrives(at_ns, InFlight { from, to, ecn, data: copy.data(data) });
            }
        }
    }

    /// Decides what becomes of a datagram, and records it.
    fn judge(
        &mut self,
        now_ns: u64,
        from: SocketAddr,
        node: NodeIndex,
        to: SocketAddr,
        data: &[u8],
    ) -> PacketFate {
        let target = self.emulator.node_at(to).or_else(|| {
            let id = self.by_address.get(&to)?;
            Some(self.sockets.get(id)?.node)
        });
        let fate = match target {
            _ if data.len() > DATAGRAM_BYTES_MAX => PacketFate::Dropped(OWN),
            Some(target) => self.emulator.judge(Duration::from_nanos(now_ns), node, target, data),
            None => PacketFate::Pass,
        };
        let target = target.map_or(u64::MAX, |target| target as u64);
        for word in [now_ns, node as u64, target, data.len() as u64, u64::from(crc32fast::hash(data))] {
            self.digest.mix(word);
        }
        let dropped = fate.dropped_by();
        if let Some(capture) = &mut self.capture {
            capture.keep(now_ns, from, to, data, dropped);
        }
        if let Some(key) = dropped {
            self.digest.mix(u64::from(key));
        }
        fate
    }

    /// A datagram arrives. Returns the task that waits for it.
    pub(crate) fn arrive(&mut self, now_ns: u64, datagram: InFlight) -> Option<Waker> {
        let InFlight { from, to, ecn, data } = datagram;
        let id = self.by_address.get(&to)?;
        let socket = self.sockets.get_mut(id)?;
        if socket.received_bytes + data.len() > SOCKET_BYTES_MAX {
            return None;
        }
        self.digest.mix(now_ns);
        self.digest.mix(data.len() as u64);
        socket.push(Received { from, to: Some(to.ip()), ecn, data });
        socket.waker.take()
    }
}
