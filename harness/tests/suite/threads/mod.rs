//! The threads of a node with `threads = true` take turns, in virtual time.

#[cfg(target_os = "linux")]
mod conformance;
mod findings;
mod hosted;
mod probe;
#[cfg(all(target_os = "linux", target_env = "gnu", not(regatta_portable)))]
mod rarer_waits;
mod services;
#[cfg(all(target_os = "linux", target_env = "gnu", not(regatta_portable)))]
mod unmodelled;

use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use regatta_harness::behaviour::Behaviours;

pub(crate) use self::findings::{
    a_known_exit_hides_no_earlier_failure_and_a_bare_status_cannot_be_known,
    exits_are_told_apart_by_their_panics_or_their_last_lines,
    explore_shows_a_limit_of_the_harness_and_has_no_finding,
    the_causes_of_a_panic_count_but_not_its_key_and_its_place_covers_all_messages,
};
pub(crate) use self::hosted::{
    a_failure_at_the_second_start_names_a_static_as_its_likely_cause,
    a_panic_counts_once_in_every_world_although_the_service_has_a_hook,
    a_run_is_invalid_if_threads_serve_after_their_main_has_returned,
};
pub(crate) use self::probe::the_probe_of_programs_gets_the_results_of_the_kernel_in_a_linked_service;
use super::conformance::under_valgrind;
use super::sockets::recorded;
use crate::{Project, ended};

pub(crate) fn add(behaviours: &mut Behaviours) {
    #[cfg(target_os = "linux")]
    behaviours.add_program("calls of threads", conformance::run);
    #[cfg(all(target_os = "linux", target_env = "gnu", not(regatta_portable)))]
    {
        behaviours.add_program("rarer waits", rarer_waits::run);
        behaviours.add_program("unmodelled", unmodelled::make_call);
        behaviours.add_program("only instance", unmodelled::only_instance);
    }
    behaviours.add_program("probe", probe::run);
    findings::add(behaviours);
    hosted::add(behaviours);
    services::add(behaviours);
    if std::env::var_os(WITH_OUTSIDE).is_some() {
        LazyLock::force(&services::OUTSIDE);
    }
}

/// Set for the suite that starts a thread before its run.
const WITH_OUTSIDE: &str = "REGATTA_TEST_WITH_OUTSIDE";
const SEEDED: &str = "task_order = 'seeded'";
const PINGER: &str = "{ on = 'client', behaviour = 'pinger', count = 2, args = { every_ms = 50 } }";
const UNTIL_DONE: &str = "step = [{ await = \"'done' in nodes[0].states\", within = '30s' }]";
const EXPLAINED: &str = "regatta run --seed 1 --explain --report out";

/// The node `n` runs this behaviour, and `client` runs these processes.
fn project(behaviour: &str, clients: &str, keys: &str) -> Project {
    let is_behaviour = ["calls of threads", "on workers", "joiner"].contains(&behaviour);
    let process = if is_behaviour {
        format!("behaviour = '{behaviour}'")
    } else {
        format!("behaviour = 'threaded', args = {{ name = '{behaviour}' }}")
    };
    Project::with_text(&format!(
        "worlds = ['sim', 'process']\n\
         node = [{{ name = 'n', cluster = false, threads = true }}, {{ name = 'client', cluster = false }}]\n\
         process = [{{ on = 'n', label = 'it', {process} }}, {clients}]\n{keys}"
    ))
}

/// A service that is asked for some time, with these steps in the middle.
fn asked(service: &str, steps: &str) -> Project {
    let keys = format!(
        "step = [{{ sleep = '500ms' }}, {steps} {{ sleep = '500ms' }}]\n\
         expect = [{{ id = 'answers', history = 'pinger', answered = '90%' }}]"
    );
    project(service, PINGER, &keys)
}

fn with_calls(keys: &str) -> Project {
    project(
        "calls of threads",
        "",
        &format!("{keys}\nstep = [{{ await = \"'done' in nodes[0].states\", within = '1min' }}]"),
    )
}

