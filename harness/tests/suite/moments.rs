//! `--break-at` with a time, a strike or a condition.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Duration;

use regatta_harness::behaviour::{Behaviours, Setup};
use serde_json::Value;

use crate::{Project, ended};

/// `n2` is down from 200 ms to 300 ms.
const STRUCK: &str = "worlds = ['sim', 'inproc']\nnode = [{ name = 'n', count = 2 }]\nstep = [{ sleep = '400ms' }]\n\
    nemesis = [{ strikes = [{ at = '100ms', pause = 'n1', hold = '1ms' }, { at = '200ms', crash = 'n2', hold = '100ms' }] }]";
const IS_DOWN: &str = "nodes.exists(n, n.name == 'n2' && !n.running)";

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add("sensitive", async |_, setup| {
        // A process and a task draw from different generators for `select!`.
        tokio::spawn(sensitive(setup.clone()));
        sensitive(setup).await;
    });
}

/// Records what a further task, hash map or random number of the harness would change.
async fn sensitive(setup: Setup) {
    loop {
        let order: HashSet<u8> = (0..20).collect();
        let branch = tokio::select! { () = async {} => 'a', () = async {} => 'b' };
        let pause_ms = 1 + rand::random::<u64>() % 20;
        setup.record("seen", &format!("{order:?} {branch}"));
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
    }
}

/// Runs the suite with a breakpoint and these lines as its input. It must end with this code.
#[track_caller]
fn held(project: &Project, arguments: &str, moment: &str, input: &str, code: i32) -> String {
    let path = project.0.path().join("input");
    fs::write(&path, input).expect("it is written");
    let mut command = project.command(&format!("regatta {arguments}"));
    ended(command.arg(format!("--break-at={moment}")).stdin(File::open(path).expect("it opens")), code)
}

#[track_caller]
fn has(text: &str, wanted: &[&str]) {
    for wanted in wanted {
        assert!(text.contains(wanted), "no {wanted:?} in\n{text}");
    }
}

/// Checks that each moment has this output, and the digest of a run without a breakpoint.
fn keeps_its_digest(behaviour: &str, moments: &[(&str, &str)]) {
    let project = Project::with_text(&format!(
        "{STRUCK}\ncalm = '1s'\nprocess_order = 'seeded'\ntask_order = 'seeded'\n\
         process = [{{ on = 'n', behaviour = '{behaviour}' }}]"
    ));
    let digest = || {
        let document = fs::read(project.0.path().join("runs.json")).expect("it is written");
        let document: Value = serde_json::from_slice(&document).expect("it is JSON");
        document["scenarios"][0]["digest"].as_str().expect("a digest").to_owned()
    };
    project.suite("regatta run --json runs.json", 0);
    let plain = digest();

    for (moment, said) in moments {
        has(&held(&project, "run --json runs.json", moment, "help\npid\ngo\n", 0), &[said]);
        assert_eq!(digest(), plain, "{moment}");
    }
}

/// The service `ordinary` records everything that a simulation has to repeat.
pub(crate) fn waiting_for_a_moment_leaves_the_digest_as_it_is() {
    keeps_its_digest("ordinary", &[("1h", "without a stop"), ("nodes.size() > 2", "without a stop")]);
}

pub(crate) fn a_stop_at_a_moment_leaves_the_digest_as_it_is() {
    keeps_its_digest(
        "sensitive",
        &[
            ("0s", "held 0.000 s into the run"),
            ("137ms", "held 0.137 s into the run, in step 1 of 1, `sleep`"),
            ("0.9s", "held 0.900 s into the run;"),
            ("strike:2", "held before strike 2, `crash`, 0.200 s into the run"),
            (IS_DOWN, "held where the condition holds, 0.20"),
            ("!nodes.all(n, n.running)", "held where the condition holds, 0.20"),
        ],
    );
}

