//! What a run prints, and what a failure costs.

use std::process::Command;

use crate::folder::Folder;

const TWO: &str = "about = 'x'\nnode = [{ name = 'n', count = 2 }]\n\
                   process = [{ on = 'n2', behaviour = 'echo', label = 'e' }]\n";
const UP: &str = "{ id = 'up', await = 'nodes.all(n, n.members.size() == 2)' }";

/// A load in real time, a crash in virtual time, and two long scenarios.
fn project() -> Folder {
    let folder = Folder::new();
    let load = "load = [{ id = 'ping', after = 'up', from = 'n1', to = 'e', model = 'closed', in_flight = 1, messages = 50 }]";
    folder.write("scenarios/a/load.toml", format!("{TWO}step = [{UP}]\n{load}"));
    let crash = "{ kill = { process = 'e' } }, { kill = { node = 'n2' } }, { await = 'nodes[0].members.size() == 1' }";
    folder.write("scenarios/a/crash.toml", format!("{TWO}worlds = ['sim']\nstep = [{UP}, {crash}]"));
    for name in ["one", "two"] {
        folder.write(format!("scenarios/long/{name}.toml"), format!("{TWO}tags = ['long']\nstep = [{UP}]"));
    }
    folder
}

/// The lines of a report with single spaces, and with `#` for each measured number.
fn outline(text: &str) -> Vec<String> {
    let line = |line: &str| {
        let mut words: Vec<&str> = line
            .split_whitespace()
            .map(|word| if word.parse::<f64>().is_ok() { "#" } else { word })
            .collect();
        words.dedup();
        words.join(" ")
    };
    let without_machine = |line| if str::starts_with(line, "measured on ") { "measured on" } else { line };
    text.lines().map(without_machine).map(line).collect()
}

#[test]
fn a_report_has_a_line_for_each_run_and_each_load() {
    let ended = project().regatta(["run", "--jobs", "1", "--time-factor", "4"]);
    let expected = [
        "pass a/crash # s",
        "evidence # fault hit # node; # steps",
        "pass a/load # s",
        "ping median # µs, p99 # µs at # replies/s",
        "evidence # responses to loads; # step",
        "deselected # scenarios tagged `long`; run it with --long",
        "",
        "# passed, # deselected in # s",
        "measured on",
        "processes ended abnormally in # run that passed; see --verbose",
    ];
    // On a busy machine, a response takes milliseconds.
    assert_eq!(outline(&ended.text.replace(" ms", " µs")), expected, "{}", ended.text);
    assert_eq!(ended.code, Some(0));
}

#[test]
fn a_verbose_report_has_tables_whose_headings_say_what_they_show() {
    let ended = project().regatta(["run", "--verbose", "--time-factor", "4"]);
    let lines = outline(&ended.text);
    for wanted in [
        "ended abnormally `e` on n2 at # s: killed",
        "deselected long/two tagged `long`; run it with --long",
        "offered per second p50 p90 p95 p99 p99.9 max samples",
        "crashes median p99 longest hours false alarms mean",
        "a/crash@sim # s # s # s # -",
    ] {
        assert!(lines.iter().any(|line| line == wanted), "no {wanted:?} in\n{}", ended.text);
    }
}

#[test]
fn many_runs_write_no_progress_into_a_pipe_and_files_with_one_title_are_counted_apart() {
    let folder = Folder::new();
    for service in ["bank", "shop"] {
        folder
            .write(format!("scenarios/{service}/a/b.toml"), format!("{TWO}worlds = ['sim']\nstep = [{UP}]"));
    }
    let ended = folder.regatta(["run", "--seeds", "0..3"]);
    assert_eq!(
        outline(&ended.text),
        [
            "pass a/b@sim # of #",
            "evidence # steps",
            "pass a/b@sim # of #",
            "evidence # steps",
            "",
            "# passed in # s"
        ]
    );
}

