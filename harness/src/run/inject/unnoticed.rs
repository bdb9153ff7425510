//! Notices an `expire` or a `revoke` that ends before every peer has disconnected its node.

use regatta_node::fault::network::Key;
use regatta_scenario::model::NodeFault;

use super::injector::FaultInjector;
use crate::run::session::{FaultOrigin, Gap, Part};

impl FaultInjector {
    /// Is called when a fault ends at a node.
    pub(super) fn check_disconnected(&self, key: Key, fault: NodeFault, node: &str) {
        if !matches!(fault, NodeFault::Expire | NodeFault::Revoke) {
            return;
        }
        let cluster = &self.session.cluster;
        let Some(peer) = cluster.connected_to(node).into_iter().next() else { return };

        let cause = if cluster.paused().contains(&peer) {
            ", which was paused"
        } else if cluster.has_wrong_clock(&peer) {
            ", whose clock was wrong"
        } else {
            "; let it last at least 5 s"
        };
        let why = format!("it ended while `{node}` was still connected to `{peer}`{cause}");
        let record = &self.session.faults.records()[&key];
        match record.origin {
            FaultOrigin::Step(step) => {
                let why = format!("{} did nothing: {why}", record.describe());
                self.session.lack(Gap::idle_fault(Part::Step(step), why));
            }
            FaultOrigin::Nemesis(_) | FaultOrigin::Manual => self.session.faults.miss(&record.fault, why),
        }
    }

    /// The same for the active faults of a node, which a step is about to end.
    pub(super) fn check_active_faults_of(&self, node: &str) {
        for kind in [NodeFault::Expire, NodeFault::Revoke] {
            if let Some((key, fault)) = self.session.faults.latest_like(kind, node) {
                self.check_disconnected(key, fault, node);
            }
        }
    }

    /// The same for the faults that end only with the run.
    pub(crate) fn check_at_end_of_run(&self) {
        self.session.running().iter().for_each(|node| self.check_active_faults_of(node));
    }
}
