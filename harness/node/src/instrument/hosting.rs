//! Where a service has fared differently from a program of its own, because the harness calls it as a function.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// Those differences. There is at most one entry for each behaviour and each node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Hosting {
    /// Whether code has taken the harness's panic hook away for some time.
    pub has_lost_hook: bool,
    /// The behaviours whose `main` has returned unasked, and may have left threads or tasks.
    pub returned: BTreeSet<String>,
    /// Those among them whose threads have gone on serving.
    pub outlived: BTreeSet<String>,
    /// When each node first started a service that had run in this OS process before, in nanoseconds since the run's start.
    #[serde(skip)]
    pub first_reuse_ns: BTreeMap<String, u64>,
    /// The services that have run in this OS process.
    #[serde(skip)]
    started: BTreeSet<String>,
}

impl Hosting {
    pub(crate) fn note_start(&mut self, behaviour: &str, node: &str, now_ns: u64) {
        if !self.started.insert(behaviour.to_owned()) {
            self.first_reuse_ns.entry(node.to_owned()).or_insert(now_ns);
        }
    }

    pub(super) fn merge(&mut self, other: Self) {
        self.has_lost_hook |= other.has_lost_hook;
        self.returned.extend(other.returned);
        self.outlived.extend(other.outlived);
    }

    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
