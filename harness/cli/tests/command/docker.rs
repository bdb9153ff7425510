//! The world `docker`: what its containers are, and that nothing is left of them. Most of these tests need an engine, and those
//! in `hosts` the two of `scripts/hosts`.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

/// Longer than anything here takes; it only keeps a fault from hanging.
const PATIENCE: Duration = Duration::from_secs(120);
const REGATTA: &str = env!("CARGO_BIN_EXE_regatta");

const THREE: &str = "about = \"x\"\nworlds = [\"process\"]\ntimeout = \"1h\"\n[[node]]\nname = \"n\"\ncount = 3\n\
                     [[step]]\nawait = \"nodes.all(n, n.members.size() == 3)\"\nwithin = \"1m\"\n";
const FREEZE_AND_WAIT: &str = "[[step]]\npause = { node = \"n3\" }\n[[step]]\nsleep = \"1h\"\n";

/// A folder with the scenario `s.toml`: three nodes, and then these steps.
fn scenario(steps: &str) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    fs::write(folder.path().join("s.toml"), format!("{THREE}{steps}")).expect("written");
    folder
}

fn command(program: impl AsRef<Path>, folder: &TempDir, options: &[&str]) -> Command {
    let mut command = Command::new(program.as_ref());
    command.args(["run", "s.toml", "--world", "docker"]).args(options).current_dir(folder);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// A harness that runs. A test that fails does not leave it.
struct Harness(Option<Child>);

impl Harness {
    fn start(folder: &TempDir, options: &[&str]) -> (Self, u32) {
        let child = command(REGATTA, folder, options).spawn().expect("the command starts");
        let id = child.id();
        (Self(Some(child)), id)
    }

    fn signal(&self, name: &str) {
        let id = self.0.as_ref().expect("it runs").id().to_string();
        assert!(
            Command::new("kill").args([&format!("-{name}"), &id]).status().expect("kill is there").success()
        );
    }

    fn ends_with(mut self, code: Option<i32>) -> String {
        checked(&self.0.take().expect("it runs").wait_with_output().expect("it ends"), code)
    }
}

impl Drop for Harness {
    fn drop(&mut self) {
        if self.0.is_some() {
            self.signal("INT");
            let _ended = self.0.take().map(Child::wait_with_output);
        }
    }
}

fn checked(output: &Output, code: Option<i32>) -> String {
    let text =
        format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), code, "{text}");
    text
}

/// Another run from start to end.
fn pass(options: &[&str]) -> String {
    Harness::start(&scenario(""), options).0.ends_with(Some(0))
}

fn docker(arguments: &[&str]) -> String {
    checked(&Command::new("docker").args(arguments).output().expect("the command `docker`"), Some(0))
}

/// The names of the objects of a harness that this command of `docker` lists.
fn listed(list: &[&str], harness: u32) -> Vec<String> {
    let name = if list.contains(&"ps") { "Names" } else { "Name" };
    let format = format!("--format={{{{.{name}}}}} {{{{.Label \"regatta.owner\"}}}}");
    let all = docker(&[list, &["--filter=label=regatta.owner", &format]].concat());
    let own = all.lines().filter(|line| line.rsplit('/').nth(1) == Some(&harness.to_string()));
    own.filter_map(|line| Some(line.split_once(' ')?.0.to_owned())).collect()
}

fn containers(status: &str, harness: u32) -> Vec<String> {
    listed(&["ps", &format!("--filter=status={status}")], harness)
}

/// Its containers, networks and volumes.
fn everything(harness: u32) -> Vec<String> {
    [["ps", "--all"], ["network", "ls"], ["volume", "ls"]]
        .iter()
        .flat_map(|list| listed(list, harness))
        .collect()
}

fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !holds() {
        assert!(begun.elapsed() < PATIENCE, "{what} after {PATIENCE:?}");
        std::thread::sleep(Duration::from_millis(200));
    }
}

