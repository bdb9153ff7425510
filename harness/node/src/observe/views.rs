//! The cluster as one value for conditions, and as text for snapshots.
//!
//! The cluster is observed often and changes rarely, so the values of unchanged nodes are reused.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::sync::Arc;

use litemap::LiteMap;
use regatta::Pid;
use regatta_scenario::Scenario;
use regatta_scenario::condition::Value;
use regatta_scenario::condition::value::{list, map, number, record, text, texts};
use regatta_scenario::model::{Build, Node, View};

use super::names::Names;
use crate::world::{LongCall, NodeHandle, NodeView, ProcessView};

/// The views of the running nodes, by name.
pub type Views = BTreeMap<String, Arc<NodeView>>;

/// The views of these nodes, unless the same nodes ran `before` and none has a new view. That is so in most observations.
/// `after_each` is called for each node, because the views of a large cluster take long.
pub fn changed_views(nodes: Vec<NodeHandle>, before: &Views, after_each: &mut dyn FnMut()) -> Option<Views> {
    let running = nodes.into_iter().filter(|node| !node.control.is_gone());
    let now: Vec<_> =
        running.map(|node| (node.name, node.control.view())).inspect(|_| after_each()).collect();

    let mut pairs = before.iter().zip(&now);
    if before.len() == now.len()
        && pairs.all(|((node, view), now)| *node == now.0 && Arc::ptr_eq(view, &now.1))
    {
        return None;
    }
    let mut views = Views::new();
    views.extend(now);
    Some(views)
}

/// The calls for whose replies processes have long waited, each with the caller's node.
pub fn long_calls(views: &Views) -> Vec<(&String, &LongCall)> {
    views.iter().flat_map(|(node, view)| view.counted.calls.iter().map(move |call| (node, call))).collect()
}

/// Makes the variables `nodes` and `names`.
#[derive(Debug)]
pub struct Observer {
    scenario: Arc<Scenario>,
    /// `None` unless a condition uses `names`.
    known_names: Option<Names>,
    /// Whether a condition uses the field `names` of a node.
    uses_names_of_nodes: bool,
    made: LiteMap<String, Made>,
    nodes: Value,
    names: Value,
}

/// The last value of a node, and what it was made from.
#[derive(Debug)]
struct Made {
    view: Option<Arc<NodeView>>,
    /// Of the members of its groups. A label comes from the member's node, and may arrive after the view.
    labels: Vec<String>,
    build: Build,
    value: Value,
}

impl Observer {
    /// The variable `names` stays empty unless a condition `uses_names`, and so does the field of that name.
    pub fn new(scenario: Arc<Scenario>, uses_names: bool, uses_names_of_nodes: bool) -> Self {
        let known_names = uses_names.then(Names::default);
        Self {
            scenario,
            known_names,
            uses_names_of_nodes,
            made: LiteMap::new(),
            nodes: list([]),
            names: list([]),
        }
    }

    /// The variables `nodes` and `names`. `label` gives the label of a process, and `build` the build of a node.
    pub fn cluster(
        &mut self,
        views: &Views,
        label: &dyn Fn(Pid) -> String,
        build: &dyn Fn(&str) -> Build,
    ) -> (Value, Value) {
        let mut changed = self.made.is_empty();
        for described in &self.scenario.nodes {
            let view = views.get(&described.name);
            let groups = view.into_iter().flat_map(|view| &view.counted.groups);
            let labels: Vec<String> = groups.flat_map(|(_, members)| members).copied().map(label).collect();
            let build = build(&described.name);
            let is_same = |made: &Made| {
                made.view.as_ref().map(Arc::as_ptr) == view.map(Arc::as_ptr)
                    && made.labels == labels
                    && made.build == build
            };
            if !self.made.get(&described.name).is_some_and(is_same) {
                let value = node(described, build, view.map(|view| &**view), self.uses_names_of_nodes, label);
                self.made.insert(described.name.clone(), Made { view: view.cloned(), labels, build, value });
                changed = true;
            }
        }
        if changed {
            self.nodes = list(self.scenario.nodes.iter().map(|node| self.made[&node.name].value.clone()));
            if let Some(names) = &mut self.known_names {
                self.names = names.value(&self.scenario, views);
            }
        }
        (self.nodes.clone(), self.names.clone())
    }
}

