//! Local and global names.

use std::collections::BTreeMap;

use regatta::Pid;
use regatta_scenario::model::NodeFault;

use super::claims::{self, Claim};
use super::{Rule, Verdict, ends};
use crate::facts::{Facts, MS, NEVER, Node, SECOND, Span, Time, shown};
use crate::trace::{Act, Change, Failure, Kind};

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    check_local(facts, verdict);

    let claims = claims::all(facts);
    for node in &facts.nodes {
        check_listed(facts, &claims, node, verdict);
        check_twins(facts, node, verdict);
        claims.iter().for_each(|claim| check_known(facts, claim, node, verdict));
    }
    for claim in claims.iter().filter(|claim| claim.is_plain()) {
        check_conflicts(facts, &claims, claim, verdict);
        check_loss(facts, &claims, claim, verdict);
        check_loser(facts, claim, verdict);
    }
    check_refusals(facts, &claims, verdict);
}

fn check_local(facts: &Facts<'_>, verdict: &mut Verdict) {
    let mut owners = BTreeMap::new();
    for op in &facts.ops {
        let (Act::Register { name } | Act::Unregister { name }) = &op.act else { continue };
        let key = (op.by.incarnation(), name);
        let now = op.span.from;

        let owner = owners.get(&key).map(|pid| &facts.processes[pid]);
        let is_right = match (&op.act, op.has_succeeded()) {
            (Act::Register { .. }, true) => owner.is_none_or(|owner| owner.life.until <= now),
            (Act::Register { .. }, false) => {
                owner.is_some_and(|owner| owner.end.as_ref().is_none_or(|(at, _)| *at > now))
            }
            (_, has_removed) => has_removed == owner.is_some_and(|owner| owner.pid == op.by),
        };
        if !is_right && now < facts.actor(op).life.until {
            verdict.broken(Rule::LocalName, format!("{}, for `{name}`", facts.describe_result(op)));
        }

        if op.has_succeeded() && matches!(op.act, Act::Register { .. }) {
            owners.insert(key, op.by);
        } else if op.has_succeeded() {
            owners.remove(&key);
        }
    }
}

fn check_twins(facts: &Facts<'_>, node: &Node<'_>, verdict: &mut Verdict) {
    // A process has the local name while it asks for a confirmed one.
    let is_plain = |name: &&String| {
        facts.ops.iter().any(|op| matches!(&op.act, Act::Claim { name: its, .. } if its == *name))
    };
    // The witness may look only twice a second.
    let mut lasting =
        node.misnamed.during(node.life).filter(|(span, _)| node.after(span.from, SECOND) < span.until);
    if let Some((span, name)) = lasting.find_map(|(span, names)| Some((span, names.iter().find(is_plain)?))) {
        verdict.broken(
            Rule::Twin,
            format!("at {}, the two owners of `{name}` on {node} differed", shown(span.from)),
        );
    }
}

/// What a node lists was registered, is not known to be withdrawn, and is not on a node that is gone.
fn check_listed<'a>(facts: &Facts<'a>, claims: &[Claim<'_>], node: &Node<'a>, verdict: &mut Verdict) {
    for (span, names) in node.names.during(node.life) {
        for (name, owner) in names {
            let (Some(process), Some(source)) =
                (facts.processes.get(&owner.pid), facts.node(owner.pid.incarnation()))
            else {
                continue;
            };
            let withdrawn = if let Kind::Unique { .. } = process.kind {
                process.end.as_ref().map_or(NEVER, |(at, _)| *at)
            } else {
                let mut its = claims
                    .iter()
                    .filter(|it| it.name == name && it.pid == owner.pid && it.possible.from <= span.until);
                its.next_back().map_or(0, |claim| claim.possible.until)
            };

            let informed = facts.informed(node, source, Span::new(withdrawn, NEVER));
            let verdicts = node.verdicts(source.id);
            let gone =
                verdicts.during(span).filter(|(_, change)| matches!(change, Change::Down | Change::Left));
            let mut stale = informed.into_iter().map(|it| it.within(span)).chain(gone.map(|(span, _)| span));
            if let Some(stale) = stale.find(|it| node.lasts(*it)) {
                verdict.broken(
                    Rule::NameHasOwner,
                    format!("at {}, {node} listed `{name}` for {process}", shown(stale.from)),
                );
            }
            if let Some((witness, at)) = unheeded_witness(facts, node, source, withdrawn, span) {
                verdict.broken(
                    Rule::NameIsGivenUp,
                    format!(
                        "at {}, {node} listed `{name}` for {process}, although {witness} knew better",
                        shown(at)
                    ),
                );
            }
        }
    }
}

