//! What links and monitors have in common: when a node learns of an end, which reasons it may be given, and what
//! an exit must do.

use regatta::{ExitReason, Pid};

use crate::facts::{Facts, Node, Process, Span, Time, shown};
use crate::trace::Entry;

/// The end of a process, or of the connection to it, as one node learns of it.
pub(super) struct News {
    /// From the earliest time at which a link or monitor can fire to the latest.
    pub(super) span: Span,
    /// Whether the reason may be `Normal`, which a link ignores.
    pub(super) may_be_normal: bool,
}

/// When a link or monitor fires that `here` has had on `target` since a time; `None` if it need not.
pub(super) fn news_of(facts: &Facts<'_>, here: &Node<'_>, target: Pid, since: Time) -> Option<News> {
    let process = facts.processes.get(&target)?;
    let there = facts.node_of(target);
    let at_once = |until| Some(News { span: Span::new(since, here.just_after(until)), may_be_normal: false });

    let connection = if here.id == there.id {
        here.life
    } else if here.may_be_connected(there.id, Span::at(since)) {
        here.connection_during(there.id, Span::at(since))?
    } else {
        return at_once(since);
    };

    let told = process.end.as_ref().and_then(|(at, _)| {
        let asked = facts.certain_arrival(here, there, since)?;
        facts
            .certain_arrival(there, here, asked.max(*at))
            .filter(|told| facts.is_steady(here, there, Span::new(since, *told)))
    });
    let until = told.unwrap_or(connection.until);
    let from = here.just_before(process.life.until.min(until)).max(since);

    let had_ended = process.end.as_ref().is_some_and(|(at, _)| *at < since);
    let may_be_normal = !had_ended && process.ended_with(&ExitReason::Normal, until);
    Some(News { span: Span::new(from, here.just_after(until)), may_be_normal })
}

/// The earliest time at which a link or monitor on `target` can have fired with a reason, if it was made at `since` and had
/// fired by `until`; `None` if it cannot have.
pub(super) fn cause_of(
    facts: &Facts<'_>,
    here: &Node<'_>,
    target: Pid,
    reason: &ExitReason,
    span: Span,
) -> Option<Time> {
    // The body of a unique process has a name before it starts.
    let Some(process) = facts.processes.get(&target) else { return Some(span.from) };
    let there = facts.node_of(target);

    let is_unreachable = here.id != there.id && here.connection_during(there.id, span).is_none();
    let is_stale = here.knows_restart(there.id, span.from);
    match reason {
        ExitReason::NoConnection if is_unreachable && !is_stale => Some(span.from),
        ExitReason::NoProc if process.life.until <= span.until => Some(process.life.until),
        _ if process.end.is_none() && matches!(reason, ExitReason::NoConnection) => None,
        _ => process.ended_with(reason, span.until).then_some(process.life.until),
    }
}

/// What is missing, if an exit of `from` has reached a process within a span and had no effect. A harmless one is `Normal`.
pub(super) fn missing_effect(
    facts: &Facts<'_>,
    process: &Process,
    from: Pid,
    is_harmless: bool,
    span: Span,
) -> Option<String> {
    if span.until >= process.life.until {
        return None;
    }
    if !process.sometimes_traps(true, span) {
        return (!is_harmless).then(|| format!("{process} still ran at {}", shown(span.until)));
    }
    if process.sometimes_traps(false, span) {
        return None;
    }

    let read = Span::new(span.from, process.has_read(span.until)?);
    let is_it = |(at, entry): &(Time, Entry)| {
        read.covers(Span::at(*at)) && matches!(entry, Entry::Exit { from: its, .. } if *its == from)
    };
    let missing =
        || format!("{process} had not received the exit of {} at {}", facts.name(from), shown(read.until));
    (!process.got.iter().any(is_it)).then(missing)
}
