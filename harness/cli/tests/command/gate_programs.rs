//! `regatta gate --base` in a repository without Rust, whose service is a Python program.

use std::fs;
use std::process::Command;

use crate::folder::{Ended, Folder};

/// Answers after `MS` milliseconds, and keeps `MIB` of memory. `build` fills both in from the file `settings`. Its argument
/// multiplies the time. In its fifth start in the base, it takes five times as long.
const SERVER: &str = r#"
import os, socket, sys, time
held = b"x" * (MIB << 20)
seconds = MS * int(sys.argv[1]) / 1000
if "/tree/" in __file__ and "STARTS" in os.environ:
    with open(os.environ["STARTS"], "a") as starts:
        starts.write("x")
        if starts.tell() == 5:
            seconds *= 5
listener = socket.create_server(("", 8080))
while True:
    connection, _ = listener.accept()
    while request := connection.recv(4096):
        time.sleep(seconds)
        status = b"403 No" if b"{{" in request or b"/new" in request else b"200 OK"
        connection.sendall(b"HTTP/1.1 " + status + b"\r\nContent-Length: 0\r\n\r\n")
"#;

const BUILD: &str = ". ./settings && mkdir -p bin && sed \"s/MS/$ms/; s/MIB/$mib/\" server.py >bin/server.py";

const SCENARIO: &str = r#"
about = "What a request to the server takes."
node = [{ name = "web", cluster = false }, { name = "user", cluster = false }]
step = [{ load = "ask" }]

[[process]]
on = "web"
build = ["sh", "build"]
command = ["python3", "-S", "{{project}}/bin/server.py", "1"]
ready = { port = 8080 }

[[load]]
id = "ask"
from = "user"
model = "closed"
messages = 3
http = { to = "web", port = 8080, path = "/" }
"#;

const FILE: &str = "scenarios/load/gate.toml";
/// So wide that other tests beside these cannot move a time across it.
const TIME: &str = "metric = 'ask.p50_us'\npaired = { max_increase = '50%' }";
const MEMORY: &str = "metric = 'ask.web.memory_mib'\npaired = { max_increase = '100%' }";

/// A repository whose one commit has a server that takes 20 ms, and this scenario with these gates.
fn repository(scenario: &str, gates: &[&str]) -> Folder {
    let folder = Folder::new();
    folder.write("server.py", SERVER);
    folder.write("build", BUILD);
    folder.write("settings", "ms=20 mib=1");
    folder.write(".gitignore", "bin\nresults\n");
    folder.write(
        FILE,
        gates.iter().fold(scenario.to_owned(), |text, gate| format!("{text}[[gate]]\n{gate}\n")),
    );
    // With this folder, a run in the base could take the working tree for its project.
    folder.write("results/.keep", "");

    for arguments in [&["init", "--quiet"][..], &["add", "."], &["commit", "--quiet", "--message", "x"]] {
        let mut git = Command::new("git");
        git.args(["-c", "user.name=a", "-c", "user.email=a@b"]).args(arguments).current_dir(folder.path());
        assert!(git.status().expect("git starts").success());
    }
    folder
}

fn edit(folder: &Folder, file: &str, from: &str, to: &str) {
    folder.write(file, fs::read_to_string(folder.path().join(file)).expect("it exists").replace(from, to));
}

fn gate(folder: &Folder) -> Ended {
    folder.regatta(["gate", "--base", "HEAD"])
}

#[track_caller]
fn assert_ends(ended: &Ended, code: i32, parts: &[&str]) {
    // Columns are as wide as their figures.
    let text = ended.text.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    assert!(
        ended.code == Some(code) && parts.iter().all(|part| text.contains(part)),
        "{:?}: {}",
        ended.code,
        ended.text
    );
}

#[test]
fn a_harmless_change_passes() {
    let folder = repository(SCENARIO, &[TIME, MEMORY]);
    assert_ends(&gate(&folder), 2, &["the base is this very commit"]);
    edit(&folder, "server.py", "import os", "# A comment.\nimport os");

    let ended = gate(&folder);
    assert_ends(&ended, 0, &["building in the base: sh build", "pass ask.p50_us", "pass ask.web.memory_mib"]);
    assert!(!ended.text.contains("same program"), "{}", ended.text);
    assert!(!folder.path().join(".git/worktrees").exists(), "the base's working tree is gone");
}

