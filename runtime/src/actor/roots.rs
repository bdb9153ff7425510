//! The roots of a runtime's supervision trees, and the order in which they stop.
//!
//! A *root* is a supervisor, a global server or the child of another node's supervisor that has no such process above it. What
//! is started later may depend on what runs already, so roots stop latest first, as the applications of OTP do. Servers that are
//! roots stop together if no supervisor was started between them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use regatta_proto::id::Pid;
use regatta_proto::reason::ExitReason;

use super::cell::{
    ENDS_WITH_NODE, HAS_STARTED, IS_SERVER, IS_SUPERVISOR, Observers, ProcessCell, TRAPS_EXITS,
};
use super::process::ProcessHandle;
use super::relations::Link;
use super::runtime::Runtime;
use super::{exit, links};

/// Which roots to stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Roots {
    /// Those with a server that another node will take over, and all later ones.
    ToHandOver,
    /// Those that are later than all of these servers.
    AfterHandOver,
    All,
}

impl Runtime {
    /// Stops roots, and returns when none is left that ran at the call.
    ///
    /// No supervisor here limits the time of a root that is a server. When `impatience` ends, the earlier roots stop beside it.
    pub(crate) async fn stop_roots<F: Future>(&self, which: Roots, impatience: impl Fn() -> F) {
        if planted!(LeaveSkipsSupervisors) {
            let mut servers = Vec::new();
            self.inner
                .table
                .scan(|_, cell| cell.has(ENDS_WITH_NODE), &mut |cell| servers.push(ProcessHandle { cell }));
            servers.iter().for_each(|server| self.ask_to_end(server, ExitReason::Shutdown));
        }

        let last = self.inner.table.reserved();
        let mut late = BTreeMap::new();
        // A root may leave processes behind that are roots from then on.
        loop {
            let mut roots = self.roots(which);
            roots.retain(|root| root.serial() <= last && !late.contains_key(&root.serial()));
            if roots.is_empty() {
                break;
            }

            // A thousand rooms must not wait for each other, so servers between two supervisors stop together.
            let together = |one: &Arc<ProcessCell>, other: &Arc<ProcessCell>| {
                !one.has(IS_SUPERVISOR) && !other.has(IS_SUPERVISOR)
            };
            for batch in roots.chunk_by(together).rev() {
                let batch = Vec::from_iter(batch.iter().map(|cell| ProcessHandle { cell: cell.clone() }));
                batch.iter().for_each(|root| self.ask_to_end(root, ExitReason::Shutdown));
                tokio::select! {
                    biased;
                    () = join_all(&batch) => {}
                    _ = impatience(), if !batch[0].cell.has(IS_SUPERVISOR) => {
                        late.extend(batch.iter().map(|root| (root.pid().serial(), root.clone())));
                    }
                }
            }
        }

        // Otherwise the earlier roots are still to be stopped.
        if which == Roots::All {
            join_all(late.values()).await;
        }
    }

    /// In the order of their start.
    pub(crate) fn roots(&self, which: Roots) -> Vec<Arc<ProcessCell>> {
        let kinds = IS_SUPERVISOR | ENDS_WITH_NODE;
        let mut roots = BTreeMap::new();
        let mut to_hand_over = BTreeSet::new();
        self.inner.table.scan(|_, cell| cell.has(kinds), &mut |cell| {
            let ancestors =
                std::iter::successors(self.linked_parent(&cell), |below| self.linked_parent(below));
            let root = ancestors.filter(|above| above.has(kinds)).last().unwrap_or_else(|| cell.clone());
            if cell.has(ENDS_WITH_NODE) && cell.has(IS_SERVER) {
                to_hand_over.insert(root.serial());
            }
            roots.insert(root.serial(), root);
        });

        let first = match which {
            Roots::ToHandOver => to_hand_over.first().copied().unwrap_or(u64::MAX),
            Roots::AfterHandOver => to_hand_over.last().map_or(u64::MAX, |last| last + 1),
            Roots::All => 0,
        };
        roots.split_off(&first).into_values().collect()
    }

    /// Asks a process to end. A server first handles the requests that it has, and runs `terminate`.
    pub(crate) fn ask_to_end(&self, process: &ProcessHandle, reason: ExitReason) {
        let cell = &process.cell;
        if cell.has(IS_SERVER) {
            let wakeup = cell.lock().stop_in_order(cell, reason);
            wakeup.run();
        } else {
            exit::take_exit(cell, self.node_pid(), reason);
        }
    }

    /// Stops the servers that an ending server has started with a link, latest first. Otherwise they would still be saving their
    /// state when their parent's earlier siblings stop, or when its successor starts.
    pub(crate) async fn stop_linked_servers(&self, parent: &Arc<ProcessCell>) {
        let links = parent.lock().relations_if_any().map(|my| my.links.clone()).unwrap_or_default();
        for (pid, link) in links.into_iter().rev() {
            let is_child =
                |cell: &Arc<ProcessCell>| cell.has(HAS_STARTED) && cell.meta.parent == parent.serial();
            let Some(cell) = self.local(pid).filter(|cell| link == Link::Active && is_child(cell)) else {
                continue;
            };

            let child = ProcessHandle { cell };
            self.ask_to_end(&child, ExitReason::Shutdown);
            child.join().await;
        }
    }

    /// Whether anything but the processes in `below` will learn that a supervisor has failed, and can act on that. A linked process
    /// that does not trap exits only passes the failure on.
    pub(crate) fn is_observed(
        &self,
        supervisor: &Arc<ProcessCell>,
        below: impl Iterator<Item = Pid>,
    ) -> bool {
        let mut seen: BTreeSet<Pid> = below.chain([supervisor.pid()]).collect();
        let mut ending = vec![supervisor.clone()];
        let mut all_watchers = Vec::new();
        while let Some(cell) = ending.pop() {
            let Observers { is_joined, watchers, linked } = cell.observers();
            if is_joined {
                return true;
            }
            all_watchers.extend(watchers);
            for pid in linked.into_iter().filter(|pid| seen.insert(*pid)) {
                match self.local(pid) {
                    // A server ends with its parent, even if it traps exits.
                    Some(other) if other.has(IS_SERVER) && self.parent(&other) == Some(cell.pid()) => {}
                    Some(other) if !other.has(TRAPS_EXITS) => ending.push(other),
                    None if self.is_here(pid) => {}
                    _ => return true,
                }
            }
        }

        let ends_too = |watcher: Pid| {
            let mut above = std::iter::successors(self.local(watcher), |below| self.linked_parent(below));
            above.any(|cell| seen.contains(&cell.pid()))
        };
        all_watchers.into_iter().any(|watcher| !ends_too(watcher))
    }

    /// A parent on this node whose end would reach the process.
    fn linked_parent(&self, cell: &Arc<ProcessCell>) -> Option<Arc<ProcessCell>> {
        // A parent is older than its child, which also ends every walk upwards.
        let parent =
            self.parent(cell).filter(|parent| parent.serial() < cell.serial() && links::has(cell, *parent));
        self.local(parent?)
    }
}

async fn join_all<'a>(processes: impl IntoIterator<Item = &'a ProcessHandle>) {
    for process in processes {
        process.join().await;
    }
}
