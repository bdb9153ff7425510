//! What the macros have reported, as data. It has at most one entry for each place in the code.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use regatta_scenario::document::Finding;
use regatta_scenario::document::finding::{Kind, Panic, Subject};
use serde::{Deserialize, Serialize};

use super::arguments::ArgumentReads;
use super::hosting::Hosting;

/// The `always!` with which `regatta-entities` reports a panic that it has caught. Its place is that of the panic.
pub(super) const ENTITY_PANICS: &str = "no entity panics";

/// What `always!` and `sometimes!` have reported.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Observed {
    /// Each `sometimes!` that was evaluated, by name, and whether it ever held.
    pub situations: BTreeMap<String, bool>,
    /// The first violation of each `always!`, by file and line.
    pub(super) violations: BTreeMap<String, Violation>,
    /// The nodes whose code has sockets of its own.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub own_sockets: BTreeSet<String>,
    #[serde(default)]
    pub arguments: ArgumentReads,
    #[serde(default, skip_serializing_if = "Hosting::is_empty")]
    pub hosting: Hosting,
}

/// An `always!` whose condition did not hold.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(super) struct Violation {
    /// When, in nanoseconds since the run's start.
    pub(super) at_ns: u64,
    pub(super) name: String,
    /// The node on which the code ran, if that is known.
    pub(super) node: Option<String>,
    /// What the macro's format string gave; empty without one.
    pub(super) details: String,
}

impl Observed {
    /// Notes that a `sometimes!` was evaluated.
    pub(super) fn evaluated(&mut self, name: &str, holds: bool) {
        match self.situations.get_mut(name) {
            Some(held) => *held |= holds,
            None => drop(self.situations.insert(name.to_owned(), holds)),
        }
    }

    /// Adds what another OS process has observed. Adding it again changes nothing.
    pub(crate) fn merge(&mut self, other: Self) {
        self.own_sockets.extend(other.own_sockets);
        self.arguments.merge(other.arguments);
        self.hosting.merge(other.hosting);
        for (name, held) in other.situations {
            self.evaluated(&name, held);
        }
        for (place, violation) in other.violations {
            if self.violations.get(&place).is_none_or(|known| violation < *known) {
                self.violations.insert(place, violation);
            }
        }
    }

    /// A finding for each violated `always!`, the earliest first.
    pub fn findings(&self) -> Vec<Finding> {
        let mut all: Vec<_> = self.violations.iter().collect();
        all.sort_by_key(|(_, violation)| violation.at_ns);
        all.into_iter().map(|(place, violation)| violation.finding(place)).collect()
    }
}

impl Violation {
    /// Node, time and details are the finding's values: they differ between runs with the same failure.
    fn finding(&self, place: &str) -> Finding {
        let on = self.node.as_ref().map(|node| format!(" on `{node}`,")).unwrap_or_default();
        let at = Duration::from_nanos(self.at_ns);
        let (kind, what) = if self.name == ENTITY_PANICS {
            let panic = Panic { place: Some(place.to_owned()), message: self.details.clone(), at };
            (Kind::Panic(panic), "a handler or an effect has panicked")
        } else {
            (Kind::Assertion(place.to_owned()), "`always!` is violated")
        };

        let subject = Subject::Assertion { name: self.name.clone() };
        let lead = format!("first{on} {:.3} s into the run", at.as_secs_f64());
        Finding::failure(subject, kind, format!("{what} at {place}")).occurred(at, &lead, &self.details)
    }
}
