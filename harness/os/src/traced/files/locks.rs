//! Waits for the locks of files. The kernel keeps the locks, and is asked without blocking.

use rustix::io::Errno;

use crate::threads::{Key, Reason};
use crate::traced::{Blocked, Call, Next, Outcome, Parts};

/// `flock`.
pub(super) fn whole_file(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    // A change of a lock first releases it, even if the change then fails.
    if !call.has_waited() {
        call.wake(Key::FileLocks);
    }
    attempt(call, call.int(1) | libc::LOCK_NB)
}

/// `fcntl` with a command that sets a lock.
pub(super) fn record(call: &mut Call<'_>) -> Outcome {
    let command = match call.int(1) {
        libc::F_SETLKW => libc::F_SETLK,
        libc::F_OFD_SETLKW => libc::F_OFD_SETLK,
        command => command,
    };
    attempt(call, command)
}

/// Makes the call with a command that does not block. If the program's own command differs from that, the program wants to wait.
fn attempt(call: &mut Call<'_>, command: i32) -> Outcome {
    let [descriptor, _, lock, ..] = call.arguments;
    let may_wait = command != call.int(1);
    match call.perform_as(call.number, &[descriptor, command as u64, lock]) {
        Err(Errno::AGAIN) if may_wait => Ok(Blocked::new(Reason::FileLock, vec![Key::FileLocks]).into()),
        Err(error) => Err(error),
        Ok(result) => {
            // It may have released a lock, or made it a shared one.
            call.wake(Key::FileLocks);
            Ok(Next::Done(result))
        }
    }
}
