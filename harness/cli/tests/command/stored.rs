//! Results that earlier and later releases stored.
//!
//! `tests/data/released` has what each release really wrote.

use std::fs;
use std::path::{Path, PathBuf};

use regatta_perf::bench::Benchmark;
use regatta_perf::gate::GateResult;
use regatta_perf::report::Report;
use regatta_perf::results::{self, Document};
use regatta_perf::self_test::SelfTest;
use regatta_perf::tiers::Verdict;
use regatta_scenario::document::explore::{self, Exploration};
use regatta_scenario::document::{FORMAT, Machine, RunDocument};
use serde_json::{Value, json};

use crate::folder::Folder;

const RELEASES: [&str; 7] =
    ["d55e2d3", "9403cfb", "c8fd2e4f", "a345edf7", "da456825", "0440d572", "6acead8b"];
/// The machines that the fixtures are from.
const MACHINES: [&str; 2] = ["8309fa16342d4ef6", "387a4fd2ca13f3c4"];

/// A short scenario with a load and an exact value.
const SHORT: &str = r#"
about = "What a message costs."
worlds = ["sim"]
[[node]]
name = "n"
count = 2
[[process]]
on = "n2"
behaviour = "echo"
global = "echo"
[[step]]
id = "up"
await = "nodes.all(n, 'echo' in n.names)"
[[load]]
id = "busy"
after = "up"
from = "n1"
to = "echo"
model = "closed"
messages = 32
[[gate]]
metric = "busy.datagrams_per_message"
exact = true
"#;

const FAILS: &str = r#"
about = "It fails."
worlds = ["sim"]
[[node]]
name = "n"
[[step]]
barrier = true
[[expect]]
id = "two"
finally = "nodes.size() == 2"
"#;

