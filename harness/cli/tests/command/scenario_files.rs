//! The limits of a scenario file.

use std::path::Path;
use std::process::Command;

use crate::folder::{Ended, Folder};

/// Two nodes that know each other and the echo `e` after the step `up`.
const PAIR: &str = r#"about = "x"
worlds = ["sim", "inproc"]
[[node]]
name = "n"
count = 2
[[process]]
on = "n2"
behaviour = "echo"
global = "e"
[[step]]
id = "up"
await = "nodes.all(n, !n.name.startsWith('n') || 'e' in n.names)"
"#;

fn regatta(verb: &[&str], more: &str) -> Ended {
    let folder = Folder::new();
    folder.write("f.toml", format!("{PAIR}{more}"));
    folder.regatta(verb.iter().chain(&["f.toml"]))
}

fn assert_passes(more: &str) {
    let ended = regatta(&["run"], more);
    assert_eq!(ended.code, Some(0), "{}", ended.text);
}

#[test]
fn editors_accept_ordinary_units() {
    let units = "[[step]]\nfault = { loss = '5%', hold = '1h30m' }\n\
                 [[step]]\nfault = { clock = 'n1', offset = '-2min', drift = '-1%' }\n\
                 [[step]]\nsend = { from = 'n1', to = 'e', payload = '64KB' }\n\
                 [[step]]\nfault = { bandwidth = '10 Mbps' }\n";
    let schema = jsonschema::validator_for(&regatta_scenario::schema()).expect("the schema is one");

    let ended = regatta(&["check"], units);
    assert_eq!(ended.code, Some(0), "{}", ended.text);

    let file: toml::Table = toml::from_str(&format!("format = 1\n{PAIR}{units}")).expect("valid TOML");
    schema.validate(&serde_json::to_value(file).expect("JSON can hold it")).expect("the schema accepts it");
}

