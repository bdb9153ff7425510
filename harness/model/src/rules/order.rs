//! The order of one sender's signals.

use std::collections::BTreeMap;

use regatta::{ExitReason, Incarnation, Pid};

use super::{Rule, Verdict};
use crate::facts::{Facts, Op, Process, Time, shown};
use crate::trace::{Act, Entry};

/// An ordered message that was received.
struct Receipt<'f> {
    op: &'f Op,
    by: &'f Process,
    at: Time,
    /// Whether a selective receive took it, perhaps from behind others.
    picked: bool,
}

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    let mut streams: BTreeMap<(Pid, Incarnation), Vec<Receipt<'_>>> = BTreeMap::new();
    for by in facts.processes.values() {
        for (at, entry) in &by.got {
            let Entry::Message { op, picked } = entry else { continue };
            let Some(op) = facts.op(*op).filter(|op| op.act.is_ordered()) else { continue };
            streams.entry((op.by, by.pid.incarnation())).or_default().push(Receipt {
                op,
                by,
                at: *at,
                picked: *picked,
            });
        }
    }

    for receipts in streams.values() {
        for first in receipts {
            check_behind_end(facts, first, verdict);
            for second in receipts.iter().filter(|second| second.op.id > first.op.id && second.at < first.at)
            {
                check_overtaken(facts, first, second, verdict);
            }
        }
    }
}

/// `second` was sent after `first`, and received before it.
fn check_overtaken(facts: &Facts<'_>, first: &Receipt<'_>, second: &Receipt<'_>, verdict: &mut Verdict) {
    let rule = if first.by.pid == second.by.pid {
        (!second.picked).then_some(Rule::Order)
    } else {
        // Two receivers read at their own pace.
        (first.by.earliest_arrival(first.at) > second.at).then_some(Rule::OrderAcross)
    };

    if let Some(rule) = rule {
        let [first, second] =
            [first, second].map(|it| format!("{} was received at {}", facts.describe(it.op), shown(it.at)));
        verdict.broken(rule, format!("{first}\n{second}"));
    }
}

fn check_behind_end(facts: &Facts<'_>, receipt: &Receipt<'_>, verdict: &mut Verdict) {
    let sender = receipt.op.by;
    let sends_exits = || facts.ops_by(sender).any(|op| matches!(op.act, Act::Exit { .. }));
    let tells_end = |entry: &Entry| match entry {
        Entry::Down { reason: ExitReason::NoConnection | ExitReason::NoProc, .. }
        | Entry::Exit { reason: ExitReason::NoConnection | ExitReason::NoProc, .. } => false,
        Entry::Down { pid, .. } => *pid == sender,
        Entry::Exit { from, .. } => *from == sender && !sends_exits(),
        _ => false,
    };

    if let Some((at, _)) = receipt.by.got.iter().find(|(at, entry)| *at < receipt.at && tells_end(entry)) {
        let sent = facts.describe(receipt.op);
        verdict.broken(
            Rule::BeforeEnd,
            format!("{} learnt of the end at {}, and then received {sent}", receipt.by, shown(*at)),
        );
    }
}
