//! Ends faults.
//!
//! If faults of one kind overlap at a node, their effect lasts until the last has ended. If their values differ, as they can
//! for `clock`, the active fault that started last decides.

use std::time::Duration;

use futures_util::future::join_all;
use regatta_node::fault::network::Key;
use regatta_node::world::{ContainerChange, NodeCommand, NodeError};
use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::{DiskFault, FaultKind, NodeFault};

use super::injector::{FaultInjector, rule_of};
use super::programs::finish_stop;
use crate::run::session::{FaultOrigin, FaultRecord, Session, StepError};
use crate::world::{Condition, runs_programs};

const HOLDS_CHECKED_EVERY: Duration = Duration::from_millis(50);

/// Whether the end of a fault starts nodes. Such faults end last: their nodes would dial into the others, and delay their end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ending {
    StartsNothing,
    MayStart,
    Starts,
}

impl Ending {
    fn of(record: &FaultRecord) -> Self {
        let FaultKind::Nodes(fault, _) = record.fault.kind else { return Self::StartsNothing };
        match fault {
            _ if fault.is_crash() => Self::Starts,
            NodeFault::Expire
            | NodeFault::Revoke
            | NodeFault::DiskFull { restarts: true }
            | NodeFault::SyncError { restarts: true } => Self::MayStart,
            _ => Self::StartsNothing,
        }
    }
}

impl FaultInjector {
    /// Ends a fault, unless it has ended before. A command is only told to end, because its `undo` may need other faults to end first.
    ///
    /// # Errors
    /// If a node cannot be restored.
    pub(crate) async fn end(&self, key: Key) -> Result<(), StepError> {
        if self.commands.end(key) {
            return Ok(());
        }
        let _under_way = self.ending.read().await;
        self.await_stop(key).await;
        let Some(record) = self.mark_ended(key) else { return Ok(()) };
        let cluster = &self.session.cluster;
        if rule_of(&self.session.scenario, key, &record.fault.kind).is_some() {
            cluster.change_rules(|rules| rules.retain(|rule| rule.key != key)).await;
        }

        match record.fault.kind {
            FaultKind::Nodes(fault, _) if fault.is_crash() => {
                let down: Vec<&str> = record.held().filter(|node| !cluster.is_running(node)).collect();
                self.start_after_fault(&down).await?;
            }
            // All at once, because a node may be busy for seconds with its start or its end.
            FaultKind::Nodes(fault, _) => {
                let lifted = join_all(record.held().map(|node| self.lift(key, fault, node))).await;
                lifted.into_iter().collect::<Result<(), _>>()?;
            }
            _ => {}
        }

        // The nodes of a crash have just dialed by themselves.
        if Ending::of(&record) != Ending::Starts {
            self.repeat_dials();
        }
        self.session.shared.touch();
        Ok(())
    }

    /// The fault `stop` is in force until its nodes are down, even if its `hold` is shorter.
    async fn await_stop(&self, key: Key) {
        let Some(record) = self.session.faults.record(key) else { return };
        if record.is_active() && matches!(record.fault.kind, FaultKind::Nodes(NodeFault::Stop, _)) {
            let since = self.session.points.now().saturating_sub(record.started);
            join_all(record.held().map(|node| finish_stop(&self.session, key, node, since))).await;
        }
    }

    /// Ends a fault at one node, unless that would undo another.
    async fn lift(&self, key: Key, fault: NodeFault, node: &str) -> Result<(), NodeError> {
        if let Some((other_key, other)) = self.latest_with_same_end(fault, node) {
            return if other_key < key { self.return_to(node, other).await } else { Ok(()) };
        }
        self.check_disconnected(key, fault, node);
        self.undo_at(node, fault).await?;

        // Another may have struck while this waited for its turn at the node, and is undone now. Disks take no turns.
        if let Some((later_key, later)) =
            self.latest_with_same_end(fault, node).filter(|_| fault.of_disk().is_none())
        {
            // The node may have ended since.
            let _ended = self.apply(later_key, node, later).await;
        }
        Ok(())
    }

