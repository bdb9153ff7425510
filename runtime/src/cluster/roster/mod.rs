//! Members and confirmed names in a database. `docs/ARCHITECTURE.md` has the protocol and its invariants.
//!
//! | File | Its one job |
//! |---|---|
//! | `contract` | [`Roster`]: what the database must do |
//! | `rows` | what the rows contain |
//! | `silence` | which members have not renewed their rows for too long |
//! | `strangers` | which members keep this node out, because they do not trust each other |
//! | `cuts` | which members stand aside when some do not reach each other |
//! | `names` | the next content of the row of names |
//! | `turns` | when to leave the row of names to a member that keeps losing it |
//! | `peers` | dials the members, and decides whether this node serves |
//! | `rounds` | the task that talks to the database |

mod contract;
mod cuts;
mod names;
mod peers;
mod rounds;
mod rows;
mod silence;
mod strangers;
mod turns;

use std::time::Duration;

pub(super) use contract::AnyRoster;
pub use contract::{Roster, RosterFuture, RosterRow, RosterWrite};
pub(super) use rounds::Rounds;
pub use rows::RosterSummary;

use super::node::ClusterNode;
use super::state::standing::Duty;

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

    /// Says that this node hosts, or is about to host, work under [fenced names](Self::register_global_fenced). If the network splits, members
    /// of its [roster](Roster) that host nothing then never make it stand aside. Without a roster, this has no effect.
    ///
    /// `regatta-entities` makes the call for you.
    #[doc(hidden)]
    pub fn mark_hosting(&self) {
        self.take_duty(Duty::Host);
    }

    pub(super) fn take_duty(&self, duty: Duty) {
        if let Some(standing) = self.core().standing.get() {
            let mut stake = standing.stake.lock();
            stake.duty = stake.duty.max(duty);
        }
    }
}

/// How long a node that has gone stays in the lists of the others. Names do not come back, so this is only for operators to see.
pub(super) const FORGET_AFTER: Duration = Duration::from_secs(300);
