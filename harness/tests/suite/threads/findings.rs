//! `explore` tells bugs apart by their reasons and not by their data, also if they end the program of the simulation.

use std::hint::black_box;
use std::io::{self, Write};
use std::panic::set_hook;
use std::process::{abort, exit};
use std::time::Duration;
use std::{fs, thread};

use regatta_harness::behaviour::{Behaviours, Setup};

use super::hosted::{project, way};
use crate::Project;

pub(super) fn add(behaviours: &mut Behaviours) {
    behaviours.add_program("buggy", |setup| act(&setup));
    behaviours.add("buggy process", async |_, setup| act(&setup));
}

/// Does what the argument lists, as in `print=fatal,exit`.
fn act(setup: &Setup) {
    for action in way(setup).split(',') {
        let (verb, text) = action.split_once('=').unwrap_or((action, ""));
        match verb {
            "exiting hook" => set_hook(Box::new(|_| exit(1))),
            "aborting hook" => set_hook(Box::new(|_| abort())),
            "print" => writeln!(io::stderr(), "{text}").expect("it is open"),
            "log" => tracing::error!("{text}"),
            "sleep" => thread::sleep(Duration::from_secs(2)),
            "worker" => _ = thread::spawn(|| panic!("the worker has a bug")).join(),
            "assertion" => regatta::always!(black_box(false), "the stock is not negative"),
            "panic" => panic!("it does not open: {error}", error = black_box(text)),
            "key" => panic!("missing key: {text}"),
            "chain" => panic!("it does not open\n\nCaused by:\n    0: no log\n    1: {text}"),
            _ => exit(1),
        }
    }
}

/// Explores one file for each way, with `top` as its first lines, and expects so many findings. Returns the report.
#[track_caller]
fn explore(behaviour: &str, ways: &[&str], top: &str, findings: usize) -> String {
    let project = Project::with(&[]);
    // As in a user's project, the suite can read the code of a panic.
    let source = project.0.path().join(file!().trim_start_matches('/'));
    fs::create_dir_all(source.parent().expect("a folder above")).expect("it is created");
    fs::write(source, include_str!("findings.rs")).expect("it is written");

    let threads = behaviour == "buggy";
    for (index, way) in ways.iter().enumerate() {
        let text = format!(
            "{top}\nabout = 'x'\nworlds = ['sim']\nnode = [{{ name = 'n', cluster = false, threads = {threads} }}]\n\
             process = [{{ on = 'n', behaviour = '{behaviour}', args = {{ way = '{way}' }} }}]\n\
             step = [{{ sleep = '3s' }}]"
        );
        fs::write(project.0.path().join(format!("{index}.toml")), text).expect("it is written");
    }
    let output = project.suite("regatta explore . --seeds 0..1 --no-shrink --jobs 1", (findings > 0).into());
    assert!(findings == 0 || output.contains(&format!("\n{findings} finding")), "{output}");
    output
}

fn known_lines(output: &str) -> String {
    output.lines().filter(|line| line.trim().starts_with("known.")).collect::<Vec<_>>().join("\n")
}

pub(crate) fn exits_are_told_apart_by_their_panics_or_their_last_lines() {
    let ways = [
        "exiting hook,panic=torn",
        "aborting hook,panic=torn",
        "exiting hook,panic=empty",
        "print=fatal: no page 1,exit",
        "print=fatal: no page 2,exit",
        "log=no index,exit",
    ];
    for behaviour in ["buggy", "buggy process"] {
        let output = explore(behaviour, &ways, "", 4);
        assert!(!output.contains("does not end: the program"), "{output}");
        let lines = known_lines(&output);
        for reason in [": torn", ": empty", "fatal: no page #", "no index"] {
            assert!(lines.contains(reason), "{reason}: {output}");
        }
        explore(behaviour, &ways, &lines, 0);
    }

    for world in ["sim", "process"] {
        let project =
            project("buggy", ways[0], "step = [{ await = \"'done' in nodes[0].states\", within = '3s' }]");
        let output = project.suite(&format!("regatta run --world {world}"), 1);
        assert!(output.contains("exit status: 1") && output.contains("it does not open: torn"), "{output}");
    }
}

pub(crate) fn a_known_exit_hides_no_earlier_failure_and_a_bare_status_cannot_be_known() {
    let line = known_lines(&explore("buggy", &["print=fatal,exit"], "", 1));
    let output = explore("buggy", &["worker,print=fatal,exit", "assertion,print=fatal,exit"], &line, 2);
    assert!(output.contains("the worker has a bug") && output.contains("stock is not negative"), "{output}");

    let top =
        known_lines(&output) + "\nknown.'the program of the simulation has ended with exit status: 1' = 'x'";
    let output = explore("buggy", &["worker,exit", "print=ready,sleep,exit"], &top, 1);
    assert!(known_lines(&output).is_empty() && output.contains("let it print why"), "{output}");
}

pub(crate) fn the_causes_of_a_panic_count_but_not_its_key_and_its_place_covers_all_messages() {
    let ways = ["chain=torn", "chain=empty", "key=plum", "key=pear"];
    let lines = known_lines(&explore("buggy", &ways, "", 3));
    let line = lines.lines().find(|line| line.contains("torn")).expect(&lines);
    explore("buggy", &ways[..2], line, 1);

    let (place, _) = line.rsplit_once(": no log").expect(line);
    let (_, rest) = line.split_once("torn").expect(line);
    let output = explore("buggy", &ways, &format!("{place}{rest}"), 1);
    assert!(output.contains("missing key"), "{output}");
}

pub(crate) fn explore_shows_a_limit_of_the_harness_and_has_no_finding() {
    let project = project("unmodelled", "cancel", "step = [{ sleep = '1s' }]");
    let output = project.suite("regatta explore --seeds 0..2 --faults crash", 69);
    for words in [
        "does not model `pthread_cancel`",
        "a flag or a channel",
        "has made the call",
        "2 runs ended at a limit",
    ] {
        assert!(output.contains(words), "{words}: {output}");
    }
}
