//! Changes that the engine passes on to the host.

use crate::id::{Name, Pid};
use crate::registry::Owner;

/// A change to the owner of a name, or to the members of a group.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// The name has another owner, or none.
    Owner { name: Name, owner: Option<Owner> },
    /// A local process lost the name, and its claim was withdrawn.
    Lost { name: Name, serial: u64, winner: Owner },
    /// A process of another node is now a member of a group `count` times.
    Member { group: Name, pid: Pid, count: u32 },
}

/// The peer claims more names than its limit.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TooMany {
    pub(crate) claims: usize,
    /// What was applied before the limit was reached.
    pub(crate) changes: Vec<Change>,
}
