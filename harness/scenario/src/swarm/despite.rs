//! Which expectations must hold under added faults.
//!
//! The key `despite` decides. Without it, a checker, a command, an `always` and a `never` must hold under all faults, and so must
//! a condition on the end state that a cluster can [regain](is_regained). Any other expectation may be false only because of an added fault.

use super::{ANSWERS_AGAIN, CONVERGES, LAST_AWAIT, push};
use crate::draft::{Draft, Part, words};
use crate::model::{
    self, ANSWERED_DEFAULT, Action, Connect, Expectation, Fault, FaultFamily, FaultKind, NO_PANIC, NodeFault,
    Point, Process, Rule, Scenario, Tolerance,
};
use crate::tree::{Node, Table};

/// An expectation, and the faults under which it must hold.
#[derive(Debug, Clone)]
pub(super) struct Claim {
    pub(super) id: String,
    pub(super) despite: Vec<FaultFamily>,
    /// Whether the file does not ask for it, so that it can be left out if the file keeps it from holding.
    pub(super) is_assumed: bool,
    /// Whether its checker may be that of clients, which a run without this expectation would imply.
    pub(super) has_checker: bool,
}

/// Leaves in `draft` the expectations that must hold under some faults, and adds those of every file. Returns them in order.
pub(super) fn rewrite(scenario: &Scenario, draft: &mut Draft) -> Vec<Claim> {
    let own = scenario.expectations.iter().enumerate();
    let own = own.filter_map(|(index, expectation)| Some((index, claim(expectation, scenario)?)));
    let (kept, mut claims): (Vec<usize>, Vec<Claim>) = own.unzip();
    *draft = draft.keep(Part::Expect, &kept);
    // The condition that allows a loss is among those that are left out.
    if scenario.loads.iter().any(|load| scenario.bounds_loss_of(load)) {
        *draft = draft.tolerating(Tolerance::LostRequests);
    }

    let tree = draft.tree_mut();
    tree.tables_mut("expect").for_each(without_deadline);
    for (table, index) in tree.tables_mut("expect").zip(&kept) {
        without_share(table, &scenario.expectations[*index]);
    }
    free_from_expectations(scenario, tree);

    for (id, rule, value) in added(scenario) {
        if scenario.point(id).is_none() {
            let mut expectation = Table::default();
            expectation.set("id", Node::text(id));
            expectation.set(rule, Node::text(value));
            push(tree, "expect", expectation);
            let despite = vec![FaultFamily::All];
            claims.push(Claim { id: id.to_owned(), despite, is_assumed: true, has_checker: false });
        }
    }
    claims
}

fn claim(expectation: &Expectation, scenario: &Scenario) -> Option<Claim> {
    // Added faults may keep an expectation from being met, and then nothing can count from it.
    let is_reached = |point: &Option<String>| {
        point.iter().all(|id| matches!(scenario.point(id), Some(Point::Step(_) | Point::Load(_))))
    };
    let (can_count, counts) = match &expectation.rule {
        Rule::History(_) | Rule::Command { .. } => (true, true),
        Rule::Always(_) | Rule::Never(_) => {
            (is_reached(&expectation.since) && is_reached(&expectation.until), true)
        }
        Rule::Finally { after: after @ Some(_), .. } => (is_reached(after), false),
        Rule::Finally { condition, .. } => (true, is_regained(condition.source(), scenario)),
        Rule::Eventually { condition, .. } => {
            (expectation.until.is_none(), is_regained(condition.source(), scenario))
        }
        Rule::Sometimes(_) => (false, false),
    };

    // Every run looks for panics, and only this expectation says which are intended.
    let listed = expectation.despite.clone().filter(|_| expectation.checker() != Some(NO_PANIC));
    let is_assumed = listed.is_none() && expectation.rule.condition().is_some();
    let despite = listed.or_else(|| counts.then(|| vec![FaultFamily::All]))?;
    let has_checker = expectation.checker().is_some();
    can_count.then(|| Claim { id: expectation.id.clone(), despite, is_assumed, has_checker })
}

/// Added faults may keep any share of the operations from being answered. But a file that demands less than every run does
/// still has to say so.
fn without_share(table: &mut Table, expectation: &Expectation) {
    match expectation.answered {
        Some(share) if share < ANSWERED_DEFAULT => table.set("answered", Node::text("0%")),
        _ => table.remove(&["answered"]),
    }
}

