//! What is wrong with a host, and what it counts.

pub(crate) mod blockers;
pub(crate) mod concerns;
pub(crate) mod figures;
pub(crate) mod outbox_figures;
pub(crate) mod stuck;
pub(crate) mod usage;
