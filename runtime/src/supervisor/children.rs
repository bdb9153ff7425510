//! The children of a supervisor, in the order of their start.

use std::collections::{BTreeMap, HashMap};
use std::time::Instant;

use regatta_proto::id::Pid;

use super::control::ChildState;
use super::spec::{ChildSpec, Restart};
use super::strategy::ChildView;
use crate::actor::{Context, TimerRef, foreign};
use crate::server::StartError;

/// A child's place in the order. Never reused.
pub(super) type Key = u64;

#[derive(Debug)]
pub(super) struct Child {
    pub(super) spec: ChildSpec,
    pub(super) state: ChildState,
    /// The next attempt to start it, while it waits for a node or a name.
    pub(super) retry: Option<TimerRef>,
    /// Grows whenever `retry` is replaced.
    pub(super) waits: u64,
    /// What it waits for, as last logged.
    pub(super) awaits: Option<StartError>,
    /// Since when it waits for something that must come within a bound.
    pub(super) bounded_since: Option<Instant>,
    pub(super) restarts: u64,
    pub(super) restarted_at: Option<Instant>,
}

impl Child {
    /// [`Starter::launch_early`](super::starter::Starter::launch_early). The next start reports a panic, which it meets again.
    pub(super) fn launch_early(&mut self, supervisor: &Context) -> bool {
        foreign::catch(|| self.spec.starter.launch_early(supervisor)).unwrap_or(false)
    }
}

#[derive(Debug, Default)]
pub(super) struct Children {
    by_key: BTreeMap<Key, Child>,
    by_pid: HashMap<Pid, Key>,
    /// `None` if ids need not be unique.
    by_id: Option<HashMap<String, Key>>,
    next: Key,
}

impl Children {
    /// Without `unique`, children are found only by pid.
    pub(super) fn new(unique: bool) -> Self {
        Self { by_id: unique.then(HashMap::new), ..Self::default() }
    }

    /// Adds a stopped child at the end.
    pub(super) fn add(&mut self, spec: ChildSpec) -> Key {
        let key = self.next;
        self.next += 1;
        if let Some(ids) = &mut self.by_id {
            ids.insert(spec.id.clone(), key);
        }
        self.by_key.insert(
            key,
            Child {
                spec,
                state: ChildState::Stopped,
                retry: None,
                waits: 0,
                awaits: None,
                bounded_since: None,
                restarts: 0,
                restarted_at: None,
            },
        );
        key
    }

    pub(super) fn remove(&mut self, key: Key) {
        self.set(key, ChildState::Stopped);
        if let Some(child) = self.by_key.remove(&key)
            && let Some(ids) = &mut self.by_id
        {
            ids.remove(&child.spec.id);
        }
    }

    pub(super) fn set(&mut self, key: Key, state: ChildState) {
        let Some(child) = self.by_key.get_mut(&key) else { return };
        if let ChildState::Running(before) = std::mem::replace(&mut child.state, state) {
            self.by_pid.remove(&before);
        }
        if let ChildState::Running(pid) = state {
            child.retry = None;
            child.awaits = None;
            child.bounded_since = None;
            self.by_pid.insert(pid, key);
        }
    }

    pub(super) fn find(&self, key: Key) -> Option<&Child> {
        self.by_key.get(&key)
    }

    pub(super) fn find_mut(&mut self, key: Key) -> Option<&mut Child> {
        self.by_key.get_mut(&key)
    }

    pub(super) fn by_pid(&self, pid: Pid) -> Option<Key> {
        self.by_pid.get(&pid).copied()
    }

    pub(super) fn by_id(&self, id: &str) -> Option<Key> {
        self.by_id.as_ref()?.get(id).copied()
    }

    /// In the order of their start.
    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (Key, &Child)> {
        self.by_key.iter().map(|(key, child)| (*key, child))
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (Key, &mut Child)> {
        self.by_key.iter_mut().map(|(key, child)| (*key, child))
    }

    /// All children, for the strategy.
    pub(super) fn members(&self) -> (Vec<Key>, Vec<ChildView>) {
        self.iter()
            .map(|(key, child)| {
                let running = matches!(child.state, ChildState::Running(_));
                (key, ChildView { restart: child.spec.restart, running })
            })
            .unzip()
    }

    /// A single child, for strategies that do not affect others.
    pub(super) fn member(&self, key: Key) -> (Vec<Key>, Vec<ChildView>) {
        let restart = self.find(key).map_or(Restart::Temporary, |child| child.spec.restart);
        (vec![key], vec![ChildView { restart, running: false }])
    }
}
