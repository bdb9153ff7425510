//! The README and the page of commands say what the command does, and the README's test command runs every test.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use regatta_text::{seeds, units};

use crate::folder::Folder;

const README: &str = include_str!("../../../../README.md");
const COMMANDS: &str = include_str!("../../../../docs/reference/COMMANDS.md");

/// What stands between backticks.
fn code(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// The cells of each row of the first table below a heading.
fn table(heading: &str) -> Vec<Vec<&'static str>> {
    let (_, section) = COMMANDS.split_once(heading).expect("the page has this heading");
    let lines = section.lines().skip_while(|line| !line.starts_with('|'));
    let rows = lines.take_while(|line| line.starts_with('|')).skip(2);
    let rows: Vec<_> = rows.map(|row| row.split('|').skip(1).map(str::trim).collect()).collect();
    assert!(!rows.is_empty(), "there is no table below {heading}");
    rows
}

/// The first word of each entry of a help text. Descriptions are indented further.
fn entries(help: &str) -> impl Iterator<Item = &str> {
    let entries = help.lines().filter(|line| line.starts_with("  ") && !line.starts_with("       "));
    entries.filter_map(|line| line.split_whitespace().find(|word| !word.ends_with(',')))
}

fn verbs(folder: &Folder) -> BTreeSet<String> {
    let help = folder.regatta(["--help"]).text;
    let section = help.split("\n\n").find(|section| section.starts_with("Commands:")).expect("a list");
    entries(section).filter(|verb| *verb != "help").map(str::to_owned).collect()
}

#[test]
fn the_exit_codes_are_those_of_the_help() {
    let words = regatta_harness::internal::EXIT_CODES.split_whitespace();
    let codes: BTreeSet<&str> = words.filter(|word| word.parse::<u8>().is_ok()).collect();
    assert_eq!(table("## Exit codes\n").iter().map(|row| row[0]).collect::<BTreeSet<_>>(), codes);
}

#[test]
fn the_environment_variables_are_those_of_the_code() {
    let mut grep = Command::new("grep");
    grep.args([
        "-rhoE",
        r#""REGATTA_[A-Z_]+""#,
        "--include=*.rs",
        "--exclude-dir=tests",
        "--exclude-dir=target",
    ]);
    grep.args(["harness", "runtime/console", "runtime/ctl"]);
    let found = grep.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../..")).output().expect("grep");
    let found = String::from_utf8_lossy(&found.stdout);
    let read: BTreeSet<_> = found.split('"').filter_map(|name| name.strip_prefix("REGATTA_")).collect();

    // With these, Regatta talks to the programs that it starts, and to its own build.
    let internal = "BASE_VIEW COMMAND INNER_WRAPPER LOCK NODE PROFILE RUSTC SIMULATION TRIAL".split(' ');
    let rows = table("## Environment variables\n");
    let listed = rows.iter().flat_map(|row| code(row[0])).filter_map(|name| name.strip_prefix("REGATTA_"));
    assert_eq!(BTreeSet::from_iter(listed.chain(internal)), read);
}

#[test]
fn the_examples_of_values_are_read() {
    for row in table("Files and options take the same values:") {
        for example in code(row[1]) {
            let read = match row[0] {
                "duration" => units::duration(example).map(drop),
                "size" => units::size(example).map(drop),
                "bit rate" => units::BIT_RATE.read(example).map(drop),
                "share" => units::share(example).map(drop),
                "seeds" => seeds::range(example).map(drop),
                other => panic!("no reader for `{other}`"),
            };
            assert_eq!(read, Ok(()), "{example}");
        }
    }
}

#[test]
fn the_commands_of_the_readme_run() {
    let folder = Folder::new();
    folder.write("examples/leader.toml", include_str!("../../../../examples/leader.toml"));
    let scenarios = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios");
    std::os::unix::fs::symlink(scenarios, folder.path().join("scenarios")).expect("a link");

    let arguments = |line: &'static str| {
        let rest = line.strip_prefix("$ regatta ").or(line.strip_prefix("cargo run -p regatta-cli -- "))?;
        rest.split('#').next()
    };
    let lines = README.lines().filter_map(arguments);
    let codes: Vec<_> = lines.map(|line| folder.regatta(line.split_whitespace()).code).collect();

    // Scenarios that pass, a failure, and its replay.
    assert_eq!(codes, [0, 1, 1].map(Some));
}

#[test]
fn bash_completes_what_the_help_shows_and_nothing_hidden() {
    let folder = Folder::new();
    let script = folder.write("regatta.bash", folder.regatta(["completions", "bash"]).text);
    let complete = |words: &[&str]| -> BTreeSet<String> {
        let call = r#". "$0"; COMP_WORDS=(regatta "$@"); COMP_CWORD=$#
            _regatta regatta "${COMP_WORDS[-1]}" "${COMP_WORDS[-2]}"; echo "${COMPREPLY[@]}""#;
        let output = Command::new("bash").args(["-c", call]).arg(&script).args(words).output().expect("bash");
        String::from_utf8_lossy(&output.stdout).split_whitespace().map(str::to_owned).collect()
    };

    let mut offered = complete(&[""]);
    offered.retain(|word| !word.starts_with('-') && word != "help");
    assert_eq!(offered, verbs(&folder));
    assert_eq!(Vec::from_iter(complete(&["run", "--see"])), ["--seed", "--seeds"]);
    assert_eq!(Vec::from_iter(complete(&["ca", "rev"])), ["revoke"]);
}

#[test]
fn every_shell_gets_a_script() {
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let ended = Folder::new().regatta(["completions", shell]);
        assert!(ended.code == Some(0) && ended.text.contains("time-factor"), "{shell}: {ended:?}");
    }
}

#[test]
fn no_crate_switches_off_the_tests_of_its_library() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let manifest = |folder: &str| -> toml::Table {
        let text = fs::read_to_string(root.join(folder).join("Cargo.toml")).expect("a manifest");
        text.parse().expect("TOML")
    };

    for member in manifest(".")["workspace"]["members"].as_array().expect("a list") {
        let manifest = manifest(member.as_str().expect("a folder"));
        assert_eq!(manifest.get("lib").and_then(|library| library.get("test")), None, "{member}");
    }
    assert!(include_str!("../../../../scripts/test").contains("cargo nextest run --workspace"));
}
