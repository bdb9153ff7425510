//! Whole runs of small scenarios: what must pass passes, and what must not does not.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use regatta::server::ServerOptions;
use regatta::{Context, ExitReason, Next, ReplyTo, Server, ServerRef};
use regatta_node::behaviour::Behaviours;
use regatta_scenario::document::Outcome;
use regatta_scenario::{Vocabulary, World, exit, load_str};
use tokio::sync::watch;

use crate::run::session::RunOptions;
use crate::run::single::run;
use crate::run::verdict::RunReport;

const TWO: &str = "about = \"x\"\n[[node]]\nname = \"n\"\ncount = 2\n";
const COUNTER: &str = "[[process]]\non = \"n2\"\nbehaviour = \"counter\"\nlabel = \"k\"\nname = \"k\"\n";
const UP: &str = "await = \"nodes.all(n, n.members.size() == 2 && n.connections.size() == 1)\"";

/// Runs two nodes with a counter on the second: the steps, one a line, and the rest of the file.
fn run_steps(steps: &[&str], rest: &str) -> RunReport {
    run_with(steps, rest, &RunOptions::default())
}

fn run_with(steps: &[&str], rest: &str, options: &RunOptions) -> RunReport {
    run_in(World::Inproc, steps, rest, options)
}

fn run_in(world: World, steps: &[&str], rest: &str, options: &RunOptions) -> RunReport {
    let steps: String = steps.iter().map(|step| format!("[[step]]\n{step}\n")).collect();
    let text = format!("{TWO}{COUNTER}{steps}{rest}");
    let mut cells =
        load_str("x.toml", &text, &Vocabulary::default()).unwrap_or_else(|problems| panic!("{problems}"));
    run(Arc::new(cells.swap_remove(0)), world, options)
}

#[track_caller]
fn passes(steps: &[&str], rest: &str) {
    let report = run_steps(steps, rest);
    assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);
}

/// Fails, and for this reason.
#[track_caller]
fn fails(steps: &[&str], rest: &str, why: &str) {
    let report = run_steps(steps, rest);
    assert_eq!(report.outcome, Outcome::Fail, "{:#?}", report.findings);
    assert!(report.findings[0].message.contains(why), "{:#?}", report.findings);
}

#[test]
fn a_process_spawned_on_its_askers_node_is_named_linked_and_watched() {
    let told = "await = \"downs.filter(d, d.watcher == 'n1' && d.process == 'c' && d.reason == 'killed').size() == 2\"";
    let spawn = "spawn = { from = \"n1\", on = \"n1\", factory = \"counter\", label = \"c\", name = \"c\", \
                 global = \"g\", link = true, monitor = true }";
    let again = "spawn = { from = \"n1\", on = \"n1\", factory = \"echo\", label = \"d\", global = \"g\", \
                 expect = \"refused\" }";
    let call = "call = { from = \"n1\", to = \"c@n1\" }";
    passes(
        &[UP, spawn, call, "await = \"'g' in nodes[1].names\"", again, "kill = { process = \"c\" }", told],
        "",
    );
}

#[test]
fn an_act_fails_if_the_mailbox_refuses_it_and_is_invalid_if_the_process_has_ended() {
    let small = "[[process]]\non = \"n1\"\nbehaviour = \"sink\"\nlabel = \"s\"\nmailbox = { messages = 1 }\n";
    let act = "act = \"s\"";

    fails(&["pause = { process = \"s\" }", act, act], small, "process `s` did not get the request");
    let late = run_steps(&["kill = { process = \"s\" }", "sleep = \"10ms\"", act], small);
    assert_eq!(late.outcome, Outcome::Invalid, "{:#?}", late.findings);
}

#[test]
fn finally_with_a_point_is_judged_at_that_point() {
    let steps = [UP, "id = \"p\"\nbarrier = true", "kill = { node = \"n2\" }"];
    passes(&steps, "[[expect]]\nid = \"e\"\nfinally = \"nodes[1].running\"\nafter = \"p\"\n");
    fails(
        &steps,
        "[[expect]]\nid = \"e\"\nfinally = \"!nodes[1].running\"\nafter = \"p\"\n",
        "after its point",
    );
}

#[test]
fn a_node_that_does_not_run_refuses_nothing() {
    let kill = "kill = { node = \"n2\" }";
    let dial = "connect = { from = \"n1\", to = \"n2\", expect = \"refused\" }";
    fails(&[UP, kill, dial], "", "does not run");
    let spawn =
        "spawn = { from = \"n1\", on = \"n2\", factory = \"echo\", label = \"c\", expect = \"refused\" }";
    fails(&[UP, kill, spawn], "", "does not run");
}

#[test]
fn a_name_on_a_node_that_does_not_run_is_no_missing_process() {
    let kill = "kill = { node = \"n2\" }";
    passes(&[UP, kill, "call = { from = \"n1\", to = \"k@n2\", expect = \"no-connection\" }"], "");
    fails(&[UP, kill, "call = { from = \"n1\", to = \"k@n2\", expect = \"no-proc\" }"], "", "is nowhere");
}

