//! Large bodies, each on a stream of its own, and how many of them may be under way.
//!
//! The peer holds a body from its first byte until it is complete, so the bodies in flight are limited by what the peer
//! can hold. Those that are still being written take less than that, and each leaves room for a smaller one.
//!
//! A body that has to wait adds its turns to the bodies that are being written, so large bodies together keep their
//! share of the path.

use bytes::{BufMut, Bytes, BytesMut};
use quinn_proto::{Connection, Dir, StreamId};
use rustc_hash::FxHashMap;

use crate::connection::flow::Flow;
use crate::connection::streams::{BULK_PREFACE_BYTES, STREAM_BULK, STREAM_UNORDERED};
use crate::connection::writer::Writer;
use crate::limits::{BULK_BYTES_MIN, BULK_IN_FLIGHT_BYTES_MAX};

/// The large bodies that have a stream, until the peer has acknowledged them.
#[derive(Debug, Default)]
pub(super) struct Bodies {
    streams: FxHashMap<StreamId, Body>,
    in_flight_bytes: usize,
    /// The bodies that are in [`Stage::Active`], and their bytes.
    active: usize,
    active_bytes: usize,
    /// The bytes of all bodies that have had a stream.
    opened_bytes: u64,
    next_number: u64,
    /// What both ends allow of large bodies at a time.
    pub(super) bytes_max: u64,
    pub(super) peer_takes_batches: bool,
}

#[derive(Debug)]
struct Body {
    flow: Flow,
    /// What the peer counts for it.
    bytes: usize,
    /// The bytes of all earlier bodies.
    offset: u64,
    writer: Writer,
    stage: Stage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// It is being written, and the later signals of its flow wait.
    Active,
    /// It has had to wait for flow control. Its flow goes on, or a long path would stand empty for a round trip.
    Overtaken,
    /// Everything was written, including the end of the stream.
    Written,
}

/// A stream that was opened for a body.
#[derive(Debug, Clone, Copy)]
pub(super) struct Opened {
    pub(super) stream: StreamId,
    /// What the stub calls it.
    pub(super) number: u64,
}

/// The result of [`Bodies::write`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Progress {
    pub(super) flow: Flow,
    pub(super) bytes: usize,
    /// Whether more can be written now.
    pub(super) goes_on: bool,
    /// Whether the flow may go on from now.
    pub(super) frees_flow: bool,
}

impl Bodies {
    pub(super) fn held_bytes(&self) -> usize {
        self.streams.values().map(|body| body.writer.held_bytes()).sum()
    }

    pub(super) fn has_stream(&self, stream: StreamId) -> bool {
        self.streams.contains_key(&stream)
    }

    /// The bodies that their flows wait for.
    pub(super) fn active(&self) -> usize {
        self.active
    }

    /// Whether the peer can hold one more body.
    pub(super) fn fits_at_peer(&self, len: usize) -> bool {
        let bytes = counted(len);
        // A peer that takes batches has announced room for this much, so the exact count below is enough for it.
        let is_within_minimum =
            !self.peer_takes_batches && self.in_flight_bytes + bytes <= BULK_IN_FLIGHT_BYTES_MAX;
        if self.in_flight_bytes == 0 || is_within_minimum {
            return true;
        }
        if (self.in_flight_bytes + bytes) as u64 > self.bytes_max {
            return false;
        }

        // Complete bodies count while an earlier one is not: the peer may have to hold them.
        let oldest = self.streams.values().map(|body| body.offset).min().unwrap_or(self.opened_bytes);
        self.opened_bytes - oldest + bytes as u64 <= self.bytes_max
    }

    /// Whether a body may begin now.
    pub(super) fn has_room(&self, len: usize) -> bool {
        let leaves_room = counted(len) <= ACTIVE_BYTES_MAX.saturating_sub(self.active_bytes) / 2;
        (self.active == 0 || leaves_room) && self.fits_at_peer(len)
    }

