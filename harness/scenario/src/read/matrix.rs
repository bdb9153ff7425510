//! The matrix of a scenario: its cells, and the substitution of their values.
//!
//! `${name}` stands for a value of `[matrix]` and for nothing else. A string that consists of `${name}` becomes the value
//! with its type; in a longer string, such as a condition, the value is inserted as text. Every inserted byte keeps the
//! place of its `${`.

use std::collections::{BTreeMap, BTreeSet};

use super::declared::SUGGESTED_MAX;
use super::limits::{CELLS_MAX, WRITTEN_OUT_BYTES_MAX};
use crate::diagnostic::{Problem, suggestion};
use crate::model::{Cell, Scenario};
use crate::tree::{Node, Problems, Span, Table, Text, Value, parse};

/// The most bytes of matrix values that the cells hold, and that are inserted into one cell. An inserted byte takes
/// about 16 with its place in the file.
const VALUES_BYTES_MAX: usize = (WRITTEN_OUT_BYTES_MAX / 16) as usize;
/// What a key and its value take in a cell beside their texts, in the same measure.
const ENTRY_BYTES: usize = 8;

/// Every cell of the matrix; the last key changes fastest. Without a matrix there is one empty cell.
pub(super) fn cells(document: &Table, problems: &Problems) -> Vec<Cell> {
    let Some(matrix) = document.get("matrix") else { return vec![Cell::default()] };
    let Some(table) = matrix.node.as_table() else {
        if !matches!(matrix.node.value, Value::Bad) {
            let message = format!("`matrix` must be a table, not {}", matrix.node.value.kind());
            let problem = Problem::new(matrix.node.span.clone(), message);
            problems.report(problem.help("for example `[matrix]` with `nodes = [3, 5]`"));
        }
        return vec![Cell::default()];
    };

    let mut axes = Vec::new();
    let mut count = 1;
    let mut cell_bytes = 0;
    for entry in &table.entries {
        let mut values = axis(&entry.key, &entry.node, problems);
        cell_bytes +=
            ENTRY_BYTES + entry.key.len() + values.iter().map(|it| it.plain().len()).max().unwrap_or(0);
        if count * values.len() > CELLS_MAX {
            let message = format!("the matrix has more than {CELLS_MAX} cells");
            let problem = Problem::new(entry.key_span.clone(), message);
            problems
                .report(problem.help("each combination of values is a cell; list fewer, or split the file"));
            values.truncate(1);
        }
        if values.is_empty() {
            // The mistake was reported; the key stays known.
            values.push(Value::Bad);
        }
        count *= values.len();
        axes.push((&entry.key, values));
    }
    if count * cell_bytes > VALUES_BYTES_MAX {
        problems.report(too_large(matrix.key_span.clone()));
        count = 1;
    }

    let cell = |mut index: usize| {
        let value = |(key, values): &(&String, Vec<Value>)| {
            let value = values[index % values.len()].clone();
            index /= values.len();
            ((*key).clone(), value)
        };
        let mut values: Vec<_> = axes.iter().rev().map(value).collect();
        values.reverse();
        Cell(values)
    };
    let cells: Vec<Cell> = (0..count).map(cell).collect();
    let mut names = BTreeSet::new();
    if let Some(twice) = cells.iter().map(ToString::to_string).find(|name| !names.insert(name.clone())) {
        let problem = Problem::new(matrix.key_span.clone(), format!("two cells have the name `{twice}`"));
        problems.report(problem.help("use values that differ as text"));
    }
    cells
}

/// The mistake of a file that is above [`WRITTEN_OUT_BYTES_MAX`] from `span` on.
pub(super) fn too_large(span: Span) -> Problem {
    let megabytes = WRITTEN_OUT_BYTES_MAX / 1_000_000;
    let message =
        format!("written out, with all cells, nodes and processes, the file takes more than {megabytes} MB");
    Problem::new(span, message).help("use fewer cells, lower counts or shorter values, or split the file")
}

/// The values of a key.
fn axis(key: &str, node: &Node, problems: &Problems) -> Vec<Value> {
    let report = |node: &Node, message: String| {
        problems
            .report(Problem::new(node.span.clone(), message).help(format!("for example `{key} = [3, 5]`")));
    };
    let mut axis = Vec::new();
    let mut seen = BTreeSet::new();
    match &node.value {
        Value::Array(nodes) if nodes.is_empty() => report(node, format!("`{key}` has no value")),
        Value::Array(nodes) => {
            for node in nodes.iter().take_while(|_| !problems.is_full()) {
                // Values are equal wherever they stand.
                let value = node.as_text().map_or_else(|| node.value.clone(), |text| Node::text(text).value);
                match value {
                    Value::Datetime | Value::Array(_) | Value::Table(_) => {
                        report(node, format!("a matrix value cannot be {}", value.kind()));
                    }
                    Value::Bad => {}
                    _ if !seen.insert((value.kind(), value.plain())) => {
                        report(node, "this matrix value is listed twice".to_owned());
                    }
                    _ => axis.push(value),
                }
            }
        }
        Value::Bad => {}
        other => report(node, format!("`{key}` must be a list of values, not {}", other.kind())),
    }
    axis
}

/// The tree that a scenario was read from.
pub(crate) fn tree(scenario: &Scenario) -> Table {
    // The text was read without a mistake before.
    let problems = Problems::default();
    substitute(&parse(&scenario.source, &problems), &scenario.cell, &problems)
}

