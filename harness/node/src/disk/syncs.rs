//! How long a sync takes in virtual time.

use std::time::Duration;

use regatta_scenario::random::Random;

/// The share of syncs that may take longer, and how many times as long.
const SLOW_SYNCS: f64 = 0.02;
const SLOW_SYNC_FACTOR: u64 = 20;
/// A service that syncs without a pause must let virtual time pass in the end.
const SYNCS_MAX: u32 = 100;

/// Draws how long a sync takes before and after the moment at which its data is durable. Most take up to `latency`.
pub(crate) fn sync_times(latency: Duration, random: &mut Random) -> [Duration; 2] {
    // At least 1, because tokio's timers count whole milliseconds.
    let usual_ms_max = u64::from(u32::try_from(latency.as_millis()).unwrap_or(u32::MAX).max(1));
    let max_ms = if random.happens(SLOW_SYNCS) { usual_ms_max * SLOW_SYNC_FACTOR } else { usual_ms_max };
    let takes_ms = 1 + random.below(max_ms);
    let after_ms = random.below(takes_ms);
    [takes_ms - after_ms, after_ms].map(Duration::from_millis)
}

/// The syncs with which the first start of a node begins. With `instant_first_start`, they take no time.
#[derive(Debug, Default)]
pub(crate) struct FirstSyncs {
    begun_ns: Option<u64>,
    count: u32,
}

impl FirstSyncs {
    /// Threads take microseconds to hand work to each other. The cuts that wait for a file to grow begin after this time.
    pub(crate) const WITHIN_NS: u64 = 1_000_000;

    /// Counts a sync that begins now, and returns whether it is one of those.
    pub(crate) fn include(&mut self, now_ns: u64) -> bool {
        self.count = self.count.saturating_add(1);
        self.count <= SYNCS_MAX && now_ns < *self.begun_ns.get_or_insert(now_ns) + Self::WITHIN_NS
    }
}
