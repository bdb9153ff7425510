//! Faults that a file defines as commands, such as a change of membership or damage to a file.

use std::time::Duration;

use super::{CommandLine, Target};

/// The values of `{{seed}}` are below this, so that they fit into an integer of any language.
pub const PROGRAM_SEEDS: u64 = 1 << 31;
/// `undo` has the time of so many slow attempts, because the service may still be recovering from other faults.
const UNDO_ATTEMPTS: u32 = 3;

/// An entry of `[command_faults]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandFault {
    /// The name by which steps and nemeses start it.
    pub name: String,
    /// The nodes that it strikes, unless a step or a nemesis names others.
    pub on: Target,
    /// What runs on each of them when the fault begins.
    pub command: CommandLine,
    /// What runs there when it ends.
    pub undo: Option<CommandLine>,
    /// Whether the nodes are down from before `command` until after `undo`.
    pub is_down: bool,
    /// How long one attempt of a command may take.
    pub within: Duration,
}

impl CommandFault {
    /// Whether it is over as soon as its command has ended.
    #[must_use]
    pub const fn is_instant(&self) -> bool {
        self.undo.is_none() && !self.is_down
    }

    /// For how long `undo` is repeated once no other fault is in force.
    #[must_use]
    pub const fn undo_within(&self) -> Duration {
        self.within.saturating_mul(UNDO_ATTEMPTS)
    }
}
