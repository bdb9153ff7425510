//! Suites: programs that run scenarios with the behaviours of a project.
//!
//! | File | Job |
//! |---|---|
//! | `project` | finds the suite of a Cargo project |
//! | `build` | builds it with Cargo |
//! | `revision` | builds it as it was at another revision |
//! | `outside` | path dependencies that lead out of the repository |
//! | `program` | a copy of the built program, which no later build changes |

mod build;
mod outside;
mod program;
mod project;
mod revision;

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use regatta_scenario::document::SuiteInfo;

pub use program::{Program, Stop};
pub use project::Choice;
use project::Target;
pub(crate) use revision::Base;

use crate::error::Error;
use crate::results::Origin;

/// The suite of this project, as built now.
#[derive(Debug, Clone)]
pub struct Suite {
    /// Its program.
    pub program: Program,
    /// What it can run, and how it was built.
    pub info: Arc<SuiteInfo>,
    /// The Cargo target that it was built from; `None` for this program.
    target: Option<Target>,
    /// The Cargo profile that it was built with.
    profile: String,
}

/// The Cargo profile for measurements.
const PROFILE: &str = "release";

/// Builds the suite of the project around the current folder, and returns it as the command `regatta`, without arguments.
/// `None` outside a project with a suite: there, this program is the suite.
///
/// # Errors
/// The project is not clear about its suite, the suite does not build, or it is none.
pub fn of_project(choice: &Choice) -> Result<Option<Command>, Error> {
    let Some(target) = Target::find(choice)? else { return Ok(None) };
    let program = target.build(choice.profile.as_deref())?;
    let command = || program::command(&program, target.is_test);
    // The test of another kind would take the verb for the name of a test, run none, and pass.
    program::info(command())?;
    Ok(Some(command()))
}

impl Suite {
    /// Builds the suite of the project around the current folder. Outside a project with a suite, this program is the suite.
    ///
    /// # Errors
    /// The project is not clear about its suite, or the suite does not build.
    pub fn open(choice: &Choice, stop: Stop) -> Result<Self, Error> {
        let profile = choice.profile.clone().unwrap_or_else(|| PROFILE.to_owned());
        let target = Target::find(choice)?;
        let program = match &target {
            Some(target) => Program::copy(&target.build(Some(&profile))?, target.is_test, stop)?,
            None => Program::copy(&std::env::current_exe()?, false, stop)?,
        };
        let info = Arc::new(program::info(program.command())?);
        Ok(Self { program, info, target, profile })
    }

    /// The suite of a program that is the command `regatta`.
    ///
    /// # Errors
    /// The program cannot be copied, or is no suite.
    pub fn of_command(program: &Path) -> Result<Self, Error> {
        let program = Program::copy(program, false, Stop::default())?;
        let info = Arc::new(program::info(program.command())?);
        Ok(Self { program, info, target: None, profile: PROFILE.to_owned() })
    }

    /// Builds the same target as it was at another revision.
    pub(crate) fn at(&self, revision: &str) -> Result<Base, Error> {
        let target = self.target.clone().map_or_else(Target::command, Ok)?;
        target.at(revision, &self.profile, self.program.stop())
    }

    /// Where the figures of this suite come from.
    #[must_use]
    pub fn origin(&self) -> Origin {
        Origin { program: self.program.id().to_owned(), machine: self.info.machine.clone(), ..Origin::now() }
    }
}