/// Runs the command that a report shows after this label, with more arguments.
fn type_in(report: &str, label: &str, more: &str) -> String {
    let lines = report.lines().filter_map(|line| line.trim().strip_prefix(label));
    let inherited = std::env::var("PATH").expect("PATH is set");
    let path = format!("{}:{inherited}", Path::new(REGATTA).parent().expect("a folder").display());
    let run =
        |line: &str| Command::new("sh").args(["-c", &format!("{line} {more}")]).env("PATH", &path).output();
    let outputs: Vec<String> = lines.map(|line| checked(&run(line).expect("a shell"), Some(0))).collect();
    assert!(!outputs.is_empty(), "no `{label}` in {report}");
    outputs.concat()
}

#[test]
fn without_the_command_or_an_engine_the_outcome_is_unsupported_with_the_reason() {
    let folder = scenario("");
    let no_command = command(REGATTA, &folder, &[]).env("PATH", folder.path()).output().expect("it runs");
    let report = checked(&no_command, Some(69));
    assert!(report.contains("unsupported") && report.contains("needs the command `docker`"), "{report}");

    let socket = format!("unix://{}/none.sock", folder.path().display());
    let no_engine =
        command(REGATTA, &folder, &[]).env("DOCKER_HOST", socket).env_remove("DOCKER_CONTEXT").output();
    assert!(checked(&no_engine.expect("it runs"), Some(69)).contains("the Docker engine does not answer"));
}

#[test]
fn a_limit_that_the_engine_would_discard_is_unsupported() {
    for (fault, flag) in
        [("cpu-limit = 'n1', cpu = 0.5", "CpuCfsQuota"), ("out-of-memory = 'n1'", "MemoryLimit")]
    {
        let folder = scenario(&format!("[[step]]\nfault = {{ {fault} }}\n"));
        // A stand-in for the command, which knows only `docker info`.
        let script = format!("#!/bin/sh\necho '{{\"Name\": \"small\", \"{flag}\": false}}'\n");
        std::fs::write(folder.path().join("docker"), script).expect("it is written");
        let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(folder.path().join("docker"), executable).expect("it is ours");

        let output = command(REGATTA, &folder, &[]).env("PATH", folder.path()).output().expect("it runs");
        let report = checked(&output, Some(69));
        assert!(report.contains("the Docker engine of `small` discards the limit"), "{report}");
    }
}

#[test]
fn a_file_for_containers_runs_only_if_they_are_asked_for() {
    let folder = scenario("");
    fs::write(folder.path().join("s.toml"), THREE.replace("process", "docker")).expect("written");
    let output =
        Command::new(REGATTA).args(["run", "s.toml"]).current_dir(&folder).output().expect("it runs");
    assert!(checked(&output, Some(64)).contains("run it with --world docker"));
}

#[test]
fn faults_and_options_of_containers_are_refused_in_other_worlds() {
    let folder = scenario("[[step]]\nfault = { out-of-memory = \"n1\" }\n");
    let run = |options: &[&str]| {
        let mut command = Command::new(REGATTA);
        command
            .args(["run", "s.toml", "--world", "process"])
            .args(options)
            .current_dir(&folder)
            .output()
            .expect("it runs")
    };
    assert!(checked(&run(&[]), Some(69)).contains("the fault kind `out-of-memory` needs containers"));
    assert!(checked(&run(&["--keep"]), Some(64)).contains("are for the world `docker`, not `process`"));
}

#[test]
#[ignore = "needs a Docker engine"]
fn a_run_has_one_plain_container_for_each_node_and_leaves_nothing_after_ctrl_c() {
    let limits = "[[step]]\nfault = { cpu-limit = \"n3\", cpu = 0.5 }\n\
                  [[step]]\nfault = { memory-limit = \"n3\", memory = \"100MiB\" }\n";
    let folder = scenario(&format!("{limits}{FREEZE_AND_WAIT}"));
    let (harness, id) = Harness::start(&folder, &[]);
    until("no container is frozen", || containers("paused", id).len() == 1);

    assert_eq!(listed(&["ps", "--all"], id).len(), 3);
    let format = "--format={{with .HostConfig}}{{.Privileged}} {{len .PortBindings}} {{json .Binds}} {{.CpuQuota}} {{.Memory}}{{end}}";
    assert_eq!(
        docker(&["inspect", format, &containers("paused", id)[0]]).trim(),
        "false 0 null 50000 104857600"
    );
    // A run beside it removes nothing of a living owner.
    pass(&[]);
    assert_eq!(everything(id).len(), 5, "three containers, a network and a volume");

    harness.signal("INT");
    harness.ends_with(Some(130));
    assert_eq!(everything(id), [""; 0]);
}

