//! The lists of optimisation levels agree with those of the workspace. Cargo cannot include one manifest in another.

use std::collections::BTreeMap;
use std::fs;

use toml::Table;

const WORKSPACE: &str = "Cargo.toml";
const OWN_CLUSTER: &str = "examples/own-cluster/Cargo.toml";
const TEMPLATES: [&str; 2] =
    ["harness/cli/template/manifest.toml", "harness/cli/template-minimal/manifest.toml"];

fn read(file: &str) -> String {
    fs::read_to_string(format!("{}/../../{file}", env!("CARGO_MANIFEST_DIR"))).expect("the file exists")
}

/// The level of each package that a profile of this file names.
fn levels(file: &str, profile: &str) -> BTreeMap<String, i64> {
    // The profiles come last. Before them, a template is no TOML.
    let text = read(file);
    let profiles: Table =
        text[text.find("\n[profile").expect("it has profiles")..].parse().expect("they are TOML");

    let packages = profiles["profile"][profile]["package"].as_table().expect("it is a table");
    let level = |settings: &toml::Value| settings.get("opt-level")?.as_integer();
    packages.iter().filter_map(|(name, settings)| Some((name.clone(), level(settings)?))).collect()
}

#[test]
fn the_example_to_copy_has_all_cold_crates_that_it_builds() {
    let lock = read("examples/own-cluster/Cargo.lock");
    let mut cold = levels(WORKSPACE, "release");
    cold.retain(|name, _| lock.contains(&format!("name = \"{name}\"")));
    assert_eq!(levels(OWN_CLUSTER, "release"), cold);
}

#[test]
fn the_templates_optimise_the_same_crates_as_that_example() {
    for template in TEMPLATES {
        assert_eq!(levels(template, "dev"), levels(OWN_CLUSTER, "dev"), "{template}");
    }
}

#[test]
fn each_shorter_list_is_a_part_of_its_source() {
    for (file, source, profile) in [
        (OWN_CLUSTER, WORKSPACE, "dev"),
        ("benches/shop/Cargo.toml", WORKSPACE, "release"),
        ("examples/threads/Cargo.toml", "examples/libraries/Cargo.toml", "dev"),
    ] {
        let all = levels(source, profile);
        for (name, level) in levels(file, profile) {
            assert_eq!(all.get(&name), Some(&level), "`{name}` in {source} and in {file}");
        }
    }
}

#[test]
fn ci_turns_off_only_what_the_workspace_optimises() {
    let optimised = levels(WORKSPACE, "dev");
    for name in levels(".ci/unoptimised.toml", "dev").keys() {
        assert!(optimised.contains_key(name), "{name}");
    }
}