    /// Opens a stream for a body, or for the frame of an unordered message. `None` if the peer allows no more streams.
    pub(super) fn open(&mut self, quic: &mut Connection, flow: Flow, body: &Bytes) -> Option<Opened> {
        let stream = quic.streams().open(Dir::Uni)?;

        let number = self.next_number;
        let mut preface = BytesMut::with_capacity(BULK_PREFACE_BYTES);
        if matches!(flow, Flow::Unordered(_)) {
            preface.put_u8(STREAM_UNORDERED);
        } else {
            preface.put_u8(STREAM_BULK);
            preface.put_u64_le(number);
            preface.put_u64_le(body.len() as u64);
            self.next_number += 1;
        }
        let mut writer = Writer::default();
        writer.push(body.clone());
        writer.opened_with(stream, preface.freeze());

        let bytes = counted(body.len());
        self.streams
            .insert(stream, Body { flow, bytes, offset: self.opened_bytes, writer, stage: Stage::Active });
        self.opened_bytes += bytes as u64;
        self.in_flight_bytes += bytes;
        self.active += 1;
        self.active_bytes += bytes;
        Some(Opened { stream, number })
    }

    /// Writes up to `max` bytes of a body.
    pub(super) fn write(&mut self, quic: &mut Connection, stream: StreamId, max: usize) -> Progress {
        let body = self.streams.get_mut(&stream).expect("a body stays until it is written and acknowledged");
        let bytes = body.writer.write_up_to(quic, max);

        let was_active = body.stage == Stage::Active;
        if body.writer.is_empty() {
            let _ = quic.send_stream(stream).finish();
            body.stage = Stage::Written;
        } else if body.writer.is_blocked() {
            body.stage = Stage::Overtaken;
        }

        let frees_flow = was_active && body.stage != Stage::Active;
        if frees_flow {
            self.active -= 1;
            self.active_bytes -= body.bytes;
        }
        let goes_on = body.stage != Stage::Written && !body.writer.is_blocked();
        Progress { flow: body.flow, bytes, goes_on, frees_flow }
    }

    /// Handles QUIC's report that a stream accepts data again. Returns whether a body has waited for that.
    pub(super) fn writable(&mut self, stream: StreamId) -> bool {
        let Some(body) = self.streams.get_mut(&stream).filter(|body| body.writer.is_blocked()) else {
            return false;
        };
        body.writer.unblocked();
        true
    }

    /// Handles the end of a stream that the peer has received completely. Returns its flow if it was a body.
    pub(super) fn finished(&mut self, stream: StreamId) -> Option<Flow> {
        let body = self.streams.remove(&stream)?;
        self.in_flight_bytes -= body.bytes;
        Some(body.flow)
    }
}

/// The memory that a receiver counts for a body.
fn counted(len: usize) -> usize {
    len.max(BULK_BYTES_MIN)
}

/// A body begins if it takes at most half of what the active ones leave of this. The rest of the flight is for bodies that
/// wait for their acknowledgement.
const ACTIVE_BYTES_MAX: usize = BULK_IN_FLIGHT_BYTES_MAX / 4 * 3;

#[cfg(test)]
mod tests {
    use quinn_proto::Side;

    use super::*;

    #[test]
    fn complete_batches_behind_a_lost_one_stay_within_what_the_peer_holds() {
        let bytes = BULK_BYTES_MIN;
        let lost = Body {
            flow: Flow::Ordered(1),
            bytes,
            offset: 0,
            writer: Writer::default(),
            stage: Stage::Written,
        };
        let mut bodies = Bodies {
            streams: FxHashMap::from_iter([(StreamId::new(Side::Client, Dir::Uni, 0), lost)]),
            in_flight_bytes: bytes,
            opened_bytes: 11 << 20,
            bytes_max: 12 << 20,
            peer_takes_batches: true,
            ..Bodies::default()
        };
        assert!(bodies.fits_at_peer(bytes));

        bodies.opened_bytes = bodies.bytes_max;
        assert!(!bodies.fits_at_peer(bytes));
    }
}
