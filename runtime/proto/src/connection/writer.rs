//! Writes queued chunks to a QUIC stream as far as flow control allows.

use std::collections::VecDeque;

use bytes::{Buf, Bytes};
use quinn_proto::{Connection, StreamId, WriteError};

use crate::constants::drawn;

/// From this many waiting chunks on, small ones are merged: each costs about 100 bytes besides its content.
const MERGE_FROM_CHUNKS: usize = 256;
/// The largest result of a merge.
const MERGED_BYTES_MAX: usize = 1_024;

/// A stream and the chunks queued for it.
#[derive(Debug, Default)]
pub(crate) struct Writer {
    stream: Option<StreamId>,
    chunks: VecDeque<Bytes>,
    waiting_bytes: usize,
    /// Unwritten bytes of the preface. They are not part of the budget.
    preface_bytes: usize,
    /// QUIC accepts no more data, and will send an event when it does.
    blocked: bool,
}

impl Writer {
    pub(crate) fn new(stream: StreamId) -> Self {
        Self { stream: Some(stream), ..Self::default() }
    }

    pub(crate) fn stream(&self) -> Option<StreamId> {
        self.stream
    }

    /// Sets the stream. Chunks that were queued before are written first.
    pub(crate) fn opened(&mut self, stream: StreamId) {
        self.stream = Some(stream);
    }

    /// Sets the stream and puts `preface` in front of the queue. It has to wait like other data: a new stream
    /// accepts nothing while the connection's flow control is used up.
    pub(crate) fn opened_with(&mut self, stream: StreamId, preface: Bytes) {
        self.stream = Some(stream);
        self.preface_bytes = preface.len();
        self.chunks.push_front(preface);
    }

    pub(crate) fn push(&mut self, chunk: Bytes) {
        self.waiting_bytes += chunk.len();
        if self.chunks.len() >= drawn("unmerged chunks", MERGE_FROM_CHUNKS)
            && let Some(last) = self.chunks.back_mut()
            && last.len() + chunk.len() <= MERGED_BYTES_MAX
        {
            *last = [&last[..], &chunk].concat().into();
        } else {
            self.chunks.push_back(chunk);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    pub(crate) fn waiting_bytes(&self) -> usize {
        self.waiting_bytes
    }

    /// What [`waiting_bytes`](Self::waiting_bytes) should be, summed over the chunks.
    pub(crate) fn held_bytes(&self) -> usize {
        self.chunks.iter().map(Bytes::len).sum::<usize>() - self.preface_bytes
    }

    /// Notes that the stream accepts data again.
    pub(crate) fn unblocked(&mut self) {
        self.blocked = false;
    }

    pub(crate) fn is_blocked(&self) -> bool {
        self.blocked
    }

    /// Writes as much as flow control allows. Returns the number of written bytes, without the preface.
    pub(crate) fn write(&mut self, quic: &mut Connection) -> usize {
        self.write_up_to(quic, usize::MAX)
    }

    /// [`write`](Self::write) for at most `max` bytes.
    pub(crate) fn write_up_to(&mut self, quic: &mut Connection, max: usize) -> usize {
        let Some(stream) = self.stream else { return 0 };
        let mut written = 0;
        while written < max
            && !self.blocked
            && let Some(chunk) = self.chunks.front_mut()
        {
            // QUIC advances the chunk by what it takes, unless that is all of it.
            let mut stream = quic.send_stream(stream);
            let result = if chunk.len() > max - written {
                let result = stream.write_chunks(&mut [chunk.slice(..max - written)]);
                result.inspect(|progress| chunk.advance(progress.bytes))
            } else {
                let result = stream.write_chunks(std::slice::from_mut(chunk));
                result.inspect(|progress| (0..progress.chunks).for_each(|_| drop(self.chunks.pop_front())))
            };

            match result {
                Ok(progress) => written += self.without_preface(progress.bytes),
                Err(WriteError::Blocked) => self.blocked = true,
                // The peer stopped or reset the stream, so the rest cannot be delivered. The caller decides
                // what follows.
                Err(WriteError::Stopped(_) | WriteError::ClosedStream) => {
                    let left = self.chunks.drain(..).map(|chunk| chunk.len()).sum();
                    written += self.without_preface(left);
                }
            }
        }

        self.waiting_bytes = self.waiting_bytes.saturating_sub(written);
        written
    }

    fn without_preface(&mut self, bytes: usize) -> usize {
        let preface = bytes.min(self.preface_bytes);
        self.preface_bytes -= preface;
        bytes - preface
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_queue_of_tiny_chunks_is_dense_and_in_order() {
        let bytes: Vec<u8> = (0..=250).cycle().take(10 * MERGED_BYTES_MAX).collect();
        let mut writer = Writer::default();
        bytes.chunks(2).for_each(|chunk| writer.push(Bytes::copy_from_slice(chunk)));
        assert!(writer.chunks.len() <= MERGE_FROM_CHUNKS + 10, "{} chunks", writer.chunks.len());
        assert_eq!(writer.chunks.make_contiguous().concat(), bytes);
    }
}
