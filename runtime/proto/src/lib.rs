//! The protocol engine of Regatta: the whole network side of a node as one value, without I/O.
//!
//! **This crate is internal to Regatta, and any release may change its API.** Applications use the crate `regatta`, which
//! runs this engine over a socket, and re-exports the types that they need. `docs/contributing/WIRE.md` describes
//! the bytes.
//!
//! | To | Start with |
//! |---|---|
//! | run a node | [`Engine`](engine::Engine), and the [`Host`](host::Host) that takes its signals and events |
//! | send signals | [`Outgoing`](connection::outgoing::Outgoing) and [`Signal`](signal::Signal) |
//! | decode or extend the protocol | [`wire`], and its [`Features`](wire::features::Features) |
//! | restrict peers | [`Acl`](access::Acl) and [`Limits`](limits::Limits) |
//! | test engines in virtual time | `testing::Mesh`, with the cargo feature `testing` |
//!
//! # Reading and writing frames
//!
//! ```
//! use bytes::BytesMut;
//! use regatta_proto::signal::{Signal, TargetRef};
//! use regatta_proto::wire::frame::{self, FrameBody};
//!
//! let mut lane = BytesMut::new();
//! frame::put_message(&mut lane, 5, TargetRef::Name("greeter"), b"hi");
//! assert_eq!(&lane[..], b"\x0c\0\0\0\x41\x05\x07greeterhi");
//!
//! let after_length = lane.freeze().slice(4..);
//! let frame = frame::read(&after_length)?;
//! assert_eq!(frame.from, 5);
//! assert_eq!(frame.body, FrameBody::Signal { to: TargetRef::Name("greeter"), signal: Signal::Message("hi".into()) });
//! # Ok::<(), frame::FrameError>(())
//! ```
//!
//! # Driving an engine
//! The engine never acts by itself. A driver gives it datagrams and the time, and sends what it returns. This one uses a
//! blocking socket; `regatta::cluster::NodeCredentials` provides the TLS part of an
//! [`EngineConfig`](engine::EngineConfig).
//!
//! ```
//! use std::io::{self, ErrorKind};
//! use std::net::UdpSocket;
//! use std::time::{Duration, Instant};
//!
//! use regatta_proto::engine::Engine;
//! use regatta_proto::host::Host;
//!
//! fn drive(engine: &mut Engine, host: &mut impl Host, socket: &UdpSocket) -> io::Result<()> {
//!     let mut received = [0; regatta_proto::limits::MTU_MAX as usize];
//!     let mut to_send = Vec::new();
//!     loop {
//!         let now = Instant::now();
//!         engine.handle_timeout(now, host);
//!         engine.process(now, host);
//!         while let Some(transmit) = engine.poll_transmit(now, 1, &mut to_send) {
//!             socket.send_to(&to_send[..transmit.size], transmit.destination)?;
//!             to_send.clear();
//!         }
//!
//!         // A socket takes no timeout of zero.
//!         let wait = engine.poll_timeout().map(|due| due.duration_since(now).max(Duration::from_micros(1)));
//!         socket.set_read_timeout(wait)?;
//!         match socket.recv_from(&mut received) {
//!             Ok((len, from)) => engine.handle_datagram(Instant::now(), from, None, None, received[..len].into(), host),
//!             Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {}
//!             Err(error) => return Err(error),
//!         }
//!     }
//! }
//! ```
//!
//! # Architecture invariants
//! - **The engine reads no clock, socket or random source that it was not given.** Equal inputs produce equal
//!   outputs, in the same order, including the ciphertext.
//! - **State that belongs to a connection carries its generation.** Nothing is removed by name alone.
//! - **Every queue and table has a limit with a name** ([`limits`]).
//! - **Every wait ends**: with a reply, with the loss of the connection, or at a deadline.

/// Whether one of these bugs is planted. Always false without the feature `planted`.
#[cfg(feature = "planted")]
macro_rules! planted {
    ($($bug:ident)|+) => {
        $($crate::planted::has($crate::planted::Bug::$bug))||+
    };
}
#[cfg(not(feature = "planted"))]
macro_rules! planted {
    ($($bug:ident)|+) => {
        false
    };
}

pub mod access;
pub(crate) mod cluster;
pub mod connection;
#[doc(hidden)]
pub mod constants;
pub mod engine;
pub mod host;
#[cfg(feature = "hostile")]
pub mod hostile;
pub mod id;
mod id_serde;
pub mod limits;
#[cfg(feature = "planted")]
#[doc(hidden)]
pub mod planted;
pub mod reason;
pub mod registry;
pub mod route;
pub mod signal;
pub mod spawn;
#[cfg(feature = "testing")]
pub mod testing;
pub mod wire;
