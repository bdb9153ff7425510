//! The command in a user's project, whose suite is a test target. The suite here is a small program that answers as one does.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use regatta_scenario::Vocabulary;
use regatta_scenario::document::{Machine, SuiteInfo};
use serde_json::Value;

/// Longer than anything here takes; it only keeps a fault from hanging.
const PATIENCE: Duration = Duration::from_secs(60);

const MANIFEST: &str = r#"
[package]
name = "service"
version = "0.1.0"
edition = "2024"
[package.metadata.regatta]
suite = "suite"
[workspace]
[dependencies]
inside = { path = "../inside" }
outside = { path = "../../outside" }
[[test]]
name = "suite"
harness = false
"#;

/// Reports the work of both dependencies as processor time, and with `LOSE` that above 100 as lost requests. `MARK` names a file that it writes when a run starts; `REBUILD`
/// names a folder in which it replaces its program by another one, as a build would; `HANG` makes it run forever; `HARNESS` is the version that it tells.
const SUITE: &str = r##"
use std::os::unix::fs::PermissionsExt;
use std::{env, fs};

fn main() {
    let arguments: Vec<String> = env::args().skip(1).collect();
    match (&*arguments[0], &*arguments[1]) {
        ("regatta", "describe") => println!("{}", include_str!("info.json")),
        ("regatta", "--version") => println!("regatta {}", env::var("HARNESS").as_deref().unwrap_or("0.1.6")),
        ("regatta", "run") if arguments.iter().any(|argument| argument == "--json") => run(),
        _ => {
            println!("{} as {}", arguments.join(" "), env::var("REGATTA_COMMAND").unwrap());
            std::process::exit(2);
        }
    }
}

fn run() {
    if let Some(file) = env::var_os("MARK") {
        fs::write(file, "").unwrap();
    }
    if env::var_os("HANG").is_some() {
        std::thread::sleep(std::time::Duration::from_secs(3600));
    }
    for entry in env::var_os("REBUILD").into_iter().flat_map(|folder| fs::read_dir(folder).unwrap()) {
        let path = entry.unwrap().path();
        if path.extension().is_none() && path.file_name().unwrap().to_string_lossy().starts_with("suite-") {
            fs::remove_file(&path).unwrap();
            fs::write(&path, "#!/bin/sh\nexit 9\n").unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        }
    }
    let work = inside::WORK + outside::WORK;
    let errors = if env::var_os("LOSE").is_some() { work - 100 } else { 0 };
    let busy = format!(r#"{{"cpu_us_per_message":{work},"errors":{errors}}}"#);
    println!(r#"{{"scenarios":[{{"outcome":"pass","figures":{{"busy":{busy}}}}}]}}"#);
}
"##;

const GATE: &str = r#"
about = "The work of a service."
[[node]]
name = "n"
count = 2
[[process]]
on = "n2"
behaviour = "my-service"
[[step]]
id = "up"
await = "nodes.all(n, n.members.size() == 2)"
[[load]]
id = "busy"
after = "up"
from = "n1"
to = "my-service"
model = "closed"
duration = "1s"
[[gate]]
metric = "busy.cpu_us_per_message"
paired = { max_increase = "5%" }
"#;

/// A repository with a service and a library, and another library outside of it.
struct Project {
    folder: tempfile::TempDir,
}

impl Project {
    fn new() -> Self {
        let project = Self { folder: tempfile::tempdir().expect("a folder") };
        let info = SuiteInfo {
            vocabulary: Vocabulary { behaviours: ["my-service".to_owned()].into(), ..Vocabulary::default() },
            machine: Machine { optimised: true, ..Machine::this() },
        };
        project.write("repo/service/Cargo.toml", MANIFEST);
        project.write("repo/service/src/lib.rs", "");
        project.write("repo/service/tests/suite.rs", SUITE);
        project.write("repo/service/tests/info.json", &serde_json::to_string(&info).expect("JSON"));
        project.write("repo/service/scenarios/load/gate.toml", GATE);
        project.write("repo/.gitignore", "target\nCargo.lock\nresults\n");
        for name in ["repo/inside", "outside"] {
            let package = name.trim_start_matches("repo/");
            let manifest =
                format!("[package]\nname = \"{package}\"\nversion = \"0.1.0\"\nedition = \"2024\"\n");
            project.write(&format!("{name}/Cargo.toml"), &manifest);
            project.write(&format!("{name}/src/lib.rs"), "pub const WORK: u64 = 50;\n");
        }
        project.git(&["init", "--quiet"]);
        project
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("created");
        fs::write(path, text).expect("written");
    }

    fn git(&self, arguments: &[&str]) {
        let mut git = Command::new("git");
        git.args(["-c", "user.name=a", "-c", "user.email=a@b"])
            .args(arguments)
            .current_dir(self.path("repo"));
        assert!(git.status().expect("git starts").success(), "{git:?}");
    }

    fn commit(&self) {
        self.git(&["add", "--all"]);
        self.git(&["commit", "--quiet", "--allow-empty", "--message", "x"]);
    }

    /// A project whose last commit raised the work from 100 to 130.
    fn with_regression() -> Self {
        let project = Self::new();
        project.commit();
        project.write("repo/inside/src/lib.rs", "pub const WORK: u64 = 80;\n");
        project.commit();
        project
    }

    fn script(&self, name: &str, text: &str) {
        self.write(name, &format!("#!/bin/sh\n{text}\n"));
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(0o755)).expect("it may be run");
    }

    /// A gate against the commit before the last, which decides at its first look because the figures never vary.
    fn short_gate(&self) -> Command {
        self.regatta(&["gate", "--base", "HEAD~1", "--blocks", "1", "--json", "-"])
    }

    fn regatta(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_regatta"));
        command.args(arguments).current_dir(self.path("repo/service")).env_remove("CARGO_TARGET_DIR");
        command.env_remove("CARGO_BUILD_BUILD_DIR");
        command
    }
}

fn text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

fn document(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout).unwrap_or_else(|error| panic!("{error}: {}", text(output)))
}

