//! What a checker is given, and how it reports what is wrong.

use std::collections::BTreeMap;
use std::sync::Arc;

use regatta::{Incarnation, Pid};
use serde::Deserialize;

use super::event::{Event, EventKind};

/// Problems that a checker reports in full.
const PROBLEMS_MAX: usize = 10;

/// Checks the history of a run. `Err` is a description of what is wrong, in a few lines.
pub type Checker = Arc<dyn Fn(&History) -> Result<(), String> + Send + Sync>;

/// The history of a run.
#[derive(Debug, Default)]
pub struct History {
    /// All events, ordered by time.
    pub events: Vec<Event>,
    /// The labels of processes. The control process of a node has the node's name.
    pub labels: BTreeMap<Pid, String>,
    /// The name of the node for each start of one.
    pub nodes: BTreeMap<Incarnation, String>,
    /// The nodes that still ran at the end.
    pub running: Vec<Incarnation>,
}

impl History {
    /// The label of a process; its pid if it has none.
    #[must_use]
    pub fn label(&self, pid: Pid) -> String {
        self.labels.get(&pid).cloned().unwrap_or_else(|| pid.to_string())
    }

    /// Whether the node of a process was not stopped, killed or restarted since.
    #[must_use]
    pub fn node_runs(&self, pid: Pid) -> bool {
        self.running.contains(&pid.incarnation())
    }

    /// The events of one kind that behaviours have [recorded](crate::behaviour::Setup::record), each with its time in
    /// nanoseconds.
    ///
    /// # Errors
    /// If one of them is not a `T`. A checker can return this error with `?`.
    pub fn recorded<'a, T: Deserialize<'a>>(&'a self, kind: &str) -> Result<Vec<(u64, T)>, String> {
        let values = self.events.iter().filter_map(|event| match &event.kind {
            EventKind::Recorded { kind: its, value, .. } if its == kind => Some((event.at_ns, value)),
            _ => None,
        });
        let read = |(at_ns, value)| match T::deserialize(value) {
            Ok(read) => Ok((at_ns, read)),
            Err(error) => Err(format!("the event `{kind}` at {} cannot be read: {error}", seconds(at_ns))),
        };
        values.map(read).collect()
    }

    /// The events that `pick` selects, with their times.
    pub(super) fn select<'a, T: 'a>(
        &'a self,
        pick: impl Fn(&'a EventKind) -> Option<T> + 'a,
    ) -> impl Iterator<Item = (u64, T)> + 'a {
        self.events.iter().filter_map(move |event| Some((event.at_ns, pick(&event.kind)?)))
    }
}

/// A time in the run, for messages.
pub(super) fn seconds(at_ns: u64) -> String {
    format!("{:.3} s", at_ns as f64 / 1e9)
}

/// What a checker has found. Only the first problems are put into words; the others are counted.
#[derive(Default)]
pub(super) struct Problems {
    first: Vec<String>,
    more: usize,
}

impl Problems {
    pub(super) fn add(&mut self, describe: impl FnOnce() -> String) {
        if self.first.len() < PROBLEMS_MAX {
            self.first.push(describe());
        } else {
            self.more += 1;
        }
    }

    /// The problems as an error, one a line; `Ok` if there is none.
    pub(super) fn report(mut self) -> Result<(), String> {
        if self.more > 0 {
            self.first.push(format!("… and {} more", self.more));
        }
        if self.first.is_empty() { Ok(()) } else { Err(self.first.join("\n")) }
    }
}
