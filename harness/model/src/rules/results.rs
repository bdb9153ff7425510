//! The results of sends, calls and spawns: each error has its cause, and nothing impossible is accepted.

use regatta::{ExitReason, Pid};

use super::{Rule, Verdict, addresses, mailboxes};
use crate::facts::{Facts, MS, Node, Op, SECOND, Span};
use crate::trace::{Act, Failure, How, Kind, Target};

/// What the encoding of a call or a name may add to a body.
const OVERHEAD_BYTES: usize = 200;
const DATAGRAM_BYTES: usize = 1_000;

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    let sends =
        |op: &&Op| matches!(op.act, Act::Send { .. } | Act::Call { .. } | Act::Cast { .. } | Act::Spawn(_));
    for op in facts.ops.iter().filter(sends) {
        let here = facts.node_of(op.by);
        if here.just_after(op.span.until) >= here.life.until {
            continue;
        }

        match op.failure() {
            Some(failure) if !has_cause(facts, op, failure) => {
                verdict.broken(Rule::ErrorHasCause, facts.describe_result(op));
            }
            None => {
                if let Some(why) = why_impossible(facts, op) {
                    verdict.broken(
                        Rule::SuccessIsPossible,
                        format!("{}, although {why}", facts.describe_result(op)),
                    );
                }
            }
            Some(_) => {}
        }
    }
}

fn has_cause(facts: &Facts<'_>, op: &Op, failure: &Failure) -> bool {
    let here = facts.node_of(op.by);
    let possible = || facts.processes.values().filter(|it| addresses::is_possible(facts, op, it));
    let is_stale = |pid: Pid| here.knows_restart(pid.incarnation(), op.span.from);

    match failure {
        Failure::NoProc => !addresses::certain(facts, op).iter().any(|it| {
            let there = facts.node_of(it.process.pid);
            facts.is_steady(here, there, op.span) && it.until.min(it.process.life.until) > op.span.until
        }),
        Failure::MailboxFull => possible().any(|it| mailboxes::may_be_full(facts, it, op, op.span)),
        Failure::NoConnection => {
            !is_reached(facts, op) && !can_be_dialled(facts, op) && !pid_of(op).is_some_and(is_stale)
        }
        Failure::ConnectionLost => !is_reached(facts, op) || has_ended_without_connection(facts, op),
        Failure::StaleIncarnation => pid_of(op).is_some_and(|pid| {
            let is_successor = |other: &Node<'_>| {
                other.id > pid.incarnation() && other.file.name == facts.node_of(pid).file.name
            };
            let until_now = Span::new(0, op.span.until);
            facts
                .nodes
                .iter()
                .any(|it| is_successor(it) && (it.id == here.id || here.may_be_connected(it.id, until_now)))
        }),
        Failure::Busy => {
            let never_waits = matches!(op.act, Act::Send { how: How::Try | How::Datagram, .. });
            let has_waited = op.act.timeout_ms().is_some_and(|ms| op.span.length() / MS + 1 >= ms);
            (never_waits || has_waited) && !is_local(facts, op)
        }
        Failure::TooLarge => !is_local(facts, op) && op.act.bytes() + overhead(op) > size_max(facts, op),
        Failure::NoServer => possible().any(|it| it.kind != Kind::Server) || possible().next().is_none(),
        // A node that leaves refuses spawns.
        Failure::Limited => facts.nodes.iter().any(|there| {
            Some(there.file.name.as_str()) == facts.destination(op) && there.life.until < op.span.until
        }),
        // Other rules judge these.
        Failure::Timeout
        | Failure::NoReply
        | Failure::Down(_)
        | Failure::Taken
        | Failure::NoFactory
        | Failure::Panicked => true,
        Failure::NoQuorum | Failure::Other(_) => false,
    }
}

