//! One result per load from all its rounds: figures as median and range, response times as one histogram.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use regatta_scenario::document::{self, Figures, Interval, Percentiles, ScenarioResult, Stretch, Timeline};

use super::{CORES, FAILED, HINDERED, LoadResult, MEMORY_KIB, Moment, P95, Spread};

/// Points of a distribution per halving of the share above.
const POINTS_PER_HALVING: u32 = 4;

/// A load in one round.
type Round<'a> = (&'a ScenarioResult, &'a String, &'a Figures);

/// Merges runs with the same scenario, cell, world and load. Results are in the order in which they first occur.
pub(super) fn merge<'a>(runs: impl IntoIterator<Item = &'a ScenarioResult>) -> Vec<LoadResult> {
    let mut loads: Vec<Vec<Round<'a>>> = Vec::new();
    for round in runs.into_iter().flat_map(|run| run.figures.iter().map(move |(load, of)| (run, load, of))) {
        let key = |(run, load, _): Round<'a>| (&run.name, &run.cell, &run.world, load);
        match loads.iter_mut().find(|rounds| key(rounds[0]) == key(round)) {
            Some(rounds) => rounds.push(round),
            None => loads.push(vec![round]),
        }
    }
    loads.into_iter().map(result).collect()
}

/// The result of a load from all its rounds, of which there is one at least.
fn result(mut rounds: Vec<Round<'_>>) -> LoadResult {
    rounds.sort_by(|(.., a), (.., b)| a.rate.total_cmp(&b.rate));
    // The figures do not depend on the logs: one that cannot be read only leaves charts out.
    let times = document::merge(rounds.iter().flat_map(|(.., figures)| figures.breakdown.intervals()));
    let lost: u64 = rounds.iter().map(|(.., figures)| figures.lost()).sum();

    let middle = rounds.len() / 2;
    let (run, load, figures) = rounds[middle];
    let moment = |Interval { begun, length, times }| {
        let lost = figures.breakdown.lost.get(&begun).copied().unwrap_or(0);
        let at_s = (begun + length / 2).as_secs_f64();
        (!times.is_empty() || lost > 0).then(|| Moment { at_s, times: Percentiles::of(&times, lost) })
    };

    LoadResult {
        scenario: run.name.clone(),
        cell: run.cell.clone(),
        world: run.world.clone(),
        load: load.clone(),
        model: figures.model.clone(),
        is_latency: figures.is_latency(),
        rounds: rounds.len() as u64,
        figures: spreads(&rounds),
        distribution: times.as_ref().map(|times| distribution(times, lost)).unwrap_or_default(),
        times: times.as_ref().map(|times| Percentiles::of(times, lost)),
        over_time: figures.breakdown.intervals().flatten().filter_map(moment).collect(),
        faults: faults(&run.timeline, load),
        steps: figures.steps.clone(),
        knee: figures.knee,
    }
}