#[test]
fn a_warning_is_shown_and_counted_but_the_file_is_right() {
    let ended = regatta(&["check"], "[[step]]\nsleep = \"1s\"\nwithin = \"2s\"\n");
    assert_eq!(ended.code, Some(0));
    insta::assert_snapshot!(ended.text, @r#"
    ok   f.toml  (1 cell)
    1 file with 1 cell: no mistake, 1 warning
    warning: `within` has no effect: this step cannot be late
      --> f.toml:15:10
       |
    15 | within = "2s"
       |          ^^^^
       |
       = help: remove it
    "#);
}

#[test]
fn no_shipped_scenario_has_a_warning() {
    let ended = Folder::new()
        .regatta([Path::new("check"), &Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios")]);
    assert!(ended.text.ends_with(": no mistake\n"), "{}", ended.text);
}

#[test]
fn the_summary_says_when_there_are_more_mistakes_than_are_shown() {
    let ended = regatta(&["check"], &"[[step]]\nsleep = 1\n".repeat(5_000));
    assert_eq!(ended.code, Some(65));
    assert!(ended.text.contains("more than 100 mistakes in 1 of 1 file\n"), "{}", ended.text);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "it needs Linux")]
fn billions_of_processes_are_refused_in_300_megabytes() {
    let folder = Folder::new();
    let sinks =
        "[[node]]\nname = 'm'\ncount = 1000\n[[process]]\non = 'm'\nbehaviour = 'sink'\ncount = 4000000000\n";
    let file = folder.write("f.toml", format!("{PAIR}{sinks}"));

    let mut limited = Command::new("sh");
    limited.args(["-c", "ulimit -v 300000 && exec \"$0\" check \"$1\"", env!("CARGO_BIN_EXE_regatta")]);
    let output = limited.arg(file).current_dir(folder.path()).output().expect("the shell starts");
    assert_eq!(output.status.code(), Some(65), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn a_supervisor_takes_one_node_or_a_group_for_its_child() {
    // The child runs on another node than its supervisor.
    for on in ["'n2'", "['n']"] {
        assert_passes(&format!(
            "[[step]]\nspawn = {{ from = 'n1', on = 'n1', factory = 'supervisor', args = {{ on = {on} }} }}\n\
             [[step]]\nawait = \"nodes[1].processes.exists(p, p.label == 'supervisor/child')\"\n"
        ));
    }
}

#[test]
fn a_behaviour_finds_the_label_of_a_process_on_a_group_of_nodes() {
    assert_passes(
        "[[process]]\non = 'n'\nbehaviour = 'sink'\n[[process]]\non = 'n'\nbehaviour = 'server'\n\
         [[process]]\non = 'n1'\nbehaviour = 'ticker'\nargs = { to = 'sink@n2' }\n\
         [[process]]\non = 'n1'\nbehaviour = 'asker'\nargs = { to = 'server@n2' }\n\
         [[step]]\nawait = \"received['sink@n2'].messages > 2 && received.asker.calls > received.asker.calls_failed\"\n",
    );
}

#[test]
fn a_flood_has_the_sizes_of_its_mix() {
    assert_passes(
        "[[load]]\nid = 'l'\nafter = 'up'\nfrom = 'n1'\nto = 'e'\nmodel = 'flood'\nmessages = 200\n\
         mix = [{ payload = '64B' }, { payload = '4kB' }]\n\
         [[expect]]\nid = 'mixed'\nfinally = 'loads.l.bytes_per_message > 1500 && loads.l.bytes_per_message < 3000'\n",
    );
}

#[test]
fn a_search_over_rates_and_a_curve_need_real_time() {
    for model in ["search", "curve"] {
        let load = format!("[[load]]\nid = 'l'\nafter = 'up'\nfrom = 'n1'\nto = 'e'\nmodel = '{model}'\n");
        let ended = regatta(&["run", "--world", "sim"], &load);
        assert_eq!(ended.code, Some(69), "{}", ended.text);
    }
}

#[test]
fn a_ramp_keeps_its_times_in_a_simulation() {
    assert_passes(
        "[[load]]\nid = 'l'\nafter = 'up'\nfrom = 'n1'\nto = 'e'\nmodel = 'ramp'\nrate = 10\nrate_end = 90\n\
         arrivals = 'constant'\nduration = '2s'\n\
         [[expect]]\nid = 'all'\nfinally = 'loads.l.replies == 100 && loads.l.max_us < 500'\n",
    );
}

/// A load of 2 s over round trips of 2 ms, followed by the steps that `during` has.
fn load_with(model: &str, during: &str) -> String {
    format!(
        "[network]\ndefault = {{ latency = '1ms' }}
         [[load]]\nid = 'l'\nafter = 'up'\nfrom = 'n1'\nto = 'e'\nduration = '2s'\n{model}\n{during}"
    )
}

const PAUSE: &str = "[[step]]\nsleep = '1s'\n[[step]]\npause = { node = 'n2' }
                     [[step]]\nsleep = '300ms'\n[[step]]\nresume = { node = 'n2' }\n";

#[test]
fn a_pause_shows_in_the_p99_of_an_open_load_in_a_simulation() {
    let open = load_with("model = 'open'\nrate = 500", PAUSE);
    let expect = "[[expect]]\nid = 'seen'
                  finally = 'loads.l.errors == 0 && loads.l.p50_us < 2500 && loads.l.p99_us > 250000'";
    let ended = regatta(&["run", "--twice"], &(open + expect));

    assert_eq!(ended.code, Some(0), "{}", ended.text);
    assert!(ended.text.contains("in virtual time") && !ended.text.contains("stall"), "{}", ended.text);
}

#[test]
fn reports_point_out_the_pause_that_the_p99_of_a_closed_load_hides() {
    let hidden = "[[expect]]\nid = 'hidden'\nfinally = 'loads.l.p99_us < 4000'";
    let stalled = load_with("model = 'closed'", PAUSE) + hidden;
    let steady = load_with("model = 'closed'", "") + hidden;

    for verb in [&["run"][..], &["run", "--seeds", "0..2"], &["bench", "--rounds", "1"]] {
        let ended = regatta(verb, &stalled);
        assert_eq!(ended.code, Some(0), "{}", ended.text);
        assert!(ended.text.contains("took 15 % of the time"), "{}", ended.text);
        assert!(ended.text.contains("model = \"open\""), "{}", ended.text);

        let ended = regatta(verb, &steady);
        assert!(ended.code == Some(0) && !ended.text.contains("stall"), "{}", ended.text);
    }
}
