//! Draws the order and the timing in which a machine does its work.
//!
//! Three runs in four get a seeded `process_order`. Half of the runs get a seeded `task_order`, half a seeded `tcp_chunks`, and half
//! of those with entities lose their shortcuts. With `delay`, `disk_latency` is 1, 3 or 30 ms, unless the file sets it.

use std::time::Duration;

use super::{duration, pick};
use crate::model::FaultFamily;
use crate::random::Random;
use crate::tree::{Node, Table, Value};

/// The keys that hand a choice to the seed, each with the share of the runs that have it. None is a fault: a real machine may
/// do the same at any time. The other runs keep the usual order, which some bugs need.
const SEEDED: [(&str, f64); 3] = [("process_order", 0.75), ("task_order", 0.5), ("tcp_chunks", 0.5)];
/// Around the default of 10 ms. A slower disk would stall for longer than clients wait, even in the calm phase.
const DISK_LATENCIES_MS: [u64; 3] = [1, 3, 30];
/// Production has both ways all the time, so neither is favoured.
const WITHOUT_SHORTCUTS: f64 = 0.5;

/// Sets some of these keys in a file that gets faults of these families.
pub(super) fn draw(tree: &mut Table, families: &[FaultFamily], random: &mut Random) {
    for (key, share) in SEEDED {
        if random.happens(share) {
            tree.set(key, Node::text("seeded"));
        }
    }
    if families.contains(&FaultFamily::Delay) && tree.get("disk_latency").is_none() {
        tree.set("disk_latency", duration(Duration::from_millis(pick(&DISK_LATENCIES_MS, random))));
    }
}

/// Turns the shortcuts of entities off in some runs, unless the file decides that.
///
/// A test's entities are seldom busy, so related ones would share a node and a commit. Few faults could come between them.
pub(super) fn draw_shortcuts(tree: &mut Table, random: &mut Random) {
    if tree.get("entity_shortcuts").is_none() && random.happens(WITHOUT_SHORTCUTS) {
        tree.set("entity_shortcuts", Value::Boolean(false));
    }
}
