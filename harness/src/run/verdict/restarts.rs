//! Counts the restarts of programs, and finds a loop of crashes.
//!
//! A service may exit for as long as its database is cut off, and rely on its supervisor. So a start that has met a fault is
//! no part of a loop.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use regatta_node::history::{Event, EventKind, ServiceFailure};
use regatta_node::world::Restarting;
use regatta_scenario::document::Finding;
use regatta_scenario::document::finding::Subject;
use regatta_text::{name_text, plural};

use super::judge::of_failure;
use crate::run::session::{Gap, Part, RemarkKind, Session};

/// A program that has run for so long has recovered. This is the default of systemd's `StartLimitIntervalSec`.
const RECOVERED_AFTER: Duration = Duration::from_secs(10);

/// One start of a program that has led to a restart.
struct Life {
    time: Range<Duration>,
    end: ServiceFailure,
}

/// The first program that has ended too often in a row.
pub(super) fn crash_loop(session: &Session) -> Option<Finding> {
    let lives = Some(lives(session)).filter(|all| !all.is_empty())?;
    let faults = times_of_faults(session);

    let loops = session.scenario.programs().filter_map(|(process, program)| {
        let limit = program.restart?.limit;
        Some((beyond_limit(lives.get(&process.label)?, &faults, limit)?, &process.on, limit))
    });
    let (Life { time, end }, node, limit) = loops.min_by_key(|(life, ..)| life.time.end)?;
    let mut found = of_failure(node, time.end, end.clone(), "a service crashes in a loop");
    found.add_context(&format!(
        "in this run, it has ended {} times in a row without a fault; `restart_limit` allows {limit}",
        limit + 1
    ));
    Some(found)
}

/// How long it takes until each restarted program has recovered, unless a program ends again.
pub(crate) fn time_to_recover(session: &Session) -> Duration {
    lives(session).iter().map(|(label, lives)| time_left(session, label, lives)).max().unwrap_or_default()
}

/// Says how often each program was restarted, because a restart can hide a bug.
pub(super) fn note_restarts(session: &Session) {
    for (label, lives) in lives(session) {
        let end = lives.last().map(|life| life.end.to_string()).unwrap_or_default();
        let last = end.lines().next().unwrap_or_default();
        let count = plural(lives.len(), "restart");
        let last_two = &lives[lives.len().saturating_sub(2)..];
        let may_loop = !session.has_findings()
            && beyond_limit(last_two, &times_of_faults(session), 1).is_some()
            && !time_left(session, &label, &lives).is_zero();

        let label = name_text(&label);
        let doubt = if may_loop { ", and may crash in a loop" } else { "" };
        let text = format!("a program has needed {count}{doubt}: `{label}`; the last time, {last}");
        session.note(RemarkKind::Restarted.saying(text));
        if may_loop {
            let why = format!(
                "the run has ended too early to tell whether `{label}` stays up; give it more time with `calm`"
            );
            session.lack(Gap::no_evidence(Part::File(Subject::Exit), why));
        }
    }
}

/// The time for which a program must still run to have recovered.
fn time_left(session: &Session, label: &str, lives: &[Life]) -> Duration {
    let program = session.scenario.programs().find(|(process, _)| process.label == label);
    let pause = program.and_then(|(_, program)| program.restart).map_or(Duration::ZERO, |it| it.after);
    let ended = lives.last().map_or(Duration::ZERO, |life| life.time.end);
    (ended + RECOVERED_AFTER).saturating_add(pause).saturating_sub(session.points.now())
}

fn times_of_faults(session: &Session) -> Vec<Range<Duration>> {
    session.faults.records().into_values().map(|it| it.started..it.ended.unwrap_or(Duration::MAX)).collect()
}

/// By the label of their program, in order.
fn lives(session: &Session) -> BTreeMap<String, Vec<Life>> {
    let mut lives: BTreeMap<String, Vec<Life>> = BTreeMap::new();
    if session.scenario.programs().all(|(_, program)| !session.scenario.may_restart(program)) {
        return lives;
    }

    let is_restart =
        |event: &Event| matches!(&event.kind, EventKind::Recorded { kind, .. } if kind == Restarting::KIND);
    for Event { at_ns, kind } in session.shared.recorder.select(&is_restart) {
        if let EventKind::Recorded { label, value, .. } = kind
            && let Ok(Restarting { started, end }) = serde_json::from_value(value)
        {
            lives.entry(label).or_default().push(Life { time: started..Duration::from_nanos(at_ns), end });
        }
    }
    lives
}

/// The life with which more than `limit` short ones have followed each other, with no fault during or between them.
fn beyond_limit<'a>(lives: &'a [Life], faults: &[Range<Duration>], limit: u64) -> Option<&'a Life> {
    let mut in_a_row = 0;
    let mut end_before = None;
    lives.iter().find(|Life { time, .. }| {
        let since = end_before.replace(time.end).unwrap_or(time.start);
        let has_met_fault = faults.iter().any(|fault| fault.start <= time.end && since <= fault.end);
        let has_recovered = time.end.saturating_sub(time.start) >= RECOVERED_AFTER;
        in_a_row = if has_met_fault || has_recovered { 0 } else { in_a_row + 1 };
        in_a_row > limit
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_life_or_a_fault_ends_a_row_of_crashes() {
        let seconds = |time: &Range<u64>| Duration::from_secs(time.start)..Duration::from_secs(time.end);
        for (lives, fault, found_at) in [
            (&[0..1, 2..3][..], None, None),
            (&[0..1, 2..3, 4..13], None, Some(13)),
            (&[0..1, 2..3, 4..14, 15..16, 17..18], None, None),
            (&[0..1, 2..3, 6..7], Some(4..5), None),
            (&[0..1, 2..3, 4..5, 6..7, 8..9], Some(0..2), Some(9)),
        ] {
            let life = |it| Life { time: seconds(it), end: ServiceFailure::Error(String::new()) };
            let all = Vec::from_iter(lives.iter().map(life));
            let found = beyond_limit(&all, fault.as_ref().map(seconds).as_slice(), 2);
            assert_eq!(found.map(|life| life.time.end.as_secs()), found_at, "{lives:?}");
        }
    }
}
