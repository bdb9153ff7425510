//! A command that runs on its node's machine, in any world.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, MaybeDone, maybe_done, ready};
use regatta_scenario::model::{CommandLine, Program};
use regatta_text::name_text;
use rustix::process::Signal;
use tokio::time::timeout;

use super::template::{fill_arguments, fill_variables};
use crate::behaviour::Lines;
use crate::behaviour::Setup;
use crate::behaviour::machine::{Command, Exit, Group, Spawned, Stdout};

/// How long the output may go on after the exit. A process that the command has left behind keeps its pipes open.
const OUTPUT_WITHIN: Duration = Duration::from_millis(200);

/// A command that runs. Dropping it kills its process group.
pub(super) struct Child {
    /// Its first word, for messages.
    pub(super) name: String,
    pub(super) group: Arc<dyn Group>,
    exit: MaybeDone<Exit>,
    output: BoxFuture<'static, ()>,
}

/// What a command is to its node.
#[derive(Clone, Copy)]
pub(super) enum Role<'a> {
    Program(&'a Program),
    /// A probe, a set-up, or the command of a step, a fault or an expectation.
    Tool,
}

impl Child {
    /// # Errors
    /// Why it has not started.
    pub(super) fn start(
        role: Role<'_>,
        line: &CommandLine,
        stdout: Stdout,
        stderr: Lines,
        setup: &Setup,
    ) -> Result<Self, String> {
        let mut arguments = fill_arguments(line, setup)?;
        if let Role::Program(program) = role {
            arguments = with_entry_point(arguments, program, setup)?;
        }
        let name = name_text(arguments.first().ok_or("the command is empty")?);
        let command = Command { arguments, env: fill_variables(line, setup)?, stdout, stderr };

        let spawned = match role {
            Role::Program(_) => setup.machine().spawn_program(command, setup),
            Role::Tool => setup.machine().spawn(command, setup),
        };
        let Spawned { group, exit, output } = spawned.map_err(|error| match error.kind() {
            ErrorKind::NotFound if setup.machine().image().is_some() => {
                format!("`{name}` is not found in the image, or its interpreter is not")
            }
            ErrorKind::NotFound if name.contains('/') => {
                format!(
                    "`{name}` is not found; a path starts at the node's data folder, or at `{{{{project}}}}`"
                )
            }
            ErrorKind::NotFound => format!("`{name}` is not found; install it, or add its folder to PATH"),
            _ => format!("`{name}` cannot be started: {error}"),
        })?;
        Ok(Self { name, group, exit: maybe_done(exit), output })
    }

    /// Passes on the two outputs, until they are closed. Only the first call does so.
    pub(super) fn output(&mut self) -> BoxFuture<'static, ()> {
        std::mem::replace(&mut self.output, Box::pin(ready(())))
    }

    /// It may be cancelled, and called again.
    ///
    /// # Errors
    /// Its status is not known.
    pub(super) async fn exit(&mut self) -> Result<ExitStatus, String> {
        (&mut self.exit).await;
        let MaybeDone::Done(status) = &self.exit else { unreachable!("nothing takes the status") };
        status.as_ref().copied().map_err(|error| format!("the status of `{}` is lost: {error}", self.name))
    }

    /// Passes on its [`output`](Self::output) until it has exited.
    ///
    /// # Errors
    /// Its status is not known.
    pub(super) async fn finish(mut self) -> Result<ExitStatus, String> {
        let mut output = self.output();
        tokio::select! {
            biased;
            status = self.exit() => {
                let _is_kept_open = timeout(OUTPUT_WITHIN, output).await;
                status
            }
            () = &mut output => self.exit().await,
        }
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        self.group.signal(Signal::KILL);
    }
}

/// The command line that Docker makes of an image and a command. Another entry point also discards the image's command.
fn with_entry_point(
    command: Vec<OsString>,
    program: &Program,
    setup: &Setup,
) -> Result<Vec<OsString>, String> {
    let Some((named, image)) = program.image.as_ref().zip(setup.machine().image()) else {
        return Ok(command);
    };
    let of_image = |words: &[String]| Vec::from_iter(words.iter().map(OsString::from));
    Ok(match &named.entrypoint {
        Some(entrypoint) => [fill_arguments(entrypoint, setup)?, command].concat(),
        None if command.is_empty() => [of_image(&image.entrypoint), of_image(&image.command)].concat(),
        None => [of_image(&image.entrypoint), command].concat(),
    })
}
