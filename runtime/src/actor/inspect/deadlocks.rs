//! Cycles among processes that wait in calls.

use std::collections::BTreeMap;

use regatta_proto::id::Pid;

/// A process that waits for the reply to a call.
#[derive(Debug, Clone, Copy)]
pub struct Waiter<'a> {
    /// The process.
    pub pid: Pid,
    /// Its names on its node.
    pub names: &'a [String],
    /// The server that it has called. With `to_name`, only the node of this pid counts.
    pub to: Pid,
    /// The local name on that node, if the call went to one.
    pub to_name: Option<&'a str>,
}

/// Finds the processes that wait for each other. Returns each cycle as indices into `waiters`, a caller before its
/// server. Processes that only wait for a cycle are not part of it.
///
/// The calls must have been pending at the same moment, and each process may be listed once. They may be on any nodes.
///
/// ```
/// use regatta::attach::{Waiter, deadlocks};
/// use regatta::{Incarnation, Pid};
///
/// let pid = |serial| Pid::new(Incarnation::from_raw(1), serial);
/// let calls = |from, to| Waiter { pid: pid(from), names: &[], to: pid(to), to_name: None };
/// assert_eq!(deadlocks(&[calls(1, 2), calls(2, 3), calls(3, 2)]), [[1, 2]]);
/// ```
#[must_use]
pub fn deadlocks(waiters: &[Waiter<'_>]) -> Vec<Vec<usize>> {
    let mut by_pid = BTreeMap::new();
    let mut by_name = BTreeMap::new();
    for (index, waiter) in waiters.iter().enumerate() {
        by_pid.insert(waiter.pid, index);
        by_name.extend(waiter.names.iter().map(|name| ((waiter.pid.incarnation(), name.as_str()), index)));
    }
    let server_of = |waiter: &Waiter<'_>| match waiter.to_name {
        Some(name) => by_name.get(&(waiter.to.incarnation(), name)).copied(),
        None => by_pid.get(&waiter.to).copied(),
    };

    // Each process leads to at most one other, so a path either ends, joins an earlier one, or closes a new cycle.
    let mut is_visited = vec![false; waiters.len()];
    let mut cycles = Vec::new();
    for start in 0..waiters.len() {
        let mut path = Vec::new();
        let mut next = Some(start);
        while let Some(index) = next.filter(|index| !is_visited[*index]) {
            is_visited[index] = true;
            path.push(index);
            next = server_of(&waiters[index]);
        }
        if let Some(first) = path.iter().position(|index| Some(*index) == next) {
            cycles.push(path.split_off(first));
        }
    }
    cycles
}
