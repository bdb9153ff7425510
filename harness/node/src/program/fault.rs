//! Runs the commands of a fault on this node.

use std::time::Duration;

use regatta_scenario::model::{CommandFault, CommandLine, Piece, Probe, ProbeKind, RunCommand, Template};
use serde::{Deserialize, Serialize};

use super::files::CommandOf;
use super::probe::{NoAnswer, run_command};
use crate::behaviour::Setup;

/// One attempt of a fault's `command` or `undo`.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct FaultAttempt {
    /// The index of the fault in `[command_faults]`.
    pub index: usize,
    /// Whether it is the `undo`.
    pub is_undo: bool,
    /// The value of `{{seed}}`.
    pub seed: u64,
    /// When the command is killed.
    pub within: Duration,
}

impl FaultAttempt {
    /// Names the file that keeps its output.
    pub const fn command_of(self) -> CommandOf {
        if self.is_undo { CommandOf::Undo(self.index) } else { CommandOf::Fault(self.index) }
    }

    /// # Errors
    /// Why the command has not succeeded.
    pub(crate) async fn run(self, faults: &[CommandFault], setup: &Setup) -> Result<(), NoAnswer> {
        let fault = &faults[self.index];
        let line = if self.is_undo { fault.undo.as_ref() } else { Some(&fault.command) };
        let line = line.expect("only a fault with `undo` is undone");

        let line = CommandLine {
            arguments: line.arguments.iter().map(|text| self.with_seed(text)).collect(),
            env: line.env.iter().map(|(name, text)| (name.clone(), self.with_seed(text))).collect(),
        };
        let probe = Probe { kind: ProbeKind::Command(line), contains: None };
        let run = RunCommand { on: fault.on.clone(), probe, retry: false };
        run_command(&run, self.command_of(), self.within, setup).await.map(drop)
    }

    /// The seed belongs to the strike, so that it stays the same when `shrink` removes other strikes.
    fn with_seed(self, text: &Template) -> Template {
        let pieces = text.0.iter().map(|piece| match piece {
            Piece::Seed => Piece::Text(self.seed.to_string()),
            other => other.clone(),
        });
        Template(pieces.collect())
    }
}
