//! Accepted snapshots that no scenario takes: what remains when a file, a cell or a `[[snapshot]]` goes away.

use std::fs;
use std::path::{Path, PathBuf};

use regatta_scenario::model::Action;
use regatta_scenario::{Scenario, Vocabulary, read_text};
use regatta_text::name_text;

use super::terminal::Terminal;

/// Warns of each such snapshot in the folders among `paths`, and below them. Returns their number.
pub(super) fn warn_of_snapshots(paths: &[PathBuf], terminal: &mut Terminal<'_>) -> usize {
    let vocabulary = terminal.behaviours.vocabulary();
    let mut orphans = Vec::new();
    for path in paths {
        walk(path, &vocabulary, &mut orphans);
    }
    orphans.sort();
    orphans.dedup();

    for orphan in &orphans {
        writeln!(
            terminal.err,
            "warning: no scenario takes the snapshot `{}`, so nothing checks it; restore the scenario, or delete this file",
            name_text(orphan)
        );
    }
    orphans.len()
}

/// Like the search for scenario files, this leaves out hidden folders, links to folders, and stored runs.
fn walk(folder: &Path, vocabulary: &Vocabulary, orphans: &mut Vec<PathBuf>) {
    let beside = entries(folder);
    for snapshot in entries(&folder.join("snapshots")) {
        if is_of_a_scenario(&snapshot) && !beside.iter().any(|file| may_take(file, &snapshot, vocabulary)) {
            orphans.push(snapshot);
        }
    }

    for below in beside {
        if below.is_dir() && !below.is_symlink() && !below.ends_with("results/runs") {
            walk(&below, vocabulary, orphans);
        }
    }
}

/// What a folder holds that is not hidden; nothing if it is no folder.
fn entries(folder: &Path) -> Vec<PathBuf> {
    let all = fs::read_dir(folder).into_iter().flatten().flatten();
    all.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."))
        .map(|entry| entry.path())
        .collect()
}

/// Tests in Rust may keep their snapshots in the same folder. The header of those names another kind of source.
fn is_of_a_scenario(snapshot: &Path) -> bool {
    let names_scenario =
        |line: &str| line.starts_with("source:") && line.trim_end_matches('"').ends_with(".toml");
    snapshot.extension().is_some_and(|extension| extension == "snap")
        && read_text(snapshot).is_ok_and(|text| text.lines().nth(1).is_some_and(names_scenario))
}

/// Whether a file is a scenario that takes this snapshot. One with mistakes may do so.
fn may_take(file: &Path, snapshot: &Path, vocabulary: &Vocabulary) -> bool {
    let name = snapshot.file_name().unwrap_or_default().to_string_lossy();
    // The name of a snapshot begins with that of its scenario, so most files need not be read.
    let stem = name_text(file.file_stem().unwrap_or_default()).replace('\\', "_");
    if file.extension().is_none_or(|extension| extension != "toml") || !name.starts_with(&stem) {
        return false;
    }

    let Ok(cells) = regatta_scenario::load(file, vocabulary) else { return true };
    cells.iter().any(|cell| snapshot_ids(cell).any(|id| cell.snapshot_file(id) == name))
}

fn snapshot_ids(scenario: &Scenario) -> impl Iterator<Item = &str> {
    let steps = scenario.steps.iter().filter(|step| matches!(step.action, Action::Snapshot(_)));
    let of_steps = steps.filter_map(|step| step.id.as_deref());
    scenario.snapshots.iter().map(|snapshot| snapshot.id.as_str()).chain(of_steps)
}
