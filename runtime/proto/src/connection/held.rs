//! The frames of one sender that wait behind an unfinished large body.
//!
//! They are copied into dense blocks, because a slice would keep its whole packet in memory.

use std::collections::VecDeque;

use bytes::{Buf, Bytes};

use crate::wire::codec::LENGTH_BYTES;

/// Frames share a block up to this size.
const BLOCK_BYTES: usize = 2_048;
/// Memory for a waiting sender besides its frames: unused parts of two blocks, and table entries.
pub(super) const SENDER_BYTES: usize = 2 * BLOCK_BYTES + 512;

/// Memory for a held frame.
pub(super) fn frame_bytes(frame: &[u8]) -> usize {
    LENGTH_BYTES + frame.len()
}

/// A queue of frames, each with its length in front.
#[derive(Debug, Default)]
pub(super) struct HeldFrames {
    blocks: VecDeque<Bytes>,
    /// The last block, which may still grow.
    open: Vec<u8>,
}

impl HeldFrames {
    pub(super) fn push(&mut self, frame: &[u8]) {
        if self.open.len() + frame_bytes(frame) > BLOCK_BYTES {
            self.close_block();
        }
        self.open.reserve(frame_bytes(frame));
        self.open.extend_from_slice(&(frame.len() as u32).to_le_bytes());
        self.open.extend_from_slice(frame);
    }

    pub(super) fn front(&mut self) -> Option<Bytes> {
        if self.blocks.is_empty() {
            self.close_block();
        }
        let block = self.blocks.front()?;
        let len = (&block[..]).get_u32_le() as usize;
        Some(block.slice(LENGTH_BYTES..LENGTH_BYTES + len))
    }

    /// Removes the frame that [`front`](Self::front) returned.
    pub(super) fn remove_front(&mut self) {
        let block = &mut self.blocks[0];
        let len = block.get_u32_le() as usize;
        block.advance(len);
        if block.is_empty() {
            self.blocks.pop_front();
            if self.blocks.len() < self.blocks.capacity() / 8 {
                self.blocks.shrink_to_fit();
            }
        }
    }

    fn close_block(&mut self) {
        if !self.open.is_empty() {
            self.blocks.push_back(std::mem::take(&mut self.open).into_boxed_slice().into());
        }
    }
}
