//! The program of a suite. What measures starts it many times, and it may be built again meanwhile, so a copy is used.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::{fs, io};

use regatta_scenario::document::{SuiteInfo, VIEW_VARIABLE};
use regatta_scenario::{BuildCommand, files};

use crate::checkout::Checkout;
use crate::error::Error;
use crate::{Scratch, child};

/// The first argument of a test target that makes it the command `regatta`.
const COMMAND: &str = "regatta";
const NO_EXECUTION: &str = "; if its file system is mounted with `noexec`, set TMPDIR to a folder on another";
/// The likely cause if a build fails only in the base.
const ONLY_THE_CHECKOUT: &str = "that build may change only its checkout and the caches of build tools, so that the two sides stay apart\n\
                                 let it install into the project, as with `pip install --target lib .`; keep other caches below `~/.cache`";

/// A copy of a suite's program. It is deleted with the last clone of this value.
#[derive(Debug, Clone)]
pub struct Program {
    /// The file of the copy.
    pub path: PathBuf,
    is_test: bool,
    /// A checksum of its content.
    id: String,
    stop: Stop,
    /// The options of `run` that place its nodes in containers, if it measures there.
    pub containers: Vec<String>,
    /// The files that it runs with, unless they are those of the user's working tree.
    files: Option<Files>,
    _folder: Arc<Scratch>,
}

/// The files of a commit.
#[derive(Debug, Clone)]
struct Files {
    project: PathBuf,
    /// The counterpart of the current folder.
    here: PathBuf,
    checkout: Arc<Checkout>,
    /// The file that says what its nodes see in the place of the working tree.
    view: Option<PathBuf>,
}

/// Tells a measurement that it has to end early.
#[derive(Clone)]
pub struct Stop(Arc<dyn Fn() -> bool + Send + Sync>);

impl Stop {
    /// Calls `is_stopped` several times a second.
    pub fn new(is_stopped: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self(Arc::new(is_stopped))
    }

    /// Whether the work has to end.
    pub fn is_stopped(&self) -> bool {
        self.0()
    }
}

impl Default for Stop {
    /// Never.
    fn default() -> Self {
        Self::new(|| false)
    }
}

impl fmt::Debug for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Stop").field(&self.is_stopped()).finish()
    }
}

impl Program {
    /// Copies a program. `is_test` says whether it is a test target; otherwise it is the command `regatta`.
    ///
    /// # Errors
    /// It cannot be copied.
    pub fn copy(program: &Path, is_test: bool, stop: Stop) -> Result<Self, Error> {
        let failed = |error| Error::Usage(format!("cannot copy `{}`: {error}", program.display()));
        let folder = Scratch::new()?;
        let path = folder.path().join(program.file_name().unwrap_or_default());
        fs::copy(program, &path).map_err(failed)?;
        let id = format!("{:08x}", crc32fast::hash(&fs::read(&path)?));
        Ok(Self { path, is_test, id, stop, containers: Vec::new(), files: None, _folder: Arc::new(folder) })
    }

    /// The program as the command `regatta`, without arguments.
    pub fn command(&self) -> Command {
        let mut command = command(&self.path, self.is_test);
        if let Some(files) = &self.files {
            command.current_dir(&files.here).envs(files.view.iter().map(|view| (VIEW_VARIABLE, view)));
        }
        command
    }

    /// The same program, for which `{{project}}` and relative paths lead to the files of a commit.
    pub(crate) fn with_files_of(&self, checkout: &Arc<Checkout>) -> Result<Self, Error> {
        let project = checkout.project()?;
        let here = checkout.counterpart(Path::new(".")).unwrap_or_else(|| project.clone());
        // The current folder may be newer than the commit.
        fs::create_dir_all(&here)?;
        Ok(Self {
            files: Some(Files { project, here, checkout: checkout.clone(), view: None }),
            ..self.clone()
        })
    }

    /// Whether it runs with the files of a commit, and not with those of the user's working tree.
    pub const fn is_in_base(&self) -> bool {
        self.files.is_some()
    }

    /// Builds a program of a scenario in the user's working tree.
    pub fn build(&self, build: BuildCommand<'_>) -> Result<(), Error> {
        let ended = child::status(&mut build.command(&files::project()), &self.stop)?;
        build.check(ended).map_err(|error| format!("{error}, so nothing was measured").into())
    }

    /// Builds a program of the file `scenario` for the `base`, and lets that build change nothing else.
    pub fn build_for(&self, base: &Self, build: BuildCommand<'_>, scenario: &Path) -> Result<(), Error> {
        let Files { project, checkout, .. } = base.files.as_ref().expect("a base has files of its own");
        let plain = build.command(project);
        let mut confined = command(&self.path, self.is_test);
        confined.arg("confine").args([scenario, &checkout.tree, &checkout.root]).arg("--");
        confined.arg(plain.get_program()).args(plain.get_args());
        confined.current_dir(project).stdin(Stdio::null()).stdout(io::stderr());

        let ended = child::status(&mut confined, &self.stop)?;
        build.check(ended).map_err(|error| {
            format!("{error} in the base, so nothing was measured\n{ONLY_THE_CHECKOUT}").into()
        })
    }

    /// The same program of a base, whose nodes see the base's files in the place of the user's working tree.
    pub fn hiding_working_tree(&self) -> Result<Self, Error> {
        let mut program = self.clone();
        if let Some(files) = &mut program.files {
            files.view = Some(files.checkout.view()?);
        }
        Ok(program)
    }

    /// A checksum of its content: equal for equal programs.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// What ends its runs early.
    pub const fn stop(&self) -> &Stop {
        &self.stop
    }
}

/// A suite's program as the command `regatta`, without arguments.
pub(crate) fn command(program: &Path, is_test: bool) -> Command {
    let mut command = Command::new(program);
    command.args(is_test.then_some(COMMAND));
    command
}

/// Asks a suite what it can run, and how it was built.
pub(crate) fn info(mut command: Command) -> Result<SuiteInfo, Error> {
    let output = command.arg("describe").output().map_err(|error| {
        let help = if error.kind() == io::ErrorKind::PermissionDenied { NO_EXECUTION } else { "" };
        Error::Usage(format!("cannot start `{}`: {error}{help}", command.get_program().display()))
    })?;
    serde_json::from_slice(&output.stdout).map_err(|_| {
        let (program, wrote) = (Path::new(command.get_program()), String::from_utf8_lossy(&output.stderr));
        let (program, wrote) = (program.display(), wrote.trim());
        let why = "its `main` has to return `regatta_harness::suite(…)`";
        format!("`{program}` is no suite: {why} ({}) {wrote}", output.status).into()
    })
}
