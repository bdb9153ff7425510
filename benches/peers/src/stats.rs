//! Means, spreads and ratios over the rounds.
//!
//! A ratio comes from the ratios within single rounds, in which both systems ran one after the other. A failed trial is a gap
//! in its series, not a zero.

use std::collections::{BTreeMap, BTreeSet};

use regatta_benches::{Ratio, geometric_mean, median};
use serde::Serialize;

use crate::busy::Body;
use crate::layout::Layout;
use crate::trial::{Outcome, Probe};

/// What is measured, in which layout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cell {
    /// Where the nodes run.
    pub(crate) layout: Layout,
    /// Far nodes, each connected to the near one.
    pub(crate) connections: u32,
    /// What is measured.
    pub(crate) probe: Probe,
}

/// A figure of a system in one layout, over all rounds.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Row {
    /// The name of the system.
    pub(crate) system: String,
    /// Where its nodes ran.
    pub(crate) layout: Layout,
    /// Far nodes, each connected to the near one.
    pub(crate) connections: u32,
    /// The name of the figure.
    pub(crate) measure: String,
    /// The unit.
    pub(crate) unit: &'static str,
    /// Pairs of client and echo, for saturation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) in_flight: Option<u32>,
    /// Geometric mean over the rounds, and the arithmetic one of a share; none if all failed.
    pub(crate) mean: Option<f64>,
    /// Median of the rounds.
    pub(crate) median: Option<f64>,
    /// Least of the rounds.
    pub(crate) min: Option<f64>,
    /// Greatest of the rounds.
    pub(crate) max: Option<f64>,
    /// Rounds with a figure.
    pub(crate) rounds: usize,
    /// Rounds without one.
    pub(crate) failed: usize,
    /// Geometric mean over the rounds of this figure divided by that of the base in the same round. None if no round has both
    /// above zero.
    pub(crate) ratio: Option<f64>,
    /// The 95 % confidence interval of the ratio, if it rests on several rounds.
    pub(crate) ratio_interval: Option<[f64; 2]>,
    /// The figure of each round; none where it failed.
    pub(crate) values: Vec<Option<f64>>,
}

/// All outcomes so far, by round.
#[derive(Debug)]
pub(crate) struct Results {
    base: String,
    outcomes: BTreeMap<(Cell, String), Vec<Option<Outcome>>>,
}

impl Results {
    /// No outcomes yet. Systems are compared with `base`.
    pub(crate) fn new(base: impl Into<String>) -> Self {
        Self { base: base.into(), outcomes: BTreeMap::new() }
    }

    /// The system that the others are compared with.
    pub(crate) fn base(&self) -> &str {
        &self.base
    }

    /// Adds the outcome of one round, `None` for a failure. A system may leave the run early, but skip no round.
    pub(crate) fn add(&mut self, cell: Cell, system: &str, outcome: Option<Outcome>) {
        self.outcomes.entry((cell, system.into())).or_default().push(outcome);
    }

    /// The rows of the main measures, and those of all others.
    pub(crate) fn rows(&self) -> (Vec<Row>, Vec<Row>) {
        let every = self.outcomes.iter().flat_map(|((cell, system), rounds)| {
            figures(cell.probe, rounds)
                .into_iter()
                .map(|figure| self.compare((*cell, system), *cell, &figure))
        });
        let (mut rows, mut extra): (Vec<_>, Vec<_>) =
            every.partition(|row| row.in_flight.is_none() && MAIN.contains(&row.measure.as_str()));
        rows.extend(self.saturation());
        for list in [&mut rows, &mut extra] {
            list.sort_by_key(|row| self.order(row));
        }
        (rows, extra)
    }

    /// A row for each system, layout and number of connections: its saturation at the number in flight with the highest mean.
    fn saturation(&self) -> Vec<Row> {
        let mut best: BTreeMap<(Layout, u32, &str), (f64, Cell)> = BTreeMap::new();
        for ((cell, system), rounds) in &self.outcomes {
            if matches!(cell.probe, Probe::Saturation(_)) {
                let mean = geometric_mean(&present(rounds, SATURATION)).unwrap_or(0.0);
                let entry = best.entry((cell.layout, cell.connections, system)).or_insert((mean, *cell));
                if mean > entry.0 {
                    *entry = (mean, *cell);
                }
            }
        }
        let rows = best.iter().map(|((layout, connections, system), (_, cell))| {
            let base = best.get(&(*layout, *connections, self.base.as_str())).map_or(cell, |(_, cell)| cell);
            self.compare((*cell, system), *base, SATURATION)
        });
        rows.collect()
    }

