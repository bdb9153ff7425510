//! The wire format. Lane frames have a compact binary encoding; control messages and heartbeats are protobuf.
//! See `docs/contributing/WIRE.md`.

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
