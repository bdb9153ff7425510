//! What `regatta run --live` writes while it runs: one line of JSON for each update.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use regatta_types::words;
use serde::{Deserialize, Serialize};

use super::ScenarioResult;

/// Global names of each node in a frame.
pub const FRAME_NAMES_MAX: usize = 8;
/// Up to this many nodes, frames have the round-trip times and losses of connections.
pub const GAUGED_NODES_MAX: usize = 16;

/// One line.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Update {
    /// The state of the run. A simulation then waits for a line on its standard input.
    Frame(Frame),
    /// A run has ended.
    Ended(Box<Ending>),
}

impl Update {
    /// The line, with its end. Empty if a path in it is not UTF-8.
    #[must_use]
    pub fn line(&self) -> String {
        serde_json::to_string(self).map(|json| json + "\n").unwrap_or_default()
    }
}

/// The end of a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Ending {
    /// Its result.
    pub result: ScenarioResult,
    /// The command that repeats it.
    pub again: String,
    /// The folder that explains it.
    pub folder: Option<PathBuf>,
}

/// A run at one moment.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Frame {
    /// Seconds since the start of the run.
    pub at_s: f64,
    /// What changes with events.
    pub state: RunState,
    /// What changes all the time, for each node.
    pub gauges: Vec<Gauges>,
    /// Messages that the scenario's processes have received so far.
    pub received: u64,
}

/// Nodes, faults, steps and expectations, each in the order of the scenario.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct RunState {
    /// The nodes.
    pub nodes: Vec<NodeState>,
    /// The names of the active faults.
    pub faults: Vec<String>,
    /// The steps.
    pub steps: Vec<Stage>,
    /// The expectations.
    pub expectations: Vec<Stage>,
}

/// A node, and what it believes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeState {
    /// Its name.
    pub name: String,
    /// What is wrong with it, such as `stopped`, `paused` or the name of a fault.
    pub trouble: Option<String>,
    /// How it sees each node, itself included. Empty if it does not run.
    pub beliefs: Vec<Belief>,
    /// What faults do to its packets to each node. Empty without faults.
    pub paths: Vec<PathState>,
    /// The first global names, each with the node of its holder.
    pub names: Vec<(String, String)>,
}

/// What a node has measured.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Gauges {
    /// Its connections.
    pub connections: Vec<ConnectionGauge>,
    /// Its loads, if they have had replies in the last interval.
    pub load: Option<LoadGauge>,
}

/// A connection of a node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ConnectionGauge {
    /// The other node.
    pub peer: String,
    /// The smoothed round-trip time.
    pub rtt_ns: u64,
    /// The share of its [recent](RecentLoss) packets that were lost, from 0 to 1.
    pub loss: f64,
}

/// Turns the packet counters of a node's connections into their loss in the last 3 to 6 s.
#[derive(Debug, Default)]
pub struct RecentLoss {
    /// Sent and lost packets by peer: at the start of the previous window, and of this one.
    windows: [BTreeMap<String, (u64, u64)>; 2],
    window_ends: Duration,
}

impl RecentLoss {
    const WINDOW: Duration = Duration::from_secs(3);

    /// The loss from 0 to 1, given the packets since connecting.
    pub fn share(&mut self, now: Duration, peer: &str, sent: u64, lost: u64) -> f64 {
        let [previous, current] = &mut self.windows;
        if now >= self.window_ends {
            *previous = std::mem::take(current);
            self.window_ends = now + Self::WINDOW;
        }
        current.entry(peer.to_owned()).or_insert((sent, lost));
        // The counters of a new connection start at zero.
        let recent =
            previous.get(peer).and_then(|before| sent.checked_sub(before.0).zip(lost.checked_sub(before.1)));
        let (sent, lost) = recent.unwrap_or((sent, lost));
        // A loss is detected some time after its packet was sent.
        (lost as f64 / sent.max(1) as f64).min(1.0)
    }
}

/// The replies of an interval.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct LoadGauge {
    /// Replies per second.
    pub rate: f64,
    /// The median response time.
    pub p50_ns: u64,
    /// Its 99th percentile.
    pub p99_ns: u64,
}

words! {
    /// How a node sees another.
    #[derive(Serialize, Deserialize)]
    pub enum Belief {
        /// They have not been connected.
        Unknown = "not connected",
        /// They are connected.
        Up = "up",
        /// It is silent.
        Suspect = "suspect",
        /// Only other nodes reach it.
        Unreachable = "unreachable",
        /// No node reaches it.
        Down = "down",
        /// It has left.
        Left = "left",
    }
}

words! {
    /// What faults do to the packets from one node to another.
    #[derive(Serialize, Deserialize)]
    pub enum PathState {
        /// Nothing.
        Clear = "clear",
        /// Some are lost, late or changed.
        Impaired = "impaired",
        /// All are lost.
        Cut = "cut",
    }
}

words! {
    /// How far a step or an expectation has come.
    #[derive(Serialize, Deserialize)]
    pub enum Stage {
        /// It has not begun.
        Pending = "pending",
        /// It is being done or judged.
        Running = "running",
        /// It is done, or was met.
        Passed = "passed",
        /// It has failed.
        Failed = "failed",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_losses_and_old_connections_are_forgotten() {
        let mut loss = RecentLoss::default();
        for (at_s, sent, lost, share) in [
            (0, 1_000, 0, 0.0),
            (3, 1_100, 50, 0.5),
            (5, 1_200, 50, 0.25),
            (6, 1_300, 50, 0.0),
            (7, 10, 1, 0.1),
        ] {
            assert_eq!(loss.share(Duration::from_secs(at_s), "b", sent, lost), share, "at {at_s} s");
        }
    }
}
