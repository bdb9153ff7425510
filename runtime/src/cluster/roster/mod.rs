//! Members and confirmed names in a database. `docs/ARCHITECTURE.md` has the protocol and its invariants.
//!
//! | File | Its one job |
//! |---|---|
//! | `contract` | [`Roster`]: what the database must do |
//! | `rows` | what the rows contain |
//! | `silence` | which members have not renewed their rows for too long |
//! | `cuts` | which members stand aside when some do not reach each other |
//! | `names` | the next content of the row of names |
//! | `peers` | dials the members, and decides whether this node serves |
//! | `rounds` | the task that talks to the database |

mod contract;
mod cuts;
mod names;
mod peers;
mod rounds;
mod rows;
mod silence;

use std::time::Duration;

pub(super) use contract::AnyRoster;
pub use contract::{Roster, RosterFuture, RosterRow, RosterWrite};
pub(super) use rounds::Rounds;
pub use rows::RosterSummary;

use super::node::ClusterNode;

impl ClusterNode {
    /// Whether the node was started with a [`roster`](super::ClusterNodeBuilder::roster).
    #[must_use]
    pub fn has_roster(&self) -> bool {
        self.core().standing.get().is_some()
    }

    /// Whether the node's lease in its [roster](Roster) runs at this moment. While it does, no other node gets one of its
    /// [fenced names](Self::register_global_fenced). Always `true` without a roster.
    #[must_use]
    pub fn has_lease(&self) -> bool {
        self.core().has_lease()
    }
}

/// How long a node that has gone stays in the lists of the others. Names do not come back, so this is only for operators to see.
pub(super) const FORGET_AFTER: Duration = Duration::from_secs(300);