fn spreads(rounds: &[Round<'_>]) -> BTreeMap<String, Spread> {
    let mut values: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    for (name, value) in rounds.iter().flat_map(|(.., figures)| figures.numbers()) {
        values.entry(name).or_default().push(value);
    }
    for breakdown in rounds.iter().map(|(.., figures)| &figures.breakdown) {
        for (kind, count) in breakdown.failures.by_count() {
            values.entry(format!("{FAILED}{kind}")).or_default().push(count as f64);
        }
        for (kind, count) in breakdown.hindrances.by_count() {
            values.entry(format!("{HINDERED}{kind}")).or_default().push(count as f64);
        }
        for usage in &breakdown.usage {
            values.entry(format!("{CORES}{}", usage.node)).or_default().push(usage.cores);
            values.entry(format!("{MEMORY_KIB}{}", usage.node)).or_default().push(usage.memory_kib as f64);
        }
    }
    for (_, counts) in
        values.iter_mut().filter(|(name, _)| name.starts_with(FAILED) || name.starts_with(HINDERED))
    {
        counts.resize(rounds.len(), 0.0);
    }
    values.into_iter().filter_map(|(name, values)| Some((name, Spread::of(&values)?))).collect()
}

/// Quantiles with their times in microseconds, up to the last one that more than one request lies above.
fn distribution(times: &Histogram<u64>, lost: u64) -> Vec<(f64, f64)> {
    let requests = times.len() as f64 + lost as f64;
    let answered_share = times.len() as f64 / requests;

    let points = times.iter_quantiles(POINTS_PER_HALVING);
    let points = points
        .map(|point| (point.quantile_iterated_to() * answered_share, point.value_iterated_to() as f64 / 1e3));
    let mut points: Vec<_> = points.filter(|(quantile, _)| (1.0 - quantile) * requests >= 1.0).collect();

    let p95_us = Percentiles::at(times, lost, 950);
    if p95_us.is_normal() {
        points.insert(points.partition_point(|(quantile, _)| *quantile < P95), (P95, p95_us));
    }
    points
}

/// The faults during the measurement of a load, in seconds from its start.
fn faults(timeline: &Timeline, load: &str) -> Vec<Stretch> {
    let Some(load) = timeline.loads.iter().find(|stretch| stretch.name == load) else { return Vec::new() };
    let ended = load.ended_s.unwrap_or(f64::INFINITY);
    let during = timeline.faults.iter().filter(|fault| {
        fault.begun_s < ended && fault.ended_s.is_none_or(|fault_ended| fault_ended > load.measured_s)
    });
    let during = during.map(|fault| Stretch {
        name: fault.name.clone(),
        begun_s: fault.begun_s - load.measured_s,
        measured_s: fault.begun_s - load.measured_s,
        ended_s: fault.ended_s.map(|ended| ended - load.measured_s),
    });
    during.collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use regatta_scenario::document::lost::LOST;
    use regatta_scenario::document::write_log;

    use super::*;

    fn stretch(name: &str, begun_s: f64, measured_s: f64, ended_s: f64) -> Stretch {
        Stretch { name: name.to_owned(), begun_s, measured_s, ended_s: Some(ended_s) }
    }

    /// A run with this rate and median, and as many responses that took so long as are given.
    fn run(rate: f64, p50_us: f64, responses: &[(u64, u64)]) -> ScenarioResult {
        let mut times = Histogram::<u64>::new_with_bounds(1, 60_000_000_000, 3).expect("bounds");
        for (ns, count) in responses {
            times.record_n(*ns, *count).expect("in bounds");
        }
        let mut figures = Figures {
            model: "closed".to_owned(),
            rate,
            p50_us: Some(p50_us),
            done: true,
            ..Figures::default()
        };
        figures.breakdown.histograms =
            write_log("latency", [(Duration::ZERO, Duration::from_secs(1), &times)]);
        ScenarioResult {
            name: "load/latency".to_owned(),
            world: "inproc".to_owned(),
            figures: [("latency".to_owned(), figures)].into(),
            timeline: Timeline {
                loads: vec![stretch("latency", 1.0, 1.5, 4.5)],
                faults: vec![stretch("cut", 2.0, 2.0, 2.5), stretch("old", 0.1, 0.1, 1.2)],
            },
            ..ScenarioResult::default()
        }
    }

    #[test]
    fn rounds_of_a_load_become_medians_and_ranges() {
        let merged = merge(&[run(10.0, 3.0, &[]), run(30.0, 1.0, &[]), run(20.0, 2.0, &[])]);
        let [load] = &merged[..] else { panic!("one load: {merged:?}") };
        assert_eq!((load.rounds, load.title().as_str()), (3, "load/latency"));
        assert_eq!(load.figures.get("rate"), Some(&Spread { median: 20.0, min: 10.0, max: 30.0 }));
        assert_eq!(load.figures.get("p50_us"), Some(&Spread { median: 2.0, min: 1.0, max: 3.0 }));
        assert_eq!(load.figures.get("done"), None);
    }

    #[test]
    fn a_hindrance_counts_as_zero_in_the_rounds_without_it() {
        let mut rounds = [(); 3].map(|()| run(1.0, 1.0, &[]));
        rounds[0].figures.get_mut("latency").expect("the load").breakdown.hindrances.add_many("held back", 4);

        let counts = Spread { median: 0.0, min: 0.0, max: 4.0 };
        assert_eq!(merge(&rounds)[0].hindrances().collect::<Vec<_>>(), [("held back", &counts)]);
    }

    #[test]
    fn faults_count_from_the_start_of_the_measurement_and_earlier_ones_are_left_out() {
        let merged = merge(&[run(1.0, 1.0, &[])]);
        assert_eq!(merged[0].faults, [stretch("cut", 0.5, 0.5, 1.0)]);
    }

    #[test]
    fn the_stalls_of_all_rounds_are_found_in_their_distribution() {
        for slow in [1, 3, 20, 50] {
            let round = run(1.0, 1.0, &[(40_000, 10_000), (64_000_000, slow)]);
            let exact = round.figures["latency"].stall().expect("a stall");

            let merged = merge(&[round.clone(), round.clone(), round]);
            let found = merged[0].stall().expect("a stall");
            assert!((2 * slow..=3 * slow).contains(&found.responses), "{found:?}");
            assert!((0.66..1.001).contains(&(found.share / exact.share)), "{found:?} {exact:?}");
        }
        assert_eq!(merge(&[run(1.0, 1.0, &[(40_000, 10_000), (3_000_000, 1)])])[0].stall(), None);
    }

    #[test]
    fn response_times_of_rounds_are_merged_and_not_averaged() {
        let merged = merge(&[run(1.0, 1.0, &[(1_000, 990)]), run(1.0, 1.0, &[(100_000, 10)])]);
        let times = merged[0].times.expect("response times");
        assert_eq!(times.count, 1_000);
        // The mean of both medians would be fifty times as much.
        assert!((times.p50_us - 1.0).abs() < 0.01 && times.max_us > 99.0, "{times:?}");
        let distribution = &merged[0].distribution;
        assert!(distribution.last().is_some_and(|(quantile, _)| *quantile <= 0.999), "{distribution:?}");
    }

    #[test]
    fn lost_requests_count_in_the_times_of_all_rounds_and_of_their_interval() {
        let mut lossy = run(2.0, 1.0, &[(1_000, 800)]);
        let figures = lossy.figures.get_mut("latency").expect("the load");
        figures.errors = 200;
        figures.breakdown.add_lost(Duration::ZERO, 200);

        let merged = merge(&[run(1.0, 1.0, &[(1_000, 1_000)]), lossy]).remove(0);
        let times = merged.times.expect("response times");
        assert_eq!([times.p90_us, times.p99_us], [1.0, LOST]);
        assert_eq!(merged.over_time[0].times.p90_us, LOST, "that round alone has lost a fifth");
        assert_eq!(merged.distribution.last(), Some(&(0.9, 1.0)));
    }
}
