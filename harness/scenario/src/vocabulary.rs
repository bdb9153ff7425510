//! What a user's crate adds to the format.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Behaviours and checkers that a user's crate registers. The default has none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vocabulary {
    /// Behaviours, for `[[process]]` and as factories of `spawn`. It also holds the [requests](Self::requests).
    pub behaviours: BTreeSet<String>,
    /// Checkers, for `history` expectations.
    pub checkers: BTreeSet<String>,
}

impl Vocabulary {
    /// Adds the name of a function for `request` in a `[[load]]`.
    pub fn add_request(&mut self, name: &str) {
        self.behaviours.insert(format!("{REQUEST}{name}"));
    }

    /// The names of those functions.
    pub fn requests(&self) -> impl Iterator<Item = &str> + Clone {
        self.behaviours.iter().filter_map(|name| name.strip_prefix(REQUEST))
    }

    /// The behaviours that a process can have.
    pub(crate) fn of_processes(&self) -> impl Iterator<Item = &str> + Clone {
        self.behaviours.iter().map(String::as_str).filter(|name| !name.starts_with(REQUEST))
    }
}

/// Marks a request among the behaviours. A node of a previous build looks for it there.
const REQUEST: &str = "regatta/request/";
