//! A search passes only if its runs with faults have judged its checks.

use regatta_scenario::document::finding::Subject;

use super::super::tally::{Origin, Tally, Trial};
use super::*;
use crate::run::RemarkKind::{Other, Restarted, ToleratedStep, Untested};
use crate::run::RunResult;

#[test]
fn a_check_that_no_run_with_faults_has_judged_makes_the_search_invalid() {
    let bench = Bench::new(Behaviours::default());
    let search = |step: &str, despite: &str| {
        let file = format!(
            "process = [{{ on = 'n1', behaviour = 'sink' }}]\nstep = [{step} {{ sleep = '100ms' }}]
            expect = [{{ id = 'ordered', history = 'order', despite = {despite} }}]"
        );
        bench.search(&file, 7..8)
    };

    let idle = search("", "'all'");
    assert_eq!((idle.exit_code(), idle.findings.len()), (exit::INVALID, 0));
    assert_prints(
        &idle,
        &["invalid  ordered in ", "judged in none of 1 run with faults", "an invalid search"],
    );
    assert!(crate::report::junit::junit(&idle).contains("<error message=\"`ordered` was judged in no run"));

    let busy = search(&"{ send = { from = 'n1', to = 'sink' } },".repeat(2), "'all'");
    assert_eq!([busy.exit_code(), search("", "[]").exit_code()], [exit::PASS; 2]);
    assert_prints(&busy, &["ordered in ", "1 of 1 run, 1 with faults"]);
}

#[test]
fn runs_at_a_limit_of_the_harness_are_neither_findings_nor_passes() {
    let options = RunOptions::default();
    let sources = [generator(|_| "step = [{ sleep = '1ms' }]".to_owned())];
    let scenario = sources[0].scenario(0, &options, drop).expect("it is valid");
    let passed = run::run(Arc::new(scenario), World::Sim, &options);
    let mut limited = passed.clone();
    limited.add(Outcome::Unsupported, Subject::Limit, "it lacks `a_call`\nuse another".to_owned());
    limited.judge();

    let mut tally = Tally::new(0, &sources);
    for (seed, report, code) in
        [(0, &passed, exit::PASS), (1, &limited, exit::UNSUPPORTED), (2, &limited, exit::UNSUPPORTED)]
    {
        tally.add(Trial {
            source: 0,
            seed,
            origin: Origin::AsWritten,
            twice: false,
            result: Ok(report.clone()),
        });
        assert_eq!((tally.document.exit_code(), tally.document.findings.len()), (code, 0));
    }
    assert_prints(&tally.document, &["use another", "seeds 1 2", "2 runs ended at a limit of the harness"]);
}

#[test]
fn a_search_whose_faults_reach_nothing_is_invalid() {
    let bench = Bench::new(Behaviours::default());
    let explore = |family, seeds| {
        let text = "about = 'x'\nworlds = ['sim']\nnode = [{ name = 'n', count = 2, cluster = false }]
            process = [{ on = 'n', behaviour = 'sink' }]\nstep = [{ sleep = '100ms' }]
            expect = [{ id = 'two', always = 'nodes.size() > 1', despite = 'all' }]";
        let scenario = source::read(Path::new("f.toml"), text, 0, &bench.options).expect("it is valid");
        bench.explore(Source::file(scenario, &[family]), seeds)
    };
    for family in [FaultFamily::Partition, FaultFamily::FaultPoints] {
        let idle = explore(family, 0..8);
        assert_eq!(idle.exit_code(), exit::INVALID);
        assert_prints(&idle, &["0 with faults", "none has reached anything", "faults  none"]);
    }

    let short = explore(FaultFamily::Partition, 1..2);
    assert_prints(&short, &["no added fault has reached anything in 1 run", "an invalid search"]);
    let busy = explore(FaultFamily::Crash, 0..8);
    assert_eq!([short.exit_code(), busy.exit_code()], [exit::INVALID, exit::PASS]);
    assert!(!printed(&busy).contains("answers-again"), "there is no client");
}

#[test]
fn a_search_shows_the_notes_of_all_runs_with_faults_and_each_restart() {
    let options = RunOptions::default();
    let sources = [generator(|_| "step = [{ sleep = '1ms' }]".to_owned())];
    let scenario = sources[0].scenario(0, &options, drop).expect("it is valid");
    let passed = run::run(Arc::new(scenario), World::Sim, &options);

    let usual = "step 1 (`await`) has failed, which the file tolerates";
    let mut tally = Tally::new(0, &sources);
    for (seed, origin, notes) in [
        (0, Origin::AsWritten, &[][..]),
        (2, Origin::AddedFaults, &[(Other, "7 missed"), (ToleratedStep, usual), (Restarted, "a restart")]),
        (1, Origin::AddedFaults, &[(Other, "4 missed"), (ToleratedStep, usual), (Other, "by chance")]),
    ] {
        let notes = notes.iter().map(|(kind, text)| kind.clone().saying((*text).to_owned())).collect();
        let result = Ok(RunReport { result: RunResult { notes, ..passed.result.clone() }, ..passed.clone() });
        tally.add(Trial { source: 0, seed, origin, twice: false, result });
    }
    tally.close(&sources);
    assert_prints(
        &tally.document,
        &["note  g: in 2 of 3 passing runs, as with seed 1: 4 missed", "a restart"],
    );
    assert!(!printed(&tally.document).contains("by chance"));
    assert!(!printed(&tally.document).contains(usual));
}

