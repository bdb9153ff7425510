//! Runs the handlers of one entity.

pub(crate) mod activation;
mod cbor;
pub(crate) mod delivery;
pub(crate) mod discards;
pub(crate) mod failure;
pub(crate) mod known_ids;
pub(crate) mod live;
pub(crate) mod once;
pub(crate) mod outputs;
pub(crate) mod recording;
pub(crate) mod resumed;
pub(crate) mod same_request;
pub(crate) mod timers;
mod versions;
