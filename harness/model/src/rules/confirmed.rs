//! Confirmed names and unique processes: never two holders, and one whenever a majority allows it.

use regatta_scenario::model::NodeFault;

use super::claims::{self, Claim};
use super::{Rule, Verdict};
use crate::facts::{Facts, MS, NEVER, Node, Op, Process, SECOND, Span, Time, shown};
use crate::trace::{Act, Kind};

/// A lease, and the sixteenth by which a voter counts longer.
pub(super) const LEASE: Time = 3_188 * MS;
/// The loss of a node is detected within 4 s, and a take-over follows within two leases.
const TAKE_OVER: Time = 10 * SECOND;

struct Holder<'f> {
    name: &'f str,
    process: &'f Process,
    token: u64,
    held: Span,
}

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    // Without this setting, nodes that have not met are each a majority.
    if facts.run.scenario.nodes.iter().any(|node| node.expect_nodes.unwrap_or(0) < voters(facts)) {
        return;
    }

    let holders = holders(facts);
    for (at, first) in holders.iter().enumerate() {
        for second in holders[at + 1..].iter().filter(|it| it.name == first.name) {
            check_pair(facts, first, second, verdict);
        }
    }
    for op in &facts.ops {
        match &op.act {
            Act::Stand { name } => check_take_over(facts, &holders, op, name, verdict),
            Act::Confirm { name, .. } => check_confirmation(facts, op, name, verdict),
            _ => {}
        }
    }
}

/// In the order in which they got their names.
fn holders<'f>(facts: &'f Facts<'_>) -> Vec<Holder<'f>> {
    let confirmed = claims::all(facts).into_iter().filter_map(|claim| {
        let token = claims::token_of(claim.made_by)?;
        Some(Holder { name: claim.name, process: &facts.processes[&claim.pid], token, held: claim.held })
    });
    let unique = facts.processes.values().filter_map(|process| match &process.kind {
        Kind::Unique { name, token } => Some(Holder { name, process, token: *token, held: process.life }),
        _ => None,
    });

    let mut holders: Vec<_> = confirmed.chain(unique).collect();
    holders.sort_by_key(|holder| holder.held.from);
    holders
}

fn check_pair(facts: &Facts<'_>, first: &Holder<'_>, second: &Holder<'_>, verdict: &mut Verdict) {
    let nodes = [first, second].map(|it| facts.node_of(it.process.pid));
    // A paused process may still believe that it has the name, and may learn late that it got it.
    let both = first.held.within(second.held);
    if nodes.iter().all(|node| node.lasts(both))
        && nodes[0].lasts(Span::new(nodes[1].just_after(both.from), both.until))
    {
        let Holder { name, process, .. } = first;
        let span = format!("from {} to {}", shown(both.from), shown(both.until));
        verdict.broken(
            Rule::OneHolder,
            format!(
                "{process} on {} and {} on {} both had `{name}` {span}",
                nodes[0], second.process, nodes[1]
            ),
        );
    }

    let has_struck = |is_kind: fn(&NodeFault) -> bool| facts.has_struck(is_kind, None, second.held.from);
    let has_restarts = facts.nodes.iter().any(|node| node.killed.is_some_and(|at| at < second.held.from))
        || has_struck(|fault| *fault == NodeFault::Crash);
    let may_forget = has_restarts && has_struck(|fault| matches!(fault, NodeFault::Clock { .. }));
    let was_told_late = nodes[1].was_paused(Span::before(second.held.from, 2 * MS));
    if second.token <= first.token && !may_forget && !was_told_late {
        let [first, second] =
            [first, second].map(|it| format!("{} got {} at {}", it.process, it.token, shown(it.held.from)));
        verdict.broken(Rule::TokensGrow, format!("{first}, and {second}"));
    }
}

fn check_take_over(facts: &Facts<'_>, holders: &[Holder<'_>], stand: &Op, name: &str, verdict: &mut Verdict) {
    let here = facts.node_of(stand.by);
    let ends = (stand.span.until + TAKE_OVER..here.life.until).step_by(SECOND as usize);

    for span in ends.map(|until| Span::before(until, TAKE_OVER)) {
        let last = Span::before(span.until, 2 * LEASE);
        let runs = |holder: &Holder<'_>| {
            holder.name == name && facts.node_of(holder.process.pid).lasts(holder.held.within(last))
        };
        if facts.is_stable(span)
            && has_majority(facts, here, span, |voter| facts.is_calm(here, voter, span))
            && !holders.iter().any(runs)
        {
            let span = format!("from {} to {}", shown(last.from), shown(last.until));
            return verdict.broken(
                Rule::AlwaysOne,
                format!("{here} reached a majority, and no node ran `{name}` {span}"),
            );
        }
    }
}

