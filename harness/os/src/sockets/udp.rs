//! The datagrams that wait in a UDP socket.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;

use super::packet::Marks;
use super::stack::Sending;

/// The largest datagram for an address. The 16 bits of the length include the header of IPv4, but not that of IPv6.
pub(super) const fn datagram_bytes_max(to: IpAddr) -> usize {
    if to.is_ipv4() { 65_507 } else { 65_527 }
}

/// Whether it is the broadcast address of any network, or of the loopback range.
pub(crate) const fn is_broadcast(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if matches!(ip.octets(), [127 | 255, 255, 255, 255]))
}

#[derive(Clone)]
pub(super) struct Datagram {
    pub(super) from: SocketAddr,
    pub(super) to: IpAddr,
    pub(super) marks: Marks,
    pub(super) data: Bytes,
}

#[derive(Default)]
pub(super) struct Datagrams {
    /// The only address from which a connected socket receives.
    pub(super) peer: Option<SocketAddr>,
    waiting: VecDeque<Datagram>,
    /// What they count against the buffer.
    pub(super) bytes: usize,
    pub(super) is_read_shut: bool,
    pub(super) is_write_shut: bool,
    /// The start of a datagram, from calls with `MSG_MORE`.
    pub(super) begun: Option<(Vec<u8>, Sending)>,
}

impl Datagrams {
    /// Returns whether there was room. An empty socket takes any datagram.
    pub(super) fn push(&mut self, datagram: Datagram, bytes_max: usize) -> bool {
        let bytes = charged_bytes(datagram.data.len());
        let has_room = self.waiting.is_empty() || self.bytes + bytes <= bytes_max;
        if has_room {
            self.bytes += bytes;
            self.waiting.push_back(datagram);
        }
        has_room
    }

    pub(super) fn first(&self) -> Option<&Datagram> {
        self.waiting.front()
    }

    pub(super) fn remove_first(&mut self) {
        if let Some(Datagram { data, .. }) = self.waiting.pop_front() {
            self.bytes -= charged_bytes(data.len());
        }
    }
}

/// What Linux counts for a datagram of this length, as `SO_MEMINFO` shows it on the loopback interface of x86-64.
const fn charged_bytes(length: usize) -> usize {
    /// The kernel's record of a packet.
    const RECORD: usize = 256;
    /// What a block of memory holds beside the data.
    const HEADERS: usize = 379;
    const SMALLEST_BLOCK: usize = 576;
    /// The data of a larger datagram lies in pages of its own.
    const LARGEST_BLOCK: usize = 16 << 10;

    match length + HEADERS {
        ..=SMALLEST_BLOCK => RECORD + SMALLEST_BLOCK,
        LARGEST_BLOCK.. => RECORD + SMALLEST_BLOCK + length,
        block => RECORD + block.next_power_of_two(),
    }
}
