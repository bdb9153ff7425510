//! Benchmarks: load scenarios in several rounds, each in fresh processes, as one document.
//!
//! [`measure()`] runs a [`Plan`]. [`store`] keeps the [`Benchmark`], and [`Benchmark::compare`] compares it with an earlier one.
//!
//! Response times of several rounds are merged as histograms; quantiles are never averaged. A figure of several rounds
//! always comes with its range.

// | File | Job |
// |---|---|
// | `measure` | runs the scenarios, round by round, in random order |
// | `merge` | one result per load from all its rounds |
// | `compare` | the changes since a stored run |
// | `settings` | how the loads of two runs differ |
// | `store` | writes and reads the folder of a run |
// | `url` | makes the scenarios for a running server |

mod compare;
mod measure;
mod merge;
mod settings;
pub mod store;
mod url;

use std::collections::BTreeMap;

use regatta_scenario::document::{
    Figures, MARGINS, P95_US, Percentiles, RequestTimes, Stall, Stretch, interval_ends, lost,
};
use regatta_scenario::exit;
use serde::{Deserialize, Serialize};

use crate::results::{Document, Origin};
use crate::stats::median;
use crate::trial::Health;
pub use compare::{Change, Comparison, LOST_SHARE, Rounds};
pub use measure::{Measurement, Plan, measure};
pub use settings::ScenarioFiles;
pub use url::UrlLoad;

/// The result of a benchmark.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Benchmark {
    /// The version of this document.
    pub schema: String,
    /// The name of the run and of its folder.
    pub name: String,
    /// Where the figures come from.
    pub origin: Origin,
    /// The state of the machine.
    pub health: Health,
    /// How often each scenario ran.
    pub rounds: u64,
    /// The seed of the scenarios and of their order.
    pub seed: u64,
    /// Each load, in the order of the files.
    pub loads: Vec<LoadResult>,
    /// Runs without figures, and why.
    pub failures: Vec<String>,
    /// The changes since the stored run that this one is compared with.
    pub comparison: Option<Comparison>,
}

impl Benchmark {
    /// The exit code of the command. A load that loses more than in the baseline is a regression. The result is invalid
    /// if a run has no figures, or if the baseline has none of its loads.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match &self.comparison {
            Some(comparison) if comparison.loses_more() => exit::REGRESSION,
            Some(comparison) if comparison.changes.is_empty() => exit::INVALID,
            _ if !self.failures.is_empty() => exit::INVALID,
            _ => exit::PASS,
        }
    }
}

impl Document for Benchmark {
    const SCHEMA: &'static str = "regatta.bench/4";
}

/// One load of one matrix cell, over all rounds.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LoadResult {
    /// The scenario, by its path in the project: `scenarios/load/latency`.
    pub scenario: String,
    /// The matrix cell, as `[senders=8]`, or nothing.
    pub cell: String,
    /// The world that it ran in.
    pub world: String,
    /// The id of the load.
    pub load: String,
    /// The model of the load: `closed`, `open`, `search` and so on.
    pub model: String,
    /// Whether the load measures latency; otherwise it measures throughput.
    pub is_latency: bool,
    /// The number of rounds with figures.
    pub rounds: u64,
    /// Each figure by its name, over the rounds. The requests that have failed with one kind are the figure `failed: KIND`.
    /// Those that the generator has hindered are `hindered: KIND`.
    pub figures: BTreeMap<String, Spread>,
    /// Response times of all rounds; absent for one-way loads.
    pub times: Option<Percentiles>,
    /// Their distribution: quantiles of all requests from 0 to 1, and times in microseconds. It ends where the lost
    /// requests begin.
    pub distribution: Vec<(f64, f64)>,
    /// Response times over time, in the round with the median rate.
    pub over_time: Vec<Moment>,
    /// Faults during that round, in seconds from the start of the measurement.
    pub faults: Vec<Stretch>,
    /// The rates or numbers in flight that a search or curve tried in that round.
    pub steps: Vec<Figures>,
    /// The index in `steps` of the knee of a curve.
    pub knee: Option<usize>,
}

/// A figure over the rounds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Spread {
    /// The median.
    #[serde(with = "lost")]
    #[cfg_attr(test, schemars(with = "lost::Figure"))]
    pub median: f64,
    /// The lowest value.
    #[serde(with = "lost")]
    #[cfg_attr(test, schemars(with = "lost::Figure"))]
    pub min: f64,
    /// The highest value.
    #[serde(with = "lost")]
    #[cfg_attr(test, schemars(with = "lost::Figure"))]
    pub max: f64,
}

impl Spread {
    /// `None` without values.
    pub(crate) fn of(values: &[f64]) -> Option<Self> {
        Some(Self {
            median: median(values)?,
            min: values.iter().copied().fold(f64::INFINITY, f64::min),
            max: values.iter().copied().fold(f64::NEG_INFINITY, f64::max),
        })
    }
}

