//! A busy connection: a sender waits for its own backlog, and for no other.
//!
//! In a simulation, an idle process receives a message at the instant of its arrival. So these rules judge real delays, with
//! the figures of the promise.

use regatta::Pid;
use regatta_scenario::model::{Effect, FaultKind, NodeFault};

use super::{Rule, Verdict, addresses};
use crate::facts::{Facts, MS, Node, Op, SECOND, Span, Time, shown};
use crate::trace::{Act, Change, FLOOD_SETTLES_MS, Failure, Flood, How};

/// What a sender with little queued has at most.
const LITTLE_BYTES: usize = 4_096;
/// What a frame adds to a body at most.
const HEADER_BYTES: usize = 100;
const SETTLES: Time = FLOOD_SETTLES_MS * MS;
/// The promises are for paths that take at most this long for a megabyte: 10 Mbit/s.
const SLOWEST: Time = 800 * MS;

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    if facts.time_for(1_000_000) > SLOWEST {
        return;
    }

    check_control(facts, verdict);
    for op in &facts.ops {
        if let Act::Flood(flood) = &op.act {
            check_flood(facts, op, flood, verdict);
        } else if let Some(due) = due(facts, op) {
            check_delay(facts, op, due, verdict);
        }
    }
}

pub(super) fn has_judged_beside_a_flood(facts: &Facts<'_>) -> bool {
    let is_beside = |op: &Op| {
        ends(facts, op).is_some_and(|(here, there)| {
            facts
                .floods(here, there)
                .iter()
                .any(|began| Span::before(op.span.from, 2 * SETTLES).covers(Span::at(*began)))
        })
    };
    facts.ops.iter().any(|op| is_beside(op) && due(facts, op).is_some())
}

/// Heartbeats and votes pass until a node ends, a packet is lost by chance, or a fault strikes that does more than narrow a path.
/// Other rules judge them after that.
fn check_control(facts: &Facts<'_>, verdict: &mut Verdict) {
    let harms = facts.run.faults.iter().filter(|it| {
        !matches!(
            it.fault.kind,
            FaultKind::Packets(Effect::Bandwidth(1_000_000..), _)
                | FaultKind::Nodes(NodeFault::Clock { .. }, _)
        )
    });
    let ends = facts.nodes.iter().map(|node| node.life.until);
    let Some(lost) = &facts.run.lost else { return };
    let troubles = harms.map(|it| it.started).chain(lost.first().map(|packet| packet.at));
    let until = troubles.map(|at| at.as_nanos() as Time).chain(ends).min().unwrap_or(0);

    for node in &facts.nodes {
        if let Some(event) = node.events.iter().find(|it| it.change == Change::Suspect && it.at < until) {
            let details = format!("at {}, {node} suspected `{}`", shown(event.at), event.name);
            verdict.broken(Rule::ControlPasses, details);
        }
    }
    for process in facts.processes.values() {
        for at in super::claims::lease_losses(facts, process).into_iter().filter(|at| *at < until) {
            verdict.broken(
                Rule::ControlPasses,
                format!("at {}, {process} had lost a confirmed name", shown(at)),
            );
        }
    }
}

/// By when a message has arrived, and an acknowledgement is back, if its sender has little queued.
fn due(facts: &Facts<'_>, op: &Op) -> Option<Time> {
    if !is_message(op) {
        return None;
    }
    let (here, there) = ends(facts, op)?;

    // A sender may hold half of what is free in the reserve, of which floods leave little if it is small.
    let reserve = here.file.limits.applied().queue_bytes_high;
    let queued = |sender: Pid| may_be_queued(facts, sender, here, there, op.span.from);
    let own = queued(op.by);
    if own > LITTLE_BYTES || own * 64 > reserve {
        return None;
    }

    // It waits for the other senders with little queued, which together have half of the path.
    let ahead: usize = facts.processes.keys().map(|other| queued(*other).min(LITTLE_BYTES)).sum();
    let due = op.span.from + 3 * facts.round_trip() + 50 * MS + 2 * facts.time_for(ahead as u64);

    let under_way = Span::new(op.span.from, due);
    let has_room = !facts.is_throttled(here, there, due) || facts.is_unhindered(here, there, under_way);
    (has_room && is_settled(facts, here, there, under_way)).then_some(due)
}

