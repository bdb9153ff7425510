//! Which socket has which address.

use std::net::{IpAddr, SocketAddr};

use rustix::io::Errno;

use super::{Role, Socket, SocketId, Stack};
use crate::NodeIndex;
use crate::sockets::options::{Options, Protocol, SocketKind};
use crate::sockets::remarks::Remark;

/// An address that a socket holds.
pub(crate) struct Binding<'a> {
    pub(crate) address: SocketAddr,
    pub(crate) options: &'a Options,
    pub(crate) listens: bool,
}

impl Binding<'_> {
    /// Whether it keeps a socket of the same host and protocol, which has these options, from binding this address.
    pub(crate) fn prevents(&self, options: &Options, address: SocketAddr) -> bool {
        let is_same_port = address.port() != 0 && address.port() == self.address.port();
        let overlaps = covers(self.address.ip(), self.options, address.ip())
            || covers(address.ip(), options, self.address.ip());
        let shares_address = options.reuses_address && self.options.reuses_address && !self.listens;
        let shares_port = options.reuses_port && self.options.reuses_port;
        is_same_port && overlaps && !shares_address && !shares_port
    }
}

impl Stack {
    /// Why such a socket could not bind this address now.
    pub(crate) fn check_bind(
        &self,
        kind: SocketKind,
        options: &Options,
        address: SocketAddr,
    ) -> Result<(), Errno> {
        if !self.hosts.can_bind(kind.host, address.ip()) {
            return Err(Errno::ADDRNOTAVAIL);
        }
        if address.port() == 0 {
            return Ok(());
        }

        // An accepted connection holds the port of its listener, also after that has closed.
        let connected = self.connections.iter().filter(|((host, local, _), _)| {
            (*host, Protocol::Tcp, local.port()) == (kind.host, kind.protocol, address.port())
        });
        let bound = self.bound(kind.host, kind.protocol, address.port()).map(|(_, socket)| socket);
        let mut others = bound.chain(connected.map(|(_, id)| &self.sockets[id])).filter_map(Socket::binding);
        if others.any(|other| other.prevents(options, address)) { Err(Errno::ADDRINUSE) } else { Ok(()) }
    }

    /// With `SO_REUSEADDR`, several sockets may bind an address, but only one may listen there.
    pub(super) fn check_listen(&self, id: SocketId) -> Result<(), Errno> {
        let Socket { kind, options, local: Some(address), role: Role::Unused, .. } = &self.sockets[&id]
        else {
            return Ok(());
        };
        let mut others =
            self.bound(kind.host, kind.protocol, address.port()).filter_map(|(_, it)| it.binding());
        let is_taken = others.any(|other| other.listens && other.prevents(options, *address));
        if is_taken { Err(Errno::ADDRINUSE) } else { Ok(()) }
    }

    pub(crate) fn choose_port(&mut self, kind: SocketKind) -> Result<u16, Errno> {
        let port = self.hosts.choose_port(|port| !self.ports.contains_key(&(kind.host, kind.protocol, port)));
        port.inspect_err(|_| self.remarks.add(Remark::NoPort, kind.host, kind.any_address()))
    }

    pub(crate) fn bind(&mut self, id: SocketId, mut address: SocketAddr) -> Result<(), Errno> {
        let &mut Socket { kind, options, local, .. } = self.socket(id)?;
        if local.is_some() {
            return Err(Errno::INVAL);
        }
        self.check_bind(kind, &options, address)?;
        self.socket(id)?.requested = Some(address);
        if address.port() == 0 {
            address.set_port(self.choose_port(kind)?);
        }

        self.socket(id)?.local = Some(address);
        self.ports.entry((kind.host, kind.protocol, address.port())).or_default().push(id);
        self.hosts.has_bound(kind.host, kind.protocol, address);
        Ok(())
    }

    /// The address of a socket, which gets any port if it has none.
    pub(super) fn bind_if_needed(&mut self, id: SocketId) -> Result<SocketAddr, Errno> {
        if self.socket(id)?.local.is_none() {
            let any = self.local_address(id)?;
            self.bind(id, any)?;
        }
        self.local_address(id)
    }

    pub(crate) fn local_address(&mut self, id: SocketId) -> Result<SocketAddr, Errno> {
        let socket = self.socket(id)?;
        Ok(socket.local.or(socket.requested).unwrap_or(socket.kind.any_address()))
    }

    pub(super) fn bound(
        &self,
        host: NodeIndex,
        protocol: Protocol,
        port: u16,
    ) -> impl Iterator<Item = (SocketId, &Socket)> {
        self.ports.get(&(host, protocol, port)).into_iter().flatten().map(|id| (*id, &self.sockets[id]))
    }

    pub(super) fn release_port(&mut self, id: SocketId) {
        let Ok(Socket { kind, local, .. }) = self.socket(id) else { return };
        let Some(local) = local.take() else { return };
        let key = (kind.host, kind.protocol, local.port());
        let Some(bound) = self.ports.get_mut(&key) else { return };
        bound.retain(|other| *other != id);
        if bound.is_empty() {
            self.ports.remove(&key);
        }
    }
}

impl Socket {
    fn binding(&self) -> Option<Binding<'_>> {
        let listens = matches!(self.role, Role::Listener { .. });
        Some(Binding { address: self.local?, options: &self.options, listens })
    }

    pub(super) fn receives_at(&self, ip: IpAddr) -> bool {
        self.local.is_some_and(|local| covers(local.ip(), &self.options, ip))
    }
}

/// Whether a socket that is bound to the first address receives what goes to the second one.
fn covers(bound: IpAddr, options: &Options, ip: IpAddr) -> bool {
    match bound {
        _ if !bound.is_unspecified() => bound == ip,
        IpAddr::V4(_) => ip.is_ipv4(),
        IpAddr::V6(_) => ip.is_ipv6() || !options.is_v6_only,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sockets::hosts::EPHEMERAL_PORTS;

    #[test]
    fn an_unbound_udp_port_is_named_only_once_a_program_sends_to_it() {
        let mut stack = Stack::default();
        stack.hosts.add("n");
        stack.hosts.isolate(0);
        let kind = SocketKind { host: 0, protocol: Protocol::Udp, is_v6: false };
        let id = stack.open(kind, Options::default()).unwrap();

        stack.connect(id, ([127, 0, 0, 1], 53).into()).unwrap();
        assert!(stack.remarks.notes(&stack.hosts).is_empty());
        stack.send(id, &[b"a"], crate::sockets::Sending::default()).unwrap();
        assert!(stack.remarks.notes(&stack.hosts)[0].contains("no node has bound for UDP"));
    }

    #[test]
    fn a_host_without_a_free_port_is_named() {
        let mut stack = Stack::default();
        stack.hosts.add("n");
        stack.ports.extend(EPHEMERAL_PORTS.map(|port| ((0, Protocol::Tcp, port), Vec::new())));

        let kind = SocketKind { host: 0, protocol: Protocol::Tcp, is_v6: false };
        assert_eq!(stack.choose_port(kind), Err(Errno::ADDRNOTAVAIL));
        assert!(stack.remarks.notes(&stack.hosts)[0].starts_with("`n` has used all 28232 ports"));
    }
}
