//! Calls: each ends with what its server did.

use super::{Rule, Verdict, addresses, waits};
use crate::facts::{Facts, MS, Op, Process, Span, TIMER_SLACK, Time, shown};
use crate::trace::{Act, Ending, Entry, Failure, Handling, Kind, SLOW_MS};

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    for server in facts.processes.values().filter(|it| it.kind == Kind::Server) {
        check_terminate(facts, server, verdict);
    }

    for op in &facts.ops {
        let Act::Call { then, .. } = op.act else { continue };
        let here = facts.node_of(op.by);
        let handled = facts.processes.values().find_map(|server| Some((server, server.got_message(op.id)?)));

        if op.has_returned() && op.span.until < here.life.until && !is_explained(facts, op, then, handled) {
            let server = handled.map_or("no server handled it".to_owned(), |(server, at)| {
                format!("{server} handled it at {} with {then:?}", shown(at))
            });
            verdict.broken(Rule::CallEnds, format!("{}; {server}", facts.describe_result(op)));
        }

        let due = end_of(facts, op, then, handled).map(|due| here.just_after(due));
        if let Some(due) = due.filter(|due| *due < op.span.until && *due < facts.actor(op).life.until) {
            verdict.broken(
                Rule::CallEnds,
                format!("{}; it had to end by {}", facts.describe_result(op), shown(due)),
            );
        }
    }
}

fn check_terminate(facts: &Facts<'_>, server: &Process, verdict: &mut Verdict) {
    let Some((at, reason)) = server.end.as_ref().filter(|(at, _)| *at < facts.node_of(server.pid).life.until)
    else {
        return;
    };
    let mut handled = server.messages().filter_map(|(_, op)| facts.op(op));
    let stop = handled.find(|op| matches!(op.act, Act::Call { then: Handling::Stop, .. }));
    let calls = server.got.iter().filter(|(_, entry)| matches!(entry, Entry::Terminate { .. })).count();

    // A signal may end it between the call and `terminate`.
    let has_stopped = stop.is_some_and(|op| Ending::Error.reason(op.id) == *reason);
    // A server that has lost a name stops in order too, unless a signal cuts that short.
    let may_stop = stop.is_some() || super::claims::losses_max(facts, server, *at) > 0;
    if calls < usize::from(has_stopped) || calls > usize::from(may_stop) {
        let ended = format!("{server} ended at {} with `{reason}`", shown(*at));
        verdict.broken(Rule::Terminate, format!("{ended}, after {calls} calls of `terminate`"));
    }
}

fn is_explained(facts: &Facts<'_>, op: &Op, then: Handling, handled: Option<(&Process, Time)>) -> bool {
    let was_handled = handled.is_some_and(|(_, at)| at < op.span.until);
    match op.failure() {
        None => was_handled && !matches!(then, Handling::Forget | Handling::Panic),
        // The process of a late reply ends with its node.
        Some(Failure::NoReply) => was_handled && matches!(then, Handling::Forget | Handling::Late),
        Some(Failure::Down(reason)) => {
            let mut possible =
                facts.processes.values().filter(|it| addresses::is_possible(facts, op, it)).peekable();
            possible.peek().is_none() || possible.any(|server| server.ended_with(reason, op.span.until))
        }
        Some(_) => true,
    }
}

/// By when the caller has heard from the server's node.
fn end_of(facts: &Facts<'_>, op: &Op, then: Handling, handled: Option<(&Process, Time)>) -> Option<Time> {
    let here = facts.node_of(op.by);
    let (server, answered) = match handled {
        Some((server, at)) => {
            let takes = if matches!(then, Handling::Slow | Handling::Late) { SLOW_MS * MS } else { 0 };
            (server, facts.node_of(server.pid).after(at + takes, TIMER_SLACK))
        }
        None => {
            // By then the server has ended, is none, or has refused the call.
            let mut addressees = addresses::certain(facts, op).into_iter();
            let addressee = addressees
                .rfind(|it| facts.is_steady(here, facts.node_of(it.process.pid), Span::at(op.span.from)))?;
            let server = addressee.process;
            let there = facts.node_of(server.pid);
            let arrival = facts.answer(here, there, waits::turn(facts, op, there));
            let read = if server.kind == Kind::Server { server.has_read(arrival) } else { None };
            let ended = server.end.as_ref().filter(|_| op.other().is_some()).map(|(at, _)| arrival.max(*at));
            (server, read.filter(|_| arrival < addressee.until).or(ended)?)
        }
    };

    let there = facts.node_of(server.pid);
    let heard = facts.arrival(there, here, answered);
    facts.is_steady(here, there, Span::new(op.span.from, heard)).then_some(heard)
}
