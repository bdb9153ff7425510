//! When the small requests are due, and the figures that follow from when they were sent and answered.
//!
//! `…_unanswered` is the share of the requests that had no reply when the trial stopped waiting, and
//! `…_send_delay_p99_us` shows how late the requests were sent.

use std::time::Duration;

use hdrhistogram::Histogram;

use super::Body;
use crate::trial::{self, Outcome};
use crate::workload::{self, Failure};

/// The time between two requests. Erlang's timers cannot keep a finer schedule than whole milliseconds.
pub(super) const PERIOD: Duration = Duration::from_millis(1);

/// What became of each request, by its number. Times are in nanoseconds since the schedule began.
pub(crate) struct Timeline {
    /// When its sender began to send it.
    pub(crate) sent_ns: Vec<u64>,
    /// When its reply arrived.
    pub(crate) answered_ns: Vec<u64>,
    /// When the trial stopped waiting.
    pub(crate) end_ns: u64,
}

impl Timeline {
    /// The time of what has not happened. No request is due that early.
    pub(super) const NEVER: u64 = 0;

    /// When request `number` is due.
    pub(super) fn due(number: usize) -> Duration {
        PERIOD * (number as u32 + 1)
    }

    /// How many requests are due within `duration`.
    pub(super) fn due_within(duration: Duration) -> usize {
        (duration.as_nanos() / PERIOD.as_nanos()) as usize
    }

    /// The figures of the requests that were due after `warm_up`, beside a flood of `flood_per_s` messages a second.
    /// Both nodes together have kept `cores` busy.
    pub(crate) fn outcome(
        &self,
        warm_up: Duration,
        body: Body,
        flood_per_s: f64,
        cores: f64,
    ) -> Result<Outcome, Failure> {
        let name = body.name();
        let first = Self::due_within(warm_up);
        let round_trips = self.since_due(&self.answered_ns, first);
        let mut outcome = trial::quantiles(name, &round_trips)?;

        let unanswered = self.answered_ns[first..].iter().filter(|ns| **ns == Self::NEVER).count();
        let send_delay_ns = self.since_due(&self.sent_ns, first).value_at_quantile(0.99);
        outcome.extend([
            (format!("{name}_unanswered"), unanswered as f64 / round_trips.len() as f64),
            (format!("{name}_send_delay_p99_us"), send_delay_ns as f64 / 1e3),
            (format!("{name}_flood_mib_per_s"), flood_per_s * body.bytes() as f64 / f64::from(1 << 20)),
            (format!("{name}_cpu_cores"), cores),
        ]);
        Ok(outcome)
    }

    /// How long after they were due the requests from `first` on reached `times`.
    fn since_due(&self, times: &[u64], first: usize) -> Histogram<u64> {
        let mut histogram = workload::nanoseconds();
        for (number, &time) in times.iter().enumerate().skip(first) {
            // Leaving these out would reward a system for its worst requests.
            let time = if time == Self::NEVER { self.end_ns } else { time };
            histogram.saturating_record(time.saturating_sub(Self::due(number).as_nanos() as u64));
        }
        histogram
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    /// 100 requests, each sent at the time that `sent` gives for its due time and answered 1 ms later.
    fn timeline(sent: impl Fn(u64) -> Option<u64>) -> Timeline {
        let times =
            |later| (1..=100).map(|due| sent(due).map_or(Timeline::NEVER, |ms| (ms + later) * MS)).collect();
        Timeline { sent_ns: times(0), answered_ns: times(1), end_ns: 1100 * MS }
    }

    fn figure(timeline: &Timeline, warm_up_ms: u64, name: &str) -> f64 {
        let outcome = timeline.outcome(Duration::from_millis(warm_up_ms), Body::Kib, 2048.0, 1.0);
        outcome.expect("there are requests")[&format!("beside_1kib_{name}")]
    }

    fn ms(us: f64) -> f64 {
        (us / 1e3).round()
    }

    #[test]
    fn a_stalled_sender_delays_every_request_that_was_due_meanwhile() {
        let stalled = timeline(|due| Some(due.max(80)));

        // Counted from its sending, each round trip would take 1 ms.
        assert_eq!(ms(figure(&stalled, 0, "p50_us")), 30.0);
        assert_eq!(ms(figure(&stalled, 0, "p99_us")), 79.0);
        assert_eq!(ms(figure(&stalled, 0, "send_delay_p99_us")), 78.0);
        assert_eq!(ms(figure(&stalled, 80, "max_us")), 1.0, "the warm-up does not count");
    }

    #[test]
    fn an_unanswered_request_counts_with_the_time_that_it_has_waited() {
        let cut_off = timeline(|due| (due <= 90).then_some(due));

        assert_eq!(figure(&cut_off, 0, "samples"), 100.0);
        assert_eq!(figure(&cut_off, 0, "unanswered"), 0.1);
        assert_eq!(ms(figure(&cut_off, 0, "p50_us")), 1.0);
        assert_eq!(ms(figure(&cut_off, 0, "p99_us")), 1008.0);
    }

    #[test]
    fn the_rate_of_the_flood_is_in_bytes() {
        assert_eq!(figure(&timeline(Some), 0, "flood_mib_per_s"), 2.0);
    }
}
