//! Where a node stands in its roster, as its other parts need to know.

use std::sync::atomic::{AtomicU64, AtomicUsize};

use parking_lot::Mutex;

use super::progress::Progress;

/// Only the task of the roster writes this, except for the stake.
#[derive(Default)]
pub(crate) struct Standing {
    pub(crate) place: Mutex<Place>,
    /// It only rises.
    pub(crate) stake: Mutex<Stake>,
    /// The age of the runtime, in nanoseconds, at which the lease ends.
    pub(crate) lease_end: AtomicU64,
    /// How many members the roster had when it was last read, including this node.
    pub(crate) members: AtomicUsize,
    /// Operations on the roster that have failed.
    pub(crate) failures: AtomicU64,
    /// Members that this node has removed.
    pub(crate) removals: AtomicU64,
    /// Whether the task has ended.
    pub(crate) has_left: Progress<bool>,
}

/// What the cluster loses if a node stands aside.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Stake {
    pub(crate) duty: Duty,
    /// A node that has never served may be one that the members refuse.
    pub(crate) has_served: bool,
}

impl Stake {
    /// As rows store it. The duty counts first, and 0 is left to releases that store none.
    pub(crate) fn number(self) -> u32 {
        2 * self.duty as u32 + if self.has_served { 2 } else { 1 }
    }
}

/// The most important thing that a node does, or has asked to do.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Duty {
    /// It only calls other nodes.
    #[default]
    Caller = 0,
    /// It is a candidate for a unique process.
    Candidate = 1,
    /// It hosts work under fenced names, such as entities.
    Host = 2,
}

/// Whether a node may hold confirmed names.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Place {
    /// It has no row.
    #[default]
    Unlisted,
    /// It keeps out of the roster, because it and this many members do not trust each other.
    Untrusted(usize),
    /// It has a row, and has yet to reach this many senior members.
    Joining(usize),
    Serving,
    /// It is cut off from this many members, which serve instead.
    Aside(usize),
}
