//! The names and addresses of the nodes, and which of them a packet goes to.
//!
//! For a linked service, `127.0.0.1` and `::1` mean the node itself if it has bound the port. Otherwise they lead to another node
//! that has bound the port on that address, or else to the only node that has bound it on a wildcard address.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::RangeInclusive;

use litemap::LiteMap;
use rustix::io::Errno;

use super::options::Protocol;
use crate::NodeIndex;

/// The addresses of the nodes.
#[derive(Debug, Clone, Copy, Default)]
pub enum Subnet {
    /// A real socket that is given such an address cannot leave the machine. A linked service can open real sockets.
    #[default]
    Loopback,
    /// A program that looks for its own address skips the loopback range, and a server may trust clients from there.
    Private,
}

impl Subnet {
    /// The address of a node.
    pub const fn address_of(self, node: NodeIndex) -> Ipv4Addr {
        let first = match self {
            Self::Loopback => Ipv4Addr::new(127, 77, 0, 1),
            Self::Private => Ipv4Addr::new(10, 77, 0, 1),
        };
        Ipv4Addr::from_bits(first.to_bits() + node as u32)
    }
}

/// The machines of all nodes.
#[derive(Default)]
pub struct Hosts {
    /// It is set before any socket exists.
    pub subnet: Subnet,
    by_name: LiteMap<String, NodeIndex>,
    /// By index. A host without power answers nothing.
    has_power: Vec<bool>,
    /// The hosts that have ever bound an address such as `127.0.0.1:7001` or `0.0.0.0:7001`, the latest last.
    local_ports: BTreeMap<(Protocol, SocketAddr), Vec<NodeIndex>>,
    /// The hosts that keep such addresses to themselves.
    isolated: BTreeSet<NodeIndex>,
    /// How many ports were chosen. All hosts share this count, so their choices seldom meet in `local_ports`.
    ports_chosen: usize,
}

impl Hosts {
    /// Adds the host with the next index.
    pub fn add(&mut self, name: &str) {
        self.by_name.insert(name.to_owned(), self.has_power.len());
        self.has_power.push(true);
    }

    pub(crate) fn named(&self, name: &str) -> Option<NodeIndex> {
        self.by_name.get(name).copied()
    }

    pub(super) fn name(&self, host: NodeIndex) -> Option<&str> {
        self.by_name.iter().find(|(_, index)| **index == host).map(|(name, _)| name.as_str())
    }

    pub(super) fn has_power(&self, host: NodeIndex) -> bool {
        self.has_power[host]
    }

    pub fn set_power(&mut self, host: NodeIndex, has_power: bool) {
        self.has_power[host] = has_power;
    }

    /// Gives a host its own `localhost`, which neither leads to another host nor is reached from one.
    pub fn isolate(&mut self, host: NodeIndex) {
        self.isolated.insert(host);
    }

    /// Whether a host has its own `localhost`, as each has that runs programs.
    pub fn is_isolated(&self, host: NodeIndex) -> bool {
        self.isolated.contains(&host)
    }

    /// Whether a packet arrives at once, as on the loopback interface of Linux.
    pub(super) fn stays_within(&self, from: NodeIndex, to: NodeIndex) -> bool {
        from == to && self.is_isolated(from)
    }

    fn at(&self, ip: IpAddr) -> Option<NodeIndex> {
        let IpAddr::V4(ip) = ip else { return None };
        let index = ip.to_bits().checked_sub(self.subnet.address_of(0).to_bits())? as usize;
        (index < self.has_power.len()).then_some(index)
    }

    /// Whether every host has this address, as it has 127.0.0.1.
    pub(super) fn is_local(&self, ip: IpAddr) -> bool {
        ip.is_loopback() && self.at(ip).is_none()
    }

    pub(super) fn can_bind(&self, host: NodeIndex, ip: IpAddr) -> bool {
        ip.is_unspecified() || self.is_local(ip) || self.at(ip) == Some(host)
    }

    /// Notes that a host receives at this address.
    pub(super) fn has_bound(&mut self, host: NodeIndex, protocol: Protocol, address: SocketAddr) {
        if address.ip().is_unspecified() || self.is_local(address.ip()) {
            let hosts = self.local_ports.entry((protocol, address)).or_default();
            hosts.retain(|other| *other != host);
            hosts.push(host);
        }
    }

