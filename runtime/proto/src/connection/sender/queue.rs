//! The signals of one flow that wait for their turn, in order.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};

use crate::constants::drawn;
use crate::limits::BULK_BYTES_MIN;
use crate::wire::{codec, frame};

/// A part of a queue.
#[derive(Debug)]
pub(super) enum Item {
    /// Whole frames, each with its length.
    Frames(Bytes),
    /// A body for a stream of its own. An unordered message has no stub, and its body is its whole frame.
    Body { stub: Option<Bytes>, body: Bytes },
    /// A QUIC datagram.
    Datagram(Bytes),
}

impl Item {
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Frames(bytes) | Self::Datagram(bytes) => bytes.len(),
            Self::Body { stub, body } => stub.as_ref().map_or(0, Bytes::len) + body.len(),
        }
    }
}

/// The queue of a flow.
#[derive(Debug, Default)]
pub(super) struct Queue {
    items: VecDeque<Item>,
    /// Frames behind `items` that came in small portions. Each item costs about 100 bytes besides its content.
    tail: BytesMut,
}

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty() && self.tail.is_empty()
    }

    /// The bytes of all items, summed over their buffers.
    pub(super) fn held_bytes(&self) -> usize {
        self.items.iter().map(Item::len).sum::<usize>() + self.tail.len()
    }

    pub(super) fn signals(&self) -> u64 {
        let signals = self.items.iter().map(|item| match item {
            Item::Frames(frames) => count_frames(frames),
            Item::Body { stub: Some(stub), body } if frame::is_batch_stub(stub) => count_frames(body),
            Item::Body { .. } | Item::Datagram(_) => 1,
        });
        signals.sum::<u64>() + count_frames(&self.tail)
    }

    pub(super) fn push(&mut self, item: Item) {
        match item {
            Item::Frames(frames) if frames.len() < COPY_BELOW_BYTES && !self.is_empty() => {
                if self.tail.len() + frames.len() > drawn("tail of a queue", TAIL_BYTES_MAX) {
                    self.close_tail();
                }
                self.tail.extend_from_slice(&frames);
            }
            item => {
                self.close_tail();
                self.items.push_back(item);
            }
        }
    }

    pub(super) fn front(&mut self) -> Option<&Item> {
        if self.items.is_empty() {
            self.close_tail();
        }
        self.items.front()
    }

    /// Removes the item that [`front`](Self::front) has returned.
    pub(super) fn pop(&mut self) -> Option<Item> {
        self.items.pop_front()
    }

    /// Puts an item in front of all others.
    pub(super) fn put_back(&mut self, item: Item) {
        self.items.push_front(item);
    }

    /// Removes frames from the front, which must be [`Item::Frames`]: the first one, and then as many as fit into `max` bytes
    /// altogether.
    pub(super) fn take_frames(&mut self, max: usize) -> Bytes {
        let Some(Item::Frames(frames)) = self.items.front_mut() else {
            unreachable!("the caller has seen frames at the front")
        };

        let mut end = if frames.len() <= max { frames.len() } else { codec::first_len(frames) };
        while end < frames.len() {
            let next = end + codec::first_len(&frames[end..]);
            if next > max {
                return frames.split_to(end);
            }
            end = next;
        }

        let frames = std::mem::take(frames);
        self.items.pop_front();
        frames
    }

    /// Removes just enough frames from the front to make up a large body. `None` if there are too few in a row.
    pub(super) fn take_batch(&mut self) -> Option<Bytes> {
        if !self.begins_with_batch() {
            return None;
        }

        let mut parts = Vec::new();
        let mut bytes = 0;
        while bytes < BULK_BYTES_MIN && self.front().is_some() {
            let part = self.take_frames(BULK_BYTES_MIN - bytes);
            bytes += part.len();
            parts.push(part);
        }
        if parts.len() == 1 { parts.pop() } else { Some(parts.concat().into()) }
    }

    fn begins_with_batch(&self) -> bool {
        let mut bytes = 0;
        for item in &self.items {
            let Item::Frames(frames) = item else { return false };
            bytes += frames.len();
            if bytes >= BULK_BYTES_MIN {
                return true;
            }
        }
        bytes + self.tail.len() >= BULK_BYTES_MIN
    }

    fn close_tail(&mut self) {
        if !self.tail.is_empty() {
            // A copy, because the buffer may have grown to twice its content.
            self.items.push_back(Item::Frames(Bytes::copy_from_slice(&self.tail)));
            self.tail.clear();
        }
    }
}

fn count_frames(mut frames: &[u8]) -> u64 {
    let mut count = 0;
    while !frames.is_empty() {
        frames = &frames[codec::first_len(frames)..];
        count += 1;
    }
    count
}

/// Fewer bytes are copied behind the frames that wait already.
const COPY_BELOW_BYTES: usize = 2 * 1024;
/// The most that is copied into one buffer.
const TAIL_BYTES_MAX: usize = 16 * 1024;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::signal::TargetRef;

    /// A frame of `len` bytes with its length, filled with `byte`.
    fn frame_of(len: usize, byte: u8) -> Bytes {
        let mut out = BytesMut::new();
        frame::put_message(&mut out, 1, TargetRef::Serial(2), &vec![byte; len - 7]);
        out.freeze()
    }

    #[test]
    fn tiny_portions_are_kept_dense_and_come_out_in_order() {
        let frames: Vec<Bytes> = (0..=255).cycle().take(10_000).map(|byte| frame_of(10, byte)).collect();
        let mut queue = Queue::default();
        frames.iter().for_each(|frame| queue.push(Item::Frames(frame.clone())));
        assert!(queue.items.len() <= 100_000 / TAIL_BYTES_MAX + 2, "{} items", queue.items.len());

        let mut taken = Vec::new();
        while queue.front().is_some() {
            taken.extend(queue.take_frames(4_096));
        }
        assert_eq!(taken, frames.concat());
    }

    #[test]
    fn frames_are_taken_whole_and_the_first_one_whatever_its_size() {
        let mut queue = Queue::default();
        queue.push(Item::Frames([500, 100, 100, 100].map(|len| frame_of(len, 0)).concat().into()));

        let lengths = [1, 299, 1].map(|max| queue.take_frames(max).len());
        assert_eq!(lengths, [500, 200, 100]);
        assert!(queue.is_empty());
    }
}
