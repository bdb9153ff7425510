//! Commits the outcomes of all shards in batches.

pub(crate) mod batches;
pub(crate) mod committer;
pub(crate) mod hints;
