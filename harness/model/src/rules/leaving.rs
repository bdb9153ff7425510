//! A node that leaves: it hands its work over, and all members learn of it.

use regatta::Pid;

use super::{Rule, Verdict};
use crate::facts::{Facts, MS, Node, Op, Process, SECOND, Span, TIMER_SLACK, Time, shown};
use crate::trace::{Act, Change, Failure, How, Kind};

/// How long a node that shuts down waits for its peers to acknowledge what it has sent.
const GOODBYE: Time = 80 * MS;
/// How long a node that leaves still takes calls.
const NOTICE: Time = 500 * MS;

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    for (here, peer) in facts.pairs() {
        check_left(facts, here, peer, verdict);
    }

    for node in &facts.nodes {
        let Some(leave) = facts.leave_of(node).filter(|leave| leave.has_returned()) else { continue };
        if node.was_paused(leave.span) || node.killed.is_some_and(|at| at < leave.span.until + SECOND) {
            continue;
        }

        check_groups(node, leave, verdict);
        check_duration(facts, node, leave, verdict);
        check_refusals(facts, node, leave, verdict);
        let is_close = |peer: &&Node<'_>| {
            peer.id != node.id
                && facts.is_steady(node, peer, Span::at(node.just_before(leave.span.from).saturating_sub(MS)))
                && facts.is_unhindered(node, peer, Span::new(leave.span.from, leave.span.until + GOODBYE))
                && peer.life.until > leave.span.until + SECOND
                && 4 * facts.round_trip() < GOODBYE
        };
        for peer in facts.nodes.iter().filter(is_close) {
            check_messages(facts, node, leave, peer, verdict);
            check_calls(facts, node, leave, peer, verdict);
        }
    }
}

fn check_groups(node: &Node<'_>, leave: &Op, verdict: &mut Verdict) {
    let soon = leave.span.from + MS;
    let mut listed = node.groups.at(soon).into_iter().flat_map(|groups| &groups.listed);
    if matches!(leave.act, Act::Leave { timeout_ms: Some(100..), .. })
        && listed.any(|(_, pid)| pid.incarnation() == node.id)
    {
        verdict.broken(
            Rule::HandOver,
            format!("at {}, {node} was leaving and had members of a group", shown(soon)),
        );
    }
}

/// It stays for the notice, and no longer than it has work.
fn check_duration(facts: &Facts<'_>, node: &Node<'_>, leave: &Op, verdict: &mut Verdict) {
    let Act::Leave { timeout_ms: Some(timeout_ms), .. } = leave.act else { return };
    let is_early = leave.span.length() + MS < shortest_notice(facts, leave, timeout_ms);

    // These leave work that the trace does not show.
    let lingers = |op: &Op| match op.act {
        Act::Call { .. } => !op.has_succeeded() || op.span.until > leave.span.from,
        Act::Drill { .. }
        | Act::Combine(_)
        | Act::Flood(_)
        | Act::Supervise(_)
        | Act::Place { .. }
        | Act::Stand { .. } => true,
        _ => false,
    };
    let noticed = leave.span.from + NOTICE;
    let quiet = Span::new(leave.span.from + NOTICE / 2, noticed + NOTICE);
    let mut processes =
        facts.processes.values().filter(|it| it.pid.incarnation() == node.id && it.end.is_none());
    let is_idle = !facts.ops.iter().any(|op| op.span.from < quiet.until && lingers(op))
        && !facts
            .ops
            .iter()
            .any(|op| op.id != leave.id && op.by.incarnation() == node.id && op.busy().overlaps(quiet))
        && processes.all(|it| it.got.iter().all(|(at, _)| !quiet.covers(Span::at(*at))));

    if is_early || is_idle && leave.span.until > quiet.until + SECOND {
        verdict.broken(Rule::Stages, facts.describe_result(leave));
    }
}

/// Supervision trees get half of a short time for themselves.
fn shortest_notice(facts: &Facts<'_>, leave: &Op, timeout_ms: u64) -> Time {
    let starts_tree = |op: &Op| {
        matches!(op.act, Act::Drill { .. } | Act::Supervise(_) | Act::Place { .. })
            && op.by.incarnation() == leave.by.incarnation()
            && op.span.from <= leave.span.until
    };
    let timeout = timeout_ms.saturating_mul(MS);
    NOTICE.min(if facts.ops.iter().any(starts_tree) || may_hand_over(facts, leave) {
        timeout / 2
    } else {
        timeout
    })
}