/// The quantile of [`P95_US`].
const P95: f64 = 0.95;
/// What the name of a figure begins with that counts one kind of failure.
const FAILED: &str = "failed: ";
/// The same for a kind of hindrance.
const HINDERED: &str = "hindered: ";
/// The same for the processor time and the memory of a node.
const CORES: &str = "cores: ";
const MEMORY_KIB: &str = "memory_kib: ";

/// The response times of one interval.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Moment {
    /// The middle of the interval, in seconds from the start of the measurement.
    pub at_s: f64,
    /// The response times.
    pub times: Percentiles,
}

impl LoadResult {
    /// Scenario, cell and load: `scenarios/load/flood[senders=8]`. A load with the name of its scenario is not repeated.
    #[must_use]
    pub fn title(&self) -> String {
        let name = self.scenario.rsplit('/').next().unwrap_or_default();
        let load = if name == self.load { String::new() } else { format!(" {}", self.load) };
        format!("{}{}{load}", self.scenario, self.cell)
    }

    /// The median of a figure over the rounds.
    #[must_use]
    pub fn median(&self, figure: &str) -> Option<f64> {
        self.figures.get(figure).map(|spread| spread.median)
    }

    /// The 95th percentile of the response times of all rounds, which [`times`](Self::times) has no field for.
    pub(crate) fn p95_us(&self) -> Option<f64> {
        let point = self.distribution.iter().find(|(quantile, _)| *quantile == P95);
        // The distribution ends where the lost requests begin.
        let is_lost = self.times?.p99_us == lost::LOST && self.figures.contains_key(P95_US);
        point.map(|(_, us)| *us).or(is_lost.then_some(lost::LOST))
    }

    /// The median margin of a figure, if a search has estimated that figure.
    pub(crate) fn margin(&self, figure: &str) -> Option<f64> {
        self.median(MARGINS.iter().find(|(estimated, _)| *estimated == figure)?.1)
    }

    /// Where a figure may lie: the range of its rounds, widened to its interval if it has one. The interval does not
    /// shrink with more rounds, because consecutive rounds share the drift of the machine.
    pub(crate) fn bounds(&self, figure: &str) -> Option<Spread> {
        let Spread { median, min, max } = *self.figures.get(figure)?;
        let [low, high] = interval_ends(median, self.margin(figure).unwrap_or(0.0));
        Some(Spread { median, min: min.min(low), max: max.max(high) })
    }

    /// Why requests were lost: each kind, with its count over the rounds.
    pub fn failures(&self) -> impl Iterator<Item = (&str, &Spread)> {
        self.figures.iter().filter_map(|(name, counts)| Some((name.strip_prefix(FAILED)?, counts)))
    }

    /// Each way in which the generator has hindered requests, with its counts in the rounds.
    pub(crate) fn hindrances(&self) -> impl Iterator<Item = (&str, &Spread)> {
        self.figures.iter().filter_map(|(name, counts)| Some((name.strip_prefix(HINDERED)?, counts)))
    }

    /// The names of its requests.
    pub(crate) fn named_requests(&self) -> impl Iterator<Item = &str> {
        let figures = self.figures.keys().filter_map(|name| RequestTimes::split_name(name));
        figures.filter(|(_, figure)| *figure == "replies").map(|(request, _)| request)
    }

    /// Each node whose usage is known, with its cores and its memory in the rounds.
    pub(crate) fn usage(&self) -> impl Iterator<Item = (&str, &Spread, &Spread)> {
        self.figures.iter().filter_map(|(name, cores)| {
            let node = name.strip_prefix(CORES)?;
            Some((node, cores, self.figures.get(&format!("{MEMORY_KIB}{node}"))?))
        })
    }

    /// The share of the requests that each round has lost, from 0 to 1. All rounds count with the median number of requests.
    #[must_use]
    pub fn lost_share(&self) -> Spread {
        let errors =
            self.figures.get("errors").copied().unwrap_or(Spread { median: 0.0, min: 0.0, max: 0.0 });
        let requests = self.median("requests").unwrap_or(0.0).max(errors.max).max(1.0);
        Spread { median: errors.median / requests, min: errors.min / requests, max: errors.max / requests }
    }

    /// The stall that the percentiles of all rounds hide, if the load is a closed one. Its size is a lower bound, because
    /// the [`distribution`](Self::distribution) has only some of the response times. A load with lost requests has none:
    /// reports show its loss instead.
    #[must_use]
    pub fn stall(&self) -> Option<Stall> {
        let in_flight = self.median("in_flight").unwrap_or(0.0) as u64;
        let times = self
            .times
            .filter(|times| times.max_us != lost::LOST && Stall::can_hide_in(&self.model, in_flight))?;

        // From the slowest response down. Each point stands for the responses from its rank up to the next point.
        let mut buckets = vec![(times.max_us, 1)];
        let mut next_rank = times.count;
        for (quantile, us) in self.distribution.iter().rev() {
            let rank = ((quantile * times.count as f64).ceil() as u64).min(next_rank);
            buckets.push((*us, next_rank - rank));
            next_rank = rank;
        }
        Stall::among(times, buckets)
    }
}
