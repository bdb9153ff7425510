//! Names of a node that this node cannot reach, but a peer can.
//!
//! Only an owner announces its withdrawals, so in a partial cut a copy would list a dead holder for as long as the cut lasts.
//! The node therefore asks a *witness*, which is connected to the owner, which of the claims the owner has withdrawn. A witness can
//! only take names away. The digest of the copy then shows a wrong answer at the next connection.

use super::change::Change;
use super::claims::Omitted;
use super::own::CLAIMS_PER_MESSAGE;
use super::table::{Names, OWN};
use crate::id::{Name, NodeId};
use crate::wire::control::{Claim, NamesOfNode};

impl Names {
    /// How many questions it takes to ask about all names of a node.
    pub(crate) fn question_count(&self, node: &NodeId) -> usize {
        self.number(node)
            .map_or(0, |number| self.owner_state(number).index.len().div_ceil(CLAIMS_PER_MESSAGE))
    }

    /// One of those questions.
    pub(crate) fn question(&self, node: &NodeId, page: usize) -> Option<NamesOfNode> {
        let state = self.owner_state(self.number(node)?);
        let claims = state.index.iter().skip(page * CLAIMS_PER_MESSAGE).take(CLAIMS_PER_MESSAGE);
        let claims = claims.filter_map(|(serial, name)| {
            Some(Claim { name: name.as_ref()?.to_string(), serial: *serial, ..Claim::default() })
        });
        Some(NamesOfNode {
            incarnation: node.incarnation.raw(),
            version: state.version.max(state.announced.0),
            claims: claims.collect(),
        })
    }

    /// The claims of a question that their node has withdrawn. `None` if there are none, or this node cannot tell.
    pub(crate) fn answer(&self, mut question: NamesOfNode) -> Option<NamesOfNode> {
        let number = self.peer_number(question.incarnation)?;
        let state = self.owner_state(number);
        // An older copy would lack names that were claimed later, and not withdrawn.
        if state.omitted != Omitted::Nothing || state.version < question.version.max(1) {
            return None;
        }

        question.claims.retain(|claim| !state.index.contains(&(claim.serial, Name::new(&claim.name).ok())));
        (!question.claims.is_empty()).then_some(question)
    }

    /// Removes the claims that an answer lists, unless the owner has been heard since the question.
    pub(crate) fn handle_answer(&mut self, node: &NodeId, answer: NamesOfNode) -> Vec<Change> {
        let mut changes = Vec::new();
        let Some(number) = self.number(node) else { return changes };
        let state = self.owner_state(number);
        if state.version.max(state.announced.0) != answer.version {
            return changes;
        }

        for name in answer.claims.iter().filter_map(|claim| Name::new(&claim.name).ok()) {
            let before = self.owner(name.as_str());
            if self.remove(&name, number).is_some() {
                self.note_change(&mut changes, name, before);
            }
        }
        changes
    }

    fn peer_number(&self, incarnation: u64) -> Option<u32> {
        let mut peers = self.numbers.values().copied().filter(|number| *number != OWN);
        peers.find(|number| self.owner_state(*number).id.incarnation.raw() == incarnation)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{name, node};
    use super::*;

    /// Sends the changes of the node `b` to these copies.
    fn announce<const N: usize>(owner: &mut Names, mut copies: [&mut Names; N]) {
        for update in owner.take_updates().unwrap() {
            for copy in &mut copies {
                copy.handle_update(&node("b"), update.clone(), 1_000).unwrap();
            }
        }
    }

    fn tables() -> [Names; 3] {
        ["b", "a", "c"].map(|it| Names::new(node(it), 1_000))
    }

    #[test]
    fn a_witness_takes_away_exactly_the_names_that_their_node_has_given_up() {
        let [mut owner, mut asker, mut witness] = tables();
        for serial in 1..=450 {
            owner.claim(name(&format!("room/{serial}")), serial, 1).unwrap();
        }
        announce(&mut owner, [&mut asker, &mut witness]);
        for serial in [1, 449] {
            owner.process_ended(serial);
        }
        announce(&mut owner, [&mut witness]);

        for page in (0..asker.question_count(&node("b"))).rev() {
            if let Some(answer) = witness.answer(asker.question(&node("b"), page).unwrap()) {
                asker.handle_answer(&node("b"), answer);
            }
        }
        assert_eq!(asker.copy_version(&node("b")).digest, owner.announced().1);
    }

    #[test]
    fn a_dead_holder_loses_its_name_even_if_its_successor_runs_on_the_same_node() {
        let [mut owner, mut asker, mut witness] = tables();
        owner.claim(name("x"), 1, 1).unwrap();
        announce(&mut owner, [&mut asker, &mut witness]);
        owner.process_ended(1);
        owner.claim(name("x"), 2, 2).unwrap();
        announce(&mut owner, [&mut witness]);

        let answer = witness.answer(asker.question(&node("b"), 0).unwrap()).unwrap();
        asker.handle_answer(&node("b"), answer);
        assert_eq!(asker.owner("x"), None);
    }

    #[test]
    fn neither_an_older_witness_nor_a_late_answer_takes_a_name_away() {
        let [mut owner, mut asker, mut witness] = tables();
        owner.claim(name("x"), 1, 1).unwrap();
        announce(&mut owner, [&mut asker, &mut witness]);
        let question = asker.question(&node("b"), 0).unwrap();
        owner.process_ended(1);
        announce(&mut owner, [&mut asker, &mut witness]);
        let late = witness.answer(question).unwrap();

        owner.claim(name("x"), 2, 2).unwrap();
        announce(&mut owner, [&mut asker]);
        assert_eq!(witness.answer(asker.question(&node("b"), 0).unwrap()), None);
        assert_eq!(asker.handle_answer(&node("b"), late), []);
    }
}
