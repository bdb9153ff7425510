//! A runtime with a bug in it is caught: each planted bug by the scenario that the table names, within the seeds that it
//! names.
//!
//! The table is that of `docs/PLANTED.md`; this test keeps it true. Runs take place in the world `sim`:
//!
//! ```text
//! cargo nextest run -p regatta-harness --features planted --test planted
//! ```

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use regatta::planted::Bug;
use regatta_harness::behaviour::Behaviours;
use regatta_harness::run::{self, RunOptions};
use regatta_harness::scenario::document::Outcome;
use regatta_harness::scenario::{self, Scenario, Vocabulary, World};
use regatta_harness::shrink;

const TABLE: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/PLANTED.md"));

/// The rows that name a scenario: the bug, the scenario, and the seed that finds it first.
fn rows() -> Vec<(String, String, u64)> {
    let row = |line: &str| {
        let cells: Vec<_> = line.split('|').map(|cell| cell.trim().replace('`', "")).collect();
        let [_, bug, .., scenario, seed, _] = &cells[..] else { panic!("too few columns: {line}") };
        (scenario != "none").then(|| (bug.clone(), scenario.clone(), seed.parse().expect("a seed")))
    };
    TABLE.lines().filter(|line| line.starts_with("| `")).filter_map(row).collect()
}

/// The first cell of a scenario.
fn load(file: &str) -> Scenario {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios").join(format!("{file}.toml"));
    let cells = scenario::load(&path, &Vocabulary::default());
    let cells = cells.unwrap_or_else(|wrong| panic!("{}", wrong.render(false)));
    cells.into_iter().next().expect("a cell")
}

fn outcome(file: &str, seed: u64, planted: Option<Bug>) -> Outcome {
    let options = RunOptions { seed, planted, ..RunOptions::default() };
    run::run(Arc::new(load(file)), World::Sim, &options).outcome
}

#[test]
fn every_planted_bug_is_in_the_table() {
    let rows = TABLE.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next());
    let planted = Bug::ALL.iter().map(|(name, ..)| *name);
    assert_eq!(rows.collect::<Vec<_>>(), planted.collect::<Vec<_>>(), "all tables, in order");
}

#[test]
fn each_planted_bug_is_found_within_the_seeds_of_the_table_and_nothing_is_found_without_it() {
    let (mut wrong, mut passing) = (Vec::new(), BTreeSet::new());
    for (name, file, seeds) in rows() {
        let bug =
            Bug::ALL.iter().find(|(of, ..)| *of == name).map(|(_, bug, _)| *bug).expect("a bug of the table");
        let found = (1..=seeds).find(|seed| outcome(&file, *seed, Some(bug)) == Outcome::Fail);
        if found != Some(seeds) {
            wrong.push(format!("{name}: {file} finds it with seed {found:?}, not {seeds}"));
        }
        if passing.insert((file.clone(), seeds)) && outcome(&file, seeds, None) != Outcome::Pass {
            wrong.push(format!("{file} fails with seed {seeds} without a bug"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// `explore` has found each bug by itself and shrunk it to a file. That keeps the model's rules from going blind, without the
/// minutes that finding them takes.
#[test]
fn the_model_sees_each_bug_in_the_file_that_explore_made_of_it() {
    let mut behaviours = Behaviours::default();
    regatta_model::install(&mut behaviours);
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("model/planted");

    let mut missed = Vec::new();
    for (name, bug, _) in Bug::ALL {
        let file = folder.join(format!("{name}.toml"));
        if !file.exists() {
            missed.push(*name);
            continue;
        }

        let cells = scenario::load(&file, &behaviours.vocabulary());
        let scenario = Arc::new(cells.unwrap_or_else(|wrong| panic!("{}", wrong.render(false))).remove(0));
        let seed = scenario.seed.expect("the seed is in it");
        let outcome = |planted| {
            let options =
                RunOptions { seed, planted, behaviours: behaviours.clone(), ..RunOptions::default() };
            run::run(scenario.clone(), World::Sim, &options).outcome
        };
        assert_eq!([outcome(Some(*bug)), outcome(None)], [Outcome::Fail, Outcome::Pass], "{name}");
    }

    let found = Bug::ALL.len() - missed.len();
    assert!(TABLE.contains(&format!("finds {found} of")), "there is no file for {missed:?}");
}

/// Runs that making a failure small may take here.
const RUNS: usize = 120;
/// Twenty random faults and more: five nodes, and what goes wrong with them for a minute.
const STORM: (&str, u64, Bug) = ("nemesis/five-nodes", 1, Bug::UnlinkRace);

#[test]
fn a_failure_under_twenty_random_faults_becomes_a_file_with_at_most_three() {
    let (file, seed, bug) = STORM;
    let scenario = Arc::new(load(file));
    let options = RunOptions { seed, planted: Some(bug), ..RunOptions::default() };
    let mut told = 0;
    let shrunk = shrink::shrink(&scenario, &options, RUNS, &mut |progress| {
        assert_eq!(progress.runs, told + 2, "each run is told, the first one with the second");
        told += 1;
    })
    .expect("it fails");
    assert!(shrunk.before.strikes >= 20, "{:?}", shrunk.before);
    assert!(shrunk.after.strikes <= 3, "{:?} after {} runs", shrunk.after, shrunk.runs);
    assert!(shrunk.explicit && shrunk.after.steps < shrunk.before.steps, "{:?}", shrunk.after);

    // What comes out is a file like any other, and fails by itself with the same finding, and only with the bug.
    let text = shrunk.text("Made small.");
    let small = scenario::load_str("small.toml", &text, &Vocabulary::default()).expect("no mistake in it");
    let small = Arc::new(small.into_iter().next().expect("a cell"));
    let options = RunOptions { seed: small.seed.expect("the seed is in it"), ..options };
    let report = run::run(small.clone(), World::Sim, &options);
    assert_eq!(report.findings[0].what, shrunk.finding.what, "{:?}\n{text}", report.findings);
    let report = run::run(small, World::Sim, &RunOptions { planted: None, ..options });
    assert_ne!(report.outcome, Outcome::Fail, "{:?}\n{text}", report.findings);
}
