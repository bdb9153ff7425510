//! Runs, the manifests of failed runs, and the figures of their loads.

use serde_json::{Value, json};

use super::Earlier;
use crate::document::lost::{self, Figure};
use crate::document::{Percentiles, merge, read_log};

pub(super) fn run(document: &mut Earlier<'_>) {
    document.each("/scenarios", |run| run.each("/figures", figures));
}

/// The second shape of version 1 lacks only optional fields. The first has a part of the result at its top.
pub(super) fn failure(manifest: &mut Earlier<'_>) {
    let outcome = manifest.get("/outcome").clone();
    if let Some(what) = manifest.take("/finding").filter(|what| !what.is_null()) {
        manifest.set("/run/findings", json!([{ "outcome": outcome, "what": what, "message": "" }]));
    }
    for field in ["file", "cell", "world", "seed", "outcome", "digest"] {
        manifest.rename(&format!("/{field}"), &format!("/run/{field}"));
    }
    manifest.each("/run/figures", figures);
}

/// Up to version 5, only the words of a finding say that the run has not repeated.
pub(super) fn twice(manifest: &mut Earlier<'_>) {
    let has_differed = |finding: &Value| {
        let message = finding["message"].as_str().unwrap_or_default();
        finding["what"] == "digest" || message.starts_with("the programs do not repeat with the same seed")
    };
    if manifest.get("/run/findings").as_array().is_some_and(|all| all.iter().any(has_differed)) {
        manifest.set("/twice", true);
    }
}

/// Up to version 4, only the words of a finding say that the harness could not keep up.
pub(super) fn mark_late_harness(finding: &mut Earlier<'_>) {
    let message = finding.get("/message").as_str().unwrap_or_default();
    let starts = ["the load generator was late", "the switch between the nodes was busy"];
    if starts.iter().any(|start| message.starts_with(start)) {
        finding.set("/harness_was_late", true);
    }
}

/// Counts the lost requests of a load or of a step in its response times.
pub(super) fn count_lost(figures: &mut Earlier<'_>) {
    let lost = lost_in_times(figures);
    if lost == 0 {
        return;
    }

    let log = figures.get("/log").as_str().unwrap_or_default().to_owned();
    if let Some(times) = merge(read_log(&log)) {
        for (name, thousandths) in TIMES {
            figures.set(&format!("/{name}"), json!(Figure(Percentiles::at(&times, lost, thousandths))));
        }
    } else {
        mark_lost(figures, "", lost);
    }

    if figures.get("/p99_us") == lost::WORD && figures.number("/offered_rate") > 0.0 {
        figures.set("/service_p99_us", lost::WORD);
    }
}

/// Marks those of the times at a place that fall on one of `lost` further requests.
pub(super) fn mark_lost(document: &mut Earlier<'_>, place: &str, lost: u64) {
    let answered = document.number(&format!("{place}/count")) as u64;
    for name in lost_times(answered, lost) {
        document.set(&format!("{place}/{name}"), lost::WORD);
    }
}

/// The names of the times that fall on a lost request.
pub(super) fn lost_times(answered: u64, lost: u64) -> impl Iterator<Item = &'static str> {
    let answered = u128::from(answered);
    let rank =
        move |thousandths: u16| ((answered + u128::from(lost)) * u128::from(thousandths)).div_ceil(1_000);
    TIMES.into_iter().filter(move |(_, thousandths)| rank(*thousandths) > answered).map(|(name, _)| name)
}

fn figures(load: &mut Earlier<'_>) {
    // The first shape of version 1 has other names for three figures.
    load.rename("/ladder", "/steps");
    load.rename("/times_sealed_udp", "/normalized_rate");
    load.rename("/times_sealed_udp_margin", "/normalized_rate_margin");
    load.each("/steps", figures);

    if load.version() <= 2 {
        count_lost(load);
    }
}

/// A flood has no times. With several numbers in flight, `errors` is of all steps, and the times are of one.
fn lost_in_times(figures: &Earlier<'_>) -> u64 {
    if figures.get("/model") == "flood" {
        return 0;
    }

    let whole = figures.get("");
    let reported = whole["steps"].as_array().into_iter().flatten().find(|step| {
        step["in_flight"].as_u64() > Some(0)
            && step["in_flight"] == whole["in_flight"]
            && step["count"] == whole["count"]
    });
    reported.unwrap_or(whole)["errors"].as_u64().unwrap_or(0)
}

/// Each time with its rank in thousandths. Any loss makes the mean lost, as it does the longest time.
const TIMES: [(&str, u16); 6] = [
    ("mean_us", 1_000),
    ("p50_us", 500),
    ("p90_us", 900),
    ("p99_us", 990),
    ("p999_us", 999),
    ("max_us", 1_000),
];

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use hdrhistogram::Histogram;

    use super::*;
    use crate::document::{FORMAT, write_log};

    /// The figures of a run of version 2, as they are read today.
    fn migrated(figures: &Value) -> Value {
        let document = json!({ "schema": "regatta.run/2", "scenarios": [{ "figures": { "l": figures } }] });
        let document: Value = FORMAT.parse(&document.to_string()).expect("it is read");
        document["scenarios"][0]["figures"]["l"].clone()
    }

    #[test]
    fn the_times_of_an_earlier_release_count_its_lost_requests() {
        let mut times = Histogram::<u64>::new(3).expect("a histogram");
        times.record_n(1_000, 40).and_then(|()| times.record_n(2_000, 35)).expect("it grows");
        let mut stored = json!({ "model": "open", "offered_rate": 100.0, "count": 75, "errors": 25, "p50_us": 1.0, "p99_us": 2.0 });
        let times_of =
            |figures: Value| json!(["p50_us", "p99_us", "service_p99_us"].map(|name| &figures[name]));
        assert_eq!(times_of(migrated(&stored)), json!([1.0, "lost", "lost"]));

        stored["log"] = write_log("l", [(Duration::ZERO, Duration::from_secs(1), &times)]).into();
        assert_eq!(times_of(migrated(&stored)), json!([2.0, "lost", "lost"]));
    }

    #[test]
    fn an_earlier_release_says_only_in_words_that_the_harness_was_late() {
        let findings = ["the load generator was late: 2 %", "it hangs"].map(|it| json!({ "message": it }));
        let document = json!({ "schema": "regatta.run/4", "scenarios": [{ "findings": findings }] });

        let document: Value = FORMAT.parse(&document.to_string()).expect("it is read");
        let marks = [0, 1].map(|index| &document["scenarios"][0]["findings"][index]["harness_was_late"]);
        assert_eq!(json!(marks), json!([true, null]));
    }

    #[test]
    fn the_loss_of_another_step_or_of_a_flood_changes_no_time() {
        let step = |in_flight, errors| json!({ "in_flight": in_flight, "count": 9, "errors": errors, "max_us": 7.0 });
        let mut stored = step(1, 8);
        stored["steps"] = json!([step(1, 0), step(8, 8)]);

        let closed = migrated(&stored);
        let longest = [&closed, &closed["steps"][0], &closed["steps"][1]].map(|figures| &figures["max_us"]);
        assert_eq!(json!(longest), json!([7.0, 7.0, "lost"]));

        let flood = json!({ "model": "flood", "errors": 3, "max_us": 0.0 });
        assert_eq!(migrated(&flood), flood);
    }
}
