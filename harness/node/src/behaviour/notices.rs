//! Which processes were notified of which ends, for the variable `downs`.

use std::collections::HashMap;

use regatta::Pid;

/// A process was notified of another's end, or of a conflict over a name.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Notice {
    /// The label of the notified process; a node's name for its control process.
    pub(super) watcher: String,
    /// The process that ended.
    pub(super) process: Pid,
    /// `monitor`, `link` or `name`.
    pub(super) kind: String,
    /// The exit reason.
    pub(super) reason: String,
}

/// The notices of a run, each with how often it came, in the order of their first arrival.
#[derive(Debug, Default)]
pub(super) struct Notices {
    pub(super) all: Vec<(Notice, u64)>,
    places: HashMap<Notice, usize>,
}

impl Notices {
    pub(super) fn add(&mut self, notice: Notice) {
        let place = *self.places.entry(notice.clone()).or_insert_with(|| {
            self.all.push((notice, 0));
            self.all.len() - 1
        });
        self.all[place].1 += 1;
    }
}
