//! `regatta new`: the files that it writes. `scripts/first-service` builds and runs them.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

fn new(folder: &Path, arguments: &[&str]) -> (Option<i32>, String) {
    let output =
        Command::new(env!("CARGO_BIN_EXE_regatta")).arg("new").args(arguments).current_dir(folder).output();
    let output = output.expect("it runs");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

fn read(folder: &Path, file: &str) -> String {
    fs::read_to_string(folder.join(file)).expect("it is written")
}

fn dependency(folder: &Path, key: &str) -> String {
    let manifest: toml::Table = read(folder, "Cargo.toml").parse().expect("it is TOML");
    manifest["dependencies"]["regatta-entities"][key].as_str().expect("a text").to_owned()
}

#[test]
fn the_crate_has_its_name_and_depends_on_the_source_of_the_command() {
    let folder = tempfile::tempdir().expect("a folder");
    let (code, output) = new(folder.path(), &["tea-room"]);
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains("    cd tea-room\n    ./local "), "{output}");
    let (before, _) = output.split_once("regatta explore").expect("it leads to a search");
    assert!(!before.contains("cargo test"), "the suite is built only once before a finding: {output}");

    let made = folder.path().join("tea-room");
    assert!(Path::new(&dependency(&made, "path")).join("src/builder.rs").is_file());
    assert!(read(&made, "src/main.rs").contains("use tea_room::"));
    assert!(read(&made, "local").contains("REGATTA_NAME=tea-room-$n"));
    assert!(fs::metadata(made.join("local")).is_ok_and(|file| file.permissions().mode() & 0o100 != 0));
    assert!(read(&made, "deploy/compose.yaml").contains("\nname: tea-room\n"));

    let dockerfile = read(&made, "deploy/Dockerfile");
    let installed = dockerfile.split('\'').nth(1).expect("a path in quotes");
    assert!(read(Path::new(installed), "Cargo.toml").contains(r#"name = "regatta-ctl""#));
}

#[test]
fn the_crate_is_formatted_whatever_its_name() {
    let folder = tempfile::tempdir().expect("a folder");
    for name in ["a", "tea-room", &"z".repeat(40)] {
        assert_eq!(new(folder.path(), &[name]).0, Some(0));
        let mut rustfmt = Command::new("rustfmt");
        rustfmt.args(["--check", "--edition=2024", "src/lib.rs", "src/main.rs", "tests/scenarios/main.rs"]);
        let output = rustfmt.current_dir(folder.path().join(name)).output().expect("rustfmt is installed");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    }
}

#[test]
fn a_minimal_crate_has_its_name_and_is_formatted() {
    let folder = tempfile::tempdir().expect("a folder");
    for name in ["a", "tea-room", &"z".repeat(40)] {
        let (code, output) = new(folder.path(), &[name, "--minimal"]);
        assert!(code == Some(0) && output.contains("\n    cargo run "), "{output}");

        let made = folder.path().join(name);
        assert!(read(&made, "src/main.rs").contains(&format!("use {}::", name.replace('-', "_"))));
        let mut rustfmt = Command::new("rustfmt");
        rustfmt.args(["--check", "--edition=2024", "src/lib.rs", "src/main.rs", "tests/scenarios.rs"]);
        let output = rustfmt.current_dir(made).output().expect("rustfmt is installed");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    }
}

#[test]
fn the_placeholders_of_a_load_stay() {
    let folder = tempfile::tempdir().expect("a folder");
    assert_eq!(new(folder.path(), &["tea"]).0, Some(0));
    assert!(read(folder.path(), "tea/scenarios/load/carts.toml").contains("/carts/customer-{{key}}"));
}

#[test]
fn a_git_url_is_kept_as_it_is() {
    let folder = tempfile::tempdir().expect("a folder");
    let url = "file:///shop/\"regatta\"";
    assert_eq!(new(folder.path(), &["tea", "--git", url]).0, Some(0));
    assert_eq!(dependency(&folder.path().join("tea"), "git"), url);
    assert!(read(folder.path(), "tea/deploy/Dockerfile").contains(&format!("--git '{url}' regatta-ctl\n")));
}

#[test]
fn a_wrong_name_or_source_writes_nothing_and_an_existing_folder_stays() {
    let folder = tempfile::tempdir().expect("a folder");
    fs::create_dir(folder.path().join("mine")).expect("a folder");
    for (arguments, reason) in [
        (&["mine"][..], "`mine` exists"),
        (&["../up"], "lower-case letters"),
        (&["Shop"], "lower-case letters"),
        (&[""], "lower-case letters"),
        (&["match"], "choose another"),
        (&["tokio"], "choose another"),
        (&["tea", "--path", "."], "not the root of a clone"),
        (&["tea", "--git", "git@host:path"], "ssh://git@HOST/PATH"),
    ] {
        let (code, output) = new(folder.path(), arguments);
        assert!(code == Some(64) && output.contains(reason), "{arguments:?}: {output}");
    }
    assert_eq!(folder.path().read_dir().expect("a folder").count(), 1);
    assert_eq!(folder.path().join("mine").read_dir().expect("a folder").count(), 0);
}

#[test]
fn the_guide_shows_the_code_and_the_commands_of_the_crate() {
    let guide = include_str!("../../../../docs/FIRST-SERVICE.md");
    let template = Path::new(env!("CARGO_MANIFEST_DIR")).join("template");
    let pages = [guide, include_str!("../../../../docs/PROJECTIONS.md")].concat();
    let blocks = pages.split("```").skip(1).step_by(2);
    let quotes: Vec<_> =
        blocks.filter_map(|block| block.strip_prefix("rust,ignore\n// ")?.split_once('\n')).collect();
    assert!(!quotes.is_empty());
    for (file, code) in quotes {
        assert!(read(&template, file).contains(code), "{file} does not contain:\n{code}");
    }

    let readme = read(&template, "README.md");
    assert!(guide.contains(readme.split("```").nth(1).expect("it has commands")));
}
