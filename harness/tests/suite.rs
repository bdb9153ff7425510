//! A suite as `cargo test` and nextest call it. The tests start this program again, and it is the suite then.

mod suite {
    pub(crate) mod beside_programs;
    pub(crate) mod clients;
    pub(crate) mod conformance;
    pub(crate) mod destructors;
    pub(crate) mod files;
    pub(crate) mod inputs;
    pub(crate) mod moments;
    pub(crate) mod newcomers;
    pub(crate) mod ordinary;
    pub(crate) mod reach;
    pub(crate) mod seeded;
    pub(crate) mod shop;
    pub(crate) mod shutdown;
    pub(crate) mod sockets;
    pub(crate) mod threads;
    pub(crate) mod waits;
}

use std::fs;
use std::process::{Command, ExitCode};
use std::time::Duration;

use libtest_mimic::{Arguments, Trial};
use regatta::{Received, always, fault_point};
use regatta_harness::behaviour::message::{self, Kind, Message};
use regatta_harness::behaviour::{Behaviours, Client, Failure, Inbox, Setup};
use regatta_harness::linear;
use suite::beside_programs::*;
use suite::clients::*;
use suite::conformance::*;
use suite::destructors::*;
use suite::files::*;
use suite::inputs::*;
use suite::moments::*;
use suite::newcomers::*;
use suite::ordinary::*;
use suite::seeded::*;
use suite::shop::*;
use suite::shutdown::*;
use suite::sockets::*;
use suite::threads::*;
use suite::waits::*;

/// The environment variable that makes this program a suite.
const AS_SUITE: &str = "REGATTA_TEST_AS_SUITE";

macro_rules! trials {
    ($($test:ident),+ $(,)?) => {
        vec![$(Trial::test(stringify!($test), || {
            $test();
            Ok(())
        })),+]
    };
}

