//! How a node takes part in its cluster.

use std::net::SocketAddr;

/// How a node takes part in its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MembershipConfig {
    /// Addresses at which others can dial this node, best first. If empty, they use the address they see it
    /// at.
    pub addrs: Vec<SocketAddr>,
    /// Connect to every member that this node learns of. Default: true.
    pub connect_all: bool,
    /// Keep this node out of gossip, in both directions: it connects only to nodes that it dials or that dial
    /// it. Default: false.
    pub hidden: bool,
}

impl Default for MembershipConfig {
    fn default() -> Self {
        Self { addrs: Vec::new(), connect_all: true, hidden: false }
    }
}

/// The address families that a node's socket can send to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AddressFamilies {
    /// IPv4.
    pub v4: bool,
    /// IPv6.
    pub v6: bool,
}

impl AddressFamilies {
    /// The families of a socket bound to `addr`. An IPv6 wildcard address covers both.
    #[must_use]
    pub fn of(addr: SocketAddr) -> Self {
        Self { v4: addr.is_ipv4() || addr.ip().is_unspecified(), v6: addr.is_ipv6() }
    }

    pub(crate) fn has(self, addr: &SocketAddr) -> bool {
        if addr.is_ipv4() { self.v4 } else { self.v6 }
    }
}
