//! Steps and starts that overlap with faults.
//!
//! If a step does at a node what the end of a fault would do, that fault is over at the node. But the end of a fault does not
//! undo a step.
//!
//! So a start ends `crash` and `pause` at its node, `resume` ends `pause`, and `rotate` ends `expire` and `revoke`. `clock`,
//! `cpu-hog` and `hostile` outlast a restart, and apply again before the node's processes start.

use regatta_node::world::NodeError;
use regatta_scenario::model::NodeFault;

use super::injector::FaultInjector;
use crate::run::session::Session;

impl FaultInjector {
    /// The step `pause`.
    pub(crate) async fn pause_in_step(&self, node: &str) -> Result<(), NodeError> {
        // First, because a fault may end while this waits for the node.
        self.session.faults.by_steps.lock().paused.insert(node.to_owned());
        self.session.cluster.pause(node, true).await?;

        // A start of the node during that wait has removed the entry.
        self.session.faults.by_steps.lock().paused.insert(node.to_owned());
        Ok(())
    }

    /// The step `resume`.
    pub(crate) async fn resume_in_step(&self, node: &str) -> Result<(), NodeError> {
        self.session.cluster.pause(node, false).await?;
        self.session.faults.by_steps.lock().paused.remove(node);
        self.release(node, |fault| fault == NodeFault::Pause);
        self.repeat_dials();
        Ok(())
    }

    /// The step `revoke`.
    pub(crate) async fn revoke_in_step(&self, node: &str) -> Result<(), NodeError> {
        self.session.faults.by_steps.lock().revoked.insert(node.to_owned());
        self.session.cluster.revoke(node).await
    }

    /// The step `rotate`.
    pub(crate) async fn rotate_in_step(&self, node: &str) -> Result<(), NodeError> {
        self.session.faults.by_steps.lock().revoked.remove(node);
        self.check_active_faults_of(node);
        self.release(node, |fault| matches!(fault, NodeFault::Expire | NodeFault::Revoke));
        self.session.cluster.rotate(node).await?;
        self.repeat_dials();
        self.start_if_awaiting_certificate(node).await
    }

    /// Is called for each start of a node, before its processes start.
    pub(super) fn note_start(&self, node: &str) {
        self.session.faults.by_steps.lock().paused.remove(node);
        self.release(node, is_undone_by_a_start);

        let Session { faults, cluster, .. } = &*self.session;
        if !faults.active_keys(|_| true).is_empty() || !cluster.paused().is_empty() {
            self.to_dial_again.lock().insert(node.to_owned());
        }
    }

    /// Lets the nodes that have started during faults repeat their failed dials, as nodes with a list of seeds do. This is due
    /// at the end of each fault, because any of them may be the last one that keeps a node apart.
    pub(super) fn repeat_dials(&self) {
        let nodes = self.to_dial_again.lock().clone();
        for node in nodes {
            let session = self.session.clone();
            let to_dial_again = self.to_dial_again.clone();
            self.session.cluster.spawn(async move {
                if session.cluster.repeat_missed_dials_of(&node).await {
                    to_dial_again.lock().remove(&node);
                }
            });
        }
    }

    /// Takes a node out of the faults that `pick` accepts, and ends those that have no node left.
    fn release(&self, node: &str, pick: impl Fn(NodeFault) -> bool) {
        for key in self.session.faults.release(node, pick) {
            self.mark_ended(key);
        }
    }
}

/// A start has a new OS process, and a new container.
const fn is_undone_by_a_start(fault: NodeFault) -> bool {
    fault.is_crash()
        || matches!(
            fault,
            NodeFault::Pause
                | NodeFault::Disconnect
                | NodeFault::CpuLimit { .. }
                | NodeFault::MemoryLimit { .. }
        )
}
