//! The data folders of nodes in whole runs.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use regatta_node::behaviour::Behaviours;
use regatta_scenario::document::Outcome;
use regatta_scenario::{World, load_str};

use crate::run::{RunOptions, run};

/// What a process finds in its node's file at each start. It syncs an `s`, and leaves a `u` unsynced.
fn found_at_starts(world: World, seed: u64, end: &str) -> Vec<String> {
    let found = Arc::new(Mutex::new(Vec::new()));
    let paths = Arc::new(Mutex::new(BTreeSet::new()));
    let mut behaviours = Behaviours::default();
    let shared = (found.clone(), paths.clone());
    behaviours.add("writer", move |mut inbox, setup| {
        let (found, paths) = shared.clone();
        async move {
            let folder = setup.data_folder();
            let before = folder.read("f").await.expect("it reads").unwrap_or_default();
            found.lock().push(format!("{}: {}", setup.node, String::from_utf8_lossy(&before)));
            paths.lock().insert(setup.data_path());

            let file = folder.file("f").await.expect("it opens");
            file.append("s").await.expect("it appends");
            file.sync().await.expect("it syncs");
            file.append("u").await.expect("it appends");
            while let Some(request) = inbox.next().await {
                inbox.send(request.from, request.reply(inbox.context.pid(), None)).await;
            }
        }
    });

    let has_written = |node| format!("{{ call = {{ from = '{node}', to = 'writer@{node}' }} }}");
    let text = format!(
        "about = 'x'\nnode = [{{ name = 'a' }}, {{ name = 'b', start = 'manual' }}]\n\
         process = [{{ on = ['a', 'b'], behaviour = 'writer' }}]\n\
         step = [{0}, {{ {end} = {{ node = 'a' }} }}, {{ start = {{ node = 'a' }} }}, {0}, \
                 {{ start = {{ node = 'b' }} }}, {1}]",
        has_written("a"),
        has_written("b"),
    );
    let cells = load_str("x.toml", &text, &behaviours.vocabulary());
    let scenario = Arc::new(cells.unwrap_or_else(|problems| panic!("{problems}")).swap_remove(0));
    let report = run(scenario, world, &RunOptions { behaviours, seed, ..RunOptions::default() });
    assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);

    let paths = paths.lock();
    assert!(paths.len() == 2 && paths.iter().all(|path| !path.exists()), "one each, removed: {paths:?}");
    found.lock().clone()
}

#[test]
fn each_node_has_a_folder_that_survives_its_restart() {
    assert_eq!(found_at_starts(World::Inproc, 1, "kill"), ["a: ", "a: su", "b: "]);
    assert_eq!(found_at_starts(World::Sim, 1, "stop"), ["a: ", "a: su", "b: "]);
}

#[test]
fn killing_a_simulated_node_loses_unsynced_writes_as_the_seed_chooses() {
    let left = |seed| found_at_starts(World::Sim, seed, "kill").swap_remove(1);
    let all: Vec<_> = (0..8).map(left).collect();

    assert!(all.iter().all(|left| left.starts_with("a: s")), "{all:?}");
    assert!(all.contains(&"a: s".to_owned()) && all.iter().any(|left| left != "a: s"), "{all:?}");
    assert_eq!(left(0), all[0]);
}
