//! Outgoing unordered messages: small ones share a stream of up to one packet, others have a stream of their
//! own.
//!
//! A lost packet delays only the messages in it. These streams count towards the peer's stream limit and the
//! connection's windows, like those of large bodies.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use quinn_proto::{Connection, Dir, StreamId};

use super::streams::{PRIORITY_BULK, STREAM_UNORDERED};
use super::writer::Writer;
use crate::limits::UNORDERED_BYTES_MAX;

/// Queued messages, grouped by stream.
#[derive(Debug, Default)]
pub(crate) struct Batches {
    whole: Vec<Bytes>,
    /// The last group, which may still grow.
    open: BytesMut,
}

impl Batches {
    pub(crate) fn is_empty(&self) -> bool {
        self.whole.is_empty() && self.open.is_empty()
    }

    /// Adds one frame. Returns its length in bytes.
    pub(crate) fn put(&mut self, write: impl FnOnce(&mut BytesMut)) -> usize {
        let before = self.open.len();
        write(&mut self.open);
        let added = self.open.len() - before;
        if self.open.len() > UNORDERED_BYTES_MAX {
            // Too large for the group: start a new one.
            let last = self.open.split_off(before);
            self.close();
            self.open = last;
            if self.open.len() > UNORDERED_BYTES_MAX {
                self.close();
            }
        }
        added
    }

    /// Queued bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.open.len() + self.whole.iter().map(Bytes::len).sum::<usize>()
    }

    fn close(&mut self) {
        if !self.open.is_empty() {
            self.whole.push(self.open.split().freeze());
        }
    }

    fn take(&mut self) -> impl Iterator<Item = Bytes> {
        self.close();
        self.whole.drain(..)
    }
}

/// The streams with unordered messages of one connection.
#[derive(Debug, Default)]
pub(crate) struct Unordered {
    waiting: VecDeque<Bytes>,
    /// Streams that QUIC has not taken completely, in the order in which they were opened.
    unfinished: VecDeque<Writer>,
}

impl Unordered {
    pub(crate) fn take(&mut self, batches: &mut Batches) {
        self.waiting.extend(batches.take());
    }

    /// Bytes that are not written yet.
    pub(crate) fn held_bytes(&self) -> usize {
        self.waiting.iter().map(Bytes::len).chain(self.unfinished.iter().map(Writer::held_bytes)).sum()
    }

    /// Whether everything was written.
    pub(crate) fn is_written(&self) -> bool {
        self.waiting.is_empty() && self.unfinished.is_empty()
    }

    /// Writes as much as flow control allows. Returns the number of written bytes, and whether QUIC ran out
    /// of streams.
    pub(crate) fn write(&mut self, quic: &mut Connection, may_open: bool) -> (usize, bool) {
        let mut released = 0;
        self.unfinished.retain_mut(|writer| {
            released += writer.write(quic, usize::MAX);
            !end(writer, quic)
        });
        if planted!(UnorderedBytesStay) {
            released = 0;
        }
        if self.waiting.is_empty() || !may_open {
            return (released, false);
        }
        while let Some(batch) = self.waiting.pop_front() {
            let Some(stream) = quic.streams().open(Dir::Uni) else {
                self.waiting.push_front(batch);
                return (released, true);
            };
            // Cannot fail on a new stream.
            let _ = quic.send_stream(stream).set_priority(PRIORITY_BULK);
            let mut writer = Writer::default();
            writer.push(batch);
            writer.opened_with(stream, Bytes::from_static(&[STREAM_UNORDERED]));
            released += writer.write(quic, usize::MAX);
            if !end(&writer, quic) {
                self.unfinished.push_back(writer);
            }
        }
        (released, false)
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

    fn lengths(batches: &mut Batches) -> Vec<usize> {
        batches.take().map(|batch| batch.len()).collect()
    }

    fn put(batches: &mut Batches, len: usize) {
        assert_eq!(batches.put(|out| out.resize(out.len() + len, 0)), len);
    }

    #[test]
    fn small_messages_share_a_stream_and_large_ones_do_not() {
        let mut batches = Batches::default();
        let half = UNORDERED_BYTES_MAX / 2;
        for len in [half, half, 1, UNORDERED_BYTES_MAX + 1, 5] {
            put(&mut batches, len);
        }
        assert_eq!(lengths(&mut batches), [2 * half, 1, UNORDERED_BYTES_MAX + 1, 5]);
        assert!(batches.is_empty());
        assert_eq!(lengths(&mut batches), [0; 0]);
    }
}
