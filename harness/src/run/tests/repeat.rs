//! A simulation repeats, whatever its processes wait for.

use std::sync::Arc;

use regatta_node::behaviour::Behaviours;
use regatta_scenario::document::Outcome;
use regatta_scenario::{World, load_str};

use crate::run::{Job, RunOptions};

#[test]
fn processes_that_wait_for_their_node_go_on_in_the_same_order_each_time() {
    let mut behaviours = Behaviours::default();
    behaviours.add("waiter", |_, setup| async move {
        let node = setup.cluster_node().expect("the node runs");
        node.settled(|node| node.whereis_global_pid("late").is_some()).await;
        setup.record("settled", &setup.label);

        let ended = node.ended();
        node.shutdown();
        ended.await;
        setup.record("ended", &setup.label);
    });

    let waiters: Vec<_> =
        (0..12).map(|number| format!("{{ on = 'n1', behaviour = 'waiter', label = 'w{number}' }}")).collect();
    let text = format!(
        "about = 'x'\nnode = [{{ name = 'n', count = 2 }}]\nprocess = [{}]\n\
         step = [{{ spawn = {{ from = 'n2', on = 'n2', factory = 'echo', global = 'late' }} }}, {{ sleep = '1s' }}]",
        waiters.join(", ")
    );
    let cells = load_str("x.toml", &text, &behaviours.vocabulary());
    let scenario = Arc::new(cells.unwrap_or_else(|problems| panic!("{problems}")).swap_remove(0));

    let job = Job { scenario, world: World::Sim, seed: 1, twice: true };
    let report = job.run(&RunOptions { behaviours, ..RunOptions::default() });
    assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);
}
