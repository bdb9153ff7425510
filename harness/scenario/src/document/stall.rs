//! Stalls that the percentiles of a closed load hide (coordinated omission).
//!
//! Percentiles count responses, but requests that arrive on their own meet a stall in proportion to its time. So this
//! weighs each response by its time. If responses far above the p99 take a twentieth of all time, a twentieth of an open
//! load's requests would have met one of them, and its p99 would be of their order.

use std::fmt;

use super::{Figures, Percentiles, merge};

/// A few responses of a closed load that took much of its time: each more than ten times the p99 and more than 2 ms,
/// and together at least 5 % of the sum of all response times.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct Stall {
    /// The number of these responses.
    pub responses: u64,
    /// Their share of the sum of all response times, from 0 to 1.
    pub share: f64,
    /// All response times of the load.
    pub times: Percentiles,
}

impl Stall {
    /// What a stall means, and what to do.
    pub const ADVICE: &str = "a closed load sends nothing while it waits, so its percentiles hide a stall; \
                              measure it with `model = \"open\"`";

    /// Whether a load with this model and number in flight waits for replies before it sends again.
    #[must_use]
    pub fn can_hide_in(model: &str, in_flight: u64) -> bool {
        model == "closed" || (model == "search" && in_flight > 0)
    }

    /// The stall among response times, if there is one. `buckets` has each time in microseconds with the number of
    /// responses that took at least this long, and less than the next one.
    #[must_use]
    pub fn among(times: Percentiles, buckets: impl IntoIterator<Item = (f64, u64)>) -> Option<Self> {
        let slow_above_us = (times.p99_us * TIMES_P99).max(SLOW_MIN_US);
        let mut responses = 0;
        let mut slow_us = 0.0;
        for (us, count) in buckets.into_iter().filter(|(us, _)| *us > slow_above_us) {
            responses += count;
            slow_us += us * count as f64;
        }

        let all_us = times.mean_us * times.count as f64;
        // Both sums are rounded to the digits of a histogram.
        let share = slow_us / all_us.max(slow_us);
        (share >= SHARE_MIN).then_some(Self { responses, share, times })
    }
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} of {} responses took {:.0} % of the time, the longest {} beside a p99 of {}",
            self.responses,
            self.times.count,
            self.share * 100.0,
            super::time_text(self.times.max_us),
            super::time_text(self.times.p99_us)
        )
    }
}

impl Figures {
    /// The stall that the percentiles of this load hide, if it is a closed one.
    /// A load with lost requests has none: reports show its loss instead.
    #[must_use]
    pub fn stall(&self) -> Option<Stall> {
        if !Stall::can_hide_in(&self.model, self.in_flight) || self.lost() > 0 {
            return None;
        }

        let times = merge(self.breakdown.intervals())?;
        let buckets =
            times.iter_recorded().map(|at| (at.value_iterated_to() as f64 / 1e3, at.count_at_value()));
        Stall::among((&times).into(), buckets)
    }
}

/// A slow response takes more than this multiple of the p99.
const TIMES_P99: f64 = 10.0;
/// It also takes longer than this. In a simulation, closed loads read a clock that ticks once a millisecond.
const SLOW_MIN_US: f64 = 2_000.0;
/// An open load's p99 changes from 1 %, but the scheduler of a shared machine often takes that much.
const SHARE_MIN: f64 = 0.05;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use hdrhistogram::Histogram;

    use super::*;
    use crate::document::{Breakdown, write_log};

    /// A closed load with so many responses of each time in microseconds.
    fn closed(responses: &[(u64, u64)]) -> Figures {
        let mut times = Histogram::<u64>::new(3).expect("a histogram");
        for (count, us) in responses {
            times.record_n(us * 1_000, *count).expect("it grows");
        }

        let histograms = write_log("l", [(Duration::ZERO, Duration::from_secs(1), &times)]);
        let breakdown = Breakdown { histograms, ..Breakdown::default() };
        Figures { model: "closed".to_owned(), in_flight: 1, breakdown, ..Figures::default() }
    }

    #[test]
    fn one_long_response_in_a_short_load_is_a_stall() {
        let stall = closed(&[(9_800, 40), (199, 65), (1, 64_000)]).stall().expect("a stall");
        assert_eq!(
            stall.to_string(),
            "1 of 10000 responses took 14 % of the time, the longest 64.0 ms beside a p99 of 65.0 µs"
        );
    }

    #[test]
    fn short_stalls_add_up() {
        let stall = |count| closed(&[(100_000, 40), (count, 5_000)]).stall().map(|stall| stall.responses);
        assert_eq!([stall(1), stall(40), stall(45)], [None, None, Some(45)]);
    }

    #[test]
    fn what_the_p99_shows_is_not_hidden() {
        assert_eq!(closed(&[(9_800, 40), (200, 64_000)]).stall(), None);
        assert_eq!(closed(&[(50, 40), (1, 64_000)]).stall(), None, "the p99 of so few is their maximum");
        assert_eq!(closed(&[(9_800, 40), (199, 7_000), (1, 64_000)]).stall(), None);
    }

    #[test]
    fn a_tick_of_a_coarse_clock_is_no_stall() {
        assert_eq!(closed(&[(9_950, 1), (50, 1_000)]).stall(), None);
    }

    #[test]
    fn only_a_load_that_waits_for_replies_hides_a_stall() {
        let stalled = closed(&[(9_999, 40), (1, 64_000)]);
        let has_stall = |model: &str, in_flight| {
            Figures { model: model.to_owned(), in_flight, ..stalled.clone() }.stall().is_some()
        };
        assert!(has_stall("closed", 64) && has_stall("search", 64));
        assert!(!has_stall("open", 0) && !has_stall("search", 0) && !has_stall("curve", 0));
    }

    #[test]
    fn a_load_without_response_times_has_no_stall() {
        assert_eq!(closed(&[]).stall(), None);
        assert_eq!(Figures { breakdown: Breakdown::default(), ..closed(&[]) }.stall(), None);
    }
}
