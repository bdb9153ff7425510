//! Runs the handlers of one entity.

pub(crate) mod activation;
mod cbor;
pub(crate) mod delivery;
mod digest;
pub(crate) mod failure;
mod known_ids;
pub(crate) mod live;
pub(crate) mod once;
pub(crate) mod outputs;
pub(crate) mod recording;
pub(crate) mod same_request;
mod same_state;
pub(crate) mod timers;
mod versions;
