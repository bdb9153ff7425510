//! Global names: each node owns its claims, versions them, and announces them on its own connections only.
//!
//! # Replication
//! A node counts the changes to its own claims. When a connection comes up, each end sends the version and
//! digest of its copy of the other's claims. The owner answers with nothing, with the changes since, or with
//! everything in pages; after that it sends each change. Its heartbeats carry the current version and digest
//! every half second, and a peer whose copy differs and does not catch up requests everything again. A peer's
//! claims are stored under that peer, so no node can claim for another.
//!
//! # Conflicts
//! If two nodes claim one name, the earliest claim wins: by hybrid logical clock (Kulkarni et al., "Logical
//! Physical Clocks", 2014), then by incarnation, then by node name. Every node computes the same winner, and
//! only the loser's own node withdraws its claim. At any moment there is one winner, and afterwards one claim.
//!
//! The claim of a starting server first only competes: it ranks like any other, but the name resolves nowhere until the start has
//! heard from all connected nodes, and has won. So no request reaches a server that is about to lose its start.
//!
//! A claim confirmed by a majority ([`confirmed`](super::confirmed)) wins over one that is not. Of two
//! confirmed claims, a node believes the one that it has seen granted: its own while the lease lasts, then the
//! one that it voted for last. Otherwise the higher token wins.
//!
//! # Network partitions
//! The claims of an unreachable node stay until the node is down, or a [witness] says that they were withdrawn. Each side keeps
//! the names of its own nodes, and can then claim those of the other side. When the partition heals, the rule above decides.

mod change;
mod claims;
mod conflict;
mod ended;
mod groups;
mod omitted;
mod own;
mod sync;
mod table;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod tests_forgery;
#[cfg(test)]
mod tests_groups;
mod witness;

pub(crate) use self::change::{Change, TooMany};
pub(crate) use self::claims::Omitted;
pub(crate) use self::own::Key;
pub(crate) use self::table::Names;
