//! The step `upgrade` in a simulation, where both builds are this program.

use std::collections::BTreeSet;
use std::sync::Arc;

use regatta_scenario::document::Outcome;
use regatta_scenario::{Vocabulary, World, load_str};

use crate::run::session::RunOptions;
use crate::run::single::run;
use crate::run::verdict::RunReport;

/// Runs three nodes that start on the previous build with these keys, and are ready before the steps.
fn simulate(seed: u64, keys: &str, steps: &[&str], rest: &str) -> RunReport {
    let steps: String = steps.iter().map(|step| format!("[[step]]\n{step}\n")).collect();
    let text = format!(
        "about = 'x'\n[[node]]\nname = 'n'\ncount = 3\nbuild = 'previous'\n{keys}\n\
         [[step]]\nid = 'up'\nawait = 'nodes.all(n, n.ready)'\n{steps}{rest}"
    );
    let cells = load_str("x.toml", &text, &Vocabulary::default());
    let scenario = cells.unwrap_or_else(|problems| panic!("{problems}")).remove(0);
    run(Arc::new(scenario), World::Sim, &RunOptions { seed, ..RunOptions::default() })
}

#[track_caller]
fn passes(steps: &[&str], rest: &str) {
    let report = simulate(1, "", steps, rest);
    assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);
}

/// The message of the step that fails.
#[track_caller]
fn failure(seed: u64, keys: &str, steps: &[&str]) -> String {
    let mut report = simulate(seed, keys, steps, "");
    assert_eq!(report.outcome, Outcome::Fail, "{:#?}", report.findings);
    report.findings.remove(0).message
}

const ALL: &str = "upgrade = { node = 'all' }";

#[test]
fn a_node_is_stopped_only_when_the_one_before_is_ready() {
    let expected = "[[expect]]\nid = 'one'\nsince = 'up'\nalways = 'nodes.filter(n, !n.ready).size() <= 1'\n\
                    [[expect]]\nid = 'all'\nfinally = \"nodes.all(n, n.ready && n.build == 'current')\"";
    passes(&[ALL], expected);
}

#[test]
fn the_evidence_counts_an_upgrade_as_a_fault() {
    let faults = simulate(1, "", &[ALL], "").result.evidence.expect("it has passed").faults;
    assert!(matches!(&faults[..], [only] if only.name == "upgrade" && only.nodes.len() == 3), "{faults:?}");
}

#[test]
fn the_seed_decides_the_order() {
    // No node gets ready in a second, and the message names the order.
    let order = |seed| failure(seed, "", &["upgrade = { node = 'all' }\nwithin = '1s'"]);
    assert_eq!(order(1), order(1));
    assert!(order(1).contains("after 1 s, it is not ready: has just started"), "{}", order(1));

    let orders = (0..8).map(|seed| order(seed).lines().last().map(str::to_owned));
    assert!(orders.collect::<BTreeSet<_>>().len() > 2);
}

#[test]
fn a_step_chooses_among_the_nodes_on_the_other_build() {
    let one = "upgrade = { node = 'one' }";
    let back = "id = 'back'\nupgrade = { node = ['n1', 'n2'], to = 'previous' }";
    let rest = "id = 'rest'\nupgrade = { node = 'n' }";
    let moved = "await = \"steps.rest.reply.size() == 2 && !('n3' in steps.rest.reply)\"";
    passes(&[one, one, one, back, rest, moved], "");

    assert_eq!(failure(1, "", &[ALL, one]), "no node is meant: they are on the current build already");
}

#[test]
fn a_node_that_does_not_run_gets_the_build_at_its_next_start() {
    let waits = "await = \"!nodes[0].running && nodes.all(n, n.build == 'current')\"";
    let runs = "await = \"nodes[0].running && nodes[0].build == 'current'\"";
    passes(&["kill = { node = 'n1' }", ALL, waits, "start = { node = 'n1' }", runs], "");
}

#[test]
fn a_node_that_is_ready_but_alone_fails_the_step() {
    // It dials no node, and no node dials one that has left.
    let connect = "connect = [{ from = 'n1', to = 'n2' }, { from = 'n1', to = 'n3' }]";
    let message = failure(1, "connect = 'none'", &[connect, "upgrade = { node = 'n1' }"]);
    assert!(message.contains("after 10 s, it has not found its peers n2, n3 again"), "{message}");
}
