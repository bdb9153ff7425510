//! Upgrades between two real programs, whose requests have different types.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

const RELEASE_1: &str = env!("CARGO_BIN_EXE_shop-1");
const RELEASE_2: &str = env!("CARGO_BIN_EXE_shop-2");
const ORDERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/orders.toml");
const PAYMENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/payments.toml");

/// A folder in which the second release runs.
struct Folder(tempfile::TempDir);

impl Folder {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a folder"))
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        fs::write(&path, text).expect("the file is written");
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("it may be run");
    }

    /// Runs a verb, which must end with this code and print each of `parts`.
    #[track_caller]
    fn regatta(&self, arguments: &[&str], code: i32, parts: &[&str]) -> String {
        let mut command = Command::new(RELEASE_2);
        command.arg("regatta").args(arguments).current_dir(self.0.path()).env_remove("REGATTA_RESULTS");
        let output = command.env_remove("RUST_LOG").output().expect("the suite starts");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();

        assert_eq!(output.status.code(), Some(code), "{text}");
        for part in parts {
            assert!(text.contains(part), "no `{part}` in\n{text}");
        }
        text
    }

    /// Upgrades from the first release.
    #[track_caller]
    fn upgrade(&self, file: &str, code: i32, parts: &[&str]) -> String {
        self.regatta(&["run", file, "--previous", RELEASE_1, "--time-factor", "4"], code, parts)
    }
}

fn payments() -> String {
    fs::read_to_string(PAYMENTS).expect("the file is there")
}

/// The checker of this file sees which program has answered. The first release does not have that checker.
#[test]
fn a_compatible_change_passes_with_its_rollback() {
    Folder::new().upgrade(ORDERS, 0, &[&format!("previous build  {RELEASE_1}")]);
}

#[test]
fn an_incompatible_change_fails_with_its_cause_and_so_does_the_replay() {
    let folder = Folder::new();
    let explanation = [
        "always on: builds read each other's messages",
        "on the previous build",
        "on the current build",
        "missing field `amount`",
        "missing field `cents`",
        "Payment",
        &format!("--previous {RELEASE_1}"),
    ];

    folder.upgrade(PAYMENTS, 1, &explanation);
    assert!(folder.0.path().join("target/regatta/scenarios-payments@process-1-from-shop-1").is_dir());
    folder.regatta(&["replay"], 1, &explanation);
}

#[test]
fn what_a_node_has_refused_counts_after_it_has_ended() {
    let folder = Folder::new();
    folder.write("f.toml", &(payments() + "[[step]]\nstop = { node = 'all' }"));
    folder.upgrade("f.toml", 1, &["on the previous build", "on the current build"]);
}

#[test]
fn a_file_can_tolerate_refused_messages() {
    let folder = Folder::new();
    folder.write("f.toml", &format!("tolerate = ['refused-messages']\n{}", payments()));
    folder.upgrade("f.toml", 0, &[]);
}

#[test]
fn without_a_previous_build_the_report_says_that_there_was_only_one() {
    let arguments = ["run", PAYMENTS, "--time-factor", "4"];
    Folder::new().regatta(&arguments, 0, &["none without --previous: every node ran the current one"]);
}

#[test]
fn two_builds_take_the_first_world_that_can_run_them() {
    let folder = Folder::new();
    let file = "about = 'x'\nworlds = ['sim', 'process']\nnode = [{ name = 'n', build = 'previous' }]\n\
                step = [{ await = 'nodes[0].running' }]";
    folder.write("f.toml", file);

    folder.regatta(&["run", "f.toml", "--previous", RELEASE_1, "--json", "-"], 0, &["\"process\""]);
    folder.regatta(&["run", "f.toml", "--previous", RELEASE_1, "--world", "sim"], 69, &["are one program"]);
    folder.write("f.toml", &file.replace("previous", "current"));
    folder.upgrade("f.toml", 64, &["--previous has no effect"]);
}

#[test]
fn a_program_that_the_harness_cannot_control_is_refused_before_the_run() {
    let folder = Folder::new();
    // A suite from before the protocol had a version ends without a word.
    folder.write("older", "#!/bin/sh\nexit 1");
    folder.write("later", "#!/bin/sh\necho starting; echo '{\"regatta_control\":999}'");
    folder.write("chatty", "#!/bin/sh\nexec yes");

    for (previous, why) in [
        ("older", "`older` cannot be the previous build: it names no version"),
        ("chatty", "it names no version"),
        ("later", "it speaks version 999 of the protocol"),
        ("./missing", "it cannot be started"),
        ("HEAD~1", "only the command `regatta` builds a revision"),
    ] {
        folder.regatta(&["run", ORDERS, "--previous", previous], 64, &[why]);
    }
    assert!(!folder.0.path().join("target").exists(), "nothing has run");
}

#[test]
fn a_previous_build_refuses_a_command_that_it_does_not_know() {
    let folder = Folder::new();
    // To the first release, the harness seems to have another command for the start of a process.
    let older = format!(
        "#!/bin/sh\n[ $REGATTA_NODE = version ] || REGATTA_NODE=$$\nsed -u 's/{{\"Start\"/{{\"Begin\"/' | '{RELEASE_1}'"
    );
    folder.write("older", &older);
    folder.regatta(&["run", ORDERS, "--previous", "older"], 70, &["does not know this command", "`Begin`"]);
}

#[test]
#[ignore = "needs a Docker engine"]
fn in_containers_the_compatible_change_passes_and_the_other_one_fails() {
    let folder = Folder::new();
    let run = |file| ["run", file, "--world", "docker", "--previous", RELEASE_1, "--time-factor", "4"];
    folder.regatta(&run(ORDERS), 0, &[]);
    folder.regatta(&run(PAYMENTS), 1, &["missing field `amount`", "missing field `cents`"]);
}