fn why_impossible(facts: &Facts<'_>, op: &Op) -> Option<&'static str> {
    let here = facts.node_of(op.by);
    if is_local(facts, op) {
        let has_ended = |pid| {
            facts.processes.get(&pid).and_then(|it| it.end.as_ref()).is_some_and(|(at, _)| *at < op.span.from)
        };
        let is_removed = matches!(op.target, Some(Target::Alias { alias, .. }) if addresses::removal(facts, alias) < op.span.from);
        let is_old = pid_of(op).is_some_and(|pid| pid.incarnation() != here.id);
        return (pid_of(op).is_some_and(has_ended) || is_removed || is_old)
            .then_some("there was no such process");
    }

    let name = facts.destination(op)?;
    let may_reach = |there: &&Node<'_>| {
        there.file.name == name
            && pid_of(op).is_none_or(|pid| pid.incarnation() == there.id)
            && (here.may_be_connected(there.id, op.span) || !here.is_full() || !there.is_full())
    };
    if !facts.nodes.iter().any(|there| may_reach(&there)) {
        return Some("there was no connection");
    }
    let is_datagram = matches!(op.act, Act::Send { how: How::Datagram, .. });
    (op.act.bytes() > size_max(facts, op) && !is_datagram).then_some("the message is too large")
}

fn pid_of(op: &Op) -> Option<Pid> {
    match op.target {
        Some(Target::Pid(pid) | Target::Alias { owner: pid, .. }) => Some(pid),
        _ => None,
    }
}

fn is_local(facts: &Facts<'_>, op: &Op) -> bool {
    facts.destination(op) == Some(&facts.node_of(op.by).file.name)
}

/// A server that has ended with `NoConnection`, as by a link, looks like a lost connection to its callers.
fn has_ended_without_connection(facts: &Facts<'_>, op: &Op) -> bool {
    let mut servers = facts
        .processes
        .values()
        .filter(|it| it.kind == Kind::Server && addresses::is_possible(facts, op, it));
    matches!(op.act, Act::Call { .. })
        && servers.any(|server| {
            server.end.as_ref().is_some_and(|(at, reason)| {
                *reason == ExitReason::NoConnection && op.span.from <= *at && *at <= op.span.until
            })
        })
}

/// Whether the node of an operation was its own, or certainly connected throughout.
fn is_reached(facts: &Facts<'_>, op: &Op) -> bool {
    let here = facts.node_of(op.by);
    let only = match op.target {
        Some(Target::Global { owner, .. }) => owner,
        _ => pid_of(op),
    };
    facts.nodes.iter().any(|there| {
        Some(there.file.name.as_str()) == facts.destination(op)
            && only.is_none_or(|pid| pid.incarnation() == there.id)
            && (there.id == here.id || here.connection_during(there.id, op.span).is_some())
    })
}

/// Whether a node that dials on demand certainly knew the node of an operation, had the time, and met no fault.
fn can_be_dialled(facts: &Facts<'_>, op: &Op) -> bool {
    let here = facts.node_of(op.by);
    let waits = !matches!(op.act, Act::Send { how: How::Try | How::Datagram, .. })
        && op.act.timeout_ms().is_none_or(|ms| ms >= 1_000);

    let lately = Span::before(op.span.from, 2 * SECOND);
    let is_known = |there: &Node<'_>| {
        let mut common = facts.nodes.iter().filter(|it| it.is_full());
        common.any(|it| {
            [here, there]
                .iter()
                .all(|end| facts.is_steady(it, end, lately) && facts.is_clean(it, end, lately))
        })
    };
    // A dial that has failed delays the next one.
    let is_undisturbed = |there: &Node<'_>| {
        there.life.until > op.span.until
            && facts.is_calm(here, there, Span::new(0, op.span.until))
            && facts.is_clean(here, there, Span::new(lately.from, op.span.until))
    };

    let there = facts.nodes.iter().find(|there| Some(there.file.name.as_str()) == facts.destination(op));
    waits
        && !here.file.connect_all
        && there.is_some_and(|there| {
            !here.file.hidden && !there.file.hidden && is_known(there) && is_undisturbed(there)
        })
}

const fn overhead(op: &Op) -> usize {
    if matches!(op.act, Act::Send { .. }) { 0 } else { OVERHEAD_BYTES }
}

fn size_max(facts: &Facts<'_>, op: &Op) -> usize {
    if matches!(op.act, Act::Send { how: How::Datagram, .. }) {
        return DATAGRAM_BYTES;
    }
    let there = facts.destination(op).and_then(|name| facts.run.scenario.node(name));
    let both = there.into_iter().chain([facts.node_of(op.by).file]);
    both.map(|node| node.limits.applied().message_bytes_max).min().unwrap_or(usize::MAX)
}
