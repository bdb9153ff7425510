//! The faults of a run, and what they did. A run in which a fault had no effect proves nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use parking_lot::Mutex;
use regatta_node::fault::emulator::Counts;
use regatta_node::fault::network::{Key, OWN};
use regatta_scenario::model::{Fault, FaultKind, NodeFault};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::world::Standing;

/// All faults of a run so far.
#[derive(Debug, Default)]
pub(crate) struct FaultLog {
    faults: Mutex<Faults>,
    /// When each nemesis started, since the run's start.
    pub(crate) nemeses: Mutex<BTreeMap<usize, Duration>>,
    /// Whether the run was changed at the prompt.
    pub(crate) by_hand: AtomicBool,
    pub(crate) by_steps: Mutex<HeldBySteps>,
}

/// The nodes that the steps `pause` and `revoke` have changed. The end of a fault leaves them so.
#[derive(Debug, Default)]
pub(crate) struct HeldBySteps {
    pub(crate) paused: BTreeSet<String>,
    pub(crate) revoked: BTreeSet<String>,
}

/// The faults, with indices: each observation asks for some of them.
#[derive(Debug, Default)]
struct Faults {
    all: BTreeMap<Key, FaultRecord>,
    active: BTreeSet<Key>,
    by_id: BTreeMap<String, Vec<Key>>,
    /// When each fault had reached all its nodes. A node that is starting or stopping lets a fault wait.
    completed: BTreeMap<Key, Duration>,
    /// How many of the active faults keep nodes apart.
    separating: usize,
    misses: BTreeMap<String, (u64, String)>,
}

impl Faults {
    fn active(&self) -> impl Iterator<Item = &FaultRecord> {
        self.active.iter().map(|key| &self.all[key])
    }

    fn with_id(&self, id: &str) -> &[Key] {
        self.by_id.get(id).map_or(&[], Vec::as_slice)
    }
}

/// One fault that was started.
#[derive(Debug, Clone, Serialize, Deserialize)]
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
    /// Those of them at which a step or a start has undone it.
    pub(crate) released: BTreeSet<String>,
}

