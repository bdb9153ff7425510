//! The top-level modules of the harness's crates depend on each other in one direction only.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// For each top-level module, the others that it uses.
type Imports = BTreeMap<String, BTreeSet<String>>;

#[test]
fn the_modules_of_a_crate_form_no_cycle() {
    for folder in ["src", "node/src", "os/src"] {
        let mut imports = imports(folder);
        assert!(imports.values().any(|used| !used.is_empty()), "no import was found in {folder}");

        while let Some(lowest) = lowest(&imports) {
            imports.remove(&lowest);
        }
        assert!(imports.is_empty(), "these modules of {folder} are in a cycle, or use one: {imports:#?}");
    }
}

#[test]
fn no_model_uses_the_redefined_functions() {
    let imports = imports("os/src");
    for model in ["files", "sockets", "threads"] {
        assert!(imports["linked"].contains(model) && !imports[model].contains("linked"), "{imports:#?}");
    }
}

/// A module that uses none of the others.
fn lowest(imports: &Imports) -> Option<String> {
    let is_lowest = |used: &BTreeSet<String>| !used.iter().any(|other| imports.contains_key(other));
    imports.iter().find(|(_, used)| is_lowest(used)).map(|(module, _)| module.clone())
}

fn imports(folder: &str) -> Imports {
    let entries = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)).expect("it exists");
    let modules = entries.flatten().map(|entry| {
        let module = entry.file_name().to_string_lossy().trim_end_matches(".rs").to_owned();
        let code = code(&entry.path());
        let used = code.split("crate::").skip(1).flat_map(first_names).filter(|name| *name != module);
        (module.clone(), used.map(str::to_owned).collect())
    });
    modules.collect()
}

/// The `a` of `a::b`, and both names of `{a, b}`.
fn first_names(path: &str) -> impl Iterator<Item = &str> {
    let group = path.strip_prefix('{').and_then(|rest| rest.split_once('}'));
    let paths = group.map_or_else(|| vec![path], |(group, _)| group.split(',').collect());
    paths
        .into_iter()
        .filter_map(|path| path.trim().split(|it: char| !it.is_alphanumeric() && it != '_').next())
}

/// The code in a file or below a folder, without comments and without the tests of whole runs.
fn code(path: &Path) -> String {
    if path.ends_with("tests") {
        return String::new();
    }
    if let Ok(entries) = fs::read_dir(path) {
        return entries.flatten().map(|entry| code(&entry.path())).collect();
    }
    let text = fs::read_to_string(path).expect("it is text");
    text.split_inclusive('\n').filter(|line| !line.trim_start().starts_with("//")).collect()
}