/// The work of the base and of the head, as a gate has measured it.
fn compared(gate: &mut Command) -> [f64; 2] {
    let output = gate.output().expect("it runs");
    let series = &document(&output)["paired"]["metrics"][0]["series"];
    ["base", "head"].map(|arm| series[arm][0].as_f64().expect("a figure"))
}

fn ends(command: &mut Command, code: i32, part: &str) {
    let output = command.output().expect("it runs");
    assert!(
        output.status.code() == Some(code) && text(&output).contains(part),
        "{}: {}",
        output.status,
        text(&output)
    );
}

#[test]
fn a_verb_is_carried_out_by_the_suite_of_the_project() {
    let project = Project::new();
    let arguments = ["run", "a.toml", "--suite", "suite", "--world", "sim", "--profile=dev"];
    let output = project.regatta(&arguments).output().expect("it runs");
    let expected = "regatta run a.toml --world sim as regatta --suite suite --profile dev\n";
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{}", text(&output));
    assert_eq!(output.status.code(), Some(2), "that of the suite");
    let output = project.regatta(&["run", "--suite", "other"]).output().expect("it runs");
    assert!(text(&output).contains("its test targets: suite"), "{}", text(&output));
}

/// Says how it was built when it is asked to explore, and otherwise is the real command.
const PROFILED_SUITE: &str = r#"
use std::os::unix::process::CommandExt;
use std::{env, process};

fn main() {
    if env::args().any(|argument| argument == "explore") {
        let overflows = std::panic::catch_unwind(|| std::hint::black_box(u8::MAX) + 1).is_err();
        println!("level {}, assertions {}, overflows {overflows}", env!("LEVEL"), cfg!(debug_assertions));
        println!("again with {}", env::var("REGATTA_COMMAND").unwrap());
    }
    panic!("{}", process::Command::new(env::var("REAL").unwrap()).args(env::args().skip(2)).current_dir(env::var("OUTSIDE").unwrap()).exec());
}
"#;