fn node(
    described: &Node,
    build: Build,
    view: Option<&NodeView>,
    with_names: bool,
    label: &dyn Fn(Pid) -> String,
) -> Value {
    let not_running = NodeView::default();
    let shown = view.unwrap_or(&not_running);
    let counted = &shown.counted;
    let names = if with_names { shown.names() } else { &[] };
    let groups = counted.groups.iter().map(|(group, members)| {
        let labels: BTreeSet<String> = members.iter().map(|member| label(*member)).collect();
        (group.as_str(), texts(labels))
    });
    let processes = counted.processes.iter().map(|process| {
        let (names, mailbox) = (texts(&process.names), number(process.mailbox));
        record([("label", text(&process.label)), ("names", names), ("mailbox", mailbox)])
    });
    record([
        ("name", text(&described.name)),
        ("trust", text(&described.trust)),
        ("build", text(build.name())),
        ("running", Value::Bool(view.is_some())),
        ("ready", Value::Bool(counted.is_ready)),
        ("states", texts(&counted.states)),
        ("members", texts(&shown.members)),
        ("statuses", map(shown.statuses.iter().map(|(node, status)| (node.as_str(), text(status))))),
        ("view", text(&shown.view)),
        ("nodes_down", number(counted.nodes_down)),
        ("connections_down", number(counted.connections_down)),
        ("restarts", number(counted.restarts.map_or(0, u64::from))),
        ("memory_kib", number(counted.memory_kib)),
        ("connections", texts(&shown.connections)),
        ("names_count", number(shown.names_count)),
        ("names_digest", text(&format!("{:016x}", shown.names_digest))),
        ("names", map(names.iter().map(|(name, owner)| (name.as_str(), text(owner.as_str()))))),
        ("groups", map(groups)),
        ("processes", list(processes)),
        ("handshakes_refused", number(counted.handshakes_refused)),
        ("requests_denied", number(counted.requests_denied)),
        ("messages_dropped", number(counted.messages_dropped)),
    ])
}

/// A view as text for a snapshot: without incarnations, serials, addresses and times.
pub fn view_text(view: View, scenario: &Scenario, views: &Views) -> String {
    let mut out = String::new();
    for node in &scenario.nodes {
        let shown = views.get(&node.name);
        let state = if shown.is_some() { "" } else { " (not running)" };
        // Writing to a string does not fail.
        let _ = writeln!(out, "{}{state}", node.name);
        let Some(shown) = shown else { continue };
        let process = |process: &ProcessView| format!("{} [{}]", process.label, process.names.join(", "));
        let mut lines: Vec<String> = match view {
            View::Registry => {
                shown.names().iter().map(|(name, owner)| format!("{name} -> {owner}")).collect()
            }
            View::Members => shown.members.clone(),
            View::Processes => shown.counted.processes.iter().map(process).collect(),
        };
        if view == View::Processes {
            lines.sort();
        }
        for line in lines {
            let _ = writeln!(out, "  {line}");
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use regatta_scenario::{Vocabulary, load_str};

    use super::*;

    #[test]
    fn a_node_has_the_fields_that_conditions_are_checked_against() {
        let file = "about = 'x'\nnode = [{ name = 'a' }]\nstep = [{ await = 'nodes.size() == 1' }]";
        let scenario = load_str("x.toml", file, &Vocabulary::default()).expect("it is valid").remove(0);
        let Value::Map(made) = node(&scenario.nodes[0], Build::Current, None, true, &|_| String::new())
        else {
            panic!("a record")
        };
        let checked = BTreeSet::from_iter(regatta_scenario::condition::fields("nodes"));
        assert_eq!(made.iter().map(|(name, _)| &**name).collect::<BTreeSet<_>>(), checked);
    }

    #[test]
    fn a_label_that_arrives_after_the_view_is_shown() {
        let file = "about = 'x'\nnode = [{ name = 'a' }]\nstep = [{ await = 'nodes.size() == 1' }]";
        let scenario = load_str("x.toml", file, &Vocabulary::default()).expect("it is valid").remove(0);
        let (mut observer, mut view) = (Observer::new(Arc::new(scenario), false, false), NodeView::default());
        view.counted.groups.push(("g".to_owned(), vec!["<1.1>".parse().expect("a pid")]));
        let views = Views::from([("a".to_owned(), Arc::new(view))]);
        for label in ["<1.1>", "worker"] {
            let (nodes, _) = observer.cluster(&views, &|_| label.to_owned(), &|_| Build::Current);
            assert!(format!("{nodes:?}").contains(label), "{nodes:?}");
        }
    }
}
