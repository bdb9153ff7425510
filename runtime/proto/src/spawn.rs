//! Remote spawn: a peer asks this node to start a process from a registered factory.

use std::time::Duration;

use bytes::Bytes;
use thiserror::Error;

use crate::id::{Name, Pid, Reference};

/// A request to start a process from a factory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpawnRequest {
    /// The caller's number for the request.
    pub call: u64,
    /// The name of the factory.
    pub factory: Name,
    /// A global name to register for the child before it starts.
    pub register: Option<Name>,
    /// Whether to link the child to the caller before it starts.
    pub link: bool,
    /// Whether the child is killed when the connection ends.
    pub bound: bool,
    /// The caller's monitor on the child, set before it starts.
    pub monitor: Option<Reference>,
    /// How long the caller waits for the reply, counted from when the request was queued.
    pub deadline: Duration,
    /// The arguments for the factory.
    pub args: Bytes,
}

/// What a caller that waits for the start adds to its [`SpawnRequest`]. If it links, it becomes the child's parent.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ChildStart {
    /// The reference of a call, whose reply says whether the child has started.
    pub report: Reference,
    /// Earlier processes of the same child. The node refuses with [`SpawnRefusal::NameTaken`] while one of them has a name there.
    pub predecessors: Vec<Pid>,
}

impl ChildStart {
    /// How many predecessors are sent and read at most. Each can cost the receiver an exchange of names.
    pub const PREDECESSORS_MAX: usize = 8;

    /// A start with these predecessors, of which the latest should come first.
    #[must_use]
    pub const fn new(report: Reference, predecessors: Vec<Pid>) -> Self {
        Self { report, predecessors }
    }
}

/// Why a remote spawn started no process.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum SpawnRefusal {
    /// There is no factory of this name. No child runs.
    #[error("no such factory")]
    NoFactory,
    /// The caller's node has no right to use the factory, or to register the name. The factory may not exist. No child
    /// runs.
    #[error("access denied")]
    Denied,
    /// The caller's node has exceeded its rate of spawns or its quota of processes, or the node or its runtime is
    /// shutting down. No child runs.
    #[error(
        "it is joining or leaving, or the rate limit or the quota of processes is exceeded; try again later"
    )]
    Limited,
    /// The factory of a server cannot read its arguments. No child runs.
    #[error("the factory rejected its arguments: {}", .0.escape_debug())]
    BadArgs(String),
    /// The factory panicked. No child runs.
    #[error("the factory panicked: {}", .0.escape_debug())]
    Panicked(String),
    /// The global name is taken, or the node cannot register more names. No child runs.
    #[error("the global name for the process is taken")]
    NameTaken,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_a_peer_starts_no_line_of_a_log() {
        for refusal in [SpawnRefusal::BadArgs, SpawnRefusal::Panicked] {
            let shown = refusal("a\n\u{1b}b".to_owned()).to_string();
            assert!(shown.ends_with(r": a\n\u{1b}b"), "{shown}");
        }
    }
}
