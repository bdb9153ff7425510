//! Figures in the Bencher Metric Format (BMF), so that Bencher can keep their history.
//!
//! For `bench`, each rate, percentile and cost is a measure whose value is the median of the rounds. `errors` is taken
//! from the worst round, and a lost time is written as 60 s. `gate` writes the gated figures of the head.

use std::collections::BTreeMap;

use clap::ValueEnum;
use regatta_scenario::document::FigureInfo;
use regatta_scenario::document::lost::LOST;
use serde_json::{Map, Value, json};

use crate::bench::{Benchmark, Spread};
use crate::gate::GateResult;

/// JSON has no infinity, and a time that is left out would raise no alert. No response time is recorded as longer than this.
const LOST_US: f64 = 60e6;

/// A version of the format. A project in Bencher reads one of them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum Version {
    /// A benchmark is an object of measures.
    #[value(name = "0")]
    V0,
    /// A benchmark is a list of variants, each with its measures.
    #[default]
    #[value(name = "1")]
    V1,
}

/// The figures of a benchmark or a gate. Each is a separate measure, such as `p99-us`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Measures(BTreeMap<String, Map<String, Value>>);

impl Measures {
    /// The document for `bencher run --adapter json --file`.
    #[must_use]
    pub fn json(&self, version: Version) -> String {
        let benchmark = |(name, measures): (&String, &Map<String, Value>)| match version {
            Version::V0 => (name.clone(), json!(measures)),
            Version::V1 => (name.clone(), json!([{ "measures": measures }])),
        };
        format!("{:#}\n", Value::Object(self.0.iter().map(benchmark).collect()))
    }

    fn add(&mut self, benchmark: &str, figure: &str, Spread { median, min, max }: Spread) {
        // A loss in a single round must show.
        let median = if figure == "errors" { max } else { median };
        let [value, lower, upper] =
            [median, min, max].map(|value| if value == LOST { LOST_US } else { value });
        let metric = json!({ "value": value, "lower_value": lower, "upper_value": upper });
        self.0.entry(benchmark.to_owned()).or_default().insert(figure.replace('_', "-"), metric);
    }

    /// Adds a figure that is named as `load.figure`.
    fn add_metric(&mut self, place: &str, metric: &str, values: &[f64]) {
        let Some(((load, figure), spread)) = metric.rsplit_once('.').zip(Spread::of(values)) else { return };
        self.add(&format!("{place} {load}"), figure, spread);
    }
}

/// Each load is a benchmark. A figure has its median over the rounds, and their range or its interval.
impl From<&Benchmark> for Measures {
    fn from(benchmark: &Benchmark) -> Self {
        let mut measures = Self::default();
        let figures = FigureInfo::all().filter(|it| it.higher_is_better.is_some() || it.name == "errors");
        for load in &benchmark.loads {
            for (name, spread) in figures.clone().filter_map(|it| Some((it.name, load.bounds(it.name)?))) {
                measures.add(&format!("{} in {}", load.title(), load.world), name, spread);
            }
        }
        measures
    }
}

/// The figures of the head.
impl From<&GateResult> for Measures {
    fn from(gate: &GateResult) -> Self {
        let mut measures = Self::default();
        for result in &gate.exact {
            for (metric, value) in &result.values {
                measures.add_metric(&result.scenario, metric, &[*value]);
            }
        }
        // A count that has failed is zero.
        for result in gate.counts.iter().flat_map(|counts| &counts.metrics).filter(|it| it.head[0] > 0.0) {
            measures.add_metric("counts", &result.metric.name, &result.head);
        }
        for result in gate.paired.iter().flat_map(|paired| &paired.metrics) {
            measures.add_metric("paired", &result.metric.name, &result.series.head);
        }
        measures
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_versions_have_only_numbers_and_a_lost_time_is_the_longest() {
        let mut measures = Measures::default();
        measures.add_metric("paired", "add.p99_us", &[7.0, LOST, 5.0]);
        let read = |version| serde_json::from_str::<Value>(&measures.json(version)).expect("it is JSON");

        let p99 = json!({ "p99-us": { "value": 7.0, "lower_value": 5.0, "upper_value": 60e6 } });
        assert_eq!(read(Version::V0), json!({ "paired add": p99 }));
        assert_eq!(read(Version::V1), json!({ "paired add": [{ "measures": p99 }] }));
    }

    #[test]
    fn errors_are_those_of_the_worst_round() {
        let mut measures = Measures::default();
        measures.add_metric("paired", "add.errors", &[0.0, 4.0, 0.0]);
        assert_eq!(measures.0["paired add"]["errors"]["value"], 4.0);
    }
}
