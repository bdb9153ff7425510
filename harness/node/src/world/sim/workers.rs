//! Blocks the workers of a simulated node: its network goes on, and no process runs.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::ClusterNode;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::executor::{Kind, OwnerId};
use super::simulation::Sim;
use crate::behaviour::Workers;

/// The workers of one start of a node.
pub(super) struct SimWorkers {
    sim: Arc<Sim>,
    owner: OwnerId,
    /// Set while they are blocked. Dropping it ends that early.
    block: Mutex<Option<oneshot::Sender<()>>>,
}

impl SimWorkers {
    pub(super) fn new(sim: Arc<Sim>, owner: OwnerId) -> Self {
        Self { sim, owner, block: Mutex::default() }
    }

    /// Ends a block before its time.
    pub(super) fn release(&self) {
        self.block.lock().take();
    }
}

impl Workers for SimWorkers {
    fn block(self: Arc<Self>, node: ClusterNode, time: Duration) -> Option<oneshot::Receiver<()>> {
        let mut released = {
            let mut block = self.block.lock();
            if block.is_some() {
                return None;
            }
            let (release, released) = oneshot::channel();
            *block = Some(release);
            released
        };

        let culprit = regatta::actor::current();
        node.simulate_blocked(Some(Duration::ZERO), culprit);
        self.sim.executor.block(self.owner, true);

        // Does the part of the fallback thread.
        let (end, ended) = oneshot::channel();
        let workers = self.clone();
        let report = async move {
            let mut lasted = Duration::ZERO;
            while lasted < time {
                let step = REPORT_EVERY.min(time - lasted);
                tokio::select! {
                    biased;
                    _ = &mut released => break,
                    () = sleep(step) => lasted += step,
                }
                node.simulate_blocked(Some(lasted), culprit);
            }

            node.simulate_blocked(None, None);
            workers.release();
            workers.sim.executor.block(workers.owner, false);
            drop(end);
        };
        self.sim.executor.spawn(self.owner, Kind::Process, Box::pin(report));
        Some(ended)
    }

    fn are_blocked(&self) -> bool {
        self.block.lock().is_some()
    }
}

impl fmt::Debug for SimWorkers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimWorkers").field("owner", &self.owner).finish_non_exhaustive()
    }
}

const REPORT_EVERY: Duration = Duration::from_secs(1);
