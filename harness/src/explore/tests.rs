//! Exploring finds what is wrong, and nothing else, and leaves files that show it.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use regatta_scenario::World;
use regatta_scenario::document::Outcome;
use regatta_scenario::document::explore::Exploration;
use regatta_scenario::model::FaultFamily;
use regatta_text::exit;
use tempfile::TempDir;

use super::*;
use crate::behaviour::Behaviours;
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
        let plan = Plan { seeds, time: None, jobs: 2, ends_at_finding: false };
        let tally = search(vec![source], &plan, &self.options, &mut |_| {}).expect("threads");
        let keeping = Keeping { root: self.root.path().to_owned(), shrinks: true, jobs: 2 };
        keep(tally, &keeping, &self.options, &mut |_| {})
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
            { id = "quiet", always = "nodes.all(n, n.running && n.nodes_down == 0)" },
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
    let plan = Plan { seeds: 1..2, time: Some(Duration::ZERO), jobs: 1, ends_at_finding: false };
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

    let exploration = Bench::new(behaviours).explore(generator(|_| file.to_owned()), 0..3);
    let found = &exploration.findings[0];
    assert_eq!((&*found.finding.what, exploration.exit_code()), ("digest", exit::INVALID));
    assert!(found.again.as_ref().is_some_and(|again| again.ends_with("--twice")), "{found:?}");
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
