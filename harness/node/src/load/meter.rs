//! Response times for a live view: coarse, but shared by all senders without a lock.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use regatta_scenario::document::live::LoadGauge;

/// The exponent and five more bits of an `f32` make buckets that are at most 3 % wide.
const SHIFT: u32 = 18;
const FIRST: u32 = 1_f32.to_bits() >> SHIFT;
/// Up to about a minute.
const BUCKETS: usize = 36 * 32;

#[derive(Debug)]
pub(crate) struct Meter([AtomicU64; BUCKETS]);

impl Meter {
    pub(crate) const fn new() -> Self {
        Self([const { AtomicU64::new(0) }; BUCKETS])
    }

    #[inline]
    pub(super) fn record(&self, took_ns: u64) {
        let bucket = ((took_ns as f32).to_bits() >> SHIFT).saturating_sub(FIRST) as usize;
        self.0[bucket.min(BUCKETS - 1)].fetch_add(1, Relaxed);
    }

    /// What was recorded since the last call, which was `interval` ago.
    pub(crate) fn take(&self, interval: Duration) -> Option<LoadGauge> {
        let mut total = 0;
        let up_to: Vec<u64> = self
            .0
            .iter()
            .map(|count| {
                total += count.swap(0, Relaxed);
                total
            })
            .collect();
        let at = |percent: u64| {
            let bucket = up_to.partition_point(|count| count * 100 < total * percent);
            f32::from_bits((FIRST + bucket as u32) << SHIFT) as u64
        };
        (total > 0).then(|| LoadGauge {
            rate: total as f64 / interval.as_secs_f64(),
            p50_ns: at(50),
            p99_ns: at(99),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_within_three_percent_and_count_once() {
        let meter = Meter::new();
        (0..999).map(|micros| micros * 1_000).chain([u64::MAX]).for_each(|ns| meter.record(ns));
        let LoadGauge { rate, p50_ns, p99_ns } = meter.take(Duration::from_secs(2)).expect("there are times");
        assert!(
            rate == 500.0 && (484_000..=499_000).contains(&p50_ns) && (960_000..=989_000).contains(&p99_ns)
        );
        assert_eq!(meter.take(Duration::from_secs(2)), None);
    }
}
