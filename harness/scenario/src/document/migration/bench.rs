//! Benchmarks.
//!
//! In the first shape, a scenario is named only by its folder and name, so it matches the one scenario of another run whose
//! path ends that way. The mean, p90 and p99.9 of each interval are 0.
//!
//! When lost requests are counted, the times of each interval stay as they were measured.

use serde_json::{Value, json};

use super::{Earlier, as_decrease, is_first_shape, origin, run};
use crate::document::lost;

pub(super) fn benchmark(benchmark: &mut Earlier<'_>) {
    if is_first_shape(benchmark) {
        origin(benchmark, "/revision");
        benchmark.rename("/id", "/name");
        benchmark.rename("/measured", "/loads");
        benchmark.each("/loads", load);
    }

    benchmark.each("/comparison/changes", |change| {
        if matches!(change.get("/figure").as_str(), Some("rate" | "normalized_rate")) {
            as_decrease(change, "/worse");
        }
    });

    let has_loss = |load: &Value| load["figures"]["errors"]["max"].as_f64() > Some(0.0);
    if benchmark.version() <= 2 && list(benchmark, "/loads").iter().any(has_loss) {
        benchmark.each("/loads", count_lost);
        leave_out_wrong_changes(benchmark);
    }
}

fn load(load: &mut Earlier<'_>) {
    let mean_us = load.number("/figures/mean_us/median");
    let is_latency = match load.get("/model").as_str() {
        Some("open" | "ramp") => true,
        Some("closed") => load.number("/figures/in_flight/median") < 2.0,
        _ => false,
    };
    load.set("/is_latency", is_latency);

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

/// Marks the times of a load that fall on lost requests. Its other times are lower bounds.
fn count_lost(load: &mut Earlier<'_>) {
    load.each("/steps", run::count_lost);
    if load.get("/times").is_null() {
        return;
    }

    // With several numbers in flight, `errors` is of all steps, and the times are of one.
    let in_flight = load.number("/figures/in_flight/median") as u64;
    let reported = list(load, "/steps").iter().find(|step| in_flight > 0 && step["in_flight"] == in_flight);
    let errors = SPREAD.map(|end| match reported {
        Some(step) => step["errors"].as_f64().unwrap_or(0.0),
        None => load.number(&format!("/figures/errors/{end}")),
    });

    let rounds = load.number("/rounds") as u64;
    let answered = load.number("/times/count");
    for (end, lost) in SPREAD.into_iter().zip(errors) {
        for name in run::lost_times(answered as u64 / rounds.max(1), lost as u64) {
            // Service times have the ranks of response times.
            for place in [format!("/figures/{name}/{end}"), format!("/figures/service_{name}/{end}")] {
                if load.number(&place) > 0.0 {
                    load.set(&place, lost::WORD);
                }
            }
        }
    }

    // The least loss of all rounds that fits the spread. It is exact for up to three rounds.
    let [min, median, max] = errors;
    let below_median = rounds / 2;
    let from_median = rounds.saturating_sub(below_median + 1);
    let lost = min * below_median as f64 + median * from_median as f64 + max;
    run::mark_lost(load, "/times", lost as u64);

    let answered_share = answered / (answered + lost).max(1.0);
    load.each("/distribution", |point| {
        let scaled = json!([point.number("/0") * answered_share, point.get("/1")]);
        point.set("", scaled);
    });
}

/// A stored comparison has compared the times that are now lost as if they were numbers.
fn leave_out_wrong_changes(benchmark: &mut Earlier<'_>) {
    if benchmark.get("/comparison").is_null() {
        return;
    }

    let mut changes = list(benchmark, "/comparison/changes").to_vec();
    let mut unmatched = list(benchmark, "/comparison/unmatched").to_vec();
    changes.retain(|change| {
        let [of_load, figure] = ["load", "figure"].map(|field| change[field].as_str().unwrap_or_default());
        let mut loads = list(benchmark, "/loads").iter();
        let is_lost =
            loads.any(|load| title(load) == of_load && load["figures"][figure]["median"] == lost::WORD);
        if is_lost {
            unmatched.push(format!("{figure} of {of_load} (lost)").into());
        }
        !is_lost
    });
    benchmark.set("/comparison/changes", changes);
    benchmark.set("/comparison/unmatched", unmatched);
}

/// How a change names its load.
fn title(load: &Value) -> String {
    let [scenario, cell, id] =
        ["scenario", "cell", "load"].map(|field| load[field].as_str().unwrap_or_default());
    if scenario.rsplit('/').next() == Some(id) {
        format!("{scenario}{cell}")
    } else {
        format!("{scenario}{cell} {id}")
    }
}

fn list<'a>(document: &'a Earlier<'_>, place: &str) -> &'a [Value] {
    document.get(place).as_array().map_or(&[], Vec::as_slice)
}

/// The fields of a figure over the rounds.
const SPREAD: [&str; 3] = ["min", "median", "max"];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::document::format::Format;

    #[test]
    fn a_benchmark_of_version_2_counts_its_lost_requests_and_does_not_compare_lost_times() {
        let spread = |min: f64, median: f64, max: f64| json!({ "min": min, "median": median, "max": max });
        let change = |figure: &str| json!({ "load": "a/b[n=1] ask", "figure": figure });
        let stored = json!({
            "schema": "regatta.bench/2",
            "loads": [{
                "scenario": "a/b", "cell": "[n=1]", "load": "ask", "rounds": 3,
                "figures": { "errors": spread(0.0, 10.0, 90.0), "p50_us": spread(1.0, 2.0, 3.0), "p99_us": spread(4.0, 5.0, 6.0) },
                "times": { "count": 300, "p50_us": 2.0, "p90_us": 4.0 },
                "distribution": [[0.5, 2.0]],
            }],
            "comparison": { "changes": [change("p50_us"), change("p99_us")], "unmatched": [] },
        });
        let read: Value = Format::new("regatta.bench/4").parse(&stored.to_string()).expect("it is read");

        let load = &read["loads"][0];
        assert_eq!(load["figures"]["p50_us"], spread(1.0, 2.0, 3.0));
        assert_eq!(load["figures"]["p99_us"], json!({ "min": 4.0, "median": "lost", "max": "lost" }));
        assert_eq!(json!([load["times"]["p50_us"], load["times"]["p90_us"]]), json!([2.0, "lost"]));
        assert_eq!(load["distribution"], json!([[0.375, 2.0]]));
        assert_eq!(
            read["comparison"],
            json!({ "changes": [change("p50_us")], "unmatched": ["p99_us of a/b[n=1] ask (lost)"] })
        );
    }
}
