//! Draws the number of nodes in each group that has a range in `vary`.

use crate::model::Node;
use crate::random::Random;
use crate::read::declared::numbered;
use crate::read::group_sizes::range;
use crate::tree::Table;

/// Replaces each `vary` of the file's nodes with a drawn `count`. Returns the nodes that the file then has.
pub(super) fn draw(tree: &mut Table, written: &[Node], random: &mut Random) -> Vec<Node> {
    let mut nodes = Vec::new();
    for table in tree.tables_mut("node") {
        let name = table.text("name").unwrap_or_default().to_owned();
        let mut group = written.iter().filter(|node| node.group == name);
        let Some((low, high)) = range(table) else {
            nodes.extend(group.cloned());
            continue;
        };

        let count = low + random.below(high - low + 1);
        table.remove(&["vary"]);
        table.set("count", count);
        if let Some(first) = group.next() {
            nodes.extend(
                (0..count).map(|index| Node { name: numbered(&name, Some(count), index), ..first.clone() }),
            );
        }
    }

    // With the old number, a larger cluster would have two majorities, and a smaller one none.
    let voters = |nodes: &[Node]| nodes.iter().filter(|node| node.cluster && !node.hidden).count() as u64;
    for table in tree.tables_mut("node") {
        if let Some(expected) = table.integer("expect_nodes") {
            table.set("expect_nodes", (expected + voters(&nodes)).saturating_sub(voters(written)).max(1));
        }
    }
    nodes
}
