//! The sending half of a connection: the control stream, lanes, and large bodies on streams of their own.
//!
//! A large body leaves a stub in its sender's lane and is sent on a separate stream with lower priority. The
//! peer holds the sender's later signals until the body is complete. To limit what the peer has to hold, a
//! lane sends at most [`BEHIND_BULK_BYTES_MAX`] behind an unfinished body.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use quinn_proto::{Connection, Dir, StreamId};
use rustc_hash::FxHashMap;

use super::budget::SendBudget;
use super::close::{CloseCode, CloseReason};
use super::outgoing::{BulkBody, Outgoing};
use super::streams::{PRIORITY_BULK, PRIORITY_CONTROL, PRIORITY_LANE, STREAM_BULK, STREAM_LANE};
use super::unordered::Unordered;
use super::writer::Writer;
use crate::limits::{BEHIND_BULK_BYTES_MAX, BULK_IN_FLIGHT_BYTES_MAX, LANES};

/// Room in QUIC's datagram buffer that messages leave for heartbeats.
const HEARTBEAT_ROOM_BYTES: usize = 16 * 1024;

#[derive(Debug, Default)]
struct Lane {
    writer: Writer,
    /// Large bodies from this lane that the peer has not acknowledged.
    unfinished: usize,
    /// Bytes written behind the first of them.
    behind: usize,
    /// Whether the end of the stream was sent.
    ended: bool,
}

#[derive(Debug)]
struct BulkStream {
    lane: usize,
    len: usize,
    /// The bytes of all earlier bodies.
    offset: u64,
    writer: Writer,
    /// Whether everything was written, including the end of the stream.
    finished: bool,
}

/// The sending half.
#[derive(Debug)]
pub(crate) struct Sender {
    pub(crate) budget: Arc<SendBudget>,
    control: Writer,
    lanes: [Lane; LANES],
    /// Fences are being written, and later frames wait in `behind_fences` until all of them are. Otherwise
    /// these frames could use up the connection's flow control, which the peer would never extend while it
    /// waits for the last fence.
    fencing: bool,
    behind_fences: Vec<(usize, Bytes)>,
    /// Large bodies that wait for a stream, or for earlier ones to finish.
    waiting: VecDeque<BulkBody>,
    streams: FxHashMap<StreamId, BulkStream>,
    in_flight_bytes: usize,
    /// The bytes of all bodies that have had a stream.
    opened_bytes: u64,
    /// What both ends allow of large bodies at a time.
    pub(crate) bodies_bytes_max: u64,
    unordered: Unordered,
    datagrams: Vec<Bytes>,
    /// Messages dropped because QUIC's datagram buffer was full; reset when they are counted.
    pub(crate) datagrams_dropped: u64,
    /// QUIC had no more streams, and will send an event when it has.
    streams_exhausted: bool,
}

impl Sender {
    pub(crate) fn new(budget: Arc<SendBudget>) -> Self {
        Self {
            budget,
            control: Writer::default(),
            lanes: std::array::from_fn(|_| Lane::default()),
            fencing: false,
            behind_fences: Vec::new(),
            waiting: VecDeque::new(),
            streams: FxHashMap::default(),
            in_flight_bytes: 0,
            opened_bytes: 0,
            bodies_bytes_max: 0,
            unordered: Unordered::default(),
            datagrams: Vec::new(),
            datagrams_dropped: 0,
            streams_exhausted: false,
        }
    }

    /// Sets the control stream.
    pub(crate) fn control_opened(&mut self, quic: &mut Connection, stream: StreamId) {
        // Fails only on a closed stream, and this one cannot be closed yet.
        let _ = quic.send_stream(stream).set_priority(PRIORITY_CONTROL);
        self.control.opened(stream);
    }

    pub(crate) fn control_stream(&self) -> Option<StreamId> {
        self.control.stream()
    }

    /// Whether QUIC has taken everything from the lanes, and no large body is in flight.
    pub(crate) fn is_idle(&self) -> bool {
        let lanes = !self.fencing && self.lanes.iter().all(|lane| lane.writer.is_empty());
        lanes && self.waiting.is_empty() && self.streams.is_empty()
    }

