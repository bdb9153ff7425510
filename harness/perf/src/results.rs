//! The folder `results`: JSON documents, and a folder for each benchmark or gate run.

use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use regatta_scenario::document::format::Format;
use regatta_scenario::document::{Machine, revision};
use regatta_scenario::shell::quoted;
use regatta_suite::Suite;
use regatta_text::{files, name_text};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tempfile::TempDir;
use time::OffsetDateTime;

use crate::credentials;
use crate::error::Error;

/// A document that is kept as a JSON file. Its field `schema` names its version.
pub trait Document: Serialize + DeserializeOwned {
    /// The version that this program writes, and the latest that it reads.
    const SCHEMA: &'static str;
}

/// Where figures come from.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Origin {
    /// The revision of the working tree: a commit, with `-dirty` appended if files differ from it.
    pub revision: String,
    /// A checksum of the program that was measured: equal for equal builds. Empty if it was not recorded.
    #[serde(default)]
    pub program: String,
    /// The command line.
    pub command: String,
    /// When they were measured, in seconds since 1970.
    pub unix_s: u64,
    /// The machine.
    pub machine: Machine,
}

impl Origin {
    /// Where the figures of a suite come from.
    #[must_use]
    pub fn of(suite: &Suite) -> Self {
        Self { program: suite.program.id().to_owned(), machine: suite.info.machine.clone(), ..Self::now() }
    }

    /// This program, here and now.
    #[must_use]
    pub fn now() -> Self {
        let mut words: Vec<OsString> = std::env::args_os().collect();
        if let Some(program) = words.first_mut() {
            *program = Path::new(program).file_name().unwrap_or_default().to_owned();
        }
        let command = credentials::command_line(&words).iter().map(quoted).collect::<Vec<_>>().join(" ");
        let (revision, program) = (revision(), String::new());
        Self { revision, program, command, unix_s: unix_s(), machine: Machine::this() }
    }
}

/// Seconds since 1970.
#[must_use]
pub fn unix_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// The folder `results` of the [project](files::project).
#[must_use]
pub fn folder() -> PathBuf {
    files::project().join("results")
}

/// The format of a document.
pub(crate) const fn format_of<T: Document>() -> Format {
    Format::new(T::SCHEMA)
}

/// Checks that a file for output is no document of a later version of `T`.
///
/// # Errors
/// [`Error::Document`] if it is one.
pub fn check_not_later<T: Document>(path: &Path) -> Result<(), Error> {
    format_of::<T>().check_not_later(path).map_err(Error::Document)
}

/// Reads a document of this version or an earlier one; `None` if there is no such file.
///
/// # Errors
/// The file cannot be read, is damaged, or holds a later version or another document. The message names the file.
pub fn read<T: Document>(path: &Path) -> io::Result<Option<T>> {
    format_of::<T>().read(path)
}

/// Writes a document, and the folders above it.
///
/// # Errors
/// The file cannot be written, or holds a later version or another document. It is unchanged, and the message names it.
pub fn write<T: Document>(path: &Path, document: &T) -> io::Result<()> {
    format_of::<T>().check_replaceable(path)?;
    write_text(path, &(serde_json::to_string_pretty(document)? + "\n"))
}

/// Writes a file, and the folders above it. An earlier file stays as it is until the new one is complete.
///
/// # Errors
/// The file cannot be written. The message names it.
pub fn write_text(path: &Path, text: &str) -> io::Result<()> {
    files::write(path, text).map_err(|error| named(path, &error))
}

/// Checks that a file that was asked for can be written, before anything is measured for it.
///
/// # Errors
/// Why it cannot.
pub fn check_writable(path: &Path) -> Result<(), Error> {
    files::check_writable(path).map_err(|error| format!("cannot write `{}`: {error}", name_text(path)).into())
}

/// Writes a file with a JSON value on each line; none without lines.
///
/// # Errors
/// The file cannot be written. The message names it.
pub(crate) fn write_lines(path: &Path, lines: impl Iterator<Item = serde_json::Value>) -> io::Result<()> {
    let text: String = lines.map(|line| format!("{line}\n")).collect();
    if text.is_empty() { Ok(()) } else { write_text(path, &text) }
}

fn named(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", name_text(path)))
}

/// What a scenario file is called in results: its path in the project, without extension, as in `scenarios/load/latency`. The
/// project is the folder that `results` is in. Files of the same name in different folders stay apart.
#[must_use]
pub fn scenario_name(results: &Path, file: &Path) -> String {
    joined(&in_project(results, file).with_extension(""))
}

/// How the [names](scenario_name) of the scenarios in a folder begin; empty for the project itself.
pub(crate) fn folder_name(results: &Path, folder: &Path) -> String {
    joined(&in_project(results, folder))
}

/// A path relative to the project; an absolute path if it is outside.
fn in_project(results: &Path, path: &Path) -> PathBuf {
    let real =
        |path: &Path| fs::canonicalize(path).or_else(|_| std::path::absolute(path)).unwrap_or_default();
    let project = std::path::absolute(results).unwrap_or_default();
    let (project, path) = (real(project.parent().unwrap_or(&project)), real(path));
    path.strip_prefix(&project).unwrap_or(&path).to_owned()
}

/// The names in a path, with slashes between them.
fn joined(path: &Path) -> String {
    let names = path.components().filter(|component| matches!(component, Component::Normal(_)));
    names.map(|name| name_text(Path::new(&name))).collect::<Vec<_>>().join("/")
}

/// The file of a run's folder that holds its document.
pub const MANIFEST: &str = "manifest.json";

