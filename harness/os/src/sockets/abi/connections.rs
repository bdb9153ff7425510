//! The calls that make and end connections, with the checks of their arguments in the order of Linux.

use std::ffi::c_int;

use rustix::io::Errno;

use super::addresses::{decode, decode_strictly, family};
use crate::sockets::stack::Stack;
use crate::sockets::{LinuxState, Protocol, SocketId};

impl Stack {
    /// `connect`, as for a socket that does not block. A blocking call repeats this until the handshake has ended.
    pub(crate) fn connect_call(&mut self, id: SocketId, name: &[u8]) -> Result<(), Errno> {
        let kind = self.kind(id)?;
        match (kind.protocol, family(name)) {
            (Protocol::Tcp, Some(libc::AF_UNSPEC)) => self.abort(id),
            (Protocol::Udp, Some(libc::AF_UNSPEC)) => self.disconnect(id),
            (Protocol::Udp, _) => self.connect(id, decode(name, kind.is_v6)?),
            (Protocol::Tcp, _) => self.conclude_connect(id).unwrap_or_else(|| {
                self.connect(id, decode_strictly(name, kind.is_v6)?)?;
                Err(Errno::INPROGRESS)
            }),
        }
    }

    /// Fails unless `accept4` would return a connection now.
    pub(crate) fn check_accept(&mut self, id: SocketId, flags: c_int) -> Result<(), Errno> {
        if flags & !OPEN_FLAGS != 0 {
            Err(Errno::INVAL)
        } else if self.kind(id)?.protocol == Protocol::Udp {
            Err(Errno::OPNOTSUPP)
        } else if self.linux_state(id)? != LinuxState::Listen {
            Err(Errno::INVAL)
        } else if !self.readiness(id).is_readable {
            Err(Errno::AGAIN)
        } else {
            Ok(())
        }
    }

    /// `shutdown`.
    pub(crate) fn shutdown_call(&mut self, id: SocketId, how: c_int) -> Result<(), Errno> {
        if !(libc::SHUT_RD..=libc::SHUT_RDWR).contains(&how) {
            return Err(Errno::INVAL);
        }
        self.shut_down(id, how != libc::SHUT_WR, how != libc::SHUT_RD)
    }
}

/// What `socket` takes beside the type.
pub(crate) const OPEN_FLAGS: c_int = libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;
