//! The evidence of clients that are programs, in the report and in the JSON.

use std::fs;

use serde_json::{Value, json};

use crate::folder::Folder;

const JUDGED: &str = "expect = [{ id = 'it', history = 'jepsen' }]";
const STALE_GET: &str = "say invoke get; echo '{:process 0, :type :ok, :f :get, :key 1, :value 6}'";

/// A client that puts a value, and then ends a `:get` as `end`.
fn scenario(end: &str, keys: &str) -> String {
    format!(
        r#"about = "x"
node = [{{ name = "n" }}]
step = [{{ run = {{ on = "n", command = ["test", "-e", "over"], retry = true }} }}]
{keys}
[[process]]
on = "n"
label = "ann"
history = "jepsen"
command = ["sh", "-c", '''
say() {{ echo "{{:process 0, :type :$1, :f :$2, :key 1, :value 7}}"; }}
say invoke put; say ok put; say invoke get; say {end} get; touch over''']
"#
    )
}

/// Returns the run as the JSON has it.
#[track_caller]
fn runs(text: &str, code: i32, parts: &[&str]) -> Value {
    let folder = Folder::new();
    folder.write("it.toml", text);
    let ended = folder.regatta(["run", "it.toml", "--time-factor", "5", "--json", "it.json"]);
    assert!(ended.code == Some(code) && parts.iter().all(|part| ended.text.contains(part)), "{}", ended.text);

    let json = fs::read_to_string(folder.path().join("it.json")).expect("it is written");
    serde_json::from_str::<Value>(&json).expect("it is JSON")["scenarios"][0].take()
}

#[test]
fn a_pass_shows_its_operations_by_kind_and_by_client() {
    let run = runs(&scenario("ok", JUDGED), 0, &["evidence  2 of 2 operations answered (1 get, 1 put)"]);
    assert_eq!(run["evidence"]["checks"], json!([{ "id": "it", "result": { "held": { "answers": 2 } } }]));
    assert_eq!(run["evidence"]["clients"][0]["label"], "ann");
    assert_eq!(run["evidence"]["clients"][0]["operations"]["get"]["answered"], 1);
    assert_eq!(run["evidence"]["notes"], Value::Null);
}

#[test]
fn a_history_without_an_answered_read_passes_only_on_purpose() {
    runs(&scenario("info", JUDGED), 2, &["no `get` was answered", "missing-evidence"]);

    let run = runs(
        &scenario("info", &format!("tolerate = ['missing-evidence']\n{JUDGED}")),
        0,
        &["0 of 1 expectation held"],
    );
    assert!(
        run["evidence"]["notes"][0].as_str().is_some_and(|it| it.contains("no `get` was answered")),
        "{run}"
    );
}

#[test]
fn a_client_that_prints_nothing_makes_the_run_invalid() {
    let silent = "[[process]]\non = 'n'\nlabel = 'bob'\nhistory = 'jepsen'\ncommand = ['sleep', '999']";
    runs(&(scenario("ok", JUDGED) + silent), 2, &["`bob` printed no operation"]);
}

#[test]
fn a_history_is_judged_although_no_expectation_names_it() {
    let run = runs(&scenario("ok", ""), 0, &["2 of 2 operations answered"]);
    assert_eq!(run["evidence"]["checks"][0]["id"], "model of jepsen");

    let stale = |keys: &str| scenario("ok", keys).replace("say invoke get; say ok get", STALE_GET);
    runs(&stale(""), 1, &["the history violates `jepsen`", "`tolerate = [\"wrong-answers\"]`"]);
    runs(&stale("tolerate = ['wrong-answers']"), 0, &[]);
}

#[test]
fn an_empty_history_is_invalid_for_a_checker_and_for_a_command() {
    let audit = "expect = [{ id = 'it', run = { on = 'n', command = ['cat', '{{history}}'] } }]";
    for keys in [JUDGED, audit] {
        runs(&scenario("ok", keys).replace("echo", ":"), 2, &["`ann` printed no operation; flush"]);
    }
    assert_eq!(runs(&scenario("ok", audit), 0, &[])["evidence"]["notes"], Value::Null);
}

#[test]
fn checks_that_cannot_show_what_programs_do_make_the_run_invalid() {
    let keys = "fault_points = 0.5
        expect = [
            { id = 'it', history = 'jepsen' },
            { id = 'calm', history = 'no-panic' },
            { id = 'audit', run = { on = 'n', command = ['sh', '-c', 'echo no such table >&2'] } },
        ]";
    let put = "say invoke put; say ok put; ";
    let parts = [
        "cannot see into programs",
        "ends with: no such table",
        "have the same value",
        "does not count fault points",
    ];
    runs(&scenario("ok", keys).replace(put, &put.repeat(5)), 2, &parts);
}

