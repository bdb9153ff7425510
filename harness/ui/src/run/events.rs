//! What has changed between two frames, in words.

use std::collections::{BTreeMap, BTreeSet};

use regatta_scenario::Scenario;
use regatta_scenario::document::live::{Belief, NodeState, RunState, Stage};

/// Events of one moment.
const EVENTS_MAX: usize = 6;

/// The most important first.
pub(super) fn between(scenario: &Scenario, before: &RunState, now: &RunState) -> Vec<String> {
    let mut events = Vec::new();
    for (at, (expectation, stage)) in scenario.expectations.iter().zip(&now.expectations).enumerate() {
        if *stage >= Stage::Passed && before.expectations.get(at) != Some(stage) {
            events.push(format!("expectation {} {}", expectation.id, stage.name()));
        }
    }
    events.extend(
        now.faults
            .iter()
            .filter(|fault| !before.faults.contains(fault))
            .map(|fault| format!("fault {fault} began")),
    );
    events.extend(
        before
            .faults
            .iter()
            .filter(|fault| !now.faults.contains(fault))
            .map(|fault| format!("fault {fault} ended")),
    );
    for (at, (step, stage)) in scenario.steps.iter().zip(&now.steps).enumerate() {
        if *stage >= Stage::Passed && before.steps.get(at) != Some(stage) {
            events.push(format!("step {}, {}, {}", at + 1, step.verb, stage.name()));
        }
    }
    let mut nodes: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (then, node) in before.nodes.iter().zip(&now.nodes).filter(|(then, node)| then != node) {
        for change in changes(then, node, &now.nodes) {
            nodes.entry(change).or_default().push(&node.name);
        }
    }
    events.extend(nodes.iter().map(|(change, nodes)| format!("{}: {change}", some_of(nodes))));
    events.truncate(EVENTS_MAX);
    events
}

fn changes(then: &NodeState, node: &NodeState, all: &[NodeState]) -> Vec<String> {
    if then.trouble != node.trouble {
        return vec![node.trouble.clone().unwrap_or_else(|| "running".to_owned())];
    }
    let mut peers: BTreeMap<Belief, Vec<&str>> = BTreeMap::new();
    for ((_, belief), peer) in
        then.beliefs.iter().zip(&node.beliefs).zip(all).filter(|((old, new), _)| old != new)
    {
        peers.entry(*belief).or_default().push(&peer.name);
    }
    let beliefs = peers.iter().map(|(belief, peers)| format!("{} {}", some_of(peers), belief.name()));
    let holder = |node: &NodeState, name| {
        node.names.iter().find(|(own, _)| own == name).map(|(_, holder)| holder.clone())
    };
    let names: BTreeSet<&String> = then.names.iter().chain(&node.names).map(|(name, _)| name).collect();
    let moved = names.into_iter().filter(|name| holder(then, *name) != holder(node, *name));
    beliefs
        .chain(moved.map(|name| {
            holder(node, name)
                .map_or_else(|| format!("{name} is gone"), |holder| format!("{name} is on {holder}"))
        }))
        .collect()
}

/// `n1, n2, n3, n4 and 7 more`
pub(crate) fn some_of(names: &[&str]) -> String {
    if names.len() <= 5 {
        names.join(", ")
    } else {
        format!("{} and {} more", names[..4].join(", "), names.len() - 4)
    }
}
