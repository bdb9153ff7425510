//! A runtime with a bug in it is caught: by a scenario, and by the model of `explore`. Runs take place in the world `sim`:
//!
//! ```text
//! cargo nextest run -p regatta-harness --features planted --test planted
//! ```

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use regatta::planted::Bug;
use regatta_harness::behaviour::Behaviours;
use regatta_harness::internal::shrink;
use regatta_harness::run::{self, RunOptions};
use regatta_scenario::document::Outcome;
use regatta_scenario::{Scenario, Vocabulary, World};

/// A scenario that detects each bug, and the first seed with which it does, counting from 1.
const DETECTED_BY: &[(Bug, &str, u64)] = &[
    (Bug::ForeignClaim, "partition/heal", 1),
    (Bug::ConnectionRemovedByName, "connections/one-connection", 1),
    (Bug::LastHeardWins, "partition/heal", 4),
    (Bug::LostWithdraw, "names/withdrawn", 1),
    (Bug::NothingResent, "partition/told-later", 1),
    (Bug::NamesOfTheDead, "partition/heal", 1),
    (Bug::OrderBreak, "order/eight-senders", 1),
    (Bug::Unfenced, "order/lanes-change-under-load", 2),
    (Bug::Truncated, "order/large-beside-small", 1),
    (Bug::CallForgotten, "spawn/peer-lost", 1),
    (Bug::DownTwice, "monitors/once", 1),
    (Bug::DownLost, "monitors/once", 1),
    (Bug::UnlinkRace, "nemesis/five-nodes", 1),
    (Bug::NoKeepAlive, "connections/idle", 1),
    (Bug::NoRedial, "partition/heal", 1),
    (Bug::ReconnectIsRestart, "connections/every-address", 1),
    (Bug::StaleRoute, "connections/every-address", 1),
    (Bug::ClockUnit, "names/slow-clock", 1),
    (Bug::DamagedIsAlive, "partition/corrupted", 1),
    (Bug::WaitingForgotten, "partition/full-queue", 1),
    (Bug::SecondBodyLate, "order/small-windows", 1),
    (Bug::LateChild, "spawn/late-child", 1),
    (Bug::LeaseFromAnswer, "names/late-votes", 1),
    (Bug::DownAfterDemonitor, "monitors/removed", 1),
    (Bug::DownEvicted, "mailboxes/full", 1),
    (Bug::GroupOvertakes, "order/mixed", 1),
    (Bug::EndlessDial, "connections/dial-on-first-send", 1),
    (Bug::LeftIsDialled, "crash/leave", 1),
    (Bug::DroppedBytesStay, "connections/datagrams", 1),
    (Bug::OldPidRouted, "restarts/old-pids", 1),
    (Bug::GroupsNotResent, "groups/across-nodes", 1),
    (Bug::ClockSetBack, "names/slow-clock", 1),
    (Bug::DamagedIsReported, "detect/statuses", 1),
    (Bug::OneSenderWoken, "busy/all-senders-wake", 1),
    (Bug::SuspectStays, "detect/statuses", 1),
    (Bug::WrongDownRemoved, "monitors/removed", 1),
    (Bug::LaneOfTheServer, "order/hasty-calls", 1),
    (Bug::AckedPastDeadline, "partition/every-wait", 1),
    (Bug::LeaveNotTold, "crash/left-for-good", 1),
    (Bug::UnorderedBytesStay, "order/small-windows", 1),
    (Bug::OrphanedChild, "spawn/peer-lost", 1),
    (Bug::UnfairStreams, "busy/narrowed", 1),
    (Bug::BacklogInLanes, "busy/slow-peer", 1),
    (Bug::OneWatermark, "busy/slow-peer", 1),
    (Bug::PathQueueFilled, "busy/slow-peer", 1),
    (Bug::HandshakeIgnored, "smoke/two-nodes", 1),
    (Bug::NoWitness, "names/stale-holder", 1),
];
/// Only the model finds these.
const WITHOUT_SCENARIO: [Bug; 9] = [
    Bug::AckOfAnother,
    Bug::OldestKept,
    Bug::NameOutlivesProcess,
    Bug::DownBeforeWithdrawal,
    Bug::DownBeforeReply,
    Bug::ImpatientSupervisor,
    Bug::ResolvesBeforeWon,
    Bug::NoTerminate,
    Bug::LeaveSkipsSupervisors,
];
/// Only a scenario finds these.
const MISSED_BY_EXPLORE: [&str; 2] = ["clock-set-back", "damaged-is-reported"];

