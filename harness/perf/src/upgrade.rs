//! Documents of earlier versions, in today's shape.
//!
//! Version 1 of each format has two shapes. The second, with a field `origin`, is that of version 2; this file converts the
//! first. A figure that it did not record is 0. Fields that follow from others are left for the reader to ignore.
//!
//! Up to version 2, the response times of a benchmark left lost requests out. They are converted too.
//! The times of each interval stay as they were measured.
//!
//! Up to version 3, a rate that had fallen by half counted as 100 % worse. It now counts as 50 % worse. The verdicts of a gate
//! stay those of the rule that gave them, and a self-test before version 3 gets a note that it has tested that rule.
//!
//! What the first shape lacks:
//!
//! - `bench`: a scenario is named only by its folder and name, so it matches the one scenario of another run whose path
//!   ends that way. The mean, p90 and p99.9 of each interval are 0.
//! - `gate`: the values of each block come from `blocks.jsonl` beside the manifest. Without that file, the medians
//!   stand for them. The fields `history`, `calibration` and `scenario` are left out.
//! - `self-test`: the decisions of all self-tests come from `<machine>.jsonl`.
//!
//! In a `run`, `failure` or `bench` document before version 3, the times that are not lost are computed again if the
//! document itself contains an interval log. The values in an old `gate` document or in `regatta.exact/1` stay as they
//! were measured, and accepted values of version 1 accept no loss.

use std::fs;
use std::path::Path;

use regatta_scenario::document::format::Earlier;
use regatta_scenario::document::lost::LOST;
use regatta_scenario::document::{FIGURES, Figures, Percentiles};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::bench::{Benchmark, LoadResult, Spread};
use crate::results::{MANIFEST, format_of};
use crate::self_test::{AllSelfTests, Decisions, EARLIER_RULE, SelfTest};

pub(crate) fn benchmark(benchmark: &mut Earlier<'_>) {
    if is_first_shape(benchmark) {
        origin(benchmark, "/revision");
        benchmark.rename("/id", "/name");
        benchmark.rename("/measured", "/loads");
        benchmark.each("/loads", load);
    }

    benchmark.each("/comparison/changes", |change| {
        if FIGURES.iter().any(|it| it.higher_is_better == Some(true) && change.get("/figure") == it.name) {
            as_decrease(change, "/worse");
        }
    });

    if benchmark.version() <= 2
        && let Ok(mut stored) = Benchmark::deserialize(benchmark.get(""))
        && stored.loads.iter().any(|load| load.lost_share().max > 0.0)
    {
        stored.loads.iter_mut().for_each(count_lost);
        leave_out_wrong_changes(&mut stored);
        benchmark.set("", json!(stored));
    }
}

/// Converts how much higher the earlier rate was into how much lower the later rate is.
fn as_decrease(document: &mut Earlier<'_>, place: &str) {
    if let Some(share) = document.get(place).as_f64() {
        document.set(place, share / (1.0 + share));
    }
}

/// Marks the times of a load that fall on lost requests. Its other times are lower bounds.
fn count_lost(load: &mut LoadResult) {
    load.steps = std::mem::take(&mut load.steps).into_iter().map(Figures::counting_lost).collect();
    let (Some(times), Some(mut errors)) = (load.times, load.figures.get("errors").copied()) else { return };

    // With several numbers in flight, `errors` is of all steps, and the times are of one.
    let in_flight = load.median("in_flight").unwrap_or(0.0) as u64;
    if let Some(step) = load.steps.iter().find(|step| in_flight > 0 && step.in_flight == in_flight) {
        let lost = step.errors as f64;
        errors = Spread { median: lost, min: lost, max: lost };
    }

    let count = times.count / load.rounds.max(1);
    let marked = |lost: f64| {
        Figures::default().with_times(Percentiles { count, ..times }.with_lost(lost as u64)).numbers()
    };
    let [min, median, max] = [errors.min, errors.median, errors.max].map(marked);
    for (name, spread) in &mut load.figures {
        // Service times have the ranks of response times.
        let name = name.strip_prefix("service_").unwrap_or(name);
        for (value, marked) in
            [(&mut spread.min, &min), (&mut spread.median, &median), (&mut spread.max, &max)]
        {
            if *value > 0.0 && marked.get(name) == Some(&LOST) {
                *value = LOST;
            }
        }
    }

    // The least loss of all rounds that fits the spread. It is exact for up to three rounds.
    let below_median = load.rounds / 2;
    let from_median = load.rounds.saturating_sub(below_median + 1);
    let lost = errors.min * below_median as f64 + errors.median * from_median as f64 + errors.max;
    load.times = Some(times.with_lost(lost as u64));
    for (quantile, _) in &mut load.distribution {
        *quantile *= times.count as f64 / (times.count as f64 + lost).max(1.0);
    }
}

