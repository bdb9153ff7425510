//! Waits for the locks of files. The kernel keeps the locks, and is asked without blocking.

use std::fs;

use rustix::io::Errno;

use crate::files::unfollowed;
use crate::threads::{Key, Reason};
use crate::traced::{Blocked, Call, Next, Outcome, Parts};

/// `flock`.
pub(super) fn whole_file(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let wants_all = call.int(1) & libc::LOCK_EX != 0;
    // A change of a lock first releases it, even if the change then fails. A new exclusive lock lets no waiter go on.
    if !call.has_waited() && (!wants_all || holds_lock(call)) {
        call.wake(Key::FileLocks);
    }
    attempt(call, call.int(1) | libc::LOCK_NB)
}

/// Whether the descriptor of the call may have a lock: see proc_pid_fdinfo(5).
fn holds_lock(call: &Call<'_>) -> bool {
    let path = format!("/proc/{}/fdinfo/{}", call.host_tid(), call.int(0));
    unfollowed(|| fs::read_to_string(path)).map_or(true, |about| about.contains("\nlock:"))
}

/// `fcntl` with a command that sets a lock.
pub(super) fn record(call: &mut Call<'_>) -> Outcome {
    let command = match call.int(1) {
        libc::F_SETLKW => libc::F_SETLK,
        libc::F_OFD_SETLKW => libc::F_OFD_SETLK,
        command => command,
    };
    let outcome = attempt(call, command)?;
    // It may have released a lock, or made it a shared one.
    if matches!(outcome, Next::Done(_)) {
        call.wake(Key::FileLocks);
    }
    Ok(outcome)
}

/// Makes the call with a command that does not block. If the program's own command differs from that, the program wants to wait.
fn attempt(call: &mut Call<'_>, command: i32) -> Outcome {
    let [descriptor, _, lock, ..] = call.arguments;
    let may_wait = command != call.int(1);
    match call.perform_as(call.number, &[descriptor, command as u64, lock]) {
        Err(Errno::AGAIN) if may_wait => Ok(Blocked::new(Reason::FileLock, vec![Key::FileLocks]).into()),
        result => result.map(Next::Done),
    }
}