/// Whether the node may run a global server or another node's child. A pattern can start those on any node.
fn may_hand_over(facts: &Facts<'_>, leave: &Op) -> bool {
    let mut processes = facts.processes.values().filter(|it| it.pid.incarnation() == leave.by.incarnation());
    processes.any(|it| matches!(it.kind, Kind::Placed(_)))
        || facts.ops.iter().any(|op| matches!(op.act, Act::Combine(_)) && op.span.from <= leave.span.until)
}

fn check_refusals(facts: &Facts<'_>, node: &Node<'_>, leave: &Op, verdict: &mut Verdict) {
    let Act::Leave { timeout_ms: Some(timeout_ms), .. } = leave.act else { return };
    let noticed = leave.span.from + NOTICE.min(timeout_ms.saturating_mul(MS));
    let processes = || facts.processes.values().filter(|it| it.pid.incarnation() == node.id);
    // It takes calls until these have ended.
    let hands_over =
        processes().any(|it| matches!(it.kind, Kind::Unique { .. })) || may_hand_over(facts, leave);

    for op in
        facts.ops.iter().filter(|op| op.by.incarnation() != node.id && op.span.from > leave.span.from + MS)
    {
        let server = processes().find(|it| it.kind == Kind::Server && Some(it.pid) == op.other());
        let is_wrong = match (&op.act, server) {
            (Act::Spawn(_), _) => processes().any(|it| it.kind == Kind::Spawned(op.id)),
            (Act::Call { .. }, Some(server))
                if op.span.until + MS < leave.span.from + shortest_notice(facts, leave, timeout_ms) =>
            {
                server.end.is_none() && op.failure() == Some(&Failure::NoProc)
            }
            (Act::Call { .. }, Some(server)) => {
                op.span.from > noticed + TIMER_SLACK && !hands_over && server.got_message(op.id).is_some()
            }
            _ => false,
        };
        if is_wrong {
            let began = format!("{node} began to leave at {}", shown(leave.span.from));
            verdict.broken(Rule::Stages, format!("{began}, and {}", facts.describe_result(op)));
        }
    }
}

/// What it has accepted before is delivered, and so is what reaches it while it waits for its work to end.
fn check_messages(facts: &Facts<'_>, node: &Node<'_>, leave: &Op, peer: &Node<'_>, verdict: &mut Verdict) {
    // Over TCP, the node may go on waiting for another peer to answer its goodbye.
    let closed = peer.connections_to(node.id).map(|it| it.until.saturating_add(GOODBYE)).max();
    let ended = closed.map_or(leave.span.until, |closed| closed.min(leave.span.until));

    let is_sent = |op: &&Op| {
        let ends = (op.by.incarnation(), op.other().map(Pid::incarnation));
        let is_in_time = ends == (node.id, Some(peer.id)) && op.span.until < leave.span.from
            || ends == (peer.id, Some(node.id))
                && op.span.from > leave.span.from
                && op.span.until + 2 * GOODBYE < ended
                && is_complete(leave);
        matches!(op.act, Act::Send { how: How::Plain | How::Try | How::Unordered, .. } | Act::Cast { .. })
            && op.has_succeeded()
            && is_in_time
            && is_on_last_connection(facts, node, leave, peer, op)
    };

    for op in facts.ops.iter().filter(is_sent) {
        let receiver = op.other().and_then(|pid| facts.processes.get(&pid));
        let takes_it = |it: &&Process| {
            it.mailbox.is_none() && (it.kind == Kind::Server || !matches!(op.act, Act::Cast { .. }))
        };
        let Some(receiver) = receiver.filter(takes_it) else { continue };

        let has_read = if receiver.pid.incarnation() == node.id {
            receiver.end.is_none()
        } else {
            receiver.has_read(leave.span.until + GOODBYE).is_some()
        };
        if has_read && receiver.got_message(op.id).is_none() {
            let sent = facts.describe_result(op);
            verdict.broken(Rule::HandOver, format!("{sent}, and was lost when {node} left"));
        }
    }
}

