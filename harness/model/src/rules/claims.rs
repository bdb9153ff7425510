//! The registrations of global names, each with the time for which its own node listed it.

use regatta::Pid;

use crate::facts::{Facts, NEVER, Op, Process, Span, Time};
use crate::trace::{Act, Answer, Conflict, Kind, Owner, Spawn};

pub(super) struct Claim<'f> {
    pub(super) name: &'f str,
    pub(super) pid: Pid,
    pub(super) made_by: &'f Op,
    /// While its own node certainly listed it.
    pub(super) held: Span,
    /// While its own node may have had it.
    pub(super) possible: Span,
    /// When its process gave it up, or ended.
    pub(super) wanted_until: Time,
    /// The process that its node listed instead, while its own process lived on.
    pub(super) lost_to: Option<Pid>,
    /// When its node stopped listing it, although its process lived on and had not given it up.
    pub(super) lost: Option<Time>,
}

impl Claim<'_> {
    pub(super) const fn conflict(&self) -> Option<Conflict> {
        match self.made_by.act {
            Act::Claim { conflict, .. } => Some(conflict),
            Act::Spawn(_) => Some(Conflict::NotifyLoser),
            _ => None,
        }
    }
}

pub(super) fn all<'f>(facts: &'f Facts<'_>) -> Vec<Claim<'f>> {
    let claims = facts.ops.iter().filter_map(|op| match &op.act {
        Act::Claim { name, .. } | Act::Confirm { name, .. } if !op.was_refused() => {
            Some(claim(facts, op, name, facts.actor(op), op.span))
        }
        Act::Spawn(Spawn { name: Some(name), .. }) if !op.was_refused() => {
            let child = facts.processes.values().find(|it| it.kind == Kind::Spawned(op.id))?;
            Some(claim(facts, op, name, child, Span::at(child.life.from)))
        }
        _ => None,
    });
    claims.collect()
}

fn claim<'f>(
    facts: &'f Facts<'_>,
    made_by: &'f Op,
    name: &'f str,
    process: &Process,
    making: Span,
) -> Claim<'f> {
    let pid = process.pid;
    let here = facts.node_of(pid);
    let releases =
        |op: &&Op| op.span.from > making.from && matches!(&op.act, Act::Release { name: its } if its == name);
    let released = facts.ops_by(pid).find(releases).map_or(NEVER, |op| op.span.from);
    let given_up = released.min(process.life.until);

    let listed = here.names.during(Span::new(here.just_after(making.until), NEVER));
    let mut owners = listed.map(|(span, names)| (span.from, names.get(name)));
    // A process can lose a name and have it confirmed again within a moment. Only the token shows that.
    let token = token_of(made_by);
    let is_this = |owner: &Owner| owner.pid == pid && (token.is_none() || owner.token == token);
    let (unlisted, successor) =
        owners.find(|(_, owner)| !owner.is_some_and(is_this)).unwrap_or((NEVER, None));
    let successor = successor.map(|owner| owner.pid).filter(|other| *other != pid);
    // A loss within the first moment leaves no time in which it was certainly held.
    let held_until = if unlisted <= here.just_after(making.until) { making.until } else { unlisted };

    // A resolver may give the name back.
    let may_return = has_resolver(facts, name);
    let ended = process.end.as_ref().map_or(NEVER, |(at, _)| *at).min(released);
    let lost = Some(unlisted).filter(|_| here.just_after(unlisted) < given_up);
    Claim {
        name,
        pid,
        made_by,
        held: Span::new(making.until, held_until.min(given_up)),
        possible: Span::new(making.from, if may_return { ended } else { ended.min(unlisted) }),
        wanted_until: given_up,
        lost_to: successor.filter(|_| lost.is_some() && !may_return),
        lost,
    }
}

/// Whether a resolver may be called for a name, which takes two registrations with one.
pub(super) fn has_resolver(facts: &Facts<'_>, name: &str) -> bool {
    let resolves = |op: &&Op| {
        matches!(&op.act, Act::Claim { name: its, conflict: Conflict::KeepLater } if its == name)
            && !op.was_refused()
    };
    facts.ops.iter().filter(resolves).count() > 1
}

/// Whether a process may have lost a name by `time` that it had registered with `KillLoser`.
pub(super) fn may_be_killed(facts: &Facts<'_>, process: &Process, time: Time) -> bool {
    let claims = all(facts);
    let mine = claims.iter().filter(|it| it.pid == process.pid && it.conflict() == Some(Conflict::KillLoser));
    mine.into_iter().any(|mine| {
        claims
            .iter()
            .any(|other| other.name == mine.name && other.pid != mine.pid && other.possible.from < time)
    })
}

/// The fencing token that an operation was given.
pub(super) const fn token_of(op: &Op) -> Option<u64> {
    match op.answer {
        Some(Answer::Token(token)) => Some(token),
        _ => None,
    }
}
