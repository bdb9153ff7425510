//! The Unix sockets with an address, on a node whose threads take turns.
//!
//! The kernel keeps them, and threads wait for them as for [pipes](super::pipes). Any program may connect, so a waiting thread
//! also looks at its socket from time to time. A connection with a peer outside of the simulation is left to the kernel: that
//! peer answers in real time, so virtual time had better stand still.

use std::ffi::c_int;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::sync::PoisonError;

use libc::{sockaddr, socklen_t};
use rustix::fs::fstat;
use rustix::net::sockopt::{socket_domain, socket_type};
use rustix::net::{
    AddressFamily, Shutdown, SocketFlags, SocketType, getpeername, getsockname, shutdown, socket_with,
};

use super::duplicates::replace_in_kernel;
use super::{Answer, Call, checked, in_simulation, simulated};
use crate::sockets::{Descriptor, PipeId};
use crate::system::start::{self, Start};
use crate::system::threads;

/// A socket of datagrams can receive once it has an address. A stream may still become a client.
pub(super) fn binds(number: c_int) {
    if of_node(number).is_some_and(|socket| socket_type(socket) == Ok(SocketType::DGRAM)) {
        listens(number);
    }
}

pub(super) fn listens(number: c_int) {
    if of_node(number).is_some() {
        in_simulation(|call| call.follow_unix(number));
    }
}

/// # Safety
/// The arguments are right for `connect`.
pub(super) unsafe fn connect(number: c_int, address: *const sockaddr, length: socklen_t) -> Answer {
    let socket = of_node(number)?;
    // SAFETY: as the caller says.
    let result = simulated(|_| checked(unsafe { libc::connect(number, address, length) }))?;

    in_simulation(|call| {
        let peer = getpeername(socket).ok()??;
        let is_peer =
            |other| of_node(other).is_some_and(|other| getsockname(other).is_ok_and(|it| it == peer));
        let is_inside = call.sockets.descriptors.unix_sockets().any(is_peer);
        is_inside.then(|| call.follow_unix(number))
    });
    Some(result.map(|_| 0))
}

/// Frees the addresses of a node that has ended, and lets its peers see that end.
pub(in crate::system) fn close_all(start: &Start) {
    let left = std::mem::take(&mut *start.unix_sockets.lock().unwrap_or_else(PoisonError::into_inner));
    for (number, inode) in left {
        // SAFETY: if other code has closed it, it is refused or has another inode.
        let socket = unsafe { BorrowedFd::borrow_raw(number) };
        if !fstat(socket).is_ok_and(|it| it.st_ino == inode && it.st_mode & libc::S_IFMT == libc::S_IFSOCK) {
            continue;
        }
        // This also reaches its duplicates.
        let _not_connected = shutdown(socket, Shutdown::Both);
        if let Ok(blank) = socket_with(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None) {
            // SAFETY: its owner never runs again.
            let _stays_open = unsafe { replace_in_kernel(blank.as_raw_fd(), number, libc::O_CLOEXEC) };
        }
    }
}

impl Call<'_> {
    /// The caller has waited for a connection, if the listener blocks.
    ///
    /// # Safety
    /// The arguments are right for `accept4`.
    pub(super) unsafe fn accept_unix(
        &mut self,
        number: c_int,
        address: *mut sockaddr,
        length: *mut socklen_t,
        flags: c_int,
    ) -> Answer {
        if !threads::is_member() || self.sockets.descriptors.get(number)? != Descriptor::Pipe(PipeId::UNIX) {
            return None;
        }
        // SAFETY: as the caller says.
        let accepted = self.new_number(checked(unsafe { libc::accept4(number, address, length, flags) }));
        Some(accepted.map(|accepted| {
            if is_from_this_program(accepted) {
                self.follow_unix(accepted);
            }
            accepted as isize
        }))
    }

    fn follow_unix(&mut self, number: c_int) -> Option<()> {
        let inode = fstat(of_node(number)?).ok()?.st_ino;
        self.sockets.descriptors.insert(number, Descriptor::Pipe(PipeId::UNIX));
        self.sockets.notify_pipe(PipeId::UNIX);
        start::with(|start| {
            _ = start.unix_sockets.lock().unwrap_or_else(PoisonError::into_inner).insert(number, inode)
        })
    }
}

/// The socket, if it is a Unix socket and this node's threads take turns. It is meant for the present call only.
fn of_node<'a>(number: c_int) -> Option<BorrowedFd<'a>> {
    // SAFETY: it is not closed here. If it is not open, each use of it fails.
    let socket = (threads::is_on_node() && number >= 0).then(|| unsafe { BorrowedFd::borrow_raw(number) });
    socket.filter(|socket| socket_domain(socket) == Ok(AddressFamily::UNIX))
}

fn is_from_this_program(number: c_int) -> bool {
    let mut peer = libc::ucred { pid: 0, uid: 0, gid: 0 };
    let mut length = size_of_val(&peer) as socklen_t;
    // SAFETY: it gets the room that it is told of.
    unsafe {
        libc::getsockopt(number, libc::SOL_SOCKET, libc::SO_PEERCRED, (&raw mut peer).cast(), &raw mut length)
    };
    peer.pid as u32 == std::process::id()
}
