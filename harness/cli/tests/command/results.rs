//! What is measured, kept and compared: exact values that repeat, and runs that are stored.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use clap::{Args, FromArgMatches};
use regatta_perf::self_test;
use regatta_perf::tiers::Verdict;
use regatta_perf::tiers::exact;
use regatta_perf::tiers::method::Method;
use regatta_scenario::{self as scenario, Scenario, Vocabulary};
use regatta_suite::Suite;
use serde_json::Value;

const PROGRAM: &str = env!("CARGO_BIN_EXE_regatta");
/// Two nodes in virtual time, and an echo that `ARGS` may burden.
const EXACT: &str = r#"
about = "What a message costs."
seed = 1
worlds = ["sim"]
[[node]]
name = "n"
count = 2
[[process]]
on = "n2"
behaviour = "echo"
global = "svc/echo"
ARGS
[[step]]
id = "meshed"
await = "nodes.all(n, n.members.size() == 2 && 'svc/echo' in n.names)"
[[load]]
id = "busy"
after = "meshed"
from = "n1"
to = "svc/echo"
model = "closed"
in_flight = [16]
messages = 2000
[[gate]]
metric = "busy.allocations_per_message"
exact = true
[[gate]]
metric = "busy.datagrams_per_message"
exact = true
"#;

/// A scenario file `load/cost.toml` in a folder of its own.
fn file(folder: &Path, args: &str) -> PathBuf {
    let area = folder.join("load");
    fs::create_dir_all(&area).expect("a folder");
    let path = area.join("cost.toml");
    fs::write(&path, EXACT.replace("ARGS", args)).expect("written");
    path
}

fn cells(file: &Path) -> Vec<Scenario> {
    scenario::load(file, &Vocabulary::default()).unwrap_or_else(|wrong| panic!("{wrong}"))
}

#[test]
fn one_more_allocation_for_each_message_is_named_by_the_exact_tier() {
    let project = tempdir();
    let results = project.path().join("results");
    let suite = Suite::of_command(Path::new(PROGRAM)).expect("a suite");
    let check = |args: &str| {
        let path = file(project.path(), args);
        exact::check(&suite, &results, &path, &cells(&path))
    };
    let mut first = check("");
    assert!(first.differences.is_empty(), "two runs of the same build differ: {first:?}");
    let accepted = first.accept(&results, &suite.info.machine).expect("accepted");
    assert_eq!(accepted, Some(results.join("exact/load/cost.json")), "it was measured: {first:?}");
    let again = check("");
    assert_eq!(again.verdict, Verdict::Pass, "{again:?}");

    let dearer = check("args = { work_allocations = 1 }");
    assert_eq!(dearer.verdict, Verdict::Regression, "{dearer:?}");
    let differences = dearer.differences;
    let names: Vec<&str> = differences.iter().map(|one| one.name.as_str()).collect();
    assert_eq!(names, ["busy.allocations_per_message"], "and nothing else changed");
    // One for each request: half of one for each of the two messages of a round trip.
    let by = differences[0].now.expect("measured") - differences[0].accepted.expect("accepted");
    assert!((by - 0.5).abs() < 0.01, "{}", differences[0]);
}

#[test]
fn a_run_is_kept_whole_and_stands_beside_another() {
    let folder = tempdir();
    fs::create_dir(folder.path().join("results")).expect("a folder");
    let scenario = file(folder.path(), "");
    for name in ["before", "after"] {
        let arguments = ["--world", "sim", "--rounds", "3", "--save", name, "--json", "-", "bench"];
        let output = regatta(folder.path(), &arguments, &[scenario.to_str().expect("a name")]);
        assert_eq!(output.status.code(), Some(0), "{}", text(&output));
        let document: Value = serde_json::from_slice(&output.stdout).expect("a document");
        let load = &document["loads"][0];
        assert_eq!((load["scenario"].as_str(), load["rounds"].as_u64()), (Some("load/cost"), Some(3)));
        assert_eq!(load["times"]["count"].as_u64(), Some(6_000), "response times of all rounds");
    }
    let run = folder.path().join("results/runs/before");
    for name in [
        "manifest.json",
        "runs.jsonl",
        "summary.md",
        "report.html",
        "files/load/cost.toml",
        "hlog/load/cost.busy.3.hlog",
    ] {
        assert!(run.join(name).is_file(), "{name} is not in {}", run.display());
    }
    let output = regatta(folder.path(), &["--baseline", "before", "--stored", "after", "bench"], &[]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output));
    let report = text(&output);
    assert!(report.contains("load/cost busy  allocations") && report.contains("+0.0 %"), "{report}");
    let output = regatta(folder.path(), &["--baseline", "nothing", "bench"], &[]);
    assert_eq!(output.status.code(), Some(64), "{}", text(&output));
    assert!(text(&output).contains("stored runs: after, before"), "{}", text(&output));
}

/// Writes a short scenario with exact values, whose echo makes so many allocations more.
fn short(path: &Path, allocations: usize) {
    let text = EXACT
        .replace("2000", "32")
        .replace("ARGS", &format!("args = {{ work_allocations = {allocations} }}"));
    scenario::files::write(path, text).expect("written");
}