#[test]
fn probes_and_audits_that_could_not_have_objected_make_the_run_invalid() {
    let file = r#"about = "x"
        node = [{ name = "n" }, { name = "gone" }]
        step = [{ kill = { node = "gone" } }, { await = "'up' in nodes[0].states" }]
        expect = [
            { id = "typo", never = "'typo' in nodes[0].states" },
            { id = "port", never = "'port' in nodes[0].states" },
            { id = "sound", never = "'status' in nodes[0].states || 'text' in nodes[0].states" },
            { id = "audit", run = { on = "all", command = ["true"] } },
        ]
        [[process]]
        on = "n"
        command = ["sleep", "999"]
        states.typo = { command = ["sh", "-c", "no-such-program"] }
        states.port = { http = { port = 81, path = "/" } }
        states.status = { command = ["sh", "-c", "echo x >>status; false"] }
        states.text = { command = ["sh", "-c", "echo x >>text"], contains = "broken" }
        # A probe that runs for the second time has answered once.
        states.up = { command = ["sh", "-c", "test $(wc -l <status) -gt 1 -a $(wc -l <text) -gt 1"] }"#;
    let parts = [
        "the probe of `typo`",
        "the probe of `port`",
        "no process or load runs on `gone`",
        "did not run on `gone`",
    ];
    assert_eq!(runs(file, 2, &parts)["findings"].as_array().map(Vec::len), Some(parts.len()));
}

/// An idle server, a spare node, and a client whose key for round `$i` is `key`. It reads each write back at once.
fn struck(key: &str, strike: &str) -> String {
    format!(
        r#"about = "x"
worlds = ["sim"]
node = [{{ name = "db" }}, {{ name = "user" }}, {{ name = "spare" }}]
step = [{{ sleep = "1s" }}, {strike}, {{ sleep = "1s" }}]
{JUDGED}
[[process]]
on = "db"
label = "server"
command = ["sleep", "999"]
[[process]]
on = "user"
history = "jepsen"
command = ["sh", "-c", '''
say() {{ echo "{{:process 0, :type :$1, :f :$2, :key {key}, :value $i}}"; }}
for i in $(seq 99); do say invoke write; say ok write; say invoke read; say ok read; sleep 0.3; done''']
"#
    )
}

#[test]
#[cfg_attr(not(all(target_arch = "x86_64", target_env = "gnu")), ignore = "it needs programs in `sim`")]
fn a_crash_tests_nothing_unless_it_hits_a_program_and_a_key_is_used_on_both_sides() {
    let crash = "{ fault = { crash = 'db', hold = '100ms' } }";
    let reads_again = struck("1", crash).replace("sleep 0.3;", "sleep 0.3; say invoke read; say ok read;");
    assert_eq!(runs(&reads_again, 0, &[])["evidence"]["notes"], Value::Null);
    runs(&struck("1", crash), 2, &["without a new write in between"]);
    runs(&struck("1", &crash.replace("db", "spare")), 2, &["no process or load runs on `spare`"]);

    for strike in [crash, "{ kill = { process = 'server' } }"] {
        runs(&struck("$i", strike), 2, &["no key of `jepsen` was written before a crash"]);
    }
}

/// A file whose only check is this command, which must print the text `contains`.
fn audit(command: &str, contains: &str) -> String {
    format!(
        "about = 'x'
        worlds = ['namespace']
        node = [{{ name = 'n' }}]
        expect = [{{ id = 'it', run = {{ on = 'n', command = [{command}], contains = '{contains}' }} }}]"
    )
}

#[test]
fn an_audit_needs_its_text_as_a_whole_word() {
    runs(&audit("'echo', 'lost: 0'", "0"), 0, &[]);
    runs(&audit("'echo', 'lost: 10'", "0"), 1, &["only inside a longer word or number"]);
}

#[test]
fn only_an_audit_that_says_why_it_fails_can_be_set_aside() {
    for (script, can_be_known) in
        [("echo no receipt; false", true), ("false", false), ("echo 3; false", false)]
    {
        let folder = Folder::new();
        folder.write("it.toml", audit(&format!("'sh', '-c', '{script}'"), "ok").replace("namespace", "sim"));

        let ended = folder.regatta(["explore", "it.toml", "--seeds", "0..1", "--no-shrink"]);
        assert!(
            ended.code == Some(1) && ended.text.contains("known.") == can_be_known,
            "{script}: {ended:?}"
        );
    }
}

#[test]
fn a_failed_audit_does_not_show_a_text_from_the_environment() {
    let run = runs(&audit("'true'", "{{env.PATH}}"), 1, &["a value from the environment"]);
    let findings = run["findings"].to_string();
    assert!(findings.contains("lacks") && !findings.contains("/bin"), "{findings}");
}