    /// Whether any host has ever bound an address such as `127.0.0.1:7001`, or a wildcard with its port.
    pub(super) fn was_bound(&self, protocol: Protocol, address: SocketAddr) -> bool {
        let ips = [address.ip(), Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()];
        ips.into_iter()
            .any(|ip| self.local_ports.contains_key(&(protocol, SocketAddr::new(ip, address.port()))))
    }

    /// Whether a host has bound the TCP port of one of its own addresses at 127.0.0.1 or `::1`, and never at a wildcard.
    pub(super) fn has_bound_only_loopback(&self, host: NodeIndex, address: SocketAddr) -> bool {
        let has_bound = |ip: IpAddr| {
            let hosts = self.local_ports.get(&(Protocol::Tcp, SocketAddr::new(ip, address.port())));
            hosts.is_some_and(|hosts| hosts.contains(&host))
        };
        !self.is_local(address.ip())
            && (has_bound(Ipv4Addr::LOCALHOST.into()) || has_bound(Ipv6Addr::LOCALHOST.into()))
            && !(has_bound(Ipv4Addr::UNSPECIFIED.into()) || has_bound(Ipv6Addr::UNSPECIFIED.into()))
    }

    /// The host that gets a packet. `is_bound_here` tells whether the sender's own host has a socket for the address.
    ///
    /// A port of 127.0.0.1 that only another host has bound leads to that host. Many services are configured that way to run as a
    /// cluster on one machine, and that configuration works in the other worlds too.
    pub(super) fn route(
        &self,
        from: NodeIndex,
        protocol: Protocol,
        to: SocketAddr,
        is_bound_here: bool,
    ) -> Result<NodeIndex, Errno> {
        if !self.is_local(to.ip()) {
            return self.at(to.ip()).ok_or(Errno::NETUNREACH);
        }
        if is_bound_here || self.isolated.contains(&from) {
            return Ok(from);
        }

        let hosts_at = |ip: IpAddr| {
            let all = self.local_ports.get(&(protocol, SocketAddr::new(ip, to.port())))?.iter().copied();
            Some(Vec::from_iter(all.filter(|host| !self.isolated.contains(host))))
                .filter(|all| !all.is_empty())
        };
        let exact = hosts_at(to.ip());
        // If several hosts have a port on all of their addresses, each has its own.
        let mut wildcards =
            [Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()].into_iter().filter_map(hosts_at);
        let only = || wildcards.find(|all| all.len() == 1);

        let others = exact.or_else(only).filter(|all| !all.contains(&from));
        Ok(others.and_then(|all| all.last().copied()).unwrap_or(from))
    }

    /// The address from which a host sends, if its socket has none.
    pub(crate) fn source(&self, from: NodeIndex, to: IpAddr) -> IpAddr {
        match to {
            IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
            IpAddr::V4(_) if self.is_local(to) => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V4(_) => self.subnet.address_of(from).into(),
        }
    }

    /// The next port that `is_free`, for a socket that has asked for none.
    pub(super) fn choose_port(&mut self, is_free: impl Fn(u16) -> bool) -> Result<u16, Errno> {
        let count = EPHEMERAL_PORTS.len();
        for _ in 0..count {
            let port = EPHEMERAL_PORTS.start() + (self.ports_chosen % count) as u16;
            self.ports_chosen += 1;
            if is_free(port) {
                return Ok(port);
            }
        }
        Err(Errno::ADDRNOTAVAIL)
    }
}

/// The default of `net.ipv4.ip_local_port_range`.
pub(super) const EPHEMERAL_PORTS: RangeInclusive<u16> = 32_768..=60_999;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_localhost_of_an_isolated_host_is_its_own_in_both_directions() {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 80));
        let [server, client, other] = [0, 1, 2];
        for (isolated, reached) in [(other, server), (server, client), (client, client)] {
            let mut hosts = Hosts::default();
            ["server", "client", "other"].into_iter().for_each(|name| hosts.add(name));
            hosts.isolate(isolated);
            hosts.has_bound(server, Protocol::Tcp, address);

            assert_eq!(hosts.route(client, Protocol::Tcp, address, false), Ok(reached));
        }
    }
}
