//! At most one connection per peer. Both nodes choose the same one before it carries any signal.
//!
//! Two nodes may dial each other at the same time, and one may dial twice. The handshake (see
//! [`wire::control`](crate::wire::control)) resolves this like OTP's distribution handshake:
//!
//! - The acceptor remembers each connection whose hello it has answered until the connection is confirmed or
//!   closed. It answers `connected` if it has a live connection to the dialer. The dialer then drops the new
//!   connection if it knows another one. If it does not, because its end of the old connection is gone, it
//!   confirms the new one, which replaces the old one at the acceptor.
//! - If both nodes dial, each may answer the other's hello before its own is answered. Then the connection
//!   dialled by the node with the smaller name stays: the dialer with the greater name drops its own.
//! - Only the dialer confirms, and only confirmed connections carry signals. A dialer confirms a second
//!   connection only after it has closed the first, so a confirmation always replaces what the acceptor had.
//!
//! A restarted node, proven by its certificate and a higher incarnation, replaces its earlier incarnation. Any other
//! start replaces a connected one only if that no longer answers, which the engine finds out (`engine::contest`).
//!
//! **A connection that answers is never replaced by an unproven newcomer.**

use std::collections::{BTreeMap, BTreeSet};

use crate::connection::handshake::VerifiedPeer;
use crate::id::{NodeId, NodeName};

/// The slot of a connection in the engine.
pub(crate) type ConnectionIndex = u32;

/// The connections to one peer.
#[derive(Debug)]
struct Peer {
    id: NodeId,
    live: Option<ConnectionIndex>,
    /// Connections whose hello was answered, and which the peer has neither confirmed nor closed.
    answered: BTreeSet<ConnectionIndex>,
}

/// What to do with a connection after the peer's hello.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    /// Continue. `connected` is the acceptor's answer; `replaced` are connections to close.
    Proceed { connected: bool, replaced: Vec<ConnectionIndex> },
    /// Drop this connection: another one is live, or about to be.
    Duplicate,
}

/// All peers with a connection.
#[derive(Debug)]
pub(crate) struct PeerTable {
    me: NodeName,
    peers: BTreeMap<NodeName, Peer>,
}

impl PeerTable {
    pub(crate) fn new(me: NodeName) -> Self {
        Self { me, peers: BTreeMap::new() }
    }

    /// The live connection to a peer.
    pub(crate) fn live(&self, name: &str) -> Option<ConnectionIndex> {
        self.peers.get(name).and_then(|peer| peer.live)
    }

    /// All live connections, by the peer's name.
    pub(crate) fn live_connections(&self) -> impl Iterator<Item = ConnectionIndex> {
        self.peers.values().filter_map(|peer| peer.live)
    }

    /// The live connection of another start of the peer, unless the peer replaces that in any case.
    pub(crate) fn rival(&self, from: &VerifiedPeer) -> Option<ConnectionIndex> {
        let known = self.peers.get(&from.id.name).filter(|known| known.id != from.id)?;
        let replaces = from.certified && known.id.incarnation < from.id.incarnation;
        known.live.filter(|_| !replaces)
    }

    /// Handles a hello, as the acceptor.
    pub(crate) fn hello(&mut self, connection: ConnectionIndex, from: &VerifiedPeer) -> Decision {
        let replaced = self.replace(from);
        let peer = self.peer(&from.id);
        // An answered hello does not count: the dialer may have given it up, and both would then drop their crossing dials.
        let connected = peer.live.is_some();
        peer.answered.insert(connection);
        Decision::Proceed { connected, replaced }
    }

    /// Handles the reply to this node's hello, as the dialer. After `Proceed` the connection is live.
    pub(crate) fn welcome(
        &mut self,
        connection: ConnectionIndex,
        from: &VerifiedPeer,
        connected: bool,
    ) -> Decision {
        let mut replaced = self.replace(from);
        let yields = self.me > from.id.name;
        let peer = self.peer(&from.id);
        if peer.live.is_some() || !peer.answered.is_empty() && (connected || yields) {
            return Decision::Duplicate;
        }
        replaced.extend(std::mem::take(&mut peer.answered));
        peer.live = Some(connection);
        Decision::Proceed { connected, replaced }
    }

