//! Monitors: exactly one `Down`, with the right reason, or none after the removal.

use regatta::{ExitReason, Pid};

use super::{Rule, Verdict, ends};
use crate::facts::{Facts, NEVER, Op, Process, Span, Time, shown};
use crate::trace::{Answer, Entry, Target};

struct Monitor<'f> {
    made_by: &'f Op,
    reference: u64,
    target: Pid,
    removed: Time,
}

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    for watcher in facts.processes.values() {
        let monitors = monitors_of(facts, watcher);
        let mut fired = Vec::new();

        for (at, entry) in &watcher.got {
            let Entry::Down { monitor, pid, reason } = entry else { continue };
            let got = format!(
                "at {}, {watcher} received the `Down` of {} with `{reason}`",
                shown(*at),
                facts.name(*pid)
            );
            match monitors.iter().find(|it| it.reference == *monitor && it.target == *pid) {
                None => verdict.broken(Rule::DownOnce, format!("{got}, without such a monitor")),
                Some(it) if it.removed < *at => {
                    verdict.broken(Rule::DownOnce, format!("{got}, after `demonitor`"));
                }
                Some(_) if fired.iter().any(|(_, earlier)| earlier == monitor) => {
                    verdict.broken(Rule::DownOnce, format!("{got}, for the second time"));
                }
                Some(it) if !it.has_cause(facts, reason, *at) => {
                    verdict.broken(Rule::DownHasCause, format!("{got}, for {}", facts.describe(it.made_by)));
                }
                Some(_) => {}
            }
            fired.push((*at, *monitor));
        }

        for monitor in &monitors {
            let news =
                ends::news_of(facts, facts.node_of(watcher.pid), monitor.target, monitor.made_by.span.until);
            let Some(due) = news.and_then(|news| watcher.has_read(news.span.until)) else { continue };
            if due < monitor.removed && !fired.iter().any(|(at, its)| *its == monitor.reference && *at <= due)
            {
                let made = facts.describe(monitor.made_by);
                verdict.broken(Rule::MonitorFires, format!("{made} had not fired at {}", shown(due)));
            }
        }
    }
}

impl Monitor<'_> {
    fn has_cause(&self, facts: &Facts<'_>, reason: &ExitReason, at: Time) -> bool {
        let here = facts.node_of(self.made_by.by);
        let since = self.made_by.span.from;
        let had_ended = facts
            .processes
            .get(&self.target)
            .and_then(|it| it.end.as_ref())
            .is_some_and(|(end, _)| *end < since);
        let is_too_late = had_ended && !matches!(reason, ExitReason::NoProc | ExitReason::NoConnection);

        at >= here.life.until
            || !is_too_late
                && ends::cause_of(facts, here, self.target, reason, Span::new(since, at)).is_some()
    }
}

fn monitors_of<'f>(facts: &'f Facts<'_>, watcher: &Process) -> Vec<Monitor<'f>> {
    let made = facts.ops_by(watcher.pid).filter_map(|op| {
        let (reference, target) = match op.answer.as_ref()? {
            Answer::Monitor(reference) => (*reference, op.other()?),
            Answer::Child { pid, monitor } => ((*monitor)?, *pid),
            _ => return None,
        };
        let removal = facts.ops_by(watcher.pid).find(|it| it.target == Some(Target::Monitor(reference)));
        Some(Monitor { made_by: op, reference, target, removed: removal.map_or(NEVER, |it| it.span.from) })
    });
    made.collect()
}
