//! What travels between sockets.

use std::net::SocketAddr;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::NodeIndex;

/// A packet on its way. It names its hosts, because every host has the address 127.0.0.1.
#[derive(Debug, Clone)]
pub struct Packet {
    /// The sender's node.
    pub from_host: NodeIndex,
    /// The receiver's node.
    pub to_host: NodeIndex,
    /// The sender's address.
    pub from: SocketAddr,
    /// The receiver's address.
    pub to: SocketAddr,
    /// What it carries.
    pub body: Body,
}

/// What a packet carries.
#[derive(Debug, Clone)]
pub enum Body {
    /// A segment of a connection.
    Tcp(Segment),
    /// A datagram.
    Udp(Bytes, Marks),
    /// ICMP's answer to a datagram for a port that no socket has.
    PortUnreachable,
}

/// The fields of a datagram's header that its receiver can ask for. No router lies between two nodes, so none changes them.
#[derive(Debug, Clone, Copy)]
pub struct Marks {
    /// The time to live, or the hop limit.
    pub(crate) hops: u8,
    /// The type of service, or the traffic class.
    pub(crate) class: u8,
}

impl Default for Marks {
    /// As by `net.ipv4.ip_default_ttl`.
    fn default() -> Self {
        Self { hops: 64, class: 0 }
    }
}

#[derive(Debug, Clone, Default)]
pub struct Segment {
    pub header: TcpHeader,
    pub data: Bytes,
    /// When it was sent, and when the latest segment that its sender has got was sent (RFC 7323).
    pub(super) sent_ns: u64,
    pub(super) echoed_ns: u64,
    /// The number of a segment that its sender has got twice (RFC 2883).
    pub(super) duplicate: Option<u64>,
}

/// The fields of RFC 9293. Its numbers have 64 bits here, so they never wrap.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TcpHeader {
    /// The segment's place in its stream.
    pub sequence: u64,
    /// The next number that the sender expects.
    pub acknowledged: Option<u64>,
    /// How many bytes after that number it can take.
    pub window: usize,
    /// Whether it opens the connection.
    pub is_syn: bool,
    /// Whether it ends the stream.
    pub is_fin: bool,
    /// Whether it aborts the connection.
    pub is_reset: bool,
}

impl Packet {
    /// A packet in the opposite direction.
    pub(super) const fn reply(&self, body: Body) -> Self {
        Self { from_host: self.to_host, to_host: self.from_host, from: self.to, to: self.from, body }
    }
}

impl Segment {
    /// The number after this segment. A SYN and a FIN each take one.
    pub(super) fn end(&self) -> u64 {
        let flags = u64::from(self.header.is_syn) + u64::from(self.header.is_fin);
        self.header.sequence + self.data.len() as u64 + flags
    }

    /// The answer of a host that knows no connection for this segment.
    pub(super) fn reset(&self) -> Self {
        let sequence = self.header.acknowledged.unwrap_or(0);
        let header =
            TcpHeader { sequence, acknowledged: Some(self.end()), is_reset: true, ..TcpHeader::default() };
        Self { header, ..Self::default() }
    }
}

/// What every path carries that QUIC can use, so the fault `mtu` needs no discovery.
pub const SEGMENT_BYTES: usize = 1_200;
/// Each direction buffers so much at each end. Linux begins with half of that, and grows to megabytes.
pub(crate) const BUFFER_BYTES: usize = 256 << 10;
