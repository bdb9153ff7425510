//! Sockets and timers on any Unix. `linux.rs` describes each item.

use std::net::UdpSocket;

use mio::net::TcpStream;

use crate::clock::Timer;

pub(crate) const HAS_BATCHES: bool = false;

/// The loop sleeps on the timers of tokio.
pub(crate) fn kernel_timer() -> Option<Box<dyn Timer>> {
    None
}

/// Quotas are not known, so a node with several workers spins only if the program sets `spin`.
pub(crate) fn has_unmetered_cores() -> bool {
    false
}

/// The send buffer and the connection's window are the limits.
pub(crate) fn limit_unsent(_: &TcpStream, _bytes: u32) {}

/// Drops are counted only for the whole machine.
pub(crate) fn dropped(_: &UdpSocket) -> Option<u64> {
    None
}
