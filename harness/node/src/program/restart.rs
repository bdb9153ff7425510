//! Which ends of a program lead to a restart, and what the node records about them.
//!
//! A node restarts a program however often it ends. Only the verdict knows the faults, so it decides what is a loop of crashes.

use std::process::ExitStatus;
use std::time::Duration;

use regatta_scenario::model::{Program, Restart, RestartPolicy};
use serde::{Deserialize, Serialize};

use crate::history::ServiceFailure;

/// A program has ended by itself, and will be started again.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Restarting {
    /// When it was last started, since the run's start.
    pub started: Duration,
    /// How it has ended.
    pub end: ServiceFailure,
}

impl Restarting {
    /// The kind of the event with this value.
    pub const KIND: &str = "restart of a program";
}

/// How a program is restarted after this end, if it is.
pub(super) fn after(status: ExitStatus, program: &Program) -> Option<Restart> {
    program.restart.filter(|restart| restart.policy == RestartPolicy::Always || !status.success())
}
