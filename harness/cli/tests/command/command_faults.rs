//! Faults that are commands, on nodes that run and on nodes that are down.

use std::fs;

use crate::folder::Folder;
use crate::namespaces::{once, shell};
use crate::restarts::ends_with;

/// Two programs that note their starts in `log`, and refuse a damaged journal. The keys define the fault `it`.
fn with_fault(keys: &str) -> String {
    format!(
        "about = 'x'\nnode = [{{ name = 'n', count = 2 }}]
         [[process]]\non = 'n'\nfiles.journal = 'whole'\nready = {{ command = ['test', '-e', '/run/up'] }}
         command = ['sh', '-c', 'echo start >> log; grep -q whole journal || exit 7; touch /run/up; exec sleep 600']
         [command_faults.it]\n{keys}\n"
    )
}

fn step(keys: &str) -> String {
    format!("[[step]]\n{keys}\n")
}

fn has_logged(node: &str, words: &str) -> String {
    shell(node, &format!("test \"$(echo $(cat log))\" = '{words}'"))
}

const STRIKE: &str = "[[step]]\nfault = { command = 'it' }\n";
const HEAL: &str = "[[step]]\nheal = 'it'\n";
const LOGS: &str =
    "command = ['sh', '-c', 'echo do {{seed}} >> log']\nundo = ['sh', '-c', 'echo undo {{seed}} >> log']";

#[test]
fn a_command_runs_on_its_node_and_is_undone_with_the_same_seed() {
    let file = with_fault(&format!("on = 'n1'\n{LOGS}"))
        + &step("fault = { command = 'it', on = 'n2', seed = 7, hold = '10ms' }")
        + &step("await = 'faults.it.hits == 1 && !faults.it.active'")
        + &has_logged("n2", "start do 7 undo 7")
        + &has_logged("n1", "start");
    ends_with(&file, 0, &[]);
}

#[test]
fn with_down_the_commands_run_between_two_starts_and_a_stopped_node_stays_down() {
    let file = with_fault(&format!("on = 'n'\ndown = true\n{LOGS}"))
        + &step("stop = { node = 'n2' }")
        + &step("fault = { command = 'it', seed = 1 }")
        + &step("await = 'nodes.all(n, !n.running)'")
        + HEAL
        + &step("await = 'nodes[0].running && !nodes[1].running'")
        + &step("start = { node = 'n2' }")
        + &has_logged("n", "start do 1 undo 1 start");
    ends_with(&file, 0, &[]);
}

#[test]
fn a_node_starts_only_after_the_undo_whatever_else_would_start_it() {
    let strike = step("fault = { command = 'it', seed = 1 }");
    let outlasts = |other: &str| {
        step(&format!("fault = {{ id = 'other', {other} }}"))
            + &strike
            + &step("heal = 'other'")
            + &step("await = '!nodes[0].running'")
            + HEAL
    };
    let file = with_fault(&format!("on = 'n1'\ndown = true\n{LOGS}"))
        + "[command_faults.second]\non = 'n1'\ndown = true\ncommand = ['true']\n";
    for steps in [
        outlasts("crash = 'n1'"),
        outlasts("command = 'second'"),
        strike.clone() + &step("restart = { node = 'n1' }"),
        step("kill = { node = 'n1' }") + &strike + &step("start = { node = 'n1' }"),
    ] {
        ends_with(&(file.clone() + &steps + &has_logged("n1", "start do 1 undo 1 start")), 0, &[]);
    }
}

#[test]
fn each_strike_has_another_seed() {
    let file = with_fault("on = 'n1'\ncommand = ['mkdir', '{{seed}}']") + STRIKE + STRIKE;
    ends_with(&(file + &once("n1", "test $(ls -d [0-9]* | wc -l) = 2")), 0, &[]);
}

#[test]
fn an_undo_waits_for_a_node_that_another_fault_has_ended() {
    let file = with_fault("on = 'n1'\ncommand = ['touch', 'mark']\nundo = ['rm', 'mark']")
        + STRIKE
        + &step("fault = { crash = 'n1' }")
        + &step("heal = 'all'")
        + &once("n1", "! test -e mark");
    ends_with(&file, 0, &[]);
}

