//! The receiving half of a connection: splits lanes into frames, collects large bodies, and holds the frames
//! that a sender sent behind an unfinished large body.
//!
//! The frames of one sender come out in the order in which they were sent, whatever streams they arrived on.
//! The held bytes are limited; a peer that follows the protocol stays well below the limit (see
//! [`sender`](super::sender)).

use bytes::{Buf, Bytes, BytesMut};
use rustc_hash::FxHashMap;
use thiserror::Error;

use super::buffers::BodyBuffers;
use super::held::{HeldFrames, SENDER_BYTES, frame_bytes};
use super::streams::{BULK_PREFACE_BYTES, STREAM_BULK, STREAM_LANE, STREAM_UNORDERED};
use crate::limits::{BATCH_BYTES_MAX, BULK_BYTES_MIN, FRAME_OVERHEAD_BYTES_MAX, LANES, MTU_MAX};
use crate::signal::TargetRef;
use crate::wire::codec::{self, Deframer, TooLong};
use crate::wire::frame::{self, BulkKind, Frame, FrameBody, FrameError, TypedHead};

/// Why a peer's stream ends the connection. The offending frame was not delivered.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub(crate) enum ReceiveError {
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error(transparent)]
    TooLong(#[from] TooLong),
    #[error("unknown stream kind {0}")]
    Kind(u8),
    #[error("lane {0} does not exist or was opened twice")]
    Lane(u8),
    #[error("large body {0} was announced twice")]
    Twice(u64),
    #[error("large body {id} has {got} of {announced} bytes")]
    Length { id: u64, announced: u64, got: u64 },
    #[error("large body {0} was not finished in time")]
    Abandoned(u64),
    #[error("a message of {len} bytes exceeds the limit of {max}")]
    Message { len: u64, max: usize },
    #[error("bodies and frames held for the peer exceed the limit of {max} bytes")]
    Held { max: usize },
    #[error("frame kind {0:#04x} on an unordered stream")]
    Order(u8),
    #[error("a second acknowledgement was requested before the first one's message arrived")]
    NoMessage,
    #[error("more than {max} acknowledgements were requested for messages that have not arrived")]
    PendingAcks { max: usize },
    #[error("a stream ended within a frame")]
    Cut,
    #[error("a batch arrived although this node has not offered to take any")]
    UnwantedBatch,
    #[error("a batch contains a stub")]
    StubInBatch,
}

impl ReceiveError {
    /// Whether the peer exceeded a limit, rather than violated the format.
    pub(crate) fn is_limit(&self) -> bool {
        matches!(
            self,
            Self::TooLong(_)
                | Self::Abandoned(_)
                | Self::Message { .. }
                | Self::Held { .. }
                | Self::PendingAcks { .. }
        )
    }
}

/// A unidirectional stream of the peer.
#[derive(Debug)]
pub(crate) enum Stream {
    /// The first bytes, which tell the kind, have not all arrived.
    Preface(BytesMut),
    Lane {
        lane: u8,
        deframer: Deframer,
    },
    Bulk {
        id: u64,
        len: u64,
        body: Vec<u8>,
    },
    /// Unordered messages.
    Unordered(Deframer),
}

impl Default for Stream {
    fn default() -> Self {
        Self::Preface(BytesMut::new())
    }
}

/// A frame that can be handled now.
#[derive(Debug)]
pub(crate) enum Ready<'a> {
    /// A message.
    Message {
        from: u64,
        to: TargetRef<'a>,
        body: Bytes,
        /// Whether it is in order with the sender's other signals.
        ordered: bool,
    },
    /// A typed request, or a reply with a body; always in order.
    Typed { head: TypedHead<'a>, body: Bytes },
    /// Any other frame, and those above if they were held or split; always in order. The stub of a large body
    /// comes with the body.
    Frame { frame: Bytes, body: Option<Bytes> },
}

/// The receiving half.
#[derive(Debug)]
pub(crate) struct Receiver {
    lanes_seen: [bool; LANES],
    /// One bit per lane that has reached its fence and waits for the other lanes.
    fenced: u32,
    /// Complete bodies whose stub has not arrived.
    whole: FxHashMap<u64, Bytes>,
    /// The sender that waits for each body.
    expected: FxHashMap<u64, u64>,
    /// The highest number of an abandoned body. No sender may wait for one up to it.
    abandoned: Option<u64>,
    /// Held frames by sender. The first one is the stub of the body that the sender waits for.
    held: FxHashMap<u64, HeldFrames>,
    /// Memory for unfinished bodies, complete ones without a stub, and held frames.
    held_bytes: usize,
    held_bytes_max: usize,
    message_bytes_max: usize,
    /// The longest frame on a lane. Larger bodies have streams of their own.
    lane_frame_max: usize,
    buffers: BodyBuffers,
    /// Whether this node has told the peer that it may send batches.
    pub(crate) takes_batches: bool,
}

