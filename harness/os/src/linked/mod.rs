//! The clocks, the randomness and the sockets of the operating system, which a simulation replaces on its own threads.
//!
//! A program that contains the harness defines functions of the C library itself, so the standard library and every crate get
//! those. With glibc they are about 140, among them `read`, `write`, `close`, `ioctl` and `syscall`. On a thread that has
//! not [entered](enter) a simulation, they pass the call on. A call that closes a simulated socket also tells its simulation,
//! and a call that changes a file tells [the model of its disk](crate::files).
//!
//! The step `memcheck` of CI runs them under Valgrind.
//!
//! | File | Its one job |
//! |---|---|
//! | `symbols` | those functions |
//! | `start` | the start of a node to which a thread belongs |
//! | `threads` | what a thread that takes turns does instead of blocking |
//! | `family` | the threads that descend from a `main` |
//! | `slot` | keeps alive what a thread belongs to |
//! | `counter` | lets the tracer of programs trap `rdtsc` |
//! | `escape` | what a simulation does not control |

#![cfg_attr(
    not(all(shared_glibc, not(regatta_portable))),
    expect(dead_code, reason = "only the functions of glibc call all of it")
)]

#[cfg(traces_programs)]
pub(crate) mod counter;
mod escape;
pub mod family;
mod slot;
pub mod start;
// A second definition cannot be linked beside a static C library.
#[cfg(any(
    target_os = "macos",
    all(target_os = "linux", target_env = "gnu", not(target_feature = "crt-static"))
))]
mod symbols;
#[cfg(test)]
mod tests;
pub mod threads;

use std::cell::Cell;
use std::marker::PhantomData;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::MutexGuard;
use regatta_types::random::Random;

pub use self::escape::{Escape, Escapes};
use self::slot::Slot;
use crate::sockets::Sockets;
use crate::threads::{Limit, Threads};

/// Whether `epoll` and sockets are defined again. Only then does each simulated node have a tokio runtime and sockets of its own.
pub const HAS_SOCKETS: bool = cfg!(all(shared_glibc, not(regatta_portable)));

/// What stands in for the operating system. It may use the real one.
pub trait Simulated: Send + Sync {
    /// What `Instant` reads. An allocator may ask, so this must not allocate.
    fn monotonic(&self) -> Duration;

    /// The time since the start of the run, in nanoseconds. The clocks read it in whole ticks.
    fn now_ns(&self) -> u64;

    /// What `SystemTime` reads, since 1970.
    fn wall(&self) -> Duration;

    /// The same, but it does not count among the readings that move a polled clock ahead.
    fn peek_wall(&self) -> Duration {
        self.wall()
    }

    /// The source of its randomness.
    fn random(&self) -> MutexGuard<'_, Random>;

    /// The node whose code the thread runs.
    fn node(&self) -> Option<Arc<str>>;

    /// The sockets of all nodes, at the present time.
    fn sockets(&self) -> MutexGuard<'_, Sockets>;

    /// The thread begins to wait for another one.
    fn waits(&self);

    /// The thread waits without a timeout on the futex at this address. That takes one call of `wait`.
    fn waits_on(&self, address: usize, wait: &mut dyn FnMut());

    /// The thread wakes the futex at this address. Returns whether all threads that wait on it must be woken.
    fn wakes(&self, address: usize) -> bool;

    /// Whether [`waits`](Self::waits) would now let other threads run, and wait for them.
    #[cfg(target_os = "macos")]
    fn runs_others_first(&self) -> bool;

    /// The thread has slept for this time, or has waited for it in vain.
    fn has_slept(&self, time: Duration);

    /// The thread may be spawning a task of tokio, which has its id already.
    fn may_spawn(&self);

    /// The thread uses something that no simulation can repeat.
    fn escapes(&self, escape: Escape);

    /// The thread starts another one. Returns whether that is outside of the simulation.
    fn starts_thread(&self) -> bool;

    /// Whether a thread of a node may be running beside the simulation.
    fn has_real_threads(&self) -> bool;
}

thread_local! {
    /// These have no destructors, so that they can be read at any time.
    static SYSTEM: Slot<dyn Simulated> = const { Slot::new() };
    /// Whether calls bypass that system, as they do within [`real`].
    static IS_REAL: Cell<bool> = const { Cell::new(true) };
    /// See [`watch`].
    static WATCHER: Cell<Option<Watcher>> = const { Cell::new(None) };
}

