//! How large a file is when it is written out: every cell, every node of a group, every process of a `count`.
//!
//! A few lines can stand for billions of processes, so this is estimated from the tree before anything is listed. All
//! that the readers do later takes time and memory in proportion to the estimate.
//!
//! The estimate comes to about 750 bytes per process, 1 kB per step, and 70 bytes per node of a group wherever the
//! group is named.

use std::collections::BTreeMap;

use super::limits::{GROUP_NODES_MAX, NODES_MAX, PROCESSES_MAX, WRITTEN_OUT_BYTES_MAX};
use super::matrix::{self, too_large};
use crate::diagnostic::Problem;
use crate::model::{CONDITION_KEYS, Cell};
use crate::tree::{Node, Problems, Span, Table, Value};

/// Checks that the cells of a file have at most `times` as many nodes, processes and bytes as the limits allow.
///
/// # Errors
/// The first limit that is exceeded, at the table that exceeds it.
pub(super) fn check(document: &Table, cells: &[Cell], times: u64) -> Result<(), Problem> {
    let mut bytes = Total::of(WRITTEN_OUT_BYTES_MAX * times);
    for cell in cells {
        let problems = Problems::default();
        let tree = matrix::substitute(document, cell, &problems);
        let groups = Groups::of(&tree, NODES_MAX * times)?;
        let mut spend = |more: u64, span: &Span| bytes.add(more).ok_or_else(|| too_large(span.clone()));

        let mut processes = Total::of(PROCESSES_MAX * times);
        for (process, span) in placed_tables(&tree, "process") {
            let nodes: u64 = process.texts("on").map(|name| groups.nodes(name).unwrap_or(1)).sum();
            let count = nodes.saturating_mul(process.integer("count").unwrap_or(1));
            processes.add(count).ok_or_else(|| processes.exceeded(span, "processes"))?;
            spend(count.saturating_mul(groups.process_bytes(process)), span)?;
        }
        for (node, span) in placed_tables(&tree, "node") {
            spend(count_of(node).saturating_mul(groups.node_bytes(node)), span)?;
        }

        // The file of each snapshot is named after the cell.
        let snapshots = tree.list("snapshot").len() * cell.to_string().len();
        spend(snapshots as u64 * TEXT_BYTES, &tree.place("snapshot"))?;
        for entry in &tree.entries {
            spend(groups.bytes(&entry.key, &entry.node), &entry.key_span)?;
        }

        // Reading ends with the first cell that has a mistake.
        if problems.count() > 0 {
            break;
        }
    }
    Ok(())
}

/// A sum with a limit.
struct Total {
    sum: u64,
    most: u64,
}

impl Total {
    const fn of(most: u64) -> Self {
        Self { sum: 0, most }
    }

    /// Adds to the sum; `None` if it is above the limit then.
    fn add(&mut self, more: u64) -> Option<()> {
        self.sum = self.sum.saturating_add(more);
        (self.sum <= self.most).then_some(())
    }

    fn exceeded(&self, span: &Span, what: &str) -> Problem {
        let Self { sum, most } = self;
        let message = format!("with this table the scenario has {sum} {what}; the limit is {most}");
        Problem::new(span.clone(), message).help("use a lower `count`, or fewer nodes")
    }
}

/// The groups of nodes of one cell.
struct Groups<'a> {
    /// The number of nodes, by the name of their group.
    counts: BTreeMap<&'a str, u64>,
    all: u64,
    /// The bytes of one node in a list.
    listed_bytes: u64,
}

impl<'a> Groups<'a> {
    fn of(tree: &'a Table, nodes_max: u64) -> Result<Self, Problem> {
        let mut counts = BTreeMap::new();
        let mut all = Total::of(nodes_max);
        for (node, span) in placed_tables(tree, "node") {
            all.add(count_of(node)).ok_or_else(|| all.exceeded(span, "nodes"))?;
            *counts.entry(node.text("name").unwrap_or_default()).or_default() += count_of(node);
        }

        let longest = counts.keys().map(|name| name.len()).max().unwrap_or(0);
        Ok(Self { counts, all: all.sum, listed_bytes: STRING_BYTES + longest as u64 })
    }

    /// The number of nodes that a text stands for, if it is a group or the `rest` of a partition.
    fn nodes(&self, text: &str) -> Option<u64> {
        self.counts.get(text).copied().or((text == "rest").then_some(self.all))
    }

    /// The bytes of a value, once it is read.
    fn bytes(&self, key: &str, node: &Node) -> u64 {
        let inner = match &node.value {
            Value::String(text) if CONDITION_KEYS.contains(&key) => text.text.len() as u64 * CONDITION_BYTES,
            Value::String(text) => {
                text.text.len() as u64 * TEXT_BYTES + self.nodes(&text.text).unwrap_or(0) * self.listed_bytes
            }
            Value::Array(nodes) => nodes.iter().map(|node| self.bytes(key, node)).sum(),
            Value::Table(table) => {
                let entries = table.entries.iter();
                TABLE_BYTES
                    + entries.map(|it| it.key.len() as u64 + self.bytes(&it.key, &it.node)).sum::<u64>()
            }
            _ => 0,
        };
        VALUE_BYTES + inner
    }

    /// The bytes of each node of a `[[node]]` table.
    fn node_bytes(&self, node: &Table) -> u64 {
        INSTANCE_BYTES
            + NAME_COPIES * self.listed_bytes
            + self.bytes_under(node, &["trust", "acl", "connect"])
    }

    /// The bytes of each process of a `[[process]]` table.
    fn process_bytes(&self, process: &Table) -> u64 {
        let names =
            ["behaviour", "label", "name", "global", "group"].into_iter().filter_map(|key| process.text(key));
        let names = self.listed_bytes + names.map(|name| STRING_BYTES / 2 + name.len() as u64).sum::<u64>();
        INSTANCE_BYTES + NAME_COPIES * names + self.bytes_under(process, &["args"])
    }

    fn bytes_under(&self, table: &Table, keys: &[&str]) -> u64 {
        keys.iter().filter_map(|key| table.get(key)).map(|entry| self.bytes(&entry.key, &entry.node)).sum()
    }
}

/// The tables `[[key]]` with their places.
fn placed_tables<'a>(tree: &'a Table, key: &str) -> impl Iterator<Item = (&'a Table, &'a Span)> {
    tree.list(key).iter().filter_map(|node| Some((node.as_table()?, &node.span)))
}

/// The nodes of a `[[node]]` table. Its reader reports a `count` above the limit.
fn count_of(node: &Table) -> u64 {
    node.integer("count").unwrap_or(1).min(GROUP_NODES_MAX)
}

/// Any value of the tree.
const VALUE_BYTES: u64 = 96;
/// A table: a step, or the map of `args`.
const TABLE_BYTES: u64 = 640;
/// A short `String`, with its allocation.
const STRING_BYTES: u64 = 64;
/// Each byte of a text, with its place in the file.
const TEXT_BYTES: u64 = 16;
/// Each byte of a condition, once that is compiled.
const CONDITION_BYTES: u64 = 64;
/// A node or process without its names.
const INSTANCE_BYTES: u64 = 240;
/// How often the name of a node or process is held: by the scenario, and in the sets of declared names.
const NAME_COPIES: u64 = 4;
