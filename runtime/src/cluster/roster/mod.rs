//! Members and confirmed names in a database.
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
//!
//! # What the database does
//!
//! The database returns all rows as of one instant. It inserts a row if the row's id is free. It replaces or deletes a row
//! only if the row still has a given *stamp*. Every write sets a new random stamp, so a stamp is never reused, even after a
//! restore. The protocol assumes that a write that seems to have failed may still take effect at any later time.
//!
//! | Row | Content | Written by |
//! |---|---|---|
//! | one per member, with a random id | its name, addresses, lease, rank and stake; the members that it cannot reach; fingerprints of its CAs; whether it asks for a turn | that member; any node may delete it |
//! | the names row, with the id 0 | each confirmed name with its token and its holder's id, and the highest token so far | any member |
//!
//! A node that registers takes a rank above all ranks that it sees. A member with a lower rank is *senior*.
//!
//! Only a member writes its own row, so a release can add fields there. Every member rewrites the names row, so any change
//! to that row needs a new format.
//!
//! # A round
//!
//! Each node runs a *round* four times per lease, and an extra round when one of its processes wants or releases a name, or
//! when a round has failed. An extra round skips steps 2 and 3 unless a renewal is due.
//!
//! 1. **Read** all rows. If the node's own row is gone, the node gives up all its names and registers under a new id. It
//!    also gives up any name that the names row does not list with its id and token. If the rows keep the node out, the
//!    round ends here.
//! 2. **Renew** the lease by replacing the node's own row. The lease runs on the node's monotonic clock, from the moment
//!    before it sent the request. A node that has just registered then reads the rows again.
//! 3. **Remove** each member whose stamp has not changed for that member's lease plus a sixteenth. The node deletes the
//!    member's row on the condition that the row still has that stamp.
//! 4. **Dial** the members that gossip has not introduced, and forget the lost nodes that have no row.
//! 5. **Claim and release** names, in one replacement of the names row. A node writes that row only if it gains or releases
//!    a name. It drops the names of members that have no row, and its own names that no process holds. It adds the free
//!    names that its processes want. Each new name gets a token that is above the highest token so far, and not below the
//!    wall clock.
//!
//! A node that shuts down gives up its names and deletes its row.
//!
//! A member that is far from the database would lose every race for the names row against a near member that writes all the
//! time. So after three lost writes, a member *asks for a turn* in its own row. Members that do not ask leave the names row
//! alone, for three fifths of a lease at most, and then ask too. A member stops asking after one successful write. Turns
//! affect only who writes when, and never whether a write is safe.
//!
//! # Why it is safe
//!
//! The following holds under any partition, any pause and any wall clock. It assumes that the database never loses a
//! commit, and that the nodes' monotonic clocks differ in speed by less than a sixteenth.
//!
//! - **A removed member never returns.** Each attempt to register draws a new id, so an id is inserted at most once. A node
//!   may therefore take a name from any id that has no row.
//! - **A member's lease ends before another node can remove it.** The member starts counting before it writes a stamp, and
//!   the remover starts counting after it first reads that stamp. If the member renews in between, the deletion fails.
//! - **A name has at most one holder.** A process holds a name only while the names row lists it and its node's lease runs.
//! - **A late write does no harm.** It takes effect only if its row has not changed since, and the next round drops any
//!   name that it added.
//! - **Tokens always rise**, because they are all drawn from one row.
//!
//! A *fenced* name, such as the name of a shard, is an exception to the third point. Its holder keeps the name after the
//! lease has ended, until a round shows that the name is lost. This is safe because the store's epochs keep the old holder
//! apart from its successor. Without a lease, a node neither claims an epoch nor answers a read without asking the store.
//!
//! A node with a roster does not vote, so it cannot help nodes that still use voting to reach a majority. Voters accept no
//! token that is more than a minute ahead of their wall clock, so a roster's first token lies just beyond that. If the
//! nodes' wall clocks agree, tokens therefore also rise when a cluster changes from voting to a roster.
//!
//! # When the database is down
//!
//! An outage stops all stamps from changing, and must not make the members remove each other afterwards. So a node counts
//! only the time during which it could reach the database itself: a gap between two of its own renewals counts as half a
//! lease at most. If the node has a connection to the silent member, it waits 6 s longer, because that member may still be
//! waiting on a dead database connection.
//!
//! An outage that affects all nodes therefore removes no connected member that reaches the database again within that time.
//! When the outage ends, each node renews its row, and still has its fenced names.
//!
//! # Nodes of another roster
//!
//! Two environments can have the same secret, and a node of one can get the address of a crashed node of the other. No
//! stored id can tell them apart, because a copy of the database has the same id. But two nodes list each other only if
//! they use the same roster, so membership itself is the proof.
//!
//! A node's hello says whether the node has a roster. The receiver *admits* a new peer with a roster only on one of these
//! proofs:
//!
//! - Another peer with a roster reports a connection to the new peer. This lets a member that has lost the database meet
//!   new members.
//! - The receiver has a roster, which lists the new peer's name and incarnation.
//! - The receiver has no roster, as a client, and knows the new peer as a member of its current cluster.
//! - The receiver has no roster, and no other peer with a roster. The new peer then chooses the receiver's cluster, and the
//!   members that the receiver knew before stop counting as known.
//!
//! Without a proof, the opening waits for half of `handshake_timeout` while the receiver reads its roster again, and is
//! then refused. Both ends check. A restored copy lists the original's members and dials them, but they refuse its nodes.
//!
//! Callers of entities have a second guard, which also holds without a roster. The groups of the hosts name their store,
//! and a caller uses only hosts of one store.
//!
//! # When the database loses commits
//!
//! A restore, or a failover that loses commits, returns the database to an earlier state that was consistent at the time.
//! Rows that reappear are not renewed, and so they are removed. A node whose row or claim was lost notices that in its next
//! round.
//!
//! Until then, a name can have a second holder, and a fenced name can have one for longer than a lease. Two primaries that
//! both accept writes are two separate rosters, and the protocol does not protect against that.
//!
//! # Keeping voting nodes out
//!
//! Nodes that vote must not use a store at the same time as nodes with a roster, because each group would choose its own
//! owners. A store with a roster therefore has format 3, which nodes without a roster refuse when they connect. Nodes that
//! are already connected are stopped by the tables themselves, as the module `roster` of each SQL store explains.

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
