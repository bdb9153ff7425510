//! Exploring finds what is wrong, and nothing else, and leaves files that show it.

// A service with an entry function needs simulated sockets.
#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod bugs;
mod evidence;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use regatta_node::behaviour::{Behaviours, Failure};
use regatta_scenario::World;
use regatta_scenario::document::Outcome;
use regatta_scenario::document::explore::Exploration;
use regatta_scenario::model::FaultFamily;
use regatta_text::exit;
use tempfile::TempDir;

use super::*;
use crate::report::explored;
use crate::report::output::Output;
use crate::run::{self, RunOptions, RunReport};

const TWO_NODES: &str = "about = 'x'\nworlds = ['sim']\nnode = [{ name = 'n', count = 2 }]\n";
const ALL: &[FaultFamily] = &[FaultFamily::All];

/// A suite, and a folder for its findings.
struct Bench {
    options: RunOptions,
    root: TempDir,
}

impl Bench {
    fn new(behaviours: Behaviours) -> Self {
        Self {
            options: RunOptions { behaviours, ..RunOptions::default() },
            root: tempfile::tempdir().expect("a folder"),
        }
    }

    fn file(&self, rest: &str, families: &[FaultFamily]) -> Source {
        let scenario = source::read(Path::new("f.toml"), &format!("{TWO_NODES}{rest}"), 0, &self.options);
        Source::file(scenario.unwrap_or_else(|mistakes| panic!("{mistakes}")), families)
    }

    fn explore(&self, source: Source, seeds: std::ops::Range<u64>) -> Exploration {
        let plan = Plan { seeds, time: None, overtime: Duration::ZERO, jobs: 2, ends_at_finding: false };
        let tally = search(vec![source], &plan, &self.options, &mut |_| {}).expect("threads");
        let keeping = Keeping { root: self.root.path().to_owned(), shrinks: true, jobs: 2 };
        keep(tally, &keeping, &self.options, &mut |_| {})
    }

    /// Explores a file cheaply: with crashes only, and no files of findings.
    fn search(&self, rest: &str, seeds: std::ops::Range<u64>) -> Exploration {
        let source = self.file(rest, &[FaultFamily::Crash]);
        let plan = Plan { seeds, time: None, overtime: Duration::ZERO, jobs: 1, ends_at_finding: false };
        search(vec![source], &plan, &self.options, &mut |_| {}).expect("threads").document
    }

    /// Runs the file of the only finding.
    fn run_finding(&self, exploration: &Exploration) -> RunReport {
        let [found] = &exploration.findings[..] else { panic!("{:#?}", exploration.findings) };
        let file = Path::new(found.file.as_ref().expect("it is written"));
        let mut cells =
            regatta_scenario::load(file, &self.options.behaviours.vocabulary()).expect("it is valid");
        let scenario = cells.swap_remove(0);
        let seed = scenario.seed.expect("it has its seed");
        run::run(Arc::new(scenario), World::Sim, &RunOptions { seed, ..self.options.clone() })
    }
}

fn printed(exploration: &Exploration) -> String {
    let mut text = Vec::new();
    explored::report(&mut Output::plain(&mut text), exploration, false);
    String::from_utf8_lossy(&text).into_owned()
}

#[track_caller]
fn assert_prints(exploration: &Exploration, parts: &[&str]) {
    let text = printed(exploration);
    parts.iter().for_each(|part| assert!(text.contains(part), "no {part:?} in\n{text}"));
}

fn generator(write: impl Fn(u64) -> String + Send + Sync + 'static) -> Source {
    Source::generator("g".to_owned(), Arc::new(move |seed| format!("{TWO_NODES}{}", write(seed))))
}

