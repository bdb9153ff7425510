//! Link-local IPv6 addresses, which can be dialled only with a scope: the number of an interface.
//!
//! That number means nothing on another host, so gossip does not carry it. The receiver supplies its own.

use std::net::SocketAddr;

use super::table::Members;
use crate::id::NodeName;

impl Members {
    /// The scope of the link-local addresses that a peer reports: that of the connection to it, or else that of this
    /// node's own address. 0 if neither has one.
    pub(super) fn scope_for(&self, peer: &NodeName) -> u32 {
        let connected_at = self.entries.get(peer).and_then(|entry| entry.last_addr.as_ref());
        let mut scopes =
            connected_at.into_iter().chain(&self.membership.addrs).filter_map(|addr| match addr {
                SocketAddr::V6(addr) => Some(addr.scope_id()),
                SocketAddr::V4(_) => None,
            });
        scopes.find(|scope| *scope != 0).unwrap_or(0)
    }
}

/// Whether this is a link-local address without a scope.
pub(crate) fn lacks_scope(addr: &SocketAddr) -> bool {
    matches!(addr, SocketAddr::V6(addr) if addr.ip().is_unicast_link_local() && addr.scope_id() == 0)
}

/// Adds the scope to an address that lacks one.
pub(super) fn with_scope(addr: SocketAddr, scope: u32) -> SocketAddr {
    match addr {
        SocketAddr::V6(mut scoped) if lacks_scope(&addr) => {
            scoped.set_scope_id(scope);
            scoped.into()
        }
        _ => addr,
    }
}
