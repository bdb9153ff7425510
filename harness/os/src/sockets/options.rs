//! What a socket is, and the options that change what it does.
//!
//! `SO_REUSEADDR`, `SO_REUSEPORT`, `TCP_USER_TIMEOUT`, `IPV6_V6ONLY`, and `SO_KEEPALIVE` with its timing options take
//! effect. So do `SO_LINGER` if it is zero, `SO_RCVBUF` for UDP, and the timeouts of blocking calls.
//! Tuning options such as `TCP_NODELAY`, `SO_SNDBUF` and
//! `IP_TTL` are ignored. The report names any other option.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use crate::NodeIndex;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    Tcp,
    Udp,
}

/// What is fixed when a socket is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SocketKind {
    pub host: NodeIndex,
    pub(crate) protocol: Protocol,
    pub(crate) is_v6: bool,
}

impl SocketKind {
    /// The address of such a socket before it is bound.
    pub(crate) fn any_address(self) -> SocketAddr {
        if self.is_v6 { (Ipv6Addr::UNSPECIFIED, 0).into() } else { (Ipv4Addr::UNSPECIFIED, 0).into() }
    }
}

/// The options of `setsockopt` that are simulated.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Options {
    pub(crate) reuses_address: bool,
    pub(crate) reuses_port: bool,
    pub(crate) is_v6_only: bool,
    /// `SO_BROADCAST`. It only lifts the ban: no broadcast reaches another host.
    pub(crate) may_broadcast: bool,
    /// What a UDP socket holds unread.
    pub(crate) datagram_buffer_bytes: usize,
    /// `SO_LINGER` with a time of zero.
    pub(crate) resets_on_close: bool,
    pub(crate) keeps_alive: bool,
    pub(crate) keepalive_idle: Duration,
    pub(crate) keepalive_interval: Duration,
    pub(crate) keepalive_probes: u32,
    /// How long sent data may stay unacknowledged.
    pub(crate) user_timeout: Option<Duration>,
    /// How long a call may block.
    pub(crate) receive_timeout: Option<Duration>,
    pub(crate) send_timeout: Option<Duration>,
}

impl Default for Options {
    /// The defaults of Linux, from tcp(7) and `net.core.rmem_default`.
    fn default() -> Self {
        Self {
            reuses_address: false,
            reuses_port: false,
            is_v6_only: false,
            may_broadcast: false,
            datagram_buffer_bytes: 212_992,
            resets_on_close: false,
            keeps_alive: false,
            keepalive_idle: Duration::from_secs(7_200),
            keepalive_interval: Duration::from_secs(75),
            keepalive_probes: 9,
            user_timeout: None,
            receive_timeout: None,
            send_timeout: None,
        }
    }
}