/// What started a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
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
    pub(crate) fn records(&self) -> BTreeMap<Key, FaultRecord> {
        self.faults.lock().all.clone()
    }

    /// The name of each active fault, and the nodes that are under it.
    pub(crate) fn active(&self) -> Vec<(String, Vec<String>)> {
        let nodes = |record: &FaultRecord| record.held().map(str::to_owned).collect();
        self.faults.lock().active().map(|record| (record.name().to_owned(), nodes(record))).collect()
    }

    /// The keys of the active faults that `pick` selects.
    pub(crate) fn active_keys(&self, pick: impl Fn(&FaultRecord) -> bool) -> Vec<Key> {
        let faults = self.faults.lock();
        faults.active.iter().copied().filter(|key| pick(&faults.all[key])).collect()
    }

    /// The latest fault that `node` is under, and that differs from `fault` at most in its values.
    pub(crate) fn latest_like(&self, fault: NodeFault, node: &str) -> Option<(Key, NodeFault)> {
        let faults = self.faults.lock();
        faults.active.iter().rev().find_map(|key| {
            let record = &faults.all[key];
            let FaultKind::Nodes(other, _) = record.fault.kind else { return None };
            let is_like = discriminant(&other) == discriminant(&fault);
            (is_like && record.holds(node)).then_some((*key, other))
        })
    }

    /// Whether a node is under this fault.
    pub(crate) fn holds(&self, key: Key, node: &str) -> bool {
        self.faults.lock().all.get(&key).is_some_and(|record| record.is_active() && record.holds(node))
    }

    /// What a new certificate of a node must be, so that it undoes no step and no fault.
    pub(crate) fn standing_of(&self, node: &str) -> Standing {
        let by_step = self.by_steps.lock().revoked.contains(node);
        let is_revoked = by_step || self.latest_like(NodeFault::Revoke, node).is_some();
        if is_revoked { Standing::Revoked } else { Standing::Trusted }
    }

    /// Takes a node out of the active faults that `pick` accepts. Returns those that have no node left, and wait for none.
    pub(crate) fn release(&self, node: &str, pick: impl Fn(NodeFault) -> bool) -> Vec<Key> {
        let Faults { all, active, completed, .. } = &mut *self.faults.lock();
        let mut emptied = Vec::new();
        for key in &*active {
            let record = all.get_mut(key).expect("an active fault has started");
            if matches!(record.fault.kind, FaultKind::Nodes(fault, _) if pick(fault)) && record.holds(node) {
                record.released.insert(node.to_owned());
                emptied.extend((record.is_released() && completed.contains_key(key)).then_some(key));
            }
        }
        emptied
    }

    /// Whether a fault with this id has started.
    pub(crate) fn has_started(&self, id: &str) -> bool {
        self.faults.lock().by_id.contains_key(id)
    }

    /// Adds a fault that starts now.
    pub(crate) fn start(&self, fault: Fault, origin: FaultOrigin, now: Duration) -> Key {
        let Faults { all, active, by_id, separating, .. } = &mut *self.faults.lock();
        let key = all.keys().last().map_or(OWN + 1, |last| last + 1);
        active.insert(key);
        if fault.kind.keeps_apart() {
            *separating += 1;
        }
        if let Some(id) = &fault.id {
            by_id.entry(id.clone()).or_default().push(key);
        }
        let record = FaultRecord {
            fault,
            origin,
            started: now,
            ended: None,
            nodes: Vec::new(),
            released: BTreeSet::new(),
        };
        all.insert(key, record);
        key
    }

    /// A fault was applied to a node.
    pub(crate) fn hit(&self, key: Key, node: &str) {
        if let Some(record) = self.faults.lock().all.get_mut(&key) {
            record.nodes.push(node.to_owned());
        }
    }

    /// Notes that a fault has reached all its nodes.
    pub(crate) fn complete(&self, key: Key, now: Duration) {
        self.faults.lock().completed.insert(key, now);
    }

    /// When a fault had reached all its nodes, if it has.
    pub(crate) fn completed(&self, key: Key) -> Option<Duration> {
        self.faults.lock().completed.get(&key).copied()
    }

    /// The active faults that have yet to reach all their nodes, without commands.
    pub(crate) fn incomplete(&self) -> BTreeMap<Key, FaultRecord> {
        let faults = self.faults.lock();
        let keys = faults.active.iter().filter(|key| !faults.completed.contains_key(key));
        keys.map(|key| (*key, faults.all[key].clone()))
            .filter(|(_, record)| {
                !matches!(record.fault.kind, FaultKind::Nodes(NodeFault::Command { .. }, _))
            })
            .collect()
    }

    /// Ends a fault. Returns it unless it has ended before.
    pub(crate) fn end(&self, key: Key, now: Duration) -> Option<FaultRecord> {
        let Faults { all, active, separating, .. } = &mut *self.faults.lock();
        let record = all.get_mut(&active.take(&key)?)?;
        record.ended = Some(now);
        if record.fault.kind.keeps_apart() {
            *separating -= 1;
        }
        Some(record.clone())
    }

    /// Whether an active fault can make nodes regard others as down.
    pub(crate) fn separate_nodes(&self) -> bool {
        self.faults.lock().separating > 0
    }

    /// The variable `faults`: each of these ids, with what its faults have done.
    pub(crate) fn json<'a>(
        &self,
        ids: impl Iterator<Item = &'a str>,
        counts: &BTreeMap<Key, Counts>,
        now: Duration,
    ) -> Value {
        let faults = self.faults.lock();
        let shown = ids.map(|id| {
            let (mut sum, mut active, mut lasted) = (Counts::default(), false, Duration::ZERO);
            for key in faults.with_id(id) {
                let record = &faults.all[key];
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

    /// A strike of a nemesis has found no node, or not the write that it was aimed at.
    pub(crate) fn miss(&self, fault: &Fault, why: String) {
        let name = fault.id.as_deref().unwrap_or(fault.name).to_owned();
        self.faults.lock().misses.entry(name).or_insert((0, why)).0 += 1;
    }

    pub(crate) fn record(&self, key: Key) -> Option<FaultRecord> {
        self.faults.lock().all.get(&key).cloned()
    }

    /// Whether a step or a start has undone a fault at a node.
    pub(crate) fn is_released(&self, key: Key, node: &str) -> bool {
        self.record(key).is_none_or(|record| !record.is_active() || record.released.contains(node))
    }

    /// By the name of the fault: how many strikes have missed, and why the first did.
    pub(crate) fn misses(&self) -> BTreeMap<String, (u64, String)> {
        self.faults.lock().misses.clone()
    }
}

impl FaultRecord {
    pub(crate) const fn is_active(&self) -> bool {
        self.ended.is_none()
    }

    /// The nodes that its end has to restore.
    pub(crate) fn held(&self) -> impl Iterator<Item = &str> {
        self.nodes.iter().map(String::as_str).filter(|node| !self.released.contains(*node))
    }

    fn holds(&self, node: &str) -> bool {
        self.held().any(|held| held == node)
    }

    /// Whether steps or starts have undone it at all its nodes.
    fn is_released(&self) -> bool {
        !self.released.is_empty() && self.held().next().is_none()
    }

    /// The fault with its actual duration, if it has ended by itself.
    pub(crate) fn with_duration(&self) -> Fault {
        let mut fault = self.fault.clone();
        if !matches!(fault.kind, FaultKind::Nodes(it, _) if it.is_instant()) && !self.is_released() {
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
