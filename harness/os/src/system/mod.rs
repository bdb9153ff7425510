//! The clocks, the randomness and the sockets of the operating system, which a simulation replaces on its own threads.
//!
//! A program that contains the harness defines functions of the C library itself, so the standard library and every crate get
//! those. With glibc they are about 130, among them `read`, `write`, `close`, `ioctl` and `syscall`. On a thread that has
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
//! | `escape` | what a simulation does not control |

#![cfg_attr(
    not(all(shared_glibc, not(regatta_portable))),
    expect(dead_code, reason = "only the functions of glibc call all of it")
)]

mod escape;
pub mod start;
// A second definition cannot be linked beside a static C library.
#[cfg(any(
    target_os = "macos",
    all(target_os = "linux", target_env = "gnu", not(target_feature = "crt-static"))
))]
mod symbols;
pub mod threads;

use std::cell::Cell;
use std::net::IpAddr;
use std::ptr::NonNull;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::MutexGuard;
use regatta_types::random::Random;

pub use self::escape::{Escape, Escapes};
use crate::sockets::Sockets;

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
    /// It has no destructor, so that it can be read at any time. An [`Entered`] of this thread keeps it alive.
    static CURRENT: Cell<Option<NonNull<dyn Simulated>>> = const { Cell::new(None) };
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
    let pointer = NonNull::from(&*system);
    assert!(CURRENT.replace(Some(pointer)).is_none(), "simulations are not nested");
    Entered { _system: system, _not_send: pointer }
}

/// Keeps a simulated system alive while its thread uses it.
#[must_use]
pub struct Entered {
    _system: Arc<dyn Simulated>,
    _not_send: NonNull<dyn Simulated>,
}

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(None);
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

/// Lets the simulated thread with this handle give up its turn if it waits for a spin lock.
pub fn probe_for_spin_lock(_handle: u64) {
    #[cfg(all(shared_glibc, not(regatta_portable)))]
    symbols::threads::spin_locks::probe(_handle);
}

/// Sets `errno` to what it was.
fn restore_error(_error: &std::io::Error) {
    #[cfg(all(shared_glibc, not(regatta_portable)))]
    // SAFETY: each thread has this variable.
    unsafe {
        *libc::__errno_location() = _error.raw_os_error().unwrap_or(0);
    }
}

/// Does something with the real clocks and real randomness. It must not drop the [`Entered`] of this thread.
pub fn real<T>(work: impl FnOnce() -> T) -> T {
    struct Restore(Option<NonNull<dyn Simulated>>);

    impl Drop for Restore {
        fn drop(&mut self) {
            CURRENT.set(self.0);
        }
    }

    let _restore = Restore(CURRENT.take());
    work()
}
