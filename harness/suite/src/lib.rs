//! Suites: programs that run scenarios with the behaviours of a project.
//!
//! This crate is internal, and any release may change its API.
//!
//! [`Suite::open`] finds and builds the suite that a [`Choice`] names. [`build_previous`] builds that of another revision.

// | File | Job |
// |---|---|
// | `project` | finds the suite of a Cargo project |
// | `build` | builds it with Cargo |
// | `optimised` | the profile in which `explore` builds it |
// | `preemption` | the points of preemption that this profile may have |
// | `checkout` | the files of another revision |
// | `revision` | builds it as it was at another revision |
// | `dependencies` | lets that build take over what is compiled |
// | `previous` | keeps such a build for a run with two builds |
// | `outside` | path dependencies that lead out of the repository |
// | `child` | ends the programs that it has started when it is interrupted |
// | `processes` | lists the processes of the machine for that |
// | `program` | a copy of the built program, which no later build changes |
// | `scratch` | a temporary folder that no end of the command leaves behind |

mod build;
mod checkout;
pub mod child;
mod dependencies;
mod error;
mod optimised;
mod outside;
mod preemption;
mod previous;
mod processes;
mod program;
mod project;
mod revision;
mod scratch;
mod view;

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use regatta_scenario::document::{Machine, SuiteInfo};
use regatta_scenario::{Scenario, World};

pub use checkout::{Checkout, text_at};
use dependencies::Dependencies;
pub use error::Error;
pub use optimised::EXPLORE_PROFILE;
pub use previous::{Previous, build_previous};
pub use program::{Program, Stop};
pub use project::{Choice, no_suite};
use project::{Sharing, Target};
pub use revision::Base;
pub use scratch::Scratch;

/// The suite of this project, as built now.
#[derive(Debug, Clone)]
pub struct Suite {
    /// Its program.
    pub program: Program,
    /// What it can run, and how it was built.
    pub info: Arc<SuiteInfo>,
    /// Where its program comes from.
    source: Source,
    /// The Cargo profile that it was built with.
    profile: String,
    /// The options of `run` for measurements in containers; empty for others.
    containers: Vec<String>,
    /// What its build consists of, if it was built here.
    dependencies: Arc<Dependencies>,
}

/// Where the program of a suite comes from.
#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "a command has at most two suites")]
enum Source {
    /// It was built from the working tree.
    Target(Target),
    /// It is the running command `regatta`.
    ThisProgram,
    /// The caller has named it.
    Given,
}

/// The Cargo profile for measurements.
const PROFILE: &str = "release";
/// The gate's folder for builds of the user's working tree.
const HEAD: &str = "head";

/// Builds the suite of the project around the current folder, and returns it as the command `regatta`, without arguments.
/// `None` outside a project with a suite: there, this program is the suite.
///
/// # Errors
/// The project is not clear about its suite, the suite does not build, or it is none.
pub fn of_project(choice: &Choice) -> Result<Option<Command>, Error> {
    of_project_unless(choice, Stop::default)
}

/// As [`of_project`], with a build that can be interrupted. `listen` is called only if there is something to build.
///
/// # Errors
/// As [`of_project`], or the build was interrupted.
pub fn of_project_unless(choice: &Choice, listen: impl FnOnce() -> Stop) -> Result<Option<Command>, Error> {
    let Some(target) = Target::find(choice)? else { return Ok(None) };
    let stop = listen();
    let program = target.build(choice.profile.as_deref(), &stop)?.program;
    let command = || program::command(&program, target.is_test);
    // The test of another kind would take the verb for the name of a test, run none, and pass.
    program::info(command())?;
    if stop.is_stopped() {
        return Err(Error::Interrupted);
    }
    Ok(Some(command()))
}

impl Suite {
    /// Builds the suite of the project around the current folder. Outside a project with a suite, this program is the suite.
    ///
    /// # Errors
    /// The project is not clear about its suite, or the suite does not build.
    pub fn open(choice: &Choice, stop: Stop) -> Result<Self, Error> {
        Self::of_target(Target::find(choice)?, choice.profile.as_deref().unwrap_or(PROFILE), stop)
    }

    /// Builds the suite as [`open`](Self::open) does, for a gate with a base. That does not trust a build in a folder that
    /// other working trees may use, so this saves one.
    ///
    /// # Errors
    /// The project is not clear about its suite, or the suite does not build.
    pub fn open_for_base(choice: &Choice, stop: Stop) -> Result<Self, Error> {
        let apart = |target: Target| {
            let target = target.for_call_paths();
            if target.sharing == Sharing::Shared { target.in_gate_folder(HEAD) } else { target }
        };
        Self::of_target(Target::find(choice)?.map(apart), choice.profile.as_deref().unwrap_or(PROFILE), stop)
    }

    /// The running command `regatta`, whatever project is around it.
    ///
    /// # Errors
    /// The program cannot be copied.
    pub fn of_this_program(stop: Stop) -> Result<Self, Error> {
        Self::of_target(None, PROFILE, stop)
    }

