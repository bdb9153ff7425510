//! Prints a tree as TOML, laid out as if by hand: a heading for each table, a line for each key.

use std::collections::BTreeMap;

use serde::Serialize;
use toml::ser::ValueSerializer;

use super::{Entry, Node, Table, Value};

/// The keys whose tables have a heading each.
const HEADED: [&str; 11] = [
    "trust", "network", "matrix", "node", "process", "step", "nemesis", "expect", "snapshot", "load", "gate",
];

/// The text of a whole file. Reading it again gives the same tree.
pub(crate) fn text(file: &Table) -> String {
    // Plain keys come first: behind a heading they would belong to it.
    let (headed, plain): (Vec<_>, Vec<_>) =
        file.entries.iter().partition(|entry| HEADED.contains(&entry.key.as_str()));
    let mut out: String = plain.into_iter().map(top_level).collect();
    for Entry { key, node, .. } in headed {
        let (heading, tables) = match &node.value {
            Value::Array(tables) => (format!("[[{key}]]"), &tables[..]),
            _ => (format!("[{key}]"), std::slice::from_ref(node)),
        };
        for table in tables.iter().filter_map(Node::as_table) {
            out.push_str(&format!("\n{heading}\n"));
            out.extend(table.entries.iter().map(line));
        }
    }
    out
}

/// Known bugs get dotted keys: TOML cannot extend an inline table, so the line of a report could not be added to one.
fn top_level(entry: &Entry) -> String {
    match entry.node.as_table().filter(|_| entry.key == "known") {
        Some(bugs) => bugs.entries.iter().map(|bug| format!("known.{}", line(bug))).collect(),
        None => line(entry),
    }
}

fn line(Entry { key: name, node, .. }: &Entry) -> String {
    let value = match &node.value {
        Value::Array(elements) if elements.iter().any(|it| it.as_table().is_some()) => {
            let lines: String =
                elements.iter().map(|element| format!("    {},\n", inline(element))).collect();
            format!("[\n{lines}]")
        }
        _ => inline(node),
    };
    format!("{} = {value}\n", key(name))
}

/// A value on one line.
pub(crate) fn inline(value: &impl Serialize) -> String {
    let mut text = String::new();
    value
        .serialize(ValueSerializer::new(&mut text))
        .expect("a checked file has only values that can be written");
    text
}

/// A key, in quotes if it needs them. The crate prints keys only as part of a table.
fn key(text: &str) -> String {
    let table = inline(&BTreeMap::from([(text, 0)]));
    table.trim_start_matches("{ ").trim_end_matches(" = 0 }").to_owned()
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::*;
    use crate::tree::Problems;
    use crate::tree::parse;

    /// The tree without places.
    fn bare(table: &Table) -> String {
        let mut out = String::new();
        for entry in &table.entries {
            let _ = write!(out, "{:?}=", entry.key);
            bare_node(&mut out, &entry.node);
        }
        out
    }

    fn bare_node(out: &mut String, node: &Node) {
        match &node.value {
            Value::Table(table) => {
                let _ = write!(out, "{{{}}}", bare(table));
            }
            Value::Array(elements) => {
                out.push('[');
                elements.iter().for_each(|element| bare_node(out, element));
                out.push(']');
            }
            Value::String(text) => {
                let _ = write!(out, "{:?};", text.text);
            }
            other => {
                let _ = write!(out, "{other:?};");
            }
        }
    }

    fn read(text: &str) -> Table {
        let problems = Problems::default();
        let table = parse(text, &problems);
        assert!(problems.count() == 0, "not valid TOML:\n{text}");
        table
    }

    #[test]
    fn every_shipped_file_reads_the_same_after_it_was_printed() {
        let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios");
        for file in crate::discover([folder]).expect("scenarios") {
            let source = std::fs::read_to_string(&file).expect("readable");
            let mut before = read(&source);
            let printed = text(&before);
            let after = read(&printed);
            // Plain keys move to the front.
            before.entries.sort_by_key(|entry| after.entries.iter().position(|it| it.key == entry.key));
            assert_eq!(bare(&before), bare(&after), "{}:\n{printed}", file.display());
        }
    }

    proptest::proptest! {
        #[test]
        fn any_text_reads_the_same_after_it_was_printed(one in "[\\PC\n\t\"\\\\]{0,20}", name in "\\PC{1,6}") {
            let table = read(&format!("{} = {}", key(&name), inline(&one)));
            proptest::prop_assert_eq!(&table.entries[0].key, &name);
            let Value::String(read) = &table.entries[0].node.value else { panic!("a string") };
            proptest::prop_assert_eq!(&read.text, &one);
        }
    }
}
