//! What a node tells operators about failures: the evidence for a loss, and its counters.

use super::detection::{DENIED_AFTER, HEARTBEAT};
use super::{Rule, Verdict};
use crate::facts::{Facts, MS, Node, SECOND, Span, Time, shown};
use crate::trace::{Act, Cause, Change, Counters, Evidence};

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    for (here, peer) in facts.pairs() {
        for event in here.events.iter().filter(|it| it.peer == peer.id && it.at < here.life.until) {
            let Some(evidence) = &event.evidence else { continue };
            if let Some(flaw) = flaw(here, peer, event.at, evidence) {
                let reported = format!("at {}, {here} reported {peer} as Down", shown(event.at));
                verdict.broken(Rule::Evidence, format!("{reported}, but {flaw}: {evidence:?}"));
            }
        }
    }
    for node in &facts.nodes {
        check_counters(node, verdict);
        check_leases(facts, node, verdict);
    }
}

fn flaw(here: &Node<'_>, peer: &Node<'_>, at: Time, evidence: &Evidence) -> Option<&'static str> {
    // The evidence is from the end of the connection, or later.
    let lost = here.connections_to(peer.id).map(|it| it.until).filter(|until| *until <= at).max()?;
    let paused: Time = here.pauses.iter().map(|pause| pause.within(Span::new(0, at)).length()).sum();
    // A heartbeat was due in each of these pauses. A node remembers them for a minute.
    let noticed = here.stalls.iter().filter(|pause| {
        pause.until + HEARTBEAT < lost
            && here.connection_during(peer.id, Span::new(pause.from, pause.until + HEARTBEAT)).is_some()
    });
    let stall_min = noticed.map(|pause| pause.length().saturating_sub(2 * HEARTBEAT)).max().unwrap_or(0);
    let multiplier_max = if here.may_be_patient(Span::new(lost, at)) { 8 } else { 1 };
    let is_third =
        |name: &String| *name != peer.file.name && here.connections.iter().any(|it| it.name == *name);

    let flaws = [
        (evidence.cause == Cause::Silence && evidence.silent_ns < DENIED_AFTER, "it was not silent for long"),
        (
            evidence.cause == Cause::Other
                && at < lost + DENIED_AFTER
                && !here.was_paused(Span::before(lost, MS)),
            "it had just closed the connection itself",
        ),
        (evidence.cause == Cause::Restart && peer.life.until > at, "it had not restarted"),
        (evidence.stall_ns > paused + 10 * MS, "its own node had not stalled for so long"),
        (at < 60 * SECOND && evidence.stall_ns < stall_min, "its own node had stalled for longer"),
        (!(1..=multiplier_max).contains(&evidence.timeout_multiplier), "its timeouts had another factor"),
        (!evidence.asked.iter().all(is_third), "it cannot have asked these nodes"),
        (evidence.cause != Cause::Restart && !evidence.seen_by.is_empty(), "a member was connected to it"),
    ];
    flaws.into_iter().find(|(is_so, _)| *is_so).map(|(_, flaw)| flaw)
}

fn check_counters(node: &Node<'_>, verdict: &mut Verdict) {
    // The witness may look only twice a second.
    let last = Span::before(node.life.until, SECOND);
    if node.was_paused(last) || node.events.iter().any(|it| last.covers(Span::at(it.at))) {
        return;
    }

    let count =
        |change| node.events.iter().filter(|it| it.change == change && it.at < last.from).count() as u64;
    let expected = Counters {
        connections_up: count(Change::Up),
        suspicions: count(Change::Suspect),
        false_suspicions: count(Change::Trusted),
        nodes_down: count(Change::Down),
        strange: 0,
    };
    if let Some(counted) = node.counters.at(last.until.saturating_sub(MS)).filter(|it| **it != expected) {
        verdict.broken(Rule::Counters, format!("{node} had {counted:?}\nnot {expected:?}"));
    }
}

fn check_leases(facts: &Facts<'_>, node: &Node<'_>, verdict: &mut Verdict) {
    let processes = facts.processes.values().filter(|it| it.pid.incarnation() == node.id);
    let losses = processes.flat_map(|process| super::claims::lease_losses(facts, process));
    let notices = losses.filter(|at| node.after(*at, SECOND) < node.life.until);

    // A candidate gets a name again and again, and loses it at most once in a second.
    let leases = facts.ops.iter().filter(|op| op.by.incarnation() == node.id).map(|op| match op.act {
        Act::Confirm { .. } => 1,
        Act::Stand { .. } => facts.end / SECOND,
        _ => 0,
    });

    let possible = notices.count() as u64..=leases.sum::<u64>() + node.pattern_leases;
    if !possible.contains(&node.leases_lost) {
        verdict.broken(
            Rule::Counters,
            format!("{node} counted {} lost leases, not {possible:?}", node.leases_lost),
        );
    }
}