fn main() -> ExitCode {
    if std::env::args().any(|argument| argument == RAW_SYNC) {
        rustix::fs::fsync(std::io::stdout()).expect("it is a file");
        return ExitCode::SUCCESS;
    }
    if std::env::args().any(|argument| argument == suite::reach::witness::ARGUMENT) {
        return std::process::Termination::report(suite::reach::witness::main());
    }
    if std::env::var_os("REGATTA_NODE").is_some() {
        let first = b"A user's `main` may print something first.\n";
        std::io::Write::write_all(&mut std::io::stdout(), first).expect("the harness reads it");
    }
    // A container does not get the variables of its harness.
    if [AS_SUITE, "REGATTA_NODE"].iter().any(|name| std::env::var_os(name).is_some()) {
        return regatta_harness::suite("scenarios", behaviours());
    }
    let mut trials = trials![
        a_suite_takes_the_arguments_that_libtest_takes,
        a_verb_that_only_the_command_has_says_what_to_use,
        files_that_would_give_the_same_name_are_named_by_their_paths,
        long_scenarios_are_ignored_by_cargo_test_and_left_to_the_profiles_of_nextest,
        a_file_with_a_url_is_ignored_and_sends_nothing_even_among_the_ignored_tests,
        a_test_whose_simulation_stands_still_fails_and_leaves_a_folder_that_replays,
        a_process_that_blocks_a_node_in_another_os_process_is_named,
        a_run_that_fails_only_when_its_nodes_shut_down_leaves_a_folder,
        a_node_in_another_os_process_keeps_its_data_and_reports_its_macros,
        an_operation_that_ends_with_its_node_counts_in_every_world,
        a_run_fails_if_most_operations_do_and_its_file_can_demand_more_or_less,
        explore_tolerates_a_fault_that_does_nothing_also_in_the_file_as_it_is_written,
        audits_wait_for_rest_and_find_what_the_faults_of_an_outside_service_do,
        a_service_in_ordinary_rust_has_the_same_digests_in_each_start_and_with_any_jobs,
        the_clocks_of_the_system_are_those_of_the_node_with_its_faults,
        a_task_has_the_clock_and_the_log_of_the_node_whose_code_has_spawned_it,
        the_digest_covers_logs_and_findings_but_neither_the_log_level_nor_data_paths,
        an_argument_is_read_as_it_was_meant_or_the_report_names_its_key,
        a_wait_for_a_server_in_another_os_process_has_its_label,
        the_report_has_only_the_last_of_the_waits_that_have_ended,
        code_that_holds_its_thread_until_a_time_or_an_answer_goes_on,
        a_run_that_does_not_repeat_names_the_thread_or_the_socket,
        a_panic_in_a_task_or_a_thread_is_a_finding_in_every_world,
        a_service_that_ends_its_program_fails_its_run_and_no_other,
        a_simulation_whose_program_ends_leaves_a_folder_that_replays,
        waiting_for_a_moment_leaves_the_digest_as_it_is,
        a_stop_at_a_moment_leaves_the_digest_as_it_is,
        the_prompt_sees_the_cluster_as_it_is_at_its_moment,
        a_run_waits_for_the_prompt_of_a_moment_and_can_be_given_up_there,
        a_moment_that_is_wrong_or_never_comes_is_explained,
        a_standstill_ends_a_run_before_its_moment_but_not_at_the_prompt,
        a_replay_stops_at_a_moment_behind_its_timeout_and_is_the_same_run,
    ];
    let with_machines = trials![
        the_sockets_of_a_simulation_give_the_results_and_error_numbers_of_the_kernel,
        the_tasks_of_a_node_stop_in_a_pause_and_end_in_a_crash_without_reaching_its_disk,
        faults_reach_the_sockets_of_a_service_by_any_of_its_addresses,
        a_half_open_connection_ends_when_and_how_it_does_on_linux,
        a_node_has_a_host_name_and_an_address_in_the_loopback_range,
        what_escapes_a_simulation_works_and_is_named,
        a_thread_is_named_once_for_all_nodes_whether_the_run_passes_or_not,
        the_limit_on_open_files_does_not_depend_on_the_soft_limit_of_the_shell,
        tcp_passes_the_smallest_mtu_of_quic_and_a_smaller_one_is_named,
        handshakes_beyond_the_backlog_wait_until_their_syn_is_repeated,
        neither_a_retry_without_a_pause_nor_a_lasting_worker_stops_virtual_time,
        a_task_that_never_yields_is_named_with_its_node_long_before_the_timeout,
        a_service_that_ends_with_an_error_fails_its_run_in_every_world,
        the_panic_of_a_task_is_reported_before_its_consequences,
        the_panic_of_a_destructor_counts_when_its_node_stops_but_not_when_it_crashes,
        in_real_time_a_listener_ends_with_its_node_and_a_partition_does_not_count,
        the_packets_of_a_service_are_in_the_capture_and_the_diagram_and_no_quic_is,
        stop_and_upgrade_wait_for_a_service_that_has_asked_in_every_world,
        a_handler_in_main_neither_hides_sigterm_from_a_service_nor_fails_one_that_never_asks,
        a_shutdown_that_hangs_or_fails_is_a_finding,
        within_limits_the_shutdown_of_each_node_also_after_a_pause,
        a_service_that_cannot_be_told_is_named_and_one_that_never_asks_is_ended,
        a_digest_is_the_same_on_a_host_with_other_cores_variables_and_folders,
        a_fault_is_aimed_at_a_state_and_at_a_write,
        seeded_chunks_find_code_that_takes_a_stream_for_messages,
        correct_services_pass_and_repeat_with_seeded_chunks_and_tasks,
        a_process_that_polls_for_a_task_does_not_wait_for_ever_for_a_late_node,
        a_large_transfer_stays_whole_and_fast_with_seeded_chunks,
        seeded_tasks_find_races_that_first_in_first_out_never_does,
        shrink_keeps_only_the_seeded_choice_that_a_failure_needs,
        the_latency_of_the_disk_follows_the_file,
        a_client_keeps_its_connection_until_an_operation_times_out_or_its_node_crashes,
        a_main_fails_its_run_with_an_error_or_an_exit_code,
        explore_draws_arguments_aims_at_writes_and_finds_a_service_that_stays_down,
        what_a_node_prints_is_in_its_log_and_does_not_flood_a_search,
        a_listener_that_other_nodes_cannot_reach_is_named,
        sqlite_keeps_what_its_documentation_promises_and_no_more,
        each_way_to_sync_keeps_a_write_and_none_is_kept_without_one,
        a_file_that_is_replaced_by_a_rename_is_whole_only_if_it_was_synced_first,
        the_sync_of_a_file_keeps_its_name_on_linux_but_not_by_posix,
        a_crash_keeps_unsynced_writes_but_not_those_of_destructors_or_late_tasks,
        a_crash_keeps_links_and_modes_and_changes_nothing_outside_of_the_folder,
        what_a_crash_has_kept_unsynced_is_lost_by_a_later_power_cut,
        a_fault_strikes_within_the_sync_that_it_is_aimed_at,
        a_fault_can_wait_for_the_sync_of_a_file_that_has_grown,
        a_full_disk_cuts_a_write_short_and_a_failed_sync_loses_its_pages,
        power_cuts_lose_nothing_and_say_so_where_a_sync_may_be_unseen,
        a_failed_run_says_what_each_file_has_lost_and_keeps_the_files,
        explore_cuts_the_power_of_a_service_with_files_unless_its_file_opts_out,
        a_file_that_arrives_or_is_refilled_keeps_only_what_was_synced,
        a_sync_of_all_files_covers_only_what_its_own_node_has_staged,
        files_and_folders_have_virtual_times_which_a_crash_keeps,
        added_cuts_spare_the_first_start_of_a_node_with_threads,
        the_folder_keeps_the_disk_of_a_failure_however_many_crashes_follow,
        a_run_that_exits_aborts_or_stands_still_keeps_its_log_disks_and_faults,
        a_note_names_a_record_lock_that_two_nodes_hold_or_that_outlives_its_node,
        a_note_names_a_stored_inode_that_a_restart_has_changed,
        a_thread_may_block_all_signals_and_a_note_names_the_one_that_the_harness_needs,
        explore_lets_the_disk_fail_and_finds_a_store_that_ignores_the_error,
        runs_with_faults_of_the_disk_repeat,
        threads_locks_and_timed_waits_give_the_results_of_the_kernel,
        rarer_waits_and_unix_sockets_give_the_results_of_the_kernel,
        the_probe_of_programs_gets_the_results_of_the_kernel_in_a_linked_service,
        the_unix_sockets_of_a_node_end_with_it,
        a_call_that_is_not_modelled_is_named_with_its_stack_and_neither_fails_nor_passes,
        a_panic_counts_once_in_every_world_although_the_service_has_a_hook,
        a_run_is_invalid_if_threads_serve_after_their_main_has_returned,
        a_failure_at_the_second_start_names_a_static_as_its_likely_cause,
        exits_are_told_apart_by_their_panics_or_their_last_lines,
        a_known_exit_hides_no_earlier_failure_and_a_bare_status_cannot_be_known,
        the_causes_of_a_panic_count_but_not_its_key_and_its_place_covers_all_messages,
        explore_shows_a_limit_of_the_harness_and_has_no_finding,
        a_pause_stops_threads_and_after_a_crash_they_never_run_and_hold_no_port_or_lock,
        a_service_gets_a_runtime_with_workers_and_its_seed_decides_their_order,
        a_process_can_wait_for_its_threads_even_in_its_destructor,
        a_stopped_node_leaves_no_lock_on_its_files,
        a_thread_that_never_waits_is_not_stopped_within_the_standard_output,
        a_thread_outside_of_the_simulation_can_wake_a_task_and_a_thread,
        explore_finds_a_deadlock_a_lost_wake_up_and_a_lost_update,
        the_report_of_a_node_that_stops_answering_says_where_its_threads_wait,
        a_thread_that_spins_or_blocks_out_of_sight_is_named_within_seconds,
        a_slow_sync_catches_a_reply_that_leaves_before_it,
        three_hundred_crashes_strand_no_shared_lock_and_fit_into_two_gibibytes,
        a_program_fails_its_run_with_a_panic_or_an_error_and_names_the_key_that_it_needs,
    ];
    let has_machines = cfg!(all(target_os = "linux", not(regatta_portable)));
    trials.extend(with_machines.into_iter().map(|trial| trial.with_ignored_flag(!has_machines)));
    let without_machines = trials![a_simulation_that_needs_sockets_is_unsupported_where_it_has_none];
    trials.extend(without_machines.into_iter().map(|trial| trial.with_ignored_flag(has_machines)));
    let with_tracer = trials![a_linked_service_hears_a_program_and_loses_power_with_another];
    let has_tracer = has_machines && cfg!(target_arch = "x86_64");
    trials.extend(with_tracer.into_iter().map(|trial| trial.with_ignored_flag(!has_tracer)));
    let with_tools = trials![
        a_linked_service_on_real_postgresql_replays_with_power_cuts,
        a_node_in_a_container_keeps_its_data_and_reports_its_macros,
        a_service_in_a_container_gets_sigterm_and_is_waited_for,
        memcheck_finds_no_error_in_the_redefined_functions,
        memcheck_finds_no_error_while_threads_take_turns,
        memcheck_leaves_no_filter_so_power_cuts_lose_nothing_and_say_so,
    ];
    trials.extend(with_tools.into_iter().map(|trial| trial.with_ignored_flag(true)));
    trials.extend(suite::reach::trials());
    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}