    fn of_target(target: Option<Target>, profile: &str, stop: Stop) -> Result<Self, Error> {
        let (program, dependencies) = match &target {
            Some(target) => {
                let built = target.build(Some(profile), &stop)?;
                (Program::copy(&built.program, target.is_test, stop)?, Arc::new(built.dependencies))
            }
            None => (Program::copy(&std::env::current_exe()?, false, stop)?, Arc::default()),
        };
        let info = Arc::new(program::info(program.command())?);
        let source = target.map_or(Source::ThisProgram, Source::Target);
        Ok(Self { program, info, source, profile: profile.to_owned(), containers: Vec::new(), dependencies })
    }

    /// The suite of a program that is the command `regatta`.
    ///
    /// # Errors
    /// The program cannot be copied, or is no suite.
    pub fn of_command(program: &Path) -> Result<Self, Error> {
        let program = Program::copy(program, false, Stop::default())?;
        let info = Arc::new(program::info(program.command())?);
        Ok(Self {
            program,
            info,
            source: Source::Given,
            profile: PROFILE.to_owned(),
            containers: Vec::new(),
            dependencies: Arc::default(),
        })
    }

    /// This suite, with the nodes of benchmarks and of the tier `paired` in containers. `options` are those of `regatta run`
    /// that place them, and `machine` names their hosts.
    #[must_use]
    pub fn in_containers(self, options: Vec<String>, machine: Machine) -> Self {
        let info = Arc::new(SuiteInfo { machine, ..SuiteInfo::clone(&self.info) });
        Self { info, containers: options, ..self }
    }

    /// A build of this suite, with its nodes where this suite measures times.
    pub fn placed(&self, program: &Program) -> Program {
        let mut placed = program.clone();
        placed.containers.clone_from(&self.containers);
        placed
    }

    /// The world in which it measures the times of a scenario.
    pub fn measuring_world(&self, scenario: &Scenario) -> World {
        if self.containers.is_empty() { scenario.worlds[0] } else { World::Docker }
    }

    /// Whether it is the suite of a project, and not the command `regatta`.
    #[must_use]
    pub const fn is_of_project(&self) -> bool {
        matches!(self.source, Source::Target(_))
    }

    /// Builds the base of a gate. Returns it with this suite, which is built again if it may be from other sources.
    pub fn with_base(&self, revision: &str, progress: &mut dyn FnMut(&str)) -> Result<(Self, Base), Error> {
        let stop = self.program.stop();
        let Some(target) = self.target()? else {
            let checkout = Arc::new(Checkout::temporary(revision, stop)?);
            let program = self.program.with_files_of(&checkout)?;
            let workspace = checkout.tree.clone();
            return Ok((
                self.clone(),
                Base { checkout, has_suite: false, program, workspace, changed: Vec::new() },
            ));
        };

        progress(&format!("building {revision}"));
        let mut base = target.at(revision, Some(&self.profile), &self.dependencies, stop)?;
        base.program = base.program.with_files_of(&base.checkout)?;
        if !self.may_be_stale(&target, &base) {
            return Ok((self.clone(), base));
        }

        progress("building the working tree in a folder of its own");
        let head =
            Self::of_target(Some(target.in_gate_folder(HEAD)), &self.profile, self.program.stop().clone())?;
        if self.containers.is_empty() {
            return Ok((head, base));
        }
        Ok((head.in_containers(self.containers.clone(), self.info.machine.clone()), base))
    }

    /// Whether the program may have been built from other sources than those of the working tree.
    fn may_be_stale(&self, target: &Target, base: &Base) -> bool {
        let is_suspect = match target.sharing {
            Sharing::Workspace => self.program.id() == base.program.id() && !base.changed.is_empty(),
            Sharing::Shared => true,
            Sharing::Gate => false,
        };
        match self.source {
            Source::Target(_) => is_suspect,
            Source::ThisProgram => is_suspect || !is_built_since(&target.build_folder, base),
            Source::Given => false,
        }
    }

    /// The folder of the workspace that it was built from, if it is the suite of a project.
    pub fn workspace(&self) -> Option<&Path> {
        match &self.source {
            Source::Target(target) => Some(&target.workspace),
            _ => None,
        }
    }

    /// What builds it at another revision; `None` if the project has nothing that does.
    fn target(&self) -> Result<Option<Target>, Error> {
        match &self.source {
            Source::Target(target) => Ok(Some(target.clone())),
            Source::ThisProgram | Source::Given => Target::command(),
        }
    }
}

/// Whether the running program was built in `folder`, after the last change of a source that differs from the base.
fn is_built_since(folder: &Path, base: &Base) -> bool {
    let modified = |file: &Path| fs::metadata(file).and_then(|file| file.modified()).ok();
    let (Ok(program), Ok(folder)) = (std::env::current_exe(), fs::canonicalize(folder)) else { return false };
    program.starts_with(folder) && base.changed.iter().all(|file| modified(file) <= modified(&program))
}
