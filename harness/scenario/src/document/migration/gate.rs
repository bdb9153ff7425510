//! Gates.
//!
//! In the first shape, the values of each block come from `blocks.jsonl` beside the manifest. Without that file, the medians
//! stand for them. The fields `history`, `calibration` and `scenario` are left out.

use serde_json::{Value, json};

use super::{Earlier, as_decrease, decisions, is_first_shape, lines, origin};
use crate::document::format::Format;

pub(super) fn gate(gate: &mut Earlier<'_>) {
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
        let _ = Format::new("regatta.self-test/3").upgrade(&mut test, None);
        gate.set("/self_test", test);
    }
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
    let manifest = gate.file().filter(|file| file.ends_with("manifest.json"));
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
