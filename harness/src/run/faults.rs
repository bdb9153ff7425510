//! The faults of a run, and what they did. A run in which a fault had no effect proves nothing.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use parking_lot::Mutex;
use regatta_scenario::Scenario;
use regatta_scenario::model::{Fault, FaultKind, NodeFault};
use serde_json::{Value, json};

use crate::fault::emulator::Counts;
use crate::fault::network::{Key, OWN};

/// All faults of a run so far.
#[derive(Debug, Default)]
pub(super) struct FaultLog {
    all: Mutex<BTreeMap<Key, FaultRecord>>,
    /// When each nemesis started, since the run's start.
    pub(super) nemeses: Mutex<BTreeMap<usize, Duration>>,
    /// Whether the run was changed at the prompt.
    pub(super) by_hand: AtomicBool,
}

/// One fault that was started.
#[derive(Debug, Clone)]
pub(crate) struct FaultRecord {
    /// The fault, with the nodes that the seed chose.
    pub(crate) fault: Fault,
    /// What started it.
    pub(crate) origin: FaultOrigin,
    /// When it started, since the run's start.
    pub(crate) started: Duration,
    /// When it ended.
    pub(crate) ended: Option<Duration>,
    /// The nodes to which it was applied, if it is a fault of nodes.
    pub(crate) nodes: Vec<String>,
}

/// What started a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FaultOrigin {
    /// The step with this index.
    Step(usize),
    /// The nemesis with this index.
    Nemesis(usize),
    /// A command at the prompt.
    Manual,
}

impl FaultLog {
    /// All faults so far, in the order of their start.
    pub(super) fn records(&self) -> BTreeMap<Key, FaultRecord> {
        self.all.lock().clone()
    }

    /// The name of each active fault, and the nodes that it was applied to.
    pub(super) fn active(&self) -> Vec<(String, Vec<String>)> {
        let all = self.all.lock();
        all.values()
            .filter(|record| record.is_active())
            .map(|record| (record.name().to_owned(), record.nodes.clone()))
            .collect()
    }

    /// The keys of the faults that `pick` selects.
    pub(super) fn keys(&self, pick: impl Fn(&FaultRecord) -> bool) -> Vec<Key> {
        self.all.lock().iter().filter(|(_, record)| pick(record)).map(|(key, _)| *key).collect()
    }

    /// Adds a fault that starts now.
    pub(super) fn start(&self, fault: Fault, origin: FaultOrigin, now: Duration) -> Key {
        let mut all = self.all.lock();
        let key = all.keys().last().map_or(OWN + 1, |last| last + 1);
        all.insert(key, FaultRecord { fault, origin, started: now, ended: None, nodes: Vec::new() });
        key
    }

    /// A fault was applied to a node.
    pub(super) fn hit(&self, key: Key, node: &str) {
        if let Some(record) = self.all.lock().get_mut(&key) {
            record.nodes.push(node.to_owned());
        }
    }

    /// Ends a fault. Returns it unless it has ended before.
    pub(super) fn end(&self, key: Key, now: Duration) -> Option<FaultRecord> {
        let mut all = self.all.lock();
        let record = all.get_mut(&key).filter(|record| record.is_active())?;
        record.ended = Some(now);
        Some(record.clone())
    }

    /// Whether an active fault can make nodes regard others as down.
    pub(super) fn separate_nodes(&self) -> bool {
        self.all.lock().values().any(|record| record.is_active() && record.fault.kind.keeps_apart())
    }

    /// The variable `faults`: each of these ids, with what its faults have done.
    pub(super) fn json<'a>(
        &self,
        ids: impl Iterator<Item = &'a str>,
        counts: &BTreeMap<Key, Counts>,
        now: Duration,
    ) -> Value {
        let all = self.all.lock();
        let shown = ids.map(|id| {
            let (mut sum, mut active, mut lasted) = (Counts::default(), false, Duration::ZERO);
            for (key, record) in all.iter().filter(|(_, record)| record.fault.id.as_deref() == Some(id)) {
                sum.add(&counts.get(key).copied().unwrap_or_default());
                sum.hits += record.nodes.len() as u64;
                active |= record.is_active();
                lasted += record.ended.unwrap_or(now).saturating_sub(record.started);
            }
            let mut shown = json!(sum);
            shown["active"] = active.into();
            shown["lasted_ms"] = u64::try_from(lasted.as_millis()).unwrap_or(u64::MAX).into();
            (id.to_owned(), shown)
        });
        Value::Object(shown.collect())
    }

    /// The faults and nemeses that had no effect, with what started them.
    pub(super) fn without_effect(
        &self,
        scenario: &Scenario,
        counts: &BTreeMap<Key, Counts>,
    ) -> Vec<(FaultOrigin, String)> {
        let mut found = Vec::new();
        // A nemesis may miss now and then. It has to hit once.
        let mut nemeses = vec![0; scenario.nemeses.len()];
        for (key, record) in self.all.lock().iter() {
            let hits = record.nodes.len() as u64 + counts.get(key).map_or(0, |counts| counts.hits);
            match record.origin {
                FaultOrigin::Nemesis(index) => nemeses[index] += hits,
                FaultOrigin::Step(_) if hits == 0 => found.push((record.origin, record.describe())),
                FaultOrigin::Step(_) | FaultOrigin::Manual => {}
            }
        }
        let missed = nemeses.iter().enumerate().filter(|(_, hits)| **hits == 0);
        found.extend(missed.map(|(index, _)| (FaultOrigin::Nemesis(index), "the nemesis".to_owned())));
        found
    }
}

impl FaultRecord {
    pub(super) const fn is_active(&self) -> bool {
        self.ended.is_none()
    }

    /// The fault with its actual duration, if it has ended.
    pub(crate) fn with_duration(&self) -> Fault {
        let mut fault = self.fault.clone();
        if !matches!(fault.kind, FaultKind::Nodes(NodeFault::Rebind, _)) {
            fault.hold = fault.hold.or_else(|| Some(self.ended?.saturating_sub(self.started)));
        }
        fault
    }

    /// The fault's id, or else its kind.
    pub(crate) fn name(&self) -> &str {
        self.fault.id.as_deref().unwrap_or(self.fault.name)
    }

    /// The same, for messages.
    pub(crate) fn describe(&self) -> String {
        format!("the fault `{}`", self.name())
    }
}
