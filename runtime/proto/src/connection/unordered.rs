//! Outgoing unordered messages: small ones share a stream of up to one packet, others have a stream of their
//! own.
//!
//! A lost packet delays only the messages in it. These streams count towards the peer's stream limit and the
//! connection's windows, like those of large bodies.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use quinn_proto::{Connection, Dir, StreamId};

use super::streams::STREAM_UNORDERED;
use super::writer::Writer;
use crate::limits::UNORDERED_BYTES_MAX;
use crate::wire::codec;

/// The streams with unordered messages of one connection.
#[derive(Debug, Default)]
pub(crate) struct Unordered {
    /// Messages without a stream, grouped by stream.
    waiting: VecDeque<Bytes>,
    /// The group behind those, which may still grow.
    open: BytesMut,
    /// Streams that QUIC has not taken completely, in the order in which they were opened.
    unfinished: VecDeque<Writer>,
    /// Whether QUIC did not take everything at the last attempt.
    is_blocked: bool,
}

impl Unordered {
    /// Adds whole frames.
    pub(crate) fn push(&mut self, mut frames: Bytes) {
        while !frames.is_empty() {
            let frame = frames.split_to(codec::first_len(&frames));
            if self.open.len() + frame.len() > UNORDERED_BYTES_MAX {
                self.close_group();
            }

            if frame.len() > UNORDERED_BYTES_MAX {
                self.waiting.push_back(frame);
            } else {
                self.open.extend_from_slice(&frame);
            }
        }
    }

    /// Bytes that are not written yet.
    pub(crate) fn held_bytes(&self) -> usize {
        let groups = self.waiting.iter().map(Bytes::len);
        self.open.len() + groups.chain(self.unfinished.iter().map(Writer::held_bytes)).sum::<usize>()
    }

    /// Whether everything was written.
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.open.is_empty() && self.unfinished.is_empty()
    }

    /// Whether more messages would have to wait.
    pub(crate) fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    /// Writes as much as flow control and the limit of streams allow. Returns the number of written bytes.
    pub(crate) fn write(&mut self, quic: &mut Connection) -> usize {
        let mut written = 0;
        self.unfinished.retain_mut(|writer| {
            written += writer.write(quic);
            !end(writer, quic)
        });
        if planted!(UnorderedBytesStay) {
            written = 0;
        }

        self.close_group();
        while !self.waiting.is_empty()
            && let Some(stream) = quic.streams().open(Dir::Uni)
        {
            let mut writer = Writer::default();
            writer.push(self.waiting.pop_front().expect("it is not empty"));
            writer.opened_with(stream, Bytes::from_static(&[STREAM_UNORDERED]));

            written += writer.write(quic);
            if !end(&writer, quic) {
                self.unfinished.push_back(writer);
            }
        }

        self.is_blocked = !self.is_empty();
        written
    }

    pub(crate) fn is_writing(&self, stream: StreamId) -> bool {
        self.unfinished.iter().any(|writer| writer.stream() == Some(stream))
    }

    /// Handles QUIC's report that a stream accepts data again, if it is one of these.
    pub(crate) fn writable(&mut self, stream: StreamId) {
        if let Some(writer) = self.unfinished.iter_mut().find(|writer| writer.stream() == Some(stream)) {
            writer.unblocked();
        }
    }

    fn close_group(&mut self) {
        if !self.open.is_empty() {
            self.waiting.push_back(self.open.split().freeze());
        }
    }
}

/// Ends the stream if everything was written. Returns whether it did.
fn end(writer: &Writer, quic: &mut Connection) -> bool {
    if !writer.is_empty() {
        return false;
    }
    if let Some(stream) = writer.stream() {
        // Fails if the peer has stopped the stream, which does not matter here.
        let _ = quic.send_stream(stream).finish();
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A frame of `len` bytes with its length.
    fn frame_of(len: usize) -> Vec<u8> {
        let mut frame = (len as u32 - 4).to_le_bytes().to_vec();
        frame.resize(len, 0);
        frame
    }

    #[test]
    fn small_messages_share_a_stream_and_large_ones_do_not() {
        let mut unordered = Unordered::default();
        let half = UNORDERED_BYTES_MAX / 2;
        unordered.push([half, half, 7].map(frame_of).concat().into());
        unordered.push([UNORDERED_BYTES_MAX + 1, 8].map(frame_of).concat().into());

        unordered.close_group();
        let lengths: Vec<_> = unordered.waiting.iter().map(Bytes::len).collect();
        assert_eq!(lengths, [2 * half, 7, UNORDERED_BYTES_MAX + 1, 8]);
    }
}
