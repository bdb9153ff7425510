//! Unmodified programs in `sim`: their world, their replays, their set-ups, and the limits of the harness.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use regatta_scenario::exit::{EXPECTATION_FAILED as FAIL, PASS, UNSUPPORTED, USAGE};

use crate::folder::Folder;

const IDLE: &str = "command = ['sleep', '9999']";
const RUN: &str = "run it.toml --world sim";
const CUT: &str = "{ fault = { power-cut = 'n', hold = '10ms' } }, { sleep = '1s' }";

/// A project whose file has these keys, and one program on the node `n`.
fn project(keys: &str, program: &str) -> Folder {
    let folder = Folder::new();
    folder.write(
        "it.toml",
        format!(
            "about = 'x'\nnode = [{{ name = 'n' }}]\n{keys}\n[[process]]\non = 'n'\nlabel = 'it'\n{program}"
        ),
    );
    folder
}

/// A step that runs a line of the shell.
fn shell(line: &str) -> String {
    format!("{{ run = {{ on = 'n', command = ['sh', '-c', '{line}'] }} }}")
}

#[track_caller]
fn regatta(folder: &Folder, arguments: &str, code: u8, wanted: &[&str]) -> String {
    let ended = folder.regatta(arguments.split(' '));
    assert_eq!(ended.code, Some(code.into()), "{}", ended.text);
    assert!(wanted.iter().all(|part| ended.text.contains(part)), "{wanted:?} in {}", ended.text);
    ended.text
}

/// The same after a line of the shell, and without root's right to read and change all files.
#[track_caller]
fn as_user(folder: &Folder, prelude: &str, arguments: &str, code: u8, wanted: &str) {
    let mut command = Command::new("unshare");
    command.args([
        "--map-user=7",
        "--map-group=7",
        "sh",
        "-c",
        &format!("{prelude}\nexec \"$0\" {arguments}"),
    ]);
    command.arg(env!("CARGO_BIN_EXE_regatta")).current_dir(folder.path());
    command.env("HOME", folder.path()).env_remove("REGATTA_RESULTS").env_remove("XDG_CACHE_HOME");

    let output = command.output().expect("the command starts");
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(code.into()) && text.contains(wanted), "{}: {text}", output.status);
}

/// A file of the only stored run.
fn stored(folder: &Folder, name: &str) -> String {
    let mut runs = fs::read_dir(folder.path().join("target/regatta")).expect("a run is stored").flatten();
    runs.find_map(|run| fs::read_to_string(run.path().join(name)).ok()).expect("its folder has the file")
}

fn compile(folder: &Folder, body: &str) {
    folder.write("it.c", format!("#include <unistd.h>\nint main(void) {{ {body} }}"));
    assert!(
        Command::new("cc")
            .args(["it.c", "-o", "it"])
            .current_dir(folder.path())
            .status()
            .expect("cc runs")
            .success()
    );
}

#[test]
fn a_file_keeps_its_world_unless_the_command_or_the_file_chooses_sim() {
    let is_simulated = format!("step = [{}]", shell("test {{data}} = /regatta/data/n"));
    let folder = project(&is_simulated, IDLE);
    regatta(&folder, "run it.toml --time-factor 4", FAIL, &["--world namespace"]);
    regatta(&folder, RUN, PASS, &[]);

    regatta(&project(&format!("worlds = ['sim']\n{is_simulated}"), IDLE), "run it.toml", PASS, &[]);
    let only_real = project(&format!("worlds = ['namespace']\n{is_simulated}"), IDLE);
    regatta(&only_real, RUN, USAGE, &["does not list the `sim` world"]);
}

#[test]
fn a_host_that_forbids_namespaces_is_unsupported_and_gets_the_remedy() {
    let folder = project("step = [{ sleep = '1s' }]", IDLE);
    // A user that is not mapped may not make a further namespace (user_namespaces(7)).
    let mut command = Command::new("unshare");
    command.args(["--user", env!("CARGO_BIN_EXE_regatta")]).args(RUN.split(' ')).current_dir(folder.path());

    let output = command.output().expect("the command starts");
    assert_eq!(output.status.code(), Some(UNSUPPORTED.into()), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("sysctl"), "{output:?}");
}

