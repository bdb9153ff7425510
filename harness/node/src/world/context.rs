//! What every node of a run is started with.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::Clock;
use regatta_os::NodeIndex;
use regatta_scenario::Scenario;
use regatta_scenario::model::Tcp;
use serde::{Deserialize, Serialize};

use super::pulse::Pulse;
use super::view_parts::ViewParts;
use crate::behaviour::{Behaviours, Setup, SharedState};
use crate::fault::capture::hex;
use crate::history::Logs;
use crate::instrument::ThreadObserver;

/// What every node of a run is started with.
pub struct RunContext {
    /// The scenario.
    pub scenario: Arc<Scenario>,
    /// The behaviours that its processes can have.
    pub behaviours: Behaviours,
    /// What processes and harness share.
    pub shared: Arc<SharedState>,
    /// The clock of the harness and, but for faults, of all nodes.
    pub clock: Arc<dyn Clock>,
    /// The choices that a node in another OS process needs too.
    pub settings: RunSettings,
    /// The secrets of all connections.
    pub keys: Arc<TlsKeyLog>,
    /// The logs of the nodes in this OS process, unless the harness reads its stderr.
    pub logs: Option<Logs>,
    /// The signs of life of the run.
    pub pulse: Arc<Pulse>,
}

impl RunContext {
    /// What the processes of one start of a node begin with, but for label and arguments.
    pub(crate) fn setup(&self, index: NodeIndex, starts_before: u64) -> Setup {
        let name = &self.scenario.nodes[index].name;
        let program = self.scenario.images().find(|(node, ..)| node == name).map(|(_, program, _)| program);
        let image_env = program.map(|it| it.command.env.clone()).unwrap_or_default();
        Setup { starts_before, image_env, ..Setup::of_node(name, self.settings.seed, self.shared.clone()) }
    }

    /// The observer of `always!`, `sometimes!` and `fault_point!` for a thread that runs nodes.
    pub fn observer(&self) -> ThreadObserver {
        ThreadObserver {
            instruments: self.shared.instruments.clone(),
            recorder: self.shared.recorder.clone(),
            seed: self.settings.seed,
            chance: self.scenario.fault_points,
            entity_shortcuts: self.scenario.entity_shortcuts,
            starts_before: 0,
            addresses: Arc::new(
                self.shared.hosts().iter().map(|host| (host.name.clone(), host.ip)).collect(),
            ),
            cluster_uses_tcp: self.scenario.nodes.iter().any(|node| node.tcp != Tcp::Off),
        }
    }
}

/// The choices for all nodes of a run, as data.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct RunSettings {
    /// The run's seed.
    pub seed: u64,
    /// Whether faults can happen at the nodes' sockets.
    pub faults: bool,
    /// Whether messages, the last datagrams and the secrets of connections are recorded. A run that measures
    /// does without.
    pub records: bool,
    /// Whether a live view wants the nodes' gauges.
    pub is_watched: bool,
    /// What the nodes' views contain.
    pub parts: ViewParts,
    /// How often counters are read in real time. Everything else notifies of its changes.
    pub poll_every: Duration,
    /// How many times longer deadlines are in real time.
    pub time_factor: u32,
    /// Whether each node has a container, and with it the network interfaces to itself.
    #[serde(default)]
    pub in_containers: bool,
    /// Whether each node has namespaces. The switch between them then applies the rules of the network, and captures.
    #[serde(default)]
    pub in_namespaces: bool,
}

/// The secrets of connections, as lines of the NSS key log format.
#[derive(Debug, Default)]
pub struct TlsKeyLog(Mutex<Vec<String>>);

impl TlsKeyLog {
    /// Adds the lines of another OS process.
    pub(crate) fn extend(&self, lines: Vec<String>) {
        self.0.lock().extend(lines);
    }

    /// Removes and returns all lines.
    pub fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock())
    }
}

impl rustls::KeyLog for TlsKeyLog {
    fn log(&self, label: &str, client_random: &[u8], secret: &[u8]) {
        self.extend(vec![format!("{label} {} {}", hex(client_random), hex(secret))]);
    }
}
