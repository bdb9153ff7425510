//! Process groups, with the rules of OTP's `pg`.

use std::future::Future;
use std::iter::repeat_n;

use bytes::Bytes;
use regatta_proto::connection::flow::Flow;
use regatta_proto::id::{Name, Pid, Reference};
use thiserror::Error;

use super::context::Context;
use super::error::SendError;
#[cfg(doc)]
use super::received::Received;
use super::runtime::Runtime;
use super::send_budget;
use crate::sync::atomic::Ordering;

/// Why a process did not join a group.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum JoinGroupError {
    /// The process has ended, or belongs to another runtime.
    #[error("no such process in this runtime")]
    NoProc,
    /// The name is not valid: it must have 1 to 255 bytes and no control characters.
    #[error("invalid name: use 1 to 255 bytes without control characters")]
    BadName,
}

/// Where a message to a group was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GroupSendReport {
    /// Local processes that have it in their mailbox.
    pub processes: usize,
    /// Other nodes that it is on its way to. Each delivers it to its own members.
    pub nodes: usize,
    /// Local processes whose mailbox refused it, nodes that it could not be sent to, and members of the cluster that
    /// this node is still dialling to learn their groups.
    pub failed: usize,
}

/// # Groups
impl Runtime {
    /// Adds a process of this runtime to a group.
    ///
    /// A process may join a group many times, and is a member until it has left as many times. Its memberships end with
    /// it. Processes of this node learn of its end only after it has left its groups, but a process on another node can
    /// get the `Down` first.
    ///
    /// Other nodes list a process at most 1,024 times in one group.
    ///
    /// ```
    /// use regatta::Runtime;
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() {
    /// let rt = Runtime::new();
    /// let workers: Vec<_> = (0..2)
    ///     .map(|_| rt.spawn(|mut ctx| async move { assert_eq!(ctx.recv().await.message().unwrap(), "work") }))
    ///     .collect();
    /// for worker in &workers {
    ///     rt.join_group("workers", worker.pid()).expect("it is alive");
    /// }
    /// let sent = rt.send_group("workers", "work").await;
    /// assert_eq!(sent.processes, 2);
    /// for worker in workers {
    ///     worker.join().await;
    /// }
    /// assert!(rt.group_members("workers").is_empty());
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`JoinGroupError`]; the process did not join.
    pub fn join_group(&self, group: impl AsRef<str>, pid: Pid) -> Result<(), JoinGroupError> {
        let name = Name::new(group).map_err(|_| JoinGroupError::BadName)?;
        let cell = self.local(pid).ok_or(JoinGroupError::NoProc)?;
        self.inner.groups.join(self, name, &cell)
    }

    /// Removes one membership of a process of this runtime. Returns whether it was a member.
    pub fn leave_group(&self, group: impl AsRef<str>, pid: Pid) -> bool {
        self.local(pid).is_some_and(|cell| self.inner.groups.leave(self, group.as_ref(), &cell))
    }

    /// The members of a group, on all nodes. A process is listed as many times as it has joined.
    #[must_use]
    pub fn group_members(&self, group: impl AsRef<str>) -> Vec<Pid> {
        self.inner.groups.members(group.as_ref())
    }

    /// The members of a group that are processes of this runtime. A process is listed as many times as it has joined.
    #[must_use]
    pub fn local_group_members(&self, group: impl AsRef<str>) -> Vec<Pid> {
        let here = self.incarnation();
        let members = self.inner.groups.local_members(group.as_ref(), here).into_iter();
        members.flat_map(|(serial, count)| repeat_n(Pid::new(here, serial), count as usize)).collect()
    }

    /// The groups that have members, in order.
    #[must_use]
    pub fn which_groups(&self) -> Vec<Name> {
        self.inner.groups.names()
    }