pub(crate) fn the_prompt_sees_the_cluster_as_it_is_at_its_moment() {
    let project = Project::with_text(STRUCK);
    for (moment, is_down) in
        [("199ms", false), ("strike:2", false), ("200ms", true), (IS_DOWN, true), ("350ms", false)]
    {
        // `ps` has to wait for its node. The strike must wait too.
        let text = held(&project, "run", moment, &format!("ps n1\nps n2\neval {IS_DOWN}\n"), 0);
        has(&text, &[&format!("!n.running) is {is_down}")]);
        assert_eq!(text.contains("error:"), is_down, "{moment}: {text}");
    }
}

pub(crate) fn a_run_waits_for_the_prompt_of_a_moment_and_can_be_given_up_there() {
    let project = Project::with_text(&format!("{STRUCK}\ntimeout = '2s'\ncalm = '1s'"));
    let text = held(&project, "run", "50ms", "sleep 3s\nsave x.toml\nstep\ngo\n", 0);
    has(&text, &["needs --break-at with a step", "held after the last step, 3.05"]);

    for (moment, input) in [("50ms", "quit"), ("strike:1", "nodes\nquit"), ("900ms", "quit")] {
        has(&held(&project, "run", moment, input, 130), &["given up", " s into the run"]);
    }
    has(&held(&project, "run --world inproc", "50ms", "sleep 500ms\nquit", 130), &["given up"]);
}

pub(crate) fn a_moment_that_is_wrong_or_never_comes_is_explained() {
    let project = Project::with_text(STRUCK);
    for (moment, said) in [
        ("3.5", "`3.5` is not a time"),
        ("-1s", "`-1s` is not a time"),
        ("7", "also takes a time such as `1.5s`"),
        ("", "there is no step"),
        ("strike:0", "needs a number from 1"),
        ("strike:3", "there is no strike 3: the scenario has 2 strikes"),
        ("nodse.size() > 1", "did you mean `nodes`?"),
        ("nodes.size()", "not a valid condition"),
    ] {
        has(&held(&project, "run", moment, "", 64), &[said]);
    }
    has(&held(&Project::with(&[("a/it", "")]), "run", "strike:1", "", 64), &["has no [[nemesis]]"]);

    let short =
        Project::with_text(&format!("tolerate = ['idle-faults']\n{}", STRUCK.replace("400ms", "150ms")));
    for (moment, said) in [
        ("2s", "it did not last 2 s"),
        ("strike:2", "it had 1 strike, and so no strike 2"),
        (IS_DOWN, "!n.running) is false"),
    ] {
        has(&held(&short, "run", moment, "quit", 0), &["note: the run has ended after 0.15", said]);
    }
}

pub(crate) fn a_standstill_ends_a_run_before_its_moment_but_not_at_the_prompt() {
    let with = |behaviour: &str| {
        let keys = format!(
            "worlds = ['sim']\ntimeout = '2s'\nprocess = [{{ on = 'n', behaviour = '{behaviour}' }}]"
        );
        Project::with(&[("a/it", &keys)])
    };
    let waiting = with("sensitive");
    let mut command = waiting.command("regatta run --break-at 0.5s");
    let mut at_prompt = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
    let mut output = BufReader::new(at_prompt.stdout.take().expect("it is piped")).lines();
    assert!(output.any(|line| line.expect("it is text").starts_with("held")));

    // The first run waits at its prompt for as long as this one takes to be given up.
    has(&held(&with("spinner"), "run", "0.5s", "", 1), &["the busiest process is `spinner` on n"]);
    drop(at_prompt.stdin.take());
    assert!(at_prompt.wait().expect("it ends").success());
}

pub(crate) fn a_replay_stops_at_a_moment_behind_its_timeout_and_is_the_same_run() {
    let project = Project::with_text(&format!(
        "{STRUCK}\ntimeout = '350ms'\ncalm = '1s'\ntolerate = ['failed-steps']\n\
         expect = [{{ id = 'all-run', always = 'nodes.all(n, n.running)' }}]"
    ));
    project.suite("regatta run", 1);
    has(&held(&project, "replay", "375ms", "go", 1), &["held 0.375 s", "as recorded: the same run"]);
    has(
        &held(&project, "replay", "50ms", "fault { crash = 'n1' }", 1),
        &["a command at the prompt can change"],
    );
}
