//! The circuits of a relay: at most one for each pair of a client and a member.

use std::collections::BTreeMap;

use crate::access::Principal;
use crate::host::PeerConnectionId;
use crate::limits::{CIRCUITS_MAX, CIRCUITS_PER_PRINCIPAL_MAX};
use crate::route::NUMBER;

/// One side of a circuit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct End {
    pub(super) carrier: PeerConnectionId,
    pub(super) number: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Circuit {
    pub(super) client: End,
    pub(super) member: End,
}

#[derive(Debug, Default)]
pub(super) struct Circuits {
    /// By the carriers to the client and to the member.
    by_carriers: BTreeMap<(PeerConnectionId, PeerConnectionId), (Circuit, Principal)>,
    /// The client's end, by the member's.
    clients: BTreeMap<End, End>,
    counts: BTreeMap<Principal, usize>,
    last_number: u32,
}

impl Circuits {
    pub(super) fn between(&self, client: PeerConnectionId, member: PeerConnectionId) -> Option<Circuit> {
        self.by_carriers.get(&(client, member)).map(|(circuit, _)| *circuit)
    }

    pub(super) fn client_of(&self, member: End) -> Option<End> {
        self.clients.get(&member).copied()
    }

    pub(super) fn through(&self, carrier: PeerConnectionId) -> Vec<Circuit> {
        let all = self.by_carriers.values().map(|(circuit, _)| *circuit);
        all.filter(|circuit| circuit.client.carrier == carrier || circuit.member.carrier == carrier).collect()
    }

    /// Adds a circuit for a pair that has none. `None` at a limit.
    pub(super) fn open(
        &mut self,
        client: End,
        principal: Principal,
        member: PeerConnectionId,
    ) -> Option<Circuit> {
        let count = self.counts.get(&principal).copied().unwrap_or(0);
        if self.by_carriers.len() >= CIRCUITS_MAX || count >= CIRCUITS_PER_PRINCIPAL_MAX {
            return None;
        }

        let mut ends =
            (self.last_number + 1..).map(|number| End { carrier: member, number: number & NUMBER });
        let member = ends.find(|end| !self.clients.contains_key(end))?;
        let circuit = Circuit { client, member };

        self.last_number = member.number;
        self.counts.insert(principal.clone(), count + 1);
        self.clients.insert(member, client);
        self.by_carriers.insert((client.carrier, member.carrier), (circuit, principal));
        Some(circuit)
    }

    pub(super) fn close(&mut self, circuit: Circuit) {
        let Some((_, principal)) = self.by_carriers.remove(&(circuit.client.carrier, circuit.member.carrier))
        else {
            return;
        };
        self.clients.remove(&circuit.member);
        if let Some(count @ 2..) = self.counts.remove(&principal) {
            self.counts.insert(principal, count - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn carrier(generation: usize) -> PeerConnectionId {
        PeerConnectionId { index: 0, generation: generation as u64 }
    }

    /// Opens circuits from one client until the table refuses. Returns how many it has got.
    fn fill(circuits: &mut Circuits, client: usize) -> usize {
        let principal = Principal::Node(format!("n{client}").parse().expect("a name"));
        let client = End { carrier: carrier(client), number: 1 };
        (100..).map_while(|member| circuits.open(client, principal.clone(), carrier(member))).count()
    }

    #[test]
    fn circuits_are_bounded_for_each_certificate_and_in_all_and_leave_nothing_behind() {
        let mut circuits = Circuits::default();
        assert_eq!(
            [0, 1, 2, 3, 4].map(|client| fill(&mut circuits, client)),
            [1_024, 1_024, 1_024, 1_024, 0]
        );

        for client in 0..4 {
            for circuit in circuits.through(carrier(client)) {
                assert_eq!(circuits.client_of(circuit.member), Some(circuit.client));
                circuits.close(circuit);
            }
        }
        assert!(circuits.by_carriers.is_empty() && circuits.clients.is_empty() && circuits.counts.is_empty());
    }
}
