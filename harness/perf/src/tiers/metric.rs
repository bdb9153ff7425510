//! What the gate compares, and the verdicts on it.

use std::path::Path;

use regatta_scenario::exit;
use regatta_scenario::model::{GateRule, Level};
use regatta_scenario::{self as scenario, Scenario, Vocabulary, World};
use regatta_text::name_text;
use serde::{Deserialize, Serialize};

use crate::error::Error;

/// A figure that is compared between two builds.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Metric {
    /// Load and figure: `latency.p50_us`.
    pub name: String,
    /// Whether a higher value is better, as for a rate.
    pub higher_is_better: bool,
    /// The largest accepted change for the worse, as a share of the base's value: 0.08 for 8 %.
    pub threshold: f64,
    /// Whether a worse value fails the gate or is only reported.
    pub level: Level,
}

impl Metric {
    /// The lost requests of a load, of which a build may have no more than the base. Every tier adds this metric by
    /// itself. Its `name` is that of the load's figure `errors`.
    pub(super) fn of_loss(name: &str) -> Self {
        Self { name: name.to_owned(), higher_is_better: false, threshold: 0.0, level: Level::Block }
    }

    pub(crate) fn load_and_figure(&self) -> (&str, &str) {
        self.name.split_once('.').unwrap_or(("", &self.name))
    }

    /// The verdict on a metric that is worse or better than it may be; inconclusive with `notes` that say why.
    pub(super) const fn verdict(&self, notes: &[String], worse: bool, better: bool) -> Verdict {
        match (notes.is_empty(), worse, better, self.level) {
            (false, ..) => Verdict::Inconclusive,
            (true, true, _, Level::Block) => Verdict::Regression,
            (true, true, _, Level::Warn) => Verdict::Warn,
            (true, false, true, _) => Verdict::Improved,
            (true, false, false, _) => Verdict::Pass,
        }
    }
}

/// The verdict on a metric, a scenario or a whole gate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// Not worse than accepted.
    Pass,
    /// Better, as certainly as a regression must be worse.
    Improved,
    /// Worse, but only reported.
    Warn,
    /// Worse.
    Regression,
    /// The measurements do not allow a verdict.
    Inconclusive,
}

impl Verdict {
    /// The verdict over all of `verdicts`: a regression, otherwise inconclusive, otherwise a pass. Metrics that are only
    /// reported do not count.
    pub fn overall(verdicts: impl IntoIterator<Item = (Self, Level)>) -> Self {
        let mut overall = Self::Pass;
        for (verdict, level) in verdicts {
            match verdict {
                Self::Regression => return Self::Regression,
                Self::Inconclusive if level == Level::Block => overall = Self::Inconclusive,
                _ => {}
            }
        }
        overall
    }

    /// Its name, as in JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::Improved => "improved",
            Self::Warn => "warn",
            Self::Regression => "regression",
            Self::Inconclusive => "inconclusive",
        }
    }

    /// Its exit code.
    #[must_use]
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::Pass | Self::Improved | Self::Warn => exit::PASS,
            Self::Regression => exit::REGRESSION,
            Self::Inconclusive => exit::INVALID,
        }
    }
}

/// The load whose lost requests a figure counts, if it does: `ask` for `ask.errors`.
pub(crate) fn losing_load(figure: &str) -> Option<&str> {
    figure.strip_suffix(".errors")
}

/// Refuses to measure programs in a simulation, where a slower program has the same figures.
pub(crate) fn check_not_simulated(scenario: &Scenario, world: World) -> Result<(), Error> {
    if !scenario.simulates_programs(world) {
        return Ok(());
    }
    Err(Error::Usage(format!(
        "`{}` cannot be measured in `sim`, where a program computes in no time; use the world `namespace`",
        scenario.full_title()
    )))
}

/// Refuses a file that sends to a running server. A gate would load that server for minutes, and learn nothing about a build.
pub(crate) fn check_no_url(cells: &[Scenario]) -> Result<(), Error> {
    let Some(cell) = cells.iter().find(|cell| cell.has_url()) else { return Ok(()) };
    Err(Error::Usage(format!(
        "`{}` sends to a `url`, so both builds would measure the same server; use `regatta bench --baseline`",
        name_text(&cell.file)
    )))
}

/// Refuses a metric that the scenario does not measure in this world.
pub(super) fn check_figure(scenario: &Scenario, metric: &str, world: World) -> Result<(), Error> {
    check_not_simulated(scenario, world)?;
    let (id, figure) = metric.split_once('.').unwrap_or_default();
    let load = scenario.loads.iter().find(|load| load.id == id);
    match load.and_then(|load| scenario.why_not_measured(load, figure, world)) {
        Some(why) => Err(format!("`{}` cannot be gated in `{world}`: {why}", name_text(metric)).into()),
        None => Ok(()),
    }
}

/// Reads a scenario with paired gates: its only cell, and the metrics.
pub(crate) fn paired_metrics(file: &Path, vocabulary: &Vocabulary) -> Result<(Scenario, Vec<Metric>), Error> {
    let cells = scenario::load(file, vocabulary).map_err(Error::Scenario)?;
    check_no_url(&cells)?;
    let unsuitable = |why: &str| Error::Usage(format!("{}: {why}", file.display()));
    let [scenario] = <[Scenario; 1]>::try_from(cells).map_err(|cells| {
        unsuitable(&format!("a gate compares one cell, and this file has {}", cells.len()))
    })?;
    let metric = |gate: &regatta_scenario::model::Gate| {
        let (higher_is_better, threshold) = match gate.rule {
            GateRule::Paired { max_decrease: Some(share), .. } => (true, share),
            GateRule::Paired { max_increase: Some(share), .. } => (false, share),
            _ => return None,
        };
        Some(Metric {
            name: format!("{}.{}", gate.load, gate.figure),
            higher_is_better,
            threshold,
            level: gate.level,
        })
    };
    let metrics: Vec<Metric> = scenario.gates.iter().filter_map(metric).collect();
    if metrics.is_empty() { Err(unsuitable("it has no paired [[gate]]")) } else { Ok((scenario, metrics)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each tier that runs in real time, and the self-test, reads its file in this way.
    #[test]
    fn a_gate_refuses_a_file_with_a_url() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("gate.toml");
        let text = "about = 'x'
            worlds = ['inproc']
            node = [{ name = 'n' }]
            load = [{ id = 'it', from = 'n', model = 'closed', http.url = 'http://server.invalid/' }]
            step = [{ load = 'it' }]
            gate = [{ metric = 'it.p50_us', paired.max_increase = '8%' }]";
        std::fs::write(&file, text).expect("the file is written");

        let refusal = paired_metrics(&file, &Vocabulary::default()).expect_err("it is refused").to_string();
        assert!(refusal.contains("sends to a `url`"), "{refusal}");
    }
}
