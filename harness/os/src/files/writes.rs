//! What faults do to the writes of nodes: some wait for a write, and some let writes fail.

use std::collections::BTreeSet;
use std::fmt;

use litemap::LiteMap;
use parking_lot::Mutex;
use regatta_types::{DiskFault, WriteMoment};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

/// How many names of files are kept. A service may make any number of files with random names.
const FILES_MAX: usize = 16;

/// The writes of all nodes of a run.
#[derive(Default)]
pub struct Writes {
    watchers: Mutex<Vec<Watcher>>,
    files: Mutex<BTreeSet<String>>,
    counts: Mutex<WriteCounts>,
    /// The faults in force by node, each with whether it has refused a call.
    faults: Mutex<LiteMap<String, LiteMap<DiskFault, bool>>>,
    /// The faults that have refused any call of the run.
    effective: Mutex<BTreeSet<DiskFault>>,
}

/// A moment of a sync, or of the replacement or removal of a file.
pub struct Write<'a> {
    /// The node that writes.
    pub node: &'a str,
    /// The path within the node's folder.
    pub file: &'a str,
    /// How far the write has come.
    pub moment: WriteMoment,
    /// Whether the node is within a call that does not yield, so that a task of the harness would come too late.
    pub is_within_call: bool,
    /// Whether it is the sync of a real file that is longer than at its last sync.
    pub has_grown: bool,
}

/// How many writes have begun.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct WriteCounts {
    /// The writes of all kinds.
    pub all: u64,
    /// The syncs of real files that had grown.
    pub of_grown_files: u64,
}

/// Whether a watcher wants to be told of further writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Waiting {
    /// It is called at the next write too.
    GoesOn,
    /// It is dropped.
    Ends,
}

type Watcher = Box<dyn FnMut(&Write<'_>) -> Waiting + Send>;

impl Writes {
    /// Calls `watcher` at each write, on the thread that makes it.
    pub fn watch(&self, watcher: impl FnMut(&Write<'_>) -> Waiting + Send + 'static) {
        self.watchers.lock().push(Box::new(watcher));
    }

    /// The first files that were written, with `*` for each number: another run has other segments and snapshots.
    pub fn files(&self) -> BTreeSet<String> {
        self.files.lock().clone()
    }

    /// The writes of the run so far.
    pub fn counts(&self) -> WriteCounts {
        *self.counts.lock()
    }

    /// Calls the watchers at a moment of a write. Only [`WriteMoment::During`] adds to the counts.
    ///
    /// Returns whether the waiting of any watcher ends, so that a fault may be about to strike.
    pub fn note(&self, write: &Write<'_>) -> Waiting {
        if write.moment == WriteMoment::During {
            let mut counts = self.counts.lock();
            counts.all += 1;
            if write.has_grown {
                counts.of_grown_files += 1;
            }
        }

        let mut files = self.files.lock();
        if files.len() < FILES_MAX && !files.contains(write.file) {
            let mut pattern: Vec<char> =
                write.file.chars().map(|it| if it.is_ascii_digit() { '*' } else { it }).collect();
            pattern.dedup_by(|next, last| (*last, *next) == ('*', '*'));
            files.insert(String::from_iter(pattern));
        }
        drop(files);

        let mut watchers = self.watchers.lock();
        let before = watchers.len();
        watchers.retain_mut(|watcher| watcher(write) == Waiting::GoesOn);
        if watchers.len() < before { Waiting::Ends } else { Waiting::GoesOn }
    }

    /// Lets a node's disk fail from now on.
    pub fn start_fault(&self, node: &str, fault: DiskFault) {
        self.faults.lock().entry(node.to_owned()).or_default().entry(fault).or_default();
    }

    /// Whether that fault has refused a call.
    pub fn has_refused(&self, node: &str, fault: DiskFault) -> bool {
        self.faults.lock().get(node).and_then(|faults| faults.get(&fault)) == Some(&true)
    }

    /// Whether any fault in force has refused a call of this node.
    pub fn is_failing(&self, node: &str) -> bool {
        self.faults.lock().get(node).is_some_and(|faults| faults.values().any(|has_refused| *has_refused))
    }

    /// Whether such a fault can have tested anything in this run.
    pub fn has_had_effect(&self, fault: DiskFault) -> bool {
        fault == DiskFault::PowerCut || self.effective.lock().contains(&fault)
    }

    /// Ends this fault on the node. Its other faults stay in force.
    pub fn end_fault(&self, node: &str, fault: DiskFault) {
        self.faults.lock().get_mut(node).map(|faults| faults.remove(&fault));
    }

    /// Whether this fault is in force on the node.
    pub fn has(&self, node: &str, fault: DiskFault) -> bool {
        self.faults.lock().get(node).is_some_and(|faults| faults.contains_key(&fault))
    }

    /// The error with which a fault refuses a call. The node's log has the first one.
    pub fn refuse(&self, node: &str, fault: DiskFault) -> Errno {
        let before = self.faults.lock().entry(node.to_owned()).or_default().insert(fault, true);
        if before != Some(true) {
            self.effective.lock().insert(fault);
            tracing::warn!(target: "disk", "calls begin to fail because of the fault `{}`", fault.name());
        }
        if fault == DiskFault::DiskFull { Errno::NOSPC } else { Errno::IO }
    }
}

impl fmt::Debug for Writes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Writes")
            .field("files", &self.files)
            .field("faults", &self.faults)
            .finish_non_exhaustive()
    }
}