fn check_confirmation(facts: &Facts<'_>, op: &Op, name: &str, verdict: &mut Verdict) {
    let here = facts.node_of(op.by);
    let claims = claims::all(facts);
    let rivals = facts.ops.iter().filter(|other| {
        other.id != op.id
            && other.span.from < op.span.until
            && matches!(&other.act, Act::Confirm { name: its, .. } if its == name)
    });
    let free_from = rivals.map(|rival| free_after(facts, &claims, rival)).max().unwrap_or(0);

    let asked = Span::new(op.span.from.saturating_sub(SECOND), op.span.until);
    let deadline = op.span.from + op.act.timeout_ms().unwrap_or(0).min(NEVER / MS) * MS;
    let mut answers = facts
        .nodes
        .iter()
        .filter(|voter| facts.is_steady(here, voter, asked) && facts.is_calm(here, voter, asked));
    let had_time = answers.all(|voter| facts.answer(here, voter, op.span.from) < deadline);
    if op.was_refused()
        && op.span.until < facts.actor(op).life.until
        && free_from < op.span.from
        && had_time
        && has_majority(facts, here, asked, |voter| facts.is_clean(here, voter, asked))
    {
        verdict.broken(Rule::MajorityGrants, facts.describe_result(op));
    }

    let Some(claim) = claims.iter().find(|it| it.made_by.id == op.id && op.has_succeeded()) else { return };
    let lost = claim.held.until;
    let noticed = Span::new(lost, here.just_after(here.just_after(lost)));
    let is_released =
        facts.ops_by(op.by).any(|it| matches!(it.act, Act::Release { .. }) && noticed.covers(it.span));
    if noticed.until < facts.actor(op).life.until && !is_released && !may_lose_lease(facts, here, lost) {
        verdict.broken(
            Rule::MajorityGrants,
            format!("after {}, it lost `{name}` at {}", facts.describe(op), shown(lost)),
        );
    }
}

/// By when no node has a vote or a claim left from a request.
fn free_after(facts: &Facts<'_>, claims: &[Claim<'_>], request: &Op) -> Time {
    let here = facts.node_of(request.by);
    let ended = facts.actor(request).end.as_ref().map_or(NEVER, |(at, _)| *at);
    let given_up = match claims.iter().find(|claim| claim.made_by.id == request.id) {
        Some(claim) => claim.possible.until,
        None => request.span.until.min(ended),
    };
    let given_up = here.just_after(given_up.min(here.killed.unwrap_or(NEVER)));

    let heard =
        facts.nodes.iter().filter(|other| other.life.until > given_up && other.life.from < given_up).map(
            |other| {
                let arrival = facts.answer(here, other, given_up);
                let is_told = facts.is_steady(here, other, Span::new(request.span.from, arrival));
                if is_told { arrival } else { facts.calm_for(here, other, given_up, 2 * LEASE) }
            },
        );
    heard.max().unwrap_or(NEVER).max(given_up)
}

/// Whether a node may have failed to renew a lease at `time`.
pub(super) fn may_lose_lease(facts: &Facts<'_>, node: &Node<'_>, time: Time) -> bool {
    let lately = Span::before(time, LEASE + SECOND);
    !has_majority(facts, node, lately, |voter| facts.keep_in_touch(node, voter, lately))
}

/// Whether a node had undisturbed connections to a majority throughout a span, all of which voted.
fn has_majority(
    facts: &Facts<'_>,
    node: &Node<'_>,
    span: Span,
    is_undisturbed: impl Fn(&Node<'_>) -> bool,
) -> bool {
    let votes = facts.nodes.iter().filter(|voter| {
        voter.is_full()
            && voter.after(voter.life.from, LEASE) < span.from
            && facts.is_steady(node, voter, span)
            && is_undisturbed(voter)
    });
    node.is_full() && votes.count() as u64 > node.file.expect_nodes.unwrap_or(0).max(voters(facts)) / 2
}

fn voters(facts: &Facts<'_>) -> u64 {
    facts.run.scenario.nodes.iter().filter(|node| node.connect_all && !node.hidden).count() as u64
}
