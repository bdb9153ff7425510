//! The pipes, pairs of sockets and `eventfd`s of a node whose threads take turns.
//!
//! The kernel keeps their bytes. All their ends are inside of the simulation, so only a simulated call can change them. Each
//! such call wakes the threads that wait for either end, and those then ask the kernel.

use std::ffi::{c_int, c_void};
use std::os::fd::BorrowedFd;

use libc::{iovec, pollfd};
use rustix::fs::fstat;
use rustix::io::Errno;
use rustix::net::sockopt::{Timeout, socket_timeout};

use super::blocking::{Attempt, Blocked, Direction};
use super::undecided::is_blocking;
use super::{Answer, Call, checked, in_simulation, transfer};
use crate::linked::{is_simulated, threads};
use crate::sockets::{Descriptor, PipeId};
use crate::threads::Key;

/// Makes a pipe, if this node's threads take turns. `open` makes the real call, and returns its result and the new descriptors.
pub(super) fn open<const N: usize>(open: impl FnOnce() -> Result<(c_int, [c_int; N]), Errno>) -> Answer {
    if !threads::is_on_node() {
        return None;
    }
    in_simulation(|call| {
        Some(open().map(|(result, ends)| {
            ends.iter().for_each(|end| call.closes(*end));
            call.sockets.descriptors.insert_pipe(&ends);
            result as isize
        }))
    })
}

/// A node starts a program. The pipes that it has just made are for that program, whose calls no one sees.
pub(in crate::linked::symbols) fn starts_program() {
    #[cfg(traces_programs)]
    crate::linked::counter::set_trap(false);
    if threads::is_on_node() {
        in_simulation(|call| {
            call.sockets.descriptors.remove_unused_pipes();
            Some(())
        });
    }
}

/// Makes a write that may be one to an `eventfd`, on a thread outside of the simulation. That is how it wakes a runtime.
///
/// # Safety
/// The arguments are right for `write`.
#[inline]
pub(super) unsafe fn write_unseen(number: c_int, data: *const c_void, length: usize) -> Answer {
    if !threads::are_in_use() || length != size_of::<u64>() || is_simulated() || number < 0 {
        return None;
    }
    // SAFETY: it is not closed here. If it is not open, each use of it fails.
    let file = unsafe { BorrowedFd::borrow_raw(number) };
    // An `eventfd` has no type.
    fstat(file).ok().filter(|it| it.st_mode & libc::S_IFMT == 0)?;

    // SAFETY: as the caller says.
    let written = checked(unsafe { libc::writev(number, &transfer::part(data, length), 1) } as c_int);
    threads::wake(Key::UnseenEvent, usize::MAX);
    Some(written.map(|written| written as isize))
}

impl Call<'_> {
    /// Lets the kernel make a call on a pipe, unless that call would block.
    pub(super) fn try_pipe(
        &mut self,
        id: PipeId,
        number: c_int,
        direction: Direction,
        may_block: bool,
        act: &mut dyn FnMut(&mut Self) -> Answer,
    ) -> Attempt {
        self.sockets.descriptors.use_pipe(id);
        let (events, timeout) = match direction {
            Direction::In => (libc::POLLIN, Timeout::Recv),
            Direction::Out => (libc::POLLOUT, Timeout::Send),
        };
        // SAFETY: it gets one descriptor.
        if may_block && unsafe { libc::poll(&mut pollfd { fd: number, events, revents: 0 }, 1, 0) } == 0 {
            // SAFETY: the descriptor is open, and is not closed here.
            let timeout = socket_timeout(unsafe { BorrowedFd::borrow_raw(number) }, timeout).ok().flatten();
            let has_real_descriptors = id == PipeId::UNIX;
            return Attempt::Blocked(Blocked {
                has_real_descriptors,
                ..Blocked::on(id.key(), timeout, Errno::AGAIN)
            });
        }
        self.sockets.notify_pipe(id);
        Attempt::Done(act(self))
    }

    /// Writes to a pipe before its readers can run, and only what fits if the kernel would block for the rest.
    ///
    /// # Safety
    /// Each part can be read.
    pub(super) unsafe fn send_to_pipe(&mut self, number: c_int, parts: &[iovec], flags: c_int) -> Answer {
        if !threads::is_member() || !matches!(self.sockets.descriptors.get(number)?, Descriptor::Pipe(_)) {
            return None;
        }
        let first = parts.iter().find(|part| part.iov_len > 0)?;
        // A pipe that is ready has room for `PIPE_BUF` bytes, and takes so many as a whole: see pipe(7).
        let fits = transfer::room(parts) <= libc::PIPE_BUF || !is_blocking(number);

        // SAFETY: as the caller says, and a message consists of integers and pointers.
        let sent = unsafe {
            let mut message: libc::msghdr = std::mem::zeroed();
            message.msg_iov = parts.as_ptr().cast_mut();
            message.msg_iovlen = parts.len();
            match checked(libc::sendmsg(number, &raw const message, flags | libc::MSG_DONTWAIT) as c_int) {
                Err(Errno::NOTSOCK) if fits => {
                    checked(libc::writev(number, parts.as_ptr(), parts.len() as c_int) as c_int)
                }
                Err(Errno::NOTSOCK) => {
                    checked(libc::write(number, first.iov_base, first.iov_len.min(libc::PIPE_BUF)) as c_int)
                }
                sent => sent,
            }
        };
        Some(sent.map(|sent| sent as isize))
    }
}
