//! The receive buffer of a socket: how large the system has made it, and what has not fitted into it.

use std::io;
use std::net::UdpSocket;
use std::sync::{Arc, Weak};

use super::platform;

/// The receive buffer of a [`UdpSocket`](super::UdpSocket). It does not keep the socket open.
#[derive(Debug, Clone)]
pub struct ReceiveBuffer {
    socket: Weak<UdpSocket>,
    asked_bytes: usize,
    granted_bytes: usize,
}

impl ReceiveBuffer {
    pub(super) fn of(socket: &Arc<UdpSocket>, asked_bytes: usize) -> Self {
        let reported = socket2::SockRef::from(&**socket).recv_buffer_size();
        let granted_bytes = reported.map_or(asked_bytes, |bytes| bytes / platform::REPORTED_BUFFER_FACTOR);
        Self { socket: Arc::downgrade(socket), asked_bytes, granted_bytes }
    }

    /// The size that the socket has asked for.
    #[must_use]
    pub const fn asked_bytes(&self) -> usize {
        self.asked_bytes
    }

    /// The size that the system has granted. On Linux, that is at most `net.core.rmem_max`.
    #[must_use]
    pub const fn granted_bytes(&self) -> usize {
        self.granted_bytes
    }

    /// The datagrams that the system has dropped at the socket so far, nearly always because the buffer was full.
    /// `None` once the socket is closed, and on other systems than Linux.
    #[must_use]
    pub fn dropped(&self) -> Option<u64> {
        platform::dropped(&*self.socket.upgrade()?)
    }
}

/// Asks for a buffer of `bytes`, and then for half as much until the system agrees. Linux grants what it can, but macOS may
/// refuse a size above its limit and keep a small default.
pub(super) fn ask_for(mut bytes: usize, mut set_size: impl FnMut(usize) -> io::Result<()>) {
    while set_size(bytes).is_err() && bytes / 2 >= ASKED_BYTES_MIN {
        bytes /= 2;
    }
}

const ASKED_BYTES_MIN: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    fn asked_kib(limit_kib: usize) -> Vec<usize> {
        let mut asked = Vec::new();
        ask_for(512 << 10, |bytes| {
            asked.push(bytes >> 10);
            if bytes >> 10 <= limit_kib { Ok(()) } else { Err(io::Error::from_raw_os_error(libc::ENOBUFS)) }
        });
        asked
    }

    #[test]
    fn a_refused_size_is_halved_until_it_fits_or_is_too_small() {
        assert_eq!(asked_kib(512), [512]);
        assert_eq!(asked_kib(200), [512, 256, 128]);
        assert_eq!(asked_kib(0), [512, 256, 128, 64]);
    }
}
