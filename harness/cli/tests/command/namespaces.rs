//! Programs as nodes of the world `namespace`. They need only a shell and Python.

use std::fs;
use std::process::{Child, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::folder::{Ended, Folder};
use crate::signals::send;

/// Two nodes that each serve their data folder, with a file that has their name.
const WEB: &str = r#"
about = "x"
node = [{ name = "web", count = 2 }]

[[process]]
on = "web"
command = ["python3", "-m", "http.server", "80"]
files."about/me" = "{{name}} is {{number}} of {{all}}"
lists.all = { of = "web", each = "{{name}}={{ip}}", join = " " }
ready = { http = { port = 80, path = "/about/me" }, contains = "{{name}}" }
"#;

const SHARES_PROJECT: &str = "shared_paths = ['{{project}}']\n";

pub(crate) fn run(text: &str) -> (Ended, Folder) {
    let folder = Folder::new();
    folder.write("it.toml", text);
    (folder.regatta(["run", "it.toml", "--time-factor", "3", "--explain", "--report", "runs"]), folder)
}

#[track_caller]
pub(crate) fn passes(text: &str) -> Folder {
    let (ended, folder) = run(text);
    assert_eq!(ended.code, Some(0), "{}", ended.text);
    folder
}

#[track_caller]
pub(crate) fn fails(text: &str, with: &[&str]) {
    let (ended, _) = run(text);
    assert!(ended.code == Some(1) && with.iter().all(|part| ended.text.contains(part)), "{}", ended.text);
}

pub(crate) fn kept(folder: &Folder, name: &str) -> Vec<u8> {
    let mut runs = fs::read_dir(folder.path().join("runs")).expect("runs").flatten();
    runs.find_map(|run| fs::read(run.path().join(name)).ok()).expect(name)
}

/// A step that runs a line of a shell on a node, until it succeeds.
pub(crate) fn shell(on: &str, line: &str) -> String {
    format!("[[step]]\nrun = {{ on = '{on}', command = ['sh', '-c', '''{line} '''], retry = true }}\n")
}

/// The same with one attempt.
pub(crate) fn once(on: &str, line: &str) -> String {
    shell(on, line).replace(", retry = true", "")
}

fn fetch(url: &str) -> String {
    format!(r#"python3 -c "import urllib.request as r; print(r.urlopen('{url}', timeout=2).read())""#)
}

pub(crate) fn one_program(keys: &str) -> String {
    format!("about = 'x'\nnode = [{{ name = 'n' }}]\n[[process]]\non = 'n'\n{keys}\n")
}

#[test]
fn each_node_is_a_machine_without_root_and_without_a_route_out() {
    let steps = [
        shell(
            "web1",
            &format!("{} | grep 'web2 is 2 of web1=10.77.0.1 web2=10.77.0.2'", fetch("http://web2/about/me")),
        ),
        shell("web", r#"test "$(uname -n)" = {{name}} && test "$(id -u)" != 0 && test "$PWD" = {{data}}"#),
        // Below the heading, there are only the nodes' network, multicast and broadcast.
        shell("web", "test $(cut -f2 /proc/net/route | paste -sd,) = Destination,00004D0A,000000E0,FFFFFFFF"),
        shell("web", "test -z \"$REGATTA_NODE\" && test $(ls /proc | grep -c '^[0-9]') -lt 12"),
    ];
    passes(&(WEB.to_owned() + &steps.concat()));
}

#[test]
fn a_partition_meets_the_packets_of_programs_and_the_capture_has_them() {
    let fetch = fetch("http://web2/about/me");
    let cut = "[[step]]\nfault = { isolate = 'web2' }\n";
    let steps =
        [cut, &shell("web1", &format!("! {fetch}")), "[[step]]\nheal = 'all'\n", &shell("web1", &fetch)];
    let packets = kept(&passes(&(WEB.to_owned() + &steps.concat())), "packets.pcapng");

    let packets = String::from_utf8_lossy(&packets);
    assert!(packets.contains("dropped by") && packets.contains("GET /about/me"));

    let (idle, _) = run(&format!("{WEB}{cut}[[step]]\nsleep = '100ms'"));
    assert!(idle.code != Some(0) && idle.text.contains("invalid"), "{}", idle.text);
}

#[test]
fn faults_and_steps_reach_all_processes_of_a_node_and_the_set_up_runs_once() {
    // The writer has left the program's session, as a daemon's workers do.
    let program = r#"
setup = [["sh", "-c", "echo >>set-ups"], ["touch", "starts"]]
command = ["sh", "-c", "trap 'touch stopped; exit 3' INT; echo >>starts; setsid sh -c 'while echo >>ticks; do sleep 0.02; done' & while sleep 0.02; do :; done"]
stop_signal = "INT"
stop_status = 3
"#;
    let ticks = "a=$(wc -l <{{n.data}}/ticks) && sleep 0.5 && test $a";
    let (stands, ticks) = (
        format!("{ticks} = $(wc -l <{{{{n.data}}}}/ticks)"),
        format!("{ticks} != $(wc -l <{{{{n.data}}}}/ticks)"),
    );
    let steps =
        [("pause", &stands), ("resume", &ticks), ("kill", &stands), ("start", &ticks), ("stop", &stands)];
    let steps =
        steps.map(|(verb, check)| format!("[[step]]\n{verb} = {{ node = 'n' }}\n{}", shell("other", check)));

    let file = one_program(program).replace("{ name = 'n' }", "{ name = 'n' }, { name = 'other' }");
    let counts = "cd {{n.data}} && test -e stopped && test $(wc -l <set-ups)$(wc -l <starts) = 12";
    passes(&(file + &shell("other", &ticks) + &steps.concat() + &shell("other", counts)));
}

#[test]
fn a_node_goes_on_after_pauses_that_overlap() {
    let steps =
        "[[step]]\nfault = { pause = 'n' }\n[[step]]\nfault = { pause = 'n' }\n[[step]]\nheal = 'all'\n";
    passes(&(one_program("command = ['sleep', '99']") + steps + &shell("n", "true")));
    passes(&format!(
        "about = 'x'\nworlds = ['process']\nnode = [{{ name = 'n' }}]\n{steps}[[step]]\nbarrier = true"
    ));
}

#[test]
fn a_program_that_does_not_run_as_it_should_fails_the_run_with_its_last_words() {
    let waits = "[[step]]\nsleep = '2s'";
    for (keys, with) in [
        ("command = ['sh', '-c', 'echo no config >&2; exit 7']", &["exit status: 7", "no config"][..]),
        ("command = ['true']\nready = { port = 1 }", &["`true` has ended by itself"]),
        ("command = ['sleep', '99']\nstates.x = { command = ['no-such-tool'] }", &["cannot be probed"]),
        ("command = ['no-such-program']", &["`no-such-program` is not found"]),
        (
            "command = ['sleep', '99']\nsetup = ['sh', '-c', 'echo disk full; false']",
            &["its set-up", "disk full"],
        ),
        ("command = ['sleep', '99']\nready = { port = 1, within = '100ms' }", &["is not ready", "refused"]),
        ("command = ['sh', '-c', 'echo hello; sleep 99']\nhistory = 'jepsen'", &["has printed \"hello\""]),
        ("command = ['printf', '0 :invoke :read nil\\n0 :ok :read 1\\n']\nhistory = 'jepsen'", &["flush"]),
    ] {
        fails(&(one_program(keys) + waits), with);
    }
}

#[test]
fn stop_waits_for_the_service_below_a_script_and_notices_its_crash() {
    let stop = "ready = { command = ['test', '-e', 'up'] }\n[[step]]\nstop = { node = 'n' }\n";
    let service = |handler: &str| format!(r#"trap "{handler}" TERM; touch up; while :; do sleep 0.02; done"#);

    let script = format!("sh -c '{}'; :", service("sleep 0.5; touch {{project}}/clean; exit"));
    let program = one_program(&format!("command = ['sh', '-c', '''{script}''']\n{stop}"));
    let folder = passes(&format!("{SHARES_PROJECT}{program}"));
    assert!(folder.path().join("clean").exists());

    let crashes = service("kill -ABRT $$");
    fails(
        &one_program(&format!("command = ['sh', '-c', '{crashes}']\n{stop}")),
        &["crashed in its shutdown"],
    );
}

#[test]
fn a_program_must_be_ready_again_after_a_crash() {
    let ready = "ready = { command = ['sh', '-c', 'test $(wc -l <starts) = 1'], within = '1s' }";
    let program = one_program(&format!("command = ['sh', '-c', 'echo >>starts; sleep 99']\n{ready}"));
    // Otherwise a probe could come before the second start has written its line.
    let crash = shell("n", "echo >>starts") + "[[step]]\nfault = { crash = 'n' }";
    fails(&format!("calm = '1s'\n{program}{crash}"), &["is not ready"]);
}

#[test]
fn a_step_checks_the_status_and_the_output_of_its_command() {
    let file = one_program("command = ['sleep', '99']");
    let step = |keys: &str| format!("{file}[[step]]\nid = 'it'\nrun = {{ on = 'n', {keys} }}\n");

    // No shell reads an argument.
    passes(&(step("command = ['echo', '$HOME; *']") + "[[step]]\nawait = \"steps.it.reply == '$HOME; *'\""));
    fails(&step("command = ['echo', 'replica'], contains = 'primary'"), &["lacks \"primary\"", "replica"]);
    fails(&step("command = ['false']"), &["on `n`, `false` has ended with exit status: 1"]);
    fails(&(step("command = ['sleep', '99']") + "within = '100ms'"), &["may have had an effect"]);
}

#[test]
fn a_fault_aims_at_the_state_that_a_command_reports() {
    let states = "states.second = { command = ['test', '{{number}}', '=', '2'] }\n";
    let steps = "[[step]]\nawait = \"nodes.exists(n, 'second' in n.states)\"\n\
                 [[step]]\nkill = { node = { in_state = 'second' } }\n\
                 [[step]]\nawait = \"nodes.all(n, n.running == (n.name == 'web1'))\"";
    passes(&format!("{WEB}{states}{steps}"));
}

/// A client writes 1. Then one on another node reads this value, with the same number for its process.
fn write_and_read(value: u32) -> String {
    format!(
        r#"
about = "x"
node = [{{ name = "a" }}, {{ name = "b" }}]
step = [{{ run = {{ on = "b", command = ["test", "-e", "done"], retry = true }} }}, {{ sleep = "500ms" }}]
expect = [{{ id = "it", history = "jepsen" }}]

[[process]]
on = "a"
label = "writer"
command = ["sh", "-c", "echo 0 :invoke :write 1; echo 0 :ok :write 1; touch done"]
history = "jepsen"
ready = {{ command = ["test", "-e", "done"] }}

[[process]]
on = "b"
label = "reader"
command = ["sh", "-c", "echo 0 :invoke :read nil; printf '0 :ok :read {value}'; touch done"]
history = "jepsen"
"#
    )
}

#[test]
fn the_histories_of_several_programs_are_checked_as_one() {
    let history = kept(&passes(&write_and_read(1)), "history-jepsen.edn");
    assert!(String::from_utf8_lossy(&history).contains(":process 1, :type :ok, :f :read, :value 1"));
    fails(&write_and_read(2), &["the history violates `jepsen`", "reader: read"]);
}

#[test]
fn a_finding_in_real_time_says_how_often_it_came_back() {
    let folder = Folder::new();
    folder.write("it.toml", write_and_read(2));
    let ended = folder.regatta(["explore", "it.toml", "--seeds", "0..1", "--no-shrink", "--report", "runs"]);
    assert!(ended.code == Some(1) && ended.text.contains("came back in 4 of 4 runs"), "{}", ended.text);

    let shrunk = folder.regatta(["shrink", "it.toml", "--runs", "3", "--out", "small.toml"]);
    assert!(shrunk.code == Some(0) && shrunk.text.contains("--world namespace"), "{}", shrunk.text);
}

#[test]
fn bench_shows_what_each_node_has_used() {
    let load = "[[load]]\nid = 'get'\nfrom = 'user'\nhttp = { to = 'web', port = 80, path = '/about/me' }\n\
                model = 'closed'\nin_flight = 1\nmessages = 200\n[[step]]\nload = 'get'";
    let folder = Folder::new();
    folder.write("it.toml", WEB.replace("count = 2 }", "count = 2 }, { name = 'user' }") + load);
    let ended = folder.regatta(["bench", "it.toml", "--rounds", "1"]);

    let cells = |node: &str| {
        let row = ended.text.lines().find_map(|line| line.split_once(&format!(" {node} ")));
        let cells = row.unwrap_or_else(|| panic!("{}", ended.text)).1.split_whitespace();
        cells.filter_map(|cell| cell.parse().ok()).collect::<Vec<f64>>()
    };
    let (web, switch) = (cells("web1"), cells("(switch)"));
    assert!(web[0] > 0.0 && web.last() > Some(&1.0) && switch[0] > 0.0, "{}", ended.text);
}

#[test]
fn check_runs_nothing_and_other_worlds_are_unsupported() {
    let folder = Folder::new();
    let file = one_program("command = ['touch', '{{project}}/ran']") + "[[step]]\nsleep = '1s'";
    folder.write("it.toml", format!("worlds = ['process']\n{SHARES_PROJECT}{file}"));

    assert_eq!(folder.regatta(["check", "it.toml"]).code, Some(0));
    let ended = folder.regatta(["run", "it.toml"]);
    assert!(ended.text.contains("needs the world `namespace`"), "{}", ended.text);
    assert!(!folder.path().join("ran").exists());
}

#[test]
fn where_namespaces_are_forbidden_the_run_names_the_remedy() {
    let folder = Folder::new();
    folder.write("it.toml", one_program("command = ['sleep', '99']") + "[[step]]\nsleep = '1s'");
    // The limit is that of a namespace which this test makes.
    let forbid = "echo 0 >/proc/sys/user/max_user_namespaces && exec \"$0\" run it.toml 2>&1";
    let mut command = std::process::Command::new("unshare");
    command
        .args(["--map-root-user", "sh", "-c", forbid, env!("CARGO_BIN_EXE_regatta")])
        .current_dir(folder.path());

    let text = String::from_utf8(command.output().expect("it starts").stdout).expect("text");
    assert!(text.contains("unsupported") && text.contains("apparmor_restrict_unprivileged_userns"), "{text}");
}

/// The processes whose current folder is below this one. That includes the harness's own above each node.
fn processes_in(folder: &Folder) -> usize {
    let all = fs::read_dir("/proc").expect("processes").flatten();
    all.filter(|it| fs::read_link(it.path().join("cwd")).is_ok_and(|cwd| cwd.starts_with(folder.path())))
        .count()
}

#[track_caller]
fn wait_until(holds: impl Fn() -> bool) {
    let begun = Instant::now();
    while !holds() {
        assert!(begun.elapsed() < Duration::from_secs(60), "it never holds");
        sleep(Duration::from_millis(20));
    }
}

#[test]
fn nothing_outlives_a_run_that_is_interrupted_or_killed() {
    let folder = Folder::new();
    let program = one_program("command = ['sh', '-c', 'setsid sleep 99 & sleep 99']");
    let file = program.replace("{ name = 'n' }", "{ name = 'n' }, { name = 'other' }");
    let steps = "[[step]]\npause = { node = 'n' }\n".to_owned()
        + &shell("other", "touch {{project}}/paused; sleep 99");
    folder.write("it.toml", format!("{SHARES_PROJECT}{file}{steps}within = '1min'"));
    let temporary = folder.write("tmp/.keep", "").with_file_name("");
    let left = || fs::read_dir(&temporary).expect("a folder").count() - 1;

    // The folder that the kill leaves is removed by the next run.
    for (signal, folders) in [("-KILL", 1), ("-INT", 0)] {
        let mut command = folder.command();
        command
            .args(["run", "it.toml"])
            .env("TMPDIR", &temporary)
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let mut harness: Child = command.spawn().expect("it starts");
        wait_until(|| fs::remove_file(folder.path().join("paused")).is_ok());
        assert!(processes_in(&folder) > 7);

        send(signal, harness.id());
        harness.wait().expect("it ends");
        wait_until(|| processes_in(&folder) == 0);
        assert_eq!(left(), folders, "after {signal}");
    }
}
