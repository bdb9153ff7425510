//! The member table: which nodes belong to the cluster, and which of them this node dials.
//!
//! Each node announces where it can be dialled, and others pass that on. When a connection comes up, each end
//! sends the other all members that it knows, and announces a newcomer to all its peers once. A node that
//! joins through one member therefore soon knows all of them, and dials those that have not dialled it. A
//! lost member is dialled again until it is connected, has left, or is forgotten.
//!
//! # Invariants
//! - Gossip never marks a node as up. It gives reasons to dial; only a handshake of this node's own makes a
//!   member `Up`. For a connected member, gossip changes only where it is looked for once the connection is
//!   lost.
//! - A member is *verified* once a handshake of this node has proved its name. Until then it does not vote, and
//!   is dialled within the budget of the peer that reported it. It is passed on only if this node does not dial it.
//! - An incarnation that has said goodbye to this node, or that a later one has replaced, is never dialled again.
//! - One that was forgotten, or reported as left, may be running. No report brings it back, because a report may be
//!   stale. It is `Discovered` again once it has been reachable through others for longer than a dead connection
//!   lasts, and only while it stays so. It votes again after a handshake.
//! - Connection state carries the connection's generation, so the end of an old connection takes no member
//!   down.
//! - There are at most [`Limits::members_max`](crate::limits::Limits::members_max) members (or as many as are
//!   connected), as many more that are dialled to verify them, and [`DIALS_MAX`](dials::DIALS_MAX) dials.
//! - Gossip carries how long ago any node was connected to a member, so gossip alone does not keep a dead
//!   member known. A member that is reachable through others counts as connected.
//! - Time alone never turns a minority into a majority: a lost voter is forgotten only while most voters are
//!   connected, or on an operator's request.

mod config;
mod dials;
mod entry;
mod forgetting;
mod gossip;
mod scope;
mod sources;
mod status;
mod table;
#[cfg(test)]
mod tests;

pub use self::config::{AddressFamilies, MembershipConfig};
pub(crate) use self::gossip::in_messages;
pub(crate) use self::scope::lacks_scope;
pub(crate) use self::status::Loss;
pub use self::status::{MemberInfo, MemberStatus};
pub(crate) use self::table::Members;
