//! The virtual network.
//!
//! | File | Job |
//! |---|---|
//! | `datagrams` | sockets, and what becomes of each packet |
//! | `streams` | TCP between those sockets: opening, delivery, resets |
//! | `packets` | the packets of the services' own sockets |
//! | `pipe` | one direction of a stream: order, retransmission and a congestion window |

mod datagrams;
mod packets;
mod pipe;
mod streams;

pub(super) use datagrams::{InFlight, Network, SocketId};
pub(super) use streams::{TcpEvent, Timeline};
