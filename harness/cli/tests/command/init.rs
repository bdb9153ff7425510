//! `regatta init`: what it changes in a crate. `scripts/first-service` builds and runs the result.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::folder::Folder;

const PACKAGE: &str = "[package]\nname = \"tea-room\"\nversion = \"0.1.0\"\nedition = \"2021\"\n";
const HARNESS: &str = "regatta-harness = { git = \"file:///regatta\" }\n";
const TEST: &str = "\n[[test]]\nname = \"scenarios\"\nharness = false\n";
const MAIN: &str = "//! Tea.\n\nmod routes;\n\n#[tokio::main(flavor = \"current_thread\")]\nasync fn main() -> Result<()> {\n    routes::serve().await\n}\n";

fn library(manifest: &str) -> Folder {
    let folder = Folder::new();
    folder.write("Cargo.toml", manifest);
    folder.write("src/lib.rs", "");
    folder
}

fn program(main: &str) -> Folder {
    let folder = Folder::new();
    folder.write("Cargo.toml", PACKAGE);
    folder.write("src/main.rs", main);
    folder
}

/// Runs `regatta init` in a folder below this one, and expects an exit code. Returns the output.
#[track_caller]
fn init_in(folder: &Folder, below: &str, arguments: &[&str], code: i32) -> String {
    let mut command = folder.command();
    // rustup looks for Cargo in the real home folder.
    command.env("CARGO", env!("CARGO")).current_dir(folder.path().join(below));
    let output = command.arg("init").args(arguments).output().expect("the command starts");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

#[track_caller]
fn init(folder: &Folder, arguments: &[&str]) -> String {
    init_in(folder, ".", &[&["--git", "file:///regatta"], arguments].concat(), 0)
}

fn read(folder: &Folder, file: &str) -> String {
    fs::read_to_string(folder.path().join(file)).expect("the file exists")
}

/// Every file and folder below a folder, with the content of the files.
fn tree(folder: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(folder).into_iter().flatten() {
        let path = entry.expect("an entry").path();
        found.extend(tree(&path));
        found.insert(path.clone(), fs::read(path).ok());
    }
    found
}

#[track_caller]
fn changes_nothing(folder: &Folder, arguments: &[&str], code: i32, words: &str) {
    let before = tree(folder.path());
    let output = init_in(folder, ".", arguments, code);
    assert!(output.contains(words) && output.contains("Nothing was changed."), "{output}");
    assert_eq!(tree(folder.path()), before);
}

#[test]
fn a_library_gets_a_suite_that_calls_it_and_a_second_run_changes_nothing() {
    let folder = library(&format!("{PACKAGE}[lib]\nname = \"teapot\"\n"));
    let output = init(&folder, &[]);
    assert!(output.contains("`teapot::run()`"), "{output}");
    assert!(read(&folder, "tests/scenarios.rs").contains("|_setup| teapot::run()"));

    // The user may have replaced the scenario and its behaviours.
    fs::remove_file(folder.path().join("scenarios/http/visits.toml")).expect("it was written");
    changes_nothing(&folder, &[], 0, "has a suite already");
}

#[test]
fn the_manifest_keeps_its_comments_its_layout_and_its_line_endings() {
    // Each case has the text before and after the place of the dependency, and a header if the dependency needs one.
    for (before, header, after) in [
        ("# The end.\n", "\n[dev-dependencies]\n", ""),
        ("[dev-dependencies] # few\na   = '1' # why\n", "", "\n# About features.\n[features]\n"),
        (
            "[dev-dependencies]\na = { version = '1', features = [\n    'b',\n] }\n",
            "",
            "[[bench]]\nname = 'b'\npath = 'b.rs'\n",
        ),
        ("[dev-dependencies.a]\nversion = '1'\n", "\n[dev-dependencies]\n", ""),
        ("description = '''\n[dev-dependencies]\n'''\n", "\n[dev-dependencies]\n", ""),
    ] {
        for ending in ["\n", "\r\n"] {
            let folder = library(&[PACKAGE, before, after].concat().replace('\n', ending));
            init(&folder, &[]);
            let expected = [PACKAGE, before, header, HARNESS, after, TEST].concat().replace('\n', ending);
            assert_eq!(read(&folder, "Cargo.toml"), expected);
        }
    }

    let folder = library(&format!("\u{feff}{PACKAGE}[dev-dependencies]"));
    init(&folder, &[]);
    assert_eq!(read(&folder, "Cargo.toml"), format!("\u{feff}{PACKAGE}[dev-dependencies]\n{HARNESS}{TEST}"));
}

#[test]
fn a_table_without_a_header_gets_its_entry_too() {
    for manifest in [
        format!("dev-dependencies = {{}}\n{PACKAGE}metadata = {{ a = 1 }}\n"),
        format!("dev-dependencies.a = '1'\n{PACKAGE}metadata.a = 1\n"),
    ] {
        let folder = library(&format!("{manifest}# The end."));
        init(&folder, &["--suite", "faults"]);

        let text = read(&folder, "Cargo.toml");
        let content: toml::Table = text.parse().expect("it is TOML");
        assert!(content["dev-dependencies"].get("regatta-harness").is_some(), "{text}");
        assert_eq!(content["package"]["metadata"]["regatta"]["suite"].as_str(), Some("faults"));
        assert!(text.contains("# The end.\n"), "{text}");
    }
}

#[test]
fn the_harness_comes_from_where_the_crate_gets_the_runtime() {
    for (runtime, harness) in [
        ("regatta = { path = '../regatta/runtime' }", r#"path = "../regatta/harness""#),
        ("regatta-entities = { path = '../r/runtime/entities' }", r#"path = "../r/harness""#),
        ("regatta = { git = 'file:///r', branch = 'a/b' }", r#"git = "file:///r", branch = "a/b""#),
        ("regatta = '0.1.4'", r#"version = "0.1.4""#),
    ] {
        let folder = library(&format!("{PACKAGE}[dependencies]\n{runtime}\n"));
        init_in(&folder, ".", &[], 0);
        let manifest = read(&folder, "Cargo.toml");
        assert!(manifest.contains(&format!("regatta-harness = {{ {harness} }}")), "{manifest}");
    }
}

#[test]
fn main_stays_as_it_is_until_the_user_asks_to_split_it() {
    let folder = program(MAIN);
    assert!(init(&folder, &[]).contains("regatta init --split-main"));
    assert_eq!(read(&folder, "src/main.rs"), MAIN);

    init(&folder, &["--split-main"]);
    assert_eq!(
        read(&folder, "src/lib.rs"),
        "//! Tea.\n\nmod routes;\n\npub async fn run() -> Result<()> {\n    routes::serve().await\n}\n"
    );
    assert_eq!(
        read(&folder, "src/main.rs"),
        "#[tokio::main(flavor = \"current_thread\")]\nasync fn main() -> impl std::process::Termination {\n    tea_room::run().await\n}\n"
    );
    changes_nothing(&folder, &["--split-main"], 0, "has a suite already");
}

#[test]
fn a_member_of_a_workspace_gets_the_suite_and_the_root_names_the_members() {
    let folder = Folder::new();
    let root = "[workspace]\nmembers = ['crates/tea']\nresolver = '2'\n";
    folder.write("Cargo.toml", root);
    folder.write("crates/tea/Cargo.toml", PACKAGE);
    folder.write("crates/tea/src/lib.rs", "");
    changes_nothing(&folder, &[], 64, "the member to test: crates/tea");

    let output = init_in(&folder, "crates/tea/src", &[], 0);
    assert!(output.contains("Run `regatta explore` in /"), "{output}");
    assert!(read(&folder, "crates/tea/Cargo.toml").ends_with(TEST));
    assert_eq!(read(&folder, "Cargo.toml"), root);
}

#[test]
fn existing_tests_and_scenarios_stay_and_the_suite_can_have_another_name() {
    let folder = library(PACKAGE);
    folder.write("tests/scenarios/main.rs", "// mine");
    folder.write("scenarios/http/visits.toml", "# mine");
    changes_nothing(&folder, &[], 64, "tests/scenarios/main.rs exists");

    assert!(init(&folder, &["--suite", "faults"]).contains("`scenarios` has 1 TOML file already"));
    assert!(read(&folder, "tests/faults.rs").contains("regatta_harness::suite"));
    assert!(read(&folder, "Cargo.toml").ends_with("[package.metadata.regatta]\nsuite = \"faults\"\n"));
    assert_eq!(read(&folder, "scenarios/http/visits.toml"), "# mine");
    changes_nothing(&folder, &[], 0, "has a suite already");
}

#[test]
fn a_refusal_changes_nothing() {
    changes_nothing(&Folder::new(), &[], 64, "in no crate");
    changes_nothing(&library("[package"), &[], 64, "Cargo does not accept");
    changes_nothing(&library(&PACKAGE.replace("2021", "2015")), &[], 64, "`edition`");
    changes_nothing(&library(&format!("test = []\n{PACKAGE}")), &[], 64, "does not fit");
    changes_nothing(&library(PACKAGE), &["--suite", "../up"], 64, "cannot name a suite");
    changes_nothing(&library(PACKAGE), &["--path", "."], 64, "not the root of a clone");
    changes_nothing(&program("fn main() {}\n"), &["--split-main"], 64, "no line `#[tokio::main]`");

    let folder = library(PACKAGE);
    folder.write("scenarios", "a file");
    changes_nothing(&folder, &[], 64, "scenarios/http/visits.toml cannot be used");
}

#[test]
fn a_write_that_fails_takes_the_earlier_changes_back() {
    // A link that leads nowhere looks like a missing folder, until `init` tries to create that.
    let folder = program(MAIN);
    std::os::unix::fs::symlink("nowhere", folder.path().join("scenarios")).expect("a link");
    changes_nothing(&folder, &["--split-main"], 65, "scenarios/http/visits.toml cannot be written");
}

#[test]
fn the_guide_shows_the_suite_that_is_written() {
    let guide = include_str!("../../../../docs/TOKIO.md");
    let (_, section) = guide.split_once("## Start with `regatta init`").expect("the guide has this section");
    let quote = section.split("```").find_map(|block| block.strip_prefix("rust,ignore\n")).expect("a block");

    let folder = library(&PACKAGE.replace("tea-room", "notes"));
    init(&folder, &[]);
    assert!(read(&folder, "tests/scenarios.rs").contains(quote), "{quote}");
}
