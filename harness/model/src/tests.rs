//! That each rule finds its bugs is tested with the planted ones, in `harness/tests/planted.rs`.

use std::collections::BTreeSet;
use std::sync::Arc;

use regatta_harness::behaviour::Behaviours;
use regatta_harness::run::{self, RunOptions, RunReport};
use regatta_scenario::document::Outcome;
use regatta_scenario::model::Action;
use regatta_scenario::{Scenario, World, load_str};

use crate::trace::Act;

fn behaviours() -> Behaviours {
    let mut behaviours = Behaviours::default();
    crate::install(&mut behaviours);
    behaviours
}

fn read(text: &str) -> Scenario {
    let cells = load_str("model.toml", text, &behaviours().vocabulary());
    cells.unwrap_or_else(|mistakes| panic!("{}", mistakes.render(false))).remove(0)
}

fn run(text: &str, seed: u64) -> RunReport {
    let options = RunOptions { seed, behaviours: behaviours(), ..RunOptions::default() };
    run::run(Arc::new(read(text)), World::Sim, &options)
}

#[test]
fn the_files_of_the_first_seeds_are_valid_and_have_every_act() {
    let mut verbs = BTreeSet::new();
    for seed in 0..150 {
        for step in read(&crate::scenario(seed)).steps {
            let Action::Act { with, .. } = step.action else { continue };
            serde_json::from_value::<Act>(with.clone()).unwrap_or_else(|error| panic!("{with}: {error}"));
            verbs.insert(format!("`{}`", with["do"].as_str().expect("a verb")));
        }
    }

    // The error lists all verbs.
    let error = serde_json::from_str::<Act>(r#"{ "do": "" }"#).expect_err("no verb").to_string();
    let all = error.split([' ', ',']).filter(|word| word.starts_with('`') && word.len() > 2);
    assert_eq!(verbs, all.map(str::to_owned).collect());
}

#[test]
fn a_seed_repeats_its_file_and_its_run() {
    let text = crate::scenario(3);
    assert_eq!(text, crate::scenario(3));
    assert_ne!(text, crate::scenario(4));

    let first = run(&text, 3);
    assert!(first.findings.iter().all(|finding| finding.outcome != Outcome::Fail), "{:?}", first.findings);
    assert_eq!(first.digest, run(&text, 3).digest);
}

/// A file with one player, which does these acts.
fn with_acts(acts: &[&str]) -> String {
    let steps: String = acts.iter().map(|act| format!("{{ act = 'a', with = {act} }}, ")).collect();
    format!(
        r#"
        about   = "Some acts."
        node    = [{{ name = "n1" }}]
        process = [{{ on = "n1", behaviour = "player", label = "a" }}]
        step    = [{steps}{{ sleep = "1ms" }}]
        expect  = [{{ id = "semantics", history = "semantics" }}]
        "#
    )
}

#[test]
fn an_act_that_cannot_be_read_fails_the_run_and_is_named() {
    let report = run(&with_acts(&["{ do = 'send', too = 'a' }"]), 1);
    assert_eq!(report.outcome, Outcome::Fail);
    let details = report.findings[0].values.as_deref().unwrap_or_default();
    assert!(details.contains("an act of `a`: unknown field `too`"), "{details}");
}
