//! The start of a node whose code a thread runs.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::os::fd::RawFd;
use std::ptr::NonNull;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use super::threads::NodeThreads;
use crate::files::Life;

/// What all threads of one start of a node share.
#[derive(Default)]
pub struct Start {
    /// What its clocks read at least, in nanoseconds since the start of the run.
    ///
    /// Code that sleeps or spins on its thread must see time pass, although the simulation stands still. So it moves the clocks
    /// of its node ahead, and they then stand still until the simulation has caught up. No other node notices.
    pub ahead_ns: AtomicU64,
    /// Whether it has crashed.
    pub life: Life,
    /// Set if its threads take turns.
    pub threads: Option<NodeThreads>,
    /// The descriptors that those threads have given to `flock`, each with its inode.
    pub(super) file_locks: Mutex<BTreeMap<RawFd, u64>>,
}

thread_local! {
    /// It has no destructor, so that it can be read at any time. A [`Following`] of this thread keeps it alive.
    static CURRENT: Cell<Option<NonNull<Start>>> = const { Cell::new(None) };
}

/// Lets a thread belong to a start. These must be dropped in the reverse order of their making.
#[must_use]
pub struct Following {
    _alive: Arc<Start>,
    before: Option<NonNull<Start>>,
}

impl Start {
    /// A start whose clocks are not ahead.
    pub fn new(threads: Option<NodeThreads>) -> Self {
        Self { threads, ..Self::default() }
    }
}

/// Lets this thread belong to a start, until the result is dropped.
pub fn follow(start: &Arc<Start>) -> Following {
    Following { before: CURRENT.replace(NonNull::new(Arc::as_ptr(start).cast_mut())), _alive: start.clone() }
}

/// This thread's start, for a thread that it starts.
pub(super) fn current() -> Option<Arc<Start>> {
    let start = CURRENT.get()?.as_ptr();
    // SAFETY: the pointer is that of the `Arc` which the latest `Following` of this thread holds.
    unsafe {
        Arc::increment_strong_count(start);
        Some(Arc::from_raw(start))
    }
}

/// Acts on this thread's start, if the thread has one.
#[inline]
pub fn with<T>(act: impl FnOnce(&Start) -> T) -> Option<T> {
    // SAFETY: the latest `Following` of this thread keeps it alive.
    Some(act(unsafe { CURRENT.get()?.as_ref() }))
}

/// Whether this thread runs code of a node that has crashed. On a real machine that code would not run, so nothing counts that
/// it records, logs or panics with.
pub fn has_crashed() -> bool {
    with(|start| start.life.is_over()) == Some(true)
}

/// Whether this thread runs the destructors of a node that was killed. A real crash runs none, so their panics do not count.
pub fn is_killed() -> bool {
    with(|start| start.life.is_killed()) == Some(true)
}

impl Drop for Following {
    fn drop(&mut self) {
        CURRENT.set(self.before);
    }
}
