//! Decides how many lanes the senders of a connection share: few on a near path, all on a far one.
//!
//! A lost packet delays everything behind it in the same lanes by one round trip. On a far path many messages
//! are in flight during that time, so senders are spread over all lanes and few of them wait for another's
//! loss. On a near path hardly any are, and each lane costs a stream frame in every flight, so few lanes are
//! better.
//!
//! This module only decides; the [sending half](super::sender) changes the lanes
//! without reordering signals. A change is expensive: what is sent afterwards waits at the peer for the
//! slowest lane. So changes are rare, and only made while nothing waits to be sent and no large body is
//! in flight.

use std::time::{Duration, Instant};

use crate::limits::{LANES, LANES_NEAR};

/// Time between two samples of the round trip.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(20);
/// Samples in a row that must agree. The first estimates of QUIC still contain the handshake.
const SAMPLES_MIN: u32 = 4;
/// How long a path must look far before it counts as far. Full queues also lengthen round trips, and are more
/// common than a path that really changes; a single short sample in this time keeps the path near.
const FAR_AFTER: Duration = Duration::from_secs(5);
/// Time between a change and the next sample.
const SETTLE_TIME: Duration = Duration::from_millis(300);
/// A path is far if its round trip is at least this many times the limit of a near one. In between, nothing
/// changes.
const FAR_FACTOR: u32 = 4;

/// The current number of lanes, and the samples that may change it.
#[derive(Debug)]
pub(crate) struct LaneCount {
    lanes: usize,
    near_rtt: Duration,
    next_sample: Option<Instant>,
    /// Samples in a row that suggest another number, and the time of the first one.
    pending: Option<(u32, Instant)>,
}

impl LaneCount {
    /// Starts with all lanes, until the round trip is known to be below `near_rtt`.
    pub(crate) fn new(near_rtt: Duration) -> Self {
        Self { lanes: LANES, near_rtt, next_sample: None, pending: None }
    }

    /// The number of lanes in use.
    pub(crate) fn lanes(&self) -> usize {
        self.lanes
    }

    /// Samples the round trip if it is time. Returns the new number of lanes if it changes, which happens
    /// only when `may_change` allows it.
    pub(crate) fn sample(
        &mut self,
        now: Instant,
        rtt: impl FnOnce() -> Duration,
        may_change: impl FnOnce() -> bool,
    ) -> Option<usize> {
        if self.next_sample.is_some_and(|next| now < next) {
            return None;
        }
        self.next_sample = Some(now + SAMPLE_INTERVAL);
        let rtt = rtt();
        let wanted = match () {
            () if rtt < self.near_rtt => LANES_NEAR,
            () if rtt >= self.near_rtt * FAR_FACTOR => LANES,
            () => self.lanes,
        };
        if wanted == self.lanes {
            self.pending = None;
            return None;
        }
        let (samples, since) = self.pending.map_or((1, now), |(samples, since)| (samples + 1, since));
        self.pending = Some((samples, since));
        let lasts = samples >= SAMPLES_MIN && (wanted == LANES_NEAR || now - since >= FAR_AFTER);
        if !lasts || !may_change() {
            return None;
        }
        (self.lanes, self.pending) = (wanted, None);
        self.next_sample = Some(now + SETTLE_TIME);
        Some(wanted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEAR: Duration = Duration::from_millis(1);
    /// Consecutive samples until a path counts as far.
    const FAR_SAMPLES: usize = (FAR_AFTER.as_millis() / SAMPLE_INTERVAL.as_millis()) as usize + 1;

    #[expect(clippy::disallowed_methods, reason = "a test needs a start time")]
    fn begin() -> Instant {
        Instant::now()
    }

    /// Takes one sample per round trip (in microseconds) and returns the changes.
    fn samples(lanes: &mut LaneCount, now: &mut Instant, rtts_us: &[u64]) -> Vec<usize> {
        let sample = |rtt: &u64| {
            *now += SAMPLE_INTERVAL;
            lanes.sample(*now, || Duration::from_micros(*rtt), || true)
        };
        rtts_us.iter().filter_map(sample).collect()
    }

    #[test]
    fn a_near_path_uses_few_lanes_and_a_far_one_all() {
        let (mut lanes, mut now) = (LaneCount::new(NEAR), begin());
        assert_eq!(samples(&mut lanes, &mut now, &[200, 200, 200]), []);
        assert_eq!(samples(&mut lanes, &mut now, &[200, 200, 200]), [LANES_NEAR]);
        now += SETTLE_TIME;
        assert_eq!(samples(&mut lanes, &mut now, &[4_000; FAR_SAMPLES]), [LANES]);
    }

    #[test]
    fn a_change_waits_until_allowed_and_changes_are_spaced() {
        let (mut lanes, mut now) = (LaneCount::new(NEAR), begin());
        let mut sample = |now: &mut Instant, rtt_us: u64, may_change: bool| {
            *now += SAMPLE_INTERVAL;
            lanes.sample(*now, || Duration::from_micros(rtt_us), || may_change)
        };
        assert!((0..20).all(|_| sample(&mut now, 200, false).is_none()));
        assert_eq!(sample(&mut now, 200, true), Some(LANES_NEAR));
        let changed = now;
        while sample(&mut now, 9_000, true).is_none() {}
        assert!(now - changed >= SETTLE_TIME + FAR_AFTER, "{:?}", now - changed);
    }

    #[test]
    fn medium_round_trips_and_short_changes_are_ignored() {
        let (mut lanes, mut now) = (LaneCount::new(NEAR), begin());
        assert_eq!(samples(&mut lanes, &mut now, &[200, 200, 200, 1_000, 200, 200, 200, 3_999]), []);
        assert_eq!(samples(&mut lanes, &mut now, &[200; 4]), [LANES_NEAR]);
        now += SETTLE_TIME;
        assert_eq!(samples(&mut lanes, &mut now, &[3_999; 20]), []);
        for _ in 0..3 {
            assert_eq!(samples(&mut lanes, &mut now, &[9_000; FAR_SAMPLES - 1]), []);
            assert_eq!(samples(&mut lanes, &mut now, &[900]), []);
        }
    }

    #[test]
    fn a_rarely_used_far_path_is_detected_as_fast_as_a_busy_one() {
        let (mut lanes, mut now) = (LaneCount::new(NEAR), begin());
        samples(&mut lanes, &mut now, &[200; SAMPLES_MIN as usize]);
        now += SETTLE_TIME;
        let mut sample = |after: Duration| {
            now += after;
            lanes.sample(now, || Duration::from_millis(9), || true)
        };
        assert_eq!([sample(FAR_AFTER / 2), sample(FAR_AFTER / 2), sample(FAR_AFTER / 2)], [None; 3]);
        assert_eq!(sample(SAMPLE_INTERVAL), Some(LANES));
    }

    #[test]
    fn samples_are_limited_by_time() {
        let (mut lanes, now) = (LaneCount::new(NEAR), begin());
        assert!((0..100).all(|_| lanes.sample(now, || Duration::ZERO, || true).is_none()));
    }

    #[test]
    fn a_near_rtt_of_zero_makes_no_path_near() {
        let (mut lanes, mut now) = (LaneCount::new(Duration::ZERO), begin());
        assert_eq!(samples(&mut lanes, &mut now, &[0; 20]), []);
    }
}
