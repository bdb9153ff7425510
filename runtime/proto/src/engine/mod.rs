//! The engine: the network side of one node, built around [`quinn_proto::Endpoint`].
//!
//! # Driving it
//! A driver passes in events (`handle_*` and commands), calls [`Engine::process`], sends what
//! [`Engine::poll_transmit`] returns until it returns `None`, and comes back at [`Engine::poll_timeout`].
//! Signals and events reach the [`Host`](crate::host::Host) during these calls.
//!
//! # Invariants
//! - A connection is serviced only when it is dirty: data arrived for it, was queued for it, or its timer
//!   fired.
//! - Connection ids carry a generation, so the end of one connection never affects another.
//! - Iteration that can reach the network or the host runs over ordered maps or by connection index, so that
//!   runs are reproducible.

mod accept;
mod access;
mod acl;
mod admission;
mod certificates;
mod config;
mod confirmed;
mod connection;
mod contest;
mod dial;
mod disconnect;
mod drive;
mod failures;
mod features;
mod handshake;
mod heartbeats;
mod members;
mod memory;
mod names;
mod names_exchange;
mod path;
mod queries;
mod race;
#[cfg(feature = "hostile")]
mod raw;
mod receive;
mod relay;
mod roster;
mod send;
mod shutdown;
mod state;
mod tcp;
mod tcp_watch;
mod windows;
mod witnesses;

pub use self::config::{ClientTls, ConnectionInfo, Credentials, EngineConfig, NodeStats};
pub use self::confirmed::{ConfirmRequest, Voters};
#[cfg(feature = "hostile")]
pub use self::raw::RawConnection;
pub use self::state::Engine;
pub use crate::cluster::confirmed::listed::{RosterAnswer, RosterClaims};
pub use crate::cluster::members::{AddressFamilies, MemberInfo, MemberStatus, MembershipConfig};
pub use crate::cluster::topology::ClusterView;