#[test]
fn a_step_that_means_nobody_fails() {
    fails(&[UP, "kill = { node = \"minority\" }"], "", "no node is meant: 2");
    fails(&[UP, "stop = { node = \"all\" }", "stop = { node = \"all\" }"], "", "no node is meant: 0");
}

#[test]
fn the_seed_chooses_among_the_running_nodes_of_a_group() {
    const SERVERS: &str = "[[node]]\nname = \"s\"\ncount = 3\n";
    let options = |seed| RunOptions { seed, explain: true, ..RunOptions::default() };
    let struck = |seed, steps: &[&str]| {
        let report = run_in(World::Sim, steps, SERVERS, &options(seed));
        let (_, last, _) =
            report.result.artifacts.expect("it was asked for").faults.pop().expect("a fault started");
        last.fault.kind.about()
    };

    let steps = ["kill = { node = \"s1\" }", "fault = { partition = { one_of = \"s\" } }"];
    let chosen: std::collections::BTreeSet<_> = (0..6).flat_map(|seed| struck(seed, &steps)).collect();
    assert_eq!(Vec::from_iter(chosen), ["s2", "s3"]);
    for (choice, count) in [("minority_of", 1), ("majority_of", 2)] {
        let nodes = struck(1, &[&format!("fault = {{ crash = {{ {choice} = \"s\" }} }}")]);
        assert!(nodes.len() == count && nodes.iter().all(|node| node.starts_with('s')), "{nodes:?}");
    }

    let steps = ["kill = { node = \"s\" }", "stop = { node = { one_of = \"s\" } }"];
    let report = run_in(World::Sim, &steps, SERVERS, &options(1));
    assert_eq!(report.findings[0].message, "no node is meant: 0 of s1, s2, s3 run");
}

#[test]
fn a_shrunk_file_names_the_node_that_was_chosen_from_a_group() {
    let rest = "[[nemesis]]\nevery = { mean = \"10ms\" }\nfaults = [{ crash = { one_of = [\"n2\"] } }]\n\
                [[expect]]\nid = \"runs\"\nalways = \"nodes.all(n, n.running)\"\n";
    let options = RunOptions::default();
    let report = run_in(World::Sim, &["sleep = \"100ms\""], rest, &options);

    let text = crate::shrink::shrink(&report.scenario, &options, 2, &mut |_| {}).expect("it fails").text("x");
    assert!(text.contains("crash = \"n2\"") && !text.contains("one_of"), "{text}");
}

#[test]
fn a_row_of_messages_begins_again_with_a_process_that_starts_again() {
    let relay = "[[process]]\non = \"n1\"\nbehaviour = \"relay\"\nlabel = \"r\"\nargs = { to = \"k\" }\n";
    let send = "send = { from = \"r\", to = \"k\", count = 3 }";
    let through = "send = { from = \"n1\", to = \"r\", count = 3 }";
    let restart = "restart = { node = \"n2\" }";
    passes(
        &[
            UP,
            through,
            "await = \"received.k.messages == 3\"",
            restart,
            UP,
            through,
            "await = \"received.k.messages == 6\"",
        ],
        relay,
    );
    let sink = "[[process]]\non = \"n1\"\nbehaviour = \"sink\"\nlabel = \"r\"\n";
    passes(
        &[
            UP,
            send,
            "await = \"received.k.messages == 3\"",
            restart,
            UP,
            send,
            "await = \"received.k.messages == 6\"",
        ],
        sink,
    );
}

#[test]
fn reasons_are_the_words_that_the_reference_gives() {
    let gone = "await = \"nodes[1].processes.size() == 0\"";
    passes(
        &[
            UP,
            "exit = { process = \"k\", from = \"n1\", reason = \"boom\" }",
            gone,
            "monitor = { from = \"n1\", to = \"k\" }",
            "await = \"downs.exists(d, d.process == 'k' && d.reason == 'noproc')\"",
        ],
        "",
    );
    let monitor = "monitor = { from = \"n1\", to = \"k\" }";
    let exit = "exit = { process = \"k\", from = \"n1\", reason = \"boom\" }";
    passes(&[UP, monitor, exit, "await = \"downs.exists(d, d.process == 'k' && d.reason == 'boom')\""], "");
    let own = "exit = { process = \"k\", from = \"n1\", reason = \"Größe\" }";
    passes(&[UP, monitor, own, "await = \"downs.exists(d, d.process == 'k' && d.reason == 'Größe')\""], "");
}

#[test]
fn a_run_that_is_stopped_from_outside_says_so() {
    let (_stop, stopped) = watch::channel(true);
    let options = RunOptions { stop: Some(stopped), ..RunOptions::default() };
    let report = run_with(&["sleep = \"1h\""], "", &options);
    assert_eq!((report.outcome, report.outcome.code()), (Outcome::Interrupted, exit::INTERRUPTED));
}

