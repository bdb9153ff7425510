//! `regatta init`: what it says about locked versions. A folder of empty crates stands in for the registry.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::folder::Folder;

const CONFIG: &str = "\
source.crates-io.replace-with = 'folder'
source.folder.directory = 'registry'
net.offline = true
term = { quiet = true, color = 'always' }
";

fn write_crate(folder: &Folder, path: &str, name: &str, version: &str, dependencies: &str) {
    let package = format!("[package]\nname = '{name}'\nversion = '{version}'\nedition = '2021'\n");
    folder.write(format!("{path}/Cargo.toml"), format!("{package}[dependencies]\n{dependencies}\n"));
    folder.write(format!("{path}/src/lib.rs"), "");
}

fn publish(folder: &Folder, name: &str, version: &str, dependencies: &str) {
    let path = format!("registry/{name}-{version}");
    write_crate(folder, &path, name, version, dependencies);
    folder.write(format!("{path}/.cargo-checksum.json"), r#"{"files":{}}"#);
}

/// Runs a command in the member `tea`, and returns its output.
#[track_caller]
fn succeeds(folder: &Folder, command: &mut Command) -> String {
    // rustup looks for both programs in the real home folder.
    let cargo = Path::new(env!("CARGO"));
    command.env("CARGO", cargo).env("RUSTC", cargo.with_file_name("rustc"));
    command.env("CARGO_HOME", folder.path().join("cargo-home")).current_dir(folder.path().join("work/tea"));
    let output = command.output().expect("the command starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{text}");
    text
}

/// Updates the lock file as a build does, and lists the versions.
fn resolve(folder: &Folder) -> String {
    succeeds(folder, Command::new(env!("CARGO")).args(["tree", "--workspace"]))
}

/// A workspace that has locked 1.0.0 of each library, before newer versions and a harness with these dependencies came out.
fn workspace(of_harness: &str) -> Folder {
    let folder = Folder::new();
    folder.write(".cargo/config.toml", CONFIG);
    folder.write("work/Cargo.toml", "[workspace]\nmembers = ['tea', 'cake']\nresolver = '2'\n");
    let of_tea = "regatta = '0.1'\nkettle = '1'\npinned = '=1.0.0'\n[dev-dependencies]\ntaster = '1'";
    write_crate(&folder, "work/tea", "tea", "0.1.0", of_tea);
    write_crate(&folder, "work/cake", "cake", "0.1.0", "oven = '1'");

    let release = |version| {
        publish(&folder, "kettle", version, "water = '1'");
        for name in ["oven", "pinned", "taster", "water"] {
            publish(&folder, name, version, "");
        }
    };
    publish(&folder, "regatta", "0.1.0", "");
    release("1.0.0");
    resolve(&folder);

    release("1.2.0");
    release("2.0.0");
    publish(&folder, "regatta-harness", "0.1.0", of_harness);
    folder
}

#[track_caller]
fn init(folder: &Folder) -> String {
    let lock = || fs::read_to_string(folder.path().join("work/Cargo.lock")).ok();
    let before = lock();
    let output = succeeds(folder, folder.command().arg("init"));
    assert_eq!(lock(), before, "only a build changes the lock file");
    output
}

#[test]
fn the_shipped_crates_of_all_members_are_listed_once_and_then_move_as_listed() {
    let folder = workspace("kettle = '1'\noven = '1.1'\ntaster = '1.1'\nwater = '1.1'");
    let output = init(&folder);
    let list = "2 of the dependencies that you ship:\n    oven   1.0.0 -> 1.2.0\n    water  1.0.0 -> 1.2.0\n";
    assert!(output.contains(list), "{output}");
    assert_eq!(init(&folder), "`tea` has a suite already. Nothing was changed.\n");

    let tree = resolve(&folder);
    assert!(
        ["kettle v1.0.0", "oven v1.2.0", "water v1.2.0"].iter().all(|line| tree.contains(line)),
        "{tree}"
    );
}

#[test]
fn a_second_major_version_is_no_move() {
    let output = init(&workspace("water = '2'"));
    assert!(output.contains("keep their versions"), "{output}");

    let output = init(&workspace("water = '2'\nold = { package = 'water', version = '1.1' }"));
    assert!(output.contains("1 of the dependencies that you ship:\n    water  1.0.0 -> 1.2.0\n"), "{output}");
}

#[test]
fn without_a_lock_file_nothing_is_resolved() {
    let folder = workspace("missing = '1'");
    fs::remove_file(folder.path().join("work/Cargo.lock")).expect("it was written");
    let output = init(&folder);
    assert!(!output.contains("dependencies"), "{output}");
}

#[test]
fn a_crate_is_listed_if_the_harness_keeps_its_old_version_or_if_it_is_newly_shipped() {
    let folder = workspace("kettle = '1.3'\nwater = '1'");
    publish(&folder, "kettle", "1.3.0", "water = '2'\nwhistle = '1'");
    publish(&folder, "whistle", "1.0.0", "");

    let output = init(&folder);
    let list = "    kettle   1.0.0 -> 1.3.0\n    water    1.0.0 -> 2.0.0\n    whistle  1.0.0 is new\n";
    assert!(output.contains(list), "{output}");
}

#[test]
fn what_an_outdated_lock_file_changes_anyway_is_not_listed() {
    let folder = workspace("taster = '1.1'");
    write_crate(&folder, "work/cake", "cake", "0.1.0", "oven = '1.1'");
    let output = init(&folder);
    assert!(output.contains("keep their versions"), "{output}");
}

#[test]
fn a_conflict_or_a_crate_out_of_reach_is_a_warning_with_the_reason() {
    for name in ["pinned", "missing"] {
        let output = init(&workspace(&format!("{name} = '1.1'")));
        for words in ["warning: Cargo cannot resolve", &format!("`{name}`"), "--dry-run", "Next:"] {
            assert!(output.contains(words), "{output}");
        }
    }
}