#[test]
fn the_commands_of_a_report_run_whatever_the_file_is_called_and_no_label_forges_a_line() {
    let folder = Folder::new();
    let text = "about = 'x'\nworlds = ['sim']\nmatrix = { k = ['$(a) b', 'c'] }\nnode = [{ name = 'n' }]\n\
                process = [{ on = 'n', behaviour = 'echo', label = \"e\\npass\" }]\n\
                step = [{ kill = { process = \"e\\npass\" } }]\n\
                expect = [{ id = \"f\\npass\", finally = 'nodes.size() == 2' }]";
    folder.write("-it's.toml", text);
    let ended = folder.regatta(["run", "--", "-it's.toml"]);
    assert_eq!(ended.code, Some(1), "{}", ended.text);
    assert!(
        !ended.text.lines().any(|line| line.trim_start_matches([' ', '|']).starts_with("pass")),
        "{}",
        ended.text
    );

    for (label, code, wanted) in [("again with", 1, "0 passed, 1 failed"), ("smaller with", 0, "fails by")] {
        let command = ended.text.lines().find_map(|line| line.trim().strip_prefix(label)).expect("a command");
        let (code_now, text) = shell(&folder, command);
        assert!(code_now == Some(code) && text.contains(wanted), "{command}\n{text}");
    }
}

#[test]
fn a_run_that_passes_within_a_limit_on_memory_fails_within_it() {
    let folder = Folder::new();
    let traffic =
        "{ send = { from = 'n1', to = 'e', count = 30000 } }, { await = 'received.e.messages == 30000' }";
    for (nodes, code) in [(2, 0), (3, 1)] {
        let expect = format!("expect = [{{ id = 'e', finally = 'nodes.size() == {nodes}' }}]");
        folder.write("s.toml", format!("{TWO}worlds = ['sim']\nstep = [{UP}, {traffic}]\n{expect}"));
        // Each further arena of the allocator would reserve 64 MiB of addresses.
        let (code_now, text) = shell(&folder, "ulimit -v 300000; MALLOC_ARENA_MAX=1 regatta run s.toml");
        assert_eq!(code_now, Some(code), "{text}");
    }
    assert!(folder.path().join("target/regatta/s@sim-1/trace.json").is_file());
}

/// Runs a line of a shell in which `regatta` is the command. Returns the exit code and all output.
fn shell(folder: &Folder, line: &str) -> (Option<i32>, String) {
    let mut bash = Command::new("bash");
    bash.args(["-c", &format!("regatta() {{ \"$0\" \"$@\"; }}; {line}"), env!("CARGO_BIN_EXE_regatta")]);
    let output = bash.current_dir(folder.path()).env_remove("REGATTA_RESULTS").output().expect("a shell");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
fn a_time_factor_gives_a_node_that_leaves_more_time_for_its_last_messages() {
    let folder = Folder::new();
    folder.write("leave.toml", LEAVES_SLOWLY);

    let ended = folder.regatta(["run", "leave.toml", "--time-factor", "100"]);
    assert_eq!(ended.code, Some(0), "{}", ended.text);
}

#[test]
fn the_command_that_repeats_a_simulation_has_its_time_factor() {
    let folder = Folder::new();
    let fails = "expect = [{ id = 'e', finally = 'nodes.size() == 3' }]";
    folder.write("s.toml", format!("{TWO}worlds = ['sim']\nstep = [{UP}]\n{fails}"));

    for (factor, wanted) in [("3", "--world sim --time-factor 3 --seed"), ("1", "--world sim --seed")] {
        let ended = folder.regatta(["run", "s.toml", "--time-factor", factor]);
        assert!(ended.code == Some(1) && ended.text.contains(wanted), "{}", ended.text);
    }
}

const LEAVES_SLOWLY: &str = r#"
about   = "A node that leaves needs several round trips to deliver its last messages."
worlds  = ["inproc"]
network = { default = { latency = "100ms" } }
node    = [{ name = "n", count = 2 }]
process = [{ on = "n2", behaviour = "sink", global = "sink" }]
step    = [
    { await = "'sink' in nodes[0].names" },
    { send = { from = "n1", to = "sink", count = 20, payload = "2kB" } },
    { stop = { node = "n1" } },
    { await = "received.sink.messages == 20", within = "100ms" },
]
"#;
