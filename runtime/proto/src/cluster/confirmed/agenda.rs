//! When to look at each claim next.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use crate::id::Name;

/// At most one time for each name.
#[derive(Debug, Default)]
pub(super) struct Agenda {
    by_name: BTreeMap<Name, Instant>,
    by_time: BTreeSet<(Instant, Name)>,
}

impl Agenda {
    /// Sets the time of a name, unless it has an earlier one.
    pub(super) fn look_by(&mut self, name: &Name, at: Instant) {
        if self.by_name.get(name).is_some_and(|before| *before <= at) {
            return;
        }
        self.remove(name);
        self.by_name.insert(name.clone(), at);
        self.by_time.insert((at, name.clone()));
    }

    pub(super) fn remove(&mut self, name: &Name) {
        if let Some((name, at)) = self.by_name.remove_entry(name) {
            self.by_time.remove(&(at, name));
        }
    }

    pub(super) fn next(&self) -> Option<Instant> {
        self.by_time.first().map(|(at, _)| *at)
    }

    /// Removes the names whose time has come, and returns them in the order of their times.
    pub(super) fn take_due(&mut self, now: Instant) -> Vec<Name> {
        let mut due = Vec::new();
        while self.next().is_some_and(|at| at <= now) {
            let (_, name) = self.by_time.pop_first().expect("it has a next time");
            self.by_name.remove(&name);
            due.push(name);
        }
        due
    }
}
