//! Exit signals and the ends of processes: the table in "Exit signals, links and monitors", read in both directions.

use regatta::{ExitReason, Pid};

use super::{Rule, Verdict, claims, confirmed, ends, links};
use crate::facts::{Facts, Op, Process, Span, Time, shown};
use crate::trace::{Act, Ending, Entry, Handling, Kind, Overflow};

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    for process in facts.processes.values() {
        let here = facts.node_of(process.pid);
        for (at, entry) in process.got.iter().filter(|(at, _)| *at < here.life.until) {
            if let Entry::Exit { from, reason } = entry
                && !is_trapped_exit(facts, process, *from, reason, *at)
            {
                let from = facts.name(*from);
                verdict.broken(
                    Rule::ExitHasCause,
                    format!("at {}, {process} received an exit of {from} with `{reason}`", shown(*at)),
                );
            }
        }

        if let Some((at, reason)) = process.end.as_ref().filter(|(at, _)| *at < here.life.until)
            && !is_own_end(facts, process, reason, *at)
            && !is_ended_by_signal(facts, process, reason, *at)
        {
            verdict.broken(Rule::EndHasCause, format!("{process} ended at {} with `{reason}`", shown(*at)));
        }
    }

    for op in &facts.ops {
        check_effect(facts, op, verdict);
    }
}

/// The operations that have sent a process an exit signal with this reason by a time.
fn signals<'f>(
    facts: &'f Facts<'_>,
    to: &Process,
    reason: &ExitReason,
    by: Time,
) -> impl Iterator<Item = &'f Op> {
    facts.ops.iter().filter(move |op| {
        matches!(op.act, Act::Exit { reason: its, .. } if op.other() == Some(to.pid) && op.span.from < by && its.reason(op.id) == *reason)
    })
}

fn is_trapped_exit(facts: &Facts<'_>, process: &Process, from: Pid, reason: &ExitReason, at: Time) -> bool {
    let span = Span::new(process.earliest_arrival(at), at);
    let same = Entry::Exit { from, reason: reason.clone() };
    let received = process.got.iter().filter(|(when, entry)| *when <= at && *entry == same).count();
    if reason.is_name_lost() && from == facts.node_of(process.pid).pid() {
        return process.sometimes_traps(true, span) && received <= claims::losses_max(facts, process, at);
    }

    let sent = signals(facts, process, reason, at)
        .filter(|op| op.by == from && *reason != ExitReason::Killed)
        .count();

    let halves = links::halves_of(facts, process);
    let halves: Vec<_> = halves.iter().filter(|half| half.other == from).collect();
    // A link exists once, and a process ends once. But each attempt to link can fail.
    let over_links = match reason {
        ExitReason::NoProc | ExitReason::NoConnection => halves.len(),
        _ => 1,
    };
    let can_fire = halves.iter().any(|half| half.can_fire(facts, process, reason, span));

    process.sometimes_traps(true, span) && (sent > 0 || can_fire) && received <= sent + over_links
}

/// Whether the process or its node has ended it.
fn is_own_end(facts: &Facts<'_>, process: &Process, reason: &ExitReason, at: Time) -> bool {
    let here = facts.node_of(process.pid);
    let is_killed = *reason == ExitReason::Killed;

    let by_act = facts.ops_by(process.pid).any(|op| match op.act {
        Act::End { reason: its } => its.reason(op.id) == *reason,
        _ => false,
    });
    let by_call = process.messages().filter_map(|(_, op)| facts.op(op)).any(|op| match op.act {
        Act::Call { then: Handling::Stop, .. } => Ending::Error.reason(op.id) == *reason,
        Act::Call { then: Handling::Panic, .. } => Ending::Panic.reason(op.id) == *reason,
        _ => false,
    });
    let by_origin = match &process.kind {
        Kind::Player | Kind::Server => false,
        Kind::Unique { .. } => is_killed && confirmed::may_lose_lease(facts, here, at),
        Kind::Placed(_) => true,
        Kind::Spawned(spawn) => facts.op(*spawn).is_some_and(|spawn| {
            let is_cut_off =
                here.connection_during(spawn.by.incarnation(), Span::new(process.life.from, at)).is_none();
            let is_bound = matches!(&spawn.act, Act::Spawn(its) if its.bound);
            let is_unwanted =
                !spawn.has_succeeded() && matches!(reason, ExitReason::NoConnection | ExitReason::NoProc);
            is_unwanted || is_killed && (!spawn.has_succeeded() || is_bound && is_cut_off)
        }),
    };
    let by_overflow = process.mailbox.is_some_and(|mailbox| mailbox.overflow == Overflow::ExitReceiver);

    by_act
        || by_call
        || by_origin
        || by_overflow
        || reason.is_name_lost() && claims::losses_max(facts, process, at) > 0
}

fn is_ended_by_signal(facts: &Facts<'_>, process: &Process, reason: &ExitReason, at: Time) -> bool {
    let span = Span::new(facts.node_of(process.pid).just_before(at), at);
    let is_exposed = process.sometimes_traps(false, span);

    let is_sent = signals(facts, process, reason, at).any(|op| match reason {
        ExitReason::Killed => true,
        ExitReason::Normal => is_exposed && op.by == process.pid,
        _ => is_exposed,
    });
    let is_linked =
        || links::halves_of(facts, process).iter().any(|half| half.can_fire(facts, process, reason, span));
    is_sent || is_exposed && *reason != ExitReason::Normal && is_linked()
}

fn check_effect(facts: &Facts<'_>, op: &Op, verdict: &mut Verdict) {
    let Act::Exit { reason, .. } = op.act else { return };
    let Some(target) = op.other().and_then(|pid| facts.processes.get(&pid)) else { return };
    let there = facts.node_of(target.pid);
    let Some(arrival) = facts.certain_arrival(facts.node_of(op.by), there, op.span.until) else { return };

    let span = Span::new(op.span.from, there.just_after(arrival));
    let missing = match reason {
        Ending::Kill => {
            (span.until < target.life.until).then(|| format!("{target} still ran at {}", shown(span.until)))
        }
        _ => {
            ends::missing_effect(facts, target, op.by, reason == Ending::Normal && op.by != target.pid, span)
        }
    };
    if let Some(missing) = missing {
        verdict.broken(Rule::SignalWorks, format!("after {}, {missing}", facts.describe(op)));
    }
}
