//! Removes a node, with everything that refers to it.

use super::tokens::tokens;
use super::{Draft, Part, strikes_key};
use crate::model::CONDITION_KEYS;
use crate::tree::{Node, Table, Value};

/// A smaller group is quickly shrunk node by node.
const HALVED_MIN: u64 = 8;

impl Draft {
    /// The number of nodes.
    pub fn nodes(&self) -> u64 {
        self.tree.tables("node").map(count).sum()
    }

    /// Drafts with one node less, two for each node that can be removed. In the first, conditions expect a cluster that
    /// is smaller by one, except that of the expectation `as_written`; in the second, conditions are unchanged.
    pub fn with_a_node_less(&self, as_written: Option<&str>) -> Vec<Self> {
        let all = self.tree.tables("node").enumerate();
        let named = all.filter_map(|(at, node)| Some((at, node, node.text("name")?)));
        let smaller = named.flat_map(|(at, node, name)| match node.get("count") {
            Some(_) => self.of_group(at, name, count(node)),
            None => vec![self.without(at, name)],
        });
        smaller.flat_map(|draft| [draft.counted_down(self.nodes(), as_written), draft]).collect()
    }

    /// The same with half of each large group. A run costs about the square of its nodes, so this saves most of the time.
    pub fn with_half_a_group(&self, as_written: Option<&str>) -> Vec<Self> {
        let groups = self.tree.tables("node").enumerate().filter(|(_, node)| count(node) >= HALVED_MIN);
        let halves = groups.filter_map(|(at, node)| Some((at, node.text("name")?, count(node)))).map(
            |(at, group, count)| {
                let mut half = self.clone();
                for number in (count.div_ceil(2) + 1..=count).rev() {
                    half.forget_last(at, group, number);
                }
                half
            },
        );
        halves.flat_map(|draft| [draft.counted_down(self.nodes(), as_written), draft]).collect()
    }

    /// Removes a `[[node]]` table, whose only node has this name.
    fn without(&self, at: usize, name: &str) -> Self {
        let mut draft = self.clone();
        let kept: Vec<usize> = (0..self.tree.list("node").len()).filter(|other| *other != at).collect();
        draft.retain("node", &kept);
        draft.forget(name);
        draft
    }

    /// Removes each node of a group of `count` in turn. The last number always goes: another node swaps names with it
    /// first.
    fn of_group(&self, at: usize, group: &str, count: u64) -> Vec<Self> {
        if count < 2 {
            return vec![self.without(at, &format!("{group}1"))];
        }
        let last = format!("{group}{count}");
        let less = |index: u64| {
            let mut draft = self.clone();
            if index != count {
                draft.swap(&format!("{group}{index}"), &last);
            }
            draft.forget_last(at, group, count);
            draft
        };
        (1..=count).rev().map(less).collect()
    }

    fn forget_last(&mut self, at: usize, group: &str, count: u64) {
        if let Some(node) = self.tables_mut("node").nth(at) {
            node.set("count", count - 1);
        }
        self.forget(&format!("{group}{count}"));
    }

    /// Removes everything that refers to a node. From a list of nodes, removes only the node.
    fn forget(&mut self, name: &str) {
        for nemesis in self.tables_mut("nemesis") {
            nemesis.retain(strikes_key(nemesis), |strike| stays(strike, name));
        }
        self.drop_idle_nemeses();
        if let Some(network) = self.tree.get_mut("network").and_then(Node::as_table_mut) {
            network.retain("paths", |path| stays(path, name));
        }
        // A process goes with the one that it sends to, so this repeats until all stay.
        let mut gone: Vec<String> = Vec::new();
        loop {
            let before = gone.len();
            self.tree.retain("process", |process| {
                let stay = stays(process, name) && !gone.iter().any(|label| mentions(process, label));
                if !stay {
                    gone.extend(process.as_table().into_iter().flat_map(labels));
                }
                stay
            });
            if gone.len() == before {
                break;
            }
        }
        let stay =
            |element: &mut Node| stays(element, name) && !gone.iter().any(|label| mentions(element, label));
        for (part, key) in [(Part::Step, "step"), (Part::Expect, "expect"), (Part::Load, "load")] {
            let elements = self.tree.list_mut(key).into_iter().flatten().enumerate();
            let kept: Vec<usize> = elements.filter_map(|(at, element)| stay(element).then_some(at)).collect();
            *self = self.keep(part, &kept);
        }
    }

