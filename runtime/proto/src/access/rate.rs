//! Rate limits.

use std::time::{Duration, Instant};

/// What an ACL can limit per second.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Rate {
    Calls,
    Spawns,
    Claims,
    Queries,
}

impl Rate {
    pub(crate) const COUNT: usize = 4;
    /// The keys of `[[limit]]`, in the order of the variants.
    pub(super) const KEYS: [&str; Self::COUNT] =
        ["calls_per_second", "spawns_per_second", "claims_per_second", "queries_per_second"];
}

/// A token bucket. It starts full.
#[derive(Debug, Clone, Copy, Default)]
pub struct TokenBucket {
    full_at: Option<Instant>,
}

impl TokenBucket {
    /// Takes a token from a bucket that holds `burst` tokens and gains `per_second`. Returns whether there was one.
    pub fn take(&mut self, now: Instant, per_second: u32, burst: u32) -> bool {
        let Some(interval) = Duration::from_secs(1).checked_div(per_second) else { return false };
        let full_at = self.full_at.map_or(now, |at| at.max(now)) + interval;
        let has_token = full_at <= now + interval * burst;
        if has_token {
            self.full_at = Some(full_at);
        }
        has_token
    }

    /// Whether it is as good as new.
    #[must_use]
    pub fn is_full(&self, now: Instant) -> bool {
        self.full_at.is_none_or(|at| at <= now)
    }
}