fn behaviours() -> Behaviours {
    let mut behaviours = Behaviours::default();
    behaviours.add("spinner", |inbox, _| async move {
        loop {
            inbox.context.yield_now().await;
        }
    });
    behaviours.add("blocker", |_, _| async {
        tokio::time::sleep(Duration::from_millis(100)).await;
        loop {
            std::thread::park();
        }
    });
    behaviours.add("litterer", |_, _| async {
        tokio::spawn(std::future::pending::<()>());
    });
    suite::ordinary::add(&mut behaviours);
    suite::clients::add(&mut behaviours);
    suite::conformance::add(&mut behaviours);
    suite::destructors::add(&mut behaviours);
    suite::sockets::add(&mut behaviours);
    suite::files::add(&mut behaviours);
    suite::newcomers::add(&mut behaviours);
    suite::inputs::add(&mut behaviours);
    suite::shutdown::add(&mut behaviours);
    suite::moments::add(&mut behaviours);
    suite::reach::witness::add(&mut behaviours);
    suite::seeded::add(&mut behaviours);
    suite::beside_programs::add(&mut behaviours);
    suite::shop::add(&mut behaviours);
    suite::threads::add(&mut behaviours);
    suite::waits::add(&mut behaviours);
    behaviours.add("diarist", diarist);
    behaviours.add("sum", sum);
    let model = linear::from_fn(0, |sum: &mut u64, add: &u64| {
        *sum += add;
        *sum
    });
    behaviours.add_client("adder", model, |random| 1 + random.below(100), add);
    let model = linear::from_fn((), |(), _: &u64| ());
    let refuse_most =
        async |_, number| if number == 0 { Ok(()) } else { Err(Failure::NoEffect("it is busy".into())) };
    behaviours.add_client("unlucky", model, |random| random.below(5), refuse_most);
    behaviours
}

