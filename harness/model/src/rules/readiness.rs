//! Readiness: not too early, not without a majority, not while leaving, and otherwise always.

use super::confirmed::LEASE;
use super::{Rule, Verdict};
use crate::facts::{Facts, MS, Node, SECOND, Span, Time, shown};

/// The witness may look only twice a second.
const SEEN_WITHIN: Time = SECOND;
/// How long a node that has never been ready may wait for the names of nodes that it has found.
const NAMES_WITHIN: Time = 6 * SECOND;

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    for node in facts.nodes.iter().filter(|node| node.is_full()) {
        let mistakes = [
            ready_too_soon(facts, node).map(|time| ("ready", time)),
            ready_while_leaving(facts, node).map(|time| ("leaving and ready", time)),
            not_ready(facts, node).map(|time| ("not ready", time)),
        ];
        for (state, time) in mistakes.into_iter().flatten() {
            let started = shown(node.life.from);
            verdict.broken(
                Rule::Ready,
                format!("{node} started at {started}, and was {state} at {}", shown(time)),
            );
        }
    }
}

fn ready_too_soon(facts: &Facts<'_>, node: &Node<'_>) -> Option<Time> {
    let peers = |moment: Span| {
        let open =
            node.connections.iter().filter(|it| it.span.overlaps(moment) && it.span.until != moment.from);
        open.filter(|it| facts.node(it.peer).is_none_or(Node::is_full)).count()
    };

    let mut ready = node.ready.during(node.life).filter(|(span, is_ready)| **is_ready && node.lasts(*span));
    ready.find_map(|(span, _)| {
        if span.from < node.life.from + LEASE - 2 * MS {
            return Some(span.from);
        }
        let changes = node.connections.iter().map(|it| it.span.until).chain([span.from]);
        let mut moments = changes.map(|time| Span::new(time, node.after(time, SEEN_WITHIN)));
        moments.find(|moment| span.covers(*moment) && peers(*moment) < peers_needed(node)).map(|it| it.until)
    })
}

fn ready_while_leaving(facts: &Facts<'_>, node: &Node<'_>) -> Option<Time> {
    let leave = facts.leave_of(node)?;
    let seen = node.after(leave.span.from, SEEN_WITHIN);
    let is_leaving = seen < leave.span.until.min(node.killed.unwrap_or(facts.end));
    (is_leaving && node.ready.at(seen) == Some(&true)).then_some(seen)
}

fn not_ready(facts: &Facts<'_>, node: &Node<'_>) -> Option<Time> {
    let votes_from = node.after(node.life.from, LEASE);
    let others = || facts.nodes.iter().filter(|it| it.id != node.id);

    let mut unready = node.ready.during(node.life).filter(|(_, is_ready)| !**is_ready);
    unready.find_map(|(span, _)| {
        let was_ready = node.ready.during(Span::new(0, span.from)).any(|(_, is_ready)| *is_ready);
        let patience = if was_ready { SEEN_WITHIN } else { NAMES_WITHIN };
        let ends = (span.from.max(votes_from) + patience..span.until).step_by(SEEN_WITHIN as usize);

        let is_due = |lately: &Span| {
            let peers = others().filter(|it| it.is_full() && facts.is_steady(node, it, *lately));
            let has_names = was_ready || others().all(|it| facts.is_clean(node, it, *lately));
            has_names && !node.was_paused(*lately) && peers.count() >= peers_needed(node)
        };
        ends.map(|until| Span::before(until, patience)).find(is_due).map(|it| it.until)
    })
}

fn peers_needed(node: &Node<'_>) -> usize {
    node.file.expect_nodes.unwrap_or(0) as usize / 2
}
