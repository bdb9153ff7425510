//! The Unix sockets with an address, on a node whose threads take turns.
//!
//! The kernel keeps them, and threads wait for them as for [pipes](super::pipes). Any program may connect, so a waiting thread
//! also looks at its socket from time to time. A connection with a peer outside of the simulation is left to the kernel: that
//! peer answers in real time, so virtual time had better stand still.

use std::ffi::{OsStr, c_int};
use std::fs;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::sync::PoisonError;

use libc::{sockaddr, socklen_t};
use rustix::fs::fstat;
use rustix::io::{Errno, ioctl_fionbio};
use rustix::net::sockopt::{Timeout, socket_domain, socket_timeout, socket_type};
use rustix::net::{
    AddressFamily, Shutdown, SocketFlags, SocketType, getpeername, getsockname, shutdown, socket_with,
};

use super::addresses::AddressIn;
use super::blocking::{Attempt, Blocked, retry};
use super::duplicates::replace_in_kernel;
use super::undecided::is_blocking;
use super::{Answer, Call, checked, in_simulation, simulated};
use crate::linked::start::{self, Start};
use crate::linked::threads;
use crate::sockets::{Descriptor, PipeId};

/// An address, however it was spelt: see unix(7).
#[derive(PartialEq)]
enum Name {
    Path(PathBuf),
    Abstract(Vec<u8>),
}

impl Name {
    fn of(address: AddressIn) -> Option<Self> {
        match address.unix_name()? {
            [0, name @ ..] => Some(Self::Abstract(name.to_vec())),
            path => fs::canonicalize(OsStr::from_bytes(path.split(|byte| *byte == 0).next()?))
                .ok()
                .map(Self::Path),
        }
    }

    fn of_socket(number: c_int) -> Option<Self> {
        let own = getsockname(of_node(number)?).ok()?;
        // SAFETY: the address has that length, and outlives the call.
        Self::of(unsafe { AddressIn::new(own.as_ptr().cast(), own.addr_len()) })
    }
}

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
    let (to, connect) =
        unsafe { (AddressIn::new(address, length), || checked(libc::connect(number, address, length))) };
    let without_waiting = || {
        // This call has no flag for that.
        ioctl_fionbio(socket, true)?;
        let result = connect();
        ioctl_fionbio(socket, false).and(result)
    };
    let result = await_room(number, to, without_waiting).or_else(|| simulated(|_| connect().map(|_| 0)))?;

    in_simulation(|call| {
        let peer = getpeername(socket).ok()??;
        let is_peer =
            |other| of_node(other).is_some_and(|other| getsockname(other).is_ok_and(|it| it == peer));
        let is_inside = call.sockets.descriptors.unix_sockets().any(is_peer);
        is_inside.then(|| call.follow_unix(number))
    });
    Some(result)
}

/// Sends a datagram to an address. `send` makes the real call with the flags that it gets.
pub(super) fn send_to(number: c_int, to: AddressIn, flags: c_int, send: impl Fn(c_int) -> isize) -> Answer {
    (flags & libc::MSG_DONTWAIT == 0)
        .then(|| await_room(number, to, || checked(send(flags | libc::MSG_DONTWAIT) as c_int)))?
}

/// Repeats a call while the queue of a simulated peer is full. `poll` knows nothing of that queue before a connection.
fn await_room(number: c_int, to: AddressIn, attempt: impl Fn() -> Result<c_int, Errno>) -> Answer {
    if !threads::is_member() || to.unix_name().is_none() || !is_blocking(number) {
        return None;
    }
    let socket = of_node(number)?;
    retry(|call| match attempt() {
        Err(Errno::AGAIN) if call.has_unix_socket(to) => {
            let timeout = socket_timeout(socket, Timeout::Send).ok().flatten();
            Attempt::Blocked(Blocked {
                has_real_descriptors: true,
                ..Blocked::on(PipeId::UNIX.key(), timeout, Errno::AGAIN)
            })
        }
        Err(Errno::AGAIN) => Attempt::Done(None),
        result => {
            call.sockets.notify_pipe(PipeId::UNIX);
            Attempt::Done(Some(result.map(|count| count as isize)))
        }
    })
}

/// Frees the addresses of a node that has ended, and lets its peers see that end.
pub(in crate::linked) fn close_all(start: &Start) {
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

    /// Whether this is a stream for which the thread waits in virtual time. It may be an end of a `socketpair`.
    pub(super) fn is_unix_stream(&mut self, number: c_int) -> bool {
        threads::is_member()
            && matches!(self.sockets.descriptors.get(number), Some(Descriptor::Pipe(_)))
            && of_node(number).is_some_and(|socket| socket_type(socket) == Ok(SocketType::STREAM))
    }

    /// Transfers what such a stream allows at once, where the kernel would wait for the rest. `act` makes the real call with the
    /// flags that it gets.
    pub(super) fn transfer_part(
        &mut self,
        number: c_int,
        flags: c_int,
        act: impl FnOnce(c_int) -> isize,
    ) -> Answer {
        self.is_unix_stream(number)
            .then(|| checked(act(flags | libc::MSG_DONTWAIT) as c_int).map(|count| count as isize))
    }

    fn has_unix_socket(&self, address: AddressIn) -> bool {
        let mut names = self.sockets.descriptors.unix_sockets().filter_map(Name::of_socket);
        Name::of(address).is_some_and(|wanted| names.any(|name| name == wanted))
    }

    fn follow_unix(&mut self, number: c_int) -> Option<()> {
        let inode = fstat(of_node(number)?).ok()?.st_ino;
        self.sockets.descriptors.insert(number, Descriptor::Pipe(PipeId::UNIX));
        self.sockets.notify_pipe(PipeId::UNIX);
        start::with(|start| {
            _ = start.unix_sockets.lock().unwrap_or_else(PoisonError::into_inner).insert(number, inode);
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
