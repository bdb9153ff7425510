//! How the processes of a run have read their arguments, as data.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// How the processes of a run have read their arguments.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ArgumentReads {
    /// The keys that a process has asked for.
    pub asked: BTreeSet<String>,
    /// At most two for each value in the file.
    pub misread: BTreeSet<Misread>,
}

/// An argument whose value was not of the type that a process has asked for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Misread {
    /// The argument's name.
    pub key: String,
    /// The value, as JSON.
    pub given: String,
    /// The type that the behaviour has asked for.
    pub wanted: Wanted,
}

/// The type as which a behaviour reads an argument.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Wanted {
    /// With `Setup::number`.
    Number,
    /// With `Setup::text`.
    Text,
}

impl ArgumentReads {
    pub(crate) fn note_asked(&mut self, key: &str) {
        if self.has_all_keys() && !self.asked.contains(key) {
            self.asked.insert(key.to_owned());
        }
    }

    /// Whether a key that [`asked`](Self::asked) lacks was never asked for.
    pub fn has_all_keys(&self) -> bool {
        self.asked.len() < ASKED_MAX
    }

    pub(super) fn merge(&mut self, other: Self) {
        other.asked.iter().for_each(|key| self.note_asked(key));
        self.misread.extend(other.misread);
    }
}

/// A behaviour may compute its keys, and each report of a node copies them.
const ASKED_MAX: usize = 256;
