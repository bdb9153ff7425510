//! Reuses the buffers of large bodies.
//!
//! The allocator returns memory of this size to the system, and the next body then pays a page fault for every 4 KiB.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use bytes::Bytes;

use crate::limits::{BULK_BYTES_MIN, SPARE_BYTES_MAX};

/// The spare buffers of one node. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct BodyBuffers(Arc<Mutex<Spare>>);

#[derive(Debug, Default)]
struct Spare {
    /// The one that was used last is at the end, and the most likely to be cached.
    buffers: Vec<Vec<u8>>,
    bytes: usize,
    demand: Demand,
}

/// When a buffer was last asked for, counted in calls of [`BodyBuffers::trim`].
#[derive(Debug, Default, PartialEq, Eq)]
enum Demand {
    SinceLastTrim,
    BeforeLastTrim,
    /// Nothing is kept.
    #[default]
    LongAgo,
}

/// A body whose buffer becomes spare when the last reference is dropped.
struct Body {
    buffer: Vec<u8>,
    home: Weak<Mutex<Spare>>,
}

impl BodyBuffers {
    /// A copy of a large body.
    #[must_use]
    pub fn copy(&self, body: &[u8]) -> Bytes {
        let mut buffer = self.take(body.len());
        buffer.extend_from_slice(body);
        self.share(buffer)
    }

    /// An empty buffer with room for `len` bytes, and for at most an eighth more.
    pub(crate) fn take(&self, len: usize) -> Vec<u8> {
        let mut spare = lock(&self.0);
        spare.demand = Demand::SinceLastTrim;
        let fits = |buffer: &Vec<u8>| (len..=len + len / 8).contains(&buffer.capacity());
        let Some(at) = spare.buffers.iter().rposition(fits) else {
            drop(spare);
            return Vec::with_capacity(len);
        };

        let buffer = spare.buffers.remove(at);
        spare.bytes -= buffer.capacity();
        buffer
    }

    /// Makes a body of a filled buffer.
    pub(crate) fn share(&self, buffer: Vec<u8>) -> Bytes {
        Bytes::from_owner(Body { buffer, home: Arc::downgrade(&self.0) })
    }

    /// Frees the spare buffers, unless one was asked for since the last call and another call will follow.
    pub(crate) fn trim(&self, is_last: bool) {
        let mut spare = lock(&self.0);
        if spare.demand == Demand::SinceLastTrim && !is_last {
            spare.demand = Demand::BeforeLastTrim;
        } else {
            *spare = Spare::default();
        }
    }
}

impl Spare {
    /// Adds a buffer. The oldest make room for it.
    fn add(&mut self, buffer: Vec<u8>) {
        if self.demand == Demand::LongAgo {
            return;
        }
        self.bytes += buffer.capacity();
        self.buffers.push(buffer);
        while self.bytes > SPARE_BYTES_MAX {
            self.bytes -= self.buffers.remove(0).capacity();
        }
    }
}

impl AsRef<[u8]> for Body {
    fn as_ref(&self) -> &[u8] {
        &self.buffer
    }
}

impl Drop for Body {
    fn drop(&mut self) {
        // Smaller bodies have a stream of their own only on slow paths, and would make the list long.
        if self.buffer.len() > BULK_BYTES_MIN
            && let Some(home) = self.home.upgrade()
        {
            self.buffer.clear();
            lock(&home).add(std::mem::take(&mut self.buffer));
        }
    }
}

/// No panic can leave the list half changed.
fn lock(spare: &Mutex<Spare>) -> MutexGuard<'_, Spare> {
    spare.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    fn spare_bytes(buffers: &BodyBuffers) -> usize {
        lock(&buffers.0).buffers.iter().map(Vec::capacity).sum()
    }

    #[test]
    fn a_buffer_is_reused_once_no_slice_of_its_body_is_left() {
        let buffers = BodyBuffers::default();
        let slice = buffers.copy(&vec![1; MIB]).slice(..2);
        let second = buffers.copy(&vec![2; MIB]);
        assert_eq!((&slice[..], spare_bytes(&buffers)), (&[1, 1][..], 0));

        let address = slice.as_ptr();
        drop(slice);
        let third = buffers.copy(&vec![3; MIB - 100]);
        assert_eq!(third.as_ptr(), address);
        assert!(third == vec![3; MIB - 100] && second == vec![2; MIB]);
    }

    #[test]
    fn a_body_does_not_get_a_much_larger_buffer() {
        let buffers = BodyBuffers::default();
        drop(buffers.copy(&vec![0; MIB]));
        assert_eq!(buffers.take(MIB / 2).capacity(), MIB / 2);
        assert_eq!(spare_bytes(&buffers), MIB);
    }

    #[test]
    fn spare_buffers_are_bounded_and_freed_when_nothing_asks_for_them() {
        let buffers = BodyBuffers::default();
        let bodies: Vec<_> = (0..2 * SPARE_BYTES_MAX / MIB).map(|_| buffers.copy(&vec![0; MIB])).collect();
        drop((bodies, buffers.copy(b"small")));
        buffers.trim(false);
        assert_eq!(spare_bytes(&buffers), SPARE_BYTES_MAX);
        buffers.trim(false);
        assert_eq!(spare_bytes(&buffers), 0);
    }

    #[test]
    fn nothing_is_kept_after_the_last_heartbeat() {
        let buffers = BodyBuffers::default();
        let unread = buffers.copy(&vec![0; MIB]);
        drop(buffers.copy(&vec![0; MIB]));
        buffers.trim(true);
        drop(unread);
        assert_eq!(spare_bytes(&buffers), 0);
    }
}