/// A project with what a release stored, as if that had run on this machine.
fn project(release: &str) -> Folder {
    let project = Folder::new();
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/released").join(release);
    let machine = Machine::this().id;
    let here = |text: String| MACHINES.iter().fold(text, |text, other| text.replace(other, &machine));

    for file in files(&fixtures) {
        let name = file.strip_prefix(&fixtures).expect("below the folder").to_string_lossy();
        let text = fs::read_to_string(&file).expect("readable");
        project.write(here(name.replacen("stored/", "results/", 1)), here(text));
    }
    project
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

/// Runs a command line, whose arguments have no spaces, and returns what it has printed.
#[track_caller]
fn ends(project: &Folder, line: &str, code: i32, part: &str) -> String {
    let ended = project.regatta(line.split(' '));
    assert!(
        ended.code == Some(code) && ended.text.contains(part),
        "{line}: {:?}\n{}",
        ended.code,
        ended.text
    );
    ended.text
}

fn json_of(file: &Path) -> Value {
    serde_json::from_slice(&fs::read(file).expect("readable")).expect("JSON")
}

fn read<T: Document>(file: &Path) -> T {
    results::read(file).expect("readable").expect("it exists")
}

fn self_test_file(project: &Folder) -> PathBuf {
    project.path().join(format!("results/self-test/{}.json", Machine::this().id))
}

/// Every number, text and truth value of a document, with its place.
fn leaves(value: &Value, place: &str) -> Vec<(String, Value)> {
    match value {
        Value::Null => Vec::new(),
        Value::Array(list) => list
            .iter()
            .enumerate()
            .flat_map(|(index, value)| leaves(value, &format!("{place}/{index}")))
            .collect(),
        Value::Object(fields) => {
            fields.iter().flat_map(|(name, value)| leaves(value, &format!("{place}/{name}"))).collect()
        }
        _ => vec![(place.to_owned(), value.clone())],
    }
}

/// Each document of a project: as it is stored, and as this release writes it after reading it.
fn documents(project: &Folder) -> Vec<(Value, Value)> {
    let runs = project.path().join("results/runs");
    let [run, bench, gate] =
        ["run.json", "before/manifest.json", "gate/manifest.json"].map(|name| runs.join(name));
    let self_test = self_test_file(project);
    vec![
        (json_of(&run), json!(FORMAT.read::<RunDocument>(&run).expect("readable"))),
        (json_of(&bench), json!(read::<Benchmark>(&bench))),
        (json_of(&gate), json!(read::<GateResult>(&gate))),
        (json_of(&self_test), json!(read::<SelfTest>(&self_test))),
    ]
}

/// A stored value, unless it says how much worse a rate is. If the base's is higher by `x`, the head's is lower by `x / (1 + x)`.
fn in_todays_terms(stored: &Value, place: &str, value: &Value) -> Value {
    let result = place
        .split_once("/worse/")
        .or(place.split_once("/copy_worse/"))
        .and_then(|(result, _)| stored.pointer(result));
    match value.as_f64() {
        Some(higher) if result.is_some_and(|it| it["metric"]["higher_is_better"] == true) => {
            json!(higher / (1.0 + higher))
        }
        _ => value.clone(),
    }
}

#[track_caller]
fn assert_keeps_every_field(stored: &Value, now: &Value) {
    for (place, value) in leaves(stored, "").iter().filter(|(place, _)| !place.ends_with("/schema")) {
        let value = in_todays_terms(stored, place, value);
        // Warnings have become the first notes.
        if let Some((owner, _)) = place.split_once("/warnings/").or(place.split_once("/notes/")) {
            let notes = ["notes", "evidence/notes"].map(|notes| now.pointer(&format!("{owner}/{notes}")));
            let mut notes = notes.into_iter().flatten().filter_map(Value::as_array).flatten();
            assert!(notes.any(|note| *note == value), "{place} of {}", stored["schema"]);
            continue;
        }
        assert!(
            now.pointer(place).is_some_and(|now| is_same(now, &value)),
            "{place} of {}",
            stored["schema"]
        );
    }
}

#[test]
fn every_field_that_9403cfb_stored_keeps_its_place_and_value() {
    for (stored, now) in documents(&project("9403cfb")) {
        let schema = stored["schema"].as_str().expect("a schema");
        let today = match schema {
            "regatta.self-test/1" => "/3",
            "regatta.bench/1" => "/4",
            _ => "/5",
        };
        assert_eq!(now["schema"], schema.replace("/1", today));
        assert_keeps_every_field(&stored, &now);
    }
}

#[test]
fn every_field_that_c8fd2e4f_and_later_releases_stored_keeps_its_place_and_value() {
    for project in ["c8fd2e4f", "a345edf7", "da456825", "0440d572", "6acead8b"].map(project) {
        for (stored, now) in documents(&project) {
            assert_keeps_every_field(&stored, &now);
        }

        let file = project.path().join("results/runs/explore.json");
        let exploration: Exploration = explore::FORMAT.read(&file).expect("readable").expect("it exists");
        assert_keeps_every_field(&json_of(&file), &json!(exploration));
    }
}

#[test]
fn every_value_that_d55e2d3_stored_is_read() {
    // These follow from other values, or belong to features that are gone.
    let left_out = [
        "/schema",
        "/false_alarms_at_most",
        "/extent/equal_counted",
        "/medians/",
        "/blocks",
        "/calibration/",
        "slowdowns/",
    ];
    for (stored, now) in documents(&project("d55e2d3")) {
        let mut unclaimed = leaves(&now, "");
        for (place, value) in leaves(&stored, "") {
            if place == "/scenario" || left_out.iter().any(|part| place.contains(part)) {
                continue;
            }
            let value = in_todays_terms(&stored, &place, &value);
            let found = unclaimed.iter().position(|(_, now)| is_same(now, &value));
            unclaimed.swap_remove(found.unwrap_or_else(|| panic!("{place} of {} is lost", stored["schema"])));
        }
    }
}

/// Equal but for the last digit, which reading a number from JSON may change.
fn is_same(a: &Value, b: &Value) -> bool {
    a == b || a.as_f64().zip(b.as_f64()).is_some_and(|(a, b)| (a - b).abs() <= a.abs() * 1e-14)
}

#[test]
fn a_gate_and_a_self_test_of_d55e2d3_get_what_it_stored_beside_them() {
    let project = project("d55e2d3");
    let manifest = project.path().join("results/runs/gate/manifest.json");
    let evidence = &json_of(&manifest)["comparison"]["evidence"][0];
    let series = |file: &Path| read::<GateResult>(file).paired.expect("a tier").metrics.remove(0).series;
    assert_eq!(json!(series(&manifest).head.len()), evidence["blocks"]);
    let alone = project.write("gate.json", fs::read(&manifest).expect("readable"));
    assert!(is_same(&json!(series(&alone).head[0]), &evidence["medians"][2]));

    let test = read::<SelfTest>(&self_test_file(&project));
    assert_eq!((test.identical.count, test.identical.inconclusive, test.identical_counts.count), (100, 2, 5));
    assert_eq!((test.all.self_tests, test.all.identical.count), (2, 200));
    test.store(&project.path().join("results")).expect("stored");
    let all = read::<SelfTest>(&self_test_file(&project)).all;
    assert_eq!(
        (all.self_tests, all.identical.count),
        (1, 105),
        "the decisions of an earlier rule are not carried on"
    );
}

#[test]
fn every_verdict_of_a_gate_of_d55e2d3_is_read() {
    let project = project("d55e2d3");
    let mut gate = json_of(&project.path().join("results/runs/gate/manifest.json"));
    let differences = json!([{ "name": "l.bytes_per_message", "accepted": 1.0, "now": 2.0 }]);
    let standings = [
        json!({ "word": "equal" }),
        json!({ "word": "changed", "detail": { "differences": differences, "other_compiler": "rustc 1.90" } }),
        json!({ "word": "never-accepted" }),
        json!({ "word": "not-exact", "detail": differences }),
        json!({ "word": "failed", "detail": "it timed out" }),
    ];
    gate["exact"] =
        standings.map(|standing| json!({ "scenario": "a/b", "values": {}, "standing": standing })).into();
    gate["counts"] = json!({ "unsupported": [], "counted": [{
        "metric": gate["comparison"]["evidence"][0]["metric"],
        "verdict": { "word": "inconclusive", "why": ["it varies"] },
        "base": [1.0, 1.5], "head": [3.0, 3.0], "worse": 1.0, "copy": 0.5,
        "grew": [{ "name": "malloc", "base": 0.0, "head": 2.0 }],
    }]});
    gate["proof"] = json_of(&self_test_file(&project));
    gate["collected"] =
        json!({ "self_tests": 4, "count": { "decisions": 400, "alarms": 1, "inconclusive": 3 } });

    let gate = read::<GateResult>(&project.write("gate.json", gate.to_string()));
    let exact: Vec<_> = gate.exact.iter().map(|result| (result.verdict, result.differences.len())).collect();
    let unknown = Verdict::Inconclusive;
    assert_eq!(
        exact,
        [(Verdict::Pass, 0), (Verdict::Regression, 1), (unknown, 0), (unknown, 1), (unknown, 0)]
    );
    let page = gate.report().html();
    for part in
        ["rustc 1.90", "it timed out", "it varies", "50.00 %", "malloc", "1 false alarms in 400 decisions"]
    {
        assert!(page.contains(part), "{part}");
    }
}

#[test]
fn a_failed_run_of_each_release_is_replayed_and_made_small() {
    for release in RELEASES {
        let project = project(release);
        let replayed =
            ends(&project, "replay fail-leader@sim-1", 1, "fail then, by expectation `one-leader`");
        assert!(replayed.contains("recorded") && !replayed.contains("not there"), "{replayed}");
        ends(&project, "shrink fail-leader@sim-1 --runs 2", 0, "fails by expectation `one-leader`");
    }
}

#[test]
fn a_stored_scenario_that_check_refuses_is_replayed_with_a_warning() {
    let project = project("9403cfb");
    let file = "results/runs/fail-leader@sim-1/scenario.toml";
    let scenario = fs::read_to_string(project.path().join(file)).expect("readable");
    project.write(file, scenario + "[[expect]]\nid = 'x'\nnever = 'nodes.exists(n, n.members == 3)'\n");

    ends(&project, &format!("check {file}"), 65, "n.members == 3");
    let replayed = ends(&project, "replay fail-leader@sim-1", 1, "warning: ");
    assert!(replayed.contains("n.members == 3"), "{replayed}");
    ends(&project, "shrink fail-leader@sim-1", 65, "n.members == 3");
}

#[test]
fn a_benchmark_of_each_release_is_shown_and_is_a_baseline() {
    let project = project("d55e2d3");
    ends(&project, "bench --stored before", 0, "Latency");
    let projects = ["9403cfb", "c8fd2e4f", "a345edf7", "da456825", "0440d572", "6acead8b"].map(self::project);
    let [second, third, fourth, fifth, sixth, seventh] =
        projects.each_ref().map(|project| project.path().join("results/runs/before").display().to_string());
    let pairs = [
        ("before", &*second),
        (&second, "before"),
        (&second, &second),
        (&second, &third),
        (&third, "before"),
        (&third, &fourth),
        (&fourth, "before"),
        (&fourth, &fifth),
        (&fifth, "before"),
        (&fifth, &sixth),
        (&sixth, "before"),
        (&sixth, &seventh),
        (&seventh, "before"),
    ];
    for (baseline, run) in pairs {
        let report =
            ends(&project, &format!("bench --stored {run} --baseline {baseline}"), 0, "load/latency  p50");
        assert!(!report.contains("load/latency (not in"), "{report}");
    }

    let manifest = fs::read_to_string(format!("{fifth}/manifest.json")).expect("readable");
    project.write(
        "results/runs/foreign/manifest.json",
        manifest.replace(&Machine::this().id, "0123456789abcdef"),
    );
    ends(&project, &format!("bench --stored {sixth} --baseline foreign"), 64, "another kind of machine");
}

#[test]
fn the_report_of_a_stored_run_is_that_of_its_format() {
    for release in RELEASES {
        let project = project(release);
        let report = |name| Report::stored(&project.path().join("results/runs").join(name));
        let title = |name| report(name).expect("readable").expect("it exists").title;
        assert_eq!(["before", "gate"].map(title), ["Benchmark before", "Performance gate"]);

        project.write("results/runs/gate/manifest.json", r#"{"schema":"regatta.gate/9"}"#);
        let refusal = report("gate").expect_err("a later version").to_string();
        assert!(refusal.contains("reads up to `regatta.gate/5`"), "{refusal}");
    }
}

#[test]
fn a_gate_uses_the_accepted_values_and_the_self_test_of_each_release() {
    for release in RELEASES {
        let file = if release == "d55e2d3" { "exact/path.json" } else { "scenarios/exact/path.json" };
        let project = project(release);
        project.write("scenarios/exact/path.toml", SHORT);
        let accepted = json_of(&project.path().join("results/exact").join(file));

        let value = &accepted["values"]["busy.datagrams_per_message"];
        ends(
            &project,
            "gate scenarios/exact --json gate.json",
            3,
            &format!("busy.datagrams_per_message: {value} -> "),
        );
        assert!(json_of(&project.path().join("gate.json"))["self_test"]["identical"]["count"].is_u64());

        ends(
            &project,
            "gate --accept scenarios/exact",
            0,
            "accepted in results/exact/scenarios/exact/path.json",
        );
        ends(&project, "gate scenarios/exact", 0, "gate: pass");
    }
}

#[test]
fn the_accepted_values_of_another_file_are_not_taken_for_those_of_an_earlier_release() {
    let project = Folder::new();
    project.write("exact/path.toml", SHORT);
    project.write("scenarios/exact/path.toml", SHORT);
    ends(&project, "gate --accept exact", 0, "accepted in results/exact/exact/path.json");
    ends(&project, "gate scenarios", 2, "no accepted values");
}

#[test]
fn a_document_without_a_schema_is_of_version_1() {
    for release in RELEASES {
        let project = project(release);
        for file in ["before/manifest.json", "fail-leader@sim-1/run.json"] {
            let file = project.path().join("results/runs").join(file);
            let mut document = json_of(&file);
            document.as_object_mut().expect("an object").remove("schema");
            project.write(file, document.to_string());
        }
        ends(&project, "bench --stored before", 0, "Latency");
        ends(&project, "replay fail-leader@sim-1", 1, "expectation `one-leader`");
    }
}

#[test]
fn a_file_of_a_later_version_is_refused_by_name_and_left_untouched() {
    let project = Folder::new();
    project.write("s/a.toml", SHORT);
    project.write("s/b.toml", SHORT);
    project.write("s/fails.toml", FAILS);
    let later = |file: &Path, format: &str| {
        let text = format!(r#"{{"schema":"regatta.{format}/9"}}"#);
        (project.write(file, &text), text)
    };
    let files = [
        later("results/runs/b/manifest.json".as_ref(), "bench"),
        later("results/runs/s-fails@sim-1/run.json".as_ref(), "failure"),
        later("results/exact/s/b.json".as_ref(), "exact"),
        later(&self_test_file(&project), "self-test"),
    ];

    for (line, code, format) in [
        ("bench --stored b", 65, "bench"),
        ("bench s --baseline b", 65, "bench"),
        ("bench s --save b", 64, "bench"),
        ("replay s-fails@sim-1", 65, "failure"),
        ("shrink s-fails@sim-1", 65, "failure"),
        ("gate s/b.toml", 2, "exact"),
        ("gate s/a.toml", 2, "self-test"),
        ("gate s --accept", 65, "exact"),
    ] {
        ends(&project, line, code, &format!("it is a `regatta.{format}/9`, and this program reads up to"));
    }
    ends(&project, "run s/fails.toml", 1, "results/runs/s-fails-");
    let results = project.path().join("results");
    let test: SelfTest = read(&self_test_file(&self::project("9403cfb")));
    test.store(&results).expect_err("it would replace a later one");

    assert!(!results.join("exact/s/a.json").exists(), "all values are accepted, or none");
    for (file, text) in files {
        assert_eq!(fs::read_to_string(file).expect("it is there"), text);
    }
}

#[test]
fn a_folder_of_the_user_is_not_replaced_by_a_run_of_its_name() {
    let project = Folder::new();
    project.write("short.toml", SHORT);
    project.write("fails.toml", FAILS);
    let theirs = [
        project.write("results/runs/site/manifest.json", r#"{"name":"a web page"}"#),
        project.write("reports/fails@sim-1/notes.txt", "mine"),
    ];

    ends(&project, "bench short.toml --save site", 64, "nothing was changed");
    ends(&project, "run fails.toml --report reports", 1, "reports/fails-");
    assert!(theirs.iter().all(|file| file.is_file()));
}

#[test]
fn a_replay_finds_the_scenario_file_from_any_folder_and_after_the_project_has_moved() {
    let folder = Folder::new();
    folder.write("project/results/.gitkeep", "");
    let from = |place: &str, arguments: &[&str]| {
        let output = folder
            .command()
            .current_dir(folder.path().join(place))
            .args(arguments)
            .output()
            .expect("it runs");
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };

    for (place, file) in [("project", "s/a.toml"), ("project/s", "b.toml"), ("project", "s/c\td.toml")] {
        folder.write(Path::new(place).join(file), FAILS);
        from(place, &["run", file]);
        for place in ["project", "project/s", "project/results"] {
            assert_eq!(from(place, &["replay"]), "", "{file} from {place}");
        }
    }

    fs::rename(folder.path().join("project"), folder.path().join("moved")).expect("renamed");
    folder.write("moved/s/b.toml", SHORT);
    assert!(from("moved", &["replay", "b@sim-1"]).contains("b.toml has changed since"));
}

#[test]
fn the_snapshots_that_a_release_accepted_are_compared() {
    let project = project("6acead8b");
    ends(&project, "run scenarios/views", 0, "3 snapshots");

    let file = "scenarios/views/all.toml";
    let scenario = fs::read_to_string(project.path().join(file)).expect("readable");
    project.write(file, scenario.replace(r#"name = "local""#, r#"name = "renamed""#));
    ends(&project, "run scenarios/views", 1, "svc/echo [local, svc/echo]");
}

#[test]
fn the_audit_log_of_each_release_that_has_one_is_intact() {
    for release in ["9403cfb", "c8fd2e4f"] {
        ends(&project(release), "acl verify audit.log", 0, "intact");
    }
}

#[test]
fn the_name_of_a_run_is_text_in_its_reports() {
    let project = Folder::new();
    project.write("a.toml", SHORT);
    let name = "<img src=x>*a*";
    let reports = ["--markdown", "r.md", "--html", "r.html", "--junit", "r.xml"];
    let ended = project.regatta(["bench", "a.toml", "--rounds", "1", "--save", name].iter().chain(&reports));
    assert_eq!(ended.code, Some(0), "{}", ended.text);

    let text = |file| fs::read_to_string(project.path().join(file)).expect("written");
    assert!(text("r.md").starts_with("### Benchmark \\<img src=x>\\*a\\*\n"), "{}", text("r.md"));
    assert!(text("r.html").contains("<h1>Benchmark &lt;img src=x&gt;*a*</h1>"));
    assert!(
        text("r.xml").contains(r#"name="Benchmark &lt;img src=x&gt;*a*" tests="1" failures="0" errors="0""#)
    );
}

#[test]
fn the_documents_of_d55e2d3_are_read_into_the_published_schemas() {
    let schemas = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/schema");
    for (kind, (_, document)) in
        ["run", "bench", "gate", "self-test"].iter().zip(documents(&project("d55e2d3")))
    {
        let schema = json_of(&schemas.join(format!("{kind}.schema.json")));
        jsonschema::validate(&schema, &document).unwrap_or_else(|error| panic!("{kind}: {error}"));
    }
}

#[test]
fn json_output_does_not_replace_a_document_of_a_later_version() {
    let folder = Folder::new();
    folder.write(
        "s.toml",
        "about = 'x'\nworlds = ['sim']\nnode = [{ name = 'n' }]\nstep = [{ barrier = true }]",
    );
    for (verb, format) in [("run", "run"), ("bench", "bench"), ("gate", "gate")] {
        let later = format!(r#"{{"schema":"regatta.{format}/9"}}"#);
        let file = folder.write("out.json", &later);

        let ended = folder.regatta([verb, "s.toml", "--json", "out.json"]);
        assert!(ended.code == Some(65) && ended.text.contains("not replaced"), "{verb}: {ended:?}");
        assert_eq!(fs::read_to_string(file).expect("it is there"), later);
    }
}