/// Adds up the numbers of requests, and answers all but the first.
async fn sum(mut inbox: Inbox, _: Setup) {
    let mut sum = 0;
    while let Some(request) = inbox.next().await {
        let is_first = sum == 0;
        sum += request.number;
        if !is_first {
            inbox.send(request.from, message::write(Kind::Reply, inbox.context.pid(), sum, &[])).await;
        }
    }
}

async fn add(mut client: Client, number: u64) -> Result<u64, Failure> {
    let sum = client.setup.resolve("the/sum").expect("the scenario has waited for the name");
    client.context.send(sum, message::write(Kind::Request, client.context.pid(), number, &[])).await?;
    let Received::Message(reply) = client.context.recv().await else { panic!("only a reply can come") };
    Ok(Message::read(reply).expect("a whole message").number)
}

/// For each request, notes in the data folder whether a fault point has fired. The fourth note is one too many.
async fn diarist(mut inbox: Inbox, setup: Setup) {
    let folder = regatta::disk::DataFolder::open(setup.data_path()).expect("the folder opens");
    let diary = folder.file("diary").await.expect("the file opens");
    while let Some(request) = inbox.next().await {
        // The seed switches on some of them.
        let has_fired = fault_point!("a") || fault_point!("b") || fault_point!("c") || fault_point!("d");
        diary.append(if has_fired { "F" } else { "-" }).await.expect("the disk has room");

        let notes = diary.read_at(0, 9).await.expect("the file reads");
        always!(notes.len() < 4, "the diary is short", "it reads {}", notes.escape_ascii());
        inbox.send(request.from, request.reply(inbox.context.pid(), None)).await;
    }
}