#[test]
fn what_was_broken_before_a_step_failed_is_told_too() {
    let steps = [UP, "kill = { node = \"n2\" }", "stop = { node = \"n2\" }"];
    let report = run_steps(
        &steps,
        "[[expect]]\nid = \"up\"\nalways = \"nodes[1].running\"\n\
         [[expect]]\nid = \"late\"\nfinally = \"nodes[1].running\"\n",
    );
    let about: Vec<_> = report.findings.iter().map(|finding| finding.what.as_str()).collect();
    assert_eq!(about, ["step `stop`", "expectation `up`"], "{:#?}", report.findings);
}

#[test]
fn a_snapshot_stays_in_its_folder_and_one_that_cannot_be_written_is_the_harnesss_own_trouble() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("x.toml").display().to_string();
    let text = format!("{TWO}[[step]]\nid = \"../../up\"\nsnapshot = \"members\"\n");
    let options = RunOptions { accept: true, ..RunOptions::default() };
    let outcome = || {
        let mut cells = load_str(&file, &text, &Vocabulary::default()).expect("a right file");
        run(Arc::new(cells.swap_remove(0)), World::Inproc, &options).outcome
    };
    assert_eq!(outcome(), Outcome::Pass);
    let snapshots = folder.path().join("snapshots");
    let there: Vec<_> = std::fs::read_dir(&snapshots).expect("it was made").collect();
    assert_eq!(there.len(), 1, "{there:?}");
    std::fs::remove_dir_all(&snapshots).expect("removed");
    std::fs::write(&snapshots, "in the way").expect("written");
    assert_eq!(outcome(), Outcome::Internal);
}

const SEND: &str = "send = { from = \"n1\", to = \"k\", count = 20 }";

#[test]
fn a_partition_drops_until_it_is_healed_and_counts_what_it_dropped() {
    let steps = [
        UP,
        "fault = { id = \"cut\", partition = [[\"n1\"], [\"rest\"]] }",
        SEND,
        "await = \"faults.cut.active && faults.cut.dropped > 0 && faults.cut.hits == faults.cut.dropped\"",
        "await = \"received.k.messages == 0\"",
        "heal = \"cut\"",
        "await = \"!faults.cut.active && received.k.messages == 20\"",
    ];
    passes(&steps, "");
}

#[test]
fn a_one_way_cut_lets_the_other_way_through() {
    let steps = [
        UP,
        "fault = { id = \"cut\", partition = [[\"n2\"], [\"n1\"]], shape = \"one-way\" }",
        SEND,
        "await = \"received.k.messages == 20\"",
        "await = \"faults.cut.dropped > 0\"",
        "heal = \"all\"",
    ];
    passes(&steps, "");
}

#[test]
fn a_bad_network_hurts_no_message() {
    let faults = [
        "loss = 0.1",
        "burst-loss = 0.1",
        "latency = \"3ms\"",
        "jitter = \"4ms\"",
        "reorder = 0.2",
        "duplicate = 0.3",
        "corrupt = 0.1",
        "bandwidth = \"20Mbit\"",
        "drop-nth = 3, packet = \"data\"",
    ];
    for fault in faults {
        let fault = format!("fault = {{ id = \"f\", {fault} }}");
        let steps = [
            UP,
            &fault,
            "send = { from = \"n1\", to = \"k\", count = 300, payload = \"2kB\" }",
            "await = \"received.k.messages == 300 && faults.f.hits > 0\"",
            "heal = \"all\"",
        ];
        passes(&steps, "");
    }
}

#[test]
fn a_shaped_network_holds_from_the_first_packet_on_and_an_mtu_keeps_large_datagrams_out() {
    let network = |shape: &str| format!("[network]\ndefault = {{ {shape} }}\n");
    let echo = "[[process]]\non = \"n1\"\nbehaviour = \"echo\"\nlabel = \"e\"\nglobal = \"e\"\n";
    let call = "call = { from = \"n2\", to = \"e\" }";
    passes(
        &[UP, "await = \"'e' in nodes[1].names\"", call],
        &format!("{}{echo}", network("latency = \"20ms\", loss = 0.05")),
    );
    // QUIC's first datagrams have 1,200 bytes.
    fails(
        &["await = \"nodes.all(n, n.members.size() == 2)\"\nwithin = \"300ms\""],
        &network("mtu = 1199"),
        "still not true",
    );
}

#[test]
fn a_paused_node_does_nothing_and_goes_on_where_it_was() {
    let steps = [
        "id = \"meshed\"\nawait = \"nodes.all(n, n.members.size() == 2)\"",
        "fault = { id = \"p\", pause = \"n2\" }",
        SEND,
        "sleep = \"200ms\"",
        "await = \"received.k.messages == 0\"",
        "heal = \"p\"",
        "await = \"received.k.messages == 20 && faults.p.hits == 1\"",
        "pause = { node = \"n2\" }",
        SEND,
        "resume = { node = \"n2\" }",
        "await = \"received.k.messages == 40\"",
    ];
    let up =
        "[[expect]]\nid = \"up\"\nalways = \"nodes.all(n, n.members.size() == 2)\"\nsince = \"meshed\"\n";
    passes(&steps, up);
}

