//! How far the clocks of a host are from those of the harness.
//!
//! The harness reads its clocks, asks a container for its own, and reads its clocks again. The answer was given between the two
//! readings, so taking it for their middle is wrong by at most half of the round trip (Cristian's algorithm).
//!
//! Only the times of events are corrected. The nodes keep the wall clocks of their hosts.

use std::fmt;
use std::time::Duration;

use regatta_node::world::Clocks;

/// Round trips of one measurement. The shortest counts.
pub(super) const ROUND_TRIPS: usize = 32;

/// The clock of a host, as measured at the start of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HostClock {
    /// The host's Docker context.
    pub(crate) host: String,
    /// How far its wall clock is ahead of the harness's, in nanoseconds; negative if it is behind.
    pub(crate) offset_ns: i64,
    /// By how much the offset may be wrong in either direction. So may the times of the events on that host.
    pub(crate) error: Duration,
    /// How far its monotonic clock is ahead, which gives events their times.
    pub(super) monotonic_offset_ns: i64,
}

/// One question to a host.
#[derive(Debug, Clone, Copy)]
pub(super) struct RoundTrip {
    pub(super) sent: Clocks,
    pub(super) answer: Clocks,
    pub(super) received: Clocks,
}

impl HostClock {
    /// `None` without a round trip.
    pub(super) fn estimate(host: &str, trips: &[RoundTrip]) -> Option<Self> {
        let length_ns = |trip: &RoundTrip| trip.received.monotonic_ns - trip.sent.monotonic_ns;
        let best = trips.iter().min_by_key(|trip| length_ns(trip))?;
        let error_ns = length_ns(best) / 2 + 1;
        let offset_ns = |of: fn(Clocks) -> i64| of(best.answer) - of(best.sent).midpoint(of(best.received));

        // Monotonic clocks count from the boot, so two that agree are the same one. Correcting it would only add the error.
        let monotonic_offset_ns =
            Some(offset_ns(|clocks| clocks.monotonic_ns)).filter(|ns| ns.abs() > error_ns);
        Some(Self {
            host: host.to_owned(),
            offset_ns: offset_ns(|clocks| clocks.unix_ns),
            error: Duration::from_nanos(error_ns.unsigned_abs()),
            monotonic_offset_ns: monotonic_offset_ns.unwrap_or(0),
        })
    }
}

impl fmt::Display for HostClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let offset_ms = self.offset_ns as f64 / 1e6;
        write!(
            f,
            "host {}  clock offset {offset_ms:+.3} ms ± {:.3} ms",
            self.host,
            self.error.as_secs_f64() * 1e3
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A host whose two clocks are ahead by these times, and a question that takes `there_ns`, and its answer `back_ns`.
    fn trip(monotonic_ns: i64, unix_ns: i64, there_ns: i64, back_ns: i64) -> RoundTrip {
        let at = |ns| Clocks { monotonic_ns: ns, unix_ns: 1_000_000_000 + ns };
        let answer =
            Clocks { monotonic_ns: there_ns + monotonic_ns, unix_ns: at(there_ns).unix_ns + unix_ns };
        RoundTrip { sent: at(0), answer, received: at(there_ns + back_ns) }
    }

    #[test]
    fn the_true_offset_is_within_the_error_however_uneven_the_two_ways_are() {
        for (there_ns, back_ns) in [(0, 400_000), (200_000, 200_000), (400_000, 0)] {
            let trips =
                [trip(9_000_000, -5_000_000, 3_000_000, 1), trip(9_000_000, -5_000_000, there_ns, back_ns)];
            let clock = HostClock::estimate("a", &trips).expect("measured");

            assert_eq!(clock.error, Duration::from_nanos(200_001), "the shortest round trip counts");
            assert!((clock.offset_ns + 5_000_000).abs() <= 200_001, "{clock}");
            assert!((clock.monotonic_offset_ns - 9_000_000).abs() <= 200_001, "{clock:?}");
        }
    }

    #[test]
    fn the_times_of_a_host_with_the_clock_of_the_harness_are_not_corrected() {
        let clock = HostClock::estimate("a", &[trip(0, 0, 300_000, 100_000)]).expect("measured");
        assert_eq!(clock.monotonic_offset_ns, 0);
        assert_eq!(clock.to_string(), "host a  clock offset +0.100 ms ± 0.200 ms");
    }
}