#[test]
fn explore_builds_an_optimised_suite_with_its_checks_and_a_finding_repeats_in_that_build() {
    let project = Project::new();
    project.write("repo/service/tests/suite.rs", PROFILED_SUITE);
    let script =
        r#"fn main() { println!("cargo::rustc-env=LEVEL={}", std::env::var("OPT_LEVEL").unwrap()) }"#;
    project.write("repo/service/build.rs", script);
    let fails =
        "about = 'x'\nnode = [{ name = 'n' }]\nexpect = [{ id = 'no', finally = 'names.size() == 1' }]";
    project.write("outside/f.toml", fails);
    let regatta = |line: &str| {
        let mut command = project.regatta(&line.split(' ').collect::<Vec<_>>());
        command.env("REAL", env!("CARGO_BIN_EXE_regatta")).env("OUTSIDE", project.folder.path());
        command.env("REGATTA_RESULTS", project.path("runs"));
        text(&command.output().expect("it runs"))
    };
    let explore = "explore outside/f.toml --seeds 8 --no-shrink";
    let has =
        |output: String, parts: &[&str]| assert!(parts.iter().all(|it| output.contains(it)), "{output}");

    let explored = regatta(explore);
    has(explored.clone(), &["level 1, assertions true, overflows true", "with regatta --profile explore"]);
    has(regatta("replay"), &["`explore` profile", "the same run"]);
    has(regatta("shrink --out small.toml"), &["`explore` profile"]);
    let again = explored.lines().find_map(|line| line.trim().strip_prefix("again with  regatta "));
    // A real suite would have printed the profile too.
    let again = format!("--profile explore {}", again.expect("the finding has a command"));
    has(regatta(&again), &["1 failed", "`explore` profile"]);
    assert!(!project.path("repo/service/target/debug").exists(), "one build serves all four");

    has(regatta(&format!("{explore} --profile dev")), &["level 0"]);
    project.write("repo/service/Cargo.toml", &format!("{MANIFEST}[profile.explore]\ninherits = 'release'"));
    has(regatta(explore), &["level 3, assertions false"]);
}

#[test]
fn explore_builds_nothing_if_it_cannot_tell_which_crates_to_optimise() {
    let project = Project::new();
    project.write("repo/inside/Cargo.toml", "[package]\nname = 'other'\nedition = '2024'");
    let output = project.regatta(&["explore"]).output().expect("it runs");
    for part in ["no matching package", "Cargo cannot get the dependencies"] {
        assert!(!output.status.success() && text(&output).contains(part), "{}", text(&output));
    }
}

/// Stands in for the harness, and counts the points of preemption in the code of each dependency.
const PREEMPTED_SUITE: &str = r#"
std::arch::global_asm!(
    ".globl __sanitizer_cov_trace_pc, __sanitizer_cov_store1, __sanitizer_cov_store2",
    ".globl __sanitizer_cov_store4, __sanitizer_cov_store8, __sanitizer_cov_store16",
    "__sanitizer_cov_trace_pc: __sanitizer_cov_store1: __sanitizer_cov_store2:",
    "__sanitizer_cov_store4: __sanitizer_cov_store8: __sanitizer_cov_store16:",
    "inc qword ptr [rip + {}]",
    "ret",
    sym POINTS,
);
static mut POINTS: u64 = 0;

fn main() {
    if std::env::args().any(|argument| argument == "describe") {
        return println!("{}", include_str!("info.json"));
    }
    let points = || unsafe { (&raw const POINTS).read_volatile() };
    let passes = |work: fn(u64)| {
        let before = points();
        std::hint::black_box(work)(1000);
        points() - before > 1000
    };
    println!("{:?}", [inside::plain, inside::generic::<u8>, outside::plain].map(passes));
}
"#;

#[test]
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), ignore = "the suite has assembly")]
fn explore_compiles_points_of_preemption_into_the_named_crates_and_those_that_use_them() {
    let project = Project::new();
    let body = "(times: u64) { for time in 0..times { std::hint::black_box(time); } }";
    let library = format!("#[inline(never)] pub fn plain{body}\npub fn generic<T>{body}");
    ["repo/inside", "outside"].iter().for_each(|name| project.write(&format!("{name}/src/lib.rs"), &library));
    project.write("repo/service/tests/suite.rs", PREEMPTED_SUITE);
    // It has to link without the harness.
    project.write("repo/service/src/main.rs", "fn main() { inside::plain(1) }");

    let explore = |key: &str, code, part| {
        let manifest = MANIFEST.replace("[workspace]", &format!("{key}\n[workspace]"));
        project.write("repo/service/Cargo.toml", &manifest);
        ends(&mut project.regatta(&["explore"]), code, part);
    };
    explore("preempt = ['inside']", 0, "[true, true, false]");
    explore("", 0, "[false, false, false]");
    explore("preempt = ['absent']", 64, "must name crates that the suite uses");
    explore("preempt = 'inside'", 64, "must be a list of crates");
}