#[test]
fn in_virtual_time_a_sleep_and_a_hold_last_as_long_as_they_say() {
    let steps = [
        UP,
        "fault = { id = \"f\", pause = \"n2\", hold = \"40ms\" }",
        "await = \"!faults.f.active\"",
        "fault = { id = \"g\", latency = \"1ms\" }",
        SEND,
        "sleep = \"150ms\"",
        "heal = \"g\"",
        // Timers have the resolution of tokio's clock, a millisecond.
        "await = \"faults.f.lasted_ms >= 39 && faults.f.lasted_ms <= 41\"",
        "await = \"faults.g.lasted_ms >= 149 && faults.g.lasted_ms <= 160\"",
    ];
    let report = run_in(World::Sim, &steps, "", &RunOptions::default());
    assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);
}

#[test]
fn a_call_that_is_not_sent_fails_and_says_why() {
    let call = "call = { from = \"n1\", to = \"k@n2\", payload = \"2MiB\", expect = \"no-connection\" }";
    fails(&[UP, call], "", "the request was not sent");
}

#[test]
fn a_nemesis_that_never_strikes_proves_nothing() {
    let late = "[[nemesis]]\nevery = { mean = \"10m\", distribution = \"constant\" }\n\
                faults = [{ pause = \"one\", hold = \"300ms\" }]\n";
    let report = run_steps(&[UP], late);
    assert_eq!(report.outcome, Outcome::Invalid, "{:#?}", report.findings);
}

#[test]
fn who_is_killed_is_told_of_by_how_long_it_took_to_be_seen() {
    let steps =
        [UP, "kill = { node = \"n2\" }", "await = \"nodes[0].members.size() == 1\"\nwithin = \"30s\""];
    let report = run_in(World::Sim, &steps, "", &RunOptions::default());
    assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);
    let detection = report.result.detection;
    assert_eq!((detection.detected_ms.len(), detection.mistakes_ms.len()), (1, 0), "{detection:?}");
    assert!((500.0..10_000.0).contains(&detection.detected_ms[0]), "{detection:?}");
}

#[test]
fn a_crashed_node_is_back_when_the_fault_is_over() {
    let steps = [
        UP,
        "fault = { id = \"c\", crash = \"n2\", hold = \"300ms\" }",
        "await = \"!nodes[1].running && faults.c.active\"",
        "await = \"nodes[1].running && !faults.c.active\"",
        UP,
        SEND,
        "await = \"received.k.messages == 20\"",
    ];
    passes(&steps, "");
}

#[test]
fn a_hogged_or_rebound_node_or_one_with_a_wrong_clock_still_answers() {
    for fault in ["cpu-hog = \"n2\"", "clock = \"n2\", offset = \"-90s\", drift = 0.01"] {
        let fault = format!("fault = {{ id = \"f\", {fault} }}");
        passes(
            &[
                UP,
                &fault,
                SEND,
                "await = \"received.k.messages == 20 && faults.f.hits == 1\"",
                "heal = \"all\"",
            ],
            "",
        );
    }
    passes(
        &[
            UP,
            "fault = { id = \"f\", rebind = \"n2\" }",
            "await = \"faults.f.hits == 1 && !faults.f.active\"",
        ],
        "",
    );
}

#[test]
fn a_fault_that_did_nothing_makes_the_run_invalid() {
    let steps = [UP, "fault = { id = \"cut\", mtu = 9000 }", SEND, "heal = \"all\""];
    let report = run_steps(&steps, "");
    assert_eq!(report.outcome, Outcome::Invalid, "{:#?}", report.findings);
    assert!(report.findings[0].message.contains("`cut` of step 2 did nothing"), "{:#?}", report.findings);
}

#[test]
fn a_nemesis_strikes_between_its_points_and_never_after_a_heal() {
    let nemesis = "[[nemesis]]\nfrom = \"up\"\nuntil = \"healed\"\nevery = { mean = \"20ms\" }\n\
                   faults = [{ id = \"c\", clock = \"one\", offset = \"1s\", hold = \"5ms\" }, { id = \"p\", pause = \"one\", hold = \"5ms\" }]\n";
    let steps = [
        UP,
        "id = \"up\"\nbarrier = true",
        "send = { from = \"n1\", to = \"k\", count = 100 }",
        "await = \"faults.c.hits > 0 && faults.p.hits > 1\"",
        "id = \"healed\"\nheal = \"all\"",
        "await = \"received.k.messages == 100\"",
    ];
    passes(
        &steps,
        &format!(
            "{nemesis}[[expect]]\nid = \"over\"\nnever = \"faults.c.active || faults.p.active\"\nsince = \"healed\"\n"
        ),
    );
}

