//! The ways by which signals leave: lanes, streams of large bodies, unordered streams and datagrams.

use bytes::Bytes;
use quinn_proto::Connection;

use super::bodies::Bodies;
use super::lanes::Lanes;
use crate::connection::unordered::Unordered;

/// Everything behind the backlogs.
#[derive(Debug, Default)]
pub(super) struct Outlets {
    pub(super) lanes: Lanes,
    pub(super) bodies: Bodies,
    pub(super) unordered: Unordered,
    /// Whether backlogs leave in batches rather than on their lanes.
    pub(super) is_batching: bool,
    /// Bytes that QUIC has taken; reset when they are counted.
    pub(super) written: usize,
    /// Bytes that have left the queue without being written; reset when they are counted.
    pub(super) discarded: usize,
    /// Datagrams that found no room; reset when they are counted.
    pub(super) datagrams_dropped: u64,
}

impl Outlets {
    pub(super) fn held_bytes(&self) -> usize {
        self.lanes.held_bytes() + self.bodies.held_bytes() + self.unordered.held_bytes()
    }

    /// Writes the frames of lanes and unordered streams, as far as flow control allows.
    #[inline]
    pub(super) fn write(&mut self, quic: &mut Connection) {
        if !self.lanes.is_empty() {
            self.written += self.lanes.write(quic);
        }
        if !self.unordered.is_empty() {
            self.written += self.unordered.write(quic);
        }
    }

    /// Passes a datagram to QUIC, or drops it if that has no room.
    pub(super) fn send_datagram(&mut self, quic: &mut Connection, datagram: Bytes) {
        let bytes = datagram.len();
        let mut datagrams = quic.datagrams();

        if datagrams.send_buffer_space() >= bytes + HEARTBEAT_ROOM_BYTES
            && datagrams.send(datagram, false).is_ok()
        {
            self.written += bytes;
        } else {
            self.drop_datagram(bytes);
        }
    }

    pub(super) fn drop_datagram(&mut self, bytes: usize) {
        self.datagrams_dropped += 1;
        if !planted!(DroppedBytesStay) {
            self.discarded += bytes;
        }
    }
}

/// Room in QUIC's datagram buffer that messages leave for heartbeats.
const HEARTBEAT_ROOM_BYTES: usize = 16 * 1024;