    /// The groups that have members and whose names start with `prefix`, in order. It does not read the others.
    #[doc(hidden)]
    #[must_use]
    pub fn groups_starting_with(&self, prefix: &str) -> Vec<Name> {
        let mut names = Vec::new();
        self.inner.groups.each_from(prefix, |name, _, _| {
            let is_wanted = name.as_str().starts_with(prefix);
            names.extend(is_wanted.then(|| name.clone()));
            is_wanted
        });
        names
    }

    /// Notifies the local process `watcher` of each change to a group that this node sees, with
    /// [`Received::GroupJoined`] and [`Received::GroupLeft`]. If a process on another node joins and soon leaves, this node
    /// may see neither change.
    ///
    /// Returns the members at the time of the call: together with the notifications, they are complete and without
    /// duplicates. The group may be empty. Returns `None` if `watcher` is not alive, or the name is not valid.
    pub fn monitor_group(&self, watcher: Pid, group: impl AsRef<str>) -> Option<(Reference, Vec<Pid>)> {
        let name = Name::new(group).ok()?;
        let reference = self.new_reference();
        let members = self.inner.groups.monitor(name, &self.local(watcher)?, reference)?;
        Some((reference, members))
    }

    /// Ends the notifications of [`monitor_group`](Self::monitor_group). Those already in the mailbox stay there. Returns
    /// whether there was such a monitor.
    pub fn demonitor_group(&self, watcher: Pid, reference: Reference) -> bool {
        self.local(watcher).is_some_and(|cell| self.inner.groups.demonitor(&cell, reference))
    }

    /// Sends a message to the members of a group on all nodes. Each process gets it once, however many times it has
    /// joined.
    ///
    /// The message goes to each node once, and that delivers it to the members that it has when the message arrives. The
    /// call waits while too much is queued for a node, but never for a mailbox. Called within a process, the message keeps
    /// its place among the others that the process sends.
    ///
    /// A node knows the members only on the nodes that it is connected to. So without the full mesh, its first send to
    /// any group dials all other nodes, and the report counts each of them as failed until it is connected.
    pub fn send_group(
        &self,
        group: impl AsRef<str>,
        payload: impl Into<Bytes>,
    ) -> impl Future<Output = GroupSendReport> + Send {
        let (group, payload) = (Name::new(group).ok(), payload.into());
        async move { self.send_group_from(self.sender(), group, payload).await }
    }

    pub(crate) async fn send_group_from(
        &self,
        from: u64,
        group: Option<Name>,
        payload: Bytes,
    ) -> GroupSendReport {
        send_budget::spend(payload.len()).await;
        let Some(name) = group else { return GroupSendReport::default() };
        let (mut report, nodes) = self.send_to_local_members(&name, &payload);

        let mut busy = self.send_to_nodes(from, &name, &payload, nodes, &mut report);
        while let Some(remote) = self.remote().filter(|_| !busy.is_empty()) {
            for node in &busy {
                remote.ready_for(*node, Flow::Ordered(from), payload.len()).await;
            }
            busy = self.send_to_nodes(from, &name, &payload, busy, &mut report);
        }
        report
    }

    /// [`send_group`](Self::send_group) that waits for no node. A node for which too much is queued loses the message, so that it
    /// does not hold up the others. The report counts it as failed, and so does
    /// [`RuntimeStats::dropped_overflow`](super::RuntimeStats::dropped_overflow).
    pub async fn publish(&self, name: &Name, payload: Bytes) -> GroupSendReport {
        // A publisher in a loop must let the network and the subscribers run.
        send_budget::spend(payload.len()).await;
        let (mut report, nodes) = self.send_to_local_members(name, &payload);

        let busy = self.send_to_nodes(self.sender(), name, &payload, nodes, &mut report).len();
        if busy > 0 {
            report.failed += busy;
            self.inner.drops.overflow.fetch_add(busy as u64, Ordering::Relaxed);
        }
        report
    }

