//! What a verb gets beside its arguments, and why it may end early.

use std::fmt::Display;
use std::io;
use std::path::Path;
use std::sync::Arc;

use regatta_node::behaviour::Behaviours;
use regatta_scenario::diagnostic::Diagnostics;
use regatta_scenario::{BuildCommand, Scenario};
pub(super) use regatta_text::plural;
use regatta_text::{exit, files, name_text};

use super::interruption::interruption;
use crate::report::kept::KeptError;
use crate::report::output::Output;
use crate::run::RunOptions;

/// What a verb gets beside its arguments.
pub struct Terminal<'a> {
    /// The standard output.
    pub out: Output<'a>,
    /// The standard error.
    pub err: Output<'a>,
    /// The behaviours that processes can have.
    pub behaviours: &'a Behaviours,
    /// How the command is called, for messages that say how to run something again.
    pub command: Arc<str>,
}

impl Terminal<'_> {
    /// Starts to listen for interruptions, and returns whether one has come. The second one ends the process at once.
    pub fn interruption(&self) -> impl Fn() -> bool + Send + Sync + use<> {
        let stopped = interruption();
        move || *stopped.borrow()
    }

    /// Shows the mistakes in a file.
    pub fn mistakes(&mut self, mistakes: &Diagnostics) {
        let text = mistakes.render(self.err.colour);
        self.err.write_raw(&format!("{text}\n\n"));
    }

    /// Runs the `build` commands of these scenarios.
    pub(super) fn build_programs<'s>(
        &mut self,
        scenarios: impl IntoIterator<Item = &'s Scenario>,
    ) -> Result<(), Failure> {
        for build in BuildCommand::all(scenarios) {
            writeln!(self.err, "building: {build}");
            build.check(build.command(&files::project()).status()).map_err(Failure::usage)?;
        }
        Ok(())
    }

    /// The options of a run that ends when the command is interrupted.
    pub(super) fn options(&self) -> RunOptions {
        RunOptions {
            behaviours: self.behaviours.clone(),
            command: Some(self.command.clone()),
            stop: Some(interruption()),
            ..RunOptions::default()
        }
    }
}

/// Why a verb ends early.
pub(super) struct Failure {
    /// The exit code.
    pub(super) code: u8,
    /// The message for the standard error.
    pub(super) message: String,
}

impl Failure {
    /// Checks the file of `--junit`, before anything runs.
    pub(super) fn unless_fit_for_junit(junit: Option<&Path>, json: Option<&Path>) -> Result<(), Self> {
        match junit {
            Some(path) if path == Path::new("-") || junit == json => {
                Err(Self::usage("--junit needs a file of its own"))
            }
            Some(path) => Self::unless_writable(path),
            None => Ok(()),
        }
    }

    pub(super) fn new(code: u8, error: impl Display) -> Self {
        Self { code, message: format!("error: {error}") }
    }

    pub(super) fn usage(error: impl Display) -> Self {
        Self::new(exit::USAGE, error)
    }

    /// Checks that a file that was asked for can be written, before anything runs for it.
    pub(super) fn unless_writable(path: &Path) -> Result<(), Self> {
        let refused = |error| Self { code: exit::USAGE, ..Self::write(path, error) };
        let is_report = |text: Vec<u8>| matches!(text.first(), None | Some(b'{' | b'<'));
        if path.extension().is_some_and(|it| it == "toml") && !std::fs::read(path).map_or(true, is_report) {
            return Err(Self::usage(format!("`{}` may be a scenario; choose another file", name_text(path))));
        }
        files::check_writable(path).map_err(refused)
    }

    pub(super) fn write(path: &Path, error: io::Error) -> Self {
        Self::new(exit::INTERNAL, format!("cannot write `{}`: {error}", name_text(path)))
    }
}

impl From<KeptError> for Failure {
    fn from(error: KeptError) -> Self {
        Self::new(error.exit_code(), error)
    }
}
