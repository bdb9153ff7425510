//! Which process a scenario means by a label or by a name on a node, and the nodes that run in this OS
//! process.

use std::collections::BTreeMap;

use litemap::LiteMap;
use parking_lot::Mutex;
use regatta::{ClusterNode, Pid};
use serde::{Deserialize, Serialize};

/// Processes by label and by local name, and nodes by name.
#[derive(Debug, Default)]
pub struct Registry(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    labels: BTreeMap<String, Entry>,
    /// By local name and node, as in `inbox@n2`.
    names: BTreeMap<String, Entry>,
    /// The labels of all processes so far, those that have ended included.
    labels_of: BTreeMap<Pid, String>,
    nodes: LiteMap<String, ClusterNode>,
}

#[derive(Debug, Clone, Copy)]
struct Entry {
    pid: Pid,
    /// Whether it runs in this OS process.
    here: bool,
}

/// Entries of a registry, as data for other OS processes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RegistryEntries {
    labels: BTreeMap<String, Pid>,
    names: BTreeMap<String, Pid>,
}

impl Registry {
    /// Sets the process with a label. `here`: whether it runs in this OS process.
    pub fn set_label(&self, label: &str, pid: Pid, here: bool) {
        let mut state = self.0.lock();
        state.labels.insert(label.to_owned(), Entry { pid, here });
        state.labels_of.insert(pid, label.to_owned());
    }

    /// Sets the process with a name on a node of this OS process, or removes the name.
    pub(crate) fn set_name(&self, name: &str, node: &str, pid: Option<Pid>) {
        let (names, key) = (&mut self.0.lock().names, format!("{name}@{node}"));
        match pid {
            Some(pid) => names.insert(key, Entry { pid, here: true }),
            None => names.remove(&key),
        };
    }

    /// The process with this label.
    pub fn pid(&self, label: &str) -> Option<Pid> {
        self.0.lock().labels.get(label).map(|entry| entry.pid)
    }

    /// The process with a local name, as in `inbox@n2`.
    pub(crate) fn named(&self, name_at_node: &str) -> Option<Pid> {
        self.0.lock().names.get(name_at_node).map(|entry| entry.pid)
    }

    /// The label of a process; its pid if it has none.
    pub fn label(&self, pid: Pid) -> String {
        self.0.lock().labels_of.get(&pid).cloned().unwrap_or_else(|| pid.to_string())
    }

    /// The label that a process has in its runtime, such as the key of an entity, if its node is in this OS process.
    pub(crate) fn label_in_runtime(&self, pid: Pid) -> Option<String> {
        let node = self
            .0
            .lock()
            .nodes
            .values()
            .find(|node| node.runtime().incarnation() == pid.incarnation())
            .cloned()?;
        Some(node.runtime().process_info(pid)?.label?.to_string())
    }

    /// The labels of all processes so far.
    pub fn labels(&self) -> BTreeMap<Pid, String> {
        self.0.lock().labels_of.clone()
    }

    /// The running node of this name, if it is in this OS process.
    pub(crate) fn node(&self, name: &str) -> Option<ClusterNode> {
        self.0.lock().nodes.get(name).cloned()
    }

    /// Whether the node of this process runs in this OS process.
    pub(super) fn runs_here(&self, node: &str, pid: Pid) -> bool {
        let state = self.0.lock();
        state.nodes.get(node).is_some_and(|node| node.runtime().incarnation() == pid.incarnation())
    }

    pub(super) fn add_node(&self, name: &str, node: ClusterNode) {
        self.0.lock().nodes.insert(name.to_owned(), node);
    }

    pub(super) fn remove_node(&self, name: &str) {
        let removed = self.0.lock().nodes.remove(name);
        // Dropped without the lock: a node's end may run anything.
        drop(removed);
    }

    /// The entries of this OS process, or of all.
    pub(crate) fn entries(&self, all: bool) -> RegistryEntries {
        let state = self.0.lock();
        let entries = |of: &BTreeMap<String, Entry>| {
            let chosen = of.iter().filter(|(_, entry)| all || entry.here);
            chosen.map(|(key, entry)| (key.clone(), entry.pid)).collect()
        };
        RegistryEntries { labels: entries(&state.labels), names: entries(&state.names) }
    }

    /// Adds entries of other OS processes.
    pub(crate) fn import(&self, entries: &RegistryEntries) {
        for (label, pid) in &entries.labels {
            self.set_label(label, *pid, false);
        }
        let names = entries.names.iter().map(|(name, pid)| (name.clone(), Entry { pid: *pid, here: false }));
        self.0.lock().names.extend(names);
    }
}
