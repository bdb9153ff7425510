//! Starts a host, and decides which shards it owns.

pub(crate) mod balancer;
mod leader;
pub(crate) mod settled;
pub(crate) mod shedding;
pub(crate) mod start;
