//! The sockets of a host, as the tables in `/proc/net` list them, and their peers, as a report names them.

use std::net::SocketAddr;

use super::{Role, SocketId, Stack};
use crate::sockets::options::SocketKind;
use crate::sockets::tcp::LinuxState;
use crate::threads::Peer;

pub(crate) struct Listed {
    pub(crate) id: SocketId,
    pub(crate) local: SocketAddr,
    pub(crate) peer: Option<SocketAddr>,
    pub(crate) state: LinuxState,
    pub(crate) unacknowledged: usize,
    /// For a listener, the connections that wait.
    pub(crate) unread: usize,
}

impl Stack {
    /// The other end of each connection that is open in both directions, or is being opened.
    pub(in crate::sockets) fn peers(&self) -> impl Iterator<Item = (SocketId, Peer)> {
        self.sockets.iter().filter_map(|(id, socket)| {
            let Role::Stream(stream) = &socket.role else { return None };
            let is_open =
                matches!(stream.connection.linux_state(), LinuxState::Established | LinuxState::SynSent);
            let node = self.hosts.name(stream.peer_host).filter(|_| is_open)?.to_owned();
            Some((*id, Peer { node, port: stream.peer.port(), crashed_ns: stream.peer_crashed_ns }))
        })
    }

    pub(in crate::sockets) fn listeners(&self) -> impl Iterator<Item = SocketId> {
        self.sockets.iter().filter(|(_, it)| matches!(it.role, Role::Listener { .. })).map(|(id, _)| *id)
    }

    /// Linux leaves out a socket without a port, and one of TCP that neither listens nor has a connection.
    pub(crate) fn list(&self, kind: SocketKind) -> Vec<Listed> {
        let of_kind = self.sockets.iter().filter(|(_, socket)| socket.kind == kind);
        let listed = of_kind.filter_map(|(&id, socket)| {
            let (peer, state, unacknowledged, unread) = match &socket.role {
                Role::Unused => return None,
                Role::Listener { established, .. } => (None, LinuxState::Listen, 0, established.len()),
                Role::Stream(stream) => {
                    let connection = &stream.connection;
                    let state = Some(connection.linux_state()).filter(|it| *it != LinuxState::Close)?;
                    (Some(stream.peer), state, connection.unacknowledged(), connection.unread())
                }
                Role::Datagrams { datagrams, .. } => {
                    let state =
                        if datagrams.peer.is_some() { LinuxState::Established } else { LinuxState::Close };
                    (datagrams.peer, state, 0, datagrams.bytes)
                }
            };
            Some(Listed { id, local: socket.local?, peer, state, unacknowledged, unread })
        });
        listed.collect()
    }
}