#[test]
fn listed_strikes_come_at_their_times_and_in_their_order() {
    let nemesis = "[[nemesis]]\nstrikes = [{ at = \"80ms\", id = \"second\", pause = \"n1\", hold = \"5ms\" }, \
                   { at = \"10ms\", id = \"first\", pause = \"n2\", hold = \"5ms\" }]\n";
    let steps = [UP, "await = \"faults.first.hits == 1\"", "await = \"faults.second.hits == 1\""];
    passes(
        &steps,
        &format!(
            "{nemesis}[[expect]]\nid = \"in-order\"\nalways = \"faults.second.hits <= faults.first.hits\"\n"
        ),
    );
}

#[test]
fn a_partition_against_a_target_cuts_off_whom_the_seed_chooses() {
    let cut = "fault = { id = \"cut\", partition = \"one\" }";
    passes(
        &[UP, cut, SEND, "await = \"faults.cut.dropped > 0 && received.k.messages == 0\"", "heal = \"all\""],
        "",
    );
    fails(&[UP, "fault = { partition = \"minority\" }"], "", "no node is meant");
}

/// What a closed load of two at a time measures of a behaviour of one's own, in virtual time.
fn measured<F>(
    messages: u64,
    answers: impl Fn(regatta_node::behaviour::Inbox, regatta_node::behaviour::Setup) -> F + Send + Sync + 'static,
) -> regatta_scenario::document::Figures
where
    F: Future<Output = ()> + Send + 'static,
{
    let mut behaviours = Behaviours::default();
    behaviours.add("own", answers);
    let text = format!(
        "{TWO}[[process]]\non = \"n2\"\nbehaviour = \"own\"\nlabel = \"k\"\n[[step]]\nid = \"up\"\n{UP}\n\
         [[load]]\nid = \"l\"\nafter = \"up\"\nfrom = \"n1\"\nto = \"k\"\nmodel = \"closed\"\nin_flight = [2]\n\
         messages = {messages}\ntolerate = [\"lost-requests\"]\n[[step]]\nawait = \"loads.l.done\"\nwithin = \"60s\"\n"
    );
    let mut cells =
        load_str("x.toml", &text, &behaviours.vocabulary()).unwrap_or_else(|problems| panic!("{problems}"));
    let options = RunOptions { behaviours, ..RunOptions::default() };
    let report = run(Arc::new(cells.swap_remove(0)), World::Sim, &options);
    assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);
    report.result.figures.into_iter().next().expect("the load's").1
}

#[test]
fn replies_that_come_behind_one_to_a_later_request_are_out_of_order() {
    let swaps = |mut inbox: regatta_node::behaviour::Inbox, _| async move {
        while let Some(first) = inbox.next().await {
            let Some(second) = inbox.next().await else { return };
            for asked in [second, first] {
                let reply = asked.reply(inbox.context.pid(), None);
                inbox.send(asked.from, reply).await;
            }
        }
    };
    // The last pair begins while one reply is still wanted.
    let figures = measured(21, swaps);
    assert_eq!((figures.replies, figures.errors, figures.out_of_order), (21, 0, Some(11)));
}

#[test]
fn a_reply_that_never_comes_is_an_error_and_puts_nothing_out_of_order() {
    let forgets = |mut inbox: regatta_node::behaviour::Inbox, _| async move {
        let _ = inbox.next().await;
        while let Some(asked) = inbox.next().await {
            let reply = asked.reply(inbox.context.pid(), None);
            inbox.send(asked.from, reply).await;
        }
    };
    let figures = measured(10, forgets);
    assert_eq!((figures.replies, figures.errors, figures.out_of_order), (10, 1, Some(0)));
}

/// Runs two nodes that these strikes come upon, in virtual time: for a second, and then the step.
fn stricken(strikes: &str, step: &str, rest: &str) {
    let up = "id = \"up\"\nawait = \"nodes.all(n, n.connections.size() == 1)\"";
    let nemesis = format!("[[nemesis]]\nfrom = \"up\"\nstrikes = [{strikes}]\n{rest}");
    let report = run_in(World::Sim, &[up, WAIT, step], &nemesis, &RunOptions::default());
    assert_eq!(report.outcome, Outcome::Pass, "{strikes}: {:#?}", report.findings);
}

const WAIT: &str = "id = \"waited\"\nawait = \"true\"\nfor = \"1s\"";
const HEAL: &str = "heal = \"all\"";
const CLOCK_AND_PAUSE: &str =
    "{ at = \"50ms\", clock = \"n2\", offset = \"1s\" }, { at = \"100ms\", pause = \"n2\" }";