    /// Swaps the names of two nodes.
    fn swap(&mut self, one: &str, other: &str) {
        for entry in self.tree.entries.iter_mut().filter(|entry| entry.key != "about") {
            each_text(&mut entry.node, &mut |text| {
                let swapped = tokens(text).map(|(token, _)| match token {
                    _ if token == one => other,
                    _ if token == other => one,
                    _ => token,
                });
                *text = swapped.collect();
            });
        }
    }

    /// Replaces an earlier number of `nodes`, and of a node's peers, by today's in conditions.
    fn counted_down(&self, nodes: u64, as_written: Option<&str>) -> Self {
        let smaller = |token: &str| match token.parse::<u64>() {
            Ok(number) if number == nodes || number + 1 == nodes => number.checked_sub(nodes - self.nodes()),
            _ => None,
        };
        let mut draft = self.clone();
        for key in ["step", "expect"] {
            let stays =
                |table: &Table| key == "expect" && as_written.is_some() && table.text("id") == as_written;
            let tables = draft.tables_mut(key).filter(|table| !stays(table));
            let entries = tables.flat_map(|table| &mut table.entries);
            for entry in entries.filter(|entry| CONDITION_KEYS.contains(&entry.key.as_str())) {
                each_text(&mut entry.node, &mut |condition| {
                    let counted = tokens(condition).map(|(token, quoted)| match smaller(token) {
                        Some(number) if !quoted => number.to_string(),
                        _ => token.to_owned(),
                    });
                    *condition = counted.collect();
                });
            }
        }
        draft
    }
}

/// The number of nodes of a `[[node]]` table.
fn count(node: &Table) -> u64 {
    if node.get("count").is_some() { node.integer("count").unwrap_or(0) } else { 1 }
}

/// Removes a node's name from lists. Returns whether the rest can stay.
fn stays(node: &mut Node, name: &str) -> bool {
    match &mut node.value {
        Value::String(text) => text.text != name && !tokens(&text.text).any(|(token, _)| token == name),
        Value::Array(elements) => {
            let before = elements.len();
            elements.retain_mut(|element| stays(element, name));
            // A partition has two sides.
            let sides = elements.iter().any(|element| matches!(element.value, Value::Array(_)));
            before == elements.len() || elements.len() > usize::from(sides)
        }
        Value::Table(table) => table.entries.iter_mut().all(|entry| stays(&mut entry.node, name)),
        _ => true,
    }
}

/// The names by which the rest of a file refers to a process.
fn labels(process: &Table) -> impl Iterator<Item = String> {
    ["label", "global", "name"].into_iter().filter_map(|key| process.text(key)).map(str::to_owned)
}

/// Whether `node` contains this label, also in quotes in a condition.
fn mentions(node: &Node, label: &str) -> bool {
    match &node.value {
        Value::String(text) => text.text == label || text.text.contains(&format!("'{label}'")),
        Value::Array(elements) => elements.iter().any(|element| mentions(element, label)),
        Value::Table(table) => table.entries.iter().any(|entry| mentions(&entry.node, label)),
        _ => false,
    }
}

/// Calls `change` for every text in `node`.
fn each_text(node: &mut Node, change: &mut impl FnMut(&mut String)) {
    node.each_plain(&mut |node| {
        if let Value::String(text) = &mut node.value {
            change(&mut text.text);
        }
    });
}