/// A stored comparison has compared the times that are now lost as if they were numbers.
fn leave_out_wrong_changes(benchmark: &mut Benchmark) {
    let Benchmark { loads, comparison: Some(comparison), .. } = benchmark else { return };
    comparison.changes.retain(|change| {
        let is_lost =
            loads.iter().any(|load| load.title() == change.load && load.median(&change.figure) == Some(LOST));
        if is_lost {
            comparison.unmatched.push(format!("{} of {} (lost)", change.figure, change.load));
        }
        !is_lost
    });
}

pub(crate) fn gate(gate: &mut Earlier<'_>) {
    if is_first_shape(gate) {
        origin(gate, "/head");
        gate.rename("/answer", "/verdict");
        if gate.get("/base_commit") == "" {
            gate.take("/base_commit");
        }
        if gate.get("/base") == "results/exact" {
            gate.take("/base");
        }

        gate.each("/exact", exact);
        gate.rename("/counts/counted", "/counts/metrics");
        gate.each("/counts/metrics", |counted| {
            verdict(counted);
            counted.rename("/copy", "/base_difference");
            counted.rename("/grew", "/growth");
        });
        gate.rename("/comparison", "/paired");
        paired(gate);

        gate.rename("/proof", "/self_test");
        gate.rename("/collected/self_tests", "/self_test/all/self_tests");
        decisions(gate, "/collected/count", "/self_test/all/identical");
    }

    for round in ["/paired/metrics", "/paired/second_round"] {
        gate.each(round, |result| {
            if result.get("/metric/higher_is_better") == true {
                for interval in ["worse", "copy_worse"] {
                    ["estimate", "lower", "upper"]
                        .iter()
                        .for_each(|end| as_decrease(result, &format!("/{interval}/{end}")));
                }
            }
        });
    }

    if let Some(mut test) = gate.take("/self_test") {
        // A program never puts a later self-test into an earlier gate; the reader refuses what is damaged.
        let _ = format_of::<SelfTest>().upgrade(&mut test, None);
        gate.set("/self_test", test);
    }
}

pub(crate) fn self_test(test: &mut Earlier<'_>) {
    if let Some(mut unsupported) = test.get("/unsupported").as_array().cloned() {
        unsupported.push(EARLIER_RULE.into());
        test.set("/unsupported", unsupported);
    }
    if !is_first_shape(test) {
        return;
    }
    test.set("/command", "");
    origin(test, "/revision");
    test.rename("/extent/equal", "/plan/identical");
    test.rename("/extent/each", "/plan/per_slowdown");
    test.rename("/extent/blocks", "/plan/blocks");
    test.rename("/cut", "/timed_out");
    decisions(test, "/equal", "/identical");
    decisions(test, "/equal_counts", "/identical_counts");
    test.each("/metrics", |metric| {
        decisions(metric, "/equal", "/identical");
        metric.rename("/levels", "/slowdowns");
        metric.each("/slowdowns", |slowdown| decisions(slowdown, "/count", "/decisions"));
    });

    if let Some(all) = test.file().and_then(all_self_tests) {
        test.set("/all", json!(all));
    }
}

/// The decisions of all self-tests, which the first shape has in a file beside the latest one, with a line for each.
fn all_self_tests(latest: &Path) -> Option<AllSelfTests> {
    let mut all = AllSelfTests::default();
    for line in lines(&latest.with_extension("jsonl")) {
        all.self_tests += 1;
        for of in [&line["equal"], &line["equal_counts"]] {
            let [count, regressions, inconclusive] =
                ["decisions", "alarms", "inconclusive"].map(|name| of[name].as_u64().unwrap_or(0));
            all.identical = all.identical.and(Decisions { count, regressions, inconclusive });
        }
    }
    (all.self_tests > 0).then_some(all)
}

fn is_first_shape(document: &Earlier<'_>) -> bool {
    document.get("/origin").is_null() && !document.get("/machine").is_null()
}

