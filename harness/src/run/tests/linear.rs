//! Whole runs with the client and the checker of a model.

use std::sync::Arc;

use regatta::{Context, ExitReason, Next, ReplyTo, Server};
use regatta_linear::{Counter, CounterInput, Reply, from_fn};
use regatta_node::behaviour::{Behaviours, Client, Failure};
use regatta_scenario::document::Outcome;
use regatta_scenario::{World, load_str};

use crate::run::Signature;
use crate::run::session::RunOptions;
use crate::run::single::run;
use crate::run::verdict::RunReport;

/// Adds up the numbers that it is called with.
struct Sum(u64);

impl Server for Sum {
    type Args = ();
    type Call = u64;
    type Reply = u64;
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self(0))
    }

    async fn call(&mut self, add: u64, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        self.0 += add;
        caller.reply(self.0);
        Next::Continue
    }
}

const SCENARIO: &str = r#"
about = "x"
node = [{ name = "n", count = 3 }]
process = [
    { on = "n1", behaviour = "sum", global = "the/sum" },
    { on = "n2", behaviour = "adder", label = "a", args = { to = "the/sum" } },
    { on = "n3", behaviour = "adder", label = "b", args = { to = "the/sum" } },
]
step = [{ await = "nodes.all(n, n.names.size() == 1)" }, { sleep = "1s" }, STEP { sleep = "3s" }]
expect = [{ id = "linearizable", history = "adder" }]
"#;

fn run_with<F>(step: &str, perform: impl Fn(Client, u64) -> F + Send + Sync + 'static) -> RunReport
where
    F: Future<Output = Result<u64, Failure>> + Send + 'static,
{
    let model = from_fn(0, |sum: &mut u64, add: &u64| {
        *sum += add;
        *sum
    });
    let mut behaviours = Behaviours::default();
    behaviours.add_client("adder", model, |random| 1 + random.below(1_000), perform);
    run_adders(step, behaviours)
}

fn run_adders(step: &str, mut behaviours: Behaviours) -> RunReport {
    behaviours.add_server::<Sum>("sum", |_| ());
    let cells = load_str("x.toml", &SCENARIO.replace("STEP", step), &behaviours.vocabulary());
    let mut cells = cells.unwrap_or_else(|problems| panic!("{problems}"));
    run(
        Arc::new(cells.swap_remove(0)),
        World::Sim,
        &RunOptions { behaviours, explain: true, ..RunOptions::default() },
    )
}

fn file<'a>(report: &'a RunReport, name: &str) -> &'a str {
    &report.artifacts.as_ref().expect("the run is explained").files[name]
}

#[track_caller]
fn assert_finds(report: &RunReport, outcome: Outcome, text: &str) {
    assert_eq!(report.outcome, outcome, "{:#?}", report.findings);
    assert!(
        report.findings[0].values.as_ref().is_some_and(|values| values.contains(text)),
        "{:#?}",
        report.findings
    );
}

#[test]
fn a_server_that_forgets_its_state_is_found_and_drawn() {
    let report =
        run_with("{ restart = { node = 'n1' } },", async |client, add| client.call::<Sum>(add).await);
    assert_finds(&report, Outcome::Fail, "no order of the operations explains");
    assert!(file(&report, "timeline-adder.svg").starts_with("<svg"));
}

#[test]
fn an_operation_that_times_out_or_ends_with_its_node_may_have_taken_effect() {
    // Each operation of `b` takes effect, and none is answered.
    let report = run_with("{ restart = { node = 'n3' } },", async |client, add| {
        let sum = client.call::<Sum>(add).await?;
        if client.setup.label == "b" { std::future::pending().await } else { Ok(sum) }
    });
    assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);

    let history = file(&report, "history-adder.edn");
    let count = |kind: &str| history.matches(&format!(":type :{kind}")).count();
    assert!(
        count("info") > 0 && count("invoke") >= count("ok") + count("fail") + count("info") + 2,
        "{history}"
    );
}

#[test]
fn an_operation_that_is_said_to_have_no_effect_must_have_none() {
    let report = run_with("", async |client, add| match client.call::<Sum>(add).await? {
        sum if sum % 5 == 0 => Err(Failure::NoEffect("sold out".to_owned())),
        sum => Ok(sum),
    });
    assert_finds(&report, Outcome::Fail, "no order of the operations explains");
}

#[test]
fn a_run_without_an_answer_is_invalid_and_says_why() {
    let report = run_with("", async |_, _| Err(Failure::Unknown("the line is dead".to_owned())));
    assert_finds(&report, Outcome::Invalid, "the last error: the line is dead");
}

#[test]
fn a_panic_of_the_client_fails_the_run() {
    let report = run_with("", async |client, add| {
        let sum = client.call::<Sum>(add).await?;
        assert!(sum < 5_000, "too much");
        Ok(sum)
    });
    assert_finds(&report, Outcome::Fail, "too much");
}

#[test]
fn a_counter_tells_lost_adds_from_doubled_ones_by_their_signatures() {
    let run_adding = |times: u64| {
        let mut behaviours = Behaviours::default();
        behaviours.add_client(
            "adder",
            Counter::default(),
            |random| if random.below(2) == 0 { CounterInput::Read } else { CounterInput::Add(1) },
            move |client, input| async move {
                match input {
                    CounterInput::Add(_) => client.call::<Sum>(times).await.map(|_| Reply::Done),
                    CounterInput::Read => client.call::<Sum>(0).await.map(|sum| Reply::Value(sum as i64)),
                }
            },
        );
        run_adders("", behaviours)
    };

    assert_eq!(run_adding(1).outcome, Outcome::Pass);
    for (times, anomaly) in [(0, "reads that are too low"), (2, "reads that are too high")] {
        let signature = Signature::of(&run_adding(times).findings[0]);
        assert_eq!(signature.to_string(), format!("expectation `linearizable`: {anomaly}"));
    }
}
