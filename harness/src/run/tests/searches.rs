//! The verdicts on the rate that a search finds.

use std::sync::Arc;
use std::time::Duration;

use regatta_node::behaviour::Behaviours;
use regatta_scenario::document::Outcome;
use regatta_scenario::{World, load_str};
use tokio::sync::Semaphore;
use tokio::time::sleep;

use crate::run::session::RunOptions;
use crate::run::single::run;
use crate::run::verdict::RunReport;

/// The keys of a search that finds about 100 requests a second.
const STEADY: &str = "arrivals = 'constant'";

/// Searches a service that takes 10 ms for each request, one at a time. `rest` is appended to the file.
fn search(keys: &str, rest: &str) -> RunReport {
    let mut behaviours = Behaviours::default();
    behaviours.add_request(
        "ask",
        |_| Arc::new(Semaphore::new(1)),
        async |worker, _| {
            let _busy = worker.acquire().await;
            sleep(Duration::from_millis(10)).await;
            Ok::<_, &str>(())
        },
    );
    let text = format!(
        "about = 'x'
        timeout = '5min'
        node = [{{ name = 'a', cluster = false }}]
        load = [{{ id = 'it', from = 'a', request = 'ask', model = 'search', {keys} }}]
        [[step]]
        id = 'searched'
        load = 'it'
        {rest}"
    );
    let cells = load_str("x.toml", &text, &behaviours.vocabulary());
    let scenario = cells.unwrap_or_else(|problems| panic!("{problems}")).swap_remove(0);
    run(Arc::new(scenario), World::Sim, &RunOptions { behaviours, ..RunOptions::default() })
}

#[test]
fn only_a_condition_that_the_interval_cannot_decide_is_inconclusive() {
    let rate = search(STEADY, "").figures[0].1.rate;
    let above = |factor: f64| format!("loads.it.rate > {:?}", rate * factor);

    // The margin is at least 3 %.
    let mut cases = vec![("finally", format!("{} && !({})", above(1.005), above(1.01)), Outcome::Invalid)];
    for (factor, outcome) in
        [(0.8, Outcome::Pass), (0.99, Outcome::Invalid), (1.01, Outcome::Invalid), (1.2, Outcome::Fail)]
    {
        cases.extend(
            ["finally", "always", "sometimes", "eventually"].map(|kind| (kind, above(factor), outcome)),
        );
        cases.push(("never", format!("!({})", above(factor)), outcome));
    }
    cases.push(("finally", format!("{} && loads.it.errors > 0", above(0.99)), Outcome::Fail));

    let expectations = cases.iter().enumerate().map(|(index, (kind, condition, _))| {
        let since = if *kind == "finally" { "" } else { "since = 'searched'" };
        format!("[[expect]]\nid = 'e{index}'\n{kind} = '{condition}'\n{since}\n")
    });
    let report = search(STEADY, &expectations.collect::<String>());
    for (index, (kind, condition, outcome)) in cases.iter().enumerate() {
        let found = report.findings.iter().find(|found| found.what == format!("expectation `e{index}`"));
        assert_eq!(found.map_or(Outcome::Pass, |found| found.outcome), *outcome, "{kind} {condition}");
    }
    assert_eq!(report.outcome, Outcome::Fail, "a doubt does not hide a failure");

    let awaited = search(STEADY, &format!("[[step]]\nawait = '{}'", above(0.99)));
    assert_eq!(awaited.outcome, Outcome::Invalid);
    assert!(awaited.findings[0].message.contains("the `rate` of `it` is between "), "{:?}", awaited.findings);
}

#[test]
fn a_search_that_finds_no_rate_does_not_pass() {
    for (keys, why) in
        [("arrivals = 'poisson'", "no rate meets the goal"), ("in_flight = [1, 2]", "no number in flight")]
    {
        let report = search(&format!("{keys}, goal.response_p99 = '1ms'"), "");
        assert_eq!(report.outcome, Outcome::Invalid, "{keys}");
        assert!(report.findings[0].message.contains(why), "{:?}", report.findings);
    }
}