/// Notes the work of its revision each time that it starts as a node, and then is the real command.
const FORWARDING_SUITE: &str = r#"
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::{env, fs, process};

fn main() {
    let outside = env::var("OUTSIDE").unwrap();
    if env::var("REGATTA_NODE").is_ok_and(|value| value != "version") {
        let file = fs::File::options().append(true).create(true).open(format!("{outside}/starts"));
        writeln!(file.unwrap(), "{}", inside::WORK).unwrap();
    }
    // In the project, the command would hand over to this suite again.
    panic!("{}", process::Command::new(env::var("REAL").unwrap()).args(env::args().skip(2)).current_dir(outside).exec());
}
"#;

#[test]
fn a_run_builds_its_previous_revision_and_so_does_its_replay() {
    let project = Project::new();
    project.write("repo/service/tests/suite.rs", FORWARDING_SUITE);
    project.commit();
    project.git(&["tag", "released"]);
    project.write("repo/inside/src/lib.rs", "pub const WORK: u64 = 80;\n");
    project.commit();
    let commit = fs::read_to_string(project.path("repo/.git/refs/tags/released")).expect("a tag");
    let commit = &commit[..12];

    let fails = "about = 'x'\nworlds = ['process']\nnode = [{ name = 'old', build = 'previous' }, { name = 'new' }]\n\
                 expect = [{ id = 'no', finally = 'nodes.exists(n, !n.running)' }]";
    project.write("outside/f.toml", fails);
    let regatta = |arguments: &[&str]| {
        let mut command = project.regatta(arguments);
        command.env("REAL", env!("CARGO_BIN_EXE_regatta")).env("OUTSIDE", project.folder.path());
        command.env("REGATTA_RESULTS", project.path("runs"));
        command
    };

    let again = format!("--world process --previous {commit} --seed 1");
    ends(&mut regatta(&["run", "--previous", "released", "--", "outside/f.toml"]), 1, &again);
    assert!(project.path(&format!("runs/outside-f@process-1-from-{commit}")).is_dir());
    fs::remove_dir_all(project.path("repo/service/target/gate/previous"))
        .expect("the program was kept there");
    ends(&mut regatta(&["replay"]), 1, &again);
    // One node in each run, and not of the working tree.
    assert_eq!(fs::read_to_string(project.path("starts")).expect("a node has started"), "50\n50\n");

    ends(
        &mut regatta(&["run", "outside/f.toml", "--previous", "unknown"]),
        64,
        "there is no revision `unknown`",
    );
}

#[test]
fn a_gate_compares_the_suite_with_the_same_target_at_each_base() {
    let project = Project::new();
    project.commit();
    project.write("repo/inside/src/lib.rs", "pub const WORK: u64 = 80;\n");
    project.commit();
    // As after a cache was restored, and in a hook of Git.
    project.write("repo/service/target/gate/tree/.git", "gitdir: gone");
    let index = project.path("repo/.git/index");
    // With a platform, Cargo builds into another folder: what is compared must not be a program that an earlier gate left.
    let rustc = Command::new("rustc").arg("-vV").output().expect("it starts");
    let rustc = String::from_utf8_lossy(&rustc.stdout).into_owned();
    let platform = rustc.lines().find_map(|line| line.strip_prefix("host: ")).expect("a platform");
    for (base, platform, work, code) in [
        ("HEAD", None, 130.0, 2),
        ("HEAD~1", Some(platform), 100.0, 3),
        ("HEAD", Some(platform), 130.0, 2),
        ("HEAD~1", None, 100.0, 3),
    ] {
        let mut gate = project.regatta(&["gate", "--base", base, "--blocks", "12", "--json", "-"]);
        gate.env("GIT_INDEX_FILE", &index);
        let output =
            gate.envs(platform.map(|platform| ("CARGO_BUILD_TARGET", platform))).output().expect("it runs");
        assert_eq!(output.status.code(), Some(code), "{base} on {platform:?}: {}", text(&output));
        let metric = &document(&output)["paired"]["metrics"][0];
        assert_eq!(metric["series"]["base"][0].as_f64(), Some(work), "{base} on {platform:?}: {metric}");
        assert_eq!(metric["series"]["head"][0].as_f64(), Some(130.0), "{metric}");
    }
    project.git(&["diff", "--cached", "--quiet"]);
}