#[test]
fn a_gate_in_a_file_that_no_tier_reads_is_refused() {
    let folder = repository(SCENARIO, &[TIME]);
    folder.write("scenarios/load/memory.toml", format!("{SCENARIO}[[gate]]\n{MEMORY}"));
    assert_ends(&gate(&folder), 64, &["compare it with --paired scenarios/load/memory.toml"]);
}

#[test]
fn a_program_that_takes_more_memory_is_a_regression() {
    let folder = repository(SCENARIO, &[MEMORY]);
    folder.write("settings", "ms=20 mib=60");
    assert_ends(&gate(&folder), 3, &["regression ask.web.memory_mib"]);
}

#[test]
fn a_slower_program_is_a_regression_although_the_base_is_disturbed_in_one_block() {
    let scenario = SCENARIO.replace("ready =", "env.STARTS = '{{env.STARTS}}'\nready =");
    let folder = repository(&format!("shared_paths = ['{{{{env.STARTS}}}}']{scenario}"), &[TIME]);
    folder.write("settings", "ms=50 mib=1");
    let starts = tempfile::NamedTempFile::new().expect("a file");

    let mut command = folder.command();
    let output = command
        .args(["gate", "--base", "HEAD", "--json", "-"])
        .env("STARTS", starts.path())
        .output()
        .expect("it runs");
    let text = String::from_utf8_lossy(&output.stderr);
    let document: serde_json::Value = serde_json::from_slice(&output.stdout).expect(&text);
    let metric = &document["paired"]["metrics"][0];

    assert!(output.status.code() == Some(3) && metric["verdict"] == "regression", "{text}");
    assert!(
        metric["series"]["base"][4].as_f64() > Some(100_000.0),
        "the disturbance is among the blocks: {metric}"
    );
}

