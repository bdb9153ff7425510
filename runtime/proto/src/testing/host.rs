//! What stands in for the runtime of a simulated node.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::access::Principal;
use crate::host::{Event, Host, NodeChange};
use crate::id::{Name, NodeId, Pid};
use crate::signal::{Delivery, Signal, Target, TargetRef};
use crate::wire::mark::Mark;

/// A host that records everything.
#[derive(Debug, Default)]
pub struct RecordingHost {
    /// Every delivered signal.
    pub delivered: Vec<(Pid, Target, Signal)>,
    /// Serials of processes that do not exist here. Signals to them are recorded as well.
    pub missing: BTreeSet<u64>,
    /// The names of processes, by serial.
    pub names: BTreeMap<u64, String>,
    /// Every event, in order.
    pub events: Vec<Event>,
    /// State changes of other nodes as this node sees them, in order, with the elapsed time.
    pub node_changes: Vec<(Duration, NodeId, NodeChange)>,
    pub(super) elapsed: Duration,
    pub(super) marks: Vec<Mark>,
}

impl RecordingHost {
    /// The marks of the delivered requests and replies that had one, in order.
    #[must_use]
    pub fn marks(&self) -> &[Mark] {
        &self.marks
    }
}

impl Host for RecordingHost {
    fn deliver(&mut self, from: Pid, to: TargetRef<'_>, signal: Signal, mark: Option<Mark>) -> Delivery {
        let to = match to {
            TargetRef::Serial(serial) => Target::Serial(serial),
            TargetRef::Name(name) => Target::Name(name.parse().expect("tests use names")),
            TargetRef::Group(name) => Target::Group(name.parse().expect("tests use names")),
        };
        let missing = matches!(to, Target::Serial(serial) if self.missing.contains(&serial));
        self.delivered.push((from, to, signal));
        self.marks.extend(mark);
        if missing { Delivery::NoProc } else { Delivery::Delivered }
    }

    fn event(&mut self, event: Event) {
        if let Event::NodeChanged { node, change } = &event {
            self.node_changes.push((self.elapsed, node.clone(), change.clone()));
        }
        self.events.push(event);
    }

    fn wall_ms(&self) -> u64 {
        u64::try_from(self.elapsed.as_millis()).expect("a test does not take that long")
    }

    fn has_names(&self, serial: u64, matches: impl FnOnce(&BTreeSet<Name>) -> bool) -> bool {
        self.names.get(&serial).is_some_and(|name| matches(&Name::new(name).into_iter().collect()))
    }

    fn names_epoch(&self) -> u64 {
        0
    }

    fn factory_of(&self, _: u64, _: &Principal) -> Option<Name> {
        None
    }

    fn children(&self, _: &Principal) -> usize {
        0
    }
}
