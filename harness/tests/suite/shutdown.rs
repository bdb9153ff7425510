//! The steps `stop` and `upgrade` let a service shut down, or the report says that they could not.

use std::time::Duration;
use std::{fs, future, io};

use regatta::always;
use regatta_harness::behaviour::{Behaviours, Setup};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

use crate::{Project, ended};

const STOP_AND_START: &str = "{ stop = { node = 'n1' }, within = '20s' }, { start = { node = 'n1' } }";
const UPGRADE: &str = "{ upgrade = { node = 'n1' }, within = '20s' }";
/// With this variable, the suite handles SIGTERM before the harness starts.
const HANDLER_IN_MAIN: &str = "REGATTA_TEST_HANDLER_IN_MAIN";
const UNTESTED: &str = "the shutdown of `n1` was not tested";

pub(crate) fn add(behaviours: &mut Behaviours) {
    if std::env::var_os(HANDLER_IN_MAIN).is_some() {
        // SAFETY: the handler does nothing.
        unsafe { signal_hook_registry::register(libc::SIGTERM, || ()) }.expect("the signal can be caught");
    }
    behaviours.add_service("saver", saver);
    behaviours.add("worker", async |_, setup| saver(setup).await.expect("it saves"));
}

/// Waits for what `on` names, takes half a second to save, and then does what `then` says.
async fn saver(setup: Setup) -> io::Result<()> {
    let saved = setup.data_path().join("saved");
    setup.report_state("restored", saved.exists());
    setup.report_state("up", true);

    match setup.text("on") {
        Some("stopping") => setup.stopping().await,
        Some("sigterm") => _ = signal(SignalKind::terminate())?.recv().await,
        Some("ctrl-c") => tokio::signal::ctrl_c().await?,
        _ => future::pending().await,
    }
    // The end of a run sends SIGTERM to every OS process.
    always!(setup.node == "n1" || setup.text("on") == Some("sigterm"), "only the stopped node is told");

    sleep(Duration::from_millis(500)).await;
    fs::write(saved, "all")?;
    match setup.text("then") {
        Some("hang") => future::pending().await,
        Some("fail") => Err(io::Error::other("the last save has failed")),
        Some("exit") => std::process::exit(0),
        _ => Ok(()),
    }
}

/// Two nodes with these processes. After the steps, `n1` has saved or not.
fn project(processes: &str, steps: &str, has_saved: bool) -> Project {
    let up = "{ await = \"nodes.all(n, 'up' in n.states)\", for = '100ms', within = '20s' }";
    Project::with_text(&format!(
        "worlds = ['sim', 'inproc', 'process']
         timeout = '2min'
         node = [{{ name = 'n', count = 2, cluster = false, build = 'previous' }}]
         process = [{processes}]
         step = [{up}, {steps}, {up}]
         expect = [{{ id = 'saved', finally = \"('restored' in nodes[0].states) == {has_saved}\" }}]"
    ))
}

fn savers(args: &str) -> String {
    format!("{{ on = 'n', behaviour = 'saver', args = {{ {args} }} }}")
}

pub(crate) fn stop_and_upgrade_wait_for_a_service_that_has_asked_in_every_world() {
    let ways = [("sim", "stopping"), ("inproc", "stopping"), ("process", "stopping"), ("process", "sigterm")];
    for (world, on) in ways {
        for steps in [STOP_AND_START, UPGRADE] {
            let text = project(&savers(&format!("on = '{on}'")), steps, true)
                .suite(&format!("regatta run --world {world}"), 0);
            assert!(!text.contains(UNTESTED), "{text}");
        }
    }

    let exits = project(&savers("on = 'sigterm', then = 'exit'"), UPGRADE, true);
    let text = exits.suite("regatta run --world process", 0);
    assert!(text.contains("`n1` has ended its shutdown with `exit`"), "{text}");
}

pub(crate) fn a_service_in_a_container_gets_sigterm_and_is_waited_for() {
    project(&savers("on = 'sigterm'"), STOP_AND_START, true)
        .suite("regatta run --world docker --time-factor 4", 0);
}

pub(crate) fn a_shutdown_that_hangs_or_fails_is_a_finding() {
    for (world, on, steps) in [
        ("sim", "stopping", STOP_AND_START),
        ("sim", "stopping", UPGRADE),
        ("inproc", "stopping", STOP_AND_START),
        ("process", "sigterm", STOP_AND_START),
    ] {
        let project =
            project(&savers(&format!("on = '{on}', then = 'hang'")), &steps.replace("20s", "3s"), true);
        let text = project.suite(&format!("regatta run --world {world}"), 1);
        assert!(text.contains("the shutdown hangs: on `n1`, `saver@n1` still ran 3 s after"), "{text}");
    }

    let text =
        project(&savers("on = 'stopping', then = 'fail'"), STOP_AND_START, true).suite("regatta run", 1);
    assert!(text.contains("the last save has failed"), "{text}");
}

pub(crate) fn within_limits_the_shutdown_of_each_node_also_after_a_pause() {
    for (within, code) in [("495ms", 1), ("510ms", 0)] {
        let steps = format!("{{ pause = {{ node = 'n1' }} }}, {}", STOP_AND_START.replace("20s", within));
        project(&savers("on = 'stopping'"), &steps, true).suite("regatta run --twice", code);
    }
}

pub(crate) fn a_service_that_cannot_be_told_is_named_and_one_that_never_asks_is_ended() {
    for (world, on, why) in [
        ("sim", "sigterm", "which `sim` cannot send to one node"),
        ("sim", "ctrl-c", "which `sim` cannot send to one node"),
        ("inproc", "sigterm", "which `inproc` cannot send to one node"),
        ("process", "ctrl-c", "it handles only Ctrl-C"),
    ] {
        let project = project(&savers(&format!("on = '{on}'")), STOP_AND_START, false);
        let text = project.suite(&format!("regatta run --world {world}"), 0);
        assert!(text.contains(UNTESTED) && text.contains(why), "{text}");
    }

    for world in ["sim", "inproc", "process"] {
        let text =
            project(&savers(""), STOP_AND_START, false).suite(&format!("regatta run --world {world}"), 0);
        assert!(!text.contains(UNTESTED), "{text}");
    }

    let workers = project(&savers("on = 'sigterm'").replace("saver", "worker"), STOP_AND_START, false);
    assert!(workers.suite("regatta run", 0).contains(UNTESTED), "it is no service, and has no port");

    // The harness sees that the program handles SIGTERM, but not which of its services does.
    let two = format!("{}, {{ on = 'n1', behaviour = 'saver', label = 'deaf' }}", savers("on = 'sigterm'"));
    let text =
        project(&two, &STOP_AND_START.replace("20s", "5s"), true).suite("regatta run --world process", 0);
    assert!(text.contains("`deaf` still ran 5 s after SIGTERM, but may not handle that signal"), "{text}");
}

pub(crate) fn a_handler_in_main_neither_hides_sigterm_from_a_service_nor_fails_one_that_never_asks() {
    for (args, has_saved) in [("on = 'sigterm'", true), ("", false)] {
        let project = project(&savers(args), &STOP_AND_START.replace("20s", "5s"), has_saved);
        let text = ended(project.command("regatta run --world process").env(HANDLER_IN_MAIN, "1"), 0);
        assert_eq!(text.contains("may not handle that signal"), !has_saved, "{text}");
    }
}
