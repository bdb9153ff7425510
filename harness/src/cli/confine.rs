//! The hidden verb with which `gate` builds the programs of its base.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::process::{Command, ExitStatus};

use clap::Args;
use regatta_scenario::{Scenario, exit};
use regatta_text::name_text;

use super::terminal::{Failure, Terminal};

/// Run a command that can change only the checkout of a base.
#[derive(Debug, Args)]
pub struct Confine {
    scenario: PathBuf,
    checkout: PathBuf,
    working_tree: PathBuf,
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

impl Confine {
    /// Returns the exit code of the command.
    pub(super) fn run(&self, terminal: &Terminal<'_>) -> Result<u8, Failure> {
        let cells = regatta_scenario::load(&self.scenario, &terminal.behaviours.vocabulary());
        let cells = cells.map_err(|mistakes| Failure::new(exit::BAD_FILE, mistakes))?;

        let mut command = Command::new(&self.command[0]);
        command.args(&self.command[1..]);
        let status = self.status(command, &cells[0]).map_err(|error| {
            Failure::new(
                exit::UNSUPPORTED,
                format!("`{}` cannot be started: {error}", name_text(&self.command[0])),
            )
        })?;
        Ok(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(exit::INTERNAL))
    }

    #[cfg(target_os = "linux")]
    fn status(&self, command: Command, scenario: &Scenario) -> io::Result<ExitStatus> {
        regatta_node::world::build_confined(command, scenario, &self.checkout, &self.working_tree)
    }

    #[cfg(not(target_os = "linux"))]
    fn status(&self, _: Command, _: &Scenario) -> io::Result<ExitStatus> {
        Err(io::Error::other("programs need Linux"))
    }
}
