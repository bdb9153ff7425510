//! What is missing counts: lost requests, loads without figures, and files, gates and checks that have gone away.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::folder::Folder;

const FILE: &str = "scenarios/load/it.toml";

/// Mailboxes of the service: in one, requests wait for the end of a stall; the other drops them.
const KEEPS: u32 = 1_000;
const DROPS: u32 = 1;

const OPEN: &str = "model = 'open', arrivals = 'constant', rate = 50, duration = '4s'";

/// A service that stalls for `stall` from the first second of a load on.
fn stalling(mailbox: u32, stall: &str, load: &str, more: &str) -> String {
    format!(
        "about = 'A service that stalls.'
         worlds = ['sim']
         timeout = '60s'
         network = {{ default = {{ latency = '1ms' }} }}
         node = [{{ name = 'n', count = 2 }}]
         process = [{{ on = 'n2', behaviour = 'echo', global = 'svc', mailbox = {{ messages = {mailbox}, overflow = 'drop-newest' }} }}]
         step = [
             {{ id = 'up', await = \"nodes.all(n, 'svc' in n.names)\" }},
             {{ sleep = '1s' }}, {{ pause = {{ process = 'svc' }} }}, {{ sleep = '{stall}' }}, {{ resume = {{ process = 'svc' }} }},
         ]
         load = [{{ id = 'ask', after = 'up', from = 'n1', to = 'svc', {load} }}]
         {more}"
    )
}

/// Loses 49 of its 200 requests.
fn lossy(more: &str) -> String {
    stalling(DROPS, "1s", OPEN, more)
}

fn steady(more: &str) -> String {
    stalling(DROPS, "1ms", OPEN, more)
}

fn expect(rule: &str) -> String {
    format!("expect = [{{ id = 'it', {rule} }}]")
}

/// Runs a command line, whose arguments have no spaces, and returns what it has printed.
#[track_caller]
fn ends(folder: &Folder, line: &str, code: i32, parts: &[&str]) -> String {
    let ended = folder.regatta(line.split(' '));
    assert_eq!(ended.code, Some(code), "{line}\n{}", ended.text);
    for part in parts {
        assert!(ended.text.contains(part), "{line}: no {part:?} in\n{}", ended.text);
    }
    ended.text
}

#[track_caller]
fn runs(scenario: &str, code: i32, parts: &[&str]) -> String {
    ends(&project(scenario), "run", code, parts)
}

fn project(scenario: &str) -> Folder {
    let folder = Folder::new();
    folder.write("results/.gitkeep", "");
    folder.write(FILE, scenario);
    folder
}

fn read(folder: &Folder, file: &str) -> String {
    fs::read_to_string(folder.path().join(file)).expect("it is written")
}

fn json_of(folder: &Folder, file: &str) -> Value {
    serde_json::from_str(&read(folder, file)).expect("JSON")
}

#[track_caller]
fn assert_has_schema(document: &Value, name: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../docs/schema/{name}.schema.json"));
    let schema = serde_json::from_slice(&fs::read(file).expect("a schema")).expect("JSON");
    jsonschema::validate(&schema, document).unwrap_or_else(|error| panic!("{name}: {error}"));
}

const REPORTS: &str = "--markdown r.md --html r.html --junit r.xml --json r.json";

/// Asserts that the lost requests come before the section `next` in each format, and fail in JUnit.
#[track_caller]
fn assert_loss_comes_first(folder: &Folder, text: String, next: &str) {
    for report in [text, read(folder, "r.md"), read(folder, "r.html")] {
        let [loss, next] = ["Lost requests", next].map(|title| report.find(title).expect(title));
        assert!(loss < next && report.contains("loses more requests than before"), "{report}");
    }

    let xml = read(folder, "r.xml");
    let first = xml.split("</testsuite>").next().expect("a suite");
    assert!(first.contains("Lost requests") && first.contains("<failure"), "{xml}");
}

#[test]
fn a_bound_on_the_p99_fails_whether_requests_wait_or_are_lost() {
    let bound = expect("finally = 'loads.ask.p99_us < 20000'");
    runs(&stalling(KEEPS, "1s", OPEN, &bound), 1, &[]);
    runs(
        &lossy(&bound),
        1,
        &["p99 lost at", "lost  49 of 200 requests (24.5 %)", "loads.ask.p99_us is lost"],
    );

    let control = runs(&steady(&bound), 0, &[]);
    assert!(!control.contains("lost"), "{control}");
}

#[test]
fn a_bound_that_relates_two_lost_times_fails() {
    for rule in [
        "finally = 'loads.ask.max_us <= 2.0 * loads.ask.p99_us'",
        "never = 'loads.ask.max_us - loads.ask.p99_us > 1000.0'",
        "never = 'loads.ask.max_us / loads.ask.p99_us > 2.0'",
    ] {
        runs(&lossy(&expect(rule)), 1, &["both sides are lost"]);
    }
}

#[test]
fn a_pass_shows_the_requests_that_a_fault_has_lost() {
    let folder = project(&lossy(&expect("finally = 'loads.ask.p50_us < 20000'")));
    ends(&folder, "run --json r.json", 0, &["lost  49 of 200 requests"]);
    ends(&folder, "run --seeds 0..2", 0, &["the worst of 2 runs with a loss"]);

    let document = json_of(&folder, "r.json");
    assert_has_schema(&document, "run");
    let figures = &document["scenarios"][0]["figures"]["ask"];
    assert!(figures["p50_us"].is_f64(), "{figures}");
    assert_eq!(["p90_us", "max_us", "mean_us", "service_p99_us"].map(|name| &figures[name]), ["lost"; 4]);

    let intended = runs(&lossy(&expect("finally = 'loads.ask.errors < 60'")), 0, &["49 of 200"]);
    assert!(!intended.contains("`errors == 0`"), "{intended}");
}

#[test]
fn a_benchmark_shows_the_loss_first_and_more_of_it_is_a_regression() {
    let folder = project(&stalling(KEEPS, "1s", OPEN, ""));
    ends(&folder, "bench --rounds 1 --save waits", 0, &[]);
    folder.write(FILE, lossy(""));

    let text = ends(&folder, &format!("bench --rounds 1 --save loses --baseline waits {REPORTS}"), 3, &[]);
    let p99 =
        text.lines().find(|line| line.contains("too few rounds") && line.contains(" p99 ")).expect("a row");
    assert!(p99.split_whitespace().rev().take(2).eq(["-", "lost"]), "{p99}");
    assert_loss_comes_first(&folder, text, "Latency");

    let document = json_of(&folder, "r.json");
    assert_has_schema(&document, "bench");
    let moments = document["loads"][0]["over_time"].as_array().expect("a list");
    let lost = moments.iter().filter(|moment| moment["times"]["max_us"] == "lost");
    let lost: Vec<f64> = lost.filter_map(|moment| moment["at_s"].as_f64()).collect();
    assert!(lost.len() >= 9 && lost.iter().all(|at_s| (0.9..2.1).contains(at_s)), "{lost:?}");

    ends(&folder, "bench --stored loses --baseline waits", 3, &[]);
    ends(&folder, "bench --stored loses --baseline loses", 0, &["loses requests"]);
    ends(&folder, "bench --stored waits --baseline loses", 0, &["improved"]);
}

#[test]
fn a_comparison_with_another_load_says_what_differs() {
    let closed = |keys: &str| stalling(KEEPS, "1ms", &format!("model = 'closed', messages = 20, {keys}"), "");
    let folder = project(&closed("in_flight = 1"));
    ends(&folder, "bench --rounds 1 --save one", 0, &[]);
    assert!(!ends(&folder, "bench --rounds 1 --baseline one", 0, &[]).contains("not the same load"));

    folder
        .write(FILE, closed("in_flight = 8, payload = '1KiB'").replace("latency = '1ms'", "latency = '2ms'"));
    let differs = "ask is not the same load as in one: `in_flight` was 1 and is 8";
    let all = format!("{differs}, `payload` was not set and is \"1KiB\", `network` has changed");
    ends(&folder, "bench --rounds 1 --baseline one --save eight", 0, &[&all]);
    ends(&folder, "bench --stored eight --baseline one", 0, &[&all]);

    std::fs::remove_dir_all(folder.path().join("results/runs/one/files")).expect("removed");
    ends(&folder, "bench --stored eight --baseline one", 0, &[differs]);
}

#[test]
fn an_exact_gate_on_a_figure_that_is_not_measured_cannot_be_accepted() {
    let folder = project(&steady("gate = [{ metric = 'ask.out_of_order', exact = true }]"));
    ends(&folder, "gate --accept", 2, &["`ask.out_of_order` cannot be gated in `sim`"]);
    assert!(!folder.path().join("results/exact").exists());
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "only Linux tells what another process uses")]
fn with_a_process_for_each_node_a_benchmark_says_whose_costs_it_shows() {
    let scenario =
        stalling(KEEPS, "1ms", "model = 'closed', messages = 200", "").replace("['sim']", "['process']");
    let folder = project(&scenario.replace("network = { default = { latency = '1ms' } }", ""));
    ends(&folder, "bench --rounds 1 --json r.json", 0, &["Nodes under load", "  the sender  "]);

    let document = json_of(&folder, "r.json");
    let median = |name: &str| document["loads"][0]["figures"][name]["median"].as_f64().expect(name);
    assert!(
        median("n2.cpu_us_per_request") > 0.0 && median("n.memory_mib") > median("n2.memory_mib"),
        "{document}"
    );
}

#[test]
fn a_gate_shows_the_loss_first_and_fails_for_it_whatever_it_gates() {
    for (metric, change) in [("p99_us", "-> lost"), ("requests", "ask.errors: 49, new")] {
        let gate = format!("gate = [{{ metric = 'ask.{metric}', exact = true }}]");
        let folder = project(&steady(&gate));
        ends(&folder, "gate --accept", 0, &[]);
        ends(&folder, "gate", 0, &[]);

        folder.write(FILE, lossy(&gate));
        let text = ends(&folder, &format!("gate {REPORTS}"), 3, &[change]);
        assert_loss_comes_first(&folder, text, "Exact values");
        assert_has_schema(&json_of(&folder, "r.json"), "gate");

        ends(&folder, "gate --accept", 0, &[]);
        assert_has_schema(&json_of(&folder, "results/exact/scenarios/load/it.json"), "exact");
        ends(&folder, "gate", 0, &["loses requests"]);
    }
}

#[test]
fn a_benchmark_of_an_earlier_release_counts_its_lost_requests() {
    let stored =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/released/c8fd2e4f/stored/runs/before");
    let before = fs::read_to_string(stored.join("manifest.json")).expect("a fixture");
    let mut lossy: Value = serde_json::from_str(&before).expect("JSON");
    let loads = lossy["loads"].as_array_mut().expect("a list");
    let load = loads.iter_mut().find(|load| load["is_latency"] == true).expect("a load with times");
    let lost = (load["figures"]["count"]["median"].as_f64().expect("a count") / 20.0).ceil();
    load["figures"]["errors"] = json!({ "median": lost, "min": lost, "max": lost });

    let folder = Folder::new();
    folder.write("results/runs/before/manifest.json", before);
    folder.write("results/runs/lossy/manifest.json", lossy.to_string());
    ends(&folder, "bench --stored lossy --baseline before --json r.json", 3, &["Lost requests"]);

    let document = json_of(&folder, "r.json");
    let loads = document["loads"].as_array().expect("a list");
    let load = loads.iter().find(|load| load["is_latency"] == true).expect("the same load");
    assert!(load["times"]["p90_us"].is_f64(), "{}", load["times"]);
    assert_eq!([&load["times"]["p99_us"], &load["figures"]["p99_us"]["median"]], ["lost"; 2]);
}

#[test]
fn a_closed_load_that_ends_early_has_the_rate_of_its_whole_time() {
    // The service ends after a quarter of the time. Until then, round trips of 20 ms make 50 replies a second.
    let closed = stalling(
        KEEPS,
        "1ms",
        "model = 'closed', duration = '4s'",
        &expect("finally = 'loads.ask.rate < 15'"),
    );
    let killed = closed.replace("resume =", "kill =").replace("latency = '1ms'", "latency = '10ms'");
    runs(&killed, 0, &["lost  1 of "]);
}

#[test]
fn a_load_without_figures_meets_no_bound() {
    let bound = "'loads.ask.p99_us < 20000'";
    runs(&steady(&expect(&format!("finally = {bound}, after = 'up'"))), 1, &["there is no `p99_us`"]);
    runs(&stalling(KEEPS, "1s", OPEN, &expect(&format!("sometimes = {bound}"))), 1, &[]);

    // `always` waits for the figures, and then judges them.
    let always = expect(&format!("always = {bound}"));
    runs(&steady(&always), 0, &[]);
    runs(&lossy(&always), 1, &["is lost"]);
    // A figure that is not there yet excuses no other part of the condition.
    runs(&steady(&expect("always = 'loads.ask.done || loads.ask.errors > 0'")), 1, &["did not hold"]);

    let tolerated = steady(&format!("tolerate = ['failed-steps']\n{always}"));
    let unanswered = tolerated.replace("behaviour = 'echo'", "behaviour = 'sink'");
    runs(&unanswered, 1, &["load `ask` has no figures", "was never judged"]);
}

#[test]
fn a_benchmark_does_not_leave_out_a_load_whose_failure_is_tolerated() {
    let second = format!("{OPEN} }}, {{ id = 'void', after = 'up', from = 'n1', to = 'sink', {OPEN}");
    let scenario = stalling(KEEPS, "1ms", &second, "tolerate = ['failed-steps']")
        .replace("process = [", "process = [{ on = 'n2', behaviour = 'sink' }, ");
    ends(&project(&scenario), "bench --rounds 1", 2, &["the load `void` has no figures"]);
}

#[test]
fn a_baseline_names_what_a_run_lacks_and_is_no_pass_without_a_common_load() {
    let folder = project(&steady(""));
    let other = folder.write("scenarios/load/other.toml", steady(""));
    ends(&folder, "bench --rounds 1 --save both", 0, &[]);

    fs::remove_file(other).expect("removed");
    let gone = "scenarios/load/other ask (only in both)";
    ends(&folder, "bench --rounds 1 --baseline both --junit r.xml", 0, &[gone]);
    assert!(read(&folder, "r.xml").contains(gone));

    folder.write(FILE, steady("").replace("id = 'ask'", "id = 'renamed'"));
    ends(&folder, "bench --rounds 1 --baseline both", 2, &["nothing was compared"]);
}

#[test]
fn accepted_values_that_nothing_measures_fail_the_gate_until_they_are_removed() {
    let gated = steady("gate = [{ metric = 'ask.requests', exact = true }]");
    let folder = project(&gated);
    let gone = folder.write("scenarios/gone/a.toml", &gated);
    folder.write("scenarios/ungated/b.toml", &gated);
    ends(&folder, "gate --accept", 0, &[]);

    fs::remove_file(gone).expect("removed");
    folder.write("scenarios/ungated/b.toml", steady(""));
    ends(&folder, "gate", 3, &["scenarios/gone/a", "scenarios/ungated/b", "200 -> no longer measured"]);
    ends(&folder, "gate scenarios/ungated/b.toml", 3, &[]);
    ends(&folder, "gate scenarios/load", 0, &[]);

    ends(&folder, "gate --accept", 0, &["removed results/exact/scenarios/gone/a.json"]);
    ends(&folder, "gate", 0, &[]);
}

#[test]
fn an_exact_gate_is_measured_whatever_the_tags_of_its_file() {
    for tag in ["long", "heavy"] {
        let folder = project(&steady(&format!(
            "tags = ['{tag}']\ngate = [{{ metric = 'ask.requests', exact = true }}]"
        )));
        ends(&folder, "gate --accept", 0, &["accepted in"]);
        ends(&folder, "gate", 0, &[]);
    }
}

#[test]
fn exact_values_do_not_depend_on_the_log_level_and_a_plain_run_names_it() {
    let folder = project(&steady("gate = [{ metric = 'ask.allocations_per_message', exact = true }]"));
    ends(&folder, "gate --accept", 0, &["accepted in"]);

    let with_logs = |verb| {
        let output = folder.command().arg(verb).env("RUST_LOG", "debug").output().expect("it starts");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    with_logs("gate");
    let text = with_logs("run");
    assert!(text.contains("`RUST_LOG` is set, so the figures include"), "{text}");
}

#[test]
fn a_gate_on_lost_requests_that_is_removed_is_noticed() {
    let requests = "{ metric = 'ask.requests', exact = true }";
    let folder = project(&steady(&format!("gate = [{requests}, {{ metric = 'ask.errors', exact = true }}]")));
    ends(&folder, "gate --accept", 0, &[]);

    folder.write(FILE, steady(&format!("gate = [{requests}]")));
    ends(&folder, "gate", 3, &["ask.errors: 0 -> no longer measured"]);
}

#[test]
fn a_snapshot_that_no_scenario_takes_gets_a_warning() {
    let snapshot = "snapshot = [{ id = 'all', after = 'up', view = 'members' }]";
    let folder = project(&steady(snapshot));
    let gone = folder.write("scenarios/gone/a.toml", steady(snapshot));
    folder.write("scenarios/load/snapshots/of_a_test.snap", "---\nsource: tests/a.rs\n---\n");
    ends(&folder, "run --accept", 0, &[]);
    assert!(!ends(&folder, "check", 0, &[]).contains("warning"));

    fs::remove_file(gone).expect("removed");
    folder.write(FILE, steady(""));
    let orphans = ["`scenarios/gone/snapshots/a@all.snap`", "`scenarios/load/snapshots/it@all.snap`"];
    assert!(ends(&folder, "check", 0, &orphans).contains("2 warnings"));
    ends(&folder, "run", 0, &orphans);
}

const IDLE: &str = "about = 'x'\nworlds = ['sim']\nnode = [{ name = 'n', count = 2 }]\n";

#[test]
fn a_checker_is_invalid_if_it_had_nothing_to_judge_or_could_not_judge() {
    for checker in ["order", "delivery", "names", "finished", "answers-again"] {
        let scenario = format!("{IDLE}{}", expect(&format!("history = '{checker}'")));
        let why = format!("`{checker}` had nothing to judge");
        runs(&scenario, 2, &[&why]);
        runs(&format!("tolerate = ['missing-evidence']\n{scenario}"), 0, &["0 of 1 expectation held", &why]);
    }
    let unmonitored = format!("{IDLE}step = [{{ sleep = '1s' }}]\n{}", expect("history = 'down-once'"));
    runs(&unmonitored, 0, &["note  `down-once` had nothing to judge"]);
    let judged = runs(&steady(&expect("history = 'names'")), 0, &[]);
    assert!(!judged.contains("nothing to judge"), "{judged}");

    runs(&steady(&expect("history = 'delivery'")), 2, &["a run with a load records no messages"]);
}

#[test]
fn a_share_of_answers_is_not_ignored_by_a_checker_without_clients() {
    for checker in ["order", "no-panic", "answers-again"] {
        let scenario = format!("{IDLE}{}", expect(&format!("history = '{checker}', answered = 0.9")));
        runs(&scenario, 2, &[&format!("`{checker}` has no clients")]);
    }
}

#[test]
fn a_run_names_the_act_that_did_nothing_and_the_expectation_that_it_skipped() {
    let scenario = format!(
        "{IDLE}tolerate = ['failed-steps']
         process = [{{ on = 'n1', behaviour = 'echo' }}]
         step = [{{ kill = {{ node = 'n1' }} }}, {{ act = 'echo', tolerate = ['missing-evidence'] }}, {{ await = 'nodes.all(n, n.running)', within = '1s' }}]
         {}",
        expect("sometimes = 'nodes.size() == 3'")
    );
    let notes = ["an `act` step did nothing", "expectation `it` was not judged"];
    runs(&scenario.replace(", tolerate = ['missing-evidence']", ""), 2, &notes);
    let folder = project(&scenario);
    ends(&folder, "run", 0, &notes);
    ends(&folder, "run --repeat 2", 0, &notes);
}

#[test]
fn an_exploration_is_inconclusive_if_no_run_of_one_source_was_judged() {
    let folder = project(&steady(&expect("history = 'order'")));
    folder.write("scenarios/idle.toml", format!("{IDLE}step = [{{ sleep = '1s' }}]"));
    ends(
        &folder,
        "explore scenarios --seeds 0..1",
        2,
        &["every run of load/it", "not every source was judged"],
    );
}