#[test]
fn a_search_is_invalid_if_every_run_has_left_the_same_thing_untested() {
    let options = RunOptions::default();
    let sources = [generator(|_| "step = [{ sleep = '1ms' }]".to_owned())];
    let scenario = sources[0].scenario(0, &options, drop).expect("it is valid");
    let passed = run::run(Arc::new(scenario), World::Sim, &options);

    for (runs_with_gap, code) in [(6, exit::INVALID), (5, exit::PASS)] {
        let mut tally = Tally::new(0, &sources);
        for seed in 0..6 {
            let gap = Untested("idle-faults".to_owned()).saying("the fault did nothing".to_owned());
            let notes = Vec::from_iter((seed < runs_with_gap).then_some(gap));
            let result =
                Ok(RunReport { result: RunResult { notes, ..passed.result.clone() }, ..passed.clone() });
            tally.add(Trial { source: 0, seed, origin: Origin::AsWritten, twice: false, result });
        }
        tally.close(&sources);
        assert_eq!(tally.document.exit_code(), code);
    }
}

#[test]
fn an_invariant_must_hold_under_all_faults_and_its_finding_says_how_to_narrow_it() {
    let bench = Bench::new(Behaviours::default());
    let search = |despite: &str| {
        let expect = format!("{{ id = 'up', always = 'nodes.all(n, n.running)', {despite} }}");
        bench.search(&format!("step = [{{ sleep = '1s' }}]\nexpect = [{expect}]"), 7..8)
    };

    let found = search("");
    assert_finds(&found, "`always` did not hold");
    let advice = found.findings[0].run_notes.join("");
    let (_, narrowed) = advice.split_once("give it `").expect("it has advice");
    assert!(narrowed.contains("\"partition\"") && !narrowed.contains("crash"), "{advice}");
    assert_eq!(search(narrowed.split('`').next().unwrap_or_default()).exit_code(), exit::PASS);
}

#[test]
fn a_search_whose_time_ends_before_a_run_with_faults_is_invalid_unless_it_has_overtime() {
    let explore = |overtime| {
        // No run ends before the search has looked at its time once, and has reported its progress again.
        let (progress, has_progress) = std::sync::mpsc::sync_channel(0);
        let has_progress = parking_lot::Mutex::new(has_progress);
        let mut behaviours = Behaviours::default();
        behaviours.add_rules("slow", move |_| {
            has_progress.lock().iter().take(2).for_each(drop);
            Vec::new()
        });
        let bench = Bench::new(behaviours);
        let file = "step = [{ sleep = '1s' }]\nexpect = [{ id = 'it', history = 'slow' }]";
        let sources = [file, "step = [{ sleep = '1s' }]"].map(|it| bench.file(it, &[FaultFamily::Crash]));
        let plan =
            Plan { seeds: 0..1_000, time: Some(Duration::ZERO), overtime, jobs: 1, ends_at_finding: false };
        let mut show = |_: &Exploration| {
            let _no_checker_waits = progress.try_send(());
        };
        search(sources.into(), &plan, &bench.options, &mut show).expect("threads").document
    };

    let short = explore(Duration::ZERO);
    assert_eq!(short.exit_code(), exit::INVALID);
    assert_prints(&short, &["raise `--for`"]);
    assert_eq!(crate::report::junit::junit(&short).matches("<error ").count(), 2);

    let longer = explore(Duration::from_secs(600));
    assert_eq!(longer.exit_code(), exit::PASS);
    assert!(longer.sources.iter().all(|it| it.runs_with_faults > 0 && it.runs.total < 1_000), "{longer:#?}");
}

#[test]
fn a_check_under_faults_that_the_file_does_not_allow_makes_the_search_invalid() {
    let bench = Bench::new(Behaviours::default());
    let file = "step = [{ sleep = '1s' }]
        expect = [{ id = 'it', always = 'nodes.size() > 1', despite = 'power-cut' }]";
    let all = bench.explore(bench.file(file, ALL), 1..3);
    assert_prints(&all, &["invalid  it in ", "`disk_faults`"]);
    assert_eq!([all.exit_code(), bench.search(file, 7..8).exit_code()], [exit::INVALID, exit::PASS]);
}
