//! Nodes and connections: the events of a node, connecting, and reconnecting.

use regatta_scenario::model::{Connect, NodeFault};

use super::{Rule, Verdict};
use crate::facts::{Facts, Node, SECOND, Span, Time, shown};
use crate::trace::Change;

/// The time for a first dial, without its round trips. It includes an attempt over TCP that the peer does not take.
const CONNECTS_WITHIN: Time = 3 * SECOND;

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    facts.nodes.iter().for_each(|here| check_connect(facts, here, verdict));
    for (here, peer) in facts.pairs() {
        check_status(here, peer, verdict);
        check_sequence(here, peer, verdict);
        if here.is_full() && peer.is_full() {
            check_reconnect(facts, here, peer, verdict);
        }
    }
}

fn check_status(here: &Node<'_>, peer: &Node<'_>, verdict: &mut Verdict) {
    for (span, change) in here.verdicts(peer.id).during(here.life) {
        let expected = if *change == Change::Trusted { Change::Up } else { *change };
        for (span, members) in here.members.during(span).filter(|(span, _)| here.lasts(*span)) {
            let status =
                members.iter().find(|(id, _)| id.incarnation() == peer.id).map(|(_, status)| *status);
            // A node that is gone may have been replaced in the list, and one that is down may turn out to have left.
            let is_right = match status {
                None => !matches!(expected, Change::Up | Change::Suspect),
                Some(Change::Left) => matches!(expected, Change::Left | Change::Down),
                Some(status) => status == expected,
            };
            if !is_right {
                let details = format!(
                    "at {}, {here} listed {peer} as {status:?} after the event {change:?}",
                    shown(span.from)
                );
                return verdict.broken(Rule::Status, details);
            }
        }
    }
}

fn check_sequence(here: &Node<'_>, peer: &Node<'_>, verdict: &mut Verdict) {
    let mut state = None;
    for event in here.events.iter().filter(|it| it.name == peer.file.name && it.at < here.life.until) {
        let is_possible = match (state, event.change) {
            // A later start replaces it.
            (Some(state), Change::Up) if event.peer > peer.id => matches!(state, Change::Down | Change::Left),
            _ if event.peer != peer.id => continue,
            (None, _) | (_, Change::Up) => true,
            (Some(state), Change::Suspect) => matches!(state, Change::Up | Change::Trusted),
            (Some(state), Change::Trusted) => state == Change::Suspect,
            (Some(state), _) => !matches!(state, Change::Down | Change::Left),
        };
        if !is_possible {
            let reported = format!("at {}, {here} reported {peer} as {:?}", shown(event.at), event.change);
            return verdict.broken(Rule::Sequence, format!("{reported}, after {state:?}"));
        }
        if event.peer == peer.id {
            state = Some(event.change);
        }
    }
}

/// A node that starts for the first time is soon connected to the first node that it dials. Most other rules ask nothing of
/// nodes that have never met.
fn check_connect(facts: &Facts<'_>, here: &Node<'_>, verdict: &mut Verdict) {
    let Some(peer) = first_dialled(facts, here) else { return };
    let span = Span::new(here.life.from, here.life.from + CONNECTS_WITHIN + 8 * facts.round_trip());

    // The harness does not repeat a dial that has failed, so any earlier fault between the two nodes is an excuse.
    let is_unhindered = facts.is_clean(here, peer, Span::new(0, span.until))
        && span.until < here.life.until.min(peer.life.until)
        && here.file.trust == peer.file.trust;
    if is_unhindered && !here.connections_to(peer.id).any(|it| it.from <= span.until) {
        let dial = format!("{here} dialled {peer} at {}", shown(span.from));
        verdict.broken(Rule::Connect, format!("{dial}, and was not connected by {}", shown(span.until)));
    }
}

/// The running node that `here` dials first, if this is the first start of both.
fn first_dialled<'f, 'a>(facts: &'f Facts<'a>, here: &Node<'_>) -> Option<&'f Node<'a>> {
    let first_start = |name: &str| facts.nodes.iter().find(|it| it.file.name == name);
    // A node that has recorded nothing may have been the first to start.
    let knows_all = facts.knows_all_nodes();
    let peer = match &here.file.connect {
        Connect::To(names) => first_start(names.first()?)?,
        Connect::First if knows_all && !here.file.roster => facts.nodes.iter().find(|it| it.file.cluster)?,
        Connect::First => return None,
    };
    (first_start(&here.file.name)?.id == here.id && peer.life.from < here.life.from).then_some(peer)
}

/// Two members are connected soon after the last fault between them, if one has lost the other or a third knows both.
fn check_reconnect(facts: &Facts<'_>, here: &Node<'_>, peer: &Node<'_>, verdict: &mut Verdict) {
    let both_run = here.life.within(peer.life);
    // The others cannot know the new address of a node that has moved.
    if facts.has_struck(|fault| *fault == NodeFault::Rebind, Some(peer), both_run.until) {
        return;
    }
    let due_from = |time: Time| {
        let after = |patience| facts.calm_for(here, peer, time.max(both_run.from), patience);
        let soon = after(4 * SECOND);
        // A path that has lost packets is dialled rarely.
        let is_lossy = facts.is_impaired(here, peer, Span::new(0, soon))
            || facts.losses(here, peer, Span::new(time.saturating_sub(4 * SECOND), soon)) > 0;
        if is_lossy { after(25 * SECOND) } else { soon }
    };

    let by_name = || here.events.iter().filter(|it| it.name == peer.file.name);
    let losses = by_name().filter(|it| matches!(it.change, Change::Down | Change::Unreachable));
    // It may have heard from another node that the one which it has lost, or a later start of it, has left.
    let losses = losses.filter(|loss| {
        let mut events = facts.nodes.iter().flat_map(|node| &node.events).filter(|it| it.name == loss.name);
        !events.any(|it| it.change == Change::Left && it.peer >= loss.peer && it.at < due_from(loss.at))
    });
    let redials = losses.map(|loss| (Rule::Reconnect, Span::new(loss.at, due_from(loss.at))));
    let redials =
        redials.filter(|(_, span)| !by_name().any(|it| it.change == Change::Left && it.at < span.until));

    let common = facts.nodes.iter().filter(|it| it.is_full() && it.id != here.id && it.id != peer.id);
    let introductions = common.flat_map(|common| {
        let shared = common
            .connections_to(here.id)
            .flat_map(|one| common.connections_to(peer.id).map(move |other| one.within(other)));
        shared.filter_map(|shared| {
            let told = facts.answer(common, here, shared.from).max(facts.answer(common, peer, shared.from));
            let is_told = [here, peer].iter().all(|it| facts.is_steady(common, it, Span::at(told)));
            (is_told && told < shared.until).then(|| (Rule::Mesh, Span::new(shared.from, due_from(told))))
        })
    });

    for (rule, span) in redials.chain(introductions).filter(|(_, span)| span.until < both_run.until) {
        if !here.connections_to(peer.id).any(|it| it.overlaps(Span::new(span.from + 1, span.until))) {
            return verdict.broken(
                rule,
                format!(
                    "{here} was not connected to {peer} from {} to {}",
                    shown(span.from),
                    shown(span.until)
                ),
            );
        }
    }
}
