//! The macros in whole runs. `tests/suite.rs` has them in the world `process`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::{always, fault_point, sometimes};
use regatta_node::behaviour::{Behaviours, Inbox, Setup};
use regatta_node::instrument::declared_situations;
use regatta_scenario::document::Outcome;
use regatta_scenario::{Scenario, World, load_str};
use tokio::time::{Instant, sleep};

use crate::run::{RunOptions, RunReport, run};
use crate::shrink::shrink;

const UNTIL_IT_RECEIVES: &str =
    "step = [{ send = { from = 'n2', to = 'mine' } }, { await = 'received.mine.messages == 1' }]";

/// Counts to `args.to`, which must stay below 4.
async fn count(mut inbox: Inbox, setup: Setup) {
    for count in 1..=setup.number("to", 0) {
        sometimes!(count == 2, "the count is two");
        sometimes!(count == 100, "the count is a hundred");
        always!(count < 4, "the count stays small", "it is {count}");
        if count > 100 {
            sometimes!(true, "the count is huge");
        }
    }
    while inbox.next().await.is_some() {}
}

/// Two nodes, the second with the behaviour `mine`, and then `rest`.
fn scenario(behaviours: &Behaviours, args: &str, rest: &str) -> Arc<Scenario> {
    let text = format!(
        "about = 'x'\nnode = [{{ name = 'n', count = 2 }}]\n\
         process = [{{ on = 'n2', behaviour = 'mine', label = 'mine', args = {{ {args} }} }}]\n{rest}"
    );
    let cells = load_str("x.toml", &text, &behaviours.vocabulary());
    Arc::new(cells.unwrap_or_else(|problems| panic!("{problems}")).swap_remove(0))
}

fn counting_to(to: u64, world: World) -> RunReport {
    let mut behaviours = Behaviours::default();
    behaviours.add("mine", count);
    let scenario = scenario(&behaviours, &format!("to = {to}"), UNTIL_IT_RECEIVES);
    run(scenario, world, &RunOptions { behaviours, ..RunOptions::default() })
}

#[test]
fn a_violated_always_is_one_finding_with_its_place_node_and_details() {
    let line = include_str!("macros.rs").lines().position(|line| line.contains("always!(count < 4"));
    let place = format!("`always!` is violated at {}:{}", file!(), line.expect("it is above") + 1);

    for world in [World::Sim, World::Inproc] {
        let report = counting_to(6, world);
        let [finding] = &report.findings[..] else { panic!("{:#?}", report.findings) };
        assert_eq!(report.outcome, Outcome::Fail);
        assert_eq!((&*finding.what, &finding.message), ("always on: the count stays small", &place));

        let values = finding.values.as_deref().unwrap_or_default();
        assert!(values.starts_with("first on `n2`, ") && values.ends_with(": it is 4"), "{values}");
    }
}

#[test]
fn a_run_tells_which_situations_it_reached_and_the_program_which_ones_there_are() {
    let evaluated = [("the count is a hundred".to_owned(), false), ("the count is two".to_owned(), true)];
    for world in [World::Sim, World::Inproc] {
        let report = counting_to(3, world);
        assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);
        assert_eq!(report.situations, BTreeMap::from(evaluated.clone()));
    }

    let declared = declared_situations().into_iter().filter(|situation| situation.file == file!());
    let names: Vec<_> = declared.map(|situation| situation.name).collect();
    assert_eq!(names, ["the count is a hundred", "the count is huge", "the count is two"]);
}

#[test]
fn runs_on_several_threads_do_not_see_each_other() {
    let runs = [6, 0, 6, 0].map(|to| std::thread::spawn(move || counting_to(to, World::Sim)));
    let reports = runs.map(|run| run.join().expect("the run ends"));
    assert_eq!(reports.map(|it| (it.findings.len(), it.situations.len())), [(1, 2), (0, 0), (1, 2), (0, 0)]);
}

