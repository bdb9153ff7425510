//! What a run reads and writes: names that are not UTF-8, text that controls a terminal, folders that cannot be written,
//! and a report that is whole after an interruption.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use serde_json::Value;

const PROGRAM: &str = env!("CARGO_BIN_EXE_regatta");
const PASSES: &str =
    "about = \"x\"\nworlds = [\"sim\"]\n[[node]]\nname = \"n\"\n[[step]]\nid = \"s\"\nbarrier = true\n";
const NEVER: &str = "[[expect]]\nid = \"never\"\nfinally = \"nodes.exists(n, n.name.size() == 9)\"\n";

/// A folder outside of any project.
fn folder() -> tempfile::TempDir {
    tempfile::tempdir().expect("a folder")
}

fn regatta(folder: &Path, arguments: &[&OsStr]) -> Output {
    let mut command = Command::new(PROGRAM);
    command.args(arguments).current_dir(folder).env_remove("REGATTA_RESULTS");
    command.output().expect("the command starts")
}

fn run(folder: &Path, arguments: &[&str]) -> Output {
    let arguments: Vec<&OsStr> = ["run"].iter().chain(arguments).map(OsStr::new).collect();
    regatta(folder, &arguments)
}

fn text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

fn names(folder: &Path) -> Vec<OsString> {
    fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").file_name()).collect()
}

/// Starts a run with this input, waits for a line of its output, sends the signal, and returns the exit code and the document.
fn interrupted(
    folder: &Path,
    arguments: &[&str],
    input: &str,
    line: &str,
    signal: &str,
) -> (Option<i32>, Value) {
    let mut command = Command::new(PROGRAM);
    command.args(["run", "--json", "r.json"]).args(arguments).current_dir(folder);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("the command starts");
    child.stdin.as_mut().expect("piped").write_all(input.as_bytes()).expect("it reads");
    let mut lines = BufReader::new(child.stdout.take().expect("piped")).lines();
    assert!(lines.any(|found| found.expect("text").contains(line)), "`{line}` is missing");
    // As `timeout` does: once for the process, and once for its group. On a busy machine, a second `kill` would start late
    // enough to count as a second interruption.
    let id = child.id().to_string();
    let sent = Command::new("kill").args([signal, &id, &id]).status();
    assert!(sent.expect("kill is there").success());
    lines.for_each(drop);
    let code = child.wait().expect("it ended").code();
    let document = fs::read(folder.join("r.json")).expect("a document");
    (code, serde_json::from_slice(&document).expect("a whole document"))
}

#[test]
fn a_run_that_is_terminated_writes_its_report() {
    for signal in ["-TERM", "-HUP"] {
        let folder = folder();
        let endless = "[[step]]\nsleep = \"1h\"\n";
        fs::write(folder.path().join("a.toml"), PASSES).expect("written");
        let text = format!("timeout = \"2h\"\n{}{endless}", PASSES.replace("sim", "inproc"));
        fs::write(folder.path().join("b.toml"), text).expect("written");
        let (code, document) = interrupted(folder.path(), &[".", "--jobs", "1"], "", "pass", signal);
        assert_eq!(code, Some(130), "{document:#}");
        assert_eq!(document["scenarios"][0]["outcome"], "pass", "{document:#}");
    }
}

#[test]
fn a_run_that_does_not_end_after_an_interruption_is_in_the_report() {
    let folder = folder();
    // In `sim`, the work for this call blocks the only thread.
    let echo =
        "[[process]]\non = 'n'\nbehaviour = 'echo'\nlabel = 'e'\nargs = { work_ns = 60_000_000_000 }\n";
    fs::write(
        folder.path().join("a.toml"),
        format!("{PASSES}{echo}[[step]]\ncall = {{ from = 'n', to = 'e' }}"),
    )
    .expect("written");
    let arguments = ["a.toml", "--break-at", "s"];
    let (code, document) = interrupted(folder.path(), &arguments, "go\n", "> go", "-TERM");
    assert_eq!(
        (code, &document["scenarios"][0]["outcome"]),
        (Some(130), &"interrupted".into()),
        "{document:#}"
    );
}

