//! Runs whose processes or checkers never finish: each ends, and says what kept it.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use regatta::{Context, Received};
use regatta_node::behaviour::{Behaviours, Inbox};
use regatta_scenario::document::Outcome;
use regatta_scenario::{Scenario, World, load_str};

use crate::run::{Remark, RunOptions, RunReport, run};
use crate::shrink::shrink;

const SLEEP: &str = "[[step]]\nsleep = \"100ms\"\n";

/// Blocks the thread for ever, without keeping a core busy.
fn block() {
    loop {
        std::thread::park();
    }
}

async fn spin(context: &Context) {
    loop {
        context.yield_now().await;
    }
}

/// Passes a message to and fro with a child.
async fn ping_pong(mut inbox: Inbox) {
    let ping = inbox.context.pid();
    let pong = inbox.context.runtime().spawn(move |mut context| async move {
        context.set_label("pong");
        while let Received::Message(ball) = context.recv().await {
            context.send(ping, ball).await.expect("it is local");
        }
    });
    loop {
        inbox.context.send(pong.pid(), vec![0]).await.expect("it is local");
        inbox.context.recv().await;
    }
}

fn options() -> RunOptions {
    let mut behaviours = Behaviours::default();
    behaviours.add("spinner", |inbox, _| async move { spin(&inbox.context).await });
    behaviours.add("ping", |inbox, _| ping_pong(inbox));
    behaviours.add("blocker", |_, _| async {
        tokio::time::sleep(Duration::from_millis(10)).await;
        block();
    });
    behaviours.add("spawner", |_, _| async {
        tokio::spawn(async {
            loop {
                tokio::task::yield_now().await;
            }
        });
    });
    behaviours.add("clinger", |mut inbox, _| async move {
        inbox.context.trap_exit(true);
        while inbox.next().await.is_some() {}
        spin(&inbox.context).await;
    });
    behaviours.add_checker("endless", |_| {
        block();
        Ok(())
    });
    RunOptions { behaviours, standstill_max: Some(Duration::from_secs(1)), ..RunOptions::default() }
}

/// A node with an idle process and one of this behaviour, and the rest of the file.
fn scenario(behaviour: &str, rest: &str, options: &RunOptions) -> Arc<Scenario> {
    let text = format!(
        "about = \"x\"\n[[node]]\nname = \"n\"\n[[process]]\non = \"n\"\nbehaviour = \"echo\"\n\
         [[process]]\non = \"n\"\nbehaviour = \"{behaviour}\"\n{rest}"
    );
    let cells = load_str("x.toml", &text, &options.behaviours.vocabulary());
    Arc::new(cells.unwrap_or_else(|problems| panic!("{problems}")).swap_remove(0))
}

fn run_in(world: World, behaviour: &str, rest: &str, options: &RunOptions) -> RunReport {
    run(scenario(behaviour, rest, options), world, options)
}

/// The message and the values of the only finding, which is a standstill.
#[track_caller]
fn standstill(report: &RunReport) -> String {
    let [found] = &report.findings[..] else { panic!("{:#?}", report.findings) };
    assert_eq!(
        (report.outcome, found.what.as_str()),
        (Outcome::Fail, "always on: no standstill"),
        "{found:#?}"
    );
    assert!(report.artifacts.as_ref().is_some_and(|artifacts| !artifacts.events.is_empty()));
    format!("{}\n{}", found.message, found.values.as_deref().unwrap_or_default())
}

#[test]
fn a_simulation_in_which_a_process_yields_for_ever_names_it_and_ends_it() {
    let (alive, ended) = mpsc::channel::<()>();
    let mut options = options();
    options.behaviours.add("spinner", move |inbox, _| {
        let alive = alive.clone();
        async move {
            let _alive = alive;
            spin(&inbox.context).await;
        }
    });

    let report = run_in(World::Sim, "spinner", SLEEP, &options);
    let text = standstill(&report);
    assert!(text.contains("in step 1 of 1, `sleep`: virtual time stood still"), "{text}");
    assert!(text.contains("the busiest process is `spinner` on n"), "{text}");
    assert_eq!(report.digest, None, "how far it came depends on the machine");

    drop(options);
    assert_eq!(ended.recv_timeout(Duration::from_secs(120)), Err(mpsc::RecvTimeoutError::Disconnected));
}

#[test]
fn two_processes_that_keep_each_other_busy_are_both_named() {
    let text = standstill(&run_in(World::Sim, "ping", SLEEP, &options()));
    assert!(text.contains("`ping` on n ran in") && text.contains("`pong` on n ran in"), "{text}");
}