#[test]
fn the_base_runs_its_own_command() {
    let folder = repository(SCENARIO, &[TIME]);
    edit(&folder, FILE, r#"server.py", "1""#, r#"server.py", "3""#);
    // This one has no counterpart in the base.
    edit(&folder, FILE, "[[process]]", "[[process]]\non = 'web'\ncommand = ['sleep', '999']\n[[process]]");
    assert_ends(
        &gate(&folder),
        3,
        &["regression ask.p50_us", "on `web` has changed, and the base has run its own"],
    );
}

#[test]
fn a_program_from_outside_of_the_project_is_the_same_on_both_sides() {
    let outside = Folder::new();
    let server = outside.write("server.py", SERVER.replace("MS", "20").replace("MIB", "1"));
    let scenario = SCENARIO.replace("{{project}}/bin/server.py", &server.to_string_lossy());
    let folder = repository(&format!("shared_paths = [{server:?}]{scenario}"), &[MEMORY]);
    assert_ends(&gate(&folder), 2, &["both sides run the same program on `web`", "no change of it can show"]);
}

#[test]
fn a_request_that_the_base_cannot_serve_is_left_out_and_hides_no_regression() {
    let gate_with = |paths: &[&str]| {
        let folder = repository(SCENARIO, &[TIME]);
        folder.write("settings", "ms=60 mib=1");
        edit(&folder, "server.py", r#" or b"/new" in request"#, "");
        let requests = paths.iter().map(|path| format!("{{ name = 'get', path = '{path}' }}"));
        let sequence = format!("sequence = [{{ request = [{}] }}]", Vec::from_iter(requests).join(", "));
        edit(&folder, FILE, r#"path = "/""#, &sequence);
        gate(&folder)
    };

    let left_out = "both sides ran without `GET /new`, which the base cannot serve";
    assert_ends(&gate_with(&["/new", "/"]), 3, &["regression ask.p50_us", left_out]);
    assert_ends(&gate_with(&["/new"]), 2, &["every request has failed", "in the base"]);
}

#[test]
fn the_base_runs_its_own_code_although_a_link_leads_into_the_working_tree() {
    let folder = repository(
        &SCENARIO.replace("{{project}}/bin/", "{{env.INSTALLED}}/").replace("\"1\"]", "'1', '{{project}}']"),
        &[MEMORY],
    );
    folder.write("settings", "ms=20 mib=60");
    // An editable install leaves such a path in an environment that Git does not track.
    folder.write("venv/.keep", "");
    let installed = folder.path().join("venv/bin");
    std::os::unix::fs::symlink(folder.path().join("bin"), &installed).expect("a link");

    let output = folder
        .command()
        .args(["gate", "--base", "HEAD"])
        .env("INSTALLED", installed)
        .output()
        .expect("it runs");
    assert_ends(&Ended::from(output), 3, &["regression ask.web.memory_mib"]);
}

#[test]
fn a_build_of_the_base_cannot_replace_what_the_head_has_installed() {
    let home = Folder::new();
    let install = format!("build = ['sh', '-c', 'sh build && cp bin/server.py {}']", home.path().display());
    let scenario = SCENARIO.replace(r#"build = ["sh", "build"]"#, &install);
    let folder = repository(&format!("shared_paths = ['{}']{scenario}", home.path().display()), &[MEMORY]);
    folder.write("settings", "ms=20 mib=60");

    assert_ends(&gate(&folder), 64, &["in the base", "let it install into the project"]);
    assert!(fs::read_to_string(home.path().join("server.py")).expect("it is installed").contains("60 << 20"));
}

#[test]
fn build_may_write_to_the_project_and_a_program_that_does_is_told_the_key() {
    let folder = repository(SCENARIO, &[TIME]);
    folder.write("server.py", format!("open(__file__ + '.log', 'w')\n{SERVER}"));

    let ended = folder.regatta(["bench", "--rounds=1"]);
    assert!(
        ended.text.contains("bin/server.py.log") && ended.text.contains("`shared_paths`"),
        "{}",
        ended.text
    );
    assert!(
        folder.path().join("bin/server.py").exists() && !folder.path().join("bin/server.py.log").exists()
    );
}

#[test]
fn a_base_that_lacks_its_program_or_does_not_build_is_named() {
    let folder = repository(&SCENARIO.replace("build = [\"sh\", \"build\"]", ""), &[TIME]);
    folder.write("bin/server.py", SERVER.replace("MS", "20").replace("MIB", "1"));
    assert_ends(&gate(&folder), 1, &["in the base, which has only the files of its commit"]);

    edit(&folder, FILE, "ready =", "build = ['test', '-e', 'bin']\nready =");
    assert_ends(&gate(&folder), 64, &["`test -e bin` has ended with exit status: 1 in the base"]);
}

#[test]
fn a_gate_on_a_figure_that_is_not_the_services_is_refused() {
    for (figure, why) in [
        ("rss_peak_mib", "only the load generator; for the service, gate `ask.web.cpu_us_per_request`"),
        ("cpu_us_per_message", "only the load generator"),
        ("user.memory_mib", "that node runs only the load generator"),
        ("bytes_per_message", "HTTP uses TCP"),
    ] {
        let folder = repository(SCENARIO, &[&TIME.replace("p50_us", figure)]);
        assert_ends(&gate(&folder), 64, &[&format!("`ask.{figure}` cannot be gated in `namespace`"), why]);
        assert_ends(&folder.regatta(["check", FILE]), 0, &["`regatta gate` refuses this gate", why]);
    }
}

#[test]
fn a_limit_on_a_change_for_the_better_is_refused() {
    let folder = repository(SCENARIO, &[&TIME.replace("p50_us", "rate")]);
    assert_ends(&gate(&folder), 64, &["would pass any change for the worse; use `max_decrease`"]);
    assert_ends(&folder.regatta(["check", FILE]), 0, &["it would pass any worse `rate`"]);
}

#[test]
fn a_run_builds_fills_in_variables_and_has_the_figures_of_the_node_that_serves() {
    let folder =
        repository(&SCENARIO.replace("path = \"/\"", "path = '/', headers.Token = '{{env.TOKEN}}'"), &[]);
    assert_ends(&folder.regatta(["run", FILE]), 2, &["need the environment variable `TOKEN`"]);

    let refused = folder.command().args(["run", FILE]).env("TOKEN", "secret\n").output().expect("it runs");
    let text = String::from_utf8_lossy(&refused.stdout);
    assert!(text.contains("`TOKEN` has a line break") && !text.contains("secret"), "{text}");

    let output =
        folder.command().args(["run", FILE, "--json", "-"]).env("TOKEN", "abc").output().expect("it runs");
    let document: serde_json::Value = serde_json::from_slice(&output.stdout).expect("a document");
    let figures = &document["scenarios"][0]["figures"]["ask"];
    assert_eq!(figures["replies"], 3, "the server refuses a placeholder: {document}");
    assert!(
        figures["web.cpu_us_per_request"].as_f64() > Some(0.0)
            && figures["web.memory_mib"].as_f64() > Some(1.0),
        "{figures}"
    );
    assert!(figures["rss_peak_mib"].is_null() && figures["datagrams_per_message"].is_null(), "{figures}");
}