#[test]
fn a_strike_on_a_node_that_is_held_still_misses_and_is_over() {
    for (kind, strike) in [("rebind", "rebind = \"n2\""), ("clock", "clock = \"all\", offset = \"1s\"")] {
        let strikes = format!(
            "{{ at = \"50ms\", pause = \"n2\", hold = \"300ms\" }}, {{ at = \"100ms\", id = \"f\", {strike} }}"
        );
        let over = format!(
            "tolerate = [\"idle-faults\"]\n[[expect]]\nid = \"{kind}\"\nfinally = \"!faults.f.active\"\nafter = \"waited\"\n"
        );
        stricken(&strikes, HEAL, &over);
    }
}

#[test]
fn a_fault_ends_though_its_node_is_held_still() {
    stricken(CLOCK_AND_PAUSE, HEAL, "");
    // At the end of its nemesis, with the node held by that, and by a step.
    stricken(CLOCK_AND_PAUSE, WAIT.trim_start_matches("id = \"waited\"\n"), "until = \"waited\"\n");
    stricken("{ at = \"50ms\", clock = \"n2\", offset = \"1s\" }", "pause = { node = \"n2\" }", "");
}

#[test]
fn a_node_that_is_held_still_can_be_stopped() {
    stricken("{ at = \"50ms\", pause = \"n2\" }", "stop = { node = \"n2\" }", "");
}

#[test]
fn a_register_that_loses_a_write_when_its_primary_is_killed_fails() {
    let kept = include_str!("../../../../scenarios/failover/register.toml");
    // Without replicas, each primary begins with an empty register.
    let lost = kept.replace(", group = \"replicas\", replicas = 5", "");
    assert_ne!(lost, kept);
    let mut cells = load_str("register.toml", &lost, &Vocabulary::default()).expect("a scenario");
    let report = run(Arc::new(cells.swap_remove(0)), World::Sim, &RunOptions::default());
    let found: Vec<_> = report.findings.iter().map(|finding| finding.what.as_str()).collect();
    assert_eq!(found, ["expectation `no-write-is-lost`"], "{:#?}", report.findings);
}

/// Passes every call on to the server with the global name `args.to`.
struct Forward(ServerRef<Self>);

impl Server for Forward {
    type Args = String;
    type Call = ();
    type Reply = ();
    type Cast = ();

    async fn init(to: String, _: &mut Context) -> Result<Self, ExitReason> {
        ServerRef::global(to).map(Self).map_err(|error| ExitReason::custom(error.to_string()))
    }

    async fn call(&mut self, (): (), caller: ReplyTo<Self>, context: &mut Context) -> Next {
        match context.call(&self.0, ()).await {
            Ok(()) => caller.reply(()),
            Err(error) => return Next::Stop(ExitReason::custom(error.to_string())),
        }
        Next::Continue
    }
}

/// Runs two nodes in `sim` with processes of this crate: the processes and steps.
fn run_own(processes: &[&str], steps: &[&str]) -> RunReport {
    let mut behaviours = Behaviours::default();
    behaviours.add_server::<Forward>("forward", |setup| setup.text("to").unwrap_or_default().to_owned());
    behaviours.add("starter", |mut inbox, setup| async move {
        let first = ServerRef::<Forward>::global(setup.text("to").unwrap_or_default()).expect("a valid name");
        while inbox.next().await.is_some() {
            tracing::info!(label = setup.label, "calls the first server");
            let _error = inbox.context.call_timeout(&first, (), Duration::from_secs(60)).await;
        }
    });
    // Its child is no process of the scenario, and never answers.
    behaviours.add("parent", |inbox, setup| async move {
        let runtime = inbox.context.runtime();
        let options = ServerOptions { label: Some("wallet/ann".into()), ..ServerOptions::default() };
        let child = runtime.spawn_server::<Forward>(options, "none".to_owned());
        runtime.suspend(child.pid());
        setup.cluster_node().expect("it runs").register_global("ann", child.pid());
        child.join().await;
    });
    // Its factory is no behaviour, and makes a process that ends with its arguments.
    behaviours.add("teacher", |_, setup| async move {
        setup.cluster_node().expect("it runs").register_spawnable("worker", |runtime, args| {
            runtime.spawn(|_| async { ExitReason::custom(args) }).pid()
        });
    });
    behaviours.add("fragile", |mut inbox, setup| async move {
        let node = setup.cluster_node().expect("it runs");
        let _message = inbox.next().await;
        panic!("no paper on {}", node.name());
    });
    let table =
        |kind: &str, all: &[&str]| all.iter().map(|text| format!("[[{kind}]]\n{text}\n")).collect::<String>();
    let text = format!("{TWO}{}{}", table("process", processes), table("step", steps));
    let cells = load_str("x.toml", &text, &behaviours.vocabulary());
    let mut cells = cells.unwrap_or_else(|problems| panic!("{problems}"));
    let options = RunOptions { behaviours, explain: true, ..RunOptions::default() };
    run(Arc::new(cells.swap_remove(0)), World::Sim, &options)
}

