//! Every wait ends: at its deadline, with its connection, or when there is room.

use super::{Rule, Verdict};
use crate::facts::{Facts, MS, NEVER, Node, Op, SECOND, Span, TIMER_SLACK, Time, shown};
use crate::trace::{Act, Failure, Target};

/// How long a send may wait for a dial.
const DIAL: Time = 5 * SECOND;

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    for op in &facts.ops {
        let here = facts.node_of(op.by);
        let mut must_end_by = |rule, due: Time, why: &str| {
            if due < op.span.until && due < facts.actor(op).life.until {
                verdict.broken(rule, format!("{}; {why} at {}", facts.describe_result(op), shown(due)));
            }
        };

        let deadline = op.act.timeout_ms().map(|ms| op.span.from + ms.saturating_mul(MS).min(NEVER));
        if let Some(deadline) = deadline {
            // The time may count from the end of a pause.
            let due = here.after(op.span.from, deadline - op.span.from + TIMER_SLACK);
            must_end_by(Rule::Deadline, due, "its deadline had passed");
        }
        if let Some(due) = end_of_connection(facts, op) {
            must_end_by(Rule::WaitEnds, due, "its connection had been lost");
        }
        if matches!(op.act, Act::Send { .. } | Act::Cast { .. }) && deadline.is_none() {
            must_end_by(Rule::WaitEnds, end_of_send(facts, op), "there was room or no connection");
        }
        if matches!(op.act, Act::Broadcast { .. } | Act::Connect { .. } | Act::List { .. }) {
            must_end_by(Rule::WaitEnds, all_is_quiet(facts, op), "all connections had been quiet for long");
        }

        if op.failure() == Some(&Failure::Timeout)
            && deadline.is_some_and(|deadline| op.span.until + MS < deadline)
        {
            verdict.broken(Rule::Deadline, format!("{}, which is early", facts.describe_result(op)));
        }
        if let Act::Leave { timeout_ms, .. } = op.act {
            // A shutdown gives unique processes 5 s.
            let due = here.after(op.span.from + timeout_ms.unwrap_or(5_000).min(NEVER / MS) * MS, SECOND);
            if due < op.span.until.min(here.killed.unwrap_or(facts.end)) {
                verdict.broken(Rule::Deadline, facts.describe_result(op));
            }
        }
    }
}

/// When an operation ends because the connection that it began on is lost.
fn end_of_connection(facts: &Facts<'_>, op: &Op) -> Option<Time> {
    let here = facts.node_of(op.by);
    // These resolve a name or dial while they wait.
    if !matches!(op.act, Act::Send { .. } | Act::Call { .. } | Act::Cast { .. } | Act::Spawn(_))
        || matches!(op.target, Some(Target::Global { .. }))
        || !here.is_full()
    {
        return None;
    }

    let name = facts.destination(op)?;
    let mut starts = facts.nodes.iter().filter(|there| there.file.name == name && there.is_full());
    let connection = starts.find_map(|there| here.connection_during(there.id, Span::at(op.span.from)))?;
    let due = here.after(connection.until, TIMER_SLACK);

    // What still waits for room goes on with a connection that replaces the old one at once.
    let is_replaced = here
        .connections
        .iter()
        .any(|it| it.name == name && Span::new(connection.until, due).covers(Span::at(it.span.from)));
    (!is_replaced).then_some(due)
}

/// When a send has found room on a connection, or has been without one for longer than a dial takes.
fn end_of_send(facts: &Facts<'_>, op: &Op) -> Time {
    let here = facts.node_of(op.by);
    let name = facts.destination(op);
    let mut due = NEVER;
    let mut alone_since = op.span.from;

    let connections =
        here.connections.iter().filter(|it| Some(it.name.as_str()) == name && it.span.until > op.span.from);
    for connection in connections {
        if here.after(alone_since, DIAL) < connection.span.from {
            break;
        }
        alone_since = connection.span.until;

        let Some(there) = facts.node(connection.peer) else { continue };
        // Both ends of a new connection are up by then.
        let from = facts.answer(here, there, turn(facts, op, there).max(connection.span.from));
        due = due.min(facts.certain_arrival(here, there, from).unwrap_or(NEVER));
    }
    due.min(here.after(alone_since, DIAL))
}

/// When a message or call has its turn. One that the reserve may refuse waits for a body of each flooding sender that it has refused too.
pub(super) fn turn(facts: &Facts<'_>, op: &Op, there: &Node<'_>) -> Time {
    let here = facts.node_of(op.by);
    let reserve = here.file.limits.applied().queue_bytes_high;
    let may_be_refused = |bytes: usize| 64 * bytes > reserve;

    let floods = facts.ops.iter().filter_map(|other| {
        let Act::Flood(flood) = &other.act else { return None };
        let shares_queue =
            other.by.incarnation() == here.id && facts.destination(other) == Some(&there.file.name);
        (shares_queue && may_be_refused(flood.bytes)).then_some((other.span.from, flood))
    });
    let bodies = floods.clone().map(|(_, flood)| (u64::from(flood.senders) + 1) * flood.bytes as u64).sum();
    let carried = |from| facts.carried_by(here, there, from, bodies);

    let mut queued = floods.map(|(from, flood)| Span::new(from, carried(from + Time::from(flood.ms) * MS)));
    let waits = may_be_refused(op.act.bytes()) && queued.any(|span| span.overlaps(op.span));
    if waits { carried(op.span.from) } else { op.span.from }
}

fn all_is_quiet(facts: &Facts<'_>, op: &Op) -> Time {
    let here = facts.node_of(op.by);
    let last_event = here.events.last().map_or(0, |event| event.at).max(op.span.from);
    let settled = facts
        .nodes
        .iter()
        .map(|there| facts.answer(here, there, last_event.max(turn(facts, op, there))))
        .max();
    here.after(settled.unwrap_or(last_event), DIAL)
}
