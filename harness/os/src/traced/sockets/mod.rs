//! The sockets of programs.
//!
//! TCP and UDP are the model's. The program has a real socket for each, which only holds the number and the options, and is
//! never bound or connected. Unix sockets and netlink are the kernel's.
//!
//! | File | Its one job |
//! |---|---|
//! | `connections` | opens, binds, connects and accepts |
//! | `messages` | decodes the calls that send and receive |
//! | `ip` | sends and receives through the model |
//! | `datagram_headers` | the source, hops and class of a datagram |
//! | `options` | `setsockopt` and `getsockopt` |
//! | `unix` | lets the kernel make the calls on a Unix socket, within the run |
//! | `rights` | follows the descriptors that travel in `SCM_RIGHTS` |
//! | `netlink` | keeps the host's time and chance out of netlink |
//! | `interfaces` | what a program finds when it lists the addresses of its machine |

mod connections;
mod datagram_headers;
mod interfaces;
mod ip;
mod messages;
mod netlink;
mod options;
mod rights;
mod unix;

use std::ffi::c_long;

pub(super) use self::interfaces::boot;
pub(super) use self::ip::IpSocket;
pub(super) use self::netlink::clear_times;
pub(super) use self::unix::{Inode, UnixSockets};
use crate::traced::{Rule, rules};

pub(super) const PASSED: &[c_long] = &[];

pub(super) const RULES: &[Rule] = rules![
    SYS_socket(Int, Flags, Int) => connections::open,
    SYS_socketpair(Int, Flags, Int, Hex) => unix::open_pair,
    SYS_bind(Int, Hex, Int) => connections::handle,
    SYS_listen(Int, Int) => connections::handle,
    SYS_connect(Int, Hex, Int) => connections::handle,
    SYS_accept(Int, Hex, Hex) => connections::handle,
    SYS_accept4(Int, Hex, Hex, Flags) => connections::handle,
    SYS_shutdown(Int, Int) => connections::handle,
    SYS_getsockname(Int, Hex, Hex) => connections::handle,
    SYS_getpeername(Int, Hex, Hex) => connections::handle,
    SYS_setsockopt(Int, Int, Int, Hex, Int) => options::set,
    SYS_getsockopt(Int, Int, Int, Hex, Hex) => options::get,
    SYS_sendto(Int, Hex, Size, Flags, Hex, Int) => messages::handle,
    SYS_recvfrom(Int, Hex, Size, Flags, Hex, Hex) => messages::handle,
    SYS_sendmsg(Int, Hex, Flags) => messages::handle,
    SYS_recvmsg(Int, Hex, Flags) => messages::handle,
    SYS_sendmmsg(Int, Hex, Int, Flags) => messages::handle,
    SYS_recvmmsg(Int, Hex, Int, Flags, Hex) => messages::handle,
];
