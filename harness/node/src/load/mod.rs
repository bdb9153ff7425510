//! Loads: measured traffic between nodes.
//!
//! `run` runs one load on the node that sends. Its model decides how requests leave:
//! - `closed` sends the next request when a reply arrives, with a fixed number in flight;
//! - `open` sends at given times, without waiting for replies; so does a `ramp`, at a changing rate.
//!   `search` and `curve` measure the `saturation`, and then run a series of open trials below it;
//! - `flood` sends one way, as fast as the connection takes it.
//!
//! A request is a message of the runtime, or else it goes through a client (`requests`).

mod closed;
mod combine;
mod cost;
mod curve;
mod error;
mod flood;
mod intervals;
mod meter;
mod nodes;
mod open;
mod open_messages;
mod operations;
mod pacing;
mod payload;
mod reply;
mod requests;
mod run;
mod saturation;
mod schedule;
mod search;
mod slices;
mod source;
mod tail;
#[cfg(test)]
mod tests;
mod trial;

pub(crate) use error::LoadError;
pub(crate) use meter::Meter;
pub use nodes::merge_nodes;
pub use reply::LoadReply;
pub(crate) use requests::{LoadStates, Requester};
pub use requests::{RequestTotal, RequestTotals, WrongBody};
pub(crate) use run::run;
pub(crate) use saturation::time_for_search;
pub(crate) use slices::Slices;
pub(crate) use source::{SocketCounts, Source};
