//! Waits for signals. Signals stay real, but a thread that waits for one must not keep its turn.

use std::ffi::c_int;
use std::ptr;
use std::time::Duration;

use libc::{pthread_t, siginfo_t, sigset_t, timespec};
use rustix::io::Errno;

use super::Answer;
use crate::linked::symbols::posix::{simulated, to_duration, to_timespec};
use crate::linked::symbols::redefine::checked;
use crate::linked::threads;
use crate::sockets::LOOK_EVERY;
use crate::threads::Reason;

/// Asks the kernel for a pending signal again and again, and sleeps in between.
///
/// # Safety
/// The arguments are right for `sigtimedwait`.
pub(super) unsafe fn wait(set: *const sigset_t, info: *mut siginfo_t, timeout: Option<&timespec>) -> Answer {
    if !threads::is_member() {
        return None;
    }
    let deadline_ns = timeout.map_or(u64::MAX, |time| threads::deadline_after(to_duration(*time)));
    loop {
        // SAFETY: as the caller says.
        let taken =
            simulated(|_| checked(unsafe { libc::sigtimedwait(set, info, &to_timespec(Duration::ZERO)) }))?;
        let left = Duration::from_nanos(deadline_ns.saturating_sub(threads::now_ns()));
        if taken != Err(Errno::AGAIN) || left.is_zero() {
            threads::polls();
            return Some(taken.map(|signal| signal as isize));
        }
        threads::sleep(left.min(LOOK_EVERY), Reason::Signal);
    }
}

/// Whether a signal would run a handler on a thread that does not have the turn. It would not end that thread's wait.
pub(super) fn interrupts(handle: pthread_t, signal: c_int) -> bool {
    // SAFETY: an action consists of integers, and the call only reads the present one.
    let has_handler = || unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(signal, ptr::null(), &raw mut action) == 0
            && ![libc::SIG_DFL, libc::SIG_IGN].contains(&action.sa_sigaction)
    };
    super::life::other_member(handle).is_some() && has_handler()
}