impl Receiver {
    pub(crate) fn new(message_bytes_max: usize, held_bytes_max: usize, buffers: BodyBuffers) -> Self {
        Self {
            lanes_seen: [false; LANES],
            fenced: 0,
            whole: FxHashMap::default(),
            expected: FxHashMap::default(),
            abandoned: None,
            held: FxHashMap::default(),
            held_bytes: 0,
            held_bytes_max,
            message_bytes_max,
            lane_frame_max: message_bytes_max.min(BULK_BYTES_MIN) + FRAME_OVERHEAD_BYTES_MAX,
            buffers,
            takes_batches: false,
        }
    }

    pub(crate) fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    /// Handles a chunk of a stream, and passes every frame that is ready to `ready`.
    pub(crate) fn chunk(
        &mut self,
        stream: &mut Stream,
        chunk: Bytes,
        ready: &mut impl FnMut(Ready<'_>) -> Result<(), ReceiveError>,
    ) -> Result<(), ReceiveError> {
        let mut chunk = chunk;
        if let Stream::Preface(start) = stream {
            start.extend_from_slice(&chunk);
            let Some((kind, used)) = self.preface(start)? else { return Ok(()) };
            chunk = std::mem::take(start).freeze().split_off(used);
            *stream = kind;
        }
        match stream {
            Stream::Preface(_) => unreachable!("replaced above"),
            Stream::Lane { lane, deframer } => {
                let max = self.lane_frame_max;
                if !deframer.is_empty() {
                    // Completes the frame that began in an earlier chunk, so that the others can take the fast path.
                    deframer.push(chunk);
                    let Some(frame) = deframer.next(max)? else { return Ok(()) };
                    if frame::is_fence(&frame) {
                        self.fence(*lane);
                        return Ok(());
                    }
                    self.frame(frame, ready)?;
                    chunk = deframer.take_rest();
                }

                let mut at = 0;
                // Fast path: most chunks contain whole message frames and no body is awaited, so each message
                // costs one slice.
                while self.held.is_empty()
                    && let Some(frame) = codec::whole(&chunk, &mut at, max)?
                {
                    let bytes = &chunk[frame.clone()];
                    if let Some((head, start)) = frame::read_typed(bytes) {
                        ready(Ready::Typed { head, body: chunk.slice(frame.start + start..frame.end) })?;
                        continue;
                    }
                    match frame::read_message(bytes) {
                        Some((from, to, start)) => {
                            let body = chunk.slice(frame.start + start..frame.end);
                            ready(Ready::Message { from, to, body, ordered: true })?;
                        }
                        None if frame::is_fence(bytes) => {
                            deframer.push(chunk.split_off(at));
                            self.fence(*lane);
                            return Ok(());
                        }
                        None => self.frame(chunk.slice(frame), ready)?,
                    }
                }
                chunk.advance(at);
                if chunk.is_empty() {
                    return Ok(());
                }
                deframer.push(chunk);
                self.frames(*lane, deframer, ready)
            }
            Stream::Unordered(deframer) => {
                let max = self.message_bytes_max + FRAME_OVERHEAD_BYTES_MAX;
                // There may be many of these streams, each with an unfinished frame, so partial frames count.
                // Lanes are few.
                self.held_bytes -= deframer.held_bytes();
                deframer.push(chunk);
                while let Some(frame) = deframer.next(max)? {
                    match frame.first() {
                        Some(kind) if frame::is_message(*kind) => {
                            let (from, to, start) = frame::read_message(&frame).ok_or_else(|| {
                                frame::read(&frame).err().unwrap_or(FrameError::Short("target"))
                            })?;
                            ready(Ready::Message { from, to, body: frame.slice(start..), ordered: false })?;
                        }
                        kind => return Err(ReceiveError::Order(kind.copied().unwrap_or(0))),
                    }
                }
                self.hold(deframer.held_bytes())
            }
            Stream::Bulk { id, len, body } => {
                body.extend_from_slice(&chunk);
                if body.len() as u64 > *len {
                    return Err(ReceiveError::Length { id: *id, announced: *len, got: body.len() as u64 });
                }
                Ok(())
            }
        }
    }

    /// Whether the stream is a lane that has reached its fence. It must not be read until all lanes have.
    pub(crate) fn is_at_fence(&self, stream: &Stream) -> bool {
        matches!(stream, Stream::Lane { lane, .. } if self.fenced & (1 << lane) != 0)
    }

    /// Whether all lanes have reached their fences. If so, continue each with
    /// [`resume_lane`](Self::resume_lane).
    pub(crate) fn all_fences_reached(&mut self) -> bool {
        let all = self.fenced == u32::MAX >> (u32::BITS as usize - LANES);
        if all {
            self.fenced = 0;
        }
        all
    }

    /// Handles what was received behind a fence.
    pub(crate) fn resume_lane(
        &mut self,
        stream: &mut Stream,
        ready: &mut impl FnMut(Ready<'_>) -> Result<(), ReceiveError>,
    ) -> Result<(), ReceiveError> {
        match stream {
            Stream::Lane { lane, deframer } => self.frames(*lane, deframer, ready),
            _ => Ok(()),
        }
    }

    /// Handles the end of a stream.
    pub(crate) fn end(
        &mut self,
        stream: Stream,
        ready: &mut impl FnMut(Ready<'_>) -> Result<(), ReceiveError>,
    ) -> Result<(), ReceiveError> {
        match stream {
            Stream::Preface(start) if start.is_empty() => Ok(()),
            Stream::Preface(_) => Err(ReceiveError::Cut),
            Stream::Lane { deframer, .. } | Stream::Unordered(deframer) if deframer.is_empty() => Ok(()),
            Stream::Lane { .. } | Stream::Unordered(_) => Err(ReceiveError::Cut),
            Stream::Bulk { id, len, body } if body.len() as u64 == len => {
                if self.whole.insert(id, self.buffers.share(body)).is_some() {
                    return Err(ReceiveError::Twice(id));
                }
                if let Some(from) = self.expected.remove(&id) { self.resume(from, ready) } else { Ok(()) }
            }
            Stream::Bulk { id, len, body } => {
                Err(ReceiveError::Length { id, announced: len, got: body.len() as u64 })
            }
        }
    }

    /// Gives up an unfinished large body. Its stub is an error from now on.
    pub(crate) fn abandon(&mut self, id: u64, len: u64) {
        self.held_bytes -= body_bytes(len as usize);
        self.abandoned = self.abandoned.max(Some(id));
    }

    fn preface(&mut self, start: &[u8]) -> Result<Option<(Stream, usize)>, ReceiveError> {
        match start {
            [STREAM_LANE, lane, ..] => {
                let seen = self.lanes_seen.get_mut(*lane as usize).filter(|seen| !**seen);
                *seen.ok_or(ReceiveError::Lane(*lane))? = true;
                Ok(Some((Stream::Lane { lane: *lane, deframer: Deframer::default() }, 2)))
            }
            [STREAM_BULK, rest @ ..] if start.len() >= BULK_PREFACE_BYTES => {
                let number = |at: usize| u64::from_le_bytes(rest[at..at + 8].try_into().expect("8 bytes"));
                let (id, len) = (number(0), number(8));
                let max = self.message_bytes_max;
                // Only the stub tells whether this is a batch.
                let body_max = if self.takes_batches { max.max(BATCH_BYTES_MAX) } else { max };
                let fits = usize::try_from(len).ok().filter(|len| *len <= body_max);
                let bytes = fits.ok_or(ReceiveError::Message { len, max })?;
                self.hold(body_bytes(bytes))?;
                Ok(Some((Stream::Bulk { id, len, body: self.buffers.take(bytes) }, BULK_PREFACE_BYTES)))
            }
            [STREAM_UNORDERED, ..] => Ok(Some((Stream::Unordered(Deframer::default()), 1))),
            [] | [STREAM_LANE | STREAM_BULK, ..] => Ok(None),
            [kind, ..] => Err(ReceiveError::Kind(*kind)),
        }
    }

    /// Handles the frames of a lane up to its next fence.
    fn frames(
        &mut self,
        lane: u8,
        deframer: &mut Deframer,
        ready: &mut impl FnMut(Ready<'_>) -> Result<(), ReceiveError>,
    ) -> Result<(), ReceiveError> {
        while let Some(frame) = deframer.next(self.lane_frame_max)? {
            if frame::is_fence(&frame) {
                self.fence(lane);
                break;
            }
            self.frame(frame, ready)?;
        }
        Ok(())
    }

    fn fence(&mut self, lane: u8) {
        self.fenced |= 1 << lane;
    }

    fn frame(
        &mut self,
        frame: Bytes,
        ready: &mut impl FnMut(Ready<'_>) -> Result<(), ReceiveError>,
    ) -> Result<(), ReceiveError> {
        if self.held.is_empty() && !is_bulk(&frame) {
            return ready(Ready::Frame { frame, body: None });
        }
        let Frame { from, body } = frame::read(&frame)?;
        // An acknowledgement comes from the node, but has no place in the order of its messages.
        if !matches!(body, FrameBody::Ack { .. })
            && let Some(queue) = self.held.get_mut(&from)
        {
            queue.push(&frame);
            return self.hold(frame_bytes(&frame));
        }
        let FrameBody::Bulk { bulk, .. } = body else { return ready(Ready::Frame { frame, body: None }) };
        if self.whole.contains_key(&bulk) {
            return self.bulk_ready(frame, bulk, ready);
        }
        self.hold(SENDER_BYTES + frame_bytes(&frame))?;
        let mut queue = HeldFrames::default();
        queue.push(&frame);
        self.wait(queue, from, bulk)
    }

    /// Holds the frames of a sender until body `bulk` is complete.
    fn wait(&mut self, queue: HeldFrames, from: u64, bulk: u64) -> Result<(), ReceiveError> {
        if Some(bulk) <= self.abandoned {
            return Err(ReceiveError::Abandoned(bulk));
        }
        if self.expected.insert(bulk, from).is_some() {
            return Err(ReceiveError::Twice(bulk));
        }
        self.held.insert(from, queue);
        Ok(())
    }

    fn bulk_ready(
        &mut self,
        stub: Bytes,
        bulk: u64,
        ready: &mut impl FnMut(Ready<'_>) -> Result<(), ReceiveError>,
    ) -> Result<(), ReceiveError> {
        let body = self.whole.remove(&bulk).expect("the caller saw it");
        self.held_bytes -= body_bytes(body.len());
        if let FrameBody::Bulk { len, bulk_kind, .. } = frame::read(&stub)?.body {
            if len != body.len() as u64 {
                return Err(ReceiveError::Length { id: bulk, announced: len, got: body.len() as u64 });
            }
            if bulk_kind == BulkKind::Batch {
                return self.batch_ready(&body, ready);
            }
            if body.len() > self.message_bytes_max {
                return Err(ReceiveError::Message { len, max: self.message_bytes_max });
            }
        }
        ready(Ready::Frame { frame: stub, body: Some(body) })
    }

    /// Passes on the frames of a batch.
    fn batch_ready(
        &self,
        batch: &[u8],
        ready: &mut impl FnMut(Ready<'_>) -> Result<(), ReceiveError>,
    ) -> Result<(), ReceiveError> {
        if !self.takes_batches {
            return Err(ReceiveError::UnwantedBatch);
        }

        let mut deframer = Deframer::default();
        // Copied in parts, so that a small message keeps no more in memory than if it were a slice of its packet.
        for part in batch.chunks(MTU_MAX.into()) {
            deframer.push(Bytes::copy_from_slice(part));
            while let Some(frame) = deframer.next(self.lane_frame_max)? {
                if is_bulk(&frame) {
                    return Err(ReceiveError::StubInBatch);
                }
                ready(Ready::Frame { frame, body: None })?;
            }
        }
        if deframer.is_empty() { Ok(()) } else { Err(ReceiveError::Cut) }
    }

    /// Releases the held frames of a sender, up to the next unfinished body.
    fn resume(
        &mut self,
        from: u64,
        ready: &mut impl FnMut(Ready<'_>) -> Result<(), ReceiveError>,
    ) -> Result<(), ReceiveError> {
        let mut queue = self.held.remove(&from).expect("a sender that is expected holds frames");
        while let Some(frame) = queue.front() {
            let bulk = match frame::read(&frame)?.body {
                FrameBody::Bulk { bulk, .. } => Some(bulk),
                _ => None,
            };
            if let Some(bulk) = bulk.filter(|bulk| !self.whole.contains_key(bulk)) {
                if planted!(SecondBodyLate) {
                    queue.remove_front();
                    queue.push(&frame);
                }
                return self.wait(queue, from, bulk);
            }
            queue.remove_front();
            self.held_bytes -= frame_bytes(&frame);
            match bulk {
                Some(bulk) => self.bulk_ready(frame, bulk, ready)?,
                None => ready(Ready::Frame { frame, body: None })?,
            }
        }
        self.held_bytes -= SENDER_BYTES;
        Ok(())
    }

    fn hold(&mut self, bytes: usize) -> Result<(), ReceiveError> {
        self.held_bytes += bytes;
        let max = self.held_bytes_max;
        if self.held_bytes > max { Err(ReceiveError::Held { max }) } else { Ok(()) }
    }
}

/// Memory for a large body. One that is not large counts like the smallest that is.
fn body_bytes(len: usize) -> usize {
    len.max(BULK_BYTES_MIN)
}

/// Whether the frame is the stub of a large body.
fn is_bulk(frame: &[u8]) -> bool {
    frame.first().is_some_and(|kind| frame::is_bulk(*kind))
}

#[cfg(test)]
#[path = "receiver_tests.rs"]
mod tests;
