//! What a pattern has found, if only a fault between nodes could explain it.

use super::Verdict;
use crate::facts::{Facts, Node, SECOND, Span, Time};

/// A node votes and has the factories of the patterns when it has run for so long.
const READY_AFTER: Time = 4 * SECOND;

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    for (span, violation) in &facts.wrong_if_calm {
        if is_calm(facts, Span::new(span.from.saturating_sub(READY_AFTER), span.until)) {
            verdict.0.push(violation.clone());
        }
    }
}

/// Whether all nodes ran and heard each other throughout a span.
fn is_calm(facts: &Facts<'_>, span: Span) -> bool {
    let running: Vec<_> = facts.nodes.iter().filter(|node| node.life.covers(span)).collect();
    let hear = |one: &Node<'_>, other: &Node<'_>| {
        one.id == other.id || facts.is_steady(one, other, span) && facts.keep_in_touch(one, other, span)
    };
    running.len() == facts.run.scenario.nodes.len()
        && running.iter().all(|one| running.iter().all(|other| hear(one, other)))
}