pub(crate) fn threads_locks_and_timed_waits_give_the_results_of_the_kernel() {
    let kernel = with_calls("");
    kernel.suite(&format!("{EXPLAINED} --world process"), 0);
    let real = recorded(&kernel, "process", "result");
    assert!(real.len() > 40, "{real:#?}");

    for keys in ["", "task_order = 'seeded'\ntcp_chunks = 'seeded'"] {
        let project = with_calls(keys);
        let output = project.suite(&format!("{EXPLAINED} --twice"), 0);
        assert_eq!(recorded(&project, "sim", "result"), real, "{keys}");
        assert!(!output.contains("real") && !output.contains("which is not simulated"), "{output}");
    }
    with_calls(SEEDED).suite("regatta run --seeds 2..8", 0);
}

pub(crate) fn rarer_waits_and_unix_sockets_give_the_results_of_the_kernel() {
    let kernel = hosted::project("rarer waits", "", UNTIL_DONE);
    kernel.suite(&format!("{EXPLAINED} --world process"), 0);
    let real = recorded(&kernel, "process", "result");
    assert!(real.len() > 35, "{real:#?}");

    for keys in ["", SEEDED] {
        let project = hosted::project("rarer waits", "", &format!("{keys}\n{UNTIL_DONE}"));
        project.suite(&format!("{EXPLAINED} --twice"), 0);
        assert_eq!(recorded(&project, "sim", "result"), real, "{keys}");
    }
}

pub(crate) fn the_unix_sockets_of_a_node_end_with_it() {
    let steps = "step = [{ sleep = '1s' }, { restart = { node = 'n' } }, { sleep = '1s' }]";
    let project = hosted::project("only instance", "", steps);
    project.suite(&format!("{EXPLAINED} --twice"), 0);
    assert_eq!(recorded(&project, "sim", "note"), ["listens"; 2]);
}

pub(crate) fn a_call_that_is_not_modelled_is_named_with_its_stack_and_neither_fails_nor_passes() {
    let check = |way, call, remedy| {
        let project = hosted::project("unmodelled", way, &format!("timeout = '5s'\n{UNTIL_DONE}"));
        let output = project.suite("regatta run", 69);
        for words in ["a limit of the harness", &format!("the simulator does not model `{call}`"), remedy] {
            assert!(output.contains(words), "{words}: {output}");
        }
        let stack = output.lines().skip_while(|line| !line.contains("on `n` has made the call")).skip(1);
        assert!(
            stack.take_while(|line| line.contains("|     in ")).any(|frame| frame.contains("unmodelled")),
            "{output}"
        );
        assert!(!output.contains("no standstill"), "{output}");
    };
    // Half of them stand still for seconds, without any work.
    std::thread::scope(|scope| {
        for (way, call, remedy) in [
            ("cancel", "pthread_cancel", "a flag or a channel"),
            ("kill", "pthread_kill", "a flag or a channel"),
            ("timer", "timerfd_settime", "a sleep or a timeout"),
            ("barrier", "futex", "the standard library"),
            ("flock", "flock", "`File::lock`"),
            ("record lock", "fcntl", "`File::lock`"),
        ] {
            scope.spawn(move || check(way, call, remedy));
        }
    });
}

pub(crate) fn memcheck_finds_no_error_while_threads_take_turns() {
    let project = with_calls("");
    ended(&mut under_valgrind(&project.command("regatta run")), 0);
}

pub(crate) fn a_pause_stops_threads_and_after_a_crash_they_never_run_and_hold_no_port_or_lock() {
    let steps = "step = [{ sleep = '105ms' }, { pause = { node = 'n' } }, { sleep = '500ms' }, { resume = { node = 'n' } }, { sleep = '45ms' }, \
                 { restart = { node = 'n' } }, { sleep = '1s' }]";
    let project = project("ticks", "", steps);
    project.suite(&format!("{EXPLAINED} --twice"), 0);
    // Ten ticks before the pause, one at its end and four after it.
    assert_eq!(
        recorded(&project, "sim", "note"),
        ["stood still for 500 ms", "the first start has ticked 15 times"]
    );
}

