//! Asks connected peers about the names of the nodes that only they can reach.

use std::time::Instant;

use super::connection::PeerConnection;
use super::state::Engine;
use crate::cluster::peers::ConnectionIndex;
use crate::host::Host;
use crate::id::NodeId;
use crate::wire::control::{ControlBody, NamesOfNode};

impl Engine {
    /// At each heartbeat: asks one question about each unreachable node.
    pub(super) fn ask_witnesses(&mut self, now: Instant, host: &mut impl Host) {
        if planted!(NoWitness) {
            return;
        }

        let unreachable: Vec<NodeId> = self.members.unreachable().map(|(node, _)| node.clone()).collect();
        let round = self.witness_round;
        self.witness_round = round.wrapping_add(1);
        for node in unreachable {
            let questions = self.names.question_count(&node);
            let witnesses: Vec<ConnectionIndex> = self
                .peers
                .live_connections()
                .filter(|index| {
                    self.connections[*index as usize].as_deref().is_some_and(|it| self.is_witness(it, &node))
                })
                .collect();
            if questions == 0 || witnesses.is_empty() {
                continue;
            }

            // Witnesses take turns, because one may be unable to tell.
            let index = witnesses[round / questions % witnesses.len()];
            let question = self.names.question(&node, round % questions).expect("the node has names");
            let connection = self.connections[index as usize].as_deref_mut().expect("a witness is connected");
            match connection.send_control(ControlBody::NamesInDoubt(question)) {
                Ok(()) => self.mark_dirty(index),
                Err(refusal) => self.end(now, index, (&refusal).into(), Some(&refusal), host),
            }
        }
    }

    pub(super) fn handle_names_given_up(
        &mut self,
        from: &PeerConnection,
        answer: NamesOfNode,
        host: &mut impl Host,
    ) {
        // A node that is connected speaks for itself.
        let about = self.members.unreachable().find(|(node, _)| node.incarnation.raw() == answer.incarnation);
        let Some(node) = about.map(|(node, _)| node.clone()).filter(|node| self.is_witness(from, node))
        else {
            return;
        };
        let changes = self.names.handle_answer(&node, answer);
        self.report(changes, host);
    }

    fn is_witness(&self, connection: &PeerConnection, node: &NodeId) -> bool {
        let peer = connection.peer_id();
        !peer.is_client() && self.topology.reports(peer.incarnation, node.incarnation)
    }
}