/// The document with the values of `cell` put in; the matrix itself is left out.
pub(super) fn substitute(document: &Table, cell: &Cell, problems: &Problems) -> Table {
    let entries = document.entries.iter().filter(|entry| entry.key != "matrix");
    let mut table = Table { entries: entries.cloned().collect() };
    let values = cell.0.iter().map(|(key, value)| (key.as_str(), value)).collect();
    let mut inserted = 0;

    let mut put_in = |node: &mut Node| {
        if let Value::String(text) = &node.value
            && let Some(value) = substitute_text(text, &values, &mut inserted, problems)
        {
            node.value = value;
        }
    };
    table.entries.iter_mut().for_each(|entry| entry.node.each_plain(&mut put_in));
    table
}

/// The value of a text that has `${…}` in it; nothing for any other text. Adds the bytes of values to `inserted`.
fn substitute_text(
    text: &Text,
    values: &BTreeMap<&str, &Value>,
    inserted: &mut usize,
    problems: &Problems,
) -> Option<Value> {
    text.text.find("${")?;
    let mut out = Text { text: String::new(), origin: Vec::new() };
    let (mut at, mut bad) = (0, false);
    while let Some(start) = text.text[at..].find("${").map(|offset| at + offset) {
        let Some(end) = text.text[start..].find('}').map(|length| start + length + 1) else {
            let problem = Problem::new(text.place(start..start + 2), "`${` is not closed");
            problems.report(problem.help("write `${name}`, with a name of [matrix]"));
            return Some(Value::Bad);
        };
        if problems.is_full() || *inserted > VALUES_BYTES_MAX {
            return Some(Value::Bad);
        }

        let name = &text.text[start + 2..end - 1];
        match values.get(name).copied() {
            None => {
                let known = values.keys().copied().take(SUGGESTED_MAX);
                let message = format!("unknown matrix value `{name}`");
                let problem = Problem::new(text.place(start..end), message).label("not a key of [matrix]");
                let mut help = suggestion(name, known, "matrix keys");
                if matches!(name, "key" | "number") {
                    help = format!("in `http`, write `{{{{{name}}}}}`, without the `$`; otherwise, {help}");
                }
                problems.report(problem.help(help));
                bad = true;
            }
            Some(Value::Bad) => bad = true,
            Some(value) if end - start == text.text.len() && !matches!(value, Value::String(_)) => {
                return Some(value.clone());
            }
            Some(value) => {
                let value = value.plain();
                *inserted += value.len();
                if *inserted > VALUES_BYTES_MAX {
                    problems.report(too_large(text.place(start..end)));
                    return Some(Value::Bad);
                }
                out.text.push_str(&text.text[at..start]);
                out.origin.extend_from_slice(&text.origin[at..start]);
                out.text.push_str(&value);
                out.origin.extend(std::iter::repeat_n(text.origin[start], value.len()));
            }
        }
        at = end;
    }
    if bad {
        return Some(Value::Bad);
    }
    out.text.push_str(&text.text[at..]);
    out.origin.extend_from_slice(&text.origin[at..]);
    Some(Value::String(out))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::parse;

    fn document(source: &str) -> (Table, Vec<Cell>, usize) {
        let problems = Problems::default();
        let table = parse(source, &problems);
        let cells = cells(&table, &problems);
        let table = substitute(&table, &cells[0], &problems);
        (table, cells, problems.count())
    }

    #[test]
    fn cells_are_the_product_in_file_order_and_are_named_by_it() {
        let (_, cells, problems) = document("[matrix]\nnodes = [3, 5]\nloss = [0.0, 0.02]\n");
        assert_eq!(problems, 0);
        let names: Vec<String> = cells.iter().map(ToString::to_string).collect();
        assert_eq!(
            names,
            ["[nodes=3,loss=0.0]", "[nodes=3,loss=0.02]", "[nodes=5,loss=0.0]", "[nodes=5,loss=0.02]"]
        );
    }

    #[test]
    fn a_whole_string_takes_the_type_and_a_longer_one_the_text() {
        let source = "a = \"${n}\"\nb = \"x == ${n}.\"\nc = \"${s}\"\n[matrix]\nn = [3]\ns = [\"t\"]\n";
        let (table, _, problems) = document(source);
        assert_eq!(problems, 0);
        assert!(matches!(table.get("a").expect("a").node.value, Value::Integer(3)));
        let Value::String(b) = &table.get("b").expect("b").node.value else { panic!("b is a string") };
        assert_eq!(b.text, "x == 3.");
        assert_eq!(&source[b.place(6..7)], ".", "text behind a substitution keeps its place");
        assert!(matches!(&table.get("c").expect("c").node.value, Value::String(c) if c.text == "t"));
    }

    #[test]
    fn values_reach_nested_tables_and_arrays() {
        let (table, ..) = document("a = [{ b = [\"${n}\"] }]\n[matrix]\nn = [7]\n");
        assert!(format!("{table:?}").contains("Integer(7)"));
    }

    #[test]
    fn a_matrix_that_is_wrong_is_reported_once_each() {
        for source in [
            "matrix = 3",
            "[matrix]\nn = 3",
            "[matrix]\nn = []",
            "[matrix]\nn = [[1]]",
            "[matrix]\nn = [1, 1]",
            "a = \"${m}\"\n[matrix]\nn = [1]",
            "a = \"${n\"\n[matrix]\nn = [1]",
        ] {
            assert_eq!(document(source).2, 1, "{source:?}");
        }
    }

    #[test]
    fn a_matrix_has_a_bound() {
        let many: Vec<String> = (0..20).map(|n| n.to_string()).collect();
        let axis = many.join(", ");
        let (_, cells, problems) = document(&format!("[matrix]\na = [{axis}]\nb = [{axis}]\n"));
        assert_eq!(problems, 1);
        assert!(cells.len() <= CELLS_MAX);
    }
}
