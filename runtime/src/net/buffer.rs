//! The receive buffer of a socket: how large the system has made it, and what has not fitted into it.

use std::net::UdpSocket;
use std::sync::{Arc, Weak};

/// The receive buffer of a [`UdpSocket`](super::UdpSocket). It does not keep the socket open.
#[derive(Debug, Clone)]
pub struct ReceiveBuffer {
    socket: Weak<UdpSocket>,
    asked_bytes: usize,
    granted_bytes: usize,
}

impl ReceiveBuffer {
    pub(super) fn of(socket: &Arc<UdpSocket>, asked_bytes: usize) -> Self {
        // Linux reports twice the size that it has granted; the other half is for its bookkeeping.
        let factor = if cfg!(target_os = "linux") { 2 } else { 1 };
        let reported = socket2::SockRef::from(&**socket).recv_buffer_size();
        let granted_bytes = reported.map_or(asked_bytes, |bytes| bytes / factor);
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
        dropped(&*self.socket.upgrade()?)
    }
}

#[cfg(target_os = "linux")]
fn dropped(socket: &UdpSocket) -> Option<u64> {
    use std::os::fd::AsRawFd;

    const DROPS: usize = libc::SK_MEMINFO_DROPS as usize;
    let mut values = [0_u32; DROPS + 1];
    let mut length = size_of_val(&values) as libc::socklen_t;
    // SAFETY: the descriptor is open, and the system writes at most `length` bytes to `values`.
    let result = unsafe {
        let values = values.as_mut_ptr().cast();
        libc::getsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, libc::SO_MEMINFO, values, &raw mut length)
    };
    (result == 0).then(|| values[DROPS].into())
}

#[cfg(not(target_os = "linux"))]
fn dropped(_: &UdpSocket) -> Option<u64> {
    None
}
