//! The relay: grants circuits, and passes datagrams along them.

use std::time::Instant;

use bytes::Bytes;

use super::circuits::{Circuit, End};
use crate::access::{Principal, Request};
use crate::engine::access::Authorizer;
use crate::engine::connection::live;
use crate::engine::state::Engine;
use crate::host::{Host, PeerConnectionId};
use crate::signal::TargetRef;
use crate::wire::relay::{Hop, Relayed};

impl Engine {
    pub(super) fn pass_to_member(
        &mut self,
        now: Instant,
        carrier: PeerConnectionId,
        hop: Relayed,
        host: &mut impl Host,
    ) {
        let Some(connection) = live(&mut self.connections, carrier) else { return };
        let client = End { carrier, number: hop.circuit };
        if !connection.is_relay() || !connection.peer_id().is_client() {
            return self.refuse(client, Hop::Denied);
        }

        let principal = connection.access.principal.clone();
        let mut authorizer = Authorizer { now, node: &mut self.access, peer: &mut connection.access };
        if authorizer.check(Request::Peers, TargetRef::Name(self.me.name.as_str()), host).is_err() {
            self.refuse(client, Hop::Denied);
            return self.close_circuits(carrier);
        }

        match self.circuit(client, principal, &hop.node) {
            Some(circuit) => self.pass(circuit.member, Hop::Deliver, hop.data),
            None => self.refuse(client, Hop::Unreachable),
        }
    }

    pub(super) fn pass_to_client(&mut self, carrier: PeerConnectionId, hop: Relayed) {
        let member = End { carrier, number: hop.circuit };
        match self.relay.circuits.client_of(member) {
            Some(client) => self.pass(client, Hop::Answer, hop.data),
            None => self.refuse(member, Hop::Left),
        }
    }

    /// Closes the circuits through a carrier, and tells the ends that are still connected.
    pub(super) fn close_circuits(&mut self, carrier: PeerConnectionId) {
        for circuit in self.relay.circuits.through(carrier) {
            self.close_circuit(circuit);
        }
    }

    /// The client's circuit to a member. A new number stands for a new dial, which replaces the last.
    fn circuit(&mut self, client: End, principal: Principal, node: &str) -> Option<Circuit> {
        let member = self.connections[self.peers.live(node)? as usize].as_deref()?;
        // Clients count as hidden too.
        if !member.may_carry() || self.members.is_hidden(&member.peer_id().name) {
            return None;
        }

        let member = member.id;
        match self.relay.circuits.between(client.carrier, member) {
            Some(circuit) if circuit.client == client => return Some(circuit),
            Some(replaced) => self.close_circuit(replaced),
            None => {}
        }
        self.relay.circuits.open(client, principal, member)
    }

    fn close_circuit(&mut self, circuit: Circuit) {
        self.relay.circuits.close(circuit);
        self.send_to(circuit.member, Hop::Left, Bytes::new());
        self.send_to(circuit.client, Hop::Unreachable, Bytes::new());
    }

    fn pass(&mut self, to: End, hop: Hop, data: Bytes) {
        self.stats.datagrams_relayed += 1;
        self.send_to(to, hop, data);
    }

    fn refuse(&mut self, sender: End, hop: Hop) {
        self.stats.relayed_dropped += 1;
        self.send_to(sender, hop, Bytes::new());
    }

    fn send_to(&mut self, end: End, hop: Hop, data: Bytes) {
        self.send_hop(end.carrier, Relayed::new(hop, end.number, data));
    }
}