#[test]
fn another_fault_of_the_nemesis_does_not_make_up_for_a_command_that_never_succeeds() {
    let rest = step("await = 'faults.other.hits == 1 && !faults.it.active'")
        + "[command_faults.other]\non = 'n2'\ncommand = ['true']
           [[nemesis]]\nstrikes = [{ at = '0s', command = 'it' }, { at = '1ms', command = 'other' }]";
    let file = with_fault("on = 'n1'\ncommand = ['false']") + &rest;
    ends_with(&file, 2, &["succeeded in no strike", "`false` has ended with"]);
    ends_with(&format!("tolerate = ['idle-faults']\n{file}"), 0, &["succeeded in no strike"]);
}

#[test]
fn a_fault_that_cannot_begin_or_end_never_passes() {
    let nemesis = step("sleep = '500ms'") + "[[nemesis]]\nstrikes = [{ at = '0s', command = 'it' }]";
    let is_down = step("kill = { node = 'n1' }") + STRIKE;
    for (keys, steps, code, part) in [
        ("command = ['false']", STRIKE, 1, "`false` has ended with"),
        ("command = ['false']", &nemesis, 2, "did nothing"),
        ("command = ['no-such-tool']", &nemesis, 2, "is not found"),
        ("command = ['true']", &is_down, 1, "`down = true`"),
        (LOGS, &STRIKE.repeat(2), 1, "only once at a time"),
        (
            "command = ['true']\nundo = ['no-such-tool']",
            &[STRIKE, HEAL].concat(),
            2,
            "`undo` has not succeeded",
        ),
    ] {
        ends_with(&(with_fault(&format!("on = 'n1'\n{keys}")) + steps), code, &[part]);
    }
}

#[test]
#[cfg_attr(not(all(target_arch = "x86_64", target_env = "gnu")), ignore = "it needs programs in `sim`")]
fn an_undo_that_the_service_keeps_refusing_is_a_finding() {
    let folder = Folder::new();
    let file = with_fault("on = 'n1'\ncommand = ['true']\nundo = ['false']\nwithin = '1s'") + STRIKE + HEAL;
    folder.write("it.toml", format!("worlds = ['sim']\n{file}"));
    let ended = folder.regatta(["run", "it.toml"]);
    assert!(ended.code == Some(1) && ended.text.contains("`undo` has not succeeded"), "{}", ended.text);
}

#[test]
#[cfg_attr(not(all(target_arch = "x86_64", target_env = "gnu")), ignore = "it needs programs in `sim`")]
fn explore_schedules_a_command_and_the_shrunk_file_replays_it() {
    let folder = Folder::new();
    let file = with_fault("on = 'one'\ndown = true\ncommand = ['sh', '-c', 'echo {{seed}} > journal']");
    folder
        .write("scenarios/it.toml", format!("worlds = ['sim']\ncalm = '1s'\n{file}{}", step("sleep = '1s'")));
    let found = folder.regatta(["explore", "--seeds", "1..20", "--jobs", "1", "--fail-fast", "--no-shrink"]);
    assert!(found.code == Some(1) && found.text.contains("exit status: 7"), "{}", found.text);

    let shrunk = folder.regatta(["shrink", "--runs", "12", "--out", "shrunk.toml"]);
    let text = fs::read_to_string(folder.path().join("shrunk.toml")).expect(&shrunk.text);
    let strikes = Vec::from_iter(text.lines().filter(|line| line.contains("command = \"it\"")));
    assert!(matches!(strikes[..], [one] if one.contains("on = \"n") && one.contains("seed = ")), "{text}");

    assert_eq!(folder.regatta(["run", "shrunk.toml"]).code, Some(1));
    let again = folder.regatta(["replay"]);
    assert!(again.code == Some(1) && again.text.contains("as recorded: the same run"), "{}", again.text);
}

#[test]
#[cfg_attr(not(all(target_arch = "x86_64", target_env = "gnu")), ignore = "it needs programs in `sim`")]
fn a_search_is_invalid_if_a_command_never_succeeds() {
    let folder = Folder::new();
    for (command, tolerate, code) in
        [("false", "", 2), ("no-such-tool", "", 2), ("false", "'idle-faults'", 0), ("true", "", 0)]
    {
        let file = with_fault(&format!("on = 'n1'\ncommand = ['{command}']")) + &step("sleep = '1s'");
        folder.write("it.toml", format!("worlds = ['sim']\ncalm = '1s'\ntolerate = [{tolerate}]\n{file}"));
        let ended = folder.regatta(["explore", "it.toml", "--seeds=1..3", "--faults=command", "--jobs=1"]);
        assert_eq!(ended.text.contains("`it` has never succeeded"), command != "true", "{}", ended.text);
        assert_eq!(ended.code, Some(code), "{}", ended.text);
    }
}