    /// The latest active fault at the node that the end of `fault` would undo.
    fn latest_with_same_end(&self, fault: NodeFault, node: &str) -> Option<(Key, NodeFault)> {
        let latest = |kind| self.session.faults.latest_like(kind, node);
        match fault {
            NodeFault::Expire | NodeFault::Revoke => latest(NodeFault::Expire)
                .into_iter()
                .chain(latest(NodeFault::Revoke))
                .max_by_key(|(key, _)| *key),
            _ => latest(fault),
        }
    }

    async fn undo_at(&self, node: &str, fault: NodeFault) -> Result<(), NodeError> {
        let cluster = &self.session.cluster;
        let is_paused_by_step = self.session.faults.by_steps.lock().paused.contains(node);
        match fault {
            NodeFault::Pause if cluster.is_running(node) && !is_paused_by_step => {
                // While this waits for its turn at the node, a step or another fault may end the node.
                let _ended = cluster.pause(node, false).await;
                Ok(())
            }
            NodeFault::DiskFull { restarts } => self.repair_disk(node, DiskFault::DiskFull, restarts).await,
            NodeFault::SyncError { restarts } => self.repair_disk(node, DiskFault::SyncError, restarts).await,
            NodeFault::CpuHog => cluster.end_condition(node, Condition::CpuHog).await,
            NodeFault::Clock { .. } => {
                cluster.end_condition(node, Condition::ANY_CLOCK).await?;
                cluster.repeat_renewal(node).await
            }
            NodeFault::Expire | NodeFault::Revoke => self.renew(node).await,
            NodeFault::Hostile => cluster.end_condition(node, Condition::Hostile).await,
            NodeFault::Disconnect => cluster.restore_container(node, ContainerChange::Reconnect).await,
            NodeFault::CpuLimit { .. } => cluster.restore_container(node, ContainerChange::Cpus(None)).await,
            NodeFault::MemoryLimit { .. } => {
                cluster.restore_container(node, ContainerChange::Memory(None)).await
            }
            _ => Ok(()),
        }
    }

    /// Starts nodes at the end of a fault. One that a command keeps down starts after that command's `undo`, and one whose
    /// certificate has expired when it gets a new one.
    pub(super) async fn start_after_fault(&self, nodes: &[&str]) -> Result<(), NodeError> {
        let free: Vec<&str> = nodes.iter().copied().filter(|node| !self.starts_after_undo(node)).collect();
        self.session.cluster.start_unless_running(&free, |node| self.has_certificate_fault(node)).await
    }

    fn has_certificate_fault(&self, node: &str) -> bool {
        self.latest_with_same_end(NodeFault::Expire, node).is_some()
    }

    /// Gives a node a valid certificate, and starts it if it has waited for that.
    async fn renew(&self, node: &str) -> Result<(), NodeError> {
        self.session.cluster.renew(node, None, self.session.faults.standing_of(node)).await?;
        self.start_if_awaiting_certificate(node).await
    }

    pub(super) async fn start_if_awaiting_certificate(&self, node: &str) -> Result<(), NodeError> {
        if self.session.cluster.awaits_certificate(node) {
            self.start_after_fault(&[node]).await
        } else {
            Ok(())
        }
    }

    /// Undoes what a fault has changed before a node refused it.
    pub(super) async fn take_back(&self, node: &str, fault: NodeFault) {
        if matches!(fault, NodeFault::Expire | NodeFault::Revoke) && !self.has_certificate_fault(node) {
            // The refusal is reported. This fails for the same reason if the node has a shared key, and then nothing has changed.
            let _unchanged = self.renew(node).await;
        }
    }

    /// Ends a fault that lets a node's calls fail.
    async fn repair_disk(&self, node: &str, fault: DiskFault, restarts: bool) -> Result<(), NodeError> {
        let writes = &self.session.shared.folders.writes;
        let has_refused = writes.has_refused(node, fault);
        writes.end_fault(node, fault);

        // A node that is down stays so until the step or fault that has ended it starts it again.
        if restarts && has_refused && self.session.kill(node).await.is_ok() {
            self.start_after_fault(&[node]).await?;
        }
        Ok(())
    }

