//! An open shard, and the jobs on their way through it.

pub(crate) mod care;
pub(crate) mod job;
pub(crate) mod spans;
pub(crate) mod term;
pub(crate) mod waiters;
