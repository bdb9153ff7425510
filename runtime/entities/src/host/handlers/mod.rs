//! Runs the handlers of one entity.

pub(crate) mod activation;
pub(crate) mod delivery;
pub(crate) mod failure;
mod known_ids;
pub(crate) mod live;
pub(crate) mod once;
pub(crate) mod outputs;
pub(crate) mod same_request;
pub(crate) mod timers;