pub(crate) fn a_service_gets_a_runtime_with_workers_and_its_seed_decides_their_order() {
    let faults = "{ fault = { crash = 'n', hold = '50ms' } }, { sleep = '3s' }, { fault = { pause = 'n', hold = '50ms' } },";
    asked("on workers", faults).suite("regatta run --seeds 1..6 --twice", 0);

    let project =
        asked("on workers", "{ stop = { node = 'n' } }, { start = { node = 'n' } }, { sleep = '3s' },");
    let output = project.suite(EXPLAINED, 0);
    assert!(!output.contains("has started a thread"), "{output}");
    assert_eq!(recorded(&project, "sim", "note").first().map(String::as_str), Some("has stopped"));
    let log =
        std::fs::read_to_string(project.0.path().join("out/a-it@sim-1/log.txt")).expect("it is written");
    let nodes = log.lines().filter(|line| line.ends_with("answered")).map(|line| line.contains(" n "));
    assert_eq!(BTreeSet::from_iter(nodes), [true].into(), "{log}");
}

pub(crate) fn a_process_can_wait_for_its_threads_even_in_its_destructor() {
    let project = project(
        "joiner",
        "",
        "step = [{ sleep = '100ms' }, { restart = { node = 'n' } }, { sleep = '100ms' }]",
    );
    let output = project.suite(&format!("{EXPLAINED} --twice"), 0);
    assert_eq!(recorded(&project, "sim", "note"), ["joined after 5 ms", "true"].repeat(2));
    assert!(output.contains("sleeps of that node have ended early"), "{output}");
}

pub(crate) fn a_stopped_node_leaves_no_lock_on_its_files() {
    let steps = "step = [{ sleep = '100ms' }, { stop = { node = 'n' } }, { start = { node = 'n' } }, { sleep = '9s' }]";
    let project = project("keeps a transaction", "", steps);
    project.suite(EXPLAINED, 0);
    assert_eq!(recorded(&project, "sim", "note"), ["has the lock"; 2]);
}

pub(crate) fn a_thread_that_never_waits_is_not_stopped_within_the_standard_output() {
    let prints = "{ await = \"'prints' in nodes[0].states\", within = '10ms' }";
    let steps = format!("step = [{prints}, {{ restart = {{ node = 'n' }} }}, {prints}]");
    assert!(
        project("floods", "", &steps).suite("regatta run", 0).contains("`n` has a thread that never waits")
    );
}

pub(crate) fn a_thread_outside_of_the_simulation_can_wake_a_task_and_a_thread() {
    // Virtual time does not wait for that thread, so the client has to use up some real time.
    let steps = "timeout = '2h'\ntolerate = ['wrong-answers']\nstep = [{ await = \"nodes.exists(n, 'answered' in n.states)\", within = '1h' }]";
    ended(project("asks outside", PINGER, steps).command("regatta run").env(WITH_OUTSIDE, "1"), 0);
}

pub(crate) fn explore_finds_a_deadlock_a_lost_wake_up_and_a_lost_update() {
    // One seed in thirteen finds the lost wake-up, and each change of the code moves the points of preemption.
    let explore = "regatta explore --seeds 1..200 --faults delay --fail-fast --no-shrink --report out";
    for (service, finding) in [
        ("deadlock", "gets an answer once the faults have ended"),
        ("lost wake-up", "gets an answer once the faults have ended"),
        ("lost update", "an update is lost"),
    ] {
        let output = project(service, PINGER, "step = [{ sleep = '10ms' }]").suite(explore, 1);
        assert!(output.contains(finding), "{service}: {output}");
    }
    // Without preemption, these two need a turn to end where it never does.
    for service in ["lost wake-up", "lost update"] {
        asked(service, "").suite("regatta run --seeds 1..4", 0);
    }
}

