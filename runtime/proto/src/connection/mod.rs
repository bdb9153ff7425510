//! One connection to one peer: handshake, sending half, receiving half, and the reasons for closing it.
//!
//! `quic` always names quinn-proto's connection, which ours is built on.

pub mod budget;
pub mod buffers;
pub mod close;
pub(crate) mod congestion;
pub mod flow;
pub mod handshake;
mod held;
pub(crate) mod lane_count;
pub(crate) mod loss_probe;
pub mod outgoing;
pub(crate) mod receiver;
pub(crate) mod reordering;
mod reserve;
pub(crate) mod sender;
pub(crate) mod streams;
pub(crate) mod transport;
pub(crate) mod unordered;
pub(crate) mod writer;