    /// Gives a node the values of an active fault again, which a later fault of the same kind had replaced.
    async fn return_to(&self, node: &str, fault: NodeFault) -> Result<(), NodeError> {
        let cluster = &self.session.cluster;
        match fault {
            NodeFault::Clock { offset_ms, drift } => {
                cluster.change_condition(node, Condition::Clock { offset_ms, drift }).await?;
                cluster.repeat_renewal(node).await
            }
            NodeFault::CpuLimit { share } => {
                cluster.restore_container(node, ContainerChange::Cpus(Some(share))).await
            }
            NodeFault::MemoryLimit { bytes } => {
                cluster.restore_container(node, ContainerChange::Memory(Some(bytes))).await
            }
            _ => Ok(()),
        }
    }

    /// Ends a fault beside the steps, where an error has no step to fail.
    pub(crate) async fn end_or_report(&self, key: Key, subject: Subject) {
        if let Err(error) = self.end(key).await {
            self.session.find(Finding::new(Outcome::Internal, subject, error.message));
        }
    }

    /// The active faults that `pick` accepts, in the order in which to end them.
    pub(super) fn in_order_of_ending(&self, pick: impl Fn(&FaultRecord) -> bool) -> Vec<Key> {
        let with =
            |ending| self.session.faults.active_keys(|record| Ending::of(record) == ending && pick(record));
        [Ending::StartsNothing, Ending::MayStart, Ending::Starts].into_iter().flat_map(with).collect()
    }

    /// Waits until the faults of steps that have a `hold` have ended by themselves.
    pub(crate) async fn outlast_holds(&self) {
        let is_held = |it: &FaultRecord| matches!(it.origin, FaultOrigin::Step(_)) && it.fault.hold.is_some();
        while !self.session.faults.active_keys(is_held).is_empty() {
            tokio::time::sleep(HOLDS_CHECKED_EVERY).await;
        }
        drop(self.ending.write().await);
    }

    /// Ends all nemeses, faults and fault points.
    ///
    /// # Errors
    /// If a fault is left.
    pub(crate) async fn heal_all(&self) -> Result<(), StepError> {
        self.over.send_replace(true);
        // A nemesis may be about to strike. After this lock none does.
        let _none = self.striking.lock().await;
        self.end_fault_points().await?;
        for key in self.in_order_of_ending(|_| true) {
            self.end(key).await?;
        }
        // A nemesis or a `hold` may have begun to end a fault.
        drop(self.ending.write().await);
        self.settle_commands().await;
        let left = self.session.faults.active_keys(|_| true).len() + self.session.cluster.fault_rules().len();
        if left > 0 { Err(format!("{left} faults are left after healing all").into()) } else { Ok(()) }
    }

    pub(crate) async fn end_fault_points(&self) -> Result<(), NodeError> {
        let Session { scenario, shared, cluster, world, .. } = &*self.session;
        shared.instruments.end_fault_points();
        if runs_programs(*world) && scenario.fault_points > 0.0 {
            for node in cluster.nodes() {
                cluster.tell(&node.name, NodeCommand::EndFaultPoints).await?;
            }
        }
        Ok(())
    }

    /// Ends the faults with these ids.
    ///
    /// # Errors
    /// If one of them has not started, or cannot be ended.
    pub(crate) async fn heal(&self, ids: &[String]) -> Result<(), StepError> {
        let mut keys = Vec::new();
        for id in ids {
            if !self.session.faults.has_started(id) {
                return Err(format!("the fault `{id}` has not started, so it cannot be healed").into());
            }
            for key in self.session.faults.active_keys(|record| record.fault.id.as_ref() == Some(id)) {
                if self.session.faults.incomplete().contains_key(&key) {
                    // Its nemesis waits for a node, which it would strike after the end.
                    drop(self.striking.lock().await);
                }
                self.end(key).await?;
                keys.push(key);
            }
        }
        self.commands.settle(|key| keys.contains(&key)).await;
        Ok(())
    }
}
