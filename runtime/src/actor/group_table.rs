//! The groups of a runtime, and the processes that monitor them.
//!
//! The table and the cell of a local member agree: both change under the table's lock and then the cell's. A process that
//! has ended joins nothing, so that its end finds all its memberships.
//!
//! Changes are put into the mailboxes of a group's monitors under the table's lock, so that all of them see the same order.
//! The processes are woken after it is released.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use regatta_proto::id::{Incarnation, Name, Pid, Reference};

use super::cell::{ProcessCell, Wakeup};
use super::groups::JoinGroupError;
use super::received::Received;
use super::runtime::Runtime;
use crate::sync::RwLock;

/// The groups of one process.
#[derive(Debug, Default)]
pub(crate) struct Grouped {
    /// How many times it is a member, by group.
    joined: BTreeMap<Name, u32>,
    /// The groups that it monitors.
    monitors: BTreeMap<Reference, Name>,
}

impl Grouped {
    /// The groups that it is a member of.
    pub(crate) fn names(&self) -> Vec<Name> {
        self.joined.keys().cloned().collect()
    }
}

/// The groups of one runtime. A group exists while it has members or monitors.
#[derive(Default)]
pub(crate) struct Groups {
    table: RwLock<BTreeMap<Name, Group>>,
}

#[derive(Default)]
struct Group {
    /// How many times each process is a member, on this and other nodes.
    members: BTreeMap<Pid, u32>,
    monitors: BTreeMap<Reference, Arc<ProcessCell>>,
    /// The age of the runtime when its members last changed, in nanoseconds.
    changed_at: u64,
}

impl Group {
    /// Sets how many times a process is a member, and notifies the monitors of the difference.
    fn set(&mut self, rt: &Runtime, name: &Name, pid: Pid, count: u32) -> Vec<Wakeup> {
        let before = match count {
            0 => self.members.remove(&pid),
            _ => self.members.insert(pid, count),
        };
        let before = before.unwrap_or(0);
        let pids = vec![pid; before.abs_diff(count) as usize];
        if pids.is_empty() {
            return Vec::new();
        }
        self.changed_at = rt.age();
        let notify = |(reference, cell): (&Reference, &Arc<ProcessCell>)| {
            let (reference, group, pids) = (*reference, name.clone(), pids.clone());
            let change = if count > before {
                Received::GroupJoined { reference, group, pids }
            } else {
                Received::GroupLeft { reference, group, pids }
            };
            cell.lock().push_signal(cell, change)
        };
        self.monitors.iter().map(notify).collect()
    }

    fn is_empty(&self) -> bool {
        self.members.is_empty() && self.monitors.is_empty()
    }

    /// The members of this node, by serial, and how many times each has joined.
    fn local(&self, here: Incarnation) -> impl Iterator<Item = (u64, u32)> {
        let range = Pid::new(here, 0)..=Pid::new(here, u64::MAX);
        self.members.range(range).map(|(pid, count)| (pid.serial(), *count))
    }

    /// One member of each other node.
    fn nodes(&self, here: Incarnation) -> Vec<Pid> {
        let mut nodes = Vec::new();
        let mut next = self.members.range(..).next();
        while let Some((pid, _)) = next {
            if pid.incarnation() != here {
                nodes.push(*pid);
            }
            let last_of_node = Bound::Excluded(Pid::new(pid.incarnation(), u64::MAX));
            next = self.members.range((last_of_node, Bound::Unbounded)).next();
        }
        nodes
    }
}

impl Groups {
    /// Calls `visit` with each group from the name `first` on, its members, and when they last changed, until it returns
    /// `false`.
    pub(crate) fn each_from(
        &self,
        first: &str,
        mut visit: impl FnMut(&Name, &BTreeMap<Pid, u32>, u64) -> bool,
    ) {
        let table = self.table.read();
        let mut groups = table.range::<str, _>((Bound::Included(first), Bound::Unbounded));
        groups.all(|(name, group)| group.members.is_empty() || visit(name, &group.members, group.changed_at));
    }

    /// The number of groups that have members.
    pub(crate) fn len(&self) -> usize {
        self.table.read().values().filter(|group| !group.members.is_empty()).count()
    }

    /// The names of the groups that have members, in order.
    pub(super) fn names(&self) -> Vec<Name> {
        let table = self.table.read();
        let groups = table.iter().filter(|(_, group)| !group.members.is_empty());
        groups.map(|(name, _)| name.clone()).collect()
    }

    /// The members of a group, each as many times as it has joined.
    pub(super) fn members(&self, name: &str) -> Vec<Pid> {
        self.table.read().get(name).map_or_else(Vec::new, |group| repeated(&group.members))
    }

    /// The members of this node, by serial, and how many times each has joined.
    pub(super) fn local_members(&self, name: &str, here: Incarnation) -> Vec<(u64, u32)> {
        self.table.read().get(name).map_or_else(Vec::new, |group| group.local(here).collect())
    }

    /// The receivers of a message to the group: the serials of local members, and one member of each other node.
    pub(super) fn receivers(&self, name: &str, here: Incarnation) -> (Vec<u64>, Vec<Pid>) {
        let table = self.table.read();
        let Some(group) = table.get(name) else { return Default::default() };
        (group.local(here).map(|(serial, _)| serial).collect(), group.nodes(here))
    }

