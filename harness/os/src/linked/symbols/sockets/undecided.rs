//! Decides about a socket: it becomes simulated when a node's runtime registers it, and stays real if it is used in another way.

use std::ffi::c_int;

use rustix::io::Errno;

use super::duplicates::replace_in_kernel;
use super::{Call, checked};
use crate::linked::Escape;
use crate::sockets::abi::addresses::encode;
use crate::sockets::{Descriptor, OptionCall, Protocol, SocketId, SocketKind, Step, Undecided};

impl Call<'_> {
    /// The simulated socket with this number. An undecided one becomes real, because only tokio's sockets get this far unregistered.
    pub(super) fn simulated_socket(&mut self, number: c_int) -> Option<Result<SocketId, Errno>> {
        match self.sockets.descriptors.get(number)? {
            Descriptor::Simulated(id) => Some(Ok(id)),
            Descriptor::Undecided(_) => self.make_real(number).map(Err),
            Descriptor::Poller(_) | Descriptor::Pipe(_) => None,
        }
    }

    pub(super) fn undecided(&mut self, number: c_int) -> Option<&mut Undecided> {
        let Descriptor::Undecided(key) = self.sockets.descriptors.get(number)? else { return None };
        self.sockets.descriptors.undecided.get_mut(&key)
    }

    /// Leaves an undecided socket to the kernel. Returns the error of a step that had seemed to succeed.
    pub(super) fn make_real(&mut self, number: c_int) -> Option<Errno> {
        let (mut socket, numbers) = self.take_undecided(number)?;
        numbers.into_iter().for_each(|number| self.sockets.descriptors.remove(number));
        self.system.escapes(Escape::Socket);
        do_steps(number, &mut socket);
        socket.refusal
    }

    /// Repeats the steps of an undecided socket in the simulation.
    pub(super) fn make_simulated(&mut self, number: c_int) -> Result<SocketId, Errno> {
        let (mut socket, numbers) = self.take_undecided(number).ok_or(Errno::BADF)?;
        numbers.iter().for_each(|number| self.sockets.descriptors.remove(*number));
        // SAFETY: the model has these numbers for the socket.
        unsafe { undo_steps(&numbers, &mut socket) }?;
        if socket.has_real_port {
            self.system.escapes(Escape::RealPort);
        }
        socket.unknown_options.drain(..).for_each(|name| self.system.escapes(Escape::SocketOption(name)));

        let sockets = &mut *self.sockets;
        let id = sockets.stack.open(socket.kind, socket.options)?;
        numbers.into_iter().for_each(|number| sockets.descriptors.insert(number, Descriptor::Simulated(id)));
        if socket.listens() {
            sockets.descriptors.inherited.insert(id, socket.option_calls);
        }
        for step in socket.steps {
            match step {
                Step::Bind(address) => sockets.stack.bind(id, address)?,
                Step::Listen(backlog) => sockets.stack.listen(id, backlog)?,
                Step::Connect(peer) => sockets.stack.connect(id, peer)?,
            }
        }
        Ok(id)
    }

    /// Returns the notes of a socket, and all of its numbers.
    fn take_undecided(&mut self, number: c_int) -> Option<(Undecided, Vec<c_int>)> {
        let descriptors = &mut self.sockets.descriptors;
        let Descriptor::Undecided(key) = descriptors.get(number)? else { return None };
        Some((descriptors.undecided.remove(&key)?, descriptors.with_duplicates(number)))
    }
}

/// Notes a step. A blocking socket also does it at once, because another thread or program may count on it.
pub(super) fn add_step(number: c_int, socket: &mut Undecided, step: Step) {
    socket.steps.push(step);
    if is_blocking(number) {
        do_steps(number, socket);
    }
}

pub(super) fn is_blocking(number: c_int) -> bool {
    // SAFETY: this only reads flags.
    unsafe { libc::fcntl(number, libc::F_GETFL) & libc::O_NONBLOCK == 0 }
}

/// Gives the real port of a non-blocking socket back, by putting a new socket with the same options in its place.
///
/// # Safety
/// The numbers are those of this socket.
pub(super) unsafe fn undo_steps(numbers: &[c_int], socket: &mut Undecided) -> Result<(), Errno> {
    if socket.steps_done == 0 {
        return Ok(());
    }
    let blank = placeholder(socket.kind, libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC)?;
    set_options(blank, &socket.option_calls);
    // SAFETY: the owner of each number keeps an open socket of the same kind.
    let replace = |number: &c_int| unsafe { replace_in_kernel(blank, *number, libc::O_CLOEXEC) };
    let replaced = numbers.iter().try_for_each(replace);
    // SAFETY: nothing else knows this number.
    unsafe { libc::close(blank) };
    replaced?;

    socket.steps_done = 0;
    socket.refusal = None;
    Ok(())
}

/// A real socket that holds the number of a simulated one.
pub(super) fn placeholder(kind: SocketKind, flags: c_int) -> Result<c_int, Errno> {
    let domain = if kind.is_v6 { libc::AF_INET6 } else { libc::AF_INET };
    let style = if kind.protocol == Protocol::Tcp { libc::SOCK_STREAM } else { libc::SOCK_DGRAM };
    // SAFETY: it takes no pointer.
    checked(unsafe { libc::socket(domain, style | flags, 0) })
}

/// Gives a placeholder the options that the kernel has accepted for another socket of its kind.
pub(super) fn set_options(number: c_int, calls: &[OptionCall]) {
    for (level, name, value) in calls {
        // SAFETY: the value has that length.
        unsafe { libc::setsockopt(number, *level, *name, value.as_ptr().cast(), value.len() as _) };
    }
}

/// Lets the kernel do the steps that it has not seen, up to the first one that it refuses.
fn do_steps(number: c_int, socket: &mut Undecided) {
    while let Some(&step) = socket.steps.get(socket.steps_done).filter(|_| socket.refusal.is_none()) {
        // SAFETY: the address lives during the call, and has that length.
        let result = unsafe {
            match step {
                Step::Listen(backlog) => libc::listen(number, backlog),
                Step::Bind(address) | Step::Connect(address) => {
                    let address = encode(address, socket.kind.is_v6);
                    let call = if matches!(step, Step::Bind(_)) { libc::bind } else { libc::connect };
                    call(number, address.as_ptr().cast(), address.len() as libc::socklen_t)
                }
            }
        };
        socket.refusal = checked(result).err().filter(|error| *error != Errno::INPROGRESS);
        socket.steps_done += 1;
    }
}
