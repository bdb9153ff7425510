//! What the nodes and the switch use during a load, in a world that knows that.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use regatta_node::world::RunUsage;
use regatta_scenario::document::{Figures, NodeUsage};
use regatta_scenario::model::{Load, LoadModel, NodeFigure};
use regatta_scenario::{Scenario, World};

use crate::run::session::StepError;
use crate::world::Cluster;

/// What reports call the switch. No node can have this name.
const SWITCH: &str = "(switch)";
/// A switch that needs this share of its thread has frames waiting most of the time.
const SWITCH_CORES_MAX: f64 = 0.8;
/// The pauses between looks at the memory of programs double from the first to the longest. A look walks the page tables of
/// each process, which can delay a request, so there are few.
const PAUSE_FIRST: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The sum of the time, and the most memory, over the slices of a load.
pub(super) struct Meter {
    has_programs: bool,
    elapsed: Duration,
    used: Option<RunUsage>,
}

impl Meter {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let has_programs = scenario.processes.iter().any(|process| process.program.is_some());
        Self { has_programs, elapsed: Duration::ZERO, used: None }
    }

    /// Adds what is used while `slice` runs.
    pub(super) async fn during<T>(&mut self, cluster: &Cluster, slice: impl Future<Output = T>) -> T {
        let Some(before) = cluster.usage() else { return slice.await };
        let begun = Instant::now();
        let result = tokio::select! {
            biased;
            result = slice => result,
            never = self.watch_memory(cluster), if self.has_programs => match never {},
        };
        self.elapsed += begun.elapsed();

        let (after, used) = (cluster.usage().unwrap_or_default(), self.used.get_or_insert_default());
        if let Some((before, after)) = before.switch.zip(after.switch) {
            let switch = used.switch.get_or_insert_default();
            switch.time += after.time.saturating_sub(before.time);
            switch.overflowed += after.overflowed - before.overflowed;
        }
        for (node, now) in after.nodes {
            let (sum, earlier) = (used.nodes.entry(node).or_default(), before.nodes.get(&node));
            sum.time += now.time.saturating_sub(earlier.map_or(Duration::ZERO, |it| it.time));
            sum.memory_kib = sum.memory_kib.max(now.memory_kib);
        }
        result
    }

    /// A program may have a process for each connection, as PostgreSQL has. Those processes are gone when the load has ended.
    async fn watch_memory(&mut self, cluster: &Cluster) -> Infallible {
        let mut pause = PAUSE_FIRST;
        loop {
            tokio::time::sleep(pause).await;
            pause = PAUSE_MAX.min(pause * 2);

            for (node, now) in cluster.usage().unwrap_or_default().nodes {
                let most = self.used.get_or_insert_default().nodes.entry(node).or_default();
                most.memory_kib = most.memory_kib.max(now.memory_kib);
            }
        }
    }

    /// Adds the sums to the figures of the load.
    ///
    /// # Errors
    /// The figures are those of the switch, and not of the service.
    pub(super) fn add_to(
        self,
        figures: &mut Figures,
        scenario: &Scenario,
        load: &Load,
        world: World,
    ) -> Result<(), StepError> {
        let Some(RunUsage { nodes, switch }) = self.used else { return Ok(()) };
        let cores = |time: Duration| time.div_duration_f64(self.elapsed);

        // By the name of a node or group, and the figure.
        let mut sums = BTreeMap::<(&str, NodeFigure), f64>::new();
        let requests = answered_with_warmup(figures, load);
        for (node, used) in nodes {
            let node = &scenario.nodes[node];
            let usage =
                NodeUsage { node: node.name.clone(), cores: cores(used.time), memory_kib: used.memory_kib };
            figures.breakdown.usage.push(usage);

            let group = (node.group != node.name).then_some(&node.group);
            for name in std::iter::once(&node.name).chain(group) {
                *sums.entry((name, NodeFigure::ProcessorTime)).or_default() +=
                    used.time.as_secs_f64() * 1e6 / requests;
                *sums.entry((name, NodeFigure::Memory)).or_default() += used.memory_kib as f64 / 1024.0;
            }
        }
        for ((nodes, figure), sum) in sums {
            let name = format!("{nodes}.{}", figure.name());
            // No process runs without time and memory, so a 0 was not measured.
            if sum.is_normal() && scenario.why_not_measured(load, &name, world).is_none() {
                figures.named.insert(name, sum);
            }
        }

        let Some(switch) = switch else { return Ok(()) };
        if cores(switch.time) >= SWITCH_CORES_MAX {
            let message = format!(
                "the switch between the nodes was busy for {:.0} % of the time, so it may be the limit; send less",
                100.0 * cores(switch.time)
            );
            return Err(StepError { harness_was_late: true, ..message.into() });
        }

        let breakdown = &mut figures.breakdown;
        breakdown.usage.push(NodeUsage { node: SWITCH.to_owned(), cores: cores(switch.time), memory_kib: 0 });
        breakdown.hindrances.add_many("frame that the switch was too slow for", switch.overflowed);
        Ok(())
    }
}

/// The nodes work in the warm-up too, whose replies are not counted. This assumes that they came at the measured rate.
fn answered_with_warmup(figures: &Figures, load: &Load) -> f64 {
    let rate_in_warmup = match load.model {
        // Its `replies` include the warm-up.
        LoadModel::Flood => 0.0,
        LoadModel::Ramp { rate, .. } => rate,
        _ => figures.rate,
    };
    figures.replies as f64 + rate_in_warmup * load.warmup.as_secs_f64() * load.slices as f64
}
