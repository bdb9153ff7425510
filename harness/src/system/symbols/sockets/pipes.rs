//! The pipes, pairs of sockets and `eventfd`s of a node whose threads take turns.
//!
//! The kernel keeps their bytes. All their ends are inside of the simulation, so only a simulated call can change them. Each
//! such call wakes the threads that wait for either end, and those then ask the kernel.

use std::ffi::c_int;
use std::os::fd::BorrowedFd;

use libc::{iovec, pollfd};
use rustix::io::Errno;
use rustix::net::sockopt::{Timeout, socket_timeout};

use super::blocking::{Attempt, Blocked, Direction};
use super::undecided::is_blocking;
use super::{Answer, Call, checked, in_simulation, transfer};
use crate::sockets::{Descriptor, PipeId};
use crate::system::threads;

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
pub(in crate::system::symbols) fn starts_program() {
    if threads::is_on_node() {
        in_simulation(|call| {
            call.sockets.descriptors.remove_unused_pipes();
            Some(())
        });
    }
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
            return Attempt::Blocked(Blocked::on(id.key(), timeout, Errno::AGAIN));
        }
        self.sockets.notify_pipe(id);
        Attempt::Done(act(self))
    }

    /// Writes what fits into a pipe that is ready, and on which the kernel would block for the rest.
    ///
    /// # Safety
    /// Each part can be read.
    pub(super) unsafe fn send_to_pipe(&mut self, number: c_int, parts: &[iovec], flags: c_int) -> Answer {
        if !threads::is_member() || !matches!(self.sockets.descriptors.get(number)?, Descriptor::Pipe(_)) {
            return None;
        }
        let first = parts.iter().find(|part| part.iov_len > 0).filter(|_| is_blocking(number))?;

        // SAFETY: as the caller says, and a message consists of integers and pointers.
        let sent = unsafe {
            let mut message: libc::msghdr = std::mem::zeroed();
            message.msg_iov = parts.as_ptr().cast_mut();
            message.msg_iovlen = parts.len();
            match checked(libc::sendmsg(number, &raw const message, flags | libc::MSG_DONTWAIT) as c_int) {
                // A pipe that is ready has room for `PIPE_BUF` bytes, and takes so many as a whole: see pipe(7).
                Err(Errno::NOTSOCK) if transfer::room(parts) <= libc::PIPE_BUF => {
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
