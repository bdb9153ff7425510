//! Processes on other nodes: remote spawns, a supervisor's remote child, and the list of processes.

use super::{Rule, Verdict};
use crate::facts::{Facts, Op, Process, SECOND, Span, shown};
use crate::trace::{Act, Answer, Factory, Failure, Kind, Spawn};

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    for op in &facts.ops {
        match (&op.act, &op.answer) {
            (Act::Spawn(spawn), _) => {
                let children: Vec<_> =
                    facts.processes.values().filter(|it| it.kind == Kind::Spawned(op.id)).collect();
                check_result(facts, op, spawn, &children, verdict);
                children.iter().for_each(|child| check_end(facts, op, spawn, child, verdict));
            }
            (Act::Place { .. }, Some(Answer::Flag(true))) => check_placed(facts, op, verdict),
            (Act::List { .. }, Some(Answer::Pids(pids))) => {
                let is_listed_once =
                    |process: &&Process| pids.iter().filter(|pid| **pid == process.pid).count() == 1;
                let is_there = |process: &&Process| {
                    pids.first().is_some_and(|pid| pid.incarnation() == process.pid.incarnation())
                };
                let mut throughout =
                    facts.processes.values().filter(is_there).filter(|it| it.life.covers(op.span));
                if !pids.is_sorted() || !throughout.all(|it| is_listed_once(&it)) {
                    verdict.broken(Rule::Listed, format!("{}, with {pids:?}", facts.describe_result(op)));
                }
            }
            _ => {}
        }
    }
}

fn check_result(facts: &Facts<'_>, op: &Op, spawn: &Spawn, children: &[&Process], verdict: &mut Verdict) {
    // A child that is polled greets its parent.
    let has_run = children.iter().any(|child| facts.ops_by(child.pid).next().is_some());
    let is_right = match (&op.answer, op.failure()) {
        (Some(Answer::Child { pid, monitor }), _) => {
            children.iter().any(|child| child.pid == *pid)
                && spawn.factory == Factory::Player
                && monitor.is_some() == spawn.monitor
        }
        (_, Some(Failure::NoFactory)) => spawn.factory == Factory::Missing,
        (_, Some(Failure::Panicked)) => spawn.factory == Factory::Panics,
        (_, Some(Failure::Taken)) => spawn.name.is_some(),
        _ => true,
    };

    if !is_right || children.len() > 1 || has_run && (op.was_refused() || spawn.factory != Factory::Player) {
        verdict.broken(
            Rule::OneChild,
            format!("{}, and {} children were made", facts.describe_result(op), children.len()),
        );
    }
}

fn check_end(facts: &Facts<'_>, op: &Op, spawn: &Spawn, child: &Process, verdict: &mut Verdict) {
    let here = facts.node_of(op.by);
    let there = facts.node_of(child.pid);
    let born = child.life.from;

    // When the caller has given up, or has ended while it waited.
    let given_up = if op.has_returned() {
        (op.failure() == Some(&Failure::Timeout)).then_some(op.span.until)
    } else {
        facts.actor(op).end.as_ref().map(|(at, _)| *at)
    };
    let has_linked =
        facts.ops_by(op.by).any(|it| matches!(it.act, Act::Link { .. }) && it.other() == Some(child.pid));
    let told = given_up
        .filter(|_| spawn.link && !has_linked)
        .map(|at| facts.answer(there, here, born.max(at)))
        .filter(|told| facts.is_steady(here, there, Span::new(born, *told)));
    // A child with a name is held until its contest is decided, which is before the refusal.
    let refused = if spawn.name.is_some() { op.span.until } else { born };
    let due = if op.was_refused() { Some(refused) } else { told };
    let cut_off = there
        .connection_during(here.id, Span::at(born))
        .filter(|_| spawn.bound)
        .map(|connection| connection.until);

    let due = due.into_iter().chain(cut_off).min().map(|due| there.just_after(due));
    if let Some(due) = due.filter(|due| *due < child.life.until) {
        verdict.broken(
            Rule::Bound,
            format!("{}, and {child} still ran at {}", facts.describe_result(op), shown(due)),
        );
    }
}

/// Judged at the end of the run, if nothing has changed for long.
fn check_placed(facts: &Facts<'_>, op: &Op, verdict: &mut Verdict) {
    let here = facts.node_of(op.by);
    let quiet = Span::before(facts.end.saturating_sub(SECOND), 7 * SECOND);
    let mut places =
        facts.nodes.iter().filter(|there| Some(there.file.name.as_str()) == facts.destination(op));
    if op.span.until > quiet.from
        || !places.any(|there| facts.is_steady(here, there, quiet))
        || !facts.pairs().all(|(one, other)| facts.is_calm(one, other, quiet))
        || !facts.is_stable(quiet)
    {
        return;
    }

    let children = || facts.processes.values().filter(|it| it.kind == Kind::Placed(op.id));
    let has_one = children().any(|child| child.life.overlaps(Span::before(quiet.until, 2 * SECOND)));
    let at_once = children().filter(|child| child.life.covers(Span::at(quiet.until))).count();
    if !has_one || at_once > 1 {
        verdict.broken(
            Rule::Placed,
            format!("after {}, {at_once} children ran at {}", facts.describe(op), shown(quiet.until)),
        );
    }
}
