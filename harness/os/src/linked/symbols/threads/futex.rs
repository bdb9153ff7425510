//! The futex waits of a simulation that has threads. All locks and channels of Rust come down to these.

use std::ffi::{c_int, c_void};
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::Duration;

use libc::{clockid_t, timespec};
use rustix::io::Errno;
use rustix::thread::futex::{self, Flags, Timespec};

use super::Answer;
use crate::linked::is_simulated;
use crate::linked::symbols::posix::{clock_gettime, simulated, to_duration, to_timespec};
use crate::linked::threads::{self, Role};
use crate::threads::{Key, Reason, Scope, Wait, Wakeup};

/// How long the simulation's thread waits in real time, before it suspects that a thread of another node holds its lock. It may as
/// well wait for a real thread, and to run threads at such a moment would not repeat.
const PATIENCE: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };

/// Answers `FUTEX_WAIT` and `FUTEX_WAIT_BITSET`.
///
/// # Safety
/// The arguments are right for that call.
pub(in crate::linked::symbols) unsafe fn wait(
    futex: *mut u32,
    operation: c_int,
    expected: u32,
    timeout: *const timespec,
) -> Answer {
    let role = threads::role()?;
    // SAFETY: a futex has 32 bits that are changed atomically, and a wait has a timeout or none.
    let (futex, timeout) = unsafe { (AtomicU32::from_ptr(futex), timeout.as_ref()) };
    let is_blocked = || futex.load(SeqCst) == expected;
    if !is_blocked() {
        return Some(Err(Errno::AGAIN));
    }

    let address = futex.as_ptr().addr();
    let deadline_ns = timeout.map(|time| match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAIT => threads::deadline_after(to_duration(*time)),
        _ if operation & libc::FUTEX_CLOCK_REALTIME == 0 => deadline_at(libc::CLOCK_MONOTONIC, time),
        _ => deadline_at(libc::CLOCK_REALTIME, time),
    });
    let wait = on_address(address, deadline_ns);

    let is_simulated = is_simulated();
    let wakeup = if role != Role::Simulation || is_simulated && threads::is_on_node() {
        threads::wait(wait, &is_blocked)?
    } else {
        // The harness shares its locks only with threads that are delayed. Other code may share any lock.
        let may_help = is_simulated || threads::with_threads(|threads, _| threads.has_delayed())?;
        if timeout.is_some() || !may_help {
            return None;
        }
        let mut is_over = false;
        let mut wait_for_real = || {
            let flags = Flags::from_bits_retain((operation & libc::FUTEX_PRIVATE_FLAG) as u32);
            is_over = futex::wait(futex, flags, expected, Some(&PATIENCE)) != Err(Errno::TIMEDOUT);
        };
        simulated(|system| system.waits_on(address, &mut wait_for_real)).unwrap_or_else(wait_for_real);
        if is_over {
            return Some(Ok(0));
        }

        let is_stuck = simulated(|system| !system.has_real_threads()) == Some(true);
        let scope = if is_stuck { Scope::Everybody } else { Scope::Nobody };
        threads::wait_in_simulation(wait, &is_blocked, scope)?
    };
    Some(if wakeup == Wakeup::TimedOut { Err(Errno::TIMEDOUT) } else { Ok(0) })
}

pub(super) fn on_address(address: usize, deadline_ns: Option<u64>) -> Wait {
    unsafe extern "C" {
        /// The linker defines the ends of the program, between which its `static`s lie.
        static __executable_start: c_void;
        static _end: c_void;
    }

    let is_static = ((&raw const __executable_start).addr()..(&raw const _end).addr()).contains(&address);
    let reason = if is_static { Reason::StaticLock } else { Reason::Lock };
    Wait { keys: vec![Key::Address(address)], deadline_ns, reason }
}

/// The deadline at which a clock of this thread reads this time.
pub(super) fn deadline_at(clock: clockid_t, time: &timespec) -> u64 {
    threads::deadline_after(to_duration(*time).saturating_sub(read(clock)))
}

pub(super) fn read(clock: clockid_t) -> Duration {
    let mut now = to_timespec(Duration::ZERO);
    // SAFETY: it has room for a time.
    unsafe { clock_gettime(clock, &raw mut now) };
    to_duration(now)
}
