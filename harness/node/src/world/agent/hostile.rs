//! The fault `hostile`: the node sends its peers well-formed frames with random content.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use regatta::hostile::Hostile;
use regatta_scenario::random::Random;
use tokio::time::timeout;

use super::dispatch::Agent;

/// Each peer gets this many frames after each pause: 200 per second.
const FRAMES: usize = 4;
const PAUSE: Duration = Duration::from_millis(20);

impl Agent {
    /// Starts or ends the fault. The frames use the names and groups of the scenario and of the running cluster.
    pub(super) fn set_hostile(&self, on: bool) {
        let (node, changes) = (self.node.clone(), self.hostile_changes.clone());
        let change = changes.fetch_add(1, Relaxed) + 1;
        if !on {
            return;
        }
        let declared =
            self.context.scenario.processes.iter().flat_map(|process| [&process.name, &process.group]);
        let names = declared.flatten().cloned().chain(node.global_names().into_iter().map(|(name, _)| name));
        let seed = Random::apart(self.setup.seed, &format!("hostile {} {change}", node.name())).next_u64();
        let mut hostile = Hostile::new(seed, names.filter_map(|name| name.parse().ok()).collect());
        self.platform.spawn(Box::pin(async move {
            while timeout(PAUSE, node.ended()).await.is_err() && changes.load(Relaxed) == change {
                (0..FRAMES).for_each(|_| node.send_hostile(&mut hostile));
            }
        }));
    }
}