/// A third node that must have told `node` of a withdrawal by the unreachable `source` within `listed`, and by when.
fn unheeded_witness<'f, 'a>(
    facts: &'f Facts<'a>,
    node: &Node<'a>,
    source: &Node<'a>,
    withdrawn: Time,
    listed: Span,
) -> Option<(&'f Node<'a>, Time)> {
    /// Each heartbeat asks one witness.
    const ALL_ASKED: Time = 3 * SECOND;

    let verdicts = node.verdicts(source.id);
    let cuts = verdicts.during(listed).filter(|(_, change)| **change == Change::Unreachable);
    for (cut, _) in cuts {
        for witness in facts.nodes.iter().filter(|it| it.id != node.id && it.id != source.id && it.is_full())
        {
            let known = facts.informed(witness, source, Span::new(withdrawn, NEVER));
            for told in known.into_iter().flat_map(|span| facts.informed(node, witness, span.within(cut))) {
                let answered = facts.answer(node, witness, node.after(told.from, ALL_ASKED));
                if node.lasts(Span::new(answered, told.until)) {
                    return Some((witness, answered));
                }
            }
        }
    }
    None
}

fn check_known(facts: &Facts<'_>, claim: &Claim<'_>, node: &Node<'_>, verdict: &mut Verdict) {
    let informed = facts.remembered(node, facts.node_of(claim.pid), claim.held);
    let mut known = informed.into_iter().flat_map(|span| node.names.during(span));
    if let Some((span, _)) = known.find(|(span, names)| !names.contains_key(claim.name) && node.lasts(*span))
    {
        let made = facts.describe(claim.made_by);
        verdict.broken(
            Rule::NameIsKnown,
            format!("after {made}, {node} had no owner of `{}` at {}", claim.name, shown(span.from)),
        );
    }
}

fn check_conflicts(facts: &Facts<'_>, claims: &[Claim<'_>], claim: &Claim<'_>, verdict: &mut Verdict) {
    let here = facts.node_of(claim.pid);
    let rivals = || claims.iter().filter(|it| it.name == claim.name && it.pid != claim.pid);

    for rival in rivals() {
        let there = facts.node_of(rival.pid);
        let both = claim.held.within(rival.held);
        let settled =
            facts.informed(here, there, both).into_iter().flat_map(|span| facts.informed(there, here, span));
        if let Some(span) = settled.into_iter().find(|span| here.lasts(*span) && there.lasts(*span)) {
            let [one, other] = [claim, rival].map(|it| facts.describe(it.made_by));
            verdict.broken(
                Rule::OneOwner,
                format!("{one} and {other} both had `{}` at {}", claim.name, shown(span.from)),
            );
        }
    }

    let Some(winner) = claim.lost_to else { return };
    // The node may not have heard of the winner's latest registration. Or it has lost to one whose end came so soon after it
    // that only the next owner was seen.
    let came_along = |it: &Claim<'_>| {
        facts.arrival(facts.node_of(it.pid), here, it.possible.until.min(facts.end)) >= claim.held.until
    };
    let mut winning = rivals()
        .filter(|it| (it.pid == winner || came_along(it)) && it.possible.from < claim.possible.until)
        .peekable();
    let first = winning.peek().map(|it| facts.describe(it.made_by));
    if winning.all(|it| it.is_plain() && is_earlier(facts, claims, claim, it)) {
        let winner = first.unwrap_or_else(|| facts.name(winner));
        verdict.broken(
            Rule::EarliestWins,
            format!("{} lost `{}` to {winner}", facts.describe(claim.made_by), claim.name),
        );
    }
}

