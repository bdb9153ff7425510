//! Socket options. The real socket checks and keeps each of them, and the simulation follows those that change what a peer sees.

use std::ffi::{c_int, c_ulong, c_void};

use libc::{SOL_SOCKET, socklen_t};
use rustix::io::Errno;

use super::{Answer, Call, checked};
use crate::linked::Escape;
use crate::sockets::abi::options::{apply, known};
use crate::sockets::{Descriptor, Options, Protocol};

impl Call<'_> {
    pub(super) fn set_option(&mut self, number: c_int, level: c_int, name: c_int, value: &[u8]) -> Answer {
        let descriptor = self.sockets.descriptors.get(number)?;
        // SAFETY: the value has that length.
        let set = unsafe { libc::setsockopt(number, level, name, value.as_ptr().cast(), value.len() as _) };
        if let Err(error) = checked(set) {
            return Some(Err(error));
        }

        let apply = |options: &mut Options| apply(options, (level, name), value);
        if let Some(socket) = self.undecided(number) {
            let unknown = apply(&mut socket.options);
            socket.unknown_options.extend(unknown);
            socket.option_calls.push((level, name, value.to_vec()));
        } else if let Descriptor::Simulated(id) = descriptor {
            if let Ok(Some(unknown)) = self.sockets.stack.change_options(id, apply) {
                self.system.escapes(Escape::SocketOption(unknown));
            }
            if let Some(calls) = self.sockets.descriptors.inherited.get_mut(&id) {
                calls.retain(|call| (call.0, call.1) != (level, name));
                calls.push((level, name, value.to_vec()));
            }
        }
        Some(Ok(0))
    }

    /// Lets the real socket answer, and corrects what only the simulation knows. An undecided socket stays undecided.
    ///
    /// # Safety
    /// The pointers are those of `getsockopt`.
    pub(super) unsafe fn get_option(
        &mut self,
        number: c_int,
        (level, name): (c_int, c_int),
        value: *mut c_void,
        length: *mut socklen_t,
    ) -> Answer {
        self.sockets.descriptors.get(number)?;
        // SAFETY: as the caller says.
        let real = checked(unsafe { libc::getsockopt(number, level, name, value, length) });
        Some(real.and_then(|_| {
            let Some(known) = self.known_option(number, (level, name))? else { return Ok(0) };
            if !value.is_null() {
                // SAFETY: the kernel has just written the length, and so many bytes.
                unsafe {
                    *length = (*length).min(known.len() as socklen_t);
                    value.cast::<u8>().copy_from(known.as_ptr(), *length as usize);
                }
            }
            Ok(0)
        }))
    }

    /// The value of an option, if that of the real socket is wrong.
    fn known_option(&mut self, number: c_int, option: (c_int, c_int)) -> Result<Option<Vec<u8>>, Errno> {
        let Some(Descriptor::Simulated(id)) = self.sockets.descriptors.get(number) else {
            let value = self.undecided(number).and_then(|socket| match option {
                (SOL_SOCKET, libc::SO_ACCEPTCONN) => Some(c_int::from(socket.listens())),
                (SOL_SOCKET, libc::SO_RCVBUF) if socket.kind.protocol == Protocol::Udp => {
                    Some(socket.options.datagram_buffer_bytes as c_int)
                }
                _ => None,
            });
            return Ok(value.map(|value| value.to_ne_bytes().to_vec()));
        };

        known(&mut self.sockets.stack, id, option)
    }

    /// Answers `ioctl`.
    ///
    /// # Safety
    /// The argument is one for this request.
    pub(super) unsafe fn control(
        &mut self,
        number: c_int,
        request: c_ulong,
        argument: *mut c_void,
    ) -> Answer {
        let Descriptor::Simulated(id) = self.sockets.descriptors.get(number)? else { return None };
        let count = match request {
            libc::FIONREAD => self.sockets.stack.unread(id),
            // For a socket, its name is `SIOCOUTQ`.
            libc::TIOCOUTQ => Ok(self.sockets.stack.unacknowledged(id)),
            // The real socket keeps these flags.
            libc::FIONBIO | libc::FIOCLEX | libc::FIONCLEX => return None,
            _ => {
                self.lacks("an `ioctl` other than FIONREAD and SIOCOUTQ on a socket");
                return None;
            }
        };
        if argument.is_null() {
            return Some(Err(Errno::FAULT));
        }
        Some(count.map(|bytes| {
            // SAFETY: as the caller says.
            unsafe { argument.cast::<c_int>().write_unaligned(bytes as c_int) };
            0
        }))
    }
}
