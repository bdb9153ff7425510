//! Cluster membership in the engine: gossip with peers, and dials to members.

use std::collections::BTreeSet;
use std::time::Instant;

use super::connection::{Dial, PeerConnection, Phase, Stop};
use super::state::Engine;
use crate::cluster::members::{self, MemberInfo, MemberStatus};
use crate::cluster::peers::ConnectionIndex;
use crate::connection::close::{CloseCode, CloseReason};
use crate::connection::handshake::VerifiedPeer;
use crate::host::{ConnectError, Event, Host, NodeChange};
use crate::id::{Incarnation, NodeId};
use crate::limits::UNVERIFIED_PER_PEER_MAX;
use crate::wire::control::{self, ControlBody};

impl Engine {
    /// The other known nodes, ordered by name.
    pub fn members(&self) -> impl Iterator<Item = MemberInfo> {
        self.members.all()
    }

    /// Whether [`Engine::connect_member`] can have an effect: this node, or another one, does not connect to
    /// all members.
    pub fn is_sparse(&self) -> bool {
        self.members.is_sparse()
    }

    /// The nodes whose names are still to come: peers that have not sent all of them on their new connection,
    /// and members that this node is connecting to for the first time. [`Event::Introduced`] and
    /// [`Event::DialFailed`] tell when there is one less.
    #[must_use]
    pub fn awaited(&self) -> BTreeSet<Incarnation> {
        let opening = self.connections.iter().flatten().filter(|connection| match connection.phase {
            // The peer has dialled this node, and this node may have dropped its own dial for it. Beside a live
            // connection this one is a duplicate, whose close frame may have been lost.
            Phase::Confirming => self.peers.live(connection.peer_id().name.as_str()).is_none(),
            Phase::Live => !connection.is_introduced,
            _ => false,
        });
        let peers = opening.filter_map(|connection| Some(connection.peer.as_ref()?.id.incarnation));
        peers.chain(self.members.first_dials()).collect()
    }

    /// Dials a known member that this node does not connect to by default, because a local process needs the
    /// connection. Returns whether a dial is under way, which ends with [`Event::Connected`] or
    /// [`Event::MemberDialFailed`]. Members that were connected before and are lost, or that failed to answer
    /// a moment ago, are not dialled. Call [`Engine::poll_timeout`] afterwards.
    pub fn connect_member(&mut self, now: Instant, which: impl Fn(&NodeId) -> bool) -> bool {
        !self.shut_down && self.members.request_connection(which, now)
    }

    /// [`connect_member`](Self::connect_member) for all such members. Returns how many there are.
    pub fn connect_members(&mut self, now: Instant) -> usize {
        let all = self.members.on_demand();
        for member in &all {
            self.connect_member(now, |id| id == member);
        }
        all.len()
    }

    /// Removes a disconnected node until it returns, on an operator's request. Its names are free, it is no longer
    /// dialled, and it stops counting as a voter once its votes have expired. Other members are informed.
    /// Returns whether the node was known.
    ///
    /// # Errors
    /// The node is connected to this node, or to another connected member. Nothing changed.
    pub fn forget(&mut self, now: Instant, node: &str, host: &mut impl Host) -> Result<bool, NodeId> {
        let known = self.members.all().find(|member| member.id.name.as_str() == node);
        let Some(MemberInfo { id, status, .. }) = known else { return Ok(false) };
        if status == MemberStatus::Left {
            return Ok(true);
        }
        if !self.topology.seen_by(id.incarnation).is_empty() {
            return Err(id);
        }
        let Some(node) = self.members.forget(node, now)? else { return Ok(false) };
        self.node_left(node, false, host);
        Ok(true)
    }