    /// Handles the dialer's confirmation, as the acceptor. The connection is live now. Returns the
    /// connections that it replaces.
    pub(crate) fn confirmed(
        &mut self,
        connection: ConnectionIndex,
        from: &VerifiedPeer,
    ) -> Vec<ConnectionIndex> {
        let mut replaced = self.replace(from);
        let peer = self.peer(&from.id);
        peer.answered.remove(&connection);
        replaced.extend(std::mem::take(&mut peer.answered));
        replaced.extend(peer.live.replace(connection));
        replaced
    }

    /// Removes a connection.
    pub(crate) fn ended(&mut self, connection: ConnectionIndex, peer: &NodeName) {
        if let Some(entry) = self.peers.get_mut(peer) {
            entry.live = entry.live.filter(|live| *live != connection && !planted!(ConnectionRemovedByName));
            entry.answered.remove(&connection);
            if entry.live.is_none() && entry.answered.is_empty() {
                self.peers.remove(peer);
            }
        }
    }

    /// Returns the connections of another start of the peer, which end.
    fn replace(&mut self, from: &VerifiedPeer) -> Vec<ConnectionIndex> {
        let Some(known) = self.peers.get_mut(&from.id.name).filter(|known| known.id != from.id) else {
            return Vec::new();
        };
        known.id = from.id.clone();
        known.live.take().into_iter().chain(std::mem::take(&mut known.answered)).collect()
    }

