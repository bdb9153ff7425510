//! The names of tests, and what nextest has to know about them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use regatta_scenario::{Scenario, World};
use regatta_text::name_text;

use crate::run::Job;

/// The most test slots that a test takes. A load runs alone anyway.
const WEIGHT_MAX: usize = 2;

/// The name of each test of the suite in `folder`. Where tests of several files would have the same name, each has the
/// whole path of its file below `folder`.
pub(super) fn names(folder: &Path, tests: &[(Arc<Scenario>, World)]) -> Vec<String> {
    let short: Vec<String> =
        tests.iter().map(|(scenario, world)| name(&scenario.area_and_name(), scenario, *world)).collect();
    let mut files: BTreeMap<&str, BTreeSet<&Path>> = BTreeMap::new();
    for (name, (scenario, _)) in short.iter().zip(tests) {
        files.entry(name).or_default().insert(&scenario.file);
    }

    let unique = |(short, (scenario, world)): (&String, &(Arc<Scenario>, World))| {
        if files[short.as_str()].len() == 1 {
            return short.clone();
        }
        let below = scenario.file.strip_prefix(folder).unwrap_or(&scenario.file);
        name(&name_text(below.with_extension("")), scenario, *world)
    };
    short.iter().zip(tests).map(unique).collect()
}

fn name(path: &str, scenario: &Arc<Scenario>, world: World) -> String {
    let job = Job { scenario: scenario.clone(), world, seed: 1, twice: false };
    let weight = job.weight(WEIGHT_MAX);
    let long = if scenario.is_long(world) { " long" } else { "" };
    format!("{path}{}@{world} w={weight}{long}", scenario.cell)
}

/// The nextest configuration of the crate under test.
pub(super) fn nextest_config() -> Option<String> {
    let crate_folder = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR")?);
    let places = crate_folder.ancestors().map(|folder| folder.join(".config/nextest.toml"));
    places.filter_map(|place| std::fs::read_to_string(place).ok()).next()
}

/// What is missing in the configuration for tests with these names: nextest knows the weight of a test only by its name.
pub(super) fn unmapped(names: &[&str], config: &str) -> Option<String> {
    let weight = format!("w={WEIGHT_MAX}");
    let (heavy, long) = (format!(" {weight}"), " long");
    let mut missing = String::new();
    if names.iter().any(|name| name.contains(&heavy)) && !config.contains(&weight) {
        missing.push_str(&format!(
            "[[profile.default.overrides]]\nfilter = \"test(/{heavy}/)\"\nthreads-required = {WEIGHT_MAX}\n"
        ));
    }
    if names.iter().any(|name| name.ends_with(long)) && !config.contains(long) {
        missing.push_str(&format!(
            "[profile.default]\ndefault-filter = \"not test(/{long}$/)\"\n[profile.long]\ndefault-filter = \"all()\"\n"
        ));
    }
    (!missing.is_empty())
        .then(|| format!(".config/nextest.toml does not map what test names say; add:\n\n{missing}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configuration_without_weights_and_long_tests_is_reported() {
        let names = ["a/b@sim w=1", "load/c@inproc w=2", "a/d@process w=1 long"];
        let missing = unmapped(&names, "").expect("both");
        assert!(
            missing.contains("threads-required = 2") && missing.contains("not test(/ long$/)"),
            "{missing}"
        );
        assert_eq!(unmapped(&names[..1], ""), None, "there is nothing to map");
        let config = include_str!("../../../.config/nextest.toml");
        assert_eq!(unmapped(&names, config), None);
        assert_eq!(
            unmapped(&names, include_str!("../../../examples/own-cluster/.config/nextest.toml")),
            None
        );
    }
}
