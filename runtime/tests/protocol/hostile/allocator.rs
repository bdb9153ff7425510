//! Measures the heap of the current thread.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

/// What the system's allocator needs for each block besides its content.
const HEADER_BYTES: isize = 16;

thread_local! {
    /// Growth since [`reset`], now and at most.
    static GROWTH: Cell<(isize, isize)> = const { Cell::new((0, 0)) };
}

pub(super) fn reset() {
    GROWTH.set((0, 0));
}

/// The highest growth since [`reset`], in MiB, rounded up.
pub(super) fn peak_mib() -> usize {
    GROWTH.get().1.unsigned_abs().div_ceil(1 << 20)
}

fn grow(bytes: isize) {
    GROWTH.with(|growth| {
        let (before, peak) = growth.get();
        let now = before + bytes;
        growth.set((now, if now > peak { now } else { peak }));
    });
}

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

// SAFETY: Every call is passed on to the system's allocator unchanged, and counting does not allocate.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        grow(layout.size() as isize + HEADER_BYTES);
        // SAFETY: The caller's guarantees apply.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        grow(-(layout.size() as isize) - HEADER_BYTES);
        // SAFETY: The caller's guarantees apply.
        unsafe { System.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        grow(size as isize - layout.size() as isize);
        // SAFETY: The caller's guarantees apply.
        unsafe { System.realloc(block, layout, size) }
    }
}
