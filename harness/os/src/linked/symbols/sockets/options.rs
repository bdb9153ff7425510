//! Socket options. The real socket checks and keeps each of them, and the simulation follows those that change what a peer sees.

use std::ffi::{c_int, c_ulong, c_void};

use libc::{IPPROTO_TCP, SOL_SOCKET, socklen_t};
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
                unsafe { value.cast::<u8>().copy_from(known.as_ptr(), known.len().min(*length as usize)) };
            }
            Ok(0)
        }))
    }

    /// The first bytes of an option, if those of the real socket are wrong.
    fn known_option(&mut self, number: c_int, option: (c_int, c_int)) -> Result<Option<[u8; 4]>, Errno> {
        let Some(Descriptor::Simulated(id)) = self.sockets.descriptors.get(number) else {
            let value = self.undecided(number).and_then(|socket| match option {
                (SOL_SOCKET, libc::SO_ACCEPTCONN) => Some(c_int::from(socket.listens())),
                (SOL_SOCKET, libc::SO_RCVBUF) if socket.kind.protocol == Protocol::Udp => {
                    Some(socket.options.datagram_buffer_bytes as c_int)
                }
                _ => None,
            });
            return Ok(value.map(c_int::to_ne_bytes));
        };

        let value = known(&mut self.sockets.stack, id, option)?;
        if option == (IPPROTO_TCP, libc::TCP_INFO) {
            self.lacks("TCP_INFO");
        }
        Ok(value)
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
        match request {
            libc::FIONREAD if argument.is_null() => Some(Err(Errno::FAULT)),
            libc::FIONREAD => Some(self.sockets.stack.unread(id).map(|bytes| {
                // SAFETY: as the caller says.
                unsafe { argument.cast::<c_int>().write_unaligned(bytes as c_int) };
                0
            })),
            // The real socket keeps these flags.
            libc::FIONBIO | libc::FIOCLEX | libc::FIONCLEX => None,
            _ => {
                self.lacks("an `ioctl` other than FIONREAD on a socket");
                None
            }
        }
    }
}
