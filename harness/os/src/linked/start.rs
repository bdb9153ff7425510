//! The start of a node whose code a thread runs.

use std::marker::PhantomData;
use std::os::fd::RawFd;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use litemap::LiteMap;

use super::slot::Slot;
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
    /// The Unix sockets for which its threads wait in virtual time, each with its inode.
    pub(super) unix_sockets: Mutex<LiteMap<RawFd, u64>>,
    /// Set if its threads take turns.
    pub threads: Option<NodeThreads>,
    /// The descriptors that those threads have given to `flock`, each with its inode.
    pub(super) file_locks: Mutex<LiteMap<RawFd, u64>>,
}

thread_local! {
    /// It has no destructor, so that it can be read at any time.
    static CURRENT: Slot<Start> = const { Slot::new() };
}

/// Lets a thread belong to a start. Dropping it returns the thread to the start that it had before.
#[must_use]
pub struct Following {
    before: Option<Arc<Start>>,
    _not_send: PhantomData<*const ()>,
}

impl Start {
    /// A start whose clocks are not ahead.
    pub fn new(threads: Option<NodeThreads>) -> Self {
        Self { threads, ..Self::default() }
    }
}

/// Lets this thread belong to a start, until the result is dropped.
pub fn follow(start: &Arc<Start>) -> Following {
    Following { before: CURRENT.with(|slot| slot.replace(Some(start.clone()))), _not_send: PhantomData }
}

/// This thread's start, for a thread that it starts.
pub(super) fn current() -> Option<Arc<Start>> {
    CURRENT.with(Slot::cloned)
}

/// Acts on this thread's start, if the thread has one.
#[inline]
pub fn with<T>(act: impl FnOnce(&Start) -> T) -> Option<T> {
    CURRENT.with(|slot| slot.with(act))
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
        CURRENT.with(|slot| slot.replace(self.before.take()));
    }
}
