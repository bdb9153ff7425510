//! The systems that this build can run.

use crate::erlang;
use crate::hydra::{self, Hydra};
use crate::layout::Layout;
use crate::raw::cipher;
use crate::raw::quinn::Quinn;
use crate::raw::udp::{self, Udp};
use crate::regatta::{DEFAULT, Regatta, SLEEPS, SPINS, TCP};
#[cfg(feature = "remote-actors")]
use crate::remote::{self, Kameo, Ractor};
use crate::rusm::Rusm;
use crate::trial::{self, Outcome, Probe, Trial};
use crate::workload::{Failure, Features, System};
#[cfg(feature = "zenoh")]
use crate::zenoh::{self, Link};

/// One system under test.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry {
    /// The name in results and on the command line.
    pub(crate) name: &'static str,
    features: Features,
    /// The layouts that it supports; all if empty.
    layouts: &'static [Layout],
    /// Which of the probes that its features allow are meant for it.
    only: fn(Probe) -> bool,
    /// Most far nodes.
    connections_max: u32,
    /// Most pairs of client and echo.
    in_flight_max: u32,
    /// Whether it can run on this machine.
    installed: fn() -> bool,
    /// Its version, if it is not a crate.
    version: Option<fn() -> Option<String>>,
    run: fn(&Trial) -> Result<Outcome, Failure>,
}

/// All systems.
pub(crate) const SYSTEMS: &[Entry] = &[
    entry::<Rusm>(),
    entry::<Regatta<DEFAULT>>(),
    entry::<Regatta<SLEEPS>>(),
    entry::<Regatta<SPINS>>(),
    // The relay that drops datagrams carries only UDP.
    Entry { only: |probe| probe != Probe::Loss, ..entry::<Regatta<TCP>>() },
    entry::<Quinn<false>>(),
    entry::<Quinn<true>>(),
    Entry { layouts: udp::LAYOUTS, ..entry::<Udp>() },
    alone::<Hydra>(hydra::LAYOUTS),
    #[cfg(feature = "remote-actors")]
    alone::<Ractor>(remote::LAYOUTS),
    #[cfg(feature = "remote-actors")]
    Entry { in_flight_max: remote::IN_FLIGHT_MAX, ..alone::<Kameo>(remote::LAYOUTS) },
    erlang::<false>("erlang"),
    erlang::<true>("erlang-tls"),
    #[cfg(feature = "zenoh")]
    zenoh("zenoh-quic", |trial| zenoh::run(trial, Link::Quic)),
    #[cfg(feature = "zenoh")]
    zenoh("zenoh-tls", |trial| zenoh::run(trial, Link::Tls)),
    Entry {
        only: |probe| probe == Probe::Bulk,
        ..other("cipher", Features { bulk: true, ..Features::MESSAGES }, cipher::run)
    },
];

/// The earlier name of rusm-cluster on the command line.
pub(crate) const RUSM_ALIAS: &str = "seed";

const fn entry<S: System>() -> Entry {
    Entry { connections_max: u32::MAX, ..other(S::NAME, S::FEATURES, trial::run::<S>) }
}

/// A system that runs its trials itself, over one connection.
const fn other(name: &'static str, features: Features, run: fn(&Trial) -> Result<Outcome, Failure>) -> Entry {
    Entry {
        name,
        features,
        layouts: &[],
        only: |_| true,
        connections_max: 1,
        in_flight_max: u32::MAX,
        installed: || true,
        version: None,
        run,
    }
}

/// A system with one node per operating-system process.
const fn alone<S: System>(layouts: &'static [Layout]) -> Entry {
    Entry { layouts, connections_max: 1, ..entry::<S>() }
}

const fn erlang<const TLS: bool>(name: &'static str) -> Entry {
    Entry {
        layouts: erlang::LAYOUTS,
        installed: erlang::installed,
        version: Some(erlang::version),
        ..other(name, erlang::FEATURES, erlang::run::<TLS>)
    }
}

#[cfg(feature = "zenoh")]
const fn zenoh(name: &'static str, run: fn(&Trial) -> Result<Outcome, Failure>) -> Entry {
    Entry { layouts: zenoh::LAYOUTS, ..other(name, zenoh::FEATURES, run) }
}

/// The system with this name.
pub(crate) fn named(name: &str) -> Option<Entry> {
    let name = if name == RUSM_ALIAS { Rusm::NAME } else { name };
    SYSTEMS.iter().copied().find(|entry| entry.name == name)
}

impl Entry {
    /// Its version, if it is not a crate.
    pub(crate) fn version(self) -> Option<String> {
        self.version.and_then(|version| version())
    }

    /// Whether it can run on this machine.
    pub(crate) fn installed(self) -> bool {
        (self.installed)()
    }

    /// Whether it supports `probe` in this layout, with this number of connections.
    pub(crate) fn can(self, layout: Layout, connections: u32, probe: Probe) -> bool {
        if connections > self.connections_max || !(self.layouts.is_empty() || self.layouts.contains(&layout))
        {
            return false;
        }
        (self.only)(probe)
            && match probe {
                Probe::RoundTrip | Probe::Flood => true,
                Probe::Saturation(in_flight) => in_flight <= self.in_flight_max,
                // The relay is on loopback.
                Probe::Loss => self.features.reliable && !layout.is_shaped(),
                Probe::Bulk => self.features.bulk,
                Probe::Busy(_) => self.features.bulk && connections == 1,
                Probe::Spawn => self.features.spawn,
                Probe::Handshake => self.features.handshake,
                Probe::Call | Probe::Calls => self.features.calls,
            }
    }

    /// Runs a trial in this process.
    pub(crate) fn run(self, trial: &Trial) -> Result<Outcome, Failure> {
        (self.run)(trial)
    }
}