#[test]
fn each_file_has_its_accepted_values_and_each_command_its_folder() {
    let folder = tempdir();
    let files: [&[u8]; 4] = [b"svc1/load/path.toml", b"svc2/load/path.toml", b"l\xff.toml", b"l\xfe.toml"];
    for (allocations, file) in files.iter().enumerate() {
        short(&folder.path().join(OsStr::from_bytes(file)), allocations);
    }
    let passes = |arguments: &[&[u8]]| {
        let arguments = arguments.iter().map(|argument| OsStr::from_bytes(argument));
        let output =
            Command::new(PROGRAM).args(arguments).current_dir(folder.path()).output().expect("it starts");
        assert_eq!(output.status.code(), Some(0), "{}", text(&output));
    };
    passes(&[b"gate", b"--accept", b"."]);
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| passes(&[b"bench", b"--rounds=1", files[2]]));
            scope.spawn(|| passes(&[b"gate", b"--base=HEAD", b"--tiers=exact", files[0], files[3]]));
        }
    });
    let runs = fs::read_dir(folder.path().join("results/runs")).expect("a folder").flatten();
    assert_eq!(runs.filter(|run| run.path().join("manifest.json").is_file()).count(), 5);
    assert_eq!(scenario::discover([folder.path()]).expect("files").len(), 4, "stored copies are left out");
}

#[test]
fn a_value_that_cannot_work_is_refused_before_anything_is_measured() {
    let folder = tempdir();
    short(&folder.path().join("a.toml"), 0);
    let refuses = |arguments: &[&str], part| {
        let output = regatta(folder.path(), arguments, &["a.toml"]);
        assert!(output.status.code() == Some(64) && text(&output).contains(part), "{}", text(&output));
    };

    refuses(&["--save", &"x".repeat(256), "bench"], "at most 255 bytes");
    refuses(&["--filter=a\nb", "bench"], r#"matches --filter "a\nb""#);
    refuses(&["--hosts=a\nb", "bench"], "without spaces or line breaks");
    refuses(&["--image=a\nb", "bench"], "without spaces or line breaks");
    refuses(&["--self-test", "--identical=18446744073709551615", "gate"], "0..=1000000");
    refuses(&["--self-test", "--per-slowdown=18446744073709551615", "gate"], "0..=1000000");
}

#[test]
fn a_self_test_needs_no_scenario_of_counts() {
    let folder = tempdir();
    let paired = EXACT.replace("ARGS", "").replace(r#"["sim"]"#, r#"["inproc"]"#);
    let (loads, _) = paired.split_once("[[gate]]").expect("it has gates");
    let gate = "[[gate]]\nmetric = 'busy.p50_us'\npaired = { max_increase = '8%' }";
    fs::write(folder.path().join("a.toml"), format!("{loads}{gate}")).expect("written");

    // The command refuses a build without optimisation.
    let command = Method::augment_args(clap::Command::new("gate"));
    let mut method = Method::from_arg_matches(&command.get_matches_from(["gate"])).expect("the defaults");
    method.paired = Some(folder.path().join("a.toml"));
    let plan = self_test::Plan { identical: 0, per_slowdown: 0, minutes: 1, blocks: method.blocks };

    let suite = Suite::of_command(Path::new(PROGRAM)).expect("a suite");
    assert_eq!(self_test::run(&suite, &method, &plan, &mut |_| {}).err().map(|it| it.to_string()), None);
}

#[test]
fn a_measurement_that_cannot_be_kept_is_reported_all_the_same() {
    let folder = tempdir();
    short(&folder.path().join("a.toml"), 0);
    let ends = |arguments: &[&str], code, part| {
        let output = regatta(folder.path(), arguments, &["a.toml"]);
        assert!(output.status.code() == Some(code) && text(&output).contains(part), "{}", text(&output));
    };
    let runs = folder.path().join("results/runs");
    scenario::files::write(&runs.join("notes/mine.txt"), "").expect("written");
    ends(&["--save=notes", "bench"], 64, "is not a stored run");
    // Not even root can write below a file.
    fs::remove_dir_all(&runs).and_then(|()| fs::write(&runs, "")).expect("replaced");
    ends(&["--rounds=1", "bench"], 0, "this run is not kept");
    ends(&["--accept", "gate"], 0, "this run is not kept");
    ends(&["--save=before", "bench"], 64, "cannot write");
    ends(&["--junit=results/runs/j.xml", "gate"], 64, "cannot write");
}

#[test]
fn peak_memory_is_not_that_of_the_program_that_starts_a_run() {
    let folder = tempdir();
    short(&folder.path().join("a.toml"), 0);
    let _held = std::hint::black_box(vec![1_u8; 200 << 20]);
    let output = regatta(folder.path(), &["--json=-", "run"], &["a.toml"]);
    let document: Value = serde_json::from_slice(&output.stdout).expect("a document");
    let peak = document["scenarios"][0]["figures"]["busy"]["rss_peak_mib"].as_f64().expect("a figure");
    assert!((1.0..200.0).contains(&peak), "{peak}");
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "needs a build with debug assertions")]
fn a_gate_of_a_build_without_optimisation_is_refused() {
    let folder = tempdir();
    let output = regatta(folder.path(), &["--base", "HEAD", "--tiers", "paired", "gate"], &[]);
    assert_eq!(output.status.code(), Some(64), "{}", text(&output));
    assert!(text(&output).contains("--release"), "{}", text(&output));
}

/// Runs a verb: the last of `arguments`, the others are its options.
fn regatta(folder: &Path, arguments: &[&str], what: &[&str]) -> Output {
    let (verb, options) = arguments.split_last().expect("a verb");
    let mut command = Command::new(PROGRAM);
    command.arg(verb).args(options).args(what).current_dir(folder).output().expect("the command starts")
}

fn text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

fn tempdir() -> tempfile::TempDir {
    tempfile::tempdir().expect("a folder")
}