    /// Bytes of the budget that are here, summed over the buffers.
    pub(crate) fn held_bytes(&self) -> usize {
        let lanes = self.lanes.iter().map(|lane| &lane.writer);
        let writers = lanes.chain(self.streams.values().map(|bulk| &bulk.writer));
        let frames = self.behind_fences.iter().map(|(_, frames)| frames);
        let buffers = frames.chain(self.waiting.iter().map(|bulk| &bulk.body)).chain(&self.datagrams);
        writers.map(Writer::held_bytes).chain(buffers.map(Bytes::len)).sum::<usize>()
            + self.unordered.held_bytes()
    }

    /// Queues a control message.
    pub(crate) fn control(&mut self, message: Bytes) {
        self.control.push(message);
    }

    pub(crate) fn control_waiting_bytes(&self) -> usize {
        self.control.waiting_bytes()
    }

    /// Takes everything from `outgoing`. The bytes stay in the budget until they are written.
    pub(crate) fn take(&mut self, outgoing: &mut Outgoing) {
        let mut occupied = std::mem::take(&mut outgoing.occupied);
        while occupied != 0 {
            let index = occupied.trailing_zeros() as usize;
            occupied &= occupied - 1;
            let frames = outgoing.lanes[index].split().freeze();
            if self.fencing {
                self.behind_fences.push((index, frames));
            } else {
                self.lanes[index].writer.push(frames);
            }
        }
        self.fencing |= std::mem::take(&mut outgoing.fenced);
        for body in outgoing.bulk.drain(..) {
            self.lanes[body.lane].unfinished += 1;
            self.waiting.push_back(body);
        }
        self.unordered.take(&mut outgoing.unordered);
        self.datagrams.append(&mut outgoing.datagrams);
    }

    /// Writes as much as flow control allows. Returns whether waiting senders must be woken.
    pub(crate) fn write(&mut self, quic: &mut Connection) -> bool {
        self.control.write(quic, usize::MAX);
        let mut released = self.write_lanes(quic);
        if self.fencing && self.lanes.iter().all(|lane| lane.writer.is_empty()) {
            self.fencing = false;
            for (index, frames) in self.behind_fences.drain(..) {
                self.lanes[index].writer.push(frames);
            }
            released += self.write_lanes(quic);
        }
        released += self.write_bulk(quic);
        let (written, exhausted) = self.unordered.write(quic, !self.streams_exhausted);
        self.streams_exhausted |= exhausted;
        released += written;
        released += self.write_datagrams(quic);
        released > 0 && self.budget.release(released)
    }

    fn write_lanes(&mut self, quic: &mut Connection) -> usize {
        let mut released = 0;
        for (index, lane) in self.lanes.iter_mut().enumerate() {
            if lane.writer.is_empty() || lane.writer.is_blocked() {
                continue;
            }
            if lane.writer.stream().is_none() {
                let Some(stream) = quic.streams().open(Dir::Uni) else {
                    self.streams_exhausted = true;
                    continue;
                };
                let _ = quic.send_stream(stream).set_priority(PRIORITY_LANE);
                lane.writer.opened_with(stream, Bytes::copy_from_slice(&[STREAM_LANE, index as u8]));
            }
            let max = if lane.unfinished == 0 {
                usize::MAX
            } else {
                BEHIND_BULK_BYTES_MAX.saturating_sub(lane.behind)
            };
            let written = lane.writer.write(quic, max);
            if lane.unfinished > 0 {
                lane.behind += written;
            }
            released += written;
        }
        released
    }

    fn write_datagrams(&mut self, quic: &mut Connection) -> usize {
        let mut released = 0;
        for datagram in self.datagrams.drain(..) {
            let bytes = datagram.len();
            let mut datagrams = quic.datagrams();
            // Datagrams that do not fit are dropped.
            if datagrams.send_buffer_space() < bytes + HEARTBEAT_ROOM_BYTES
                || datagrams.send(datagram, false).is_err()
            {
                self.datagrams_dropped += 1;
                if planted!(DroppedBytesStay) {
                    continue;
                }
            }
            released += bytes;
        }
        released
    }

    fn has_room_for_body(&self, len: usize) -> bool {
        if self.in_flight_bytes == 0 || self.in_flight_bytes + len <= BULK_IN_FLIGHT_BYTES_MAX {
            return true;
        }

        // Complete bodies count while an earlier one is not: the peer may have to hold them.
        let oldest = || self.streams.values().map(|bulk| bulk.offset).min().unwrap_or(self.opened_bytes);
        self.opened_bytes - oldest() + len as u64 <= self.bodies_bytes_max
    }

