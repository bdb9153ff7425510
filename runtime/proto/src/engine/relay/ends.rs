//! The client and the member: connections whose route is a circuit.

use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use quinn_proto::Transmit;

use crate::cluster::peers::ConnectionIndex;
use crate::connection::close::DisconnectReason;
use crate::engine::connection::{PeerConnection, Phase, live};
use crate::engine::state::Engine;
use crate::host::{ConnectError, Host, PeerConnectionId};
use crate::id::NodeName;
use crate::route::Route;
use crate::wire::relay::{Hop, Relayed};

impl Engine {
    /// A connection through which this client can dial a member. Dials with different numbers spread over all that there are.
    pub(in crate::engine) fn relay_to(
        &self,
        now: Instant,
        member: &NodeName,
        number: u32,
    ) -> Option<&PeerConnection> {
        if !self.me.is_client() {
            return None;
        }

        let relays = self.connections.iter().filter_map(Option::as_deref).filter(|it| {
            it.is_relay()
                && it.peer_id().name != *member
                && it.carrier.denied_at.is_none_or(|at| now >= at + DENIED_PAUSE)
        });
        fastrand::Rng::with_seed(number.into()).choice(relays.collect::<Vec<_>>())
    }

    /// The connections whose circuits go through a carrier.
    pub(in crate::engine) fn carried_by(
        &self,
        carrier: PeerConnectionId,
    ) -> impl Iterator<Item = &PeerConnection> {
        let all = self.connections.iter().filter_map(Option::as_deref);
        all.filter(move |connection| connection.route.is_within(carrier.generation))
    }

    /// Moves a transmit from `buffer` into the carrier of its circuit.
    #[cold]
    pub(in crate::engine) fn send_relayed(
        &mut self,
        now: Instant,
        transmit: &Transmit,
        buffer: &mut Vec<u8>,
    ) {
        let contents = Bytes::from(buffer.split_off(buffer.len() - transmit.size));
        let route = Route::decode(transmit.destination);
        let mut all = self.connections.iter().flatten();
        let Some(carrier) = all.find(|it| route.is_within(it.id.generation)).map(|it| it.id) else { return };

        let mut hop = Relayed::new(Hop::Return, route.number(), Bytes::new());
        if self.me.is_client() {
            let dial = self.carried_by(carrier).find(|it| it.route == route);
            let node =
                dial.and_then(|dial| dial.wanted.as_ref().or(dial.peer.as_ref().map(|peer| &peer.id.name)));
            let Some(node) = node else { return };
            hop.node = node.to_string();
            hop.set_hop(Hop::Forward);
        }
        for datagram in contents.chunks(transmit.segment_size.unwrap_or(transmit.size)) {
            self.send_hop(carrier, Relayed { data: contents.slice_ref(datagram), ..hop.clone() });
        }

        // The carrier closes after the connections within it.
        if self.shut_down {
            self.mark_dirty(carrier.index);
            self.process_due = Some(now);
        }
    }

    /// Handles a datagram that has come out of a circuit.
    pub(super) fn receive_relayed(
        &mut self,
        now: Instant,
        id: PeerConnectionId,
        hop: &Relayed,
        host: &mut impl Host,
    ) {
        let known = self.carried_by(id).map(|it| it.route).find(|route| route.number() == hop.circuit);
        let Some(carrier) = live(&mut self.connections, id) else { return };

        let may_begin = hop.hop() == Hop::Deliver && !carrier.peer_id().is_client() && !self.me.is_client();
        let new = may_begin.then(|| Route::relayed(carrier.addr, id.generation, hop.circuit));
        match known.or(new) {
            Some(route) => {
                self.handle_datagram(now, route.encoded(), None, None, BytesMut::from(&hop.data[..]), host);
            }
            None => self.stats.relayed_dropped += 1,
        }
    }

    /// Ends the connections of the circuit that a notice names, or else of all circuits through the carrier.
    pub(super) fn end_relayed(
        &mut self,
        now: Instant,
        carrier: PeerConnectionId,
        notice: Option<&Relayed>,
        host: &mut impl Host,
    ) {
        let hop = notice.map(Relayed::hop);
        if let Some(relay) = live(&mut self.connections, carrier).filter(|_| hop == Some(Hop::Denied)) {
            relay.carrier.denied_at = Some(now);
        }
        let detail = match hop {
            Some(Hop::Denied) => {
                "the relay has denied the connection; it needs the right attach:observe there"
            }
            Some(Hop::Unreachable) => {
                "the relay cannot pass the connection on: the node is not connected to it, or the relay is at its limit"
            }
            Some(_) => "the client has left the relay",
            None => "the connection to the relay has ended",
        };

        let ended = self
            .carried_by(carrier)
            .filter(|it| notice.is_none_or(|notice| notice.circuit == it.route.number()));
        for index in ended.map(|it| it.id.index).collect::<Vec<ConnectionIndex>>() {
            let Some(connection) = self.connections[index as usize].as_deref() else { continue };
            let detail = detail.to_owned();
            match connection.phase {
                Phase::Ended => {}
                Phase::Live => self.end(now, index, DisconnectReason::ClosedByPeer(detail), None, host),
                _ => self.open_failed(now, index, ConnectError::Lost(detail), None, host),
            }
            self.discard(index);
        }
    }
}

/// How long a client leaves a relay alone that has denied it. Each denial is a line in that node's audit log.
const DENIED_PAUSE: Duration = Duration::from_secs(30);
