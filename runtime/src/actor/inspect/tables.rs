//! Local names and groups. Each is read under the lock of its table, so visitors must be quick.

use regatta_proto::id::{Name, Pid};

use crate::actor::runtime::Runtime;

/// Is given a group, its members in order, and the age of the runtime at its last change. Returns whether to go on.
type GroupVisitor<'a> = &'a mut dyn FnMut(&Name, &mut dyn Iterator<Item = Pid>, u64) -> bool;

impl Runtime {
    /// Calls `visit` with each local name and its process, in arbitrary order.
    pub(crate) fn each_name(&self, visit: &mut dyn FnMut(&Name, Pid)) {
        self.inner.registry.each(|name, cell| visit(name, cell.pid()));
    }

    /// Calls `visit` with the groups from `first` on, in order.
    pub(crate) fn each_group_from(&self, first: &str, visit: GroupVisitor<'_>) {
        self.inner.groups.each_from(first, |name, members, at| visit(name, &mut members.keys().copied(), at));
    }
}
