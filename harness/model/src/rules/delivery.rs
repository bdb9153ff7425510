//! Messages: at most once, to their receiver, and lost only for a reason.

use std::collections::BTreeMap;

use super::{Rule, Verdict, addresses, mailboxes};
use crate::facts::{Facts, Op, Process, SECOND, Span, Time, shown};
use crate::trace::{Act, How, Kind, OpId, Overflow, Target};

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    let mut receivers: BTreeMap<OpId, Vec<&Process>> = BTreeMap::new();
    for process in facts.processes.values() {
        for (at, id) in process.messages() {
            let Some(op) = facts.op(id) else {
                verdict.broken(
                    Rule::RightReceiver,
                    format!("{process} received the message {id}, which no process sent"),
                );
                continue;
            };
            let others = receivers.entry(id).or_default();
            check_receipt(facts, op, process, at, others, verdict);
            others.push(process);
        }
    }

    for op in facts.ops.iter().filter(|op| op.has_succeeded()) {
        match op.act {
            Act::Send { how: How::Datagram, .. } if may_lose_datagram(facts, op) => {}
            Act::Send { how: How::Acked, .. } => check_acknowledged(facts, op, verdict),
            Act::Send { .. } | Act::Cast { .. } | Act::Broadcast { .. } => check_arrival(facts, op, verdict),
            _ => {}
        }
    }
}

fn may_lose_datagram(facts: &Facts<'_>, op: &Op) -> bool {
    let here = facts.node_of(op.by);
    let mut possible =
        facts.nodes.iter().filter(|there| Some(there.file.name.as_str()) == facts.destination(op));
    let under_way = Span::new(op.span.from, op.span.until + SECOND);
    possible.any(|there| there.id != here.id && !facts.is_unhindered(here, there, under_way))
}

/// `others` have received the same message before.
fn check_receipt(
    facts: &Facts<'_>,
    op: &Op,
    process: &Process,
    at: Time,
    others: &[&Process],
    verdict: &mut Verdict,
) {
    let mut broken = |rule, more: &str| {
        verdict.broken(
            rule,
            format!("{}; {process} received it at {}{more}", facts.describe_result(op), shown(at)),
        );
    };

    let is_repeated = match op.act {
        Act::Timer { repeats: true, .. } => false,
        Act::Broadcast { .. } => others.iter().any(|other| other.pid == process.pid),
        _ => !others.is_empty(),
    };
    if is_repeated {
        broken(Rule::AtMostOnce, ", after it was received before");
    }
    if op.was_refused() {
        broken(Rule::NoEffect, "");
    }
    if !addresses::is_possible(facts, op, process) {
        broken(Rule::RightReceiver, "");
    }

    if let Some(Target::Alias { alias, .. }) = op.target {
        let received = addresses::sent_to(facts, alias).filter(|sent| process.got_message(sent.id).is_some());
        if addresses::removal(facts, alias) < op.span.from {
            broken(Rule::Alias, ", although the alias was removed before it was sent");
        } else if addresses::is_for_one_message(facts, alias) && received.count() > 1 {
            broken(Rule::Alias, ", and another one through an alias for one message");
        }
    }
}

fn check_arrival(facts: &Facts<'_>, op: &Op, verdict: &mut Verdict) {
    let here = facts.node_of(op.by);
    for addressee in addresses::certain(facts, op) {
        let process = addressee.process;
        let there = facts.node_of(process.pid);
        let takes_it = process.kind == Kind::Server || !matches!(op.act, Act::Cast { .. });
        if !takes_it || !facts.is_steady(here, there, op.span) {
            continue;
        }

        // A later message on the same connection shows that this one has arrived.
        let behind = process.messages().filter(|(_, later)| {
            facts.op(*later).is_some_and(|later| {
                later.by == op.by
                    && later.id > op.id
                    && later.act.is_ordered()
                    && op.act.is_ordered()
                    && facts.is_steady(here, there, Span::new(op.span.from, later.span.until))
            })
        });
        let arrival = behind.map(|(at, _)| at).chain(facts.certain_arrival(here, there, op.span.until)).min();

        let due = arrival
            .filter(|arrival| *arrival < addressee.until)
            .and_then(|arrival| process.has_read(arrival));
        if let Some(due) = due.filter(|due| process.got_message(op.id).is_none_or(|at| at > *due))
            && !mailboxes::may_be_full(facts, process, op, Span::new(op.span.from, due))
        {
            let sent = facts.describe_result(op);
            verdict.broken(Rule::NotLost, format!("{sent}; {process} had not received it at {}", shown(due)));
        }
    }
}

fn check_acknowledged(facts: &Facts<'_>, op: &Op, verdict: &mut Verdict) {
    let possible: Vec<_> =
        facts.processes.values().filter(|it| addresses::is_possible(facts, op, it)).collect();
    let may_have_it = |process: &&Process| {
        let drops = process
            .mailbox
            .is_some_and(|it| matches!(it.overflow, Overflow::DropNewest | Overflow::DropOldest));
        let is_alive = process.life.from < op.span.until
            && process.end.as_ref().is_none_or(|(at, _)| *at > op.span.from);
        let has_got = |due| process.got_message(op.id).is_some_and(|at| at <= due);
        is_alive && (drops || process.has_read(op.span.until).is_none_or(has_got))
    };

    if !possible.is_empty() && !possible.iter().any(may_have_it) {
        verdict.broken(Rule::Acked, format!("{}, before the message had arrived", facts.describe_result(op)));
    }
}
