//! Reads the rows of the outbox, and holds the hints about them.

pub(crate) mod emptiness;
pub(crate) mod heads;
pub(crate) mod id_reads;
pub(crate) mod rows;
pub(crate) mod state;
pub(crate) mod ways;
