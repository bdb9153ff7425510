//! What a node lists while news are on their way: it may lag behind and skip states, but never invents one or goes back.

use std::collections::BTreeMap;

use super::{Rule, Verdict, claims, groups};
use crate::facts::{Facts, Node, shown};

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    let claims = claims::all(facts);
    let memberships = groups::memberships(facts);
    for node in &facts.nodes {
        check_names(facts, &claims, node, verdict);
        check_members(facts, &memberships, node, verdict);
    }
}

fn check_names(facts: &Facts<'_>, claims: &[claims::Claim<'_>], node: &Node<'_>, verdict: &mut Verdict) {
    // For each name and source, the earliest time of the source that the listings so far allow.
    let mut seen = BTreeMap::new();
    for (span, names) in node.names.during(node.life) {
        for (name, owner) in names {
            let its = || claims.iter().filter(|it| it.name == name && it.pid == owner.pid);
            let Some(source) = its().next().map(|claim| facts.node_of(claim.pid)) else { continue };

            let seen = seen.entry((name, source.id)).or_insert(0);
            let Some(claim) = its().find(|it| source.just_after(it.possible.until) >= *seen) else {
                let listed = format!("{node} listed `{name}` for {}", facts.name(owner.pid));
                return verdict.broken(Rule::NewsInOrder, format!("at {}, {listed} again", shown(span.from)));
            };
            *seen = claim.possible.from.max(*seen);
        }
    }
}

fn check_members(
    facts: &Facts<'_>,
    memberships: &[groups::Membership],
    node: &Node<'_>,
    verdict: &mut Verdict,
) {
    let mut seen = BTreeMap::new();
    for (span, groups) in node.groups.during(node.life) {
        for joins in groups.listed.chunk_by(|one, other| one == other) {
            let (group, pid) = joins[0];
            let seen = seen.entry((group, pid)).or_insert(0);

            let states =
                memberships.iter().filter(|it| it.group == group && it.pid == pid && it.count == joins.len());
            let Some(since) =
                states.map(|it| it.span.from).filter(|from| (*seen..=span.from).contains(from)).min()
            else {
                let member = format!("{} {} times in `{}`", facts.name(pid), joins.len(), group.name());
                return verdict
                    .broken(Rule::NewsInOrder, format!("at {}, {node} listed {member}", shown(span.from)));
            };
            *seen = since;
        }
    }
}
