//! Sockets and timers on Linux.

use std::net::UdpSocket;
use std::os::fd::AsRawFd;

use mio::net::TcpStream;
use socket2::SockRef;

use super::alarm::Alarm;
use crate::clock::Timer;

/// Whether one system call can send or receive several datagrams.
pub(crate) const HAS_BATCHES: bool = true;

/// A timer that wakes an idle node less often than those of tokio. Must be called inside a tokio runtime with I/O enabled.
pub(crate) fn kernel_timer() -> Option<Box<dyn Timer>> {
    Some(Box::new(Alarm::new()?))
}

/// Whether this thread may run on several cores, and no CPU quota keeps the program from using all of them.
pub(crate) fn has_unmetered_cores() -> bool {
    // SAFETY: all zeroes are an empty set, and the system writes at most its size. The set stays empty if the call fails.
    let cores = unsafe {
        let mut allowed: libc::cpu_set_t = std::mem::zeroed();
        libc::sched_getaffinity(0, size_of_val(&allowed), &raw mut allowed);
        libc::CPU_COUNT(&allowed) as usize
    };
    // `std` counts the same cores, but no more than the quota of the control group, rounded down.
    cores > 1 && std::thread::available_parallelism().is_ok_and(|usable| usable.get() >= cores)
}

/// Lets the kernel take no more while so many bytes wait unsent; 0 lifts the limit. Without it, a stream is only slower.
pub(crate) fn limit_unsent(stream: &TcpStream, bytes: u32) {
    let _ = SockRef::from(stream).set_tcp_notsent_lowat(bytes);
}

/// The datagrams that the system has dropped at a socket.
pub(crate) fn dropped(socket: &UdpSocket) -> Option<u64> {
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
