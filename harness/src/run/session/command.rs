//! The OS process of the command that a run belongs to. A simulation may run in a child of it.

use std::sync::OnceLock;

use rustix::process::{Pid, getpid, getppid};

/// Set in the process of a simulation.
static PARENT: OnceLock<Option<Pid>> = OnceLock::new();

pub(crate) fn pid() -> Pid {
    PARENT.get().copied().flatten().unwrap_or_else(getpid)
}

/// Notes that the command is the parent of this process. Returns `false` if that was known.
pub(crate) fn set_to_parent() -> bool {
    PARENT.set(getppid()).is_ok()
}

pub(crate) fn is_parent() -> bool {
    PARENT.get().is_some()
}
