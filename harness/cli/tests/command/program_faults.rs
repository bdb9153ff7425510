//! The faults `stop` and `kill-process`, and the load that `explore` keeps running under faults.

use std::fs;

use regatta_scenario::exit::{EXPECTATION_FAILED as FAIL, PASS, UNSUPPORTED};

use crate::folder::Folder;

/// A project whose node `n` runs a line of the shell.
fn project(file: &str, line: &str, keys: &str) -> Folder {
    let folder = Folder::new();
    let process = format!("[[process]]\non = 'n'\ncommand = ['sh', '-c', \"{line}\"]\n{keys}");
    folder.write(
        "it.toml",
        format!("about = 'x'\nworlds = ['sim', 'namespace']\nnode = [{{ name = 'n' }}]\n{file}\n{process}"),
    );
    folder
}

/// An expectation that the file `log` has these words.
fn logs(words: &str) -> String {
    format!(
        "expect = [{{ id = 'log', run = {{ on = 'n', command = ['sh', '-c', 'echo : $(cat log) :'], contains = ': {words} :', retry = true }} }}]"
    )
}

/// A step that waits until the program has written its log.
const HAS_BEGUN: &str = "{ run = { on = 'n', command = ['test', '-s', 'log'], retry = true } }";

#[test]
fn explore_finds_a_job_that_a_graceful_stop_drops() {
    let file = "step = [{ sleep = '2s' }]\nexpect = [{ id = 'kept', run = { on = 'n', command = ['test', '!', '-e', 'dropped'] } }]";
    let folder = project(file, "trap 'echo > dropped; exit 0' TERM; sleep 1000 & wait", "restart = 'always'");
    folder.expect("explore it.toml --seeds 1..41 --fail-fast --no-shrink", FAIL, &["expectation `kept`"]);
    folder.expect("explore it.toml --seeds 1..4 --faults crash,kill-process", PASS, &[]);
}

#[test]
fn a_stop_outlasts_its_hold_until_the_program_has_ended_with_any_status() {
    let file = format!(
        "step = [{HAS_BEGUN}, {{ fault = {{ stop = 'n', hold = '10ms' }} }}]\n{}",
        logs("start done start")
    );
    let folder = project(
        &file,
        "trap 'sleep 0.3; echo done >>log; exit 3' TERM; echo start >>log; sleep 1000 & wait",
        "",
    );
    folder.expect("run it.toml --world sim --twice", PASS, &[]);
    folder.expect("run it.toml --world namespace", PASS, &[]);
}

#[test]
fn a_stop_kills_a_program_that_has_used_up_its_time() {
    let file = format!(
        "step = [{{ sleep = '1500ms' }}, {{ fault = {{ stop = 'n', hold = '9s' }} }}]\n{}",
        logs("0 1 2 3 again")
    );
    let line = "trap '' TERM; test -e log && echo again >>log && sleep 1000; i=0; while :; do echo $i >>log; i=$((i+1)); sleep 1; done";
    project(&file, line, "stop_within = '2s'").expect("run it.toml --world sim", PASS, &[]);
}

#[test]
fn a_kill_strikes_one_process_and_a_program_that_ends_of_it_starts_again() {
    let steps =
        format!("step = [{HAS_BEGUN}, {{ sleep = '200ms' }}, {{ fault = {{ kill-process = 'n' }} }}]");
    let alone =
        project(&format!("{steps}\n{}", logs("start start")), "echo start >>log; exec sleep 1000", "");
    for world in ["sim", "namespace"] {
        alone.expect(&format!("run it.toml --world {world}"), PASS, &["1 restart", "SIGKILL"]);
    }

    // The seed chooses between the shell and its child.
    let line = "echo start >>log; while :; do sleep 1000; echo child >>log; done";
    let with_child = project(&format!("{steps}\n{}", logs("start child")), line, "");
    let text = with_child.expect("run it.toml --world sim --seeds 1..9", FAIL, &[": start start :"]);
    assert!(!text.contains("0 of 8"), "{text}");

    let job = project(&steps, "echo start >>log", "once = true");
    job.expect("run it.toml --world sim", UNSUPPORTED, &["the node runs no program but clients and jobs"]);
}

#[test]
fn the_load_of_a_search_lasts_until_its_last_fault_has_ended() {
    let folder = Folder::new();
    let file = "about = 'x'\nworlds = ['sim']\nnode = [{ name = 'n' }, { name = 'client' }]\nstep = [{ load = 'visits' }]\n\
        process = [{ on = 'n', command = ['sleep', '9999'] }]\n\
        load = [{ id = 'visits', from = 'client', model = 'open', rate = 2, duration = '500ms', tolerate = ['lost-requests'], http = { to = 'n', port = 80, path = '/' } }]\n\
        expect = [{ id = 'runs', always = 'nodes[0].running' }]";
    folder.write("it.toml", file);
    folder.expect("explore it.toml --seeds 1..2 --faults crash --no-shrink", FAIL, &["expectation `runs`"]);

    let found = fs::read_to_string(folder.path().join("target/regatta/findings/it-1.1.toml"))
        .expect("the finding has a file");
    let found: toml::Table = found.parse().expect("TOML");
    let time =
        |value: &toml::Value| regatta_scenario::duration(value.as_str().expect("a text")).expect("a time");
    let strikes = found["nemesis"][0]["strikes"].as_array().expect("a list");
    let last = strikes.iter().map(|strike| time(&strike["at"])).max().expect("a strike");
    assert!(last > time(&"500ms".into()) && time(&found["load"][0]["duration"]) > last, "{found}");
}

#[test]
fn a_shrunk_exit_keeps_the_program_whose_absence_would_cause_it() {
    let folder = Folder::new();
    let file = "about = 'x'\nworlds = ['sim']\nnode = [{ name = 'n' }]\n\
        step = [{ sleep = '1s' }, { fault = { crash = 'n', hold = '10ms' } }, { sleep = '2s' }]\n\
        [[process]]\non = 'n'\nlabel = 'writer'\ncommand = ['sh', '-c', 'test -e once || echo >/run/it; echo >once; exec sleep 9999']\n\
        [[process]]\non = 'n'\nlabel = 'reader'\ncommand = ['sh', '-c', 'sleep 0.1; test -e /run/it && exec sleep 9999']";
    folder.write("it.toml", file);
    folder.expect("shrink it.toml --out small.toml", PASS, &["the program does not end"]);

    let small = fs::read_to_string(folder.path().join("small.toml")).expect("it is written");
    assert!(small.contains("writer") && small.contains("crash"), "{small}");
}
