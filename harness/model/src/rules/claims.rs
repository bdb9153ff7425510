//! The registrations of global names, each with the time for which its own node listed it.

use regatta::{ExitReason, Pid};

use super::{confirmed, links};
use crate::facts::{Facts, NEVER, Op, Process, Span, Time};
use crate::trace::{Act, Answer, Entry, Kind, Owner, Spawn};

pub(super) struct Claim<'f> {
    pub(super) name: &'f str,
    pub(super) pid: Pid,
    pub(super) made_by: &'f Op,
    /// While its own node certainly listed it.
    pub(super) held: Span,
    /// While its own node may have had it.
    pub(super) possible: Span,
    /// The process that its node listed instead, if it was lost.
    pub(super) lost_to: Option<Pid>,
    /// When its node stopped listing it, although its process had not given it up, nor ended for another reason.
    pub(super) lost: Option<Time>,
}

impl Claim<'_> {
    /// Whether it is an ordinary registration, and not a confirmed one.
    pub(super) const fn is_plain(&self) -> bool {
        !matches!(self.made_by.act, Act::Confirm { .. })
    }
}

pub(super) fn all<'f>(facts: &'f Facts<'_>) -> Vec<Claim<'f>> {
    let claims = facts.ops.iter().filter_map(|op| match &op.act {
        Act::Claim { name, .. } | Act::Confirm { name, .. } if !op.was_refused() => {
            Some(claim(facts, op, name, facts.actor(op), op.span))
        }
        Act::Spawn(Spawn { name: Some(name), .. }) => {
            let child = facts.processes.values().find(|it| it.kind == Kind::Spawned(op.id))?;
            // A child competes for its name while it is held, and runs only once it has won.
            let won = facts.ops_by(child.pid).next().map(|first| first.span.from);
            let claim =
                claim(facts, op, name, child, Span::new(child.life.from, won.unwrap_or(child.life.until)));
            Some(if won.is_some() { claim } else { Claim { lost: None, lost_to: None, ..claim } })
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

    let ended = process.end.as_ref().map_or(NEVER, |(at, _)| *at).min(released);
    // The loss of one name ends all claims of a process that does not trap exits, so only a single claim is known to be the cause.
    let is_only = facts
        .ops_by(pid)
        .all(|op| op.id == made_by.id || !matches!(op.act, Act::Claim { .. } | Act::Confirm { .. }))
        && (made_by.by != pid || !matches!(process.kind, Kind::Spawned(_)));
    let has_died_of_it = is_only && death_by_loss(facts, process).is_some();
    let lost = Some(unlisted).filter(|_| {
        here.just_after(unlisted) < if has_died_of_it { released.min(here.life.until) } else { given_up }
    });
    Claim {
        name,
        pid,
        made_by,
        held: Span::new(making.until, held_until.min(given_up)),
        possible: Span::new(making.from, ended.min(unlisted)),
        lost_to: successor.filter(|_| lost.is_some()),
        lost,
    }
}

/// When a process has ended because it has lost a name of its own.
fn death_by_loss(facts: &Facts<'_>, process: &Process) -> Option<Time> {
    let (at, _) = process.end.as_ref().filter(|(_, reason)| reason.is_name_lost())?;
    // A link passes the reason on.
    let is_loser =
        |pid| facts.processes.get(&pid).is_some_and(|it| it.ended_with(&ExitReason::name_lost(), *at));
    links::halves_of(facts, process).iter().all(|half| !is_loser(half.other)).then_some(*at)
}

/// How many names a process may have lost by `time`, to a rival or with a lease.
pub(super) fn losses_max(facts: &Facts<'_>, process: &Process, time: Time) -> usize {
    let claims = all(facts);
    let here = facts.node_of(process.pid);
    let may_be_lost = |mine: &&Claim<'_>| {
        let is_rival = |other: &Claim<'_>| {
            other.name == mine.name && other.pid != mine.pid && other.possible.from < time
        };
        claims.iter().any(is_rival)
            || !mine.is_plain() && confirmed::may_lose_lease(facts, here, mine.possible.until.min(time))
    };
    claims.iter().filter(|it| it.pid == process.pid && it.possible.from < time).filter(may_be_lost).count()
}

/// When a process without ordinary registrations has learnt of the loss of a name, which is then that of a lease.
pub(super) fn lease_losses(facts: &Facts<'_>, process: &Process) -> Vec<Time> {
    let node = facts.node_of(process.pid).pid();
    let is_loss = |entry: &Entry| matches!(entry, Entry::Exit { from, reason } if *from == node && reason.is_name_lost());
    let trapped = process.got.iter().filter(|(_, entry)| is_loss(entry)).map(|(at, _)| *at);
    let told = Vec::from_iter(trapped.chain(death_by_loss(facts, process)));
    let has_plain = || all(facts).iter().any(|claim| claim.pid == process.pid && claim.is_plain());
    if told.is_empty() || has_plain() { Vec::new() } else { told }
}

/// The fencing token that an operation was given.
pub(super) const fn token_of(op: &Op) -> Option<u64> {
    match op.answer {
        Some(Answer::Token(token)) => Some(token),
        _ => None,
    }
}