#[test]
fn what_only_added_faults_keep_from_being_met_is_no_finding() {
    let bench = Bench::new(Behaviours::default());
    let fragile = r#"
        process = [{ on = "n2", behaviour = "echo", global = "echo" }]
        step = [
            { await = "nodes.all(n, 'echo' in n.names)", within = "100ms" },
            { call = { from = "n1", to = "echo" }, within = "100ms" },
        ]
        expect = [
            { id = "quiet", always = "nodes.all(n, n.running && n.nodes_down == 0)", despite = [] },
            { id = "once", finally = "received.echo.messages == 1" },
            { id = "soon", eventually = "nodes.all(n, 'echo' in n.names)", within = "100ms" },
        ]"#;
    let exploration = bench.explore(bench.file(fragile, ALL), 0..12);
    assert_eq!((exploration.exit_code(), exploration.runs.total), (exit::PASS, 12), "{exploration:#?}");
    assert_eq!(exploration.sources[0].only_as_written, ["quiet", "once"]);
}

#[test]
fn a_run_that_outlasts_the_search_still_repeats() {
    let (started, has_started) = std::sync::mpsc::channel();
    let mut behaviours = Behaviours::default();
    behaviours.add("slow", move |_, _| {
        let started = started.clone();
        async move {
            let _search_is_over = started.send(());
            for _ in 0..3 {
                std::thread::sleep(TICK);
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
    });
    let source =
        generator(|_| "process = [{ on = 'n1', behaviour = 'slow' }]\nstep = [{ sleep = '1s' }]".to_owned());

    let mut has_started = Some(has_started);
    let mut wait_for_start =
        |_: &Exploration| has_started.take().into_iter().for_each(|it| it.recv().expect("a run"));
    let plan = Plan {
        seeds: 1..2,
        time: Some(Duration::ZERO),
        overtime: Duration::ZERO,
        jobs: 1,
        ends_at_finding: false,
    };
    let options = RunOptions { behaviours, ..RunOptions::default() };
    let exploration = search(vec![source], &plan, &options, &mut wait_for_start).expect("threads").document;
    assert_eq!((exploration.runs.total, exploration.findings.len()), (1, 0), "{exploration:#?}");
}

#[test]
fn a_file_that_fails_as_it_is_written_is_a_finding() {
    let bench = Bench::new(Behaviours::default());
    let wrong = "expect = [{ id = 'wrong', finally = 'nodes.all(n, n.nodes_down == 1)' }]";
    let exploration = bench.explore(bench.file(wrong, ALL), 7..10);
    assert_eq!(exploration.findings[0].seeds, [8]);
    assert_eq!(bench.run_finding(&exploration).outcome, Outcome::Fail);
}

#[test]
fn a_service_that_does_not_recover_is_found_and_its_file_passes_once_it_does() {
    let is_fixed = Arc::new(AtomicBool::new(false));
    let mut behaviours = Behaviours::default();
    let fixed = is_fixed.clone();
    behaviours.add("service", move |mut inbox, setup| {
        let is_first = !setup.shared::<AtomicBool>().swap(true, Relaxed);
        let starts = is_first || fixed.load(Relaxed);
        async move { while starts && inbox.next().await.is_some() {} }
    });
    let bench = Bench::new(behaviours);
    let file = r#"process = [{ on = "n2", behaviour = "service", global = "service" }]
        step = [{ await = "nodes.all(n, 'service' in n.names)" }]"#;

    let exploration = bench.explore(bench.file(file, &[FaultFamily::Crash]), 1..5);
    assert_eq!(bench.run_finding(&exploration).findings[0].what, "expectation `explore-last-await`");
    assert_eq!(exploration.findings[0].after.map(|size| size.strikes), Some(1));

    is_fixed.store(true, Relaxed);
    assert_eq!(bench.run_finding(&exploration).outcome, Outcome::Pass);
}

#[test]
fn equal_findings_are_one_with_a_small_file_and_an_idle_fault_hides_none() {
    let is_fixed = Arc::new(AtomicBool::new(false));
    let mut behaviours = Behaviours::default();
    let fixed = is_fixed.clone();
    behaviours.add("fussy", move |mut inbox, _| {
        let limit = if fixed.load(Relaxed) { usize::MAX } else { 100 };
        async move {
            while let Some(message) = inbox.next().await {
                assert!(message.body().len() < limit, "{} bytes are too many", message.body().len());
            }
        }
    });
    let bench = Bench::new(behaviours);
    let source = generator(|seed| {
        let bytes = |step| if seed % 2 == 1 && step == 20 + seed { 200 + seed } else { 32 };
        let send =
            |step| format!("{{ send = {{ from = 'n1', to = 'fussy', payload = '{}B' }} }},", bytes(step));
        format!(
            "process = [{{ on = 'n2', behaviour = 'fussy' }}]\n\
             expect = [{{ id = 'calm', history = 'no-panic' }}]\n\
             step = [{{ fault = {{ mtu = 9000 }} }}, {} {{ sleep = '1s' }}]",
            (0..40).map(send).collect::<String>()
        )
    });

    let exploration = bench.explore(source, 0..6);
    let found = &exploration.findings[0];
    assert_eq!((found.runs, &found.seeds[..], exploration.runs.unjudged), (3, &[1, 3, 5][..], 0));
    assert_eq!(found.after.map(|size| size.steps), Some(2), "a message, and time for it");
    assert_eq!(bench.run_finding(&exploration).outcome, Outcome::Fail);

    is_fixed.store(true, Relaxed);
    assert_eq!(bench.run_finding(&exploration).outcome, Outcome::Pass);
}

#[test]
fn code_that_does_not_repeat_is_a_finding() {
    let starts = Arc::new(AtomicU64::new(0));
    let mut behaviours = Behaviours::default();
    behaviours.add("moody", move |mut inbox, _| {
        let pause = Duration::from_millis(10 * starts.fetch_add(1, Relaxed));
        async move {
            let request = inbox.next().await.expect("a call");
            tokio::time::sleep(pause).await;
            let reply = request.reply(inbox.context.pid(), None);
            inbox.send(request.from, reply).await;
        }
    });
    let file =
        "process = [{ on = 'n2', behaviour = 'moody' }]\nstep = [{ call = { from = 'n1', to = 'moody' } }]";

    let bench = Bench::new(behaviours);
    let exploration = bench.explore(generator(|_| file.to_owned()), 0..3);
    let found = &exploration.findings[0];
    assert_eq!((&*found.finding.what, exploration.exit_code()), ("digest", exit::INVALID));
    assert!(found.again.as_ref().is_some_and(|again| again.ends_with("--twice")), "{found:?}");

    let once = bench.run_finding(&exploration);
    let twice = run::Job { scenario: once.scenario.clone(), world: World::Sim, seed: 1, twice: true };
    let commands = [once, twice.run(&bench.options)].map(|report| crate::report::commands::run(&report));
    assert_eq!(commands.map(|again| again.ends_with("--twice")), [false, true], "`run` prints it too");
}

#[test]
fn a_generator_that_writes_no_scenario_ends_the_search_with_its_seed() {
    let bench = Bench::new(Behaviours::default());
    let misspelt = bench.explore(generator(|_| "stpe = []".to_owned()), 5..u64::MAX);
    assert!(misspelt.wrong[0].mistakes.contains("stpe"), "{:?}", misspelt.wrong);

    let panicked = bench.explore(generator(|_| panic!("out of ideas")), 5..6);
    let wrong = &panicked.wrong[0];
    assert_eq!((&*wrong.file, &*wrong.mistakes), ("g with seed 5", "the generator panicked: out of ideas"));
    assert_eq!([misspelt.exit_code(), panicked.exit_code()], [exit::BAD_FILE; 2]);
}

#[test]
fn runs_that_prove_nothing_are_counted_with_their_reason() {
    let source = generator(|_| "step = [{ fault = { cpu-hog = 'n1' } }]".to_owned());
    let exploration = Bench::new(Behaviours::default()).explore(source, 0..3);
    assert_eq!((exploration.runs.unjudged, exploration.exit_code()), (3, exit::INVALID));
    assert!(
        exploration.unjudged.keys().all(|reason| reason.contains("cpu-hog")),
        "{:?}",
        exploration.unjudged
    );
}

#[test]
fn a_run_leaves_nothing_of_its_nodes_behind() {
    let token = Arc::new(());
    let mut behaviours = Behaviours::default();
    let held = token.clone();
    behaviours.add("keeper", move |mut inbox, _| {
        let held = held.clone();
        async move {
            while inbox.next().await.is_some() {}
            drop(held);
        }
    });
    let bench = Bench::new(behaviours);
    let file = "process = [{ on = 'n', behaviour = 'keeper' }]\nstep = [{ sleep = '1s' }]";

    assert_eq!(bench.explore(bench.file(file, ALL), 0..12).runs.total, 12);
    drop(bench);
    // Each run and each node has a copy of the behaviours, and each process a token.
    assert_eq!(Arc::strong_count(&token), 1);
}

#[test]
fn situations_are_counted_and_those_that_never_held_or_never_ran_are_unreached() {
    let mut behaviours = Behaviours::default();
    behaviours.add("hopeful", async |_, setup| {
        regatta::sometimes!(setup.label == "hopeful", "explored: it starts");
        regatta::sometimes!(setup.label == "other", "explored: it has another label");
        if setup.label == "other" {
            regatta::sometimes!(setup.label.is_empty(), "explored: dead code");
        }
    });
    let source = generator(|_| {
        "process = [{ on = 'n1', behaviour = 'hopeful' }]\nstep = [{ sleep = '1s' }]".to_owned()
    });

    let exploration = Bench::new(behaviours).explore(source, 0..3);
    let unreached: Vec<_> = exploration.unreached().filter(|name| name.starts_with("explored")).collect();
    assert_eq!(unreached, ["explored: dead code", "explored: it has another label"]);
    assert_eq!((exploration.situations["explored: it starts"], exploration.exit_code()), (3, exit::PASS));
}

#[test]
fn a_finding_about_recovery_keeps_the_steps_that_end_its_fault() {
    let source = generator(|_| {
        r#"step = [
            { fault = { isolate = "n2" } },
            { sleep = "6s" },
            { heal = "all" },
            { sleep = "5s" },
            { await = "nodes.all(n, n.members.size() == 2 && n.nodes_down == 0)", within = "1s" },
        ]"#
        .to_owned()
    });
    let bench = Bench::new(Behaviours::default());
    let file = bench.run_finding(&bench.explore(source, 0..1)).scenario.source.clone();
    assert!(file.contains("heal = \"all\"\n\n[[step]]\nsleep = \"5s\""), "{file}");
}

/// A suite whose `fragile` panics at its first message, and whose `flawed` has a task that panics from its start number
/// `from_start` on.
fn panicking() -> Bench {
    let mut behaviours = Behaviours::default();
    behaviours.add("fragile", async |mut inbox, setup| {
        let patience = Duration::from_millis(setup.number("after_ms", 1_000_000));
        let _message = tokio::time::timeout(patience, inbox.next()).await;
        panic!("no paper at start {}", setup.starts_before());
    });
    behaviours.add("flawed", async |_, setup| {
        if setup.starts_before() >= setup.number("from_start", 0) {
            let _panicked = tokio::spawn(async { panic!("a real bug") }).await;
        }
    });
    Bench::new(behaviours)
}

/// The checks that were not fully judged: id, reason, and the runs that judged them.
fn unjudged(exploration: &Exploration) -> Vec<(&str, &str, u64)> {
    let checks = exploration.sources[0].unjudged_checks.iter();
    checks.map(|check| (&*check.id, &*check.reason, check.judged_runs)).collect()
}

#[track_caller]
fn assert_finds(exploration: &Exploration, text: &str) {
    let [found] = &exploration.findings[..] else { panic!("{:#?}", exploration.findings) };
    assert!(found.finding.message.contains(text), "{found:#?}");
    assert_eq!(exploration.exit_code(), Outcome::Fail.code());
}

#[test]
fn a_panic_in_every_run_is_a_finding_with_and_without_added_faults() {
    let bench = panicking();
    for (process, message) in
        [("'flawed'", "a real bug"), ("'fragile', args = { after_ms = 100 }", "no paper")]
    {
        let file = format!(
            "process = [{{ on = 'n1', behaviour = {process} }}, {{ on = 'n1', behaviour = 'sink' }}]\n\
             step = [{{ send = {{ from = 'n1', to = 'sink' }} }}, {{ sleep = '1s' }}]"
        );
        let exploration = bench.search(&file, 7..9);
        assert_finds(&exploration, message);
        assert_eq!((&exploration.findings[0].seeds[..], exploration.end_seed), (&[1, 7, 8][..], 9));
    }
}

#[test]
fn only_a_panic_that_the_file_lists_is_excused() {
    let bench = panicking();
    let file = |rest: &str| {
        format!(
            "process = [{{ on = 'n1', behaviour = 'fragile' }}, {{ on = 'n', behaviour = 'flawed', args = {{ from_start = 1 }} }}]
            step = [{{ send = {{ from = 'n1', to = 'fragile' }} }}, {{ sleep = '1s' }}]\n{rest}"
        )
    };
    let key = "`history = \"no-panic\"` and `except = [\"no paper at start 0\"]`";
    assert_finds(&bench.search(&file(""), 8..9), key);

    // Only the seed 7 adds a crash, which the second panic needs.
    let listed = file("expect = [{ id = 'calm', history = 'no-panic', except = 'no paper at start 7' }]");
    let exploration = bench.search(&listed, 7..9);
    assert_finds(&exploration, "give the expectation `calm` the key `except = [\"a real bug\"]`");
    assert_eq!(exploration.findings[0].seeds, [7]);
}

#[test]
fn the_panic_of_a_task_or_of_a_real_thread_fails_any_run() {
    let mut bench = panicking();
    bench.options.behaviours.add("threaded", async |_, _| {
        let _panicked = std::thread::spawn(|| panic!("a real bug")).join();
    });
    for world in [World::Sim, World::Inproc] {
        for behaviour in ["flawed", "threaded"] {
            let text = format!(
                "{TWO_NODES}process = [{{ on = 'n1', behaviour = '{behaviour}' }}]\nstep = [{{ sleep = '1s' }}]"
            );
            let scenario = source::read(Path::new("f.toml"), &text, 0, &bench.options).expect("it is valid");
            let report = run::run(Arc::new(scenario), world, &bench.options);

            assert_eq!(report.outcome, Outcome::Fail, "{behaviour} in {world}");
            assert!(report.findings[0].message.contains("a real bug"), "{:?}", report.findings);
        }
    }
}

#[test]
fn a_step_or_an_end_state_that_fails_without_faults_is_a_finding_of_any_seed() {
    let bench = Bench::new(Behaviours::default());
    for rest in [
        "step = [{ await = 'names.size() == 1', within = '10ms' }]",
        "expect = [{ id = 'named', finally = 'names.size() == 1' }]",
    ] {
        assert_finds(&bench.search(&format!("calm = '12s'\n{rest}"), 2..3), "names.size() == 1");
    }
}

#[test]
fn a_file_that_ends_under_a_fault_has_no_finding_and_each_check_that_was_left_out_is_named() {
    let file = r#"step = [{ id = "cut", fault = { isolate = "n2" } }, { sleep = "6s" }]
        snapshot = [{ id = "view", after = "cut", view = "members" }]
        expect = [
            { id = "apart", finally = "nodes[0].members.size() == 1" },
            { id = "up", always = "nodes.all(n, n.running)", despite = "loss" },
            { id = "ordered", history = "order" },
        ]"#;
    let exploration = Bench::new(Behaviours::default()).search(file, 7..9);
    assert!(exploration.findings.is_empty(), "{:#?}", exploration.findings);
    assert_eq!(Vec::from_iter(exploration.sources[0].untested_checks()), ["ordered"]);
    assert_eq!(
        unjudged(&exploration),
        [
            ("view", "a snapshot is accepted for one seed, so only `run` judges it", 0),
            ("apart", "false after a calm phase, even without added faults", 1),
            ("up", "each run with added faults had a fault that `despite` does not list", 1),
            ("ordered", "nothing to judge in 2 runs", 0),
        ]
    );
}

#[test]
fn clients_must_get_answers_unless_the_file_leaves_a_node_down() {
    let mut behaviours = Behaviours::default();
    let model = regatta_linear::from_fn((), |(): &mut (), (): &()| ());
    behaviours.add_client("asking", model, |_| (), async |_, ()| std::future::pending().await);
    let bench = Bench::new(behaviours);
    // The client never gets an answer, which leaves its model nothing to judge.
    let file =
        "calm = '12s'\ntolerate = ['wrong-answers']\nprocess = [{ on = 'n1', behaviour = 'asking' }]\n";

    assert_finds(&bench.search(&format!("{file}step = [{{ sleep = '1s' }}]"), 0..1), "gets an answer");
    let resumed = "step = [{ pause = { node = 'n2' } }, { restart = { node = 'n2' } }]";
    assert_finds(&bench.search(&format!("{file}{resumed}"), 0..1), "gets an answer");
    let excused = bench.search(&format!("{file}step = [{{ kill = {{ node = 'n2' }} }}]"), 0..1);
    let reason = "false without added faults, and the file leaves a node down";
    assert_eq!(
        (excused.exit_code(), unjudged(&excused)),
        (exit::PASS, vec![("explore-answers-again", reason, 0)])
    );
}

#[test]
fn nodes_need_not_converge_if_the_file_keeps_them_apart() {
    let bench = Bench::new(Behaviours::default());
    for (rest, cause) in [
        ("network = { default = { loss = 1.0 } }\nstep = [{ sleep = '1s' }]", "hinders the nodes"),
        ("step = [{ pause = { node = 'n2' } }]", "leaves a node paused"),
        ("calm = '1s'\nstep = [{ sleep = '1s' }, { kill = { node = 'n2' } }]", "too short for a recovery"),
    ] {
        let calm = if rest.contains("calm") { "" } else { "calm = '12s'" };
        let exploration = bench.search(&format!("{calm}\n{rest}"), 0..1);
        assert_eq!(exploration.exit_code(), exit::PASS, "{:#?}", exploration.findings);
        let checks = unjudged(&exploration);
        assert!(
            matches!(checks[..], [("explore-converges", reason, 0)] if reason.ends_with(cause)),
            "{checks:?}"
        );
    }
}

/// Runs a file with a client whose operations fail for 3 s after its node has started again.
fn run_with_slow_recovery(keys: &str, args: &str) -> RunReport {
    let mut behaviours = Behaviours::default();
    behaviours.add_workload("asking", async |client, _| {
        let first = client.setup.shared::<parking_lot::Mutex<[Option<tokio::time::Instant>; 2]>>();
        let since = *first.lock()[client.setup.starts_before() as usize]
            .get_or_insert_with(tokio::time::Instant::now);
        let recovers = client.setup.starts_before() > 0 && since.elapsed() < Duration::from_secs(3);
        if recovers { Err(Failure::NoEffect("it recovers".to_owned())) } else { Ok(()) }
    });
    let text = format!(
        "{TWO_NODES}calm = '60s'\n{keys}
        process = [{{ on = 'n1', behaviour = 'asking', args = {{ {args} }} }}]
        step = [{{ sleep = '3s' }}, {{ restart = {{ node = 'n1' }} }}]
        expect = [{{ id = 'again', history = 'answers-again' }}]"
    );
    let options = RunOptions { behaviours, ..RunOptions::default() };
    let scenario = source::read(Path::new("f.toml"), &text, 0, &options).unwrap_or_else(|it| panic!("{it}"));
    run::run(Arc::new(scenario), World::Sim, &options)
}

#[test]
fn a_calm_phase_with_settled_for_ends_soon_after_the_clients_have_answers_and_not_before() {
    for (keys, args, seconds) in [
        ("", "every_ms = 50", 13..14),
        ("settled_for = '1s'", "every_ms = 50", 7..9),
        // It has not even asked when the first second is over.
        ("settled_for = '250ms'", "every_ms = 1500", 7..12),
        // It is silent for more than 10 s, and then asks for the first time.
        ("settled_for = '25s'", "every_ms = 21000", 38..70),
    ] {
        let report = run_with_slow_recovery(keys, args);
        assert_eq!(report.outcome, Outcome::Pass, "{keys}: {:?}", report.findings);
        assert!(
            seconds.contains(&report.virtual_time.expect("a simulation").as_secs()),
            "{keys}: {:?}",
            report.virtual_time
        );
    }
}

#[test]
fn an_end_state_that_is_lost_for_a_while_after_a_short_calm_phase_is_awaited_again() {
    let mut behaviours = Behaviours::default();
    behaviours.add("wavering", async |_, setup| {
        // The calm phase ends after 1.25 s, and the audit a second later.
        for (is_ready, millis) in [(true, 1_500), (false, 3_000), (true, 100_000)] {
            setup.report_state("ready", is_ready);
            tokio::time::sleep(Duration::from_millis(millis)).await;
        }
    });
    behaviours.add_audit("audit", async |_| Ok(()));
    let file = "calm = '60s'\nsettled_for = '250ms'\nprocess = [{ on = 'n1', behaviour = 'wavering' }]
        step = [{ sleep = '1s' }]
        expect = [{ id = 'ready', finally = \"'ready' in nodes[0].states\" }, { id = 'audit', history = 'audit' }]";

    let exploration = Bench::new(behaviours).explore(generator(|_| file.to_owned()), 0..1);
    assert_eq!(
        (exploration.exit_code(), exploration.virtual_ms / 1_000),
        (exit::PASS, 4),
        "{exploration:#?}"
    );
}

#[test]
fn a_race_that_needs_faster_clients_is_found_and_its_file_has_their_pace() {
    let mut behaviours = Behaviours::default();
    behaviours.add_workload("asking", async |client, _| {
        let last = client.setup.shared::<parking_lot::Mutex<Option<tokio::time::Instant>>>();
        let before = last.lock().replace(tokio::time::Instant::now());
        regatta::always!(before.is_none_or(|at| at.elapsed().as_millis() >= 100), "requests are far apart");
        Ok(())
    });
    let bench = Bench::new(behaviours);
    let file = "process = [{ on = 'n1', behaviour = 'asking', args = { every_ms = 400 } }]\nstep = [{ sleep = '2s' }]";

    let exploration = bench.explore(bench.file(file, &[FaultFamily::Clock]), 0..12);
    let report = bench.run_finding(&exploration);
    let pause = report.scenario.processes[0].args.as_ref().and_then(|args| args["every_ms"].as_u64());
    assert!(report.outcome == Outcome::Fail && pause < Some(200), "{pause:?}");
}

#[test]
fn faults_are_counted_by_kind_and_a_kind_that_no_run_had_has_none() {
    let bench = Bench::new(Behaviours::default());
    let file = "step = [{ fault = { id = 'slow', latency = '1ms', hold = '1s' } }, { sleep = '1s' }]";

    let as_written = bench.search(file, 8..9).faults;
    assert_eq!(as_written, [("crash".to_owned(), 0), ("latency".to_owned(), 1)].into());
    assert!(bench.search(file, 7..8).faults["crash"] > 0);
}

#[test]
fn only_a_check_that_is_judged_under_faults_earns_a_file_its_full_share_of_time() {
    let bench = Bench::new(Behaviours::default());
    for (expectation, checks_little) in [
        ("history = 'no-panic'", true),
        ("always = 'nodes.all(n, n.running)', despite = []", true),
        ("always = 'names.size() == 0', despite = 'crash'", false),
        ("history = 'order'", false),
    ] {
        let source = bench.file(&format!("expect = [{{ id = 'it', {expectation} }}]"), ALL);
        assert_eq!(source.checks_little, checks_little, "{expectation}");
    }
}
