//! Programs that are started again when they end.

use crate::folder::Folder;
use crate::namespaces::{one_program, shell};

/// The worlds that run programs on this system.
pub(crate) const WORLDS: &[&str] = if cfg!(all(target_arch = "x86_64", target_env = "gnu")) {
    &["namespace", "sim"]
} else {
    &["namespace"]
};

/// Runs a file in each of those worlds, and expects an exit code and some parts of the report.
#[track_caller]
pub(crate) fn ends_with(text: &str, code: i32, parts: &[&str]) {
    for world in WORLDS {
        let folder = Folder::new();
        folder.write("it.toml", format!("worlds = ['{world}']\n{text}"));
        let ended = folder.regatta(["run", "it.toml", "--time-factor", "3", "--report", "runs"]);
        let is_right = ended.code == Some(code) && parts.iter().all(|part| ended.text.contains(part));
        assert!(is_right, "in {world}:\n{}", ended.text);
    }
}

fn restarted(policy: &str, script: &str) -> String {
    one_program(&format!("restart = '{policy}'\nrestart_after = '20ms'\ncommand = ['sh', '-c', '{script}']"))
}

fn awaits(condition: &str) -> String {
    format!("[[step]]\nawait = '{condition}'\n")
}

#[test]
fn a_program_is_restarted_without_its_set_up_and_without_what_it_has_left() {
    let script =
        "echo >> starts; test $(wc -l < starts) = 4 && exec sleep 600; sleep 600 & echo $! > left; exit 3";
    let file = restarted("on-failure", script)
        + "setup = ['sh', '-c', 'echo > starts']\n"
        + &awaits("nodes[0].restarts == 2 && nodes[0].ready")
        + &shell("n", "! kill -0 $(cat left)");
    ends_with(
        &format!("tolerate = ['missing-evidence']\n{file}"),
        0,
        &["needed 2 restarts", "exit status: 3"],
    );
}

#[test]
fn a_server_that_aborts_during_its_shutdown_fails_also_below_a_shell() {
    let file = |handler: &str| {
        let server = format!(
            r#"sh -c 'trap "sleep 0.2; {handler}" TERM; touch up; while sleep 0.05; do :; done; sleep 9'; true"#
        );
        one_program(&format!("command = ['sh', '-c', '''{server}''']\nready = {{ command = ['ls', 'up'] }}"))
            + "[[step]]\nstop = { node = 'n' }\n"
    };
    ends_with(&file(r"kill -ABRT \$\$"), 1, &["has crashed in its shutdown", "SIGABRT"]);
    ends_with(&file("exit 0"), 0, &[]);
}

#[test]
fn only_always_restarts_a_program_that_has_succeeded() {
    let script = "test -e ran && exec sleep 600; touch ran";
    ends_with(&(restarted("always", script) + &awaits("nodes[0].restarts == 1")), 0, &["needed 1 restart"]);
    ends_with(&(restarted("on-failure", script) + &awaits("!nodes[0].ready")), 1, &["has ended by itself"]);
}

#[test]
fn a_loop_of_crashes_is_a_finding_with_the_last_output() {
    let file = restarted("always", "echo bad journal; exit 1") + &awaits("nodes[0].restarts > 5");
    ends_with(&file, 1, &["crashes in a loop", "bad journal", "6 times in a row"]);
}

#[test]
fn crashes_during_a_fault_are_no_loop() {
    let file = restarted("always", "until test -e broken; do sleep 0.05; done; exit 1")
        + "[command_faults.break]\non = 'n'\ncommand = ['touch', 'broken']\nundo = ['rm', 'broken']\n"
        + "[[step]]\nfault = { command = 'break' }\n"
        + &awaits("nodes[0].restarts > 7")
        + "[[step]]\nheal = 'break'\n";
    ends_with(&file, 0, &["restarts"]);
}

#[test]
fn a_program_that_awaits_its_restart_is_not_ready_and_can_be_stopped() {
    let file = one_program("restart = 'always'\nrestart_after = '1h'\ncommand = ['false']")
        + &awaits("nodes[0].restarts == 1 && !nodes[0].ready")
        + "[[step]]\nstop = { node = 'n' }\n";
    ends_with(&file, 0, &[]);
}

#[test]
#[cfg_attr(not(all(target_arch = "x86_64", target_env = "gnu")), ignore = "it needs programs in `sim`")]
fn the_calm_phase_waits_until_a_restarted_program_stays_up_or_loops() {
    let folder = Folder::new();
    let slow_loop = "sleep 3; exit 1";
    for (calm, script, code, part) in [
        ("60s", slow_loop, 1, "crashes in a loop"),
        ("1s", slow_loop, 1, "crashes in a loop"),
        ("60s", "echo >> n; test $(wc -l < n) = 4 && exec sleep 600; sleep 3", 0, "needed 3 restarts"),
    ] {
        let file = restarted("always", script) + &awaits("nodes[0].restarts == 1");
        folder.write("it.toml", format!("worlds = ['sim']\ncalm = '{calm}'\nsettled_for = '1s'\n{file}"));
        let ended = folder.regatta(["run", "it.toml"]);
        assert!(ended.code == Some(code) && ended.text.contains(part), "{}", ended.text);
        assert!(!ended.text.contains("may crash"), "{}", ended.text);
    }

    // Without a calm phase, nothing waits.
    let file = restarted("always", slow_loop) + &awaits("nodes[0].restarts == 2");
    folder.write("it.toml", format!("worlds = ['sim']\n{file}"));
    let ended = folder.regatta(["run", "it.toml"]);
    assert!(ended.code == Some(2) && ended.text.contains("too early to tell"), "{}", ended.text);
}

#[test]
#[cfg_attr(not(all(target_arch = "x86_64", target_env = "gnu")), ignore = "it needs programs in `sim`")]
fn a_search_names_a_slow_loop_that_only_some_runs_have() {
    // After a crash, the lock ends each start. The pauses are too long for the calm phase to see the whole loop.
    let program = one_program(
        "restart = 'on-failure'
        restart_after = '50s'
        command = ['sh', '-c', 'test -e lock && exit 1; touch lock; exec sleep 999']",
    );
    let folder = Folder::new();
    folder.write("it.toml", format!("worlds = ['sim']\ncalm = '5s'\n{program}[[step]]\nsleep = '5s'\n"));

    let text = folder.regatta(["explore", "it.toml", "--seeds", "1..13", "--no-shrink"]).text;
    let note = text.lines().find(|line| line.contains("may crash in a loop")).expect(&text);
    assert!(note.contains("of 12 passing runs") && !note.contains("in 12 of"), "{note}");
}