pub(crate) fn the_report_of_a_node_that_stops_answering_says_where_its_threads_wait() {
    let output = asked("deadlock", "{ sleep = '20s' },").suite("regatta run --seed 1", 1);
    let (_, listing) = output.split_once("threads at the end").unwrap_or_else(|| panic!("{output}"));
    assert!(listing.contains("n  the thread `auditor` waits for a lock"), "{output}");
    // With line tables, a function may have its file instead of its module.
    let lines: Vec<&str> = listing.lines().collect();
    let mut frames = lines.iter().filter(|line| line.contains("|     in "));
    assert!(frames.all(|frame| frame.contains("services")), "only the service's frames are shown: {output}");

    // Two threads wait for their second lock, and later requests for their first. Only line numbers tell the requests apart.
    let places = if listing.contains("services.rs:") { 3 } else { 2 };
    let innermost = lines.windows(2).filter(|pair| pair[0].contains("waits for a lock")).map(|pair| pair[1]);
    assert_eq!(innermost.filter(|frame| frame.contains("lock_both")).count(), places, "{output}");

    let restart = "{ restart = { node = 'n' } }, { sleep = '20s' },";
    let output = asked("static lock", restart).suite("regatta run", 1);
    assert!(output.contains("`main` waits for a lock in a `static`"), "{output}");
    assert!(output.contains("a crashed node may still hold that `static`"), "{output}");
    let output = asked("static pool", restart).suite("regatta run", 1);
    assert!(output.contains("give each start a value of its own"), "{output}");
    assert!(
        output.contains("`n` has tried to wake a thread that has ended with an earlier start of `n`"),
        "{output}"
    );
}

pub(crate) fn a_thread_that_spins_or_blocks_out_of_sight_is_named_within_seconds() {
    for (service, code, words) in [
        ("spins", 1, ["the thread `stubborn` on n, which spins", "add the crate with the loop to `preempt`"]),
        ("blocks", 69, ["the thread `stubborn` on `n` has made the call", "a limit of the harness"]),
    ] {
        let begun = Instant::now();
        let output =
            project(service, "", "timeout = '5s'\nstep = [{ sleep = '1s' }]").suite("regatta run", code);
        assert!(words.iter().all(|words| output.contains(words)), "{output}");
        assert!(begun.elapsed() < Duration::from_secs(60));
    }
}

pub(crate) fn a_slow_sync_catches_a_reply_that_leaves_before_it() {
    let keys = "nemesis = [{ every = { mean = '50ms' }, faults = [{ power-cut = 'n', hold = '1ms' }, \
                { power-cut = 'n', hold = '1ms', during_write = 'log' }] }]\n\
                step = [{ sleep = '2s' }]\nexpect = [{ id = 'calm', history = 'no-panic' }]";
    assert!(project("early reply", "", keys).suite("regatta run", 1).contains("a confirmed write is lost"));
    project("late reply", "", keys).suite("regatta run --seeds 1..4 --twice", 0);
}

pub(crate) fn three_hundred_crashes_strand_no_shared_lock_and_fit_into_two_gibibytes() {
    let keys = format!(
        "{SEEDED}\ndisk_latency = '1ms'\nnemesis = [{{ every = {{ mean = '20ms' }}, faults = [{{ crash = 'n', hold = '1ms' }}, \
         {{ power-cut = 'n', hold = '1ms' }}, {{ crash = 'n', hold = '1ms', during_write = '*-shm' }}] }}]\n\
         calm = '10s'\nstep = [{{ await = \"nodes.exists(n, 'measured' in n.states)\", within = '1min' }}]\n\
         timeout = '2min'\nexpect = [{{ id = 'works', eventually = \"nodes.exists(n, 'a' in n.states && 'b' in n.states)\" }}]"
    );
    let project = project("shares locks", "", &keys);
    ended(project.command("regatta run --seed 1").env("TMPDIR", "/dev/shm"), 0);
}

pub(crate) fn a_program_fails_its_run_with_a_panic_or_an_error_and_names_the_key_that_it_needs() {
    let keys = "step = [{ sleep = '1s' }]\nexpect = [{ id = 'calm', history = 'no-panic' }]";
    assert!(project("panics", "", keys).suite("regatta run", 1).contains("a worker gives up"));
    for world in ["sim", "process"] {
        let output = project("fails", "", keys).suite(&format!("regatta run --world {world}"), 1);
        assert!(output.contains("it has no settings"), "{output}");
    }

    let without_key = Project::with_text(
        "worlds = ['sim', 'inproc']\nnode = [{ name = 'n' }]\nprocess = [{ on = 'n', behaviour = 'threaded' }]\nstep = [{ sleep = '1s' }]",
    );
    assert!(without_key.suite("regatta run", 69).contains("set `threads = true` for the node `n`"));
    assert!(without_key.suite("regatta run --world inproc", 69).contains("use `sim` or `process`"));
}