/// The folder of the run `name`: `results/runs/<name>`.
#[must_use]
pub fn run_folder(results: &Path, name: &str) -> PathBuf {
    results.join("runs").join(name)
}

/// Where the run `name` is while another one takes its place.
pub(crate) fn replaced_folder(results: &Path, name: &str) -> PathBuf {
    run_folder(results, &format!(".{name}.replaced"))
}

/// The folder of a run that is being written. It has another name until it is complete, and is deleted if that never happens.
#[derive(Debug)]
pub struct RunFolder {
    name: String,
    results: PathBuf,
    written: TempDir,
}

impl RunFolder {
    /// The folder of the run `name`. In the end it replaces an earlier run of that name.
    ///
    /// # Errors
    /// No folder can be created in `results`.
    pub fn named(results: &Path, name: &str) -> io::Result<Self> {
        let runs = results.join("runs");
        let mut builder = tempfile::Builder::new();
        let builder = builder.prefix(".").permissions(Permissions::from_mode(0o777));
        let written = fs::create_dir_all(&runs).and_then(|()| builder.tempdir_in(&runs));
        let written = written.map_err(|error| named(&runs, &error))?;
        Ok(Self { name: name.to_owned(), results: results.to_owned(), written })
    }

    /// The folder of a run whose name no other run has: `2026-11-25-143015-<suffix>`, with a number if it is taken.
    ///
    /// # Errors
    /// No folder can be created in `results`.
    pub fn unique(results: &Path, suffix: &str) -> io::Result<Self> {
        let now = utc(unix_s());
        let first =
            format!("{}-{:02}{:02}{:02}-{suffix}", now.date(), now.hour(), now.minute(), now.second());
        let mut folder = Self::named(results, &first)?;
        for number in 2.. {
            // An empty folder reserves the name.
            match fs::create_dir(run_folder(results, &folder.name)) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                    folder.name = format!("{first}-{number}");
                }
                reserved => return reserved.map(|()| folder),
            }
        }
        Ok(folder)
    }

    /// The name of the run.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Where to write its files.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.written.path()
    }

    /// Gives the folder its name, and returns its path.
    ///
    /// # Errors
    /// It cannot be renamed. An earlier run stays.
    pub fn finish(self) -> io::Result<PathBuf> {
        let folder = run_folder(&self.results, &self.name);
        let replaced = replaced_folder(&self.results, &self.name);
        let rename = || {
            // Two runs of one name take their turns.
            let lock = fs::File::open(self.results.join("runs"))?;
            lock.lock()?;
            match fs::rename(self.path(), &folder) {
                Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => {
                    remove(&replaced)?;
                    fs::rename(&folder, &replaced)?;
                    fs::rename(self.path(), &folder)?;
                }
                renamed => renamed?,
            }
            remove(&replaced)
        };
        rename().map_err(|error| named(&folder, &error))?;
        Ok(folder)
    }
}

impl Drop for RunFolder {
    fn drop(&mut self) {
        // Gives a reserved name back. A folder with content stays.
        let _ = fs::remove_dir(run_folder(&self.results, &self.name));
    }
}

/// Removes a folder, if it exists.
fn remove(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// A time in UTC.
pub(crate) fn utc(unix_s: u64) -> OffsetDateTime {
    let time = i64::try_from(unix_s).ok().and_then(|at| OffsetDateTime::from_unix_timestamp(at).ok());
    time.unwrap_or(OffsetDateTime::UNIX_EPOCH)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_the_same_name_in_different_folders_have_different_names_in_results() {
        let project = tempfile::tempdir().expect("a folder");
        let results = project.path().join("results");
        let name = |path: &str| {
            let file = project.path().join(path);
            write_text(&file, "").expect("written");
            scenario_name(&results, &file)
        };
        assert_eq!(name("svc1/load/path.toml"), "svc1/load/path");
        assert_eq!(name("svc2/load/path.toml"), "svc2/load/path");
        assert_eq!(name("svc2/../svc1/load/path.toml"), "svc1/load/path");
        let outside = scenario_name(Path::new("/nowhere/results"), Path::new("/elsewhere/load/path.toml"));
        assert_eq!(outside, "elsewhere/load/path");
    }

    #[test]
    fn runs_of_the_same_second_have_different_folders() {
        let results = tempfile::tempdir().expect("a folder");
        let folders: Vec<_> =
            (0..4).map(|_| RunFolder::unique(results.path(), "x").expect("a folder")).collect();
        let paths: Vec<_> = folders
            .into_iter()
            .map(|folder| {
                write_text(&folder.path().join(MANIFEST), folder.name()).expect("written");
                let name = folder.name().to_owned();
                (name, folder.finish().expect("renamed"))
            })
            .collect();
        for (name, path) in &paths {
            assert_eq!(&fs::read_to_string(path.join(MANIFEST)).expect("complete"), name);
        }
        assert_eq!(fs::read_dir(results.path().join("runs")).expect("runs").count(), 4);
    }

    #[test]
    fn a_file_that_cannot_be_completed_leaves_the_earlier_one() {
        let folder = tempfile::tempdir().expect("a folder");
        let (file, link) = (folder.path().join("file"), folder.path().join("link"));
        write_text(&file, "one").expect("written");
        std::os::unix::fs::symlink(&file, &link).expect("a link");
        let before = fs::File::open(&file).expect("open");
        write_text(&link, "two").expect("written");
        assert_eq!(fs::read_to_string(&file).expect("there"), "two");
        assert_eq!(io::read_to_string(before).expect("open"), "one", "it was replaced, not overwritten");
        assert!(link.is_symlink());
    }
}
