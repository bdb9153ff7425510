//! A client reaches the members through one node, the *relay*, which passes its datagrams on.
//!
//! The client has an ordinary connection to each member, with its own handshake and rights. Only the way differs: a *circuit* through
//! two *carriers*, which are the relay's live connections to the client and to the member. [`Relayed`] shows the exchange.
//!
//! The client tries the relay after UDP and TCP, or first if only the relay has a loopback address. On each carrier,
//! all relayed traffic together has the bandwidth share of one sender, and a queue of 48 KiB.
//!
//! A member that refuses a relayed connection logs the relay's address. A relay audits a denial as the request `peers`. It relays
//! neither to another client nor to a hidden node.
//!
//! # Invariants
//! - The relay never sends to an address: only into an authenticated connection, to a member that the client has named.
//! - It checks the client's right for each datagram, so a new ACL applies at once.
//! - A circuit ends with either carrier. A relayed connection is no carrier, and belongs to a client.
//!
//! | File | Job |
//! |---|---|
//! | `hops` | sends and receives within a carrier |
//! | `middle` | the relay: grants circuits, and passes datagrams along them |
//! | `ends` | the client and the member: connections over a circuit |
//! | `circuits` | the relay's table |

mod circuits;
mod ends;
mod hops;
mod middle;

use std::collections::VecDeque;
use std::time::Instant;

use bytes::Bytes;

use self::circuits::Circuits;
use crate::host::PeerConnectionId;
use crate::wire::relay::Relayed;

/// A node's state in all three roles.
#[derive(Debug, Default)]
pub(super) struct Relay {
    circuits: Circuits,
    /// What has happened on carriers. It concerns other connections, so it waits until none is being serviced.
    news: VecDeque<(PeerConnectionId, News)>,
}

/// A connection's state as a carrier.
#[derive(Debug, Default)]
pub(crate) struct Carrier {
    /// The start of a datagram whose second half comes next.
    first_half: Option<Bytes>,
    /// When the peer last denied this client its relay.
    denied_at: Option<Instant>,
}

#[derive(Debug)]
enum News {
    Received(Relayed),
    Ended,
}