    /// The row of a figure in `cell`, compared with that of the base system in the cell `base`.
    fn compare(&self, (cell, system): (Cell, &str), base: Cell, figure: &str) -> Row {
        let rounds = &self.outcomes[&(cell, system.to_owned())];
        let base = self.outcomes.get(&(base, self.base.clone()));
        let values = present(rounds, figure);
        let ratio = base.and_then(|base| Ratio::of(&by_round(rounds, figure), &by_round(base, figure)));

        Row {
            system: system.into(),
            layout: cell.layout,
            connections: cell.connections,
            measure: figure.into(),
            unit: unit(figure),
            in_flight: if let Probe::Saturation(k) = cell.probe { Some(k) } else { None },
            mean: mean(&values, unit(figure)),
            median: median(&values),
            min: values.iter().copied().reduce(f64::min),
            max: values.iter().copied().reduce(f64::max),
            rounds: values.len(),
            failed: rounds.len() - values.len(),
            ratio: ratio.map(|ratio| ratio.mean),
            ratio_interval: ratio.and_then(|ratio| ratio.interval),
            values: by_round(rounds, figure),
        }
    }

    fn order(&self, row: &Row) -> Place {
        let place = MAIN.iter().position(|name| *name == row.measure).unwrap_or(MAIN.len());
        let (measure, system) = (row.measure.clone(), row.system.clone());
        (row.layout, row.connections, place, measure, row.in_flight, system != self.base, system)
    }
}

/// The sort key of a row: layout, connections, measure in the order of [`MAIN`], number in flight, and the base first.
type Place = (Layout, u32, usize, String, Option<u32>, bool, String);

fn mean(values: &[f64], unit: &str) -> Option<f64> {
    // One round with a share of zero would make the geometric mean zero.
    if unit == "share" && !values.is_empty() {
        return Some(values.iter().sum::<f64>() / values.len() as f64);
    }
    geometric_mean(values)
}

fn by_round(rounds: &[Option<Outcome>], figure: &str) -> Vec<Option<f64>> {
    rounds.iter().map(|outcome| outcome.as_ref()?.get(figure).copied()).collect()
}

fn present(rounds: &[Option<Outcome>], figure: &str) -> Vec<f64> {
    rounds.iter().flatten().filter_map(|outcome| outcome.get(figure).copied()).collect()
}

/// The names of all figures in `rounds`, and of those that a successful round would have.
fn figures(probe: Probe, rounds: &[Option<Outcome>]) -> BTreeSet<String> {
    let expected: &[&str] = match probe {
        Probe::RoundTrip => &["rtt_p50_us", "rtt_p99_us"],
        Probe::Saturation(_) => &[SATURATION],
        Probe::Loss => &["loss_rt_per_s", "loss_p50_us", "loss_p99_us"],
        Probe::Flood => &["flood_msgs_per_s"],
        Probe::Bulk => &["bulk_mib_per_s"],
        Probe::Spawn => &["spawn_p50_us"],
        Probe::Handshake => &["handshake_p50_us"],
        Probe::Call => &["call_p50_us"],
        Probe::Calls => &["calls_per_s"],
        Probe::Busy(Body::Kib) => {
            &["beside_1kib_p50_us", "beside_1kib_p99_us", "beside_1kib_flood_mib_per_s"]
        }
        Probe::Busy(Body::PacedKib) => {
            &["beside_paced_p50_us", "beside_paced_p99_us", "beside_paced_flood_mib_per_s"]
        }
        Probe::Busy(Body::Mib) => {
            &["beside_1mib_p50_us", "beside_1mib_p99_us", "beside_1mib_flood_mib_per_s"]
        }
    };
    let seen = rounds.iter().flatten().flat_map(|outcome| outcome.keys().cloned());
    seen.chain(expected.iter().map(ToString::to_string)).collect()
}

fn unit(figure: &str) -> &'static str {
    match figure {
        SATURATION | "loss_rt_per_s" => "round trips/s",
        "calls_per_s" => "calls/s",
        "flood_msgs_per_s" => "messages/s",
        "out_of_order" | "flood_lost" => "share",
        "flood_backlog_msgs" => "messages",
        "flood_rss_peak_mib" => "MiB",
        _ if figure.ends_with("_mib_per_s") => "MiB/s",
        _ if figure.ends_with("_unanswered") => "share",
        _ if figure.ends_with("_us") => "us",
        _ if figure.ends_with("_cores") => "cores",
        _ => "count",
    }
}