#[test]
fn a_gate_leaves_the_other_working_trees_the_hooks_and_the_configuration_alone() {
    let project = Project::new();
    project.git(&["remote", "add", "origin", &project.path("repo").to_string_lossy()]);
    project.git(&["-C", "../outside", "init", "--quiet"]);
    project.git(&["-C", "../outside", "add", "--all"]);
    project.git(&["-C", "../outside", "commit", "--quiet", "--message", "x"]);
    project.git(&["-c", "protocol.file.allow=always", "submodule", "--quiet", "add", "../outside", "module"]);
    project.commit();
    project.commit();
    project.git(&["submodule", "--quiet", "deinit", "--force", "module"]);
    project.git(&["worktree", "add", "--quiet", "--detach", "../mounted"]);
    fs::rename(project.path("mounted"), project.path("unmounted")).expect("renamed");
    project.script("repo/.git/hooks/post-checkout", &format!("touch '{}'", project.path("hooked").display()));
    let configuration = || fs::read_to_string(project.path("repo/.git/config")).expect("readable");
    let before = configuration();

    // The second time, Git still lists the gate's working tree, whose folder is gone.
    for _ in 0..2 {
        let mut gate = project.short_gate();
        assert_eq!(compared(gate.env("GIT_ALLOW_PROTOCOL", "file")), [100.0, 100.0]);
        let tree = project.path("repo/service/target/gate/tree");
        assert!(tree.join("module/Cargo.toml").is_file(), "the base has its submodules");
        fs::remove_dir_all(tree).expect("removed");
    }

    fs::rename(project.path("unmounted"), project.path("mounted")).expect("renamed");
    project.git(&["-C", "../mounted", "diff", "--quiet"]);
    assert!(!project.path("hooked").exists());
    assert_eq!(configuration(), before);
}

#[test]
fn a_shared_folder_for_intermediate_results_mixes_up_no_builds() {
    let project = Project::with_regression();
    let shared = project.path("shared");
    // If the base were built there, Cargo would take it for the head the next time.
    for _ in 0..2 {
        assert_eq!(compared(project.short_gate().env("CARGO_BUILD_BUILD_DIR", &shared)), [100.0, 130.0]);
    }
    ends(project.regatta(&["bench", "--rounds=1"]).env("CARGO_BUILD_BUILD_DIR", &shared), 0, " 130");
}

#[test]
fn the_build_of_another_working_tree_is_not_taken_for_the_head() {
    let project = Project::with_regression();
    project.git(&["worktree", "add", "--quiet", "--detach", "../other", "HEAD~1"]);
    for target in [project.path("shared"), project.path("repo/service/target")] {
        let mut other = project.regatta(&["bench", "--rounds=1"]);
        ends(other.current_dir(project.path("other/service")).env("CARGO_TARGET_DIR", &target), 0, " 100");
        assert_eq!(
            compared(project.short_gate().env("CARGO_TARGET_DIR", &target)),
            [100.0, 130.0],
            "{target:?}"
        );
    }
}

#[test]
fn a_base_that_uses_a_changed_package_of_the_working_tree_is_refused() {
    let project = Project::new();
    let inside = project.path("repo/inside");
    project.write("repo/service/Cargo.toml", &MANIFEST.replace("../inside", &inside.to_string_lossy()));
    project.commit();
    project.write("repo/inside/src/lib.rs", "pub const WORK: u64 = 80;\n");
    project.commit();
    ends(&mut project.short_gate(), 64, "repo/inside` of this working tree");
}