#[test]
fn steps_reach_all_processes_of_a_program() {
    let program = r#"command = ["sh", "-c", "setsid sh -c 'while sleep 1; do echo >tick; done' & wait"]"#;
    let ticks = shell("rm -f tick; sleep 2; test -e tick");
    let is_still = shell("rm -f tick; sleep 2; test ! -e tick");
    let steps = format!(
        "step = [{ticks}, {{ pause = {{ process = 'it' }} }}, {is_still}, {{ resume = {{ process = 'it' }} }}, {ticks},
                 {{ kill = {{ process = 'it' }} }}, {is_still}, {{ restart = {{ node = 'n' }} }}, {ticks}, {{ stop = {{ node = 'n' }} }}]"
    );
    regatta(&project(&steps, program), &format!("{RUN} --twice"), PASS, &[]);
}

#[test]
fn a_failure_replays_from_a_moved_project_until_its_script_changes() {
    let folder = project("step = [{ sleep = '5s' }]", "command = ['sh', '{{project}}/it.sh']");
    folder.write("it.sh", "od -N4 /dev/urandom; sleep 2; echo broken; exit 3");
    regatta(&folder, RUN, FAIL, &["exit status: 3", "shrink it.toml --world sim"]);
    assert!(stored(&folder, "system-calls.txt").contains("execve("));
    assert!(stored(&folder, "log.txt").contains("it: broken"));

    let moved = folder.path().join("elsewhere");
    fs::create_dir(&moved).expect("a folder");
    for name in ["it.toml", "it.sh", "target"] {
        fs::rename(folder.path().join(name), moved.join(name)).expect("it moves");
    }
    let replay = || folder.command().current_dir(&moved).arg("replay").output().expect("the command starts");
    let same = replay();
    assert!(String::from_utf8_lossy(&same.stdout).contains("as recorded: the same run"), "{same:?}");

    folder.write("elsewhere/it.sh", "sleep 99");
    let mended = replay();
    assert!(mended.status.success(), "{mended:?}");
    assert!(String::from_utf8_lossy(&mended.stderr).contains("stored run: `it.sh`\n"), "{mended:?}");
}

#[test]
fn a_run_that_diverges_neither_passes_nor_fails_and_names_its_first_other_call() {
    for status in [0, 1] {
        let step = shell(&format!("cd {{{{project}}}}/shared; echo >>count; wc count; exit {status}"));
        let folder = project(&format!("shared_paths = ['{{{{project}}}}/shared']\nstep = [{step}]"), IDLE);
        folder.write("shared/count", "");
        regatta(&folder, &format!("{RUN} --twice"), UNSUPPORTED, &["do not repeat", "the runs part at line"]);
        assert_ne!(stored(&folder, "system-calls.txt"), stored(&folder, "second-system-calls.txt"));
        if status == 1 {
            regatta(&folder, "explore it.toml --world sim --seeds 0..1", UNSUPPORTED, &["do not repeat"]);
        }
    }
}

#[test]
fn a_call_that_is_not_modelled_is_a_limit_whatever_the_program_does_next() {
    for next in ["return 1;", "pause();"] {
        let folder = project("step = [{ sleep = '1s' }]", "command = ['{{project}}/it']");
        // That is `ptrace`.
        compile(&folder, &format!("syscall(101, 0, 0, 0, 0); {next}"));
        regatta(&folder, RUN, UNSUPPORTED, &["a limit of the harness", "--world namespace"]);
        regatta(&folder, "explore it.toml --world sim --seeds 2..3", UNSUPPORTED, &["does not model"]);
    }
}

#[test]
fn a_set_up_is_reused_until_a_file_changes_that_it_has_read() {
    let steps = format!("step = [{CUT}, {}]", shell("cat written copy; ls -li; exit 1"));
    let folder = project(
        &steps,
        &format!("{IDLE}\nfiles.written = 'kept '\nsetup = ['cp', '{{{{project}}}}/schema', 'copy']"),
    );
    let entries = || -> Vec<u64> {
        let all = fs::read_dir(folder.path().join(".cache/regatta/setups")).expect("a cache").flatten();
        let entries = all.filter(|it| it.path().extension().is_some_and(|it| it == "setup"));
        entries.map(|it| it.metadata().expect("it exists").ino()).collect()
    };

    folder.write("schema", "first\n");
    regatta(&folder, RUN, FAIL, &["kept first"]);
    let made = entries();
    regatta(&folder, "replay", FAIL, &["as recorded: the same run"]);
    assert!(made.len() == 1 && entries() == made);
    assert!(!stored(&folder, "system-calls.txt").contains("schema"));

    folder.write("schema", "other\n");
    regatta(&folder, "replay", FAIL, &["kept other", "stored run: `schema`"]);
}

