//! Drills with a runtime of their own, whose counters and times no other process disturbs.

pub(super) mod inspection;
pub(super) mod process;
pub(super) mod shutdown;