/// Unless the deadline has passed, no call that a server was handling loses its connection.
fn check_calls(facts: &Facts<'_>, node: &Node<'_>, leave: &Op, peer: &Node<'_>, verdict: &mut Verdict) {
    if !is_complete(leave) {
        return;
    }

    for op in facts.ops.iter().filter(|op| op.failure() == Some(&Failure::ConnectionLost)) {
        let mut servers = facts.processes.values().filter(|it| it.kind == Kind::Server);
        let Some(server) = servers.find(|it| it.got_message(op.id).is_some()) else { continue };
        let ends = [op.by.incarnation(), server.pid.incarnation()];
        if matches!(op.act, Act::Call { .. })
            && ends.contains(&node.id)
            && ends.contains(&peer.id)
            && is_on_last_connection(facts, node, leave, peer, op)
        {
            let called = facts.describe_result(op);
            verdict.broken(Rule::HandOver, format!("{called}; {node} had time to wait for {server}"));
        }
    }
}

/// Whether an operation used the connection that the node had when it began to leave.
fn is_on_last_connection(facts: &Facts<'_>, node: &Node<'_>, leave: &Op, peer: &Node<'_>, op: &Op) -> bool {
    let before = node.just_before(leave.span.from).saturating_sub(MS);
    let has_lost_one = [(node, peer), (peer, node)]
        .iter()
        .any(|(here, there)| here.connections_to(there.id).any(|it| it.until < before));
    !has_lost_one || facts.is_steady(node, peer, Span::new(op.span.from.min(before), before))
}

/// Whether it has handed all work over before its deadline.
const fn is_complete(leave: &Op) -> bool {
    matches!(leave.act, Act::Leave { timeout_ms: Some(ms), .. } if leave.span.length() / MS + 1 < ms)
}

fn check_left(facts: &Facts<'_>, here: &Node<'_>, peer: &Node<'_>, verdict: &mut Verdict) {
    let left_at = |node: &Node<'_>| {
        node.events.iter().find(|it| it.peer == peer.id && it.change == Change::Left).map(|it| it.at)
    };
    let Some(leave) = facts.leave_of(peer) else {
        if let Some(at) = left_at(here).filter(|at| *at < here.life.until) {
            verdict.broken(
                Rule::Left,
                format!("at {}, {here} reported that {peer} had left, which it had not", shown(at)),
            );
        }
        return;
    };

    // From the node itself, or from a member that it has told.
    let goodbye = Span::new(leave.span.from, leave.span.until + SECOND);
    let is_told = here.connection_during(peer.id, Span::at(goodbye.from)).is_some()
        && facts.is_clean(here, peer, goodbye)
        && peer.killed.is_none_or(|at| at > goodbye.until);
    let messengers =
        facts.nodes.iter().filter(|it| it.is_full() && here.is_full() && peer.is_full() && it.id != here.id);
    let passed_on = messengers.filter_map(|messenger| {
        let heard = left_at(messenger)?;
        let arrival = facts.certain_arrival(messenger, here, heard)?;
        // A node that is still connected to it believes no other.
        (!here.may_be_connected(peer.id, Span::new(heard, arrival))).then_some(arrival)
    });
    let Some(due) = passed_on.chain(is_told.then_some(goodbye.until)).min().map(|due| here.just_after(due))
    else {
        return;
    };

    let is_replaced =
        facts.nodes.iter().any(|it| it.file.name == peer.file.name && it.id > peer.id && it.life.from < due);
    let members = here.members.at(due).into_iter().flatten();
    let status = members.filter(|(id, _)| id.incarnation() == peer.id).map(|(_, status)| status).next_back();
    let is_wrong = |state: &&Change| **state != Change::Left;
    if let Some(state) = status.filter(is_wrong).filter(|_| due < here.life.until && !is_replaced) {
        verdict.broken(
            Rule::Left,
            format!(
                "{peer} left at {}, and at {} {here} had it as {state:?}",
                shown(leave.span.from),
                shown(due)
            ),
        );
    }
}
