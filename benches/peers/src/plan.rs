//! What a run measures: its trials, and their order in a round.

use crate::busy::Body;
use crate::layout::Layout;
use crate::stats::Cell;
use crate::systems::{self, Entry};
use crate::trial::Probe;

/// The numbers in flight at which saturation is measured.
pub(crate) const SATURATION: [Probe; 4] =
    [Probe::Saturation(16), Probe::Saturation(64), Probe::Saturation(256), Probe::Saturation(1024)];

/// The trials of a run.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// The trials of every round.
    main: Vec<(Cell, Entry)>,
    /// Those of the first half of the rounds only.
    minor: Vec<(Cell, Entry)>,
}

impl Plan {
    /// Adds each probe to every round, for those of the systems that support it.
    pub(crate) fn add(&mut self, layout: Layout, connections: u32, probes: &[Probe], systems: &[Entry]) {
        for &probe in probes {
            let able = systems.iter().filter(|system| system.can(layout, connections, probe));
            self.main.extend(able.map(|system| (Cell { layout, connections, probe }, *system)));
        }
    }

    /// The wide comparison on plain loopback, and the systems with mutual TLS beside a flood at 100 Mbit/s.
    ///
    /// # Errors
    /// A system is not in this build, or not installed.
    pub(crate) fn published() -> Result<Self, String> {
        use Layout::{TwoProcesses, TwoProcessesShaped};
        use Probe::{Bulk, Busy, Call, Calls, Flood, Loss, RoundTrip, Spawn};

        let single = [RoundTrip, Flood, Bulk, Call, Calls, Spawn];
        // Of all numbers in flight, each system has the two around its best one.
        let few = &SATURATION[1..3];
        let many = &SATURATION[2..];

        let mut minor = Self::default();
        let others = named(&["erlang", "hydra", "ractor-cluster", "kameo", "quinn-yield"])?;
        minor.add(TwoProcesses, 1, &single, &others);
        minor.add(TwoProcesses, 1, few, &named(&["hydra", "kameo"])?);
        minor.add(TwoProcesses, 1, many, &named(&["erlang", "ractor-cluster", "quinn-yield"])?);
        minor.add(TwoProcesses, 1, &[RoundTrip, Call], &named(&["regatta-spins"])?);
        minor.add(TwoProcesses, 1, &[RoundTrip, Bulk], &named(&["udp", "cipher"])?);
        minor.add(TwoProcesses, 1, &[Loss], &named(&["regatta", "rusm-cluster", "quinn-yield"])?);

        let mut plan = Self { main: Vec::new(), minor: minor.main };
        let peers = named(&["regatta", "zenoh-quic", "zenoh-tls", "erlang-tls", "rusm-cluster"])?;
        plan.add(TwoProcesses, 1, &single, &peers);
        plan.add(TwoProcesses, 1, few, &named(&["zenoh-quic", "zenoh-tls", "rusm-cluster"])?);
        plan.add(TwoProcesses, 1, many, &named(&["regatta", "erlang-tls"])?);
        plan.add(TwoProcesses, 32, &SATURATION[3..], &named(&["regatta", "quinn-yield"])?);
        for layout in [TwoProcesses, TwoProcessesShaped] {
            plan.add(layout, 1, &[Busy(Body::Kib), Busy(Body::Mib)], &peers);
        }
        Ok(plan)
    }

    /// Both of Regatta's paths at MTU 1,500: beside the systems with mutual TLS, and beside each other on narrow, long and lossy paths.
    ///
    /// # Errors
    /// As [`published`](Self::published).
    pub(crate) fn headline() -> Result<Self, String> {
        use Layout::{TwoProcessesDistant, TwoProcessesLossy, TwoProcessesMtu1500, TwoProcessesShaped};
        use Probe::{Bulk, Busy, Call, Calls, Flood, RoundTrip};

        let ours = named(&["regatta", "regatta-tcp"])?;
        let mut minor = Self::default();
        for layout in [TwoProcessesShaped, TwoProcessesDistant, TwoProcessesLossy] {
            minor.add(layout, 1, &[Busy(Body::Kib)], &ours);
        }

        let mut plan = Self { main: Vec::new(), minor: minor.main };
        let single =
            [RoundTrip, Flood, Bulk, Call, Calls, Busy(Body::Kib), Busy(Body::Mib), Busy(Body::PacedKib)];
        let all = [ours, named(&["zenoh-quic", "zenoh-tls", "erlang-tls", "rusm-cluster"])?].concat();
        plan.add(TwoProcessesMtu1500, 1, &[&single, &SATURATION[1..]].concat(), &all);
        Ok(plan)
    }

    /// The trials of round `round` of `rounds`, counted from 1. Their order is random, except that trials whose figures are
    /// compared follow each other: the speed of the machine changes within a round.
    pub(crate) fn round(
        &self,
        round: usize,
        rounds: usize,
        random: &mut fastrand::Rng,
    ) -> Vec<(Cell, Entry)> {
        let mut trials = self.main.clone();
        if round <= rounds.div_ceil(2) {
            trials.extend(&self.minor);
        }
        random.shuffle(&mut trials);

        let shuffled = trials.clone();
        trials.sort_by_key(|(cell, _)| shuffled.iter().position(|(other, _)| are_compared(*cell, *other)));
        trials
    }

    /// The versions of its systems that are not crates.
    pub(crate) fn version(&self) -> Option<String> {
        self.main.iter().chain(&self.minor).find_map(|(_, system)| system.version())
    }
}

fn are_compared(one: Cell, other: Cell) -> bool {
    match (one.probe, other.probe) {
        // Each system is compared at its own best number in flight.
        (Probe::Saturation(_), Probe::Saturation(_)) => Cell { probe: other.probe, ..one } == other,
        _ => one == other,
    }
}

fn named(names: &[&str]) -> Result<Vec<Entry>, String> {
    let find = |name: &&str| match systems::named(name) {
        Some(system) if system.installed() => Ok(system),
        Some(_) => Err(format!("{name} is not installed: put Erlang's `erl` and `erlc` on the PATH")),
        None => Err(format!("this build has no {name}: `scripts/compare` builds with all features")),
    };
    names.iter().map(find).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(probes: &[Probe], systems: &[&str]) -> Plan {
        let mut plan = Plan::default();
        plan.add(Layout::TwoProcesses, 1, probes, &named(systems).expect("every build has them"));
        plan
    }

    #[test]
    fn trials_that_are_compared_follow_each_other() {
        let plan = plan(&[&SATURATION[..], &[Probe::Flood, Probe::Bulk]].concat(), &["regatta", "quinn"]);

        for seed in 0..20 {
            let trials = plan.round(1, 1, &mut fastrand::Rng::with_seed(seed));
            let mut kinds: Vec<_> =
                trials.iter().map(|(cell, _)| std::mem::discriminant(&cell.probe)).collect();
            kinds.dedup();
            assert_eq!((trials.len(), kinds.len()), (12, 3));
        }
    }

    #[test]
    fn minor_trials_run_in_the_first_half_of_the_rounds() {
        let plan =
            Plan { minor: plan(&[Probe::Flood], &["quinn"]).main, ..plan(&[Probe::Flood], &["regatta"]) };

        let trials = [1, 2, 3].map(|round| plan.round(round, 3, &mut fastrand::Rng::with_seed(0)).len());
        assert_eq!(trials, [2, 2, 1]);
    }
}
