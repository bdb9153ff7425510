//! Global names: owners, fencing tokens, conflict policies and errors.

use std::fmt;

use thiserror::Error;

use crate::cluster::confirmed::rules::{CLOCK_AHEAD_MS_MAX, TOKEN_COUNTER_BITS, TOKEN_MAX};
use crate::id::{NodeName, Pid};

/// The owner of a global name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Owner {
    /// The node of the process.
    pub node: NodeName,
    /// The process.
    pub pid: Pid,
    /// The token under which a majority confirmed the name; `None` if it was only registered.
    pub token: Option<FencingToken>,
}

/// Orders the holders of a confirmed name: each later holder has a higher token, on any node. Pass it to the
/// resource that the holder writes to, and have the resource reject tokens lower than the highest it has
/// seen.
///
/// Tokens are based on wall clocks. With majorities, votes are kept in memory:
///
/// - If a majority of the nodes restarts within one lease, tokens keep growing only if the wall clocks agree.
/// - A node whose wall clock is more than 60 s ahead of the voters' clocks gets no votes.
/// - If the voters' clocks are ahead too, they accept a token that lies in the future. After their clocks are
///   corrected, they grant that name to no other process until they restart or the token's time arrives.
///
/// With a roster, tokens grow even if wall clocks are wrong, as long as the database loses no commit. After a
/// lost commit, the later holder still gets the higher token if its node has seen the earlier token, or if its
/// wall clock has passed the time in that token. When a cluster moves to a roster, the first token is higher
/// than all tokens from majorities, unless the clock of its node is behind the clocks of the old voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FencingToken(u64);

impl FencingToken {
    /// The token with this number.
    #[must_use]
    pub const fn from_raw(raw: u64) -> Self {
        Self(raw)
    }

    /// The number, for comparison by others.
    #[must_use]
    pub const fn raw(self) -> u64 {
        self.0
    }

    /// The lowest token of a millisecond since 1970.
    #[doc(hidden)]
    #[must_use]
    pub fn at(wall_ms: u64) -> Self {
        // Half of all tokens stay for the counter, even if the clock is absurd.
        Self(wall_ms.min(TOKEN_MAX >> (TOKEN_COUNTER_BITS + 1)) << TOKEN_COUNTER_BITS)
    }

    /// A token above all that a voter with this wall clock can have granted.
    #[doc(hidden)]
    #[must_use]
    pub fn above_votes(wall_ms: u64) -> Self {
        Self::at(wall_ms.saturating_add(CLOCK_AHEAD_MS_MAX + 1))
    }

    /// The millisecond since 1970 that it belongs to.
    #[doc(hidden)]
    #[must_use]
    pub const fn wall_ms(self) -> u64 {
        self.0 >> TOKEN_COUNTER_BITS
    }
}

impl fmt::Display for FencingToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

/// How many voters must confirm a name. Voters are the members that are neither hidden nor started with
/// `connect_all = false`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Quorum {
    /// More than half of the expected voters, or of those that this node knows if they are more, including those that are
    /// down. A voter that left stops counting after two leases; one that was lost, when it is forgotten.
    #[default]
    Majority,
    /// More than half of this many voters, or of those that this node knows if they are more. Safe even if
    /// nodes join during a split, as long as the cluster never has more voters than this.
    Of(usize),
}

/// Why a name was not confirmed. This node does not hold the name and has released the votes it had.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConfirmError {
    /// Another process holds the name, or is about to.
    #[error("the name is taken by a process of \"{}\"", .0.node)]
    Taken(Owner),
    /// Too few voters granted the name by the deadline: this node is in a minority, or most voters started
    /// less than a lease ago.
    #[error("{granted} of the {needed} required voters confirmed the name before the deadline")]
    NoQuorum {
        /// Voters that granted it in the last round, including this node.
        granted: usize,
        /// How many are needed.
        needed: usize,
    },
    /// This node already claims as many names and group memberships as its peers accept
    /// ([`names_per_peer_max`](crate::limits::Limits::names_per_peer_max)).
    #[error("this node already claims {max} names and group memberships, which is the limit of its peers")]
    TooMany {
        /// The limit.
        max: usize,
    },
    /// The process ended, or the request was cancelled.
    #[error("the process ended before the name was confirmed")]
    NoProc,
    /// This node was shut down.
    #[error("this node was shut down")]
    Shutdown,
    /// The roster has not listed the name by the deadline: the node does not reach it, is still joining, or stands aside.
    #[error("the roster has not confirmed the name before the deadline")]
    NoRoster,
    /// The roster has as many names as it may.
    #[error("the roster already has {max} confirmed names, which is its limit")]
    RosterFull {
        /// The limit.
        max: usize,
    },
}

/// Why a name could not be registered.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ClaimError {
    /// Another process holds the name, or is about to.
    #[error("the name is taken by a process of \"{}\"", .0.node)]
    Taken(Owner),
    /// This node already claims as many names and group memberships as its peers accept
    /// ([`names_per_peer_max`](crate::limits::Limits::names_per_peer_max)).
    #[error("this node already claims {max} names and group memberships, which is the limit of its peers")]
    TooMany {
        /// The limit.
        max: usize,
    },
}
