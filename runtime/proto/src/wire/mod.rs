//! The wire format. Lane frames have a compact binary encoding; control messages and heartbeats are protobuf.
//! See `docs/WIRE.md`.
//!
//! These types follow the wire, so a later release may add fields and variants. End literals with
//! `..Default::default()`, and give a `match` an arm for the rest.

pub(crate) mod address;
pub mod codec;
pub mod control;
pub(crate) mod datagram;
pub mod features;
pub mod frame;
pub mod heartbeat;
pub mod mark;
pub mod query;
pub mod relay;
pub mod trace_context;
mod varint;