#[test]
fn a_gate_notices_lost_requests_and_the_gates_that_only_its_base_has() {
    let project = Project::new();
    let second = "[[gate]]\nmetric = 'busy.p50_us'\npaired = { max_increase = '5%' }";
    project.write("repo/service/scenarios/load/gate.toml", &format!("{GATE}{second}"));
    project.write("repo/service/scenarios/load/counts.toml", GATE);
    project.commit();
    project.write("repo/inside/src/lib.rs", "pub const WORK: u64 = 51;\n");
    project.write("repo/service/scenarios/load/gate.toml", GATE);
    fs::remove_file(project.path("repo/service/scenarios/load/counts.toml")).expect("removed");
    project.commit();

    ends(&mut project.short_gate(), 64, "the base has scenarios/load/counts.toml, and this build has not");

    let output = project.short_gate().arg("--tiers=paired").env("LOSE", "1").output().expect("it runs");
    let report = text(&output);
    assert_eq!(output.status.code(), Some(3), "{report}");
    for part in ["`busy.p50_us` is not compared", "Lost requests", "busy loses more requests than before"] {
        assert!(report.contains(part), "{report}");
    }
}

#[test]
fn what_both_revisions_share_is_compiled_once() {
    let output = Project::with_regression().short_gate().output().expect("it runs");
    let builds = |package: &str| text(&output).matches(&format!("Compiling {package} ")).count();
    assert_eq!([builds("outside"), builds("inside"), builds("service")], [1, 2, 2], "{}", text(&output));
}

/// Calls the service for each message of its scenario, through a library into which the optimiser inlines it.
const COUNTED_SUITE: &str = r##"
fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    if arguments[2] == "describe" {
        return println!("{}", include_str!("info.json"));
    }
    let scenario = std::fs::read_to_string(&arguments[3]).unwrap();
    let messages = scenario.lines().find_map(|line| line.strip_prefix("messages = ")).unwrap();
    outside::repeat(messages.parse().unwrap(), service::handle);
    println!(r#"{{"scenarios":[{{"outcome":"pass","figures":{{"busy":{{}}}}}}]}}"#);
}
"##;

