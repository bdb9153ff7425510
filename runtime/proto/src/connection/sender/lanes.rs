//! The lanes of a connection: the ordered streams that its senders share.

use bytes::{Bytes, BytesMut};
use quinn_proto::{Connection, Dir, StreamId};

use crate::connection::streams::STREAM_LANE;
use crate::connection::writer::Writer;
use crate::limits::LANES;
use crate::wire::frame;

/// The lanes, and the frames that QUIC has not taken yet.
#[derive(Debug, Default)]
pub(super) struct Lanes {
    lanes: [Lane; LANES],
    /// One bit per lane that has frames.
    occupied: u32,
    /// One bit per lane whose frames QUIC did not take at the last attempt.
    blocked: u32,
    /// Fences are being written, and nothing may follow until all of them are. Otherwise later frames could use up the
    /// connection's flow control, which the peer would never extend while it waits for the last fence.
    fencing: bool,
}

#[derive(Debug, Default)]
struct Lane {
    writer: Writer,
    /// Small frames behind those of `writer`. They become one chunk, because QUIC searches its chunks for every packet.
    gathered: BytesMut,
    /// Whether the end of the stream was sent.
    ended: bool,
}

impl Lanes {
    /// Whether QUIC has taken everything.
    pub(super) fn is_empty(&self) -> bool {
        self.occupied == 0
    }

    /// Whether more frames on this lane would have to wait.
    pub(super) fn is_blocked(&self, lane: usize) -> bool {
        self.fencing || self.blocked & (1 << lane) != 0
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.lanes.iter().map(|lane| lane.writer.held_bytes() + lane.gathered.len()).sum()
    }

    pub(super) fn has_stream(&self, stream: StreamId) -> bool {
        self.lanes.iter().any(|lane| lane.writer.stream() == Some(stream))
    }

    /// Appends whole frames to a lane.
    pub(super) fn push(&mut self, index: usize, frames: Bytes) {
        let lane = &mut self.lanes[index];
        if frames.len() < GATHER_BELOW_BYTES && !lane.writer.is_empty() {
            lane.gathered.extend_from_slice(&frames);
        } else {
            lane.close_gathered();
            lane.writer.push(frames);
        }
        self.occupied |= 1 << index;
    }

    /// Ends every lane with a fence, before senders move to other lanes. Returns the number of queued bytes.
    ///
    /// The peer continues behind a fence only once it has reached those of all lanes. So whatever was sent before the change
    /// arrives before whatever follows.
    #[cold]
    pub(super) fn fence(&mut self) -> usize {
        let mut fence = BytesMut::new();
        frame::put_fence(&mut fence);
        let fence = fence.freeze();

        (0..LANES).for_each(|lane| self.push(lane, fence.clone()));
        self.fencing = true;
        LANES * fence.len()
    }

    /// Gives a lane its stream, unless it has one. Returns `false` if the peer allows no more streams.
    #[inline]
    pub(super) fn open(&mut self, quic: &mut Connection, index: usize) -> bool {
        let writer = &mut self.lanes[index].writer;
        if writer.stream().is_none() {
            let Some(stream) = quic.streams().open(Dir::Uni) else { return false };
            writer.opened_with(stream, Bytes::copy_from_slice(&[STREAM_LANE, index as u8]));
        }
        true
    }

    /// Writes as much as flow control allows. Returns the number of written bytes.
    pub(super) fn write(&mut self, quic: &mut Connection) -> usize {
        let mut written = 0;
        let mut left = self.occupied;
        while left != 0 {
            let index = left.trailing_zeros() as usize;
            left &= left - 1;

            if !self.open(quic, index) {
                continue;
            }

            let lane = &mut self.lanes[index];
            lane.close_gathered();
            written += lane.writer.write(quic);
            if lane.writer.is_empty() {
                self.occupied &= !(1 << index);
            }
        }

        self.blocked = self.occupied;
        self.fencing &= self.occupied != 0;
        written
    }

    /// Handles QUIC's report that a stream accepts data again, if it is a lane.
    pub(super) fn writable(&mut self, stream: StreamId) {
        if let Some(lane) = self.lanes.iter_mut().find(|lane| lane.writer.stream() == Some(stream)) {
            lane.writer.unblocked();
        }
    }

    /// Sends the ends of the lanes. Nothing may be left to write.
    pub(super) fn end(&mut self, quic: &mut Connection) {
        for lane in self.lanes.iter_mut().filter(|lane| !lane.ended) {
            lane.ended = true;
            if let Some(stream) = lane.writer.stream() {
                let _ = quic.send_stream(stream).finish();
            }
        }
    }
}

impl Lane {
    fn close_gathered(&mut self) {
        if !self.gathered.is_empty() {
            self.writer.push(self.gathered.split().freeze());
        }
    }
}

/// Fewer bytes are copied behind the frames that a lane already has.
const GATHER_BELOW_BYTES: usize = 1_024;
