//! Rules shared by claimants and voters: the duration of grants, the size of a majority, plausible tokens.

use std::time::Duration;

use crate::registry::Quorum;

/// A voter's lease is longer than the claimant's by one part in this number.
pub(crate) const DRIFT: u32 = 16;
/// The lower bits of a token, which distinguish tokens of the same millisecond.
pub(crate) const TOKEN_COUNTER_BITS: u32 = 16;
/// A claimant whose clock is further ahead of the voter's gets no vote. Otherwise one wrong clock could use
/// up all tokens.
pub(crate) const CLOCK_AHEAD_MS_MAX: u64 = 60_000;

/// No clock, however wrong, leads to a higher token: this one stands for the year 6429.
pub(crate) const TOKEN_MAX: u64 = 1 << 63;

/// Whether the token's clock is at most slightly ahead of this node's.
pub(super) fn is_plausible(token: u64, wall_ms: u64) -> bool {
    token >> TOKEN_COUNTER_BITS <= wall_ms.saturating_add(CLOCK_AHEAD_MS_MAX)
}

/// How long a voter keeps a grant of `lease`.
pub(crate) fn voters_lease(lease: Duration) -> Duration {
    lease + lease / DRIFT
}

/// How long the votes of a round can make a new holder. With slower votes, it could not renew its first lease in time anyway.
pub(super) fn round_max(lease: Duration) -> Duration {
    lease / 2
}

/// How many of `voters` voters must grant a name.
pub(super) fn needed(quorum: Quorum, voters: usize) -> usize {
    let voters = match quorum {
        Quorum::Majority => voters,
        Quorum::Of(all) => voters.max(all),
    };
    voters / 2 + 1
}
