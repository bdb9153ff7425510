//! The scenario files, and their last results.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;
use regatta_perf::results;
use regatta_scenario::document::{FORMAT, RunDocument, ScenarioResult};
use regatta_scenario::{Scenario, Vocabulary};
use regatta_text::{indented, name_text, printable};

/// Documents of earlier `regatta run`s that are read at the start.
const DOCUMENTS_MAX: usize = 50;

/// The cells of a file, or its mistakes.
pub(crate) type Cells = Result<Vec<Arc<Scenario>>, String>;

#[derive(Clone)]
pub(crate) struct LastResult {
    pub(crate) outcome: String,
    pub(crate) world: String,
    pub(crate) seed: u64,
}

pub(crate) struct Catalog {
    paths: Vec<PathBuf>,
    vocabulary: Vocabulary,
    /// A file is read again when it has changed.
    files: Mutex<BTreeMap<PathBuf, (Option<SystemTime>, Cells)>>,
    /// By full title.
    results: Mutex<BTreeMap<String, LastResult>>,
}

impl Catalog {
    /// Stands for all files in a form. No [`key`] is like it.
    pub(crate) const ALL: &str = "*";

    pub(crate) fn new(paths: Vec<PathBuf>, vocabulary: Vocabulary) -> Self {
        let catalog = Self { paths, vocabulary, files: Mutex::default(), results: Mutex::default() };
        for path in stored(|path| path.extension().is_some_and(|extension| extension == "json"))
            .iter()
            .take(DOCUMENTS_MAX)
            .rev()
        {
            match FORMAT.read::<RunDocument>(path) {
                Ok(document) => {
                    document
                        .iter()
                        .flat_map(|document| &document.scenarios)
                        .for_each(|result| catalog.note(result));
                }
                // There is no other place to report that this fails.
                Err(error) => drop(writeln!(io::stderr(), "warning: {}", indented(&error.to_string()))),
            }
        }
        catalog
    }

    /// The files as they are now.
    pub(crate) fn files(&self) -> Vec<Cells> {
        let paths = match regatta_scenario::discover(&self.paths) {
            Ok(paths) => paths,
            Err(error) => return vec![Err(error.to_string())],
        };
        let mut files = self.files.lock();
        let mut before = std::mem::take(&mut *files);
        for path in paths {
            let time = modified(&path);
            let entry = before
                .remove(&path)
                .filter(|(then, _)| *then == time)
                .unwrap_or_else(|| (time, self.read(&path)));
            files.insert(path, entry);
        }
        files.values().map(|(_, cells)| cells.clone()).collect()
    }

    fn read(&self, path: &Path) -> Cells {
        let cells =
            regatta_scenario::load(path, &self.vocabulary).map_err(|mistakes| mistakes.render(false))?;
        Ok(cells.into_iter().map(Arc::new).collect())
    }

    /// Only listed files can be found, and so only those can be run.
    pub(crate) fn find(&self, wanted: &str) -> Option<Arc<Scenario>> {
        self.files().into_iter().flatten().flatten().find(|scenario| key(scenario) == wanted)
    }

    /// The arguments of `explore` for a [`key`], for [`ALL`](Self::ALL), or for its default if `wanted` is empty.
    pub(crate) fn selection(&self, wanted: &str) -> Option<Vec<OsString>> {
        Some(match wanted {
            "" => Vec::new(),
            Self::ALL => ["--".into()].into_iter().chain(self.paths.iter().map(OsString::from)).collect(),
            _ => {
                let scenario = self.find(wanted)?;
                vec![
                    format!("--filter={}", scenario.title()).into(),
                    "--".into(),
                    scenario.file.clone().into(),
                ]
            }
        })
    }

    pub(crate) fn note(&self, ScenarioResult { name, cell, outcome, world, seed, .. }: &ScenarioResult) {
        self.results.lock().insert(
            format!("{name}{cell}"),
            LastResult { outcome: outcome.clone(), world: world.clone(), seed: *seed },
        );
    }

    pub(crate) fn last_result(&self, scenario: &Scenario) -> Option<LastResult> {
        self.results.lock().get(&scenario.full_title()).cloned()
    }
}

/// Identifies a cell of a file.
pub(crate) fn key(scenario: &Scenario) -> String {
    form_value(&scenario.file) + &form_value(scenario.cell.to_string())
}

/// A name as a browser sends it back. A page shows a sign in place of some characters, such as direction marks, so these
/// are written as escapes.
pub(crate) fn form_value(name: impl AsRef<OsStr>) -> String {
    let escaped = |char: char| {
        let text = char.to_string();
        if printable(&text) == text { text } else { char.escape_unicode().to_string() }
    };
    name_text(name).chars().map(escaped).collect()
}

/// The entries of `results/runs` that `wanted` accepts, the latest first.
pub(crate) fn stored(wanted: impl Fn(&Path) -> bool) -> Vec<PathBuf> {
    let entries = fs::read_dir(results::folder().join("runs")).into_iter().flatten().flatten();
    let complete = entries.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    let mut paths: Vec<PathBuf> = complete.map(|entry| entry.path()).filter(|path| wanted(path)).collect();
    paths.sort_by_cached_key(|path| std::cmp::Reverse(modified(path)));
    paths
}

fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().ok()?.modified().ok()
}
