//! How the processes of a run have read their arguments, as data.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// How the processes of a run have read their arguments.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct ArgumentReads {
    /// The keys that a process has asked for.
    pub(crate) asked: BTreeSet<String>,
    /// At most two for each value in the file.
    pub(crate) misread: BTreeSet<Misread>,
}

/// An argument whose value was not of the type that a process has asked for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Misread {
    pub(crate) key: String,
    /// The value, as JSON.
    pub(crate) given: String,
    pub(crate) wanted: Wanted,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum Wanted {
    Number,
    Text,
}

impl ArgumentReads {
    pub(crate) fn note_asked(&mut self, key: &str) {
        if self.has_all_keys() && !self.asked.contains(key) {
            self.asked.insert(key.to_owned());
        }
    }

    /// Whether a key that [`asked`](Self::asked) lacks was never asked for.
    pub(crate) fn has_all_keys(&self) -> bool {
        self.asked.len() < ASKED_MAX
    }

    pub(super) fn merge(&mut self, other: Self) {
        other.asked.iter().for_each(|key| self.note_asked(key));
        self.misread.extend(other.misread);
    }
}

/// A behaviour may compute its keys, and each report of a node copies them.
const ASKED_MAX: usize = 256;