    pub(super) fn join(
        &self,
        rt: &Runtime,
        name: Name,
        cell: &Arc<ProcessCell>,
    ) -> Result<(), JoinGroupError> {
        let mut table = self.table.write();
        let count = {
            let mut state = cell.lock();
            let grouped = &mut state.relations_mut().ok_or(JoinGroupError::NoProc)?.grouped;
            let count = grouped.get_or_insert_default().joined.entry(name.clone()).or_default();
            *count = count.saturating_add(1);
            *count
        };
        let wakeups = table.entry(name.clone()).or_default().set(rt, &name, cell.pid(), count);
        tell_node(rt, &name, cell.serial(), count);
        drop(table);
        run_all(wakeups);
        Ok(())
    }

    /// Returns whether the process was a member.
    pub(super) fn leave(&self, rt: &Runtime, name: &str, cell: &Arc<ProcessCell>) -> bool {
        let mut table = self.table.write();
        let Some((name, _)) = table.get_key_value(name) else { return false };
        let name = name.clone();
        let count = {
            let mut state = cell.lock();
            let grouped = state.relations_if_any().and_then(|relations| relations.grouped.as_mut());
            let Some(grouped) = grouped else { return false };
            let Some(count) = grouped.joined.get_mut(&name) else { return false };
            *count -= 1;
            let count = *count;
            if count == 0 {
                grouped.joined.remove(&name);
            }
            count
        };
        let group = table.get_mut(&name).expect("the group was just found");
        let wakeups = group.set(rt, &name, cell.pid(), count);
        tell_node(rt, &name, cell.serial(), count);
        if group.is_empty() {
            table.remove(&name);
        }
        drop(table);
        run_all(wakeups);
        true
    }

    /// Returns the members at the time of the call, or `None` if the process has ended.
    pub(super) fn monitor(
        &self,
        name: Name,
        cell: &Arc<ProcessCell>,
        reference: Reference,
    ) -> Option<Vec<Pid>> {
        let mut table = self.table.write();
        let mut state = cell.lock();
        let grouped = state.relations_mut()?.grouped.get_or_insert_default();
        grouped.monitors.insert(reference, name.clone());
        drop(state);
        let group = table.entry(name).or_default();
        group.monitors.insert(reference, cell.clone());
        Some(repeated(&group.members))
    }

    /// Returns whether there was such a monitor.
    pub(super) fn demonitor(&self, cell: &Arc<ProcessCell>, reference: Reference) -> bool {
        let mut table = self.table.write();
        let mut state = cell.lock();
        let grouped = state.relations_if_any().and_then(|relations| relations.grouped.as_mut());
        let Some(name) = grouped.and_then(|grouped| grouped.monitors.remove(&reference)) else {
            return false;
        };
        drop(state);
        let monitor = table.get_mut(&name).and_then(|group| group.monitors.remove(&reference));
        if table.get(&name).is_some_and(Group::is_empty) {
            table.remove(&name);
        }
        drop(table);
        drop(monitor);
        true
    }

    /// Removes the memberships and monitors of a process that has ended.
    pub(crate) fn release(&self, rt: &Runtime, cell: &ProcessCell, grouped: &Grouped) {
        let mut wakeups = Vec::new();
        let mut monitors = Vec::new();
        let mut table = self.table.write();
        for name in grouped.joined.keys() {
            let Some(group) = table.get_mut(name) else { continue };
            wakeups.extend(group.set(rt, name, cell.pid(), 0));
            tell_node(rt, name, cell.serial(), 0);
            if group.is_empty() {
                table.remove(name);
            }
        }
        for (reference, name) in &grouped.monitors {
            let Some(group) = table.get_mut(name) else { continue };
            monitors.extend(group.monitors.remove(reference));
            if group.is_empty() {
                table.remove(name);
            }
        }
        drop(table);
        drop(monitors);
        run_all(wakeups);
    }

    /// Tells a node that has just been attached of all local memberships.
    pub(crate) fn announce(&self, rt: &Runtime) {
        for (name, group) in &*self.table.write() {
            for (serial, count) in group.local(rt.incarnation()) {
                tell_node(rt, name, serial, count);
            }
        }
    }

    /// Sets how many times a process of another node is a member.
    pub(super) fn set_remote(&self, rt: &Runtime, name: &Name, pid: Pid, count: u32) {
        let mut table = self.table.write();
        let group = table.entry(name.clone()).or_default();
        let wakeups = group.set(rt, name, pid, count);
        if group.is_empty() {
            table.remove(name);
        }
        drop(table);
        run_all(wakeups);
    }

    /// Removes all members of other nodes.
    pub(super) fn forget_remote(&self, rt: &Runtime) {
        let here = rt.incarnation();
        let mut wakeups = Vec::new();
        let mut table = self.table.write();
        for (name, group) in table.iter_mut() {
            let remote = group.members.keys().filter(|pid| pid.incarnation() != here);
            for pid in remote.copied().collect::<Vec<_>>() {
                wakeups.extend(group.set(rt, name, pid, 0));
            }
        }
        table.retain(|_, group| !group.is_empty());
        drop(table);
        run_all(wakeups);
    }
}

/// Each process as many times as it is a member.
fn repeated(members: &BTreeMap<Pid, u32>) -> Vec<Pid> {
    members.iter().flat_map(|(pid, count)| std::iter::repeat_n(*pid, *count as usize)).collect()
}

/// Called with the table locked, so that the node learns of changes in order.
fn tell_node(rt: &Runtime, group: &Name, serial: u64, count: u32) {
    if let Some(remote) = rt.remote() {
        remote.membership(group, serial, count);
    }
}

fn run_all(wakeups: Vec<Wakeup>) {
    wakeups.into_iter().for_each(Wakeup::run);
}
