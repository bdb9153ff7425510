//! The disks that the folder of a failed run gets: those of the last crashes, and those on which something first failed.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use regatta_text::plural;

use super::pages::PAGE;
use super::tree::Tree;

/// What the disks may hold together.
const BYTES_MAX: u64 = 256 << 20;
/// So many are kept if they fit into those bytes, besides the disks of failures.
const LARGE_MAX: usize = 8;
/// Small disks are quick to write, so all those of a run of `explore` are kept. A checker fails only at the end of the run, and
/// does not tell which crash is to blame.
const SMALL_MAX: usize = 100;
const SMALL_BYTES_MAX: u64 = 8 << 20;
const OWNER_READS: u32 = 0o400;

/// Ordered by time.
#[derive(Debug, Default)]
pub(super) struct KeptDisks {
    disks: Vec<KeptDisk>,
    failures: usize,
    dropped: usize,
}

#[derive(Debug)]
struct KeptDisk {
    node: String,
    moment: String,
    tree: Tree,
    bytes: u64,
    /// Whether its node had started on it when something failed.
    is_of_failure: bool,
}

impl KeptDisks {
    pub(super) fn add(&mut self, node: &str, moment: String, mut tree: Tree) {
        // The copy is there to be read, whatever the service has allowed.
        tree.0.values_mut().for_each(|item| item.mode |= OWNER_READS);

        // A node can crash twice within a millisecond.
        let twin = self.disks.iter().position(|disk| disk.node == node && disk.moment == moment);
        match twin {
            Some(twin) if self.disks[twin].is_of_failure => {
                self.dropped += 1;
                return;
            }
            Some(twin) => drop(self.disks.remove(twin)),
            None => {}
        }
        // An entry takes a block, and about as long to write.
        let bytes = tree.bytes() + tree.0.len() as u64 * PAGE;
        self.disks.push(KeptDisk { node: node.to_owned(), moment, tree, bytes, is_of_failure: false });

        while self.are_too_many() {
            let oldest = self.disks.iter().position(|disk| !disk.is_of_failure).unwrap_or(0);
            self.disks.remove(oldest);
            self.dropped += 1;
        }
    }

    /// If the run has more `failures` than before, keeps the last disk of each node for good.
    pub(super) fn note_failures(&mut self, failures: usize) {
        if failures <= self.failures {
            return;
        }
        self.failures = failures;
        let mut nodes = BTreeSet::new();
        for disk in self.disks.iter_mut().rev() {
            disk.is_of_failure |= nodes.insert(disk.node.clone());
        }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.disks.is_empty()
    }

    /// Writes the disks into a folder, with a line about those that were dropped.
    pub(super) fn write(&self, folder: &Path) -> io::Result<()> {
        for KeptDisk { node, moment, tree, .. } in &self.disks {
            tree.write(&folder.join(format!("{node}@{moment}")))?;
        }
        if self.dropped > 0 {
            let dropped = plural(self.dropped, "other disk");
            let line =
                format!("This folder had no room for {dropped}. `shrink` finds a run with fewer crashes.\n");
            std::fs::write(folder.join("left-out.txt"), line)?;
        }
        Ok(())
    }

    fn are_too_many(&self) -> bool {
        let bytes: u64 = self.disks.iter().map(|disk| disk.bytes).sum();
        let count_max = if bytes <= SMALL_BYTES_MAX { SMALL_MAX } else { LARGE_MAX };
        bytes > BYTES_MAX || self.disks.iter().filter(|disk| !disk.is_of_failure).count() > count_max
    }
}