fn check_delay(facts: &Facts<'_>, op: &Op, due: Time, verdict: &mut Verdict) {
    let has_time = op.act.timeout_ms().is_none_or(|ms| ms > (due - op.span.from) / MS + 1);
    let waits_for_a_server = matches!(op.act, Act::Call { .. });
    let is_late = op.span.until > due && due < facts.actor(op).life.until && !waits_for_a_server;
    if is_late || has_time && op.failure() == Some(&Failure::Busy) {
        let details = format!("{}; it had until {}", facts.describe_result(op), shown(due));
        return verdict.broken(Rule::Prompt, details);
    }

    // Other rules ask why a message never arrives.
    for addressee in addresses::certain(facts, op) {
        let process = addressee.process;
        if let Some((got, read)) = process.got_message(op.id).zip(process.has_read(due))
            && got > read
        {
            let received = format!("{process} received it at {}, and had until {}", shown(got), shown(read));
            verdict.broken(Rule::Prompt, format!("{}; {received}", facts.describe_result(op)));
        }
    }
}

fn check_flood(facts: &Facts<'_>, op: &Op, flood: &Flood, verdict: &mut Verdict) {
    let (Some(carried), Some((here, there))) = (facts.carried.get(&op.id), ends(facts, op)) else { return };
    let measured = Span::new(op.span.from + SETTLES, op.span.from + Time::from(flood.ms) * MS);
    let fits = [here, there].iter().all(|node| flood.bytes <= node.file.limits.applied().message_bytes_max);
    if !fits
        || measured.length() < SECOND
        || facts.is_throttled(here, there, measured.until)
        || !is_settled(facts, here, there, measured)
    {
        return;
    }

    // Each sender may have a body under way at either end of the time.
    let under_way = 2 * flood.bytes as u64;
    let least = carried.iter().min().unwrap_or(&0);
    let most = carried.iter().max().unwrap_or(&0);
    let limits = here.file.limits.applied();
    let senders = usize::from(flood.senders);
    let all_have_turns = 4 * flood.bytes.max(LITTLE_BYTES) * senders <= limits.queue_bytes_high;
    if all_have_turns && 2 * (least + under_way) < *most {
        let details =
            format!("of {}, one sender got {least} bytes through, and one {most}", facts.describe(op));
        verdict.broken(Rule::EvenShares, details);
    }

    // A window that the file has made small may be less than a round trip of the path.
    let window = facts.time_for(there.file.limits.applied().stream_window_bytes.into());
    let is_alone = facts.floods(here, there).len() == 1;
    let others: usize = facts.ops.iter().map(|other| other.act.bytes()).sum();
    let all = carried.iter().map(|bytes| bytes + under_way).sum::<u64>() + 8 * others as u64;
    if is_alone && window > 4 * facts.round_trip() && 2 * facts.time_for(all) < measured.length() {
        let bytes: u64 = carried.iter().sum();
        let details =
            format!("{} got {bytes} bytes through in {}", facts.describe(op), shown(measured.length()));
        verdict.broken(Rule::FloodFlows, details);
    }
}

const fn is_message(op: &Op) -> bool {
    match op.act {
        Act::Send { how, .. } => !matches!(how, How::Datagram),
        Act::Call { .. } | Act::Cast { .. } => true,
        _ => false,
    }
}

/// The node of an operation, and the other node that it was aimed at.
fn ends<'f, 'a>(facts: &'f Facts<'a>, op: &Op) -> Option<(&'f Node<'a>, &'f Node<'a>)> {
    let here = facts.node_of(op.by);
    let name = facts.destination(op).filter(|name| *name != here.file.name)?;
    let is_meant = |there: &&Node<'_>| {
        there.file.name == name
            && op.other().is_none_or(|pid| pid.incarnation() == there.id)
            && facts.is_steady(here, there, Span::at(op.span.from))
    };
    Some((here, facts.nodes.iter().find(is_meant)?))
}

/// The bytes that a process may have queued for a node at `time`, with those that it adds at once.
fn may_be_queued(facts: &Facts<'_>, sender: Pid, here: &Node<'_>, there: &Node<'_>, time: Time) -> usize {
    let is_queued = |op: &&Op| {
        facts.destination(op).is_none_or(|name| name == there.file.name)
            && op.span.from <= time + 3 * facts.round_trip() + 50 * MS
            && facts.arrival(here, there, op.span.until) > time
    };
    facts.ops_by(sender).filter(is_queued).map(|op| op.act.bytes() + HEADER_BYTES).sum()
}

/// Whether two nodes had a connection without a fault throughout a span and the second before it, in which no flood began.
fn is_settled(facts: &Facts<'_>, here: &Node<'_>, there: &Node<'_>, span: Span) -> bool {
    let span = Span::new(span.from.saturating_sub(SETTLES) + 1, span.until);
    facts.is_steady(here, there, span)
        && facts.is_calm(here, there, span)
        && !facts.floods(here, there).iter().any(|began| span.covers(Span::at(*began)))
}
