//! Full mailboxes. Only sends within a node show when each message arrives, so the model follows a mailbox from a moment
//! at which it was empty for as long as nothing else can have arrived. Otherwise it only counts what the mailbox may have held.

use std::collections::VecDeque;

use super::{Rule, Verdict, addresses};
use crate::facts::{Facts, NEVER, Op, Process, Span, Time, shown};
use crate::trace::{Act, Entry, Failure, Kind, Mailbox, OpId, Overflow, Target};

enum Event<'f> {
    /// A send by pid from the same node.
    Sent(&'f Op),
    Received {
        op: OpId,
        picked: bool,
    },
}

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    for process in facts.processes.values().filter(|it| it.kind == Kind::Player) {
        let Some(mailbox) = process.mailbox else { continue };
        let events = events(facts, process);
        let unknown = unknown_arrivals(facts, process);

        let mut rest = events.as_slice();
        while let Some((first, _)) = rest.first() {
            let Some(emptied) = process.has_read(*first) else { break };
            let (backlog, later) = rest.split_at(rest.partition_point(|(at, _)| *at <= emptied));
            rest = later;

            let span =
                Span::new(process.earliest_arrival(*first), process.has_read(emptied).unwrap_or(NEVER));
            let stands_alone =
                events.iter().filter(|(at, _)| span.covers(Span::at(*at))).count() == backlog.len();
            if stands_alone
                && !unknown.iter().any(|other| other.overlaps(span))
                && let Err(details) = follow(facts, mailbox, backlog)
            {
                verdict.broken(
                    Rule::Overflow,
                    format!("{process} holds {} messages: {details}", mailbox.messages),
                );
            }
        }
    }
}

/// Whether the mailbox of a process may have been full when the message of an operation arrived, at some time of a span.
pub(super) fn may_be_full(facts: &Facts<'_>, process: &Process, op: &Op, span: Span) -> bool {
    let Some(mailbox) = process.mailbox else { return false };
    let Some(read) = process.has_read(span.until) else { return true };
    let here = facts.node_of(process.pid);
    let span = Span::new(process.earliest_arrival(span.from), read);

    let others = facts.ops.iter().filter(|other| other.id != op.id && other.span.from < span.until);
    let entries = others.map(|other| match other.act {
        Act::Timer { .. } if other.other() == Some(process.pid) => mailbox.messages,
        // The `Down` that it has removed.
        Act::Demonitor { .. } if other.by == process.pid => usize::from(other.span.until > span.from),
        Act::Send { .. } | Act::Call { .. } | Act::Cast { .. } | Act::Broadcast { .. }
            if addresses::is_possible(facts, other, process) =>
        {
            let arrival = || facts.arrival(facts.node_of(other.by), here, other.span.until.min(facts.end));
            usize::from(process.got_message(other.id).unwrap_or_else(arrival) > span.from)
        }
        _ => 0,
    });
    let signals = process
        .got
        .iter()
        .filter(|(at, entry)| span.covers(Span::at(*at)) && !matches!(entry, Entry::Message { .. }));
    entries.sum::<usize>() + signals.count() >= mailbox.messages
}

/// Replays a backlog, which begins and ends with an empty mailbox.
fn follow(facts: &Facts<'_>, mailbox: Mailbox, backlog: &[(Time, Event<'_>)]) -> Result<(), String> {
    let mut queue = VecDeque::new();
    for (at, event) in backlog {
        match *event {
            Event::Sent(op) => {
                let is_full = queue.len() >= mailbox.messages;
                let refuses =
                    is_full && matches!(mailbox.overflow, Overflow::Reject | Overflow::ExitReceiver);
                if refuses != (op.failure() == Some(&Failure::MailboxFull)) {
                    return Err(format!(
                        "with {} in its mailbox, {}",
                        queue.len(),
                        facts.describe_result(op)
                    ));
                }

                if is_full && mailbox.overflow == Overflow::ExitReceiver {
                    return Err(format!("it lived on after {}", facts.describe_result(op)));
                }
                if is_full && mailbox.overflow == Overflow::DropOldest {
                    queue.pop_front();
                }
                if queue.len() < mailbox.messages {
                    queue.push_back(op.id);
                }
            }
            Event::Received { op, picked } => match queue.iter().position(|queued| *queued == op) {
                Some(place) if place == 0 || picked => drop(queue.remove(place)),
                _ => {
                    return Err(format!(
                        "at {} it received the message {op}, and should have held {queue:?}",
                        shown(*at)
                    ));
                }
            },
        }
    }
    if queue.is_empty() { Ok(()) } else { Err(format!("it never received the messages {queue:?}")) }
}

fn is_followed(op: &Op, process: &Process) -> bool {
    matches!(op.act, Act::Send { .. })
        && op.target == Some(Target::Pid(process.pid))
        && op.by.incarnation() == process.pid.incarnation()
}

fn events<'f>(facts: &'f Facts<'_>, process: &Process) -> Vec<(Time, Event<'f>)> {
    let sent =
        facts.ops.iter().filter(|op| is_followed(op, process)).map(|op| (op.span.from, Event::Sent(op)));
    let received = process.got.iter().filter_map(|(at, entry)| match *entry {
        Entry::Message { op, picked } => Some((*at, Event::Received { op, picked })),
        _ => None,
    });

    let mut events: Vec<_> = sent.chain(received).collect();
    events.sort_by_key(|(at, _)| *at);
    events
}

/// When the mailbox may have had an entry whose arrival or place is not known.
fn unknown_arrivals(facts: &Facts<'_>, process: &Process) -> Vec<Span> {
    let here = facts.node_of(process.pid);
    let drops_oldest = process.mailbox.is_some_and(|mailbox| mailbox.overflow == Overflow::DropOldest);
    let others = facts.ops.iter().filter(|op| !is_followed(op, process)).filter_map(|op| match op.act {
        Act::Demonitor { .. } if op.by == process.pid => Some(op.span),
        // What it skips is no longer dropped.
        Act::Receive { selective: true } if op.by == process.pid && drops_oldest => Some(op.span),
        Act::Timer { .. } if op.other() == Some(process.pid) => Some(Span::new(op.span.from, NEVER)),
        Act::Send { .. } | Act::Call { .. } | Act::Cast { .. } | Act::Broadcast { .. }
            if addresses::is_possible(facts, op, process) =>
        {
            Some(Span::new(op.span.from, facts.arrival(facts.node_of(op.by), here, op.span.until)))
        }
        _ => None,
    });
    let signals = process.got.iter().filter(|(_, entry)| !matches!(entry, Entry::Message { .. }));
    others.chain(signals.map(|(at, _)| Span::at(*at))).collect()
}