#[test]
fn a_process_that_never_yields_is_named_in_virtual_and_in_real_time() {
    for world in [World::Sim, World::Inproc] {
        let text = standstill(&run_in(world, "blocker", "[[step]]\nsleep = \"1s\"\n", &options()));
        assert!(
            text.contains("the busiest process is `blocker` on n, which does not yield"),
            "{world}: {text}"
        );
    }
}

#[test]
fn a_simulation_that_stands_still_with_a_process_locked_is_given_up() {
    /// The runtime reads a label while it holds the lock of the process.
    struct Endless;

    impl AsRef<str> for Endless {
        fn as_ref(&self) -> &str {
            block();
            ""
        }
    }

    let mut options = options();
    options.behaviours.add("locker", |inbox, _| async move {
        tokio::time::sleep(Duration::from_millis(10)).await;
        inbox.context.set_label(Endless);
    });

    let text = standstill(&run_in(World::Sim, "locker", SLEEP, &options));
    assert!(text.contains("a node holds a lock of its runtime"), "{text}");
}

#[test]
fn a_task_that_yields_for_ever_lets_time_pass_and_its_node_is_named() {
    let report = run_in(World::Sim, "spawner", SLEEP, &options());
    assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);
    let is_named = |note: &Remark| note.text.contains("a task on `n` ran without ever waiting");
    assert!(report.notes.iter().any(is_named), "{:?}", report.notes);
}

#[test]
fn a_process_that_spins_when_its_node_shuts_down_is_named() {
    let text = standstill(&run_in(World::Sim, "clinger", SLEEP, &options()));
    assert!(text.contains("while the nodes shut down") && text.contains("`clinger` on n"), "{text}");
}

#[test]
fn a_process_that_blocks_its_node_when_that_shuts_down_is_named_in_real_time() {
    let mut options = options();
    options.behaviours.add("clinger", |mut inbox, _| async move {
        inbox.context.trap_exit(true);
        while inbox.next().await.is_some() {}
        block();
    });

    let report = run_in(World::Inproc, "clinger", SLEEP, &options);
    let [found] = &report.findings[..] else { panic!("{:#?}", report.findings) };
    assert_eq!(found.what, "always on: nothing is left");
    assert!(found.message.contains("`clinger` on n, which does not yield"), "{found:#?}");
    assert!(report.artifacts.is_some());
}

#[test]
fn a_checker_that_never_returns_is_named_in_virtual_and_in_real_time() {
    let rest = format!("{SLEEP}[[expect]]\nid = \"e\"\nhistory = \"endless\"\n");
    for world in [World::Sim, World::Inproc] {
        let text = standstill(&run_in(world, "sink", &rest, &options()));
        assert!(text.contains("while its history was checked by `endless`"), "{world}: {text}");
    }
}

#[test]
fn a_simulation_that_is_busy_for_longer_than_it_may_stand_still_passes_while_its_time_does() {
    let mut options = options();
    options.behaviours.add("worker", |inbox, _| async move {
        for _ in 0..20 {
            std::thread::sleep(Duration::from_millis(100));
            for _ in 0..1_000 {
                inbox.context.yield_now().await;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    });
    let report = run_in(World::Sim, "worker", SLEEP, &options);
    assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);
    assert!(report.digest.is_some());
}

#[test]
fn a_run_that_stands_still_is_reduced_to_the_process_that_keeps_it() {
    let options = options();
    let shrunk = shrink(&scenario("spinner", SLEEP, &options), &options, 8, &mut |_| {}).expect("it fails");
    let text = shrunk.text("x");
    assert!(text.contains("spinner") && !text.contains("echo"), "{text}");
}

#[test]
fn a_call_outlasts_its_timeout_without_a_finding_while_the_scenario_blocks_its_node() {
    let mut options = RunOptions::default();
    options.behaviours.add("hog", async |_, setup| {
        tokio::time::sleep(Duration::from_secs(2)).await;
        setup.block(Duration::from_secs(3_600)).await;
    });
    let text = "about = 'x'\nnode = [{ name = 'n', count = 2 }]\nnetwork = { default = { latency = '50ms' } }
        process = [
            { on = 'n2', behaviour = 'server', global = 'server' },
            { on = 'n1', behaviour = 'asker', args = { to = 'server', every_ms = 1 } },
            { on = 'n1', behaviour = 'hog' },
        ]
        step = [{ sleep = '4s' }]";
    let mut cells = load_str("f.toml", text, &options.behaviours.vocabulary()).expect("it is valid");

    let report = run(Arc::new(cells.swap_remove(0)), World::Sim, &options);
    assert_eq!(report.outcome, Outcome::Pass, "{:?}", report.findings);
}
