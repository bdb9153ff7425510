//! Reads the rows of the outbox, and holds the hints about them.

pub(crate) mod heads;
pub(crate) mod rows;
pub(crate) mod state;