/// The first cell of a scenario.
fn load(file: &str) -> Scenario {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios").join(format!("{file}.toml"));
    let cells = regatta_scenario::load(&path, &Vocabulary::default());
    let cells = cells.unwrap_or_else(|wrong| panic!("{}", wrong.render(false)));
    cells.into_iter().next().expect("a cell")
}

fn outcome(file: &str, seed: u64, planted: Option<Bug>) -> Outcome {
    let options = RunOptions { seed, planted, ..RunOptions::default() };
    run::run(Arc::new(load(file)), World::Sim, &options).outcome
}

#[test]
fn every_planted_bug_is_in_the_table() {
    let listed = DETECTED_BY.iter().map(|(bug, ..)| *bug);
    let planted = Bug::ALL.iter().map(|(_, bug, _)| *bug).filter(|bug| !WITHOUT_SCENARIO.contains(bug));
    assert_eq!(listed.collect::<Vec<_>>(), planted.collect::<Vec<_>>());
}

#[test]
fn each_planted_bug_is_found_within_the_seeds_of_the_table_and_nothing_is_found_without_it() {
    let (mut wrong, mut passing) = (Vec::new(), BTreeSet::new());
    for &(bug, file, seeds) in DETECTED_BY {
        let found = (1..=seeds).find(|seed| outcome(file, *seed, Some(bug)) == Outcome::Fail);
        if found != Some(seeds) {
            wrong.push(format!("{bug:?}: {file} finds it with seed {found:?}, not {seeds}"));
        }
        if passing.insert((file, seeds)) && outcome(file, seeds, None) != Outcome::Pass {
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

        let cells = regatta_scenario::load(&file, &behaviours.vocabulary());
        let scenario = Arc::new(cells.unwrap_or_else(|wrong| panic!("{}", wrong.render(false))).remove(0));
        let seed = scenario.seed.expect("the seed is in it");
        let outcome = |planted| {
            let options =
                RunOptions { seed, planted, behaviours: behaviours.clone(), ..RunOptions::default() };
            run::run(scenario.clone(), World::Sim, &options).outcome
        };
        assert_eq!([outcome(Some(*bug)), outcome(None)], [Outcome::Fail, Outcome::Pass], "{name}");
    }

    assert_eq!(missed, MISSED_BY_EXPLORE, "the bugs without a file");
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
    let shrunk = shrink(&scenario, &options, RUNS, &mut |progress| {
        assert_eq!(progress.runs, told + 2, "each run is told, the first one with the second");
        told += 1;
    })
    .expect("it fails");
    assert!(shrunk.before.strikes >= 20, "{:?}", shrunk.before);
    assert!(shrunk.after.strikes <= 3, "{:?} after {} runs", shrunk.after, shrunk.runs);
    assert!(shrunk.explicit && shrunk.after.steps < shrunk.before.steps, "{:?}", shrunk.after);

    // What comes out is a file like any other, and fails by itself with the same finding, and only with the bug.
    let text = shrunk.text("Made small.");
    let small =
        regatta_scenario::load_str("small.toml", &text, &Vocabulary::default()).expect("no mistake in it");
    let small = Arc::new(small.into_iter().next().expect("a cell"));
    let options = RunOptions { seed: small.seed.expect("the seed is in it"), ..options };
    let report = run::run(small.clone(), World::Sim, &options);
    assert_eq!(report.findings[0].what, shrunk.finding.what, "{:?}\n{text}", report.findings);
    let report = run::run(small, World::Sim, &RunOptions { planted: None, ..options });
    assert_ne!(report.outcome, Outcome::Fail, "{:?}\n{text}", report.findings);
}
