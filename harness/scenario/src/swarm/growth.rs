//! Cuts the power whenever a file grows.
//!
//! A store that writes in place makes its file longer only a few times in a run. Such a sync has to make a length durable
//! together with the data that relies on it, and a cut at a random sync hardly ever tests that. So these cuts have a nemesis of
//! their own, in which each cut begins to wait as soon as the previous one has struck.

use super::aims::Aims;
use super::{push, table};
use crate::model;
use crate::random::Random;
use crate::tree::{Node, Table, Value};

/// Of the runs with power cuts, the share with these cuts. In the others, files grow undisturbed, and get large sooner.
const AT_GROWTH: f64 = 0.5;
/// The most cuts of one run. A cut that loses the new length makes the file grow again, so one growth can take several cuts.
const CUTS_MAX: u64 = 30;
/// It waits only from 1 ms on. Each run begins with the creation of the files, and a store that does not survive a cut there
/// would fail before any later growth.
const CUT: &str = "at = '1ms'\npower-cut = 'one'\nhold = '10ms'\nduring_write = '*'\nif_grown = true";

/// Lets nodes with threads create their files before any cut, unless the file decides that. Their syncs would take time.
pub(super) fn spare_first_start(tree: &mut Table, nodes: &[model::Node]) {
    if nodes.iter().any(|node| node.threads) && tree.get("instant_first_start").is_none() {
        tree.set("instant_first_start", Value::Boolean(true));
    }
}

/// Adds the cuts to some of the files that have power cuts.
pub(super) fn add_cuts(tree: &mut Table, aims: &Aims, random: &mut Random) {
    if !aims.is_growth_rare || !random.happens(AT_GROWTH) {
        return;
    }

    let mut cut = table(CUT);
    aims.spare_nodes_without_files(&mut cut);
    let count = 1 + random.below(CUTS_MAX);

    let mut nemesis = Table::default();
    nemesis.set("strikes", (0..count).map(|_| Node::from(cut.clone())).collect::<Node>());
    push(tree, "nemesis", nemesis);
}
