//! How long calls take, and how they fail.

// Not those of the model checker: nothing depends on the order of these.
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use super::runtime::Runtime;

/// The latency and the errors of the calls that a runtime has made. Get it from [`Runtime::call_stats`].
///
/// Latency is that of calls to other nodes, from their start to their reply, error or timeout. A call that was not sent
/// has none. Local calls have none either, because reading the clock would be a large part of their cost.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CallStats {
    buckets: [u64; BUCKETS],
    sum: Duration,
    errors: [u64; FAILURES.len()],
}

impl CallStats {
    /// Bounds from 50 µs to 10 s, each with the number of calls that took at most that long.
    pub fn latency_buckets(&self) -> impl Iterator<Item = (Duration, u64)> {
        BOUNDS_US.iter().zip(&self.buckets).scan(0, |within, (bound, count)| {
            *within += count;
            Some((Duration::from_micros(*bound), *within))
        })
    }

    /// The number of calls with a latency.
    #[must_use]
    pub fn latency_count(&self) -> u64 {
        self.buckets.iter().sum()
    }

    /// The sum of their latencies.
    #[must_use]
    pub const fn latency_sum(&self) -> Duration {
        self.sum
    }

    /// Each kind of [`CallError`](crate::CallError) in snake case, with the number of calls and casts, local or not, that
    /// have failed with it. `bad_request` and `bad_reply` include the unreadable ones.
    pub fn errors(&self) -> impl Iterator<Item = (&'static str, u64)> {
        FAILURES.iter().copied().zip(self.errors)
    }
}

/// # Statistics of calls
impl Runtime {
    /// The latency and the errors of this runtime's calls so far. They are not read at the same instant.
    ///
    /// ```
    /// let calls = regatta::Runtime::new().call_stats();
    /// let failed: u64 = calls.errors().map(|(_kind, count)| count).sum();
    /// assert_eq!((calls.latency_count(), failed), (0, 0));
    /// ```
    #[must_use]
    pub fn call_stats(&self) -> CallStats {
        let calls = &self.inner.calls;
        CallStats {
            buckets: calls.buckets.each_ref().map(|count| count.load(Relaxed)),
            sum: Duration::from_micros(calls.sum_us.load(Relaxed)),
            errors: calls.errors.each_ref().map(|count| count.load(Relaxed)),
        }
    }
}

/// What [`CallStats`] is read from. On cache lines of its own, because every call to another node writes to it.
#[derive(Default)]
#[repr(C, align(64))]
pub(crate) struct CallCounters {
    /// In nanoseconds it would overflow within hours, if a million calls are pending.
    sum_us: AtomicU64,
    buckets: [AtomicU64; BUCKETS],
    errors: [AtomicU64; FAILURES.len()],
    postcard_fallbacks: AtomicU64,
}

impl CallCounters {
    pub(crate) fn took(&self, latency_ns: u64) {
        let latency_us = latency_ns.div_ceil(1_000);
        self.sum_us.fetch_add(latency_us, Relaxed);
        self.buckets[BOUNDS_US.partition_point(|bound| *bound < latency_us)].fetch_add(1, Relaxed);
    }

    pub(crate) fn failed(&self, failure: Failure) {
        self.errors[failure as usize].fetch_add(1, Relaxed);
    }

    /// A request is postcard, although its server would have CBOR.
    pub(crate) fn fell_back(&self) {
        self.postcard_fallbacks.fetch_add(1, Relaxed);
    }

    pub(super) fn postcard_fallbacks(&self) -> u64 {
        self.postcard_fallbacks.load(Relaxed)
    }
}

macro_rules! failures {
    ($($failure:ident $name:literal,)*) => {
        /// How a call or cast has failed.
        #[derive(Debug, Clone, Copy)]
        pub(crate) enum Failure {
            $($failure,)*
        }

        /// The name of each [`Failure`].
        const FAILURES: &[&str] = &[$($name,)*];
    };
}

failures! {
    NotDelivered "not_delivered",
    NoServer "no_server",
    CallingSelf "calling_self",
    TooManyCalls "too_many_calls",
    Encode "encode",
    BadRequest "bad_request",
    NoReply "no_reply",
    BadReply "bad_reply",
    Down "down",
    ConnectionLost "connection_lost",
    Timeout "timeout",
}

impl Failure {
    pub(crate) const fn name(self) -> &'static str {
        FAILURES[self as usize]
    }
}

const BOUNDS_US: [u64; 17] = [
    50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000,
    2_500_000, 5_000_000, 10_000_000,
];
/// The last one has no bound.
const BUCKETS: usize = BOUNDS_US.len() + 1;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_latency_counts_for_every_bound_that_it_does_not_exceed() {
        let rt = Runtime::new();
        for nanos in [50_000, 50_001, 20_000_000_000] {
            rt.inner.calls.took(nanos);
        }

        let stats = rt.call_stats();
        let counts: Vec<u64> = stats.latency_buckets().map(|(_, count)| count).collect();
        assert_eq!((counts[0], counts[1], counts[16], stats.latency_count()), (1, 2, 2, 3));
        assert_eq!(stats.latency_sum(), Duration::from_micros(20_000_101));
    }
}
