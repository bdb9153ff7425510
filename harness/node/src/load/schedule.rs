//! When the requests of an open load are due.

use std::time::Duration;

use regatta_scenario::model::{Arrivals, SCHEDULED_REQUESTS_MAX};
use regatta_scenario::random::Random;

/// Requests a second, which change evenly from `first` to `last`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rates {
    pub(super) first: f64,
    pub(super) last: f64,
}

impl Rates {
    pub(super) const fn steady(rate: f64) -> Self {
        Self { first: rate, last: rate }
    }

    pub(super) const fn mean(self) -> f64 {
        self.first.midpoint(self.last)
    }
}

/// When requests are due, in nanoseconds from the start and in order. `None` if they would be more than
/// [`SCHEDULED_REQUESTS_MAX`].
///
/// A request is due when the integral of the rate has reached its number. For Poisson arrivals, the numbers are sums of
/// exponential gaps.
pub(super) fn times(
    rates: Rates,
    arrivals: Arrivals,
    length: Duration,
    random: &mut Random,
) -> Option<Vec<u64>> {
    let seconds = length.as_secs_f64();
    let total = rates.mean() * seconds;
    // A total at the limit may have been rounded up.
    if total > (SCHEDULED_REQUESTS_MAX + 1) as f64 {
        return None;
    }

    let slope = (rates.last - rates.first) / seconds;
    let mut times = Vec::new();
    let mut count = 0.0;
    while count < total {
        // The root of `first × t + slope × t² / 2 = count`, in the form that also holds without a slope.
        let rate_then = (rates.first.powi(2) + 2.0 * slope * count).max(0.0).sqrt();
        let at = count / rates.first.midpoint(rate_then);
        times.push((at * 1e9) as u64);
        count += match arrivals {
            Arrivals::Constant => 1.0,
            Arrivals::Poisson => -(1.0 - random.share()).ln(),
        };
    }
    Some(times)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn of(rate: f64, arrivals: Arrivals, seconds: f64) -> Vec<u64> {
        ramp(rate, rate, arrivals, seconds)
    }

    fn ramp(first: f64, last: f64, arrivals: Arrivals, seconds: f64) -> Vec<u64> {
        let length = Duration::from_secs_f64(seconds);
        times(Rates { first, last }, arrivals, length, &mut Random::new(7)).expect("they are few")
    }

    #[test]
    fn each_second_of_a_ramp_has_its_mean_rate_upwards_and_downwards() {
        let each_second = |times: Vec<u64>| {
            [0, 1, 2, 3].map(|second| times.iter().filter(|time| **time / 1_000_000_000 == second).count())
        };
        assert_eq!(each_second(ramp(100.0, 900.0, Arrivals::Constant, 4.0)), [200, 400, 600, 800]);
        assert_eq!(each_second(ramp(900.0, 100.0, Arrivals::Constant, 4.0)), [800, 600, 400, 200]);

        let random = each_second(ramp(10_000.0, 90_000.0, Arrivals::Poisson, 4.0));
        for (count, mean) in random.into_iter().zip([20_000, 40_000, 60_000, 80_000]) {
            // Four standard deviations.
            assert!(count.abs_diff(mean) < 4 * mean.isqrt(), "{random:?}");
        }
    }

    #[test]
    fn a_schedule_above_the_limit_is_refused_and_not_cut_short() {
        let hour = Duration::from_secs(3_600);
        assert_eq!(times(Rates::steady(1e6), Arrivals::Constant, hour, &mut Random::new(7)), None);
    }

    #[test]
    fn constant_arrivals_are_evenly_apart() {
        assert_eq!(of(1_000.0, Arrivals::Constant, 0.004), [0, 1_000_000, 2_000_000, 3_000_000]);
    }

    #[test]
    fn poisson_gaps_have_the_spread_of_an_exponential() {
        let times = of(10_000.0, Arrivals::Poisson, 10.0);
        let gaps: Vec<f64> = times.windows(2).map(|pair| (pair[1] - pair[0]) as f64 / 1e9).collect();
        let mean = gaps.iter().sum::<f64>() / gaps.len() as f64;
        let variance = gaps.iter().map(|gap| (gap - mean).powi(2)).sum::<f64>() / gaps.len() as f64;
        // Of an exponential the standard deviation is the mean.
        assert!((mean * 1e4 - 1.0).abs() < 0.02, "{mean}");
        assert!((variance.sqrt() / mean - 1.0).abs() < 0.03, "{}", variance.sqrt() / mean);
    }

    proptest! {
        #[test]
        fn times_are_in_order_and_within_the_length(
            first in 0f64..50_000.0, last in 0f64..50_000.0, seconds in 0f64..0.5, poisson: bool, seed: u64
        ) {
            let arrivals = if poisson { Arrivals::Poisson } else { Arrivals::Constant };
            let times = times(Rates { first, last }, arrivals, Duration::from_secs_f64(seconds), &mut Random::new(seed));
            let times = times.expect("they are few");
            prop_assert!(times.windows(2).all(|pair| pair[0] <= pair[1]));
            prop_assert!(times.last().is_none_or(|last| (*last as f64) < seconds * 1e9));
        }
    }
}