    fn peer(&mut self, id: &NodeId) -> &mut Peer {
        self.peers.entry(id.name.clone()).or_insert_with(|| Peer {
            id: id.clone(),
            live: None,
            answered: BTreeSet::new(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Incarnation;
    use proptest::prelude::*;
    use std::collections::VecDeque;

    fn greeted(name: &str, incarnation: u64, certified: bool) -> VerifiedPeer {
        let id =
            NodeId { name: NodeName::new(name).unwrap(), incarnation: Incarnation::from_raw(incarnation) };
        VerifiedPeer {
            id,
            principal: crate::access::Principal::Shared,
            certified,
            bodies_bytes_max: 0,
            message_bytes_max: 1,
            features: crate::wire::features::Features::ALL,
            application_version: String::new(),
            has_roster: false,
            hidden: false,
            sparse: false,
            addr: None,
        }
    }

    fn proceed(connected: bool) -> Decision {
        Decision::Proceed { connected, replaced: vec![] }
    }

    #[test]
    fn a_restarted_node_replaces_itself_only_with_a_certificate() {
        let mut peers = PeerTable::new(NodeName::new("a").unwrap());
        assert_eq!(peers.hello(0, &greeted("b", 1, true)), proceed(false));
        assert_eq!(peers.confirmed(0, &greeted("b", 1, true)), []);
        assert_eq!(peers.rival(&greeted("b", 2, false)), Some(0));
        assert_eq!(peers.rival(&greeted("b", 2, true)), None);
        let restarted = Decision::Proceed { connected: false, replaced: vec![0] };
        assert_eq!(peers.hello(2, &greeted("b", 2, true)), restarted);
        assert_eq!(peers.confirmed(2, &greeted("b", 2, true)), []);
        assert_eq!(
            peers.rival(&greeted("b", 1, true)),
            Some(2),
            "the earlier start only if the later one is dead"
        );
    }

    #[test]
    fn a_dialer_without_the_old_connection_replaces_it() {
        let mut acceptor = PeerTable::new(NodeName::new("a").unwrap());
        acceptor.confirmed(0, &greeted("b", 1, true));
        assert_eq!(acceptor.hello(1, &greeted("b", 1, true)), proceed(true));
        let mut dialer = PeerTable::new(NodeName::new("b").unwrap());
        assert_eq!(dialer.welcome(7, &greeted("a", 1, true), true), proceed(true));
        assert_eq!(acceptor.confirmed(1, &greeted("b", 1, true)), [0]);
        assert_eq!(acceptor.live("b"), Some(1));
    }

    /// Two nodes with any number of dials. Messages arrive in order within a connection, and in any order
    /// between connections.
    struct World {
        peers: [PeerTable; 2],
        /// Per connection: who dialled, whether it is open at each end, and messages in flight to (acceptor,
        /// dialer).
        connections: Vec<(usize, [bool; 2], [VecDeque<Wire>; 2])>,
    }

    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Wire {
        Hello,
        Welcome(bool),
        Confirm,
        Close,
    }

    impl World {
        fn close(&mut self, node: usize, connection: usize) {
            let names = ["a", "b"].map(|name| NodeName::new(name).unwrap());
            if std::mem::take(&mut self.connections[connection].1[node]) {
                let was_live = self.peers[node].live(names[1 - node].as_str()) == Some(connection as u32);
                assert!(!was_live, "connection {connection} was dropped while it carried messages");
                self.peers[node].ended(connection as u32, &names[1 - node]);
                let to = self.end(1 - node, connection);
                self.connections[connection].2[to].push_back(Wire::Close);
            }
        }

        /// 0 if `node` accepted the connection, 1 if it dialled.
        fn end(&self, node: usize, connection: usize) -> usize {
            usize::from(self.connections[connection].0 == node)
        }

        fn receive(&mut self, node: usize, connection: usize) {
            let end = self.end(node, connection);
            let Some(wire) = self.connections[connection].2[end].pop_front() else { return };
            if !self.connections[connection].1[node] {
                return;
            }
            let from = greeted(["a", "b"][1 - node], 1 + (1 - node) as u64, true);
            let send = |world: &mut Self, wire| world.connections[connection].2[1 - end].push_back(wire);
            let was_live = self.peers[node].live(["a", "b"][1 - node]);
            let verdict = match wire {
                Wire::Hello => self.peers[node].hello(connection as u32, &from),
                Wire::Welcome(connected) => self.peers[node].welcome(connection as u32, &from, connected),
                Wire::Confirm => {
                    let replaced = self.peers[node].confirmed(connection as u32, &from);
                    Decision::Proceed { connected: false, replaced }
                }
                Wire::Close => return self.close(node, connection),
            };
            match verdict {
                Decision::Proceed { connected, replaced } => {
                    match wire {
                        Wire::Hello => send(self, Wire::Welcome(connected)),
                        Wire::Welcome(_) => send(self, Wire::Confirm),
                        _ => {}
                    }
                    assert!(
                        !replaced.iter().any(|end| was_live == Some(*end)),
                        "a live connection gave way to another"
                    );
                    for other in replaced {
                        self.close(node, other as usize);
                    }
                }
                Decision::Duplicate => self.close(node, connection),
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(20_000))]
        #[test]
        fn any_crossing_dials_end_with_one_connection(
            dialers in prop::collection::vec(0usize..2, 1..5),
            given_up in prop::collection::vec(0usize..2, 0..3),
            order in prop::collection::vec(any::<prop::sample::Index>(), 0..60),
        ) {
            let peers = ["a", "b"].map(|name| PeerTable::new(NodeName::new(name).unwrap()));
            let mut world = World { peers, connections: vec![] };
            let hello = || [VecDeque::from([Wire::Hello]), VecDeque::new()];
            // The closes of these dials are lost. `b` yields to such a dial of `a` as to any other, so `a` must dial again.
            for dialer in given_up.into_iter().filter(|dialer| *dialer == 1 || dialers.contains(&0)) {
                world.connections.push((dialer, [dialer != 0, dialer != 1], hello()));
            }
            for dialer in dialers {
                world.connections.push((dialer, [true; 2], hello()));
            }
            let mut order = order.into_iter();
            loop {
                let busy: Vec<(usize, usize)> = (0..world.connections.len())
                    .flat_map(|connection| [(0, connection), (1, connection)])
                    .filter(|(node, connection)| !world.connections[*connection].2[world.end(*node, *connection)].is_empty())
                    .collect();
                if busy.is_empty() {
                    break;
                }
                let (node, connection) = order.next().map_or(busy[0], |index| busy[index.index(busy.len())]);
                world.receive(node, connection);
            }
            let live = [world.peers[0].live("b"), world.peers[1].live("a")];
            prop_assert!(live[0].is_some() && live[0] == live[1], "{:?}", live);
            let open = world.connections.iter().filter(|(_, open, _)| open[0] && open[1]).count();
            prop_assert_eq!(open, 1);
        }
    }
}
