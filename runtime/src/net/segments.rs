//! Reuses the buffers of datagrams that arrive in bulk.
//!
//! Each datagram has a buffer of exactly its size, so that a message that is kept for long pins no more than its own datagram.
//! The datagrams of a coalesced batch all have one size, and most are free again by the next turn.

use std::collections::VecDeque;

use bytes::BytesMut;

/// The most memory that is kept for reuse.
const KEPT_BYTES_MAX: usize = 512 * 1024;
/// The most buffers, because each has a cost beside its bytes.
const KEPT_MAX: usize = 512;

/// Buffers of one size.
#[derive(Debug, Default)]
pub(super) struct SegmentBuffers {
    /// An empty handle to each buffer that was given out, oldest first.
    given: VecDeque<BytesMut>,
    len: usize,
}

impl SegmentBuffers {
    /// A copy of `datagram`.
    pub(super) fn copy(&mut self, datagram: &[u8]) -> BytesMut {
        let len = datagram.len();
        if std::mem::replace(&mut self.len, len) != len {
            self.given.clear();
        }

        let free = self.given.pop_front_if(|oldest| oldest.try_reclaim(len));
        let mut buffer = free.unwrap_or_else(|| BytesMut::with_capacity(len));
        buffer.extend_from_slice(datagram);
        let copy = buffer.split();

        self.given.push_back(buffer);
        if self.given.len() > KEPT_MAX || self.given.len() * len > KEPT_BYTES_MAX {
            self.given.pop_front();
        }
        copy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_is_reused_only_when_nothing_refers_to_it() {
        let mut buffers = SegmentBuffers::default();
        let kept = buffers.copy(&[1; 1_200]).freeze().slice(..2);
        let second = buffers.copy(&[2; 1_200]);
        assert_eq!(kept, [1, 1][..]);

        let address = kept.as_ptr();
        drop(kept);
        let third = buffers.copy(&[3; 1_200]);
        assert_eq!((third.as_ptr(), &third[..], &second[..]), (address, &[3; 1_200][..], &[2; 1_200][..]));
    }

    #[test]
    fn buffers_that_stay_in_use_are_forgotten() {
        for (len, kept) in [(4_096, KEPT_BYTES_MAX / 4_096), (1, KEPT_MAX)] {
            let mut buffers = SegmentBuffers::default();
            let _held: Vec<_> = (0..1_000).map(|_| buffers.copy(&vec![0; len])).collect();
            assert_eq!(buffers.given.len(), kept);
        }
    }
}