#[test]
#[ignore = "needs a Docker engine"]
fn running_containers_end_with_a_killed_harness_and_the_next_run_removes_the_frozen_one() {
    let folder = scenario(FREEZE_AND_WAIT);
    let (harness, id) = Harness::start(&folder, &[]);
    until("no container is frozen", || containers("paused", id).len() == 1);
    assert_eq!(containers("running", id).len(), 2);

    harness.signal("KILL");
    harness.ends_with(None);
    until("containers are left", || listed(&["ps", "--all"], id) == containers("paused", id));

    pass(&[]);
    until("the next run has left something", || everything(id).is_empty());
}

#[test]
#[ignore = "needs a Docker engine"]
fn kept_nodes_outlive_their_run_and_the_next_one_and_can_be_attached_to() {
    let folder = scenario("");
    let (harness, id) = Harness::start(&folder, &["--keep"]);
    let report = harness.ends_with(Some(0));
    pass(&[]);
    assert_eq!(containers("running", id).len(), 3);

    let nodes = type_in(&report, "kept n2", "nodes");
    type_in(&report, "end with", "");
    assert!(["n1", "n2", "n3"].iter().all(|node| nodes.contains(node)), "{nodes}");
    pass(&[]);
    until("the next run has left something", || everything(id).is_empty());
}

#[test]
#[ignore = "needs a Docker engine"]
fn the_kernel_kills_a_node_that_is_out_of_memory_and_a_run_that_fails_leaves_nothing() {
    let steps = "[[step]]\nfault = { out-of-memory = \"n2\" }\n[[step]]\nawait = \"nodes[1].running\"\nwithin = \"100ms\"\n";
    let folder = scenario(steps);
    let (harness, id) = Harness::start(&folder, &[]);
    let report = harness.ends_with(Some(1));
    assert!(report.contains("step `await`"), "{report}");
    assert_eq!(everything(id), [""; 0]);

    // containerd loses the event `oom` now and then. So the proof is a SIGKILL that the engine has not sent.
    let format = "--format={{with .Actor.Attributes}}{{index . \"regatta.owner\"}} {{.name}} {{index . \"exitCode\"}}{{end}} {{.Action}}";
    // The command rounds its times down to seconds, so `0s` would leave out the latest events.
    let events = docker(&["events", "--since=10m", "--until=-2s", "--filter=type=container", format]);
    let mut its = events.lines().filter(|line| line.contains(&format!("/{id}/")) && line.contains("-n2-"));
    let end = its.find(|line| line.ends_with(" die") || line.ends_with(" kill"));
    assert!(end.is_some_and(|line| line.ends_with(" 137 die")), "{events}");
}

#[test]
#[ignore = "needs a Docker engine"]
fn a_base_image_is_used_and_never_pulled_and_only_the_latest_image_of_a_suite_stays() {
    // A suite of its own, so that the runs of other tests do not count.
    let folder = scenario("");
    let suite = format!("suite{}", std::process::id());
    let program = folder.path().join(&suite);
    assert!(Command::new("cp").args([REGATTA, &suite]).current_dir(&folder).status().expect("cp").success());
    let run = |options: &[&str], code| {
        checked(&command(&program, &folder, options).output().expect("it runs"), Some(code))
    };
    let images = || docker(&["images", "--format={{.Repository}}:{{.Tag}}", &format!("regatta/{suite}")]);

    let base = format!("regatta-test-base:{suite}");
    assert!(run(&["--image", &base], 69).contains(&format!("run `docker pull {base}`")));
    run(&[], 0);
    let first = images();

    let archive = folder.path().join("base.tar");
    assert!(
        Command::new("tar")
            .arg("-cf")
            .arg(&archive)
            .arg("s.toml")
            .current_dir(&folder)
            .status()
            .expect("tar")
            .success()
    );
    docker(&["import", "--change=USER 1000", "--change=ENV BASE=yes", &archive.to_string_lossy(), &base]);
    run(&["--image", &base], 0);
    let second = images();
    let settings = docker(&["image", "inspect", "--format={{.Config.User}} {{.Config.Env}}", second.trim()]);
    docker(&["rmi", second.trim(), &base]);

    assert!(first.lines().count() == 1 && second.lines().count() == 1 && first != second, "{first}{second}");
    assert!(settings.starts_with("1000 ") && settings.contains("BASE=yes"), "{settings}");
}

