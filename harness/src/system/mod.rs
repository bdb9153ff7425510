//! The clocks and the randomness of the operating system, which a simulation replaces on its own threads.
//!
//! A program that contains the harness defines a few functions of the C library itself, so the standard library and every
//! crate get those. On a thread that has not [entered](enter) a simulation, they only pass the call on:
//! glibc's `posix_memalign` to `memalign`, the others to their originals.
//!
//! | File | Its one job |
//! |---|---|
//! | `symbols` | those functions |

// A second definition cannot be linked beside a static C library.
#[cfg(any(
    target_os = "macos",
    all(target_os = "linux", target_env = "gnu", not(target_feature = "crt-static"))
))]
mod symbols;

use std::cell::Cell;
use std::ptr::NonNull;
use std::sync::Arc;
use std::time::Duration;

/// What stands in for the operating system. It may use the real one.
pub(crate) trait Simulated: Send + Sync {
    /// What `Instant` reads. An allocator may ask, so this must not allocate.
    fn monotonic(&self) -> Duration;

    /// What `SystemTime` reads, since 1970.
    fn wall(&self) -> Duration;

    /// Fills a buffer with random bytes.
    fn fill(&self, bytes: &mut [u8]);

    /// The thread begins to wait for another one.
    fn waits(&self);

    /// Whether [`waits`](Self::waits) would now let other threads run, and wait for them.
    #[cfg(target_os = "macos")]
    fn runs_others_first(&self) -> bool;

    /// The thread has slept for this time, or has waited for it in vain.
    fn has_slept(&self, time: Duration);

    /// The thread may be spawning a task of tokio, which has its id already.
    fn may_spawn(&self);

    /// The thread uses something that no simulation can repeat.
    fn escapes(&self, escape: Escape);
}

/// A way out of a simulation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Escape {
    Socket,
    Thread,
    /// A task of `spawn_blocking` runs beside the simulation.
    BlockingTask,
}

thread_local! {
    /// It has no destructor, so that it can be read at any time. An [`Entered`] of this thread keeps it alive.
    static CURRENT: Cell<Option<NonNull<dyn Simulated>>> = const { Cell::new(None) };
}

/// Gives this thread a simulated system, until the result is dropped.
///
/// # Panics
/// If it has one.
pub(crate) fn enter(system: Arc<dyn Simulated>) -> Entered {
    let pointer = NonNull::from(&*system);
    assert!(CURRENT.replace(Some(pointer)).is_none(), "simulations are not nested");
    Entered { _system: system, _not_send: pointer }
}

/// Keeps a simulated system alive while its thread uses it.
#[must_use]
pub(crate) struct Entered {
    _system: Arc<dyn Simulated>,
    _not_send: NonNull<dyn Simulated>,
}

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(None);
    }
}

/// Does something with the real clocks and real randomness. It must not drop the [`Entered`] of this thread.
pub(crate) fn real<T>(work: impl FnOnce() -> T) -> T {
    struct Restore(Option<NonNull<dyn Simulated>>);

    impl Drop for Restore {
        fn drop(&mut self) {
            CURRENT.set(self.0);
        }
    }

    let _restore = Restore(CURRENT.take());
    work()
}
