//! `regatta explore`: its reports, its exit codes, and the files that it leaves.

use std::fs;
use std::process::Command;

use serde_json::Value;

use crate::folder::{Ended, Folder};
use crate::terminal::Terminal;

const PASSES: &str =
    "about = 'x'\nworlds = ['sim']\nnode = [{ name = 'n', count = 2 }]\nstep = [{ sleep = '1s' }]\n";
/// A crash breaks it.
const FRAGILE: &str = "expect = [{ id = 'a<b', always = 'nodes.all(n, n.running)', despite = 'all' }]\n";
const SCHEMA: &str = include_str!("../../../../docs/schema/explore.schema.json");

#[track_caller]
fn ends(folder: &Folder, line: &str, code: i32, texts: &[&str]) -> Ended {
    let ended = folder.regatta(line.split(' '));
    assert_eq!(ended.code, Some(code), "{line}\n{}", ended.text);
    for text in texts {
        assert!(ended.text.contains(text), "{line}: no {text:?} in\n{}", ended.text);
    }
    ended
}

fn json(folder: &Folder, name: &str) -> Value {
    serde_json::from_slice(&fs::read(folder.path().join(name)).expect("it is written")).expect("JSON")
}

#[test]
fn a_finding_is_a_file_that_run_and_replay_accept_and_is_in_json_and_junit() {
    let folder = Folder::new();
    folder.write("s/fragile.toml", format!("{PASSES}{FRAGILE}"));
    folder.write("s/passes.toml", PASSES);
    let line = "explore s --seeds 1..4 --faults crash --json out.json --junit out.xml --report out";
    ends(
        &folder,
        line,
        1,
        &["found  expectation `a<b`", "in 3 runs of s/fragile; seeds 1 2 3", "1 finding in"],
    );

    let document = json(&folder, "out.json");
    jsonschema::validate(&serde_json::from_str(SCHEMA).expect("JSON"), &document).expect("it has its schema");
    assert_eq!([&document["runs"]["total"], &document["findings"][0]["after"]["strikes"]], [6, 1]);
    let file = document["findings"][0]["file"].as_str().expect("a file");
    ends(&folder, &format!("run {file} --report other"), 1, &["expectation `a<b`"]);
    ends(&folder, &format!("replay {file}"), 1, &["as recorded: the same run"]);
    ends(&folder, "replay s/passes.toml", 64, &["use `run`"]);

    let junit = fs::read_to_string(folder.path().join("out.xml")).expect("it is written");
    assert!(junit.contains(r#"tests="2" failures="1" errors="0""#), "{junit}");
    assert!(junit.contains("expectation `a&lt;b`"), "{junit}");
}

#[test]
fn the_first_finding_can_end_the_search_and_stay_as_it_was_run() {
    let folder = Folder::new();
    folder.write("s.toml", format!("{PASSES}{FRAGILE}"));
    let line = "explore s.toml --for 1h --faults crash --fail-fast --no-shrink --json out.json";
    ends(&folder, line, 1, &["new seeds from"]);

    let found = &json(&folder, "out.json")["findings"][0];
    assert!(found["after"].is_null() && found["folder"].is_string(), "{found}");
}

#[test]
fn a_folder_gives_its_simulations_and_a_named_file_is_explored_whatever_its_worlds() {
    let folder = Folder::new();
    folder.write("s/real.toml", PASSES.replace("'sim'", "'inproc'"));
    ends(&folder, "explore s --seeds 1", 64, &["name the file to explore it anyway"]);
    ends(&folder, "explore s/real.toml --seeds 1", 0, &["seeds  1..2", "no finding"]);

    folder.write("s/wrong.toml", "about = 1");
    ends(&folder, "explore s/real.toml s/wrong.toml --seeds 1", 65, &["wrong.toml", "no finding"]);
    ends(&folder, "explore s/real.toml --faults crahs", 64, &["crash"]);
    ends(&folder, "explore s/real.toml --for 0s", 64, &["above 0"]);
}

#[test]
fn an_interruption_ends_with_the_report_so_far() {
    let folder = Folder::new();
    folder.write("s.toml", format!("{PASSES}{FRAGILE}"));
    let mut terminal =
        Terminal::start(folder.path(), "explore s.toml --for 1h --faults crash --jobs 1 --json out.json");
    terminal.wait_for("found");

    let sent = Command::new("kill").args(["-INT", &terminal.child.id().to_string()]).status();
    assert!(sent.expect("`kill` starts").success());
    let (code, text) = terminal.finish("");
    assert!(
        code == 130 && text.contains("again with") && text.contains("then interrupted"),
        "{code}\n{text}"
    );
    assert_eq!(json(&folder, "out.json")["phase"], "interrupted");
}

#[test]
fn a_report_takes_the_place_of_no_scenario_and_of_no_other_report() {
    let folder = Folder::new();
    folder.write("s.toml", PASSES);
    for line in ["explore s.toml --json s.toml", "explore s.toml --junit s.toml", "run s.toml --json s.toml"]
    {
        ends(&folder, line, 64, &["may be a scenario"]);
    }
    for line in ["explore s.toml --json out --junit out", "explore s.toml --junit -"] {
        ends(&folder, line, 64, &["a file of its own"]);
    }
    assert_eq!(fs::read_to_string(folder.path().join("s.toml")).expect("it is there"), PASSES);
}

#[test]
fn seeds_that_never_run_a_file_as_it_is_written_are_pointed_out() {
    let folder = Folder::new();
    folder.write("s.toml", PASSES);
    ends(
        &folder,
        "explore s.toml --seeds 7..8",
        2,
        &["only a multiple of 8", "no added fault has reached anything"],
    );
    let as_written = ends(&folder, "explore s.toml --seeds 8..9", 0, &[]);
    assert!(
        !as_written.text.contains("multiple") && !as_written.text.contains("unreached"),
        "{}",
        as_written.text
    );
}

#[test]
fn a_check_that_no_run_has_judged_is_in_the_summary_in_json_and_in_junit() {
    let folder = Folder::new();
    folder.write(
        "s.toml",
        format!("{PASSES}expect = [{{ id = 'up', always = 'nodes.all(n, n.running)', despite = [] }}]"),
    );
    let reason = "judged only without added faults; see `despite`";
    let line = "explore s.toml --seeds 2 --faults crash --json out.json --junit out.xml";
    ends(&folder, line, 0, &["not judged  up in ", reason, "no finding in"]);

    let expected = serde_json::json!([{ "id": "up", "reason": reason, "judged_runs": 0 }]);
    assert_eq!(json(&folder, "out.json")["sources"][0]["unjudged_checks"], expected);
    let junit = fs::read_to_string(folder.path().join("out.xml")).expect("it is written");
    assert!(junit.contains(&format!(r#"s: up" classname="checks"><skipped message="{reason}">"#)), "{junit}");
}

#[cfg(feature = "planted")]
#[test]
fn nodes_that_never_connect_are_a_finding_of_the_model_and_of_a_file_that_expects_nothing() {
    let folder = Folder::new();
    folder.write("s.toml", PASSES);
    let options = "--plant handshake-ignored --no-shrink --fail-fast --jobs 1";
    ends(
        &folder,
        &format!("explore --seeds 0..5 {options}"),
        1,
        &["nodes connect when nothing hinders them"],
    );
    ends(&folder, &format!("explore s.toml --seeds 0 {options}"), 1, &["expectation `explore-converges`"]);
}
