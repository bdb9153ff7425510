//! Which simulation has each descriptor of the program. Through this, a simulation learns of a `close` on any thread.
//!
//! It is a `static`, because all threads share the numbers of descriptors. It neither locks nor allocates, because a signal
//! handler and a forked child may call `close` too.

use std::os::fd::RawFd;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

/// Stands for one simulation.
pub(super) struct Owner(u32);

impl Owner {
    pub(super) fn take(&self, number: RawFd) {
        if let Some(owner) = owner_of(number) {
            owner.store(self.0, SeqCst);
        }
    }

    pub(super) fn give_up(&self, number: RawFd) {
        if let Some(owner) = owner_of(number) {
            // Another simulation may have the number by now.
            let _lost = owner.compare_exchange(self.0, NO_OWNER, SeqCst, SeqCst);
        }
    }

    /// Whether a descriptor that it has taken was closed elsewhere.
    pub(super) fn has_lost(&self, number: RawFd) -> bool {
        owner_of(number).is_some_and(|owner| owner.load(SeqCst) != self.0)
    }
}

impl Default for Owner {
    fn default() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(NO_OWNER + 1);
        Self(NEXT.fetch_add(1, SeqCst))
    }
}

/// Takes a descriptor from its owner. This must happen before the kernel can give the number out again.
pub(crate) fn disown(number: RawFd) {
    if owner_of(number).is_some_and(|owner| owner.swap(NO_OWNER, SeqCst) != NO_OWNER) {
        LOSSES.fetch_add(1, SeqCst);
    }
}

/// How many descriptors all simulations have lost. A simulation looks for its own when this changes.
#[inline]
pub fn losses() -> u32 {
    LOSSES.load(SeqCst)
}

fn owner_of(number: RawFd) -> Option<&'static AtomicU32> {
    OWNERS.get(usize::try_from(number).ok()?)
}

/// The highest limit on open files that a run sets.
const FILES_MAX: usize = 1 << 20;
/// Zero, so that only the used pages of [`OWNERS`] take memory.
const NO_OWNER: u32 = 0;

static OWNERS: [AtomicU32; FILES_MAX] = [const { AtomicU32::new(NO_OWNER) }; FILES_MAX];
static LOSSES: AtomicU32 = AtomicU32::new(0);
