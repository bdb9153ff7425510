//! What the nodes and the switch use during a load, in a world that knows that.

use std::time::{Duration, Instant};

use regatta_node::world::RunUsage;
use regatta_scenario::Scenario;
use regatta_scenario::document::{Figures, Hindrances, NodeUsage};

use crate::world::Cluster;

/// What reports call the switch. No node can have this name.
const SWITCH: &str = "(switch)";
/// A switch that needs this share of its thread has frames waiting most of the time.
const SWITCH_CORES_MAX: f64 = 0.8;

/// The sum over the slices of a load.
#[derive(Default)]
pub(super) struct Meter {
    elapsed: Duration,
    used: Option<RunUsage>,
}

impl Meter {
    /// Adds what is used while `slice` runs.
    pub(super) async fn during<T>(&mut self, cluster: &Cluster, slice: impl Future<Output = T>) -> T {
        let Some(before) = cluster.usage() else { return slice.await };
        let begun = Instant::now();
        let result = slice.await;
        self.elapsed += begun.elapsed();

        let (after, used) = (cluster.usage().unwrap_or_default(), self.used.get_or_insert_default());
        used.switch.time += after.switch.time.saturating_sub(before.switch.time);
        used.switch.overflowed += after.switch.overflowed - before.switch.overflowed;
        for (node, now) in after.nodes {
            let (sum, earlier) = (used.nodes.entry(node).or_default(), before.nodes.get(&node));
            sum.time += now.time.saturating_sub(earlier.map_or(Duration::ZERO, |it| it.time));
            sum.memory_kib = now.memory_kib;
        }
        result
    }

    /// Adds the sums to the figures of the load.
    ///
    /// # Errors
    /// The figures are those of the switch, and not of the service.
    pub(super) fn add_to(self, figures: &mut Figures, scenario: &Scenario) -> Result<(), String> {
        let Some(RunUsage { nodes, switch }) = self.used else { return Ok(()) };
        let cores = |time: Duration| time.div_duration_f64(self.elapsed);
        if cores(switch.time) >= SWITCH_CORES_MAX {
            return Err(format!(
                "the switch between the nodes was busy for {:.0} % of the time, so it may be the limit; send less",
                100.0 * cores(switch.time)
            ));
        }

        for (node, used) in nodes {
            figures.log +=
                &NodeUsage::new(scenario.nodes[node].name.clone(), cores(used.time), used.memory_kib).log();
        }
        figures.log += &NodeUsage::new(SWITCH.to_owned(), cores(switch.time), 0).log();

        let mut hindrances = Hindrances::default();
        hindrances.add_many("frame that the switch was too slow for", switch.overflowed);
        figures.log += &hindrances.log();
        Ok(())
    }
}
