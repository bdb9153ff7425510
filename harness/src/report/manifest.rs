//! The manifest in the folder of a run: its result, and what is needed to run it again.
//!
//! The manifest also makes a folder ours: one without a manifest that this program reads is never removed.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::io::{self, Read as _};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use regatta_scenario::document::format::Format;
use regatta_scenario::document::{Finding, ScenarioResult, revision};
use regatta_text::{files, name_text};
use serde::{Deserialize, Serialize};

use super::json;
use crate::run::RunReport;

/// The file with the [`Manifest`].
pub(crate) const MANIFEST: &str = "run.json";

const SCHEMA: &str = "regatta.failure/6";
const FORMAT: Format = Format::new(SCHEMA);
/// How much of the program is read to identify its build.
const HEAD_BYTES: u64 = 64 << 10;

/// A run's result, and what else is needed to run it again.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Manifest {
    /// [`SCHEMA`].
    schema: String,
    /// The revision of the working tree.
    pub(crate) revision: String,
    /// The [`build`] that made the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    build: Option<String>,
    /// The Cargo [`profile`] of that build.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) profile: Option<String>,
    /// The index of the cell in the scenario's file.
    pub(super) cell_index: usize,
    /// The bug that was planted in the runtime.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) planted: Option<String>,
    /// How many times longer the time limits were, if not once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) time_factor: Option<NonZeroU32>,
    /// Whether the run has differed from a second run, so that only two runs show its finding.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) twice: bool,
    /// The previous build, if some nodes ran one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) previous: Option<Previous>,
    /// The path of the scenario's file, if the text in the result is not that path: it has a control character, or is not
    /// UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    path: Option<OsString>,
    /// The folder of the scenario's file, relative to that of the run, so that both can move with their project.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    scenario_folder: Option<String>,
    /// What simulated programs have used of the host, each with its checksum or value.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) dependencies: BTreeMap<String, String>,
    /// The result.
    pub(crate) run: ScenarioResult,
}

/// The previous build of a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Previous {
    /// Where its program was.
    pub(crate) program: String,
    /// The commit that it was built from, if the command has built it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) commit: Option<String>,
}

impl Manifest {
    /// The manifest of a run that will be in `folder`. The parent of that exists.
    pub(super) fn new(report: &RunReport, folder: &Path) -> Self {
        let file = &report.scenario.file;
        let run = json::result(report);
        Self {
            schema: SCHEMA.to_owned(),
            revision: revision(),
            build: build(),
            profile: profile(),
            cell_index: report.scenario.cell_index,
            planted: report.planted.map(str::to_owned),
            time_factor: report.time_factor,
            twice: report.findings.iter().any(Finding::is_about_repeating),
            previous: report.previous.as_ref().map(|previous| Previous {
                program: previous.program().to_string_lossy().into_owned(),
                commit: previous.commit().map(str::to_owned),
            }),
            path: (*file.as_os_str() != *run.file).then(|| file.clone().into()),
            scenario_folder: scenario_folder(folder, file),
            dependencies: report.artifacts.as_ref().map(|it| it.dependencies.clone()).unwrap_or_default(),
            run,
        }
    }

    /// Reads the manifest in a folder, of this version or an earlier one.
    ///
    /// # Errors
    /// There is none, it is damaged, or a later release wrote it. The message names the file.
    pub(crate) fn read(folder: &Path) -> io::Result<Self> {
        let missing = || io::Error::new(io::ErrorKind::NotFound, format!("it has no {MANIFEST}"));
        FORMAT.read(&folder.join(MANIFEST))?.ok_or_else(missing)
    }

    /// Whether this program made the run. Only then does a simulation have to repeat.
    pub(crate) fn is_of_this_build(&self) -> bool {
        self.build.is_some() && self.build == build()
    }

    /// The scenario's file, as the command line named it.
    pub(super) fn file(&self) -> &Path {
        Path::new(self.path.as_deref().unwrap_or(OsStr::new(&self.run.file)))
    }