#[test]
fn a_set_up_that_leaves_more_than_its_data_folder_runs_each_time() {
    for (setup, check) in [
        ("echo >/tmp/left", "test -e /tmp/left"),
        ("mkdir /run/left", "test -e /run/left"),
        ("echo >/dev/shm/left", "test -e /dev/shm/left"),
        ("mkfifo left", "test -p left"),
        (r#"setsid sh -c "sleep 2; echo >late" & sleep 1"#, "sleep 2; test -e late"),
    ] {
        let folder = project(
            &format!("step = [{}]", shell(check)),
            &format!("{IDLE}\nsetup = ['sh', '-c', '{setup}']"),
        );
        regatta(&folder, RUN, PASS, &[]);
    }
}

#[test]
fn explore_cuts_the_power_of_a_program_and_its_file_fails_again() {
    // The mark is durable before the data that it stands for.
    let script = "if [ -e mark ]; then test -s data || exit 7; else echo >data; echo >mark; sync mark .; fi; exec sleep 9999";
    let folder = project("step = [{ sleep = '1s' }]", &format!("command = ['sh', '-c', '{script}']"));
    let search =
        "explore it.toml --world sim --faults power-cut --seeds 1..30 --jobs 1 --fail-fast --no-shrink";
    regatta(&folder, search, FAIL, &["exit status: 7"]);
    regatta(&folder, "shrink --runs 5 --out small.toml", PASS, &["--world sim"]);
    regatta(&folder, "run small.toml", FAIL, &["exit status: 7"]);
}

#[test]
fn a_power_cut_that_cannot_reach_the_data_gives_no_pass() {
    for (before, code, wanted) in [
        ("mkdir d; chmod 0 d", UNSUPPORTED, "cannot reach the data folder of `n`"),
        ("echo >/tmp/db; sync /tmp/db", UNSUPPORTED, "`/tmp/db` is outside the data folder"),
    ] {
        as_user(&project(&format!("step = [{}, {CUT}]", shell(before)), IDLE), "", RUN, code, wanted);
    }
}

#[test]
fn a_power_cut_empties_tmp_and_a_crash_does_not() {
    let write = shell("echo >db; echo >/tmp/log");
    for (fault, check) in
        [(CUT.to_owned(), "! test -e /tmp/log"), (CUT.replace("power-cut", "crash"), "test -e /tmp/log")]
    {
        regatta(&project(&format!("step = [{write}, {fault}, {}]", shell(check)), IDLE), RUN, PASS, &[]);
    }
}

#[test]
fn a_power_cut_reaches_protected_files_and_the_run_keeps_them() {
    let before = shell("mkdir d; echo >d/key; sync; cd d; seq 99999 >key; chmod 0 key; chmod 500 .");
    let folder = project(&format!("step = [{before}, {CUT}, {}]", shell("false")), IDLE);
    as_user(&folder, "", RUN, FAIL, "`d/key` has");
    as_user(&folder, "", "replay", FAIL, "as recorded: the same run");
}

#[test]
fn a_replay_names_the_settings_of_the_shell_that_have_changed() {
    let folder = project(&format!("step = [{}]", shell("ulimit -n; ls -ld; false")), IDLE);
    as_user(&folder, "umask 022", RUN, FAIL, "drwxr-xr-x");
    as_user(&folder, "umask 077", "replay", FAIL, "`umask`");
    as_user(&folder, "ulimit -n 500", "replay", FAIL, "`ulimit -Hn`");
}

#[test]
fn a_program_that_refuses_its_probe_is_told_where_to_listen() {
    let folder =
        project("step = [{ sleep = '1s' }]", &format!("{IDLE}\nready = {{ port = 80, within = '1s' }}"));
    regatta(&folder, RUN, FAIL, &["listens at `0.0.0.0`", "it has printed nothing"]);
}

#[test]
fn bench_refuses_simulated_programs() {
    let load = "load = [{ id = 'get', from = 'n', http = { to = 'n', port = 80, path = '/' }, model = 'open', rate = 10, duration = '1s' }]\nstep = [{ load = 'get' }]";
    regatta(
        &project(load, IDLE),
        "bench it.toml --world sim",
        USAGE,
        &["computes in no time", "`namespace`"],
    );
}

#[test]
fn nothing_is_left_after_the_command_is_killed() {
    let folder = project(
        "timeout = '1h'\nstep = [{ sleep = '50min' }]",
        "command = ['sh', '-c', 'mkdir -p a/b; chmod 500 a; while sleep 0.001; do echo >up; done']",
    );
    let temporary = Folder::new();
    let mut command = folder.command();
    command.args(RUN.split(' ')).env("TMPDIR", temporary.path()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut child = command.spawn().expect("the command starts");

    let folders = || fs::read_dir(temporary.path()).expect("it exists").flatten();
    let has_started = eventually(|| folders().any(|it| it.path().join("n/up").exists()));
    let processes = descendants(&child.id().to_string());
    child.kill().expect("it runs");
    child.wait().expect("it ends");

    assert!(has_started && processes.len() >= 4, "{processes:?}");
    // A process that only waits to be reaped has no program.
    assert!(eventually(|| processes.iter().all(|pid| fs::read_link(format!("/proc/{pid}/exe")).is_err())));
    assert!(eventually(|| folders().count() == 0));
}

#[test]
fn no_disk_of_a_finding_is_left_after_a_search_is_killed() {
    let program = "command = ['sh', '-c', 'test ! -e db && echo >db && sync && exec sleep 9999']";
    let folder = project("step = [{ sleep = '1s' }]", program);
    let temporary = Folder::new();
    let mut command = folder.command();
    command.args("explore it.toml --world sim --faults power-cut --seeds 1..9999 --jobs 1".split(' '));
    command.env("TMPDIR", temporary.path()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut child = command.spawn().expect("the command starts");

    let has_disk = || {
        let folders = fs::read_dir(temporary.path()).expect("it exists").flatten();
        let mut entries = folders.flat_map(|it| fs::read_dir(it.path())).flatten().flatten();
        entries.any(|it| it.file_name().to_string_lossy().starts_with("n@"))
    };
    let had_disk = eventually(has_disk);
    child.kill().expect("it runs");
    child.wait().expect("it ends");
    assert!(had_disk && eventually(|| !has_disk()));
}

fn descendants(parent: &str) -> Vec<String> {
    let all = fs::read_dir("/proc").expect("it is mounted").flatten();
    let line = format!("\nPPid:\t{parent}\n");
    let children =
        all.filter(|it| fs::read_to_string(it.path().join("status")).is_ok_and(|text| text.contains(&line)));
    let children = children.map(|it| it.file_name().to_string_lossy().into_owned());
    children.flat_map(|child| descendants(&child).into_iter().chain([child])).collect()
}

fn eventually(holds: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !holds() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(20));
    }
    holds()
}

#[test]
fn a_program_has_an_address_outside_the_loopback_range_as_in_a_namespace() {
    let step = shell("test {{ip}} = 10.77.0.1 && getent ahostsv4 n | grep -F {{ip}} && grep -F {{ip}} seen");
    let program = format!("{IDLE}\nsetup = ['cp', '/etc/hosts', 'seen']");
    regatta(&project(&format!("step = [{step}]"), &program), RUN, PASS, &["1 passed"]);
}

#[test]
fn a_node_may_have_the_name_of_its_program() {
    let folder = Folder::new();
    let process = format!("process = [{{ on = 'sleep', {IDLE} }}]");
    folder.write(
        "it.toml",
        format!("about = 'x'\nnode = [{{ name = 'sleep' }}]\n{process}\nstep = [{{ sleep = '1s' }}]"),
    );
    regatta(&folder, RUN, PASS, &[]);
}

#[test]
fn a_failure_names_the_sides_of_a_partition_also_in_junit() {
    let folder = Folder::new();
    let keys = "step = [{ fault = { partition = 'one' } }, { await = 'nodes.size() == 0', within = '1s' }]";
    let process = format!("process = [{{ on = 'n', {IDLE} }}]");
    folder.write("it.toml", format!("about = 'x'\nnode = [{{ name = 'n', count = 2 }}]\n{process}\n{keys}"));
    let text = regatta(&folder, &format!("{RUN} --junit it.xml"), FAIL, &[]);
    assert!(text.contains("the sides n1 | n2") || text.contains("the sides n2 | n1"), "{text}");

    let tests = fs::read_to_string(folder.path().join("it.xml")).unwrap();
    assert!(
        tests.contains("<testcase name=\"it in sim, seed 1\"") && tests.contains("<failure message=\"step"),
        "{tests}"
    );
}

#[test]
fn the_end_of_a_go_program_is_explained_by_its_fatal_line_and_not_by_its_stack() {
    let frames = "goroutine 1 [running]:\nglog.Fatalf(...)\n\tglog.go:1200\nmain.load(0x0, {0x1, 0x2})\n\tmain.go:12 +0x5\n";
    let output = format!(
        "I0101 00:00:00.5 main.go:9] no error\nF0101 00:00:01.0 main.go:12] the index is gone\n{frames}{frames}"
    );
    let program =
        format!("command = ['sh', '-c', 'sleep 1; cat output >&2; exit 255']\nfiles.output = '''{output}'''");
    let folder = project("step = [{ sleep = '2s' }]", &program);
    regatta(&folder, RUN, FAIL, &["the index is gone"]);
}
