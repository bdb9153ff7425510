//! How far the clocks of a machine are ahead of the simulation.
//!
//! Code that sleeps or spins on its thread must see time pass, although the simulation stands still. So it moves the clocks of its
//! machine ahead, and they then stand still until the simulation has caught up. No other machine notices.

use std::cell::Cell;
use std::ptr::NonNull;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// What the clocks of a machine read at least, in nanoseconds since the start of the run.
pub(super) type Ahead = Arc<AtomicU64>;

thread_local! {
    /// It has no destructor, so that it can be read at any time. A [`Following`] of this thread keeps it alive.
    static CURRENT: Cell<Option<NonNull<AtomicU64>>> = const { Cell::new(None) };
}

/// Lets a thread follow the clocks of a machine. These must be dropped in the reverse order of their making.
#[must_use]
pub(super) struct Following {
    _alive: Ahead,
    before: Option<NonNull<AtomicU64>>,
}

pub(super) fn follow(ahead: &Ahead) -> Following {
    Following { before: CURRENT.replace(Some(NonNull::from(&**ahead))), _alive: ahead.clone() }
}

/// Acts on that of this thread's machine, if the thread has one.
#[inline]
pub(super) fn with<T>(act: impl FnOnce(&AtomicU64) -> T) -> Option<T> {
    // SAFETY: the latest `Following` of this thread keeps it alive.
    Some(act(unsafe { CURRENT.get()?.as_ref() }))
}

impl Drop for Following {
    fn drop(&mut self) {
        CURRENT.set(self.before);
    }
}