/// What the harness does about the real sockets and the output of a node's thread.
#[derive(Clone, Copy)]
pub struct Watcher {
    /// Is called for each use of a real socket.
    pub note: fn(SocketUse),
    /// The address of the node with this name. It is asked only where sockets can be simulated.
    pub resolve: fn(&str) -> Option<IpAddr>,
    /// Gets what a simulated node prints, and returns whether that is to be printed.
    pub print: fn(&[u8]) -> bool,
}

/// What a thread does with a socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SocketUse {
    /// It opens one of IPv4 or IPv6.
    Open,
    /// It listens. This is seen only where sockets can be simulated.
    Listen,
}

/// Has this thread watched from now on.
pub fn watch(watcher: Watcher) {
    WATCHER.set(Some(watcher));
}

/// Gives this thread a simulated system, until the result is dropped.
///
/// # Panics
/// If it has one.
pub fn enter(system: Arc<dyn Simulated>) -> Entered {
    assert!(!is_simulated(), "simulations are not nested");
    let before = SYSTEM.with(|slot| slot.replace(Some(system)));
    IS_REAL.set(false);
    Entered { before, _not_send: PhantomData }
}

/// Keeps a thread in a simulated system until it is dropped.
#[must_use]
pub struct Entered {
    /// The system that an enclosing call of [`real`] bypasses.
    before: Option<Arc<dyn Simulated>>,
    _not_send: PhantomData<*const ()>,
}

impl Drop for Entered {
    fn drop(&mut self) {
        IS_REAL.set(true);
        SYSTEM.with(|slot| slot.replace(self.before.take()));
    }
}

/// Lets the models of real files see the system calls that this thread and its later threads make without the C library.
pub fn follow_raw_calls() {
    #[cfg(all(shared_glibc, not(regatta_portable)))]
    symbols::files::follow_raw_calls();
}

/// Releases the locks that the threads of a node have taken on files. They will never close those files.
pub fn release_file_locks(_start: &start::Start) {
    #[cfg(all(shared_glibc, not(regatta_portable)))]
    symbols::threads::file_locks::release_all(_start);
}

/// Lets the simulated thread with this id in the kernel give up its turn if it waits for a spin lock.
pub fn probe_for_spin_lock(_kernel_id: i32) {
    #[cfg(all(shared_glibc, not(regatta_portable)))]
    symbols::threads::spin_locks::probe(_kernel_id);
}

/// The call of the kernel in which a thread keeps its turn, while the simulation stands still. Looking takes half a second.
///
/// If the run is given up, the result has that thread's stack, and the thread never goes on.
pub fn blocking_call(_threads: &Threads, _is_given_up: bool) -> Option<Limit> {
    #[cfg(all(shared_glibc, not(regatta_portable)))]
    {
        symbols::threads::blocked::find(_threads, _is_given_up)
    }
    #[cfg(not(all(shared_glibc, not(regatta_portable))))]
    {
        None
    }
}

/// Closes the Unix sockets that the threads of a node have left. Their numbers stay in use.
pub fn close_unix_sockets(_start: &start::Start) {
    #[cfg(all(shared_glibc, not(regatta_portable)))]
    symbols::sockets::unix::close_all(_start);
}

/// Sets `errno` to what it was.
fn restore_error(_error: &std::io::Error) {
    #[cfg(all(shared_glibc, not(regatta_portable)))]
    // SAFETY: each thread has this variable.
    unsafe {
        *libc::__errno_location() = _error.raw_os_error().unwrap_or(0);
    }
}

/// Does something with the real clocks and real randomness.
pub fn real<T>(work: impl FnOnce() -> T) -> T {
    struct Restore(bool);

    impl Drop for Restore {
        #[inline]
        fn drop(&mut self) {
            IS_REAL.set(self.0);
        }
    }

    let _restore = Restore(IS_REAL.replace(true));
    work()
}

/// Whether a simulated system answers the calls of this thread now.
#[inline]
fn is_simulated() -> bool {
    !IS_REAL.get() && SYSTEM.with(Slot::is_set)
}