/// A user's project with scenario files.
struct Project(tempfile::TempDir);

impl Project {
    /// Each file has one node that sleeps for a second, and begins with the given keys.
    fn with(files: &[(&str, &str)]) -> Self {
        let project = Self(tempfile::tempdir().expect("a folder"));
        for (name, keys) in files {
            let path = project.0.path().join(format!("scenarios/{name}.toml"));
            let text =
                format!("about = 'x'\n{keys}\nnode = [{{ name = 'n' }}]\nstep = [{{ sleep = '1s' }}]\n");
            fs::create_dir_all(path.parent().expect("a folder above")).expect("the folder is created");
            fs::write(path, text).expect("the file is written");
        }
        project
    }

    /// With the one file `a/it`, which has these keys.
    fn with_text(keys: &str) -> Self {
        let project = Self::with(&[("a/it", "")]);
        let text = format!("about = 'x'\n{keys}");
        fs::write(project.0.path().join("scenarios/a/it.toml"), text).expect("the file is written");
        project
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(std::env::current_exe().expect("this program"));
        command.args(arguments.split_whitespace()).current_dir(self.0.path());
        command.env(AS_SUITE, "1").env("REGATTA_TIME_FACTOR", "1");
        command.env_remove("NEXTEST").env_remove("REGATTA_RESULTS");
        command
    }

    /// Runs the suite, which must end with this code. Returns its output.
    #[track_caller]
    fn suite(&self, arguments: &str, code: i32) -> String {
        ended(&mut self.command(arguments), code)
    }

    /// The names of the tests that these arguments choose.
    #[track_caller]
    fn list(&self, arguments: &str) -> Vec<String> {
        let listed = self.suite(&format!("--list --format terse {arguments}"), 0);
        listed.lines().filter_map(|line| Some(line.split_once('@')?.0.to_owned())).collect()
    }

    fn has(&self, file: &str) -> bool {
        self.0.path().join(file).is_file()
    }
}

#[track_caller]
fn ended(command: &mut Command, code: i32) -> String {
    let output = command.output().expect("the suite starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{command:?}\n{text}");
    text
}

const SIM: &str = "worlds = ['sim']";

