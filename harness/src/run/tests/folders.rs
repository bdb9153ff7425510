//! The data folders of nodes in whole runs.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use regatta::disk::DataFolder;
use regatta_node::behaviour::Behaviours;
use regatta_scenario::document::Outcome;
use regatta_scenario::{World, load_str};

use crate::run::{RunOptions, run};

/// What a process finds in its node's file at each start. It syncs an `s`, and leaves a `u` unsynced.
fn found_at_starts(world: World, end: &str) -> Vec<String> {
    let found = Arc::new(Mutex::new(Vec::new()));
    let paths = Arc::new(Mutex::new(BTreeSet::new()));
    let mut behaviours = Behaviours::default();
    let shared = (found.clone(), paths.clone());
    behaviours.add("writer", move |mut inbox, setup| {
        let (found, paths) = shared.clone();
        async move {
            let folder = DataFolder::open(setup.data_path()).expect("it opens");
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
    let report = run(scenario, world, &RunOptions { behaviours, seed: 1, ..RunOptions::default() });
    assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);

    let paths = paths.lock();
    assert!(paths.len() == 2 && paths.iter().all(|path| !path.exists()), "one each, removed: {paths:?}");
    found.lock().clone()
}

#[test]
fn each_node_has_a_folder_that_survives_its_restart() {
    assert_eq!(found_at_starts(World::Inproc, "kill"), ["a: ", "a: su", "b: "]);
    assert_eq!(found_at_starts(World::Sim, "stop"), ["a: ", "a: su", "b: "]);
}

#[test]
fn killing_a_simulated_node_keeps_its_unsynced_writes() {
    assert_eq!(found_at_starts(World::Sim, "kill"), ["a: ", "a: su", "b: "]);
}