#[test]
fn the_macros_work_in_tasks_and_in_real_time_in_blocking_work() {
    let violated = |world| {
        let mut behaviours = Behaviours::default();
        behaviours.add("mine", move |mut inbox: Inbox, _| async move {
            tokio::spawn(async { always!(false, "in a task") }).await.expect("it goes on");
            if world != World::Sim {
                tokio::task::spawn_blocking(|| always!(false, "blocking")).await.expect("it goes on");
            }
            while inbox.next().await.is_some() {}
        });

        let scenario = scenario(&behaviours, "", UNTIL_IT_RECEIVES);
        let report = run(scenario, world, &RunOptions { behaviours, ..RunOptions::default() });
        Vec::from_iter(report.result.findings.into_iter().map(|finding| finding.what))
    };

    assert_eq!(violated(World::Sim), ["always on: in a task"]);
    assert_eq!(violated(World::Inproc), ["always on: in a task", "always on: blocking"]);
}

#[test]
fn outside_a_run_nothing_is_evaluated_and_no_point_fires() {
    let mut evaluations = 0;
    let mut evaluate = || {
        evaluations += 1;
        false
    };
    always!(evaluate(), "this is not evaluated");
    assert!(!fault_point!("this does not fire"));
    assert_eq!(evaluations, 0);
}

/// When each of two fault points fires, of 200 times in two seconds. A step heals all after one second.
fn firings(seed: u64, key: &str) -> [Vec<Duration>; 2] {
    let fired = Arc::new(Mutex::new([Vec::new(), Vec::new()]));
    let mut behaviours = Behaviours::default();
    let noted = fired.clone();
    behaviours.add("mine", move |_, _| {
        let noted = noted.clone();
        async move {
            let started = Instant::now();
            for _ in 0..200 {
                for (times, fires) in noted.lock().iter_mut().zip([fault_point!("a"), fault_point!("b")]) {
                    times.extend(fires.then(|| started.elapsed()));
                }
                sleep(Duration::from_millis(10)).await;
            }
        }
    });

    let rest = format!("{key}\nstep = [{{ sleep = '1s' }}, {{ heal = 'all' }}, {{ sleep = '1s' }}]");
    let scenario = scenario(&behaviours, "", &rest);
    let report = run(scenario, World::Sim, &RunOptions { behaviours, seed, ..RunOptions::default() });
    assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);
    fired.lock().clone()
}

#[test]
fn the_seed_chooses_which_fault_points_fire_and_when_until_all_is_healed() {
    const KEY: &str = "fault_points = '30%'";
    let runs: Vec<_> = (0..12).map(|seed| firings(seed, KEY)).collect();

    let subsets: BTreeSet<_> = runs.iter().map(|run| run.each_ref().map(Vec::is_empty)).collect();
    assert_eq!(subsets.len(), 4, "neither, either and both fire: {subsets:?}");
    for times in runs.iter().flatten().filter(|times| !times.is_empty()) {
        assert!((15..=45).contains(&times.len()), "about 30 of the first 100: {times:?}");
    }

    let seed = runs.iter().position(|[a, _]| !a.is_empty()).expect("it fires in some");
    assert_eq!(firings(seed as u64, KEY), runs[seed]);
    assert!(firings(seed as u64, "").iter().all(Vec::is_empty));
}

#[test]
fn a_violation_shrinks_to_what_causes_it() {
    let mut behaviours = Behaviours::default();
    behaviours.add("mine", count);
    let rest = "fault_points = 0.5\nstep = [{ sleep = '20ms' }, { sleep = '30ms' }]";
    let scenario = scenario(&behaviours, "to = 6", rest);

    let shrunk = shrink(&scenario, &RunOptions { behaviours, ..RunOptions::default() }, 50, &mut |_| {});
    let shrunk = shrunk.expect("the run fails");
    assert_eq!((shrunk.after.nodes, shrunk.after.steps), (1, 1));
    assert!(!shrunk.text("x").contains("fault_points"), "{}", shrunk.text("x"));
}