#[test]
fn a_step_spawns_from_a_factory_of_the_service_on_any_node() {
    for on in ["n1", "n2"] {
        let spawn = format!(
            "spawn = {{ from = 'n1', on = '{on}', factory = 'worker', args = {{ n = 7 }}, monitor = true }}"
        );
        let told = r#"await = "downs.exists(d, d.process == 'worker' && d.reason == '{\"n\":7}')""#;
        let report = run_own(&["on = 'n'\nbehaviour = 'teacher'"], &[UP, &spawn, told]);
        assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);
    }
}

#[test]
fn a_call_that_a_typed_server_cannot_read_fails_at_once_with_the_remedy() {
    let server = "on = 'n2'\nbehaviour = 'forward'\nargs = { to = 'none' }";
    let report = run_own(&[server], &[UP, "call = { from = 'n1', to = 'forward' }"]);
    assert!(report.findings[0].message.contains("`add_server_proxy`"), "{:#?}", report.findings);
    assert!(report.virtual_time < Some(Duration::from_secs(1)), "{:?}", report.virtual_time);
}

#[test]
fn a_wait_for_a_process_that_the_scenario_does_not_know_has_its_label() {
    let report = run_own(
        &["on = 'n1'\nbehaviour = 'parent'", "on = 'n2'\nbehaviour = 'starter'\nargs = { to = 'ann' }"],
        &[
            "await = \"nodes.all(n, 'ann' in n.names)\"",
            "send = { from = 'n1', to = 'starter' }",
            "await = 'received.starter.messages == 2'\nwithin = '2s'",
        ],
    );
    let waits: Vec<_> = report.waits.iter().map(|wait| [&*wait.process, &*wait.waits_for]).collect();
    assert_eq!(waits, [["starter", "wallet/ann"]], "{:#?}", report.findings);
}

#[test]
fn a_run_that_hangs_names_the_processes_that_wait_for_each_other() {
    let report = run_own(
        &[
            "on = \"n1\"\nbehaviour = \"forward\"\nlabel = \"a\"\nglobal = \"ga\"\nargs = { to = \"gb\" }",
            "on = \"n2\"\nbehaviour = \"forward\"\nlabel = \"b\"\nglobal = \"gb\"\nargs = { to = \"ga\" }",
            "on = \"n2\"\nbehaviour = \"starter\"\nargs = { to = \"ga\" }",
        ],
        &[
            "await = \"nodes.all(n, n.names.size() == 2)\"",
            "send = { from = \"n1\", to = \"starter\" }",
            "await = \"received.starter.messages == 2\"\nwithin = \"8s\"",
        ],
    );
    assert_eq!(report.outcome, Outcome::Fail, "{:#?}", report.findings);
    let waits = report.waits.iter().map(|wait| {
        let names = [&wait.process, &wait.node, &wait.waits_for, &wait.waits_for_node].map(String::as_str);
        (names, wait.is_deadlock, wait.until_s.is_some())
    });
    // The calls of the servers have timed out before the step did.
    let expected = [
        (["a", "n1", "b", "n2"], true, true),
        (["b", "n2", "a", "n1"], true, true),
        (["starter", "n2", "a", "n1"], false, true),
    ];
    let mut waits: Vec<_> = waits.collect();
    waits.sort_unstable();
    assert_eq!(waits, expected, "{:#?}", report.waits);
    assert!(report.waits.iter().all(|wait| wait.step.is_some_and(|step| step >= 2)), "{:#?}", report.waits);
    assert!(report.result.artifacts.expect("it is explained").logs["n2"].contains("calls the first server"));
}

