//! Delayed messages and intervals.

use super::{Rule, Verdict};
use crate::facts::{Facts, MS, NEVER, Op, Process, SECOND, Span, TIMER_SLACK, Time, shown};
use crate::trace::{Act, Target};

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    for op in &facts.ops {
        let Act::Timer { ms, repeats, .. } = op.act else { continue };
        let Some(receiver) = op.other().and_then(|pid| facts.processes.get(&pid)) else { continue };
        let cancel = facts.ops.iter().find(|it| it.target == Some(Target::Timer(op.id)));
        let timer = Timer { op, receiver, delay: ms.clamp(1, NEVER / MS) * MS, repeats, cancel };

        timer.check_not_early(facts, verdict);
        timer.check_fires(facts, verdict);
        timer.check_goes_on(facts, verdict);
    }
}

struct Timer<'f> {
    op: &'f Op,
    receiver: &'f Process,
    delay: Time,
    repeats: bool,
    cancel: Option<&'f Op>,
}

impl Timer<'_> {
    fn ticks(&self) -> impl Iterator<Item = Time> {
        self.receiver.messages().filter(|(_, op)| *op == self.op.id).map(|(at, _)| at)
    }

    fn check_not_early(&self, facts: &Facts<'_>, verdict: &mut Verdict) {
        let mut due = self.op.span.from;
        for at in self.ticks() {
            due += self.delay;
            // Records are up to a microsecond ahead of the clock.
            let is_early = at + 1_000 < due;
            let is_cancelled = self
                .cancel
                .is_some_and(|it| it.has_succeeded() && (!self.repeats || it.span.until + 1_000 < due));
            if is_early || is_cancelled {
                verdict.broken(
                    Rule::NotEarly,
                    format!("{} was received at {}", facts.describe(self.op), shown(at)),
                );
            }
        }
    }

    /// Whatever has happened to its messages, an interval still ticks at the end of the run.
    fn check_goes_on(&self, facts: &Facts<'_>, verdict: &mut Verdict) {
        let here = facts.node_of(self.op.by);
        let there = facts.node_of(self.receiver.pid);
        let last = Span::before(facts.end.saturating_sub(SECOND), self.delay + TIMER_SLACK);
        let read = facts
            .certain_arrival(here, there, last.until)
            .and_then(|arrival| self.receiver.has_read(arrival));

        let must_tick = self.repeats
            && self.cancel.is_none()
            && self.receiver.mailbox.is_none()
            && facts.answer(here, there, facts.ops.last().map_or(0, |op| op.span.until)) < last.from
            && facts.is_steady(here, there, last)
            && facts.is_calm(here, there, last);
        if must_tick && read.is_some() && !self.ticks().any(|at| at >= last.from) {
            let set = facts.describe(self.op);
            verdict.broken(Rule::TimerFires, format!("{set} did not tick after {}", shown(last.from)));
        }
    }

    fn check_fires(&self, facts: &Facts<'_>, verdict: &mut Verdict) {
        let here = facts.node_of(self.op.by);
        let there = facts.node_of(self.receiver.pid);
        // One that finds the connection full is dropped.
        let may_be_dropped = here.id != there.id && here.file.limits.queue_bytes_high.is_some();
        if self.receiver.mailbox.is_some() || may_be_dropped {
            return;
        }

        // An interval to another node may lose messages, and a pause makes it skip.
        let ticks = if self.repeats && here.id == there.id { 5 } else { 1 };
        for tick in 1..=ticks {
            let due = self.op.span.from.saturating_add(self.delay.saturating_mul(tick)).min(NEVER);
            let fired = here.after(due, TIMER_SLACK);
            let may_skip = tick > 1 && here.was_paused(Span::new(self.op.span.from, fired));
            if may_skip || self.cancel.is_some_and(|it| it.has_succeeded() && it.span.from < fired) {
                return;
            }

            let is_steady = facts.is_steady(here, there, Span::new(due, fired));
            let read =
                facts.certain_arrival(here, there, fired).and_then(|arrival| self.receiver.has_read(arrival));
            if let Some(read) =
                read.filter(|read| is_steady && (self.ticks().filter(|at| at <= read).count() as u64) < tick)
            {
                let set = facts.describe(self.op);
                return verdict.broken(
                    Rule::TimerFires,
                    format!("{set} was due at {}, and missing at {}", shown(due), shown(read)),
                );
            }
        }
    }
}
