//! The folder of a run that did not pass: everything that explains it, and what is needed to run it again.
//!
//! If a folder cannot be written, `regatta run` prints a warning, and its exit code stays the same. Paths from the
//! command line are checked before anything runs.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use regatta_text::{files, name_text};
use tempfile::Builder;

pub(crate) use super::manifest::MANIFEST;
use regatta_node::history::Digest;

use super::manifest::{self, Manifest};
use super::terminal::Reporter;
use super::{exports, index};
use crate::run::RunReport;

/// The scenario that was run.
pub(crate) const SCENARIO: &str = "scenario.toml";
/// The report, without colours.
pub(super) const REPORT: &str = "report.txt";

/// Bytes of a scenario's title in the name of a folder.
const TITLE_BYTES_MAX: usize = 150;

/// Where folders are written by default: `$REGATTA_RESULTS`, else below the [project](files::project) in `results/runs`
/// if it has a folder `results`, else in `target/regatta`.
pub(crate) fn root() -> PathBuf {
    if let Some(asked) = std::env::var_os("REGATTA_RESULTS") {
        return PathBuf::from(asked);
    }
    let project = files::project();
    let results = project.join("results");
    if results.is_dir() { results.join("runs") } else { project.join("target/regatta") }
}

/// The folder of a run, named after its title, seed and previous build. The name contains a hash if it could otherwise be that of another
/// run: the title is cut, the cell has letters that are changed or capital, or the folder is not that of a run of this file.
fn place(root: &Path, report: &RunReport) -> PathBuf {
    let scenario = &report.scenario;
    let (title, cell) = (scenario.full_title(), scenario.cell.to_string());
    let name = title.replace(['/', '\\'], "-");
    let from = report.previous.as_ref().map(|previous| format!("-from-{}", previous.short_name()));
    let run = format!("@{}-{}{}", report.world, report.seed, from.unwrap_or_default());
    let folder = root.join(format!("{name}{run}"));
    let is_own = name.len() <= TITLE_BYTES_MAX
        && !cell.contains(|char: char| "/\\".contains(char) || char.is_uppercase());
    if is_own && manifest::is_free_for(&folder, &scenario.file) {
        return folder;
    }
    let mut digest = Digest::default();
    let file = scenario.file.as_os_str().as_encoded_bytes();
    file.iter().chain(title.as_bytes()).for_each(|byte| digest.mix(u64::from(*byte)));
    let cut = name.floor_char_boundary(TITLE_BYTES_MAX);
    root.join(format!("{}-{:08x}{run}", &name[..cut], digest.0 as u32))
}

/// Writes the folder of a run that has artifacts below `root`, and notes it in the report.
///
/// # Errors
/// It cannot be written. The report is complete without it, so this is only a warning.
pub(crate) fn explain(root: &Path, report: &mut RunReport) -> Result<(), String> {
    let written = write(root, report);
    report.folder = written.map_err(|error| {
        format!("no folder explains this run: `{}` cannot be written: {error}", name_text(root))
    })?;
    Ok(())
}

/// Writes the folder below `root`, and returns its path. A run without artifacts has no folder.
///
/// # Errors
/// A file cannot be written.
pub(crate) fn write(root: &Path, report: &RunReport) -> io::Result<Option<PathBuf>> {
    let Some(artifacts) = &report.artifacts else { return Ok(None) };
    let scenario = &report.scenario;
    fs::create_dir_all(root)?;
    // It gets its name when it is complete.
    let draft = Builder::new().permissions(Permissions::from_mode(0o777)).tempdir_in(root)?;
    let file = |name: &str, content: &[u8]| fs::write(draft.path().join(name), content);
    file(SCENARIO, scenario.source.as_bytes())?;
    file(REPORT, Reporter::text(report).as_bytes())?;
    exports::write(draft.path(), scenario, artifacts)?;

    let folder = place(root, report);
    file(MANIFEST, &serde_json::to_vec_pretty(&Manifest::new(report, &folder))?)?;
    index::write(draft.path())?;
    // The folder of an earlier run with the same seed.
    if folder.exists() {
        manifest::check_removable(&folder)?;
        fs::remove_dir_all(&folder)?;
    }
    fs::rename(draft.path(), &folder)?;
    let _renamed = draft.keep();
    Ok(Some(folder))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use super::*;
    use regatta_scenario::{Vocabulary, World};

    #[test]
    fn the_folder_of_another_file_stays_and_a_long_title_is_cut() {
        let root = tempfile::tempdir().expect("a folder");
        let written = |file: &str| {
            let text = "about = \"x\"\n[[node]]\nname = \"n\"\n[[step]]\nbarrier = true\n";
            let mut cells =
                regatta_scenario::load_str(file, text, &Vocabulary::default()).expect("it is one");
            let mut report = RunReport::new(Arc::new(cells.swap_remove(0)), World::Sim, 1);
            report.artifacts = Some(Box::default());
            write(root.path(), &report).expect("it is written").expect("it explains")
        };
        let (first, other) = (written("p/x/f.toml"), written("q/x/f.toml"));
        assert_ne!(first, other);
        assert!(first.join(MANIFEST).is_file() && other.join(MANIFEST).is_file());
        assert_eq!(written("p/x/f.toml"), first);
        let long = written(&format!("x/{}.toml", "n".repeat(250)));
        assert!(long.file_name().is_some_and(|name| name.len() < 200), "{long:?}");
    }

    #[test]
    fn no_two_cells_share_a_folder_even_where_the_case_of_letters_is_ignored() {
        let root = tempfile::tempdir().expect("a folder");
        let text = "about = \"x\"\n[matrix]\nk = [\"a/b\", \"a-b\", \"A-b\", \"a\\\\b\"]\n\
                    [[node]]\nname = \"n\"\n[[step]]\nbarrier = true\n";
        let cells = regatta_scenario::load_str("x/f.toml", text, &Vocabulary::default()).expect("right");
        for cell in cells {
            let mut report = RunReport::new(Arc::new(cell), World::Sim, 1);
            report.artifacts = Some(Box::default());
            write(root.path(), &report).expect("it is written");
        }
        let names =
            fs::read_dir(root.path()).expect("readable").map(|entry| entry.expect("an entry").file_name());
        let names: BTreeSet<String> = names.map(|name| name.to_string_lossy().to_lowercase()).collect();
        assert_eq!(names.len(), 4, "{names:?}");
    }
}