    /// A connection is live: its peer becomes a member, and is sent the others.
    pub(super) fn member_connected(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        let peer = connection.peer_id().clone();
        self.members.make_room(&peer.name);
        self.detector.connection_up(&peer, connection.id.generation, now);
        self.heartbeat_due.get_or_insert_with(|| now + self.limits.heartbeat_interval);
        self.end_earlier_incarnation(now, &peer, host);
        self.members.connection_up(&peer, connection.id.generation, connection.addr_to_dial(), now);
        if let Some(VerifiedPeer { hidden, sparse, .. }) = connection.peer {
            self.members.handle_hello(&peer.name, hidden, sparse);
        }
        if self.me.is_client() && connection.is_relay() {
            self.members.reach_all_families();
        }
        if let Some(wanted) = connection.wanted.take() {
            // Another node may have its address now.
            self.members.dial_ended(&wanted, wanted != peer.name, now);
        }
        for members in self.members.introduction(&peer.name, now) {
            connection.send_control(ControlBody::Members(members))?;
        }
        if let Some(connections) = self.topology.introduction() {
            connection.send_control(ControlBody::Connections(connections))?;
        }
        self.node_changed(peer, NodeChange::Up, host);
        Ok(())
    }

    /// Handles a membership message.
    pub(super) fn handle_members(
        &mut self,
        now: Instant,
        connection: &PeerConnection,
        members: &control::Members,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        let peer = connection.peer_id();
        let outcome = self.members.handle_gossip(peer, members, now);
        if outcome.is_open {
            self.topology.connection_up(peer);
            self.connections_changed(now);
        }
        for node in outcome.left {
            self.node_left(node, false, host);
        }
        // A member that was down is listed as left now, without an event of its own.
        if members.members.iter().any(|member| member.left) {
            host.event(Event::ViewChanged);
        }
        outcome.excess.map_or(Ok(()), |count| Err(too_many_unverified(count)))
    }

    /// Handles the list of a node's connections. That of a third node counts only if it is a known member.
    pub(super) fn handle_connections(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        row: &control::Connections,
    ) -> Result<(), Stop> {
        let peer = connection.peer_id();
        if self.members.is_hidden(&peer.name) {
            return Ok(());
        }
        if self.members.knows(&row.node, Incarnation::from_raw(row.incarnation)) {
            self.topology.handle_update(peer, row);
            // The peer may have been the last one connected to a node that is unreachable here.
            self.check_due = Some(now);
        } else if !row.sparse && self.members.is_voter(&peer.name) {
            let unknown = &mut connection.recent.unknown_nodes;
            unknown.insert(row.incarnation);
            if unknown.len() > UNVERIFIED_PER_PEER_MAX {
                return Err(too_many_unverified(unknown.len()));
            }
        }
        Ok(())
    }

    /// Announces new members to the peers, and starts the dials that are due.
    pub(super) fn run_member_timers(&mut self, now: Instant, host: &mut impl Host) {
        if self.shut_down {
            return;
        }
        let news = self.members.take_updates(now);
        if !news.is_empty() {
            let live: Vec<ConnectionIndex> = self.peers.live_connections().collect();
            for index in live {
                let Some(Some(connection)) = self.connections.get_mut(index as usize) else { continue };
                let to = &connection.peer_id().name;
                let others = news.iter().filter(|(from, member)| from != to && member.node != to.as_str());
                let members: Vec<_> = others.map(|(_, member)| member.clone()).collect();
                for members in members::in_messages(members) {
                    if let Err(refusal) = connection.send_control(ControlBody::Members(members)) {
                        self.end(now, index, (&refusal).into(), Some(&refusal), host);
                        break;
                    }
                }
                self.mark_dirty(index);
            }
        }
        while let Some((name, addr)) = self.members.next_dial(now) {
            if let Err(detail) = self.dial(now, addr, Dial::Member, Some(name.clone())) {
                self.dial_failed(
                    now,
                    addr,
                    Dial::Member,
                    Some(name),
                    ConnectError::Address { addr, detail },
                    host,
                );
            }
        }
    }
}

fn too_many_unverified(count: usize) -> Stop {
    let detail = format!("{count} unverified members exceed the limit of {UNVERIFIED_PER_PEER_MAX}");
    CloseReason::new(CloseCode::Limit, detail).into()
}
