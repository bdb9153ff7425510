//! The seeded order of processes in whole runs.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};

use regatta_node::behaviour::{Behaviours, Inbox};
use regatta_scenario::document::Outcome;
use regatta_scenario::{World, load_str};

use crate::run::{RunOptions, run};

/// A writer updates two halves, with an await in between. A reader assumes that ten awaits later it has finished.
async fn racers(mut inbox: Inbox, is_torn: Arc<AtomicBool>) {
    let halves = Arc::new(AtomicU32::new(0));
    let written = halves.clone();
    inbox.context.spawn(|writer| async move {
        written.store(1, Relaxed);
        writer.yield_now().await;
        written.store(2, Relaxed);
    });
    inbox.context.spawn(|reader| async move {
        for _ in 0..10 {
            reader.yield_now().await;
        }
        is_torn.store(halves.load(Relaxed) == 1, Relaxed);
    });
    while inbox.next().await.is_some() {}
}

/// Whether the reader saw half an update, in a file that begins with `key`.
fn is_torn(key: &str, seed: u64) -> bool {
    let is_torn = Arc::new(AtomicBool::new(false));
    let seen = is_torn.clone();
    let mut behaviours = Behaviours::default();
    behaviours.add("racers", move |inbox, _| racers(inbox, seen.clone()));

    let text = format!(
        "{key}\nabout = 'x'\nnode = [{{ name = 'a' }}]\nprocess = [{{ on = 'a', behaviour = 'racers' }}]\n\
         step = [{{ sleep = '1ms' }}]"
    );
    let scenario = load_str("x.toml", &text, &behaviours.vocabulary()).expect("it is valid").remove(0);
    let report =
        run(Arc::new(scenario), World::Sim, &RunOptions { seed, behaviours, ..RunOptions::default() });
    assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);
    is_torn.load(Relaxed)
}

#[test]
fn seeds_find_a_race_within_a_node_that_first_in_first_out_never_does_and_find_it_again() {
    let finders = |key| (1..=60).filter(|seed| is_torn(key, *seed)).collect::<Vec<u64>>();
    assert_eq!(finders(""), [0; 0]);

    let seeded = finders("process_order = 'seeded'");
    assert!((1..30).contains(&seeded.len()), "{seeded:?}");
    assert_eq!(finders("process_order = 'seeded'"), seeded);
}