fn a_suite_takes_the_arguments_that_libtest_takes() {
    let project = Project::with(&[("a/one", SIM), ("a/two", SIM), ("b/three", SIM)]);
    let flags =
        "--no-capture --nocapture --show-output --exclude-should-panic --include-ignored --test --bench";
    for arguments in [flags, "-q --format pretty --color never --test-threads 2"] {
        assert!(project.suite(arguments, 0).contains("3 passed"), "{arguments}");
    }

    assert_eq!(project.list("one three"), ["a/one", "b/three"]);
    assert_eq!(project.list("a/ --skip two b/"), ["a/one", "b/three"]);
    assert!(project.list("--exact one three").is_empty());
    let text = project.suite("one none two", 0);
    assert!(text.contains("2 passed") && text.contains("1 filtered out"), "{text}");
    assert!(project.suite("--no-such-flag", 2).contains("--no-such-flag"));
}

fn a_verb_that_only_the_command_has_says_what_to_use() {
    let project = Project::with(&[]);
    assert!(project.suite("regatta gate", 64).contains("run `regatta gate` in the folder of the project"));
}

fn files_that_would_give_the_same_name_are_named_by_their_paths() {
    let project =
        Project::with(&[("bank/smoke/start", SIM), ("shop/smoke/start", SIM), ("shop/smoke/stop", SIM)]);
    assert_eq!(project.list(""), ["bank/smoke/start", "shop/smoke/start", "smoke/stop"]);
    assert!(project.suite("bank/", 0).contains("1 passed"));
}

fn long_scenarios_are_ignored_by_cargo_test_and_left_to_the_profiles_of_nextest() {
    let [long, heavy] = ["long", "heavy"].map(|tag| format!("{SIM}\ntags = ['{tag}']"));
    let project = Project::with(&[("a/heavy", &heavy), ("a/long", &long), ("a/short", SIM)]);
    assert!(project.suite("", 0).contains("1 passed; 0 failed; 2 ignored"));
    assert_eq!(project.list("--ignored"), ["a/heavy", "a/long"]);
    assert!(project.suite("--include-ignored", 0).contains("3 passed"));

    let listed = |arguments| ended(project.command(arguments).env("NEXTEST", "1"), 0);
    assert!(listed("--list --format terse").contains("a/long@sim w=1 long"));
    assert!(!listed("--list --format terse --ignored").contains("a/"));
}

fn a_file_with_a_url_is_ignored_and_sends_nothing_even_among_the_ignored_tests() {
    let server = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    server.set_nonblocking(true).expect("it is open");
    let keys = format!(
        "worlds = ['inproc']
        node = [{{ name = 'n' }}]
        step = [{{ load = 'it' }}]
        load = [{{ id = 'it', from = 'n', model = 'closed', messages = 1, http.url = 'http://{}/' }}]",
        server.local_addr().expect("it is bound")
    );
    let project = Project::with_text(&keys);

    assert!(project.suite("", 0).contains("0 passed; 0 failed; 1 ignored"));
    assert!(project.suite("--include-ignored", 101).contains("it sends to a `url`"));
    assert!(server.accept().is_err(), "the load has connected");
}

fn a_test_whose_simulation_stands_still_fails_and_leaves_a_folder_that_replays() {
    let keys = format!("{SIM}\ntimeout = '2s'\nprocess = [{{ on = 'n', behaviour = 'spinner' }}]");
    let project = Project::with(&[("a/spins", &keys), ("a/waits", SIM)]);
    let named = "the busiest process is `spinner` on n";

    let text = project.suite("", 101);
    assert!(text.contains(named) && text.contains("1 passed; 1 failed"), "{text}");
    assert!(project.has("target/regatta/a-spins@sim-1/events.jsonl"), "{text}");
    let text = project.suite("regatta replay", 1);
    assert!(text.contains(named), "{text}");
}

fn a_process_that_blocks_a_node_in_another_os_process_is_named() {
    let keys = "worlds = ['process']\ntimeout = '8s'\nprocess = [{ on = 'n', behaviour = 'blocker' }]";
    let project = Project::with(&[("a/blocks", keys)]);
    let text = project.suite("regatta run", 1);
    assert!(text.contains("the busiest process is `blocker` on n, which does not yield"), "{text}");
    assert!(project.has("target/regatta/a-blocks@process-1/run.json"), "{text}");
}

