//! Which processes an address stands for.

use regatta::Pid;

use super::{claims, groups};
use crate::facts::{Facts, NEVER, Op, Process, Time};
use crate::trace::{Act, Answer, Kind, Spawn, Target};

/// A process that a message is certainly for, if it arrives before `until`.
pub(super) struct Addressee<'f> {
    pub(super) process: &'f Process,
    pub(super) until: Time,
}

pub(super) fn certain<'f>(facts: &'f Facts<'_>, op: &Op) -> Vec<Addressee<'f>> {
    let sent = op.span.from;
    let one = |pid: &Pid, until| facts.processes.get(pid).map(|process| Addressee { process, until });

    let mut all: Vec<_> = match (&op.act, &op.target) {
        (Act::Broadcast { group, .. }, _) => {
            let here = facts.node_of(op.by);
            let memberships =
                groups::memberships(facts).into_iter().filter(|it| it.group == *group && it.count > 0);
            let known = memberships.filter(|it| {
                let informed = facts.informed(here, facts.node_of(it.pid), it.span);
                informed.iter().any(|span| span.covers(op.span))
            });
            known.filter_map(|it| one(&it.pid, it.span.until)).collect()
        }
        (_, Some(Target::Pid(pid))) => Vec::from_iter(one(pid, NEVER)),
        (_, Some(Target::Alias { alias, owner })) => {
            let is_contested =
                is_for_one_message(facts, *alias) && sent_to(facts, *alias).any(|other| other.id != op.id);
            Vec::from_iter(one(owner, removal(facts, *alias)).filter(|_| !is_contested))
        }
        (_, Some(Target::Name { name, .. })) => {
            let named = facts
                .processes
                .values()
                .filter(|it| it.role == *name && matches!(it.kind, Kind::Player | Kind::Server));
            named.map(|process| Addressee { process, until: NEVER }).collect()
        }
        (_, Some(Target::Global { name, owner: Some(owner) })) => {
            let claims = claims::all(facts);
            let held = claims.iter().find(|it| {
                it.name == name && it.pid == *owner && it.held.from < sent && sent < it.held.until
            });
            Vec::from_iter(
                held.and_then(|claim| one(owner, facts.node_of(*owner).just_before(claim.held.until))),
            )
        }
        _ => Vec::new(),
    };
    all.retain(|it| it.process.life.from < sent);
    all
}

/// Whether the message of an operation may have been for a process.
pub(super) fn is_possible(facts: &Facts<'_>, op: &Op, process: &Process) -> bool {
    match (&op.act, &op.target) {
        (Act::Broadcast { group, .. }, _) => groups::memberships(facts).iter().any(|it| {
            it.group == *group && it.pid == process.pid && it.count > 0 && it.span.until > op.span.from
        }),
        (_, Some(Target::Pid(pid) | Target::Alias { owner: pid, .. })) => *pid == process.pid,
        (_, Some(Target::Name { name, .. })) => process.role == *name,
        (_, Some(Target::Global { name, .. })) => {
            let asks = |it: &Op| matches!(&it.act, Act::Claim { name: its, .. } | Act::Confirm { name: its, .. } if its == name);
            let is_named_child =
                |spawn: &Op| matches!(&spawn.act, Act::Spawn(Spawn { name: Some(its), .. }) if its == name);
            match &process.kind {
                Kind::Unique { name: its, .. } => its == name,
                Kind::Spawned(spawn) => facts.op(*spawn).is_some_and(is_named_child),
                _ => facts.ops_by(process.pid).any(asks),
            }
        }
        _ => false,
    }
}

/// When an alias was removed by its process.
pub(super) fn removal(facts: &Facts<'_>, wanted: Pid) -> Time {
    let removes = |op: &&Op| {
        op.act == Act::Unalias && matches!(op.target, Some(Target::Alias { alias, .. }) if alias == wanted)
    };
    facts.ops.iter().find(removes).map_or(NEVER, |op| op.span.from)
}

pub(super) fn is_for_one_message(facts: &Facts<'_>, alias: Pid) -> bool {
    facts.ops.iter().any(|op| op.act == Act::Alias { once: true } && op.answer == Some(Answer::Alias(alias)))
}

pub(super) fn sent_to<'f>(facts: &'f Facts<'_>, wanted: Pid) -> impl Iterator<Item = &'f Op> {
    let is_sent = move |op: &&Op| {
        matches!(op.act, Act::Send { .. })
            && matches!(op.target, Some(Target::Alias { alias, .. }) if alias == wanted)
    };
    facts.ops.iter().filter(is_sent)
}
