//! Aims some of the added faults at what a rehearsal has shown of the service: its states, and the files that it writes.
//!
//! The rehearsal sees writes only if a fault of the disk is allowed. Such a fault strikes all nodes, or nodes of the groups with files.

use std::collections::BTreeSet;

use crate::Words;
use crate::model::DiskFault;
use crate::random::Random;
use crate::tree::{Node, Table};

/// The share of the faults for one node that go to a node in some state. The others must still find the followers.
const AT_STATE: f64 = 0.5;
/// The share of the crashes that wait for a write.
const AT_WRITE: f64 = 0.4;
/// The same for power cuts. Between its writes, a careful service has nothing to lose.
const CUT_AT_WRITE: f64 = 0.8;
/// Of those, the share that waits for the sync of a folder. That ends a rare act, such as a compaction or a new segment.
const AT_FOLDER: f64 = 0.3;
/// The share that strikes within the write of a real file, and not after it. A fault without an aim also comes after some write.
const DURING_REAL_WRITE: f64 = 0.85;
/// A fault that waits for a real file lets up to so many writes pass. One transaction of SQLite can have five.
const SKIPPED_MAX: u64 = 4;

/// What faults can be aimed at.
#[derive(Debug, Clone, Default)]
pub(super) struct Aims {
    pub(super) states: Vec<String>,
    pub(super) files: Vec<String>,
    /// The groups of nodes that have real files. Empty unless faults of a disk are allowed.
    pub(super) groups_with_files: BTreeSet<String>,
    /// Whether few writes are syncs of a file that has grown, so that the other aims would hardly ever meet one.
    pub(super) is_growth_rare: bool,
}

impl Aims {
    /// Aims the table of a fault, or leaves it as it is.
    pub(super) fn aim(&self, fault: &mut Table, random: &mut Random) {
        let shares = [("crash", AT_WRITE), ("power-cut", CUT_AT_WRITE)];
        let share = shares.into_iter().find_map(|(key, share)| fault.get(key).and(Some(share)));
        if share.is_some_and(|share| random.happens(share)) && !self.files.is_empty() {
            self.aim_at_write(fault, random);
        } else {
            self.aim_at_state(fault, random);
        }
        self.spare_nodes_without_files(fault);
    }

    fn aim_at_write(&self, fault: &mut Table, random: &mut Random) {
        let has_real_files = !self.groups_with_files.is_empty();
        let during = if has_real_files { DURING_REAL_WRITE } else { 0.5 };
        let key = if random.happens(during) { "during_write" } else { "after_write" };
        // A rehearsal has the file's own arguments, and may never write what other arguments would.
        let file = pick(&self.files, random).filter(|_| random.happens(0.75));
        fault.set(key, file.unwrap_or_else(|| Node::text("*")));
        if !has_real_files {
            return;
        }

        if random.happens(AT_FOLDER) {
            fault.set(key, Node::text("*/"));
        }
        // One task writes real files several times in a row, without a moment in between.
        if random.happens(0.4) {
            fault.set("skip_writes", 1 + random.below(SKIPPED_MAX));
        }
    }

    fn aim_at_state(&self, fault: &mut Table, random: &mut Random) {
        let keys = ["crash", "power-cut", "disk-full", "sync-error", "pause", "partition", "clock"];
        let key = keys.into_iter().find(|key| fault.text(key) == Some("one"));
        if let Some((key, state)) = key.filter(|_| random.happens(AT_STATE)).zip(pick(&self.states, random)) {
            fault.set(key, choice("in_state", state));
        }
    }

    /// A fault of a disk does nothing useful to a node of clients. One that strikes all nodes stays as it is.
    pub(super) fn spare_nodes_without_files(&self, fault: &mut Table) {
        let groups = || self.groups_with_files.iter().map(Node::text).collect::<Node>();
        for key in
            DiskFault::ALL.iter().map(|kind| kind.name()).filter(|_| !self.groups_with_files.is_empty())
        {
            match fault.text(key) {
                Some("one") => fault.set(key, choice("one_of", groups())),
                Some("majority") => fault.set(key, choice("majority_of", groups())),
                _ => {}
            }
        }
    }
}

fn pick(all: &[String], random: &mut Random) -> Option<Node> {
    random.choose(all, 1).pop().map(Node::text)
}

/// A target that the seed chooses.
fn choice(key: &str, among: Node) -> Table {
    let mut target = Table::default();
    target.set(key, among);
    target
}