#[test]
fn a_panic_fails_a_run_that_has_no_expectation_and_is_in_its_exits_and_its_log() {
    let report = run_own(
        &["on = \"n2\"\nbehaviour = \"fragile\"\nlabel = \"printer\""],
        &[UP, "send = { from = \"n1\", to = \"printer\" }", "await = \"nodes[1].processes.size() == 0\""],
    );
    assert_eq!(report.outcome, Outcome::Fail, "{:#?}", report.findings);
    assert!(
        report.findings[0].message.contains(r#"`except = ["no paper on n2"]`"#),
        "{:#?}",
        report.findings
    );
    let [exit] = &report.exits[..] else { panic!("{:#?}", report.exits) };
    assert_eq!((exit.process.as_str(), exit.node.as_str()), ("printer", "n2"));
    // The step `send` is done before the message arrives.
    assert!(exit.reason.contains("no paper on n2") && exit.step == Some(3), "{exit:?}");
    let artifacts = report.result.artifacts.expect("it is explained");
    assert!(artifacts.logs["n2"].contains("no paper on n2"), "{}", artifacts.logs["n2"]);
}

#[test]
fn a_simulation_with_retry_tokens_repeats_at_another_real_time() {
    let text = include_str!("../../../../scenarios/connections/cross-dials.toml");
    let scenario =
        Arc::new(load_str("x.toml", text, &Vocabulary::default()).expect("no mistake").swap_remove(0));
    let digest =
        || run(scenario.clone(), World::Sim, &RunOptions { seed: 1, ..RunOptions::default() }).digest;
    let first = digest();
    // A token has a time in whole seconds.
    std::thread::sleep(Duration::from_secs(1));
    assert_eq!(digest(), Some(first.expect("a simulation has one")));
}

#[test]
fn a_repetition_that_is_interrupted_is_not_taken_for_another_run() {
    let (stop, stopped) = watch::channel(false);
    let (mut behaviours, is_second) = (Behaviours::default(), watch::Sender::new(false));
    behaviours.add("counter", move |_, _| {
        stop.send_replace(is_second.send_replace(true));
        async {}
    });
    let text = format!("{TWO}{COUNTER}[[step]]\n{UP}\n");
    let scenario =
        Arc::new(load_str("x.toml", &text, &Vocabulary::default()).expect("no mistake").swap_remove(0));
    let job = crate::run::Job { scenario, world: World::Sim, seed: 1, twice: true };
    let report = job.run(&RunOptions { behaviours, stop: Some(stopped), ..RunOptions::default() });
    assert_eq!(report.outcome, Outcome::Interrupted, "{:#?}", report.findings);
}

fn simulate(steps: &[&str], top: &str) -> RunReport {
    let steps: String = steps.iter().map(|step| format!("[[step]]\n{step}\n")).collect();
    let cells = load_str("x.toml", &format!("{top}\n{TWO}{COUNTER}{steps}"), &Vocabulary::default());
    let scenario = cells.unwrap_or_else(|problems| panic!("{problems}")).swap_remove(0);
    run(Arc::new(scenario), World::Sim, &RunOptions::default())
}

#[test]
fn a_pause_may_end_while_its_node_waits_to_be_crashed() {
    // The restarted node dials in vain for 3 s, and the second crash and the end of the pause wait for that.
    let strikes = "nemesis = [{ strikes = [
        { at = '0s', isolate = 'n2' },
        { at = '0s', pause = 'n2', hold = '1s' },
        { at = '100ms', crash = 'n2', hold = '100ms' },
        { at = '500ms', crash = 'n2', hold = '1s' },
    ] }]";
    let report = simulate(&["sleep = '10s'"], strikes);
    assert_eq!(report.outcome, Outcome::Pass, "{:#?}", report.findings);
}

#[test]
fn the_calm_phase_ends_faults_and_repeats_the_dials_that_they_defeated() {
    let steps = ["fault = { isolate = 'n2' }", "restart = { node = ['n1', 'n2'] }"];
    let together = "expect = [{ id = 'together', finally = 'nodes.all(n, n.members.size() == 2)' }]";
    assert_eq!(simulate(&steps, together).outcome, Outcome::Fail);

    let calm = simulate(&steps, &format!("calm = '1h'\n{together}"));
    assert_eq!(calm.outcome, Outcome::Pass, "{:#?}", calm.findings);
    assert!(calm.virtual_time < Some(Duration::from_secs(30)), "it ends once the cluster has settled");
}

#[test]
fn in_the_calm_phase_nodes_meet_that_only_a_stopped_one_could_have_introduced() {
    let apart = "{ fault = { isolate = 'n2' } }, { start = { node = ['n1', 'n2', 'n3'] } }, { heal = 'all' }";
    for then in [
        "{ stop = { node = 'n1' } }",
        "{ kill = { node = 'n1' } }",
        "{ stop = { node = 'n1' } }, { start = { node = 'n1' } }",
        "{ stop = { node = 'n1' } }, { start = { node = 'n1' } }, { restart = { node = 'n2' } }",
    ] {
        let text = format!(
            "about = 'x'\ncalm = '1min'\nnode = [{{ name = 'n', count = 3, start = 'manual' }}]\nstep = [{apart}, {then}]
             expect = [{{ id = 'together', finally = \"'n3' in nodes[1].members\" }}]"
        );
        let cells = load_str("x.toml", &text, &Vocabulary::default());
        let scenario = cells.unwrap_or_else(|problems| panic!("{problems}")).swap_remove(0);
        let report = run(Arc::new(scenario), World::Sim, &RunOptions::default());
        assert_eq!(report.outcome, Outcome::Pass, "{then}: {:#?}", report.findings);
    }
}

#[test]
fn after_a_tolerated_failure_the_end_is_judged_unless_that_step_would_have_changed_it() {
    let top = "tolerate = 'failed-steps'\nexpect = [{ id = 'wrong', finally = 'received.k.messages == 0' }]";
    let call = "call = { from = 'n1', to = 'k' }";
    let waited = simulate(&["await = 'nodes.size() == 3'", call], top);
    assert_eq!(Vec::from_iter(waited.findings.iter().map(|it| &it.what)), ["expectation `wrong`"]);

    let changed = simulate(&["start = { node = 'n1' }", call], top);
    assert!(changed.outcome == Outcome::Pass && changed.is_partly_judged, "{:#?}", changed.findings);
}