mod hosts {
    use super::*;

    const HOSTS: [&str; 2] = ["host-a", "host-b"];
    const ON_HOSTS: &str = "--hosts=host-a,host-b";

    fn shipped(name: &str) -> String {
        format!("{}/../../scenarios/{name}.toml", env!("CARGO_MANIFEST_DIR"))
    }

    #[test]
    #[ignore = "needs scripts/hosts"]
    fn a_partition_heals_across_two_hosts_whose_clocks_are_reported() {
        let folder = scenario("");
        let mut command = Command::new(REGATTA);
        command
            .args(["run", &shipped("partition/two-of-five"), ON_HOSTS, "--time-factor=4"])
            .current_dir(&folder);
        let report = checked(&command.output().expect("it runs"), Some(0));
        assert!(HOSTS.iter().all(|host| report.contains(&format!("host {host}  clock offset"))), "{report}");
    }

    #[test]
    #[ignore = "needs scripts/hosts"]
    fn events_on_hosts_with_another_clock_get_the_time_of_the_harness() {
        let steps = "[[step]]\nspawn = { from = \"n1\", on = \"n2\", factory = \"echo\", label = \"e\" }\n\
                     [[step]]\nexit = { from = \"n1\", process = \"e\", reason = \"broken\" }\n[[step]]\nsleep = \"3s\"\n\
                     [[step]]\nsleep = \"1ms\"\n";
        let folder = scenario(steps);
        // In a time namespace, the monotonic clock of the harness is a minute behind those of the hosts.
        let mut command = Command::new("unshare");
        command.args(["--time", "--monotonic=-60", REGATTA, "run", "s.toml", ON_HOSTS, "--json=run.json"]);
        checked(&command.current_dir(&folder).output().expect("it runs"), Some(0));

        let text = fs::read_to_string(folder.path().join("run.json")).expect("a result");
        let result: serde_json::Value = serde_json::from_str(&text).expect("JSON");
        // The step is derived from the time that the node has recorded. Without the correction it would be the last one.
        let step = result["scenarios"][0]["exits"][0]["step"].as_u64();
        assert!(matches!(step, Some(3 | 4)), "{text}");
    }

    #[test]
    #[ignore = "needs scripts/hosts"]
    fn a_benchmark_with_senders_on_both_hosts_names_them_and_counts_all_times() {
        let folder = scenario("");
        let mut command = Command::new(REGATTA);
        command.args(["bench", &shipped("load/two-senders"), ON_HOSTS, "--rounds=1", "--json=b.json"]);
        checked(&command.current_dir(&folder).output().expect("it runs"), Some(0));

        let text = fs::read_to_string(folder.path().join("b.json")).expect("a result");
        let result: serde_json::Value = serde_json::from_str(&text).expect("JSON");
        let machine = result["origin"]["machine"]["virtualisation"].as_str().expect("a text");
        assert!(HOSTS.iter().all(|host| machine.contains(host)), "{machine}");
        assert_eq!(result["loads"][0]["world"], "docker");
        assert_eq!(result["loads"][0]["times"]["count"], 1_000);
    }

    #[test]
    #[ignore = "needs scripts/hosts"]
    fn nodes_are_placed_in_turn_and_kept_ones_are_attached_to_from_a_container() {
        let folder = scenario("");
        let (harness, id) = Harness::start(&folder, &[ON_HOSTS, "--keep"]);
        let report = harness.ends_with(Some(0));
        let on = |list: [&str; 2]| HOSTS.map(|host| listed(&["--context", host, list[0], list[1]], id).len());
        assert_eq!(on(["ps", "--all"]), [2, 1]);

        let nodes = type_in(&report, "kept n2", "nodes");
        type_in(&report, "end with", "");
        assert!(["n1", "n2", "n3"].iter().all(|node| nodes.contains(node)), "{nodes}");
        pass(&[ON_HOSTS]);
        until("the next run has left something", || {
            [on(["network", "ls"]), on(["volume", "ls"])] == [[0; 2]; 2]
        });
    }
}