    /// A path from the current folder to the scenario's file, if that exists. `folder` is that of this manifest.
    pub(super) fn find_file(&self, folder: &Path) -> Option<PathBuf> {
        let named = self.file();
        let name = named.file_name()?;
        let recorded = self.scenario_folder.as_ref().and_then(|to| fs::canonicalize(folder.join(to)).ok());
        let recorded = recorded.map(|folder| folder.join(name));

        // The folder of a run can be copied by itself, as from a build server.
        let mut places = recorded.into_iter().chain([named.to_owned(), files::project().join(named)]);
        let found = places.find(|place| place.exists())?;
        Some(if is_same(&found, named) { named.to_owned() } else { found })
    }
}

/// Whether a run of the scenario `file` may take the place of `folder`: there is none, or that of another run of the file.
pub(super) fn is_free_for(folder: &Path, file: &Path) -> bool {
    let is_of_file = |manifest: Manifest| {
        let found = manifest.find_file(folder);
        is_same(found.as_deref().unwrap_or(manifest.file()), file)
    };
    !folder.exists() || Manifest::read(folder).is_ok_and(is_of_file)
}

/// Checks that `folder` is that of a run, of this release or an earlier one. Nothing else may be removed.
///
/// # Errors
/// It is not. The message names the folder.
pub(crate) fn check_removable(folder: &Path) -> io::Result<()> {
    let refused = |error| io::Error::other(format!("`{}` is left as it is: {error}", name_text(folder)));
    Manifest::read(folder).map(drop).map_err(refused)
}

/// The profile that the command `regatta` has built this suite with; `None` for that of tests, or if Cargo has started it.
pub(crate) fn profile() -> Option<String> {
    std::env::var("REGATTA_PROFILE").ok()
}

/// Distinguishes this program from other builds: its length, and a checksum of its head, which holds the linker's build id
/// and the size of each segment. A revision cannot: it misses uncommitted changes, features and dependencies.
fn build() -> Option<String> {
    let program = fs::File::open(regatta_os::platform::this_program()).ok()?;
    let length = program.metadata().ok()?.len();

    let mut head = Vec::new();
    program.take(HEAD_BYTES).read_to_end(&mut head).ok()?;
    Some(format!("{length:x}-{:08x}", crc32fast::hash(&head)))
}

/// The relative path from the folder of a run, which need not exist yet, to the folder of a file.
fn scenario_folder(run: &Path, file: &Path) -> Option<String> {
    let parent = |path: &Path| fs::canonicalize(std::path::absolute(path).ok()?.parent()?).ok();
    let from = parent(run)?.join(run.file_name()?);
    let to = parent(file)?;

    let (steps_up, rest) = from
        .ancestors()
        .enumerate()
        .find_map(|(steps, above)| Some((steps, to.strip_prefix(above).ok()?)))?;
    Some("../".repeat(steps_up) + rest.to_str()?)
}

fn is_same(a: &Path, b: &Path) -> bool {
    match (fs::canonicalize(a), fs::canonicalize(b)) {
        (Ok(a), Ok(b)) => a == b,
        _ => a == b,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_stored_run_that_has_not_repeated_is_replayed_twice() {
        for (what, message, twice) in [
            ("digest", "the digests differ", true),
            ("a limit of the harness", "the programs do not repeat with the same seed\nlook", true),
            ("a limit of the harness", "the simulator does not model `fork`", false),
        ] {
            let run = json!({ "findings": [{ "outcome": "invalid", "what": what, "message": message }] });
            let stored =
                json!({ "schema": "regatta.failure/5", "revision": "", "cell_index": 0, "run": run });
            let manifest: Manifest = FORMAT.parse(&stored.to_string()).expect("it opens");
            assert_eq!(manifest.twice, twice, "{message}");
        }
    }
}
