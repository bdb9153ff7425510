//! Finds the folder of a run, and reads it to run it again.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use regatta_scenario::diagnostic::{Diagnostic, Diagnostics};
use regatta_scenario::{Scenario, Vocabulary, read_text};
use regatta_text::{exit, files, name_text};
use thiserror::Error;

use super::folder::{SCENARIO, root};
use super::manifest::{self, MANIFEST, Manifest};

/// The name of the latest run.
pub(crate) const LAST: &str = "last";

/// A run that was read from its folder.
#[derive(Debug)]
pub(crate) struct Kept {
    /// The folder.
    pub(crate) folder: PathBuf,
    /// The result, and the choices of the run.
    pub(crate) manifest: Manifest,
    /// The scenario that was run. Its file may have changed since.
    pub(crate) scenario: Scenario,
    /// What this program finds wrong with the scenario, although it can run it.
    pub(crate) warnings: Vec<Diagnostic>,
    /// How the file has changed, if it has.
    pub(crate) changed: Option<&'static str>,
}

/// Why a run cannot be read.
#[derive(Debug, Error)]
pub(crate) enum KeptError {
    /// No folder has this name.
    #[error("there is no folder `{0}`, and no run with this name below {1}; `last` is the latest one")]
    Missing(String, String),
    /// There is no run at all.
    #[error("no run has a folder below {0}: only runs that do not pass have one")]
    None(String),
    /// No run of this scenario file has a folder.
    #[error("no run of `{0}` has a folder: only runs that do not pass have one; use `run` for the file")]
    NotRun(String),
    /// The folder is not that of a run, for this reason.
    #[error("`{}` is not the folder of a run: {}", name_text(.0), .1)]
    Foreign(PathBuf, String),
    /// Its manifest is damaged, or of a later version.
    #[error(transparent)]
    Manifest(io::Error),
    /// This program does not accept the scenario.
    #[error("this program does not accept the scenario that was run\n{}", .0.render(false))]
    Scenario(Diagnostics),
}

impl KeptError {
    /// The exit code of a command that ends with this error.
    pub(crate) const fn exit_code(&self) -> u8 {
        match self {
            Self::Missing(..) | Self::None(_) | Self::NotRun(_) | Self::Foreign(..) => exit::USAGE,
            Self::Manifest(_) | Self::Scenario(_) => exit::BAD_FILE,
        }
    }
}

/// Reads a run. `name` is its folder, the folder's name below one of the [`roots`], its scenario file, or [`LAST`].
///
/// # Errors
/// [`KeptError`]
pub(crate) fn read(name: &Path, vocabulary: &Vocabulary) -> Result<Kept, KeptError> {
    let folder = find(name)?;
    let foreign = |reason: String| KeptError::Foreign(folder.clone(), reason);
    let manifest = Manifest::read(&folder).map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => KeptError::Manifest(error),
        _ => foreign(error.to_string()),
    })?;
    let source = read_text(&folder.join(SCENARIO))
        .map_err(|error| foreign(format!("its {SCENARIO} cannot be read: {error}")))?;

    // The accepted snapshots of the scenario are beside its file.
    let found = manifest.find_file(&folder);
    let file = found.as_deref().unwrap_or(manifest.file());
    let cell = &manifest.run.cell;
    let loaded = regatta_scenario::load_stored(file, &source, vocabulary).map_err(KeptError::Scenario)?;
    let scenario = loaded.cells.into_iter().nth(manifest.cell_index);
    let scenario = scenario
        .filter(|scenario| scenario.cell.to_string() == *cell)
        .ok_or_else(|| foreign(format!("its {SCENARIO} has no cell `{cell}`")))?;

    let changed = match found.as_deref().map(read_text) {
        Some(Ok(now)) if now == source => None,
        Some(Ok(_)) => Some("has changed since"),
        Some(Err(_)) => Some("cannot be read"),
        None => Some("is not there any more"),
    };
    Ok(Kept { folder, manifest, scenario, warnings: loaded.warnings, changed })
}

/// The manifest of the run that [`read`] would read, if there is one.
pub(crate) fn manifest(name: &Path) -> Option<Manifest> {
    Manifest::read(&find(name).ok()?).ok()
}

/// The places where folders are looked for.
fn roots() -> Vec<PathBuf> {
    let (asked, project) = (root(), files::project());
    let usual = ["results/runs", "target/regatta"].map(|usual| project.join(usual));
    let others = usual.into_iter().filter(|usual| *usual != asked).collect::<Vec<_>>();
    std::iter::once(asked).chain(others).collect()
}

fn find(name: &Path) -> Result<PathBuf, KeptError> {
    if name.is_file() && name.extension().is_some_and(|extension| extension == "toml") {
        return of_file(name);
    }
    if name.exists() {
        // The manifest stands for its folder.
        let folder = name.parent().filter(|_| name.ends_with(MANIFEST)).unwrap_or(name);
        return Ok(folder.to_owned());
    }
    let roots = roots();
    let shown = || {
        let shown: Vec<_> = roots.iter().map(|root| format!("`{}`", root.display())).collect();
        shown.join(", ")
    };
    if name == Path::new(LAST) {
        return latest_first(&roots).next().ok_or_else(|| KeptError::None(shown()));
    }
    let below = roots.iter().map(|root| root.join(name)).find(|folder| folder.is_dir());
    below.ok_or_else(|| KeptError::Missing(name_text(name), shown()))
}

/// The folder of the latest run of a scenario file.
fn of_file(file: &Path) -> Result<PathBuf, KeptError> {
    // `explore` writes its files into a folder beside those of their runs.
    let mut roots = roots();
    roots.extend(std::path::absolute(file).ok().and_then(|file| Some(file.parent()?.parent()?.to_owned())));
    let found = latest_first(&roots).find(|folder| manifest::is_free_for(folder, file));
    found.ok_or_else(|| KeptError::NotRun(name_text(file)))
}

/// The folders of runs below these roots.
fn latest_first(roots: &[PathBuf]) -> impl Iterator<Item = PathBuf> {
    let folders = roots.iter().filter_map(|root| fs::read_dir(root).ok()).flatten().flatten();
    let written =
        |folder: PathBuf| Some((fs::metadata(folder.join(MANIFEST)).ok()?.modified().ok()?, folder));
    let mut folders: Vec<_> = folders.filter_map(|entry| written(entry.path())).collect();
    folders.sort_unstable();
    folders.into_iter().rev().map(|(_, folder)| folder)
}
