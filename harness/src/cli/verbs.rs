//! Parses a command line and carries out its verb.

use std::ffi::OsString;
use std::io;

use clap::{Parser, Subcommand};
use regatta_node::behaviour::Behaviours;
use regatta_scenario::document::{Machine, SuiteInfo};
use regatta_text::exit;

use super::explore::Explore;
use super::terminal::{Failure, Terminal};
use super::{check, replay, run, shrink};
use crate::report::output::Output;

/// Test clusters with scenario files.
#[derive(Debug, Parser)]
#[command(name = "regatta", version, after_help = EXIT_CODES)]
struct Suite {
    #[command(subcommand)]
    verb: AnyVerb,
}

#[derive(Debug, Subcommand)]
enum AnyVerb {
    #[command(flatten)]
    Common(Verb),
    Explore(Explore),
}

/// The verbs of every suite, except [`Explore`].
#[derive(Debug, Subcommand)]
#[expect(missing_docs, reason = "the arguments of each verb document it, also for the command line")]
pub enum Verb {
    Run(Box<run::Run>),
    Check(check::Check),
    Replay(replay::Replay),
    Shrink(shrink::Shrink),
    /// Write the names of this suite's behaviours and checkers, and how it was built, as JSON.
    #[command(hide = true)]
    Describe,
    #[command(hide = true)]
    Confine(super::confine::Confine),
}

impl Verb {
    /// The Git revision whose suite the verb needs as its previous build, and cannot build itself. Build it, and add
    /// `--built-program FILE` and `--built-commit COMMIT` to the command line.
    #[must_use]
    pub fn revision_to_build(&self) -> Option<String> {
        match self {
            Self::Run(run) => run.previous.revision_to_build(None),
            Self::Replay(replay) => replay.revision_to_build(),
            Self::Check(_) | Self::Shrink(_) | Self::Describe | Self::Confine(_) => None,
        }
    }

    /// The Cargo profile that the command must build the suite with, unless its user names one: that of the stored run.
    #[must_use]
    pub fn profile_to_build(&self) -> Option<String> {
        match self {
            Self::Replay(replay) => replay.profile_to_build(),
            Self::Shrink(shrink) => shrink.profile_to_build(),
            Self::Run(_) | Self::Check(_) | Self::Describe | Self::Confine(_) => None,
        }
    }

    /// Carries out the verb, and returns the exit code.
    pub fn run(&self, terminal: &mut Terminal<'_>) -> u8 {
        let ended = match self {
            Self::Run(run) => run.run(terminal),
            Self::Replay(replay) => replay.run(terminal),
            Self::Shrink(shrink) => shrink.run(terminal),
            Self::Check(check) => check.run(terminal),
            Self::Confine(confine) => confine.run(terminal),
            Self::Describe => {
                let info =
                    SuiteInfo { vocabulary: terminal.behaviours.vocabulary(), machine: Machine::this() };
                serde_json::to_string(&info).map_err(|error| Failure::new(exit::INTERNAL, error)).map(
                    |json| {
                        writeln!(terminal.out, "{json}");
                        exit::PASS
                    },
                )
            }
        };
        ended.unwrap_or_else(|Failure { code, message }| {
            writeln!(terminal.err, "{message}");
            code
        })
    }
}

/// Runs the command line of a suite with these behaviours, and returns the exit code. `command` is how it is called, for
/// messages that say how to run something again. The first argument is the program's name.
pub fn suite(
    arguments: impl IntoIterator<Item: Into<OsString> + Clone>,
    behaviours: &Behaviours,
    command: &str,
) -> u8 {
    let arguments: Vec<OsString> = arguments.into_iter().map(Into::into).collect();
    if let Some(verb @ ("bench" | "gate")) = arguments.get(1).and_then(|verb| verb.to_str()) {
        let advice = format!("run `regatta {verb}` in the folder of the project");
        writeln!(Output::standard(io::stderr()), "error: a suite has no verb `{verb}`; {advice}");
        return exit::USAGE;
    }

    main(arguments, behaviours, command, |suite: &Suite, terminal| match &suite.verb {
        AnyVerb::Common(verb) => verb.run(terminal),
        AnyVerb::Explore(explore) => explore.run(terminal),
    })
}

/// Parses a command line, lets `act` carry it out, and returns the exit code. If the process was started to be a node or a
/// simulation, it becomes that instead.
pub fn main<C: Parser>(
    arguments: impl IntoIterator<Item: Into<OsString> + Clone>,
    behaviours: &Behaviours,
    command: &str,
    act: impl FnOnce(&C, &mut Terminal<'_>) -> u8,
) -> u8 {
    if regatta_node::world::run_node_if_asked(behaviours).is_some() {
        return exit::PASS;
    }
    if let Some(ended) = behaviours.is_of_command.then(|| crate::run::simulate_if_asked(behaviours)).flatten()
    {
        return if ended == std::process::ExitCode::SUCCESS { exit::PASS } else { exit::INTERNAL };
    }
    let cli = match regatta_console::arguments::parse(arguments) {
        Ok(cli) => cli,
        Err(code) => return code,
    };
    // Locking stdout or stderr would block a process of the scenario that prints, until the run ends.
    let (out, err) = (Output::standard(io::stdout()), Output::standard(io::stderr()));
    let mut terminal = Terminal { out, err, behaviours, command: command.into() };
    let code = act(&cli, &mut terminal);
    if let Err(error) = terminal.out.finish() {
        writeln!(terminal.err, "error: the output cannot be written: {error}");
        return exit::INTERNAL;
    }
    code
}

/// What the exit codes mean, for help texts.
pub const EXIT_CODES: &str = "\
Exit codes:
    0  pass                         65  bad scenario file
    1  expectation failed           69  not supported by the world
    2  invalid or inconclusive      70  internal error
    3  regression                  130  interrupted
   64  wrong command line";
