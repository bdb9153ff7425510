//! The commands with which scenarios build their programs.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::{fmt, io};

use thiserror::Error;

use crate::shell::quoted;
use crate::{Scenario, name_text};

/// The key `build` of a process.
#[derive(Debug, Clone, Copy)]
pub struct BuildCommand<'a> {
    program: &'a str,
    arguments: &'a [String],
}

/// A program was not built, so no scenario that needs it has run.
#[derive(Debug, Error)]
#[error("the `build` command `{command}` {problem}")]
pub struct BuildError {
    command: String,
    problem: String,
}

impl<'a> BuildCommand<'a> {
    /// The commands of these scenarios in their order, each command once.
    pub fn all(scenarios: impl IntoIterator<Item = &'a Scenario>) -> Vec<Self> {
        let mut seen = BTreeSet::new();
        let programs = scenarios.into_iter().flat_map(Scenario::programs);
        let commands = programs.filter_map(|(_, program)| program.build.split_first());
        commands
            .filter(|command| seen.insert(*command))
            .map(|(program, arguments)| Self { program, arguments })
            .collect()
    }

    /// The command for a project in this folder. All its output goes to the standard error, where it cannot spoil a document.
    #[must_use]
    pub fn command(self, project: &Path) -> Command {
        // An empty path is the current folder.
        let project = std::path::absolute(project.join(".")).unwrap_or_default();
        // Whether a relative path counts from the new folder differs between systems.
        let program =
            if self.program.contains('/') { project.join(self.program) } else { self.program.into() };

        let mut command = Command::new(program);
        command.args(self.arguments).current_dir(project).stdin(Stdio::null()).stdout(io::stderr());
        command
    }

    /// Checks how the [command](Self::command) has ended.
    ///
    /// # Errors
    /// It could not be started, or has failed.
    pub fn check(self, ended: io::Result<ExitStatus>) -> Result<(), BuildError> {
        let problem = match ended {
            Ok(status) if status.success() => return Ok(()),
            Ok(status) => format!("has ended with {status}"),
            Err(error) => format!("cannot be started: {error}"),
        };
        Err(BuildError { command: name_text(self.to_string()), problem })
    }
}

impl fmt::Display for BuildCommand<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&quoted(self.program))?;
        self.arguments.iter().try_for_each(|argument| write!(f, " {}", quoted(argument)))
    }
}
