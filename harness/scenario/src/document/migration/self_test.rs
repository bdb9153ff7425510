//! Self-tests of the gate.

use std::path::Path;

use serde_json::{Value, json};

use super::{Earlier, decisions, is_first_shape, lines, origin};

/// The entry of `unsupported` in a self-test that was stored before version 3.
pub const EARLIER_RULE: &str = "today's rule, because this self-test is of an earlier release";

pub(super) fn self_test(test: &mut Earlier<'_>) {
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
        test.set("/all", all);
    }
}

/// The decisions of all self-tests, which the first shape has in a file beside the latest one, with a line for each.
fn all_self_tests(latest: &Path) -> Option<Value> {
    let tests = lines(&latest.with_extension("jsonl"));
    let [count, regressions, inconclusive] = ["decisions", "alarms", "inconclusive"].map(|name| {
        let counts = tests.iter().flat_map(|test| [&test["equal"][name], &test["equal_counts"][name]]);
        counts.filter_map(Value::as_u64).sum::<u64>()
    });

    let identical = json!({ "count": count, "regressions": regressions, "inconclusive": inconclusive });
    (!tests.is_empty()).then(|| json!({ "self_tests": tests.len(), "identical": identical }))
}
