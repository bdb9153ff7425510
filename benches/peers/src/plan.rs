//! What a run measures: cells, each with the systems that take turns in it.

use crate::layout::Layout;
use crate::stats::Cell;
use crate::systems::{self, Entry};
use crate::trial::Probe;

/// The numbers in flight at which saturation is measured.
pub(crate) const SATURATION: [Probe; 4] =
    [Probe::Saturation(16), Probe::Saturation(64), Probe::Saturation(256), Probe::Saturation(1024)];

/// The cells of a run.
#[derive(Debug, Default)]
pub(crate) struct Plan(pub(crate) Vec<(Cell, Vec<Entry>)>);

impl Plan {
    /// Adds each probe, for those of the systems that support it.
    pub(crate) fn add(&mut self, layout: Layout, connections: u32, probes: &[Probe], systems: &[Entry]) {
        for &probe in probes {
            let able = systems.iter().copied().filter(|system| system.can(layout, connections, probe));
            let cell = Cell { layout, connections, probe };
            match self.0.iter_mut().find(|(known, _)| *known == cell) {
                Some((_, systems)) => systems.extend(able),
                None => self.0.push((cell, able.collect())),
            }
        }
    }

    /// What `docs/PERFORMANCE.md` shows.
    ///
    /// # Errors
    /// A system is not in this build, or not installed.
    pub(crate) fn published() -> Result<Self, String> {
        use Layout::{TwoProcesses, TwoProcessesMtu1500};
        use Probe::{Bulk, Call, Calls, Flood, Loss, RoundTrip, Spawn};

        let messages = [&[RoundTrip, Flood, Bulk][..], &SATURATION].concat();
        let closest = named(&["regatta", "zenoh-quic", "zenoh-tls"])?;
        let others = named(&[
            "erlang-tls",
            "erlang",
            "rusm-cluster",
            "hydra",
            "ractor-cluster",
            "kameo",
            "quinn-yield",
        ])?;

        let mut plan = Self::default();
        for systems in [&closest, &others] {
            plan.add(TwoProcesses, 1, &messages, systems);
            plan.add(TwoProcesses, 1, &[Call, Calls, Spawn], systems);
        }
        plan.add(TwoProcesses, 1, &[RoundTrip, Call], &named(&["regatta-spins"])?);
        plan.add(TwoProcesses, 1, &[RoundTrip, Bulk], &named(&["udp", "cipher"])?);
        plan.add(TwoProcesses, 1, &[Loss], &named(&["regatta", "rusm-cluster", "quinn-yield"])?);
        plan.add(TwoProcesses, 32, &SATURATION[2..], &named(&["regatta", "quinn-yield"])?);
        plan.add(TwoProcessesMtu1500, 1, &messages, &closest);
        Ok(plan)
    }

    /// The versions of its systems that are not crates.
    pub(crate) fn version(&self) -> Option<String> {
        self.0.iter().flat_map(|(_, systems)| systems).find_map(|system| system.version())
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
