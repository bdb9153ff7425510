//! Confirmed names: a majority of the voters confirms that one process at a time holds the name.
//!
//! # Protocol
//! A claimant creates a **fencing token** and requests votes from all voters that it is connected to. It
//! holds the name once a majority of all known voters has granted it. A grant is a lease
//! ([`Limits::lease`](crate::limits::Limits::lease)) that expires on its own; the holder renews it four times
//! per lease. A holder that cannot reach a majority gives up the name before the first of its grants expires
//! at the voter: the claimant counts from its request, the voter from its answer, and the voter adds a
//! margin.
//!
//! # Why there is only one holder
//! Two majorities of the same voters have a voter in common, and a voter grants a name to no other attempt
//! until its earlier grant has expired or was released. A restarted voter does not vote until its forgotten grants
//! have expired. A member that left still counts for a while. This relies on two assumptions: the clocks of
//! two nodes run equally fast (up to one part in [`DRIFT`](rules::DRIFT)), and both sides of a split know the
//! same voters. Nodes that join during a split are known to one side only; to be safe against that too,
//! configure the number of voters ([`Engine::expect_voters`](crate::engine::Engine::expect_voters)).
//!
//! If two clusters that each have a holder merge, both holders keep the name until their current leases
//! expire. Only a holder with a majority of the merged cluster can renew. A minority can become a majority if
//! a split outlasts `forget_after` and a node moves from one side to the other during it.
//!
//! # Why a rival cannot starve the holder
//! A new holder may need a voter that had voted for its rival. From the first renewal on, that voter refuses the
//! rival, which then releases the vote. A rival that is cut off cannot, so the voter also grants the renewal once the
//! rival's [round is over](rules::round_max). That is safe: by then the rival has either failed, or won after the
//! holder's lease had ended, and a claimant ignores votes for a lease that has ended.
//!
//! # Fencing
//! A token is a hybrid logical clock, higher than every token that the claimant or a voter of its majority
//! has seen for the name. A resource that the holder writes to can reject tokens lower than the highest it
//! has seen. Then a holder that was paused, and does not know that it has lost the name, does no harm.

mod agenda;
pub(crate) mod claimant;
pub(crate) mod listed;
pub(crate) mod rules;
#[cfg(test)]
mod tests;
pub(crate) mod voter;