#[test]
#[ignore = "needs valgrind"]
fn a_gate_names_the_inlined_function_whose_call_path_has_grown() {
    let project = Project::new();
    let service = |copies: u32| {
        let handle = "#[inline(always)] pub fn handle(number: u64) { std::hint::black_box(Box::new(number)); describe(number) }";
        let body = format!("for _ in 0..{copies} {{ std::hint::black_box(format!(\"{{number:?}}\")); }}");
        project.write(
            "repo/service/src/lib.rs",
            &format!("{handle}\n#[inline(always)] fn describe(number: u64) {{ {body} }}"),
        );
        project.commit();
    };
    project.write(
        "outside/src/lib.rs",
        "#[inline(never)] pub fn repeat(times: u64, it: impl Fn(u64)) { (0..times).for_each(it) }",
    );
    project.write("repo/service/tests/suite.rs", COUNTED_SUITE);
    let counted = GATE.replace("duration = \"1s\"", "messages = 100").replace("cpu_us", "instructions");
    project.write("repo/service/scenarios/load/counts.toml", &counted);
    service(1);
    service(5);

    let options = ["--tiers", "counts", "--html", "report.html", "--bencher", "bencher.json"];
    let output = project.regatta(&["gate", "--base", "HEAD~1"]).args(options).output().expect("it runs");
    let report = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(3), "{}", text(&output));

    let lines: Vec<&str> = report.lines().map(str::trim).collect();
    assert_eq!(lines[0], "What has grown in busy.instructions_per_message", "{report}");
    assert!(
        lines[2].starts_with("service::describe (src/lib.rs) ") && lines[3].starts_with("calls "),
        "{report}"
    );
    assert_eq!(lines[4], "called by service::handle", "{report}");
    // Four more for each request, which counts as two messages.
    assert!(lines[6].ends_with("allocations_per_message") && lines[8].contains(" +2.00 "), "{report}");

    let read =
        |name: &str| fs::read_to_string(project.path("repo/service").join(name)).expect("it is written");
    assert!(read("report.html").contains(r#"<span class="own" title="service::describe"#));
    let measures: Value = serde_json::from_str(&read("bencher.json")).expect("it is JSON");
    assert!(
        measures["counts busy"][0]["measures"]["instructions-per-message"]["value"].is_f64(),
        "{measures}"
    );
}

#[test]
fn a_gate_that_cannot_make_the_comparison_it_was_asked_for_does_not_pass() {
    let project = Project::with_regression();
    let counted = GATE.replace("duration = \"1s\"", "messages = 10").replace("cpu_us", "instructions");
    let counts = |text: &str| project.write("repo/service/scenarios/load/counts.toml", text);
    project.script("tools/valgrind", "exit 127");
    let path = format!("{}:{}", project.path("tools").display(), std::env::var("PATH").expect("a path"));
    let gate = || {
        let mut gate = project.regatta(&["gate", "--base", "HEAD~1", "--tiers", "counts"]);
        gate.env("PATH", &path);
        gate
    };

    counts(&counted);
    ends(&mut gate(), 2, "not counted: `valgrind` is not installed");
    // A verdict of the tier `paired` does not make up for it.
    let mut both = project.regatta(&["gate", "--base", "HEAD"]);
    ends(both.env("PATH", &path), 2, "not counted: `valgrind` is not installed");
    // The last table of the file is its gate.
    counts(&format!("{counted}level = \"warn\"\n"));
    ends(&mut gate(), 2, "no metric has a verdict on the base");

    for without_base in
        [&["gate", "--tiers", "exact,paired"], &["gate", "--paired", "scenarios/load/gate.toml"]]
    {
        ends(&mut project.regatta(without_base), 64, "name the other one with --base REV");
    }
}

#[test]
fn a_base_with_an_older_harness_is_refused_with_the_remedy() {
    let project = Project::with_regression();
    let mut gate = project.regatta(&["gate", "--base", "HEAD~1"]);
    ends(
        gate.env("HARNESS", "0.1.5"),
        64,
        "uses `regatta-harness` 0.1.5; choose a revision that uses 0.1.6 or later",
    );
}

#[test]
fn a_benchmark_measures_one_build_although_the_program_is_replaced() {
    let project = Project::new();
    let mut bench = project.regatta(&["bench", "--json", "-"]);
    let output =
        bench.env("REBUILD", project.path("repo/service/target/release/deps")).output().expect("it runs");
    assert_eq!(output.status.code(), Some(0), "{}", text(&output));
    let document = document(&output);
    assert_eq!(document["loads"][0]["rounds"].as_u64(), Some(3), "{document}");
    assert_eq!(document["loads"][0]["scenario"], "scenarios/load/gate");
}

#[test]
fn an_interrupted_benchmark_leaves_the_earlier_one_and_nothing_else() {
    let project = Project::new();
    let (temporary, mark) = (project.path("temporary"), project.path("mark"));
    fs::create_dir(&temporary).expect("a folder");
    let output = project.regatta(&["bench", "--save", "before"]).output().expect("it runs");
    assert_eq!(output.status.code(), Some(0), "{}", text(&output));
    let mut bench = project.regatta(&["bench", "--save", "before"]);
    bench.env("MARK", &mark).env("HANG", "1").env("TMPDIR", &temporary);
    let bench = bench.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
    let started = Instant::now();
    while !mark.exists() {
        assert!(started.elapsed() < PATIENCE, "no run has started");
        std::thread::sleep(Duration::from_millis(10));
    }
    let sent = Command::new("kill").args(["-INT", &bench.id().to_string()]).status();
    assert!(sent.expect("kill is there").success());
    let output = bench.wait_with_output().expect("it ended");
    assert_eq!(output.status.code(), Some(130), "{}", text(&output));
    let left = fs::read_dir(&temporary).expect("the folder").count();
    assert_eq!(left, 0, "temporary files are left");
    let output = project.regatta(&["bench", "--stored", "before"]).output().expect("it runs");
    assert_eq!(output.status.code(), Some(0), "{}", text(&output));
}