    fn write_bulk(&mut self, quic: &mut Connection) -> usize {
        while !self.streams_exhausted
            && let Some(next) = self.waiting.front()
            && self.has_room_for_body(next.body.len())
        {
            let Some(stream) = quic.streams().open(Dir::Uni) else {
                self.streams_exhausted = true;
                break;
            };
            let _ = quic.send_stream(stream).set_priority(PRIORITY_BULK);
            let BulkBody { lane, id, body } = self.waiting.pop_front().expect("front was there");
            let len = body.len();
            let mut preface = BytesMut::with_capacity(17);
            preface.put_u8(STREAM_BULK);
            preface.put_u64_le(id);
            preface.put_u64_le(len as u64);
            let mut writer = Writer::default();
            writer.push(body);
            writer.opened_with(stream, preface.freeze());
            self.in_flight_bytes += len;
            let offset = self.opened_bytes;
            self.opened_bytes += len as u64;
            self.streams.insert(stream, BulkStream { lane, len, offset, writer, finished: false });
        }
        let mut released = 0;
        // In the order of the stream numbers: the map's order would make runs differ.
        let mut pending: Vec<StreamId> = self
            .streams
            .iter()
            .filter(|(_, bulk)| !bulk.finished && !bulk.writer.is_blocked())
            .map(|(id, _)| *id)
            .collect();
        pending.sort_unstable();
        for stream in pending {
            let bulk = self.streams.get_mut(&stream).expect("listed above");
            released += bulk.writer.write(quic, usize::MAX);
            if bulk.writer.is_empty() {
                bulk.finished = true;
                let _ = quic.send_stream(stream).finish();
            }
        }
        released
    }

    /// Sends the ends of the lanes, since nothing more will be queued. Returns whether everything was
    /// written.
    pub(crate) fn end(&mut self, quic: &mut Connection) -> bool {
        if self.fencing {
            return false;
        }
        for lane in self.lanes.iter_mut().filter(|lane| !lane.ended && lane.writer.is_empty()) {
            lane.ended = true;
            if let Some(stream) = lane.writer.stream() {
                let _ = quic.send_stream(stream).finish();
            }
        }
        let bulk = self.waiting.is_empty() && self.streams.values().all(|bulk| bulk.finished);
        bulk && self.unordered.is_written() && self.lanes.iter().all(|lane| lane.ended)
    }

    /// Handles QUIC's report that a stream accepts data again.
    pub(crate) fn writable(&mut self, stream: StreamId) {
        if self.control.stream() == Some(stream) {
            self.control.unblocked();
        } else if let Some(bulk) = self.streams.get_mut(&stream) {
            bulk.writer.unblocked();
        } else if let Some(lane) = self.lanes.iter_mut().find(|lane| lane.writer.stream() == Some(stream)) {
            lane.writer.unblocked();
        } else {
            self.unordered.writable(stream);
        }
    }

    /// Handles QUIC's report that more streams may be opened.
    pub(crate) fn streams_available(&mut self) {
        self.streams_exhausted = false;
    }

    /// Handles the peer's request to stop a stream. An honest peer stops only large bodies that have timed out.
    ///
    /// # Errors
    /// The connection has to end, because data would be lost.
    pub(crate) fn stopped(&self, stream: StreamId, code: u64) -> Result<(), CloseReason> {
        let is_lane = self.lanes.iter().any(|lane| lane.writer.stream() == Some(stream));
        if code != CloseCode::Limit as u64
            || stream.dir() == Dir::Bi
            || is_lane
            || self.unordered.is_writing(stream)
        {
            return Err(CloseReason::protocol("the peer stopped a stream"));
        }
        if self.streams.contains_key(&stream) {
            return Err(CloseReason::new(CloseCode::Limit, "a large body did not reach the peer in time"));
        }
        Ok(())
    }

    /// Handles the end of a stream that the peer has received completely.
    pub(crate) fn finished(&mut self, stream: StreamId) {
        if let Some(bulk) = self.streams.remove(&stream) {
            self.in_flight_bytes -= bulk.len;
            let lane = &mut self.lanes[bulk.lane];
            lane.unfinished -= 1;
            if lane.unfinished == 0 {
                lane.behind = 0;
            }
        }
    }
}
