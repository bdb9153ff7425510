//! The number of allocations, counted by an allocator that binaries can install.
//!
//! Each thread has its own slot, so counting needs no locked instruction. Threads beyond the number of slots share the
//! last one, which is counted atomically.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

/// The number of slots.
const SLOTS: usize = 64;

/// The count of one thread. No other count shares its cache lines.
#[repr(align(128))]
struct Slot(AtomicU64);

static COUNTS: [Slot; SLOTS] = [const { Slot(AtomicU64::new(0)) }; SLOTS];
static NEXT: AtomicUsize = AtomicUsize::new(0);

/// The state of a thread.
struct Own {
    /// Its slot, once it has one.
    slot: Cell<usize>,
    /// How many calls of [`uncounted`] it is in.
    apart: Cell<u32>,
    /// Its allocations, if its loads [count no others](count_only_this_thread).
    alone: Cell<Option<u64>>,
}

thread_local! {
    static OWN: Own = const { Own { slot: Cell::new(usize::MAX), apart: Cell::new(0), alone: Cell::new(None) } };
}

/// The system's allocator, counted. Install it in a binary with `#[global_allocator]`.
#[derive(Debug, Clone, Copy)]
pub struct Counting;

/// Allocations and reallocations of this process so far; `None` where [`Counting`] is not installed.
#[must_use]
pub fn allocations() -> Option<u64> {
    // A program that has it installed has allocated before it gets here.
    Some(COUNTS.iter().map(|slot| slot.0.load(Relaxed)).sum()).filter(|count| *count > 0)
}

/// Makes loads on this thread count only its own allocations. A simulation is one thread, and what others do at the same
/// time would make its figures vary.
pub fn count_only_this_thread() {
    OWN.with(|own| own.alone.set(Some(0)));
}

/// The allocations that a load on this thread counts.
pub fn allocations_of_load() -> Option<u64> {
    allocations().map(|all| OWN.with(|own| own.alone.get()).unwrap_or(all))
}

/// Runs `act` without counting its allocations: what the harness does for itself is no cost of a message.
pub fn uncounted<T>(act: impl FnOnce() -> T) -> T {
    struct CountAgain;
    impl Drop for CountAgain {
        fn drop(&mut self) {
            OWN.with(|own| own.apart.set(own.apart.get() - 1));
        }
    }
    OWN.with(|own| own.apart.set(own.apart.get() + 1));
    let _count_again = CountAgain;
    act()
}

/// Like [`uncounted`], for each poll of a future. Other tasks are counted while it waits.
pub async fn uncounted_future<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    poll_fn(|cx| uncounted(|| future.as_mut().poll(cx))).await
}

fn count() {
    let slot = OWN.try_with(|own| {
        if own.apart.get() > 0 {
            return None;
        }
        own.alone.set(own.alone.get().map(|count| count + 1));
        if own.slot.get() == usize::MAX {
            own.slot.set(NEXT.fetch_add(1, Relaxed).min(SLOTS - 1));
        }
        Some(own.slot.get())
    });
    // A thread that is ending has no slot any more.
    let Some(slot) = slot.unwrap_or(Some(SLOTS - 1)) else { return };
    match slot {
        own if own < SLOTS - 1 => {
            let count = &COUNTS[own].0;
            count.store(count.load(Relaxed) + 1, Relaxed);
        }
        shared => {
            COUNTS[shared].0.fetch_add(1, Relaxed);
        }
    }
}

// SAFETY: every call is passed on unchanged to the system's allocator, and counting allocates nothing.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count();
        // SAFETY: as our caller promised.
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count();
        // SAFETY: as our caller promised.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: as our caller promised.
        unsafe { System.dealloc(pointer, layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count();
        // SAFETY: as our caller promised.
        unsafe { System.realloc(pointer, layout, size) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For all unit tests of this crate.
    #[global_allocator]
    static ALLOCATOR: Counting = Counting;

    #[test]
    fn a_thread_that_counts_alone_leaves_out_other_threads_and_what_is_uncounted() {
        count_only_this_thread();
        count();
        uncounted(count);
        uncounted(|| std::thread::spawn(count).join()).expect("it ends");
        count();

        assert_eq!(allocations_of_load(), Some(2));
    }
}
