//! Where a node stands in its roster, as its other parts need to know.

use std::sync::atomic::{AtomicU64, AtomicUsize};

use parking_lot::Mutex;

use super::progress::Progress;

/// Only the task of the roster writes this.
#[derive(Default)]
pub(crate) struct Standing {
    pub(crate) place: Mutex<Place>,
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

/// Whether a node may hold confirmed names.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Place {
    /// It has no row.
    #[default]
    Unlisted,
    /// It has a row, and has yet to reach this many senior members.
    Joining(usize),
    Serving,
    /// It is cut off from this many members, which serve instead.
    Aside(usize),
}
