//! What `scripts/compare` has stored.

use regatta_benches::median;
use serde::Deserialize;

use crate::read;

pub(crate) const REGATTA: &str = "regatta";

/// Where the nodes run, and how many connections the near one has.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Setting(pub(crate) &'static str, pub(crate) u32);

pub(crate) const LOOPBACK: Setting = Setting("two-processes", 1);
pub(crate) const ETHERNET: Setting = Setting("two-processes-mtu1500", 1);
pub(crate) const MANY: Setting = Setting("two-processes", 32);
/// Within one runtime.
pub(crate) const LOCAL: Setting = Setting("", 0);

#[derive(Deserialize)]
pub(crate) struct Run {
    pub(crate) rounds: usize,
    pub(crate) window_ms: u64,
    pub(crate) machine: Machine,
    pub(crate) failures: Vec<Failure>,
    rows: Vec<Row>,
}

#[derive(Deserialize)]
pub(crate) struct Machine {
    pub(crate) cpu: String,
    pub(crate) cores: usize,
    pub(crate) virtual_machine: bool,
    pub(crate) kernel: String,
    pub(crate) tcp_congestion_control: String,
    pub(crate) rustc: String,
    pub(crate) crates: Vec<String>,
}

/// A trial without a figure.
#[derive(Deserialize)]
pub(crate) struct Failure {
    pub(crate) system: String,
}

#[derive(Deserialize)]
struct Local {
    rows: Vec<Row>,
}

/// A measure of one system.
#[derive(Deserialize)]
pub(crate) struct Row {
    system: String,
    #[serde(default)]
    layout: String,
    #[serde(default)]
    connections: u32,
    #[serde(alias = "probe")]
    measure: String,
    unit: String,
    median: Option<f64>,
    /// By round; `None` where the trial failed.
    values: Vec<Option<f64>>,
}

/// Regatta's figure divided by that of another system, over the rounds.
pub(crate) struct Ratio {
    pub(crate) median: f64,
    pub(crate) min: f64,
    pub(crate) max: f64,
}

impl Run {
    pub(crate) fn stored() -> Self {
        let mut run: Self = serde_json::from_str(&read("results/peers/cluster.json")).expect("it is a run");
        let local: Local = serde_json::from_str(&read("results/peers/local.json")).expect("it is a run");
        run.rows.extend(local.rows);
        run
    }

    pub(crate) fn row(
        &self,
        Setting(layout, connections): Setting,
        system: &str,
        measure: &str,
    ) -> Option<&Row> {
        let wanted = (layout, connections, system, measure);
        self.rows.iter().find(|row| (&*row.layout, row.connections, &*row.system, &*row.measure) == wanted)
    }

    pub(crate) fn ratio(&self, setting: Setting, system: &str, measure: &str) -> Option<Ratio> {
        let (ours, theirs) = (self.row(setting, REGATTA, measure)?, self.row(setting, system, measure)?);
        let ratios: Vec<f64> = ours
            .values
            .iter()
            .zip(&theirs.values)
            .filter_map(|(ours, theirs)| Some((*ours)? / (*theirs)?))
            .collect();
        let extreme = |pick: fn(f64, f64) -> f64| ratios.iter().copied().reduce(pick);
        Some(Ratio { median: median(&ratios)?, min: extreme(f64::min)?, max: extreme(f64::max)? })
    }
}

impl Row {
    pub(crate) fn is_better_when_lower(&self) -> bool {
        self.unit == "us" || self.unit.starts_with("bytes")
    }

    /// The median with its unit, and the number of rounds that failed.
    pub(crate) fn figure(&self) -> Option<String> {
        let figure = match (&*self.unit, self.median?) {
            ("us", us) => format!("{us:.0} µs"),
            ("MiB/s", mib) => format!("{mib:.0} MiB/s"),
            (_, bytes) if self.is_better_when_lower() => format!("{bytes:.0} B"),
            (_, rate) if rate >= 999_500.0 => format!("{:.2} M/s", rate / 1e6),
            (_, rate) if rate >= 10_000.0 => format!("{:.0} k/s", rate / 1e3),
            (_, rate) => format!("{:.1} k/s", rate / 1e3),
        };
        match self.values.iter().filter(|value| value.is_none()).count() {
            0 => Some(figure),
            failed => Some(format!("{figure}, {failed} failed")),
        }
    }
}

/// A ratio with two significant digits, or with three between 1 and 2.
pub(crate) fn short(ratio: f64) -> String {
    let decimals = match ratio {
        ..2.0 => 2,
        ..10.0 => 1,
        _ => 0,
    };
    format!("{ratio:.decimals$}")
}