/// The expectations that every file gets: id, rule and value.
fn added(scenario: &Scenario) -> Vec<(&'static str, &'static str, String)> {
    let mut added = Vec::new();
    if is_mesh(scenario) {
        // Only a suite's own behaviours can be clients. A crash undoes what a step did to a process.
        let is_own = |process: &Process| crate::behaviours().all(|known| known != process.behaviour);
        // What a command has done is on the disk, or the service has to restore it.
        let is_undone = |action: &Action| action.changes_processes() && !matches!(action, Action::Run(_));
        if scenario.processes.iter().any(is_own) && !scenario.steps.iter().any(|step| is_undone(&step.action))
        {
            added.push((ANSWERS_AGAIN, "history", "answers-again".to_owned()));
        }
        added.extend(converges(&scenario.nodes).map(|condition| (CONVERGES, "finally", condition)));
    }

    let is_of_end = |it: &Expectation| matches!(it.rule, Rule::Finally { .. } | Rule::Eventually { .. });
    let last_await = scenario.steps.iter().rev().find_map(|step| match &step.action {
        Action::Await { condition, .. } => Some(condition.source()),
        _ => None,
    });
    if let Some(condition) = last_await
        && !scenario.expectations.iter().any(is_of_end)
        && is_regained(condition, scenario)
    {
        added.push((LAST_AWAIT, "finally", condition.to_owned()));
    }
    added
}

/// The condition that the running nodes of the cluster are each other's members, and know the same names.
pub(super) fn converges(nodes: &[model::Node]) -> Option<String> {
    let apart = nodes.iter().filter(|node| !node.cluster);
    let apart: Vec<String> = apart.map(|node| format!("'{}'", node.name)).collect();
    let members = match apart.len() {
        0 => "nodes".to_owned(),
        count if count == nodes.len() => return None,
        _ => format!("nodes.filter(k, !(k.name in [{}]))", apart.join(", ")),
    };
    Some(format!(
        "{members}.filter(n, n.running).all(n, {members}.all(m, \
         m.running ? m.name in n.members && m.names_digest == n.names_digest : !(m.name in n.members)))"
    ))
}

/// Whether a condition is about a state that the cluster returns to by itself, whatever has happened before.
fn is_regained(condition: &str, scenario: &Scenario) -> bool {
    let reads = |any: &[&str]| words(condition).any(|word| any.contains(&word));
    if !is_mesh(scenario) || reads(OF_THE_PAST) {
        return false;
    }

    // A crash undoes what a step did to a process, and faults decide on which node a name ends up.
    let names_a_node = scenario.nodes.iter().any(|node| {
        ["'", "\""].iter().any(|quote| condition.contains(&format!("{quote}{}{quote}", node.name)))
    });
    let changes_processes = scenario.steps.iter().any(|step| step.action.changes_processes());
    !reads(OF_PROCESSES) || !(names_a_node || changes_processes)
}

/// Whether all nodes that run find each other by themselves.
fn is_mesh(scenario: &Scenario) -> bool {
    let by_steps = |action: &Action| matches!(action, Action::Connect(_) | Action::Revoke(_));
    // Nodes that have moved during a partition have no address of each other, and a hostile one may do anything.
    let does_harm =
        |fault: &Fault| matches!(fault.kind, FaultKind::Nodes(NodeFault::Rebind | NodeFault::Hostile, _));
    if scenario.faults().any(does_harm) {
        return false;
    }

    let trust = &scenario.nodes[0].trust;
    let mut nodes = scenario.nodes.iter().filter(|node| node.cluster);
    nodes.all(|node| {
        node.connect == Connect::First && node.connect_all && !node.hidden && node.trust == *trust
    }) && !scenario.steps.iter().any(|step| by_steps(&step.action))
}

/// Makes an `eventually` a `finally`: faults would make it late.
fn without_deadline(expectation: &mut Table) {
    if let Some(condition) = expectation.text("eventually").map(Node::text) {
        expectation.remove(&["eventually", "within", "since"]);
        expectation.set("finally", condition);
    }
}

/// Lets nothing wait for an expectation, which may be gone or never be met.
fn free_from_expectations(scenario: &Scenario, tree: &mut Table) {
    let waits = |table: &Table, key| {
        table.text(key).is_some_and(|id| matches!(scenario.point(id), Some(Point::Expectation(_))))
    };
    for nemesis in tree.tables_mut("nemesis") {
        for key in ["from", "until"] {
            if waits(nemesis, key) {
                nemesis.remove(&[key]);
            }
        }
    }

    let mut loads = Vec::new();
    for load in tree.tables_mut("load").filter(|load| waits(load, "after")) {
        load.remove(&["after"]);
        loads.extend(load.text("id").map(Node::text));
    }
    if !loads.is_empty() {
        let mut step = Table::default();
        step.set("load", Node::from_iter(loads));
        push(tree, "step", step);
    }
}

/// Variables and fields that count or remember what has happened, or that never settle.
const OF_THE_PAST: &[&str] = &[
    "received",
    "steps",
    "downs",
    "faults",
    "loads",
    "statuses",
    "nodes_down",
    "connections_down",
    "handshakes_refused",
    "requests_denied",
    "messages_dropped",
    "restarts",
    "memory_kib",
    "mailbox",
];
/// Those that depend on which processes run.
const OF_PROCESSES: &[&str] = &["names", "names_count", "groups", "processes", "states"];
