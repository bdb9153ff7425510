//! Encodes small requests and replies without an allocation for each.
//!
//! Such a body lives only until it is copied into the queue of a connection. So each thread has one buffer, which it uses
//! again and again.

use std::cell::Cell;

/// A buffer that becomes that of the thread when it is dropped, unless it is large.
pub(super) struct Scratch(pub(super) Vec<u8>);

/// The buffer of this thread, empty. It is taken out, because `serialize` may send.
#[inline]
pub(super) fn take() -> Vec<u8> {
    // A reply may be sent while the thread's locals are destroyed.
    SPARE.try_with(Cell::take).unwrap_or_default()
}

impl Drop for Scratch {
    #[inline]
    fn drop(&mut self) {
        if self.0.capacity() <= KEPT_BYTES_MAX {
            self.0.clear();
            let _destroyed = SPARE.try_with(|spare| spare.set(std::mem::take(&mut self.0)));
        }
    }
}

thread_local! {
    static SPARE: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

const KEPT_BYTES_MAX: usize = 1_024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_buffer_comes_back_once_and_empty_and_a_large_one_never() {
        drop(Scratch(vec![7; KEPT_BYTES_MAX]));
        drop(Scratch(vec![7; KEPT_BYTES_MAX + 1]));

        let again = take();
        assert_eq!((again.len(), again.capacity()), (0, KEPT_BYTES_MAX));
        assert_eq!(take().capacity(), 0);
    }
}
