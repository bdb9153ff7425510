//! Prepares glibc's allocator in the process of a simulation.

/// Most runs need less.
const RESERVED_BYTES: usize = 30 << 20;
const HUGE_PAGE_BYTES: usize = 2 << 20;

/// Each thread gets an arena of its own up to this number. glibc would allow eight for each processor.
const ARENAS_MAX: i32 = 256;

pub(super) fn fix_arenas() {
    // SAFETY: it only changes a setting.
    unsafe { libc::mallopt(libc::M_ARENA_MAX, ARENAS_MAX) };
}

/// Grows the heap of this thread in one step, and asks for huge pages. That spares a new process most of its page faults, which
/// are its largest cost. Memory is still taken only when it is used.
pub(super) fn reserve() {
    // SAFETY: the advice is for a part of the block and changes no content, and the block is never accessed.
    unsafe {
        // The block must come from the heap, and stay there.
        libc::mallopt(libc::M_MMAP_THRESHOLD, (RESERVED_BYTES + HUGE_PAGE_BYTES) as _);
        libc::mallopt(libc::M_TRIM_THRESHOLD, (2 * RESERVED_BYTES) as _);
        let block = libc::malloc(RESERVED_BYTES).cast::<u8>();
        if block.is_null() {
            return;
        }

        let skipped = block.align_offset(HUGE_PAGE_BYTES);
        libc::madvise(block.add(skipped).cast(), RESERVED_BYTES - HUGE_PAGE_BYTES, libc::MADV_HUGEPAGE);
        // The part before the first huge page is kept, so that allocations begin there.
        std::hint::black_box(libc::realloc(block.cast(), skipped));
    }
}