#[test]
fn results_that_cannot_be_kept_change_no_verdict() {
    let folder = folder();
    fs::write(folder.path().join("passes.toml"), PASSES).expect("written");
    fs::write(folder.path().join("fails.toml"), format!("{PASSES}{NEVER}")).expect("written");
    fs::create_dir(folder.path().join("results")).expect("a folder");
    // Not even root can write below a file.
    fs::write(folder.path().join("results/runs"), "").expect("written");
    let passes = run(folder.path(), &["passes.toml"]);
    assert_eq!(passes.status.code(), Some(0), "{}", text(&passes));
    assert!(text(&passes).contains("warning") && text(&passes).contains("results/runs"), "{}", text(&passes));
    let fails = run(folder.path(), &["fails.toml"]);
    assert_eq!(fails.status.code(), Some(1), "{}", text(&fails));
    assert!(
        text(&fails).contains("expectation `never`") && text(&fails).contains("warning"),
        "{}",
        text(&fails)
    );
    for asked in [["--json", "results/runs/r.json"], ["--report", "results/runs/r"]] {
        let refused = run(folder.path(), &[&["passes.toml"], &asked[..]].concat());
        assert_eq!(refused.status.code(), Some(64), "{}", text(&refused));
        assert!(!text(&refused).contains("pass "), "it ran before: {}", text(&refused));
    }
}

#[test]
fn a_run_writes_below_the_project_that_it_is_started_in() {
    let folder = folder();
    let below = folder.path().join("crates/one");
    fs::create_dir_all(&below).expect("folders");
    fs::write(below.join("fails.toml"), format!("{PASSES}{NEVER}")).expect("written");
    run(&below, &["fails.toml"]);
    assert_eq!(names(&below.join("target/regatta")), ["fails@sim-1"], "no project: the current folder");
    fs::write(folder.path().join("Cargo.lock"), "").expect("written");
    run(&below, &["fails.toml"]);
    assert_eq!(names(&folder.path().join("target/regatta")), ["fails@sim-1"]);
    fs::create_dir(folder.path().join("results")).expect("a folder");
    run(&below, &["fails.toml"]);
    assert_eq!(names(&folder.path().join("results/runs")).len(), 2, "the run's folder and its document");
}

#[test]
fn every_verb_takes_a_name_that_is_not_utf_8_and_prints_commands_that_a_shell_can_run() {
    let folder = folder();
    let file = OsStr::from_bytes(b"l\xff.toml");
    fs::write(folder.path().join(file), format!("{PASSES}{NEVER}")).expect("written");
    let code = |arguments: &[&OsStr]| regatta(folder.path(), arguments).status.code();
    assert_eq!(code(&["check".as_ref(), file]), Some(0));
    let fails = regatta(folder.path(), &["run".as_ref(), file]);
    assert_eq!(fails.status.code(), Some(1), "{}", text(&fails));
    let again = text(&fails);
    let again =
        again.lines().find_map(|line| line.trim().strip_prefix("again with  regatta ")).expect("a command");
    let script = format!("{PROGRAM} {again}");
    let again =
        Command::new("bash").args(["-c", &script]).current_dir(folder.path()).output().expect("a shell");
    assert_eq!(again.status.code(), Some(1), "{script}\n{}", text(&again));
    let replayed = regatta(folder.path(), &["replay".as_ref()]);
    assert_eq!(replayed.status.code(), Some(1), "{}", text(&replayed));
    assert!(!text(&replayed).contains("note:"), "the file has not changed: {}", text(&replayed));
    let shrunk = regatta(folder.path(), &["shrink".as_ref(), file]);
    assert_eq!(shrunk.status.code(), Some(0), "{}", text(&shrunk));
}

#[test]
fn no_text_of_a_scenario_controls_the_terminal_or_breaks_a_diagram() {
    let folder = folder();
    let label = r"a\u001b[2J\u0001<&";
    let process = format!("[[process]]\non = \"n\"\nbehaviour = \"sink\"\nlabel = \"{label}\"\n");
    let send = format!("[[step]]\nsend = {{ from = \"n\", to = \"{label}\" }}\n");
    let never = format!("[[expect]]\nid = \"never\"\nfinally = \"received['{label}'].messages == 7\"\n");
    fs::write(folder.path().join("f.toml"), format!("{PASSES}{process}{send}{never}")).expect("written");
    let output = run(folder.path(), &["f.toml"]);
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    let explained = folder.path().join("target/regatta/f@sim-1");
    let read = |file: &str| fs::read_to_string(explained.join(file)).expect("readable");
    let diagram = read("sequence.svg");
    assert!(diagram.contains("a␛[2J␁&lt;&amp;"), "{diagram}");
    for text in [text(&output), diagram, read("report.txt")] {
        assert!(!text.contains(|char: char| char.is_control() && char != '\n'), "{text:?}");
    }
}
