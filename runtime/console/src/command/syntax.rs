//! How commands are written.

use std::time::Duration;

use clap::{FromArgMatches, Subcommand};
use regatta_text::units::duration;

use super::entity::EntityCommand;
use super::entries::Selection;
use super::forget::ForgetNodes;
use super::operate::Operation;
use super::processes::{Limit, Ps};
use crate::arguments::revealed;
use crate::trace::Trace;

const PROCESSES: &str = "A PROCESS is NODE#SERIAL, NAME@NODE, a name on the current node, or a global name.";

/// A command of the prompt.
#[derive(Debug, Clone, Subcommand)]
#[expect(missing_docs, reason = "the arguments document these, also for the command line")]
pub enum Command {
    /// Look for problems in the whole cluster.
    Check {
        /// How long to watch.
        #[arg(long, value_name = "TIME", default_value = "1s", value_parser = duration)]
        window: Duration,
    },
    /// List the nodes.
    Nodes,
    /// List a node's connections.
    Connections {
        /// The node [default: the current one].
        node: Option<String>,
        /// The time over which rates are measured.
        #[arg(long, value_name = "TIME", default_value = "1s", value_parser = duration)]
        window: Duration,
    },
    /// Show why the other nodes last lost a node.
    WhyDown {
        node: String,
    },
    Ps(Ps),
    /// Show one process.
    Info {
        process: String,
    },
    /// Show a node's supervision trees, with restart counts.
    Tree {
        /// The node [default: the current one].
        node: Option<String>,
        #[command(flatten)]
        limit: Limit,
    },
    /// List global names.
    Names {
        #[command(flatten)]
        selection: Selection,
        /// List the names of the node's own processes instead.
        #[arg(long)]
        local: bool,
    },
    /// List groups.
    Groups {
        #[command(flatten)]
        selection: Selection,
    },
    Trace(Trace),
    /// List the oldest messages in a mailbox, at most 200.
    Mailbox {
        process: String,
        #[command(flatten)]
        limit: Limit,
        /// Show the first 64 bytes of each payload.
        #[arg(long)]
        payloads: bool,
    },
    /// Find processes that wait for each other in calls.
    Deadlocks,
    /// Show members, names and groups on which nodes disagree.
    Diff {
        #[command(flatten)]
        limit: Limit,
    },
    #[command(flatten)]
    Operate(Further),
    /// Make another node the current one.
    Use {
        node: String,
    },
}

/// [`Command`] cannot get variants, so further commands are added here.
#[derive(Debug, Clone, Subcommand)]
pub enum Further {
    #[command(flatten)]
    Operation(Operation),
    Forget(ForgetNodes),
    /// Work with entities by key, their waiting work and their projections.
    #[command(subcommand)]
    Entity(EntityCommand),
}

impl Command {
    /// Reads a line, whose words are quoted as in a shell.
    ///
    /// # Errors
    /// The text to show instead: a mistake, which starts with `error:`, or the help that was asked for.
    pub fn parse(line: &str) -> Result<Self, String> {
        // These are left of a script in Windows-1252 or UTF-16, whose names would be misread.
        if line.contains([char::REPLACEMENT_CHARACTER, '\0']) {
            return Err(
                "error: the line is not UTF-8, and was not run; save the script in UTF-8\n".to_owned()
            );
        }
        Self::from_words(&shlex::split(line).ok_or("error: a quote is not closed\n")?)
    }

    /// Reads the words of a line.
    ///
    /// # Errors
    /// As [`parse`](Self::parse).
    pub fn from_words(words: &[impl AsRef<str>]) -> Result<Self, String> {
        let matches = Self::grammar().try_get_matches_from(words.iter().map(AsRef::as_ref));
        matches
            .and_then(|matches| Self::from_arg_matches(&matches))
            .map_err(|error| revealed(error).to_string())
    }

    pub(crate) fn grammar() -> clap::Command {
        let prompt = clap::Command::new("").multicall(true).subcommand_required(true);
        Self::augment_subcommands(prompt).help_template("{subcommands}{after-help}").after_help(PROCESSES)
    }

    /// Whether it changes something on a node.
    #[must_use]
    pub fn changes_nodes(&self) -> bool {
        match self {
            Self::Operate(Further::Operation(operation)) => !operation.request().dry_run,
            Self::Operate(Further::Forget(forget)) => !forget.dry_run,
            Self::Operate(Further::Entity(command)) => command.changes_nodes(),
            Self::Trace(trace) => trace.call.is_some(),
            _ => false,
        }
    }
}