    /// Also returns one member of each other node.
    fn send_to_local_members(&self, name: &Name, payload: &Bytes) -> (GroupSendReport, Vec<Pid>) {
        // Only a connection tells whether a node has members.
        let unconnected = self.remote().map_or(0, |remote| remote.connect_members());
        let mut report = GroupSendReport { failed: unconnected, ..GroupSendReport::default() };

        let (serials, nodes) = self.inner.groups.receivers(name.as_str(), self.incarnation());
        for serial in serials {
            match self.send_to(serial, payload.clone()) {
                Ok(()) => report.processes += 1,
                Err(_) => report.failed += 1,
            }
        }
        (report, nodes)
    }

    /// Returns the nodes that are busy.
    fn send_to_nodes(
        &self,
        from: u64,
        name: &Name,
        payload: &Bytes,
        nodes: Vec<Pid>,
        report: &mut GroupSendReport,
    ) -> Vec<Pid> {
        let Some(remote) = self.remote().filter(|_| !nodes.is_empty()) else {
            report.failed += nodes.len();
            return Vec::new();
        };

        let results = remote.broadcast(from, name, payload, &nodes);
        let mut busy = Vec::new();
        for (node, result) in nodes.into_iter().zip(results) {
            match result {
                Ok(()) => report.nodes += 1,
                Err(SendError::Busy) => busy.push(node),
                Err(_) => report.failed += 1,
            }
        }
        busy
    }

    /// Delivers a message from another node to the local members of a group.
    pub(crate) fn deliver_group(&self, from: Pid, group: &str, payload: &Bytes) {
        for (serial, _) in self.inner.groups.local_members(group, self.incarnation()) {
            // The sender is not told of a full mailbox. The refusal is counted.
            let _refused = self.deliver_message(&from, serial, payload.clone());
        }
    }

    /// The runtime's node is gone: removes the members of other nodes from all groups.
    pub(crate) fn forget_remote_members(&self) {
        self.inner.groups.forget_remote(self);
    }

    /// Sets how many times a process of another node is a member of a group.
    pub(crate) fn remote_membership(&self, name: &Name, pid: Pid, count: u32) {
        self.inner.groups.set_remote(self, name, pid, count);
    }
}

impl Context {
    /// Adds this process to a group: see [`Runtime::join_group`].
    ///
    /// # Errors
    /// [`JoinGroupError`]; the process did not join.
    pub fn join_group(&self, group: impl AsRef<str>) -> Result<(), JoinGroupError> {
        self.runtime().join_group(group, self.pid())
    }

    /// Removes one membership of this process. Returns whether it was a member.
    pub fn leave_group(&self, group: impl AsRef<str>) -> bool {
        self.runtime().leave_group(group, self.pid())
    }

    /// Notifies this process of the changes to a group: see [`Runtime::monitor_group`]. Returns `None` if the name is not
    /// valid.
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # #[tokio::main] async fn main() {
    /// # let process = Runtime::new().spawn(|mut ctx| async move {
    /// let (_monitor, members) = ctx.monitor_group("workers").unwrap();
    /// assert!(members.is_empty());
    ///
    /// ctx.join_group("workers").unwrap();
    /// assert!(matches!(ctx.recv().await, Received::GroupJoined { pids, .. } if pids == [ctx.pid()]));
    /// # });
    /// # assert_eq!(process.join().await, ExitReason::Normal); }
    /// ```
    pub fn monitor_group(&self, group: impl AsRef<str>) -> Option<(Reference, Vec<Pid>)> {
        self.runtime().monitor_group(self.pid(), group)
    }

    /// Ends the notifications of [`monitor_group`](Self::monitor_group). Those already in the mailbox stay there. Returns
    /// whether there was such a monitor.
    pub fn demonitor_group(&self, reference: Reference) -> bool {
        self.runtime().demonitor_group(self.pid(), reference)
    }

    /// Sends a message to the members of a group on all nodes: see [`Runtime::send_group`].
    pub fn send_group(
        &self,
        group: impl AsRef<str>,
        payload: impl Into<Bytes>,
    ) -> impl Future<Output = GroupSendReport> + Send {
        let (group, payload, from) = (Name::new(group).ok(), payload.into(), self.pid().serial());
        self.runtime().send_group_from(from, group, payload)
    }
}
