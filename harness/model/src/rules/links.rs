//! Links: when one may exist, when one certainly does, and that it fires then.

use regatta::{ExitReason, Pid};

use super::{Rule, Verdict, ends};
use crate::facts::{Facts, NEVER, Op, Process, Span, Time};
use crate::trace::{Act, Kind, Spawn};

/// One end of a link.
pub(super) struct Half<'f> {
    pub(super) made_by: &'f Op,
    pub(super) other: Pid,
    /// From when this end certainly had it, unless it was removed.
    made: Time,
}

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    for process in facts.processes.values() {
        let halves = halves_of(facts, process);
        for half in halves.iter().filter(|half| half.made < process.life.until) {
            let Some(news) = ends::news_of(facts, facts.node_of(process.pid), half.other, half.made) else {
                continue;
            };
            let span = Span::new(half.made_by.span.from, news.span.until);
            // A process's own signals keep their order.
            let is_past = |unlink: &Op| unlink.by == half.made_by.by && unlink.id < half.made_by.id;
            let mut crossing = unlinks(facts, process.pid, half.other).filter(|unlink| !is_past(unlink));
            if crossing.any(|unlink| in_flight(facts, unlink).overlaps(span)) {
                continue;
            }

            // Either end may have made the link before, and the other one ended before this end certainly had it.
            let other = &facts.processes[&half.other];
            let from = news.span.from.min(other.life.until).max(span.from);
            let may_be_older = half.made_by.by != process.pid
                || halves.iter().any(|it| it.other == half.other && it.made_by.id < half.made_by.id);
            let is_harmless =
                news.may_be_normal || may_be_older && other.ended_with(&ExitReason::Normal, span.until);
            if let Some(missing) =
                ends::missing_effect(facts, process, half.other, is_harmless, Span::new(from, span.until))
            {
                verdict.broken(Rule::LinkFires, format!("after {}, {missing}", facts.describe(half.made_by)));
            }
        }
    }
}

/// The links of a process, whichever end has made them.
pub(super) fn halves_of<'f>(facts: &'f Facts<'_>, process: &Process) -> Vec<Half<'f>> {
    let me = process.pid;
    let here = facts.node_of(me);
    let mut halves = Vec::new();

    for op in &facts.ops {
        match (&op.act, op.other()) {
            (Act::Link { .. }, Some(other)) if op.by == me && other != me => {
                halves.push(Half { made_by: op, other, made: op.span.until });
            }
            (Act::Link { .. }, Some(other)) if other == me && op.by != me => {
                let arrival = facts.certain_arrival(facts.node_of(op.by), here, op.span.until);
                halves.push(Half { made_by: op, other: op.by, made: arrival.unwrap_or(NEVER) });
            }
            (Act::Spawn(Spawn { link: true, .. }), _) if process.kind == Kind::Spawned(op.id) => {
                halves.push(Half { made_by: op, other: op.by, made: process.life.from });
            }
            (Act::Spawn(Spawn { link: true, .. }), _) if op.by == me => {
                let children = facts.processes.values().filter(|it| it.kind == Kind::Spawned(op.id));
                let made = if op.has_succeeded() { op.span.until } else { NEVER };
                halves.extend(children.map(|child| Half { made_by: op, other: child.pid, made }));
            }
            _ => {}
        }
    }
    halves
}

impl Half<'_> {
    /// Whether it can have brought `process` an exit with this reason at some time of a span.
    pub(super) fn can_fire(
        &self,
        facts: &Facts<'_>,
        process: &Process,
        reason: &ExitReason,
        span: Span,
    ) -> bool {
        let here = facts.node_of(process.pid);
        let since = self.made_by.span.from;
        let Some(cause) = ends::cause_of(facts, here, self.other, reason, Span::new(since, span.until))
        else {
            return false;
        };

        let is_own_reason = !matches!(reason, ExitReason::NoConnection | ExitReason::NoProc);
        let removals = unlinks(facts, process.pid, self.other).filter(|unlink| {
            if unlink.by == process.pid || unlink.by.incarnation() == here.id {
                unlink.span.from > self.made
            } else {
                // The other end's own signals keep their order.
                is_own_reason && self.made_by.by == self.other && unlink.id > self.made_by.id
            }
        });
        let connection =
            here.connections_to(self.other.incarnation()).find(|it| it.covers(Span::at(self.made)));
        let lost = connection.filter(|_| is_own_reason).map(|it| here.just_after(it.until));

        let gone = removals.map(|unlink| unlink.span.from).chain(lost).min().unwrap_or(NEVER);
        since <= span.until && gone >= cause.max(span.from)
    }
}

fn unlinks<'f>(facts: &'f Facts<'_>, one: Pid, other: Pid) -> impl Iterator<Item = &'f Op> {
    let is_between = move |op: &Op| [(one, Some(other)), (other, Some(one))].contains(&(op.by, op.other()));
    facts.ops.iter().filter(move |op| matches!(op.act, Act::Unlink { .. }) && is_between(op))
}

/// Until an unlink has reached the other end, and its acknowledgement is back.
fn in_flight(facts: &Facts<'_>, unlink: &Op) -> Span {
    let there = unlink.other().and_then(|pid| facts.node(pid.incarnation()));
    let until = there.map_or(NEVER, |there| facts.answer(facts.node_of(unlink.by), there, unlink.span.until));
    Span::new(unlink.span.from, until)
}
