//! The sizes that `vary` gives to groups of nodes.

use crate::tree::{Node, Table, Value};

/// The lowest and the highest size of a `[[node]]` table that has a range.
pub(crate) fn range(node: &Table) -> Option<(u64, u64)> {
    match node.table("vary")?.list("count") {
        [Node { value: Value::Integer(low), .. }, Node { value: Value::Integer(high), .. }] => {
            Some((*low as u64, *high as u64))
        }
        _ => None,
    }
}

/// The file with its smallest and with its largest groups, each with that word. Nothing if no group varies.
///
/// A node that is missing shows in the first file, and a name that is taken twice in the second.
pub(super) fn extremes(file: &Table) -> Vec<(&'static str, Table)> {
    if file.tables("node").all(|node| range(node).is_none()) {
        return Vec::new();
    }

    let with = |size: fn((u64, u64)) -> u64| {
        let mut file = file.clone();
        for node in file.tables_mut("node") {
            // The value keeps its place, for messages.
            if let Some((ends, count)) = range(node).zip(node.get_mut("count")) {
                count.value = Node::from(size(ends)).value;
            }
        }
        file
    };
    vec![("lowest", with(|(low, _)| low)), ("highest", with(|(_, high)| high))]
}
