//! The datagrams that wait in a UDP socket.

use std::collections::VecDeque;
use std::net::SocketAddr;

use bytes::Bytes;

/// The largest datagram that IPv4 carries.
pub(super) const DATAGRAM_BYTES_MAX: usize = 65_507;

#[derive(Default)]
pub(super) struct Datagrams {
    /// The only address from which a connected socket receives.
    pub(super) peer: Option<SocketAddr>,
    waiting: VecDeque<(SocketAddr, Bytes)>,
    bytes: usize,
}

impl Datagrams {
    /// Returns whether there was room.
    pub(super) fn push(&mut self, from: SocketAddr, data: Bytes, bytes_max: usize) -> bool {
        let has_room = self.bytes < bytes_max;
        if has_room {
            self.bytes += data.len() + OVERHEAD_BYTES;
            self.waiting.push_back((from, data));
        }
        has_room
    }

    pub(super) fn first(&self) -> Option<&(SocketAddr, Bytes)> {
        self.waiting.front()
    }

    pub(super) fn remove_first(&mut self) {
        if let Some((_, data)) = self.waiting.pop_front() {
            self.bytes -= data.len() + OVERHEAD_BYTES;
        }
    }
}

/// About what Linux counts for a datagram beside its data.
const OVERHEAD_BYTES: usize = 768;