fn origin(document: &mut Earlier<'_>, revision: &str) {
    document.rename(revision, "/origin/revision");
    for field in ["command", "unix_s", "machine"] {
        document.rename(&format!("/{field}"), &format!("/origin/{field}"));
    }
}

fn decisions(document: &mut Earlier<'_>, from: &str, to: &str) {
    for (old, new) in [("decisions", "count"), ("alarms", "regressions"), ("inconclusive", "inconclusive")] {
        document.rename(&format!("{from}/{old}"), &format!("{to}/{new}"));
    }
}

fn load(load: &mut Earlier<'_>) {
    let median = |figure: &str| load.get(&format!("/figures/{figure}/median")).as_f64().unwrap_or(0.0);
    let mean_us = median("mean_us");
    let model = load.get("/model").as_str().unwrap_or_default().to_owned();
    let figures = Figures { model, in_flight: median("in_flight") as u64, ..Figures::default() };
    load.set("/is_latency", figures.is_latency());

    load.rename("/figures/times_sealed_udp", "/figures/normalized_rate");
    load.rename("/figures/times_sealed_udp_margin", "/figures/normalized_rate_margin");
    load.rename("/ladder", "/steps");
    load.set("/distribution", json!([]));
    if load.get("/times").is_object() {
        load.rename("/times/curve", "/distribution");
        load.set("/times/mean_us", mean_us);
    }

    load.rename("/moments", "/over_time");
    load.each("/over_time", |moment| {
        moment.set("/times", json!({ "mean_us": 0.0, "p90_us": 0.0, "p999_us": 0.0 }));
        for field in ["count", "p50_us", "p99_us", "max_us"] {
            moment.rename(&format!("/{field}"), &format!("/times/{field}"));
        }
    });
}

fn exact(result: &mut Earlier<'_>) {
    let Some(standing) = result.take("/standing") else { return };
    let detail = &standing["detail"];
    let none = json!([]);
    let (verdict, note, differences) = match standing["word"].as_str() {
        Some("equal") => ("pass", None, &none),
        Some("changed") => {
            let compiler = detail["other_compiler"].as_str();
            let note = compiler.map(|compiler| format!("the accepted values are from {compiler}"));
            ("regression", note, &detail["differences"])
        }
        Some("never-accepted") => ("inconclusive", Some("no accepted values".to_owned()), &none),
        Some("not-exact") => ("inconclusive", Some("two runs of this build differ".to_owned()), detail),
        Some("failed") => ("inconclusive", detail.as_str().map(str::to_owned), &none),
        _ => return,
    };
    result.set("/verdict", verdict);
    result.set("/notes", Vec::from_iter(note));
    result.set("/differences", differences.clone());
}

/// A verdict had its reasons in it.
fn verdict(metric: &mut Earlier<'_>) {
    metric.set("/notes", json!([]));
    metric.rename("/verdict/why", "/notes");
    metric.rename("/verdict/word", "/verdict");
}

fn paired(gate: &mut Earlier<'_>) {
    // The values of each block were only in this file, in the folder of the run.
    let manifest = gate.file().filter(|file| file.ends_with(MANIFEST));
    let blocks = manifest.map(|file| lines(&file.with_file_name("blocks.jsonl"))).unwrap_or_default();

    for (round, from, to) in
        [(1, "/paired/evidence", "/paired/metrics"), (2, "/paired/second", "/paired/second_round")]
    {
        let blocks: Vec<&Value> =
            blocks.iter().filter(|line| line["round"] == round).map(|line| &line["block"]).collect();
        gate.rename(from, to);
        gate.each(to, |metric| {
            verdict(metric);
            series(metric, &blocks);
        });
    }
}

/// Without blocks, the median of each arm stands for its series.
fn series(metric: &mut Earlier<'_>, blocks: &[&Value]) {
    let name = metric.get("/metric/name").as_str().unwrap_or_default().to_owned();
    for (index, arm) in ["base", "copy", "head"].into_iter().enumerate() {
        let values: Vec<f64> = if blocks.is_empty() {
            metric.get("/medians")[index].as_f64().into_iter().collect()
        } else {
            blocks.iter().map(|block| block[arm][&name].as_f64().unwrap_or(0.0)).collect()
        };
        metric.set(&format!("/series/{arm}"), values);
    }
}

/// The JSON values on the lines of a file that may be missing.
fn lines(file: &Path) -> Vec<Value> {
    let text = fs::read_to_string(file).unwrap_or_default();
    text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}
