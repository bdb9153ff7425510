//! Process groups.

use std::collections::BTreeMap;

use regatta::Pid;

use super::{Rule, Verdict};
use crate::facts::{Facts, NEVER, Node, Span, shown};
use crate::trace::{Act, Change, Group};

/// A time in which a process was a member of a group equally often, perhaps not at all.
pub(super) struct Membership {
    pub(super) group: Group,
    pub(super) pid: Pid,
    pub(super) count: usize,
    pub(super) span: Span,
}

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    let memberships = memberships(facts);
    for op in facts.ops.iter().filter(|op| op.span.until < facts.actor(op).life.until) {
        let is_member = |group| {
            let before = Span::at(op.span.from.saturating_sub(1));
            memberships
                .iter()
                .any(|it| it.group == group && it.pid == op.by && it.count > 0 && it.span.covers(before))
        };
        let must_succeed = match op.act {
            Act::Join { .. } => true,
            Act::Part { group } => is_member(group),
            _ => continue,
        };
        if op.has_succeeded() != must_succeed {
            verdict.broken(Rule::Members, facts.describe_result(op));
        }
    }

    for node in &facts.nodes {
        memberships.iter().for_each(|membership| check_listed(facts, node, membership, verdict));

        let mut sights = node.groups.during(node.life);
        if let Some((span, groups)) =
            sights.find(|(span, groups)| groups.listed != groups.told && node.lasts(*span))
        {
            let details = format!(
                "at {}, {node} listed {:?}, and had told {:?}",
                shown(span.from),
                groups.listed,
                groups.told
            );
            verdict.broken(Rule::GroupMonitor, details);
        }
    }
}

fn check_listed(facts: &Facts<'_>, node: &Node<'_>, membership: &Membership, verdict: &mut Verdict) {
    let Membership { group, pid, .. } = *membership;
    let source = facts.node_of(pid);
    let informed =
        facts.remembered(node, source, membership.span).into_iter().map(|span| (span, membership.count));
    let verdicts = node.verdicts(source.id);
    let gone =
        verdicts.during(membership.span).filter(|(_, change)| matches!(change, Change::Down | Change::Left));

    for (span, expected) in informed.chain(gone.map(|(span, _)| (span, 0))) {
        for (span, groups) in node.groups.during(span).filter(|(span, _)| node.lasts(*span)) {
            let listed = groups.listed.iter().filter(|member| **member == (group, pid)).count();
            if listed != expected {
                let member = format!("{} {listed} times in `{}`", facts.name(pid), group.name());
                return verdict.broken(
                    Rule::Members,
                    format!("at {}, {node} listed {member}, not {expected}", shown(span.from)),
                );
            }
        }
    }
}

pub(super) fn memberships(facts: &Facts<'_>) -> Vec<Membership> {
    let mut past = Vec::new();
    let mut current: BTreeMap<(Group, Pid), Membership> = BTreeMap::new();

    for op in facts.ops.iter().filter(|op| op.has_succeeded()) {
        let (Act::Join { group } | Act::Part { group }) = op.act else { continue };
        let before = current.remove(&(group, op.by));
        let count = before.as_ref().map_or(0, |it| it.count);
        past.extend(before.map(|it| Membership { span: Span::new(it.span.from, op.span.from), ..it }));

        let count = if matches!(op.act, Act::Join { .. }) { count + 1 } else { count.saturating_sub(1) };
        current.insert(
            (group, op.by),
            Membership { group, pid: op.by, count, span: Span::new(op.span.from, NEVER) },
        );
    }

    for last in current.into_values() {
        let Some((ended, _)) = facts.processes[&last.pid].end else {
            past.push(last);
            continue;
        };
        past.push(Membership { count: 0, span: Span::new(ended, NEVER), ..last });
        past.push(Membership { span: Span::new(last.span.from, ended), ..last });
    }
    past
}