fn a_run_that_fails_only_when_its_nodes_shut_down_leaves_a_folder() {
    let project = Project::with(&[("a/litters", "process = [{ on = 'n', behaviour = 'litterer' }]")]);
    let text = project.suite("regatta run", 1);
    assert!(text.contains("always on: nothing is left"), "{text}");
    assert!(project.has("target/regatta/a-litters@inproc-1/run.json"), "{text}");
}

fn a_node_in_another_os_process_keeps_its_data_and_reports_its_macros() {
    keeps_its_data_and_reports_its_macros("regatta run");
}

fn a_node_in_a_container_keeps_its_data_and_reports_its_macros() {
    keeps_its_data_and_reports_its_macros("regatta run --world docker --time-factor 4");
}

fn keeps_its_data_and_reports_its_macros(command: &str) {
    let project = Project::with(&[("a/notes", "")]);
    let [call, restart] = ["{ call = { from = 'n', to = 'diarist' } }", "{ restart = { node = 'n' } }"];
    let text = format!(
        "about = 'x'\nworlds = ['process']\nfault_points = 1\nnode = [{{ name = 'n' }}]\n\
         process = [{{ on = 'n', behaviour = 'diarist' }}]\n\
         step = [{call}, {restart}, {call}, {{ heal = 'all' }}, {call}, {restart}, {call}, {restart}]"
    );
    fs::write(project.0.path().join("scenarios/a/notes.toml"), text).expect("the file is written");

    let text = project.suite(command, 1);
    assert!(text.contains("always on: the diary is short") && text.contains(file!()), "{text}");
    assert!(text.contains("first on `n`") && text.contains("it reads FF--"), "{text}");
}

/// Only the operation that the killed client had invoked explains the sums that the other client sees.
fn an_operation_that_ends_with_its_node_counts_in_every_world() {
    let text = r#"
        about = "x"
        worlds = ["sim", "inproc", "process"]
        node = [{ name = "n", count = 2 }]
        process = [{ on = "n1", behaviour = "sum", label = "sum", global = "the/sum" }]
        step = [
            { await = "nodes.all(n, 'the/sum' in n.names)" },
            { spawn = { from = "n2", on = "n2", factory = "adder", label = "a", args = { timeout_ms = 600000 } } },
            { await = "received.sum.messages == 1" },
            { kill = { node = "n2" } },
            { spawn = { from = "n1", on = "n1", factory = "adder", label = "b", args = { timeout_ms = 600000 } } },
            { await = "received.sum.messages > 3" },
        ]
        expect = [{ id = "linearizable", history = "adder" }]
    "#;
    let project = Project::with(&[("a/adds", "")]);
    fs::write(project.0.path().join("scenarios/a/adds.toml"), text).expect("the file is written");

    let text = project.suite("", 0);
    assert!(text.contains("3 passed"), "{text}");
}

fn a_run_fails_if_most_operations_do_and_its_file_can_demand_more_or_less() {
    let project = |more: &str| {
        let client = "process = [{ on = 'n', behaviour = 'unlucky', args = { every_ms = 5 } }]";
        let expect = format!("expect = [{{ id = 'right', history = 'unlucky'{more} }}]");
        Project::with(&[("a/it", &format!("{SIM}\n{client}\n{expect}"))])
    };

    let text = project("").suite("regatta run", 1);
    assert!(text.contains("operations of `unlucky` were answered while no fault was in force"), "{text}");
    project(", answered = '5%'").suite("regatta run", 0);

    let demanding = project(", answered = '90%'");
    assert!(demanding.suite("regatta run", 1).contains("were answered, and `answered` is 0.9"));
    project(", answered = '15%'").suite("regatta explore --seeds 1..4", 0);
}
