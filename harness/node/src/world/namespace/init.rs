//! The two processes above a node: the waiter outside of its namespace of processes, and init inside.
//!
//! Both are copies of the harness that never call `exec`, so the rules of [`enter`](super::enter) hold for all their life.

use std::os::fd::{AsRawFd, BorrowedFd};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, Result};
use rustix::net::{RecvFlags, SendFlags, recv, send};
use rustix::process::{
    Pid, PidfdFlags, Signal, WaitOptions, WaitStatus, getpid, kill_process, pidfd_open, wait,
};

/// The harness sends this in place of `SIGCONT` if the node has to decide which of its programs go on.
pub(super) const CONTINUE_NODE: Signal = Signal::USR1;
/// How long a process whose parent has ended may stay a zombie.
const REAP_EVERY: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };
/// A shell reports an end by a signal as this plus its number. Init cannot end by a signal of its own.
const SIGNALLED: i32 = 128;

/// Returns in a child, which is the first process of the new namespace. The caller exits with it.
///
/// # Safety
/// The caller is the only thread of a process that `fork` has just made.
pub(super) unsafe fn leave_waiter() -> Result<()> {
    // Finds out whether the kernel has this call, while an error can still be reported.
    // SAFETY: no descriptor has this number.
    unsafe { close_range(u32::MAX, u32::MAX) }?;
    // SAFETY: as for this function.
    if unsafe { fork() }?.is_none() {
        return Ok(());
    }

    block_signals();
    // SAFETY: the only thread uses no descriptor from here on, handles no signal, and exits without destructors.
    let _checked = unsafe { close_range(0, u32::MAX) };
    exit(wait(WaitOptions::empty()).ok().flatten().map_or(1, |(_, status)| code(status)))
}

/// Returns in a child. The caller obeys the harness until either has ended: each byte is a signal, and is answered.
///
/// # Safety
/// As for [`leave_waiter`], which has returned in this process.
pub(super) unsafe fn leave_init(control: BorrowedFd<'_>) -> Result<()> {
    // Anywhere else, a signal to all processes would reach those of the user.
    if !getpid().is_init() {
        return Err(Errno::PERM);
    }
    // SAFETY: as for this function.
    let Some(node) = unsafe { fork() }? else { return Ok(()) };

    block_signals();
    let kept = control.as_raw_fd().cast_unsigned();
    // SAFETY: of these descriptors, the only thread uses none again. It handles no signal, and exits without destructors.
    let _checked = unsafe { (close_range(0, kept - 1), close_range(kept + 1, u32::MAX)) };
    let code = serve(node, control).unwrap_or(SIGNALLED + libc::SIGKILL);

    // The kernel would do this too, but only after it has closed the socket, on which the harness waits.
    signal_all(libc::SIGKILL);
    while wait(WaitOptions::empty()).is_ok() {}
    exit(code)
}

/// Returns the node's exit code; `None` if it is to be killed.
fn serve(node: Pid, control: BorrowedFd<'_>) -> Option<i32> {
    let node_exit = pidfd_open(node, PidfdFlags::empty()).ok()?;
    loop {
        let mut events = [PollFd::new(&control, PollFlags::IN), PollFd::new(&node_exit, PollFlags::IN)];
        let _interrupted = poll(&mut events, Some(&REAP_EVERY));
        while let Ok(Some((ended, status))) = wait(WaitOptions::NOHANG) {
            if ended == node {
                return Some(code(status));
            }
        }
        if events[0].revents().is_empty() {
            continue;
        }

        let mut signal = [0_u8];
        recv(control, &mut signal, RecvFlags::empty()).ok()?;
        match i32::from(signal[0]) {
            // The node tells its programs.
            libc::SIGTERM => kill_process(node, Signal::TERM).ok()?,
            signal if signal == CONTINUE_NODE.as_raw() => kill_process(node, Signal::CONT).ok()?,
            signal @ (libc::SIGSTOP | libc::SIGCONT) => signal_all(signal),
            // That includes the end of the socket, which leaves the byte as it was.
            _ => return None,
        }
        send(control, &signal, SendFlags::NOSIGNAL).ok()?;
    }
}

fn code(status: WaitStatus) -> i32 {
    status.exit_status().or(status.terminating_signal().map(|signal| SIGNALLED + signal)).unwrap_or(1)
}

/// Returns the child, and `None` in the child.
///
/// # Safety
/// The process has one thread.
unsafe fn fork() -> Result<Option<Pid>> {
    // SAFETY: the process has one thread.
    checked(unsafe { libc::fork() }.into()).map(|pid| Pid::from_raw(pid as i32))
}

/// # Safety
/// Nothing that owns one of these descriptors is used or dropped afterwards.
unsafe fn close_range(first: u32, last: u32) -> Result<()> {
    let [first, last, flags] = [first, last, 0].map(|number| number as libc::c_ulong);
    // SAFETY: as for this function.
    checked(unsafe { libc::syscall(libc::SYS_close_range, first, last, flags) }).map(drop)
}

pub(super) fn checked(result: libc::c_long) -> Result<libc::c_long> {
    let error = || Errno::from_io_error(&std::io::Error::last_os_error()).unwrap_or(Errno::IO);
    if result < 0 { Err(error()) } else { Ok(result) }
}

/// The harness's handlers would write to descriptors that are closed here.
fn block_signals() {
    // SAFETY: zeros are a valid set, and both calls only use that set.
    unsafe {
        let mut all = std::mem::zeroed();
        libc::sigfillset(&raw mut all);
        libc::sigprocmask(libc::SIG_SETMASK, &raw const all, std::ptr::null_mut());
    }
}

fn signal_all(signal: i32) {
    // Anywhere else, the signal would reach all processes of the user. An assertion would allocate, which a fork must not.
    if !getpid().is_init() {
        exit(SIGNALLED + libc::SIGABRT);
    }
    // SAFETY: a plain system call. From init, it reaches the other processes of the namespace.
    unsafe { libc::kill(-1, signal) };
}

fn exit(code: i32) -> ! {
    // SAFETY: it runs no handler of the harness.
    unsafe { libc::_exit(code) }
}