const SATURATION: &str = "saturation_rt_per_s";
const MAIN: [&str; 24] = [
    "rtt_p50_us",
    "rtt_p99_us",
    "rtt_cpu_us",
    SATURATION,
    "loss_rt_per_s",
    "loss_p50_us",
    "loss_p99_us",
    "flood_msgs_per_s",
    "out_of_order",
    "bulk_mib_per_s",
    "call_p50_us",
    "calls_per_s",
    "spawn_p50_us",
    "handshake_p50_us",
    "beside_1kib_p50_us",
    "beside_1kib_p99_us",
    "beside_1kib_flood_mib_per_s",
    "beside_1mib_p50_us",
    "beside_1mib_p99_us",
    "beside_1mib_flood_mib_per_s",
    "beside_paced_p50_us",
    "beside_paced_p99_us",
    "beside_paced_flood_mib_per_s",
    "beside_paced_cpu_cores",
];

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(figure: &str, value: f64) -> Option<Outcome> {
        Some([(figure.to_owned(), value)].into())
    }

    fn rounded(figure: Option<f64>) -> Option<f64> {
        figure.map(|figure| (figure * 1e6).round() / 1e6)
    }

    fn cell(layout: Layout, probe: Probe) -> Cell {
        Cell { layout, connections: 1, probe }
    }

    #[test]
    fn a_ratio_is_taken_round_by_round() {
        let mut results = Results::new("peer");
        // The machine is twice as slow in each later round; the ratio stays 0.5.
        for (peer, ours) in [(10.0, 5.0), (20.0, 10.0), (40.0, 20.0)] {
            results.add(cell(Layout::TwoProcesses, Probe::RoundTrip), "peer", outcome("rtt_p50_us", peer));
            results.add(cell(Layout::TwoProcesses, Probe::RoundTrip), "regatta", outcome("rtt_p50_us", ours));
        }
        let rows = results.rows().0;
        let ours = rows.iter().find(|row| row.system == "regatta" && row.measure == "rtt_p50_us");
        let ours = ours.expect("the row is there");
        assert_eq!((rounded(ours.mean), rounded(ours.ratio), ours.rounds), (Some(10.0), Some(0.5), 3));
        assert_eq!(ours.ratio_interval.map(|ends| ends.map(Some).map(rounded)), Some([Some(0.5); 2]));
    }

    #[test]
    fn a_failed_round_is_counted_and_its_partner_is_not_compared() {
        let mut results = Results::new("peer");
        for (peer, ours) in [(Some(4.0), Some(8.0)), (Some(1.0), None), (None, Some(100.0))] {
            for (system, value) in [("peer", peer), ("regatta", ours)] {
                let outcome = value.and_then(|value| outcome("flood_msgs_per_s", value));
                results.add(cell(Layout::OneProcess2w, Probe::Flood), system, outcome);
            }
        }
        let rows = results.rows().0;
        let ours = rows.iter().find(|row| row.system == "regatta" && row.measure == "flood_msgs_per_s");
        let ours = ours.expect("the row is there");
        assert_eq!((ours.rounds, ours.failed, rounded(ours.ratio)), (2, 1, Some(2.0)));
        assert_eq!(ours.values, [Some(8.0), None, Some(100.0)]);
    }

    #[test]
    fn a_cell_whose_every_round_failed_still_has_its_rows() {
        let mut results = Results::new("peer");
        results.add(cell(Layout::OneProcess2w, Probe::RoundTrip), "peer", None);
        results.add(cell(Layout::OneProcess2w, Probe::Saturation(16)), "peer", None);
        let rows = results.rows().0;
        let names: Vec<_> = rows.iter().map(|row| (row.measure.as_str(), row.median, row.failed)).collect();
        let expected = ["rtt_p50_us", "rtt_p99_us", "saturation_rt_per_s"].map(|name| (name, None, 1));
        assert_eq!(names, expected);
    }

    #[test]
    fn saturation_compares_the_best_of_each_system() {
        let mut results = Results::new("peer");
        for (k, peer, ours) in [(16, 50.0, 10.0), (64, 40.0, 200.0)] {
            results.add(
                cell(Layout::RuntimePerNode, Probe::Saturation(k)),
                "peer",
                outcome(SATURATION, peer),
            );
            results.add(
                cell(Layout::RuntimePerNode, Probe::Saturation(k)),
                "regatta",
                outcome(SATURATION, ours),
            );
        }
        let (rows, extra) = results.rows();
        let ours = rows.iter().find(|row| row.system == "regatta").expect("the row is there");
        assert_eq!((ours.in_flight, ours.median, rounded(ours.ratio)), (Some(64), Some(200.0), Some(4.0)));
        assert_eq!(extra.len(), 4, "each number in flight keeps a row of its own");
    }
}