/// A name is lost only to a rival, and of two rivals, one keeps it.
fn check_loss(facts: &Facts<'_>, claims: &[Claim<'_>], claim: &Claim<'_>, verdict: &mut Verdict) {
    let Some(lost) = claim.lost else { return };
    let others = claims.iter().filter(|it| it.name == claim.name && it.made_by.id != claim.made_by.id);
    let rivals: Vec<_> = others.collect();
    let mut broken = |rule, why: String| {
        let made = facts.describe(claim.made_by);
        verdict.broken(rule, format!("{made} lost `{}` at {}, {why}", claim.name, shown(lost)));
    };

    if rivals.iter().all(|rival| rival.possible.from > lost) {
        return broken(Rule::NameStays, "without a rival".to_owned());
    }
    if let [rival] = rivals[..]
        && rival.lost.is_some()
    {
        broken(Rule::NameStays, format!("and so did {}", facts.describe(rival.made_by)));
    }
}

/// A loser ends, or has trapped the signal. A server first handles its requests, however slow they are.
fn check_loser(facts: &Facts<'_>, claim: &Claim<'_>, verdict: &mut Verdict) {
    let process = &facts.processes[&claim.pid];
    let Some(lost) = claim.lost.filter(|_| process.kind != Kind::Server) else { return };
    let here = facts.node_of(claim.pid);

    let span = Span::new(claim.possible.from, here.just_after(lost));
    if let Some(missing) = ends::missing_effect(facts, process, here.pid(), false, span) {
        verdict.broken(
            Rule::LoserIsTold,
            format!("after {} was lost, {missing}", facts.describe(claim.made_by)),
        );
    }
}

/// Whether one registration is certainly earlier than another by the hybrid logical clock: by the wall clock if all clocks
/// are right, and otherwise if the node of the other had heard of it.
fn is_earlier(facts: &Facts<'_>, claims: &[Claim<'_>], one: &Claim<'_>, other: &Claim<'_>) -> bool {
    let made = other.possible.from;
    if !facts.has_struck(|fault| matches!(fault, NodeFault::Clock { .. }), None, made.max(one.possible.from))
    {
        return one.held.from + 2 * MS < made;
    }

    // A listed name may be an earlier registration by the same process, until this one has certainly arrived.
    let there = facts.node_of(other.pid);
    let is_its_first =
        !claims.iter().any(|it| it.name == one.name && it.pid == one.pid && it.held.from < one.held.from);
    let mut listed = there.names.during(Span::new(0, made));
    is_its_first && listed.any(|(_, names)| names.get(one.name).is_some_and(|owner| owner.pid == one.pid))
        || facts.informed(there, facts.node_of(one.pid), one.held).iter().any(|span| span.from < made)
}

/// `register_global` fails exactly if its node knows of a process with the name.
fn check_refusals(facts: &Facts<'_>, claims: &[Claim<'_>], verdict: &mut Verdict) {
    for op in &facts.ops {
        let Act::Claim { name, .. } = &op.act else { continue };
        let here = facts.node_of(op.by);
        let around = here.around(op.span);
        let owners: Vec<Option<Pid>> =
            here.names.during(around).map(|(_, names)| names.get(name).map(|it| it.pid)).collect();

        let is_contested = facts.ops.iter().any(|other| {
            other.id != op.id
                && other.span.overlaps(around)
                && other.by.incarnation() == here.id
                && other.act != op.act
        });
        // The name of a spawn is taken, and has no owner yet, until the node has heard how the child's contest has ended.
        let is_competed_for = claims.iter().any(|it| {
            let decided = facts.arrival(facts.node_of(it.pid), here, it.held.from.min(facts.end));
            matches!(it.made_by.act, Act::Spawn(_))
                && it.name == name
                && Span::new(it.possible.from, decided).overlaps(around)
        });
        let is_wrong = match op.failure() {
            Some(Failure::Taken) => owners.iter().all(Option::is_none) && !is_competed_for,
            None => {
                owners.iter().all(|owner| owner.is_some_and(|owner| owner != op.by) && *owner == owners[0])
            }
            Some(_) => true,
        };
        if is_wrong && !is_contested && around.until < facts.actor(op).life.until {
            verdict.broken(
                Rule::NameIsKnown,
                format!("{}, while its node listed {owners:?}", facts.describe_result(op)),
            );
        }
    }
}
