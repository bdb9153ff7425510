//! Decisions of the gate, counted: how often it reports a regression, and what follows for its true rates.

use serde::{Deserialize, Serialize};

use crate::tiers::Verdict;

/// Decisions of one kind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Decisions {
    /// Their number.
    pub count: u64,
    /// Those that reported a regression.
    pub regressions: u64,
    /// Those that were inconclusive.
    pub inconclusive: u64,
}

impl Decisions {
    /// Adds a decision.
    pub fn add(&mut self, verdict: Verdict) {
        self.count += 1;
        self.regressions += u64::from(verdict == Verdict::Regression);
        self.inconclusive += u64::from(verdict == Verdict::Inconclusive);
    }

    /// Both together.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self {
            count: self.count + other.count,
            regressions: self.regressions + other.regressions,
            inconclusive: self.inconclusive + other.inconclusive,
        }
    }

    /// Those that let the build pass.
    #[must_use]
    pub const fn passes(&self) -> u64 {
        self.count.saturating_sub(self.regressions + self.inconclusive)
    }

    /// The upper bound of the true rate of passes, as [`rate_max`](Self::rate_max) is that of regressions.
    #[must_use]
    pub fn pass_rate_max(&self) -> f64 {
        Self { regressions: self.passes(), ..*self }.rate_max()
    }

    /// The share of regressions; 0 without decisions.
    #[must_use]
    pub fn rate(&self) -> f64 {
        if self.count == 0 { 0.0 } else { self.regressions as f64 / self.count as f64 }
    }

    /// The upper bound of the true rate of regressions at 95 % confidence (Clopper and Pearson 1934, one-sided): 1 % for 0
    /// of 300, and 1 without decisions.
    #[must_use]
    pub fn rate_max(&self) -> f64 {
        if self.regressions >= self.count {
            return 1.0;
        }
        // The rate at which at most this many regressions have a probability of 5 %, by bisection.
        let (mut low, mut high) = (0.0, 1.0);
        for _ in 0..60 {
            let rate = f64::midpoint(low, high);
            if at_most(self.regressions, self.count, rate) > 0.05 { low = rate } else { high = rate }
        }
        high
    }
}

impl FromIterator<Verdict> for Decisions {
    fn from_iter<I: IntoIterator<Item = Verdict>>(verdicts: I) -> Self {
        let mut decisions = Self::default();
        verdicts.into_iter().for_each(|verdict| decisions.add(verdict));
        decisions
    }
}

/// The probability of at most `k` events in `n` trials at this rate.
fn at_most(k: u64, n: u64, rate: f64) -> f64 {
    let mut term = (1.0 - rate).powf(n as f64);
    let mut sum = term;
    for i in 1..=k {
        term *= (n - i + 1) as f64 / i as f64 * rate / (1.0 - rate);
        sum += term;
    }
    sum
}

/// The gate's resolution: the smallest slowdown that is caught at least 9 times in 10, as all greater ones are. A slowdown
/// with fewer than 10 decisions cannot be the resolution, but can rule out smaller ones.
pub(super) fn resolution(slowdowns: impl IntoIterator<Item = (f64, Decisions)>) -> Option<f64> {
    let mut slowdowns: Vec<_> = slowdowns.into_iter().collect();
    slowdowns.sort_by(|a, b| b.0.total_cmp(&a.0));
    let caught = slowdowns.iter().take_while(|(_, of)| of.regressions * 10 >= of.count * 9);
    caught.filter(|(_, of)| of.count >= 10).last().map(|(slowdown, _)| *slowdown)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn decisions(count: u64, regressions: u64) -> Decisions {
        Decisions { count, regressions, inconclusive: 0 }
    }

    #[test]
    fn no_regression_in_three_hundred_bounds_the_rate_below_one_per_cent() {
        assert!(decisions(300, 0).rate_max() < 0.01);
        assert!(decisions(100, 0).rate_max() < 0.03);
        assert!((decisions(0, 0).rate_max() - 1.0).abs() < 1e-9);
        assert!((decisions(5, 5).rate_max() - 1.0).abs() < 1e-9);
    }

    #[test]
    fn the_resolution_is_the_smallest_slowdown_from_which_on_all_are_caught() {
        let tried = [
            (0.05, decisions(10, 9)),
            (0.10, decisions(10, 8)),
            (0.20, decisions(10, 9)),
            (0.30, decisions(10, 10)),
        ];
        assert_eq!(resolution(tried), Some(0.20));
        assert_eq!(resolution([(0.30, decisions(10, 8))]), None);
        assert_eq!(resolution([(0.30, decisions(0, 0))]), None);
        assert_eq!(resolution([(0.30, decisions(9, 9))]), None, "too few to say 9 in 10");
        let with = |greatest| [(0.10, decisions(10, 8)), (0.20, decisions(10, 10)), (0.30, greatest)];
        assert_eq!(resolution(with(decisions(8, 8))), Some(0.20), "the greatest was cut short");
        assert_eq!(resolution(with(decisions(8, 7))), None, "a missed greater one rules out smaller ones");
    }

    proptest! {
        #[test]
        fn the_bound_lies_above_the_rate_and_falls_with_more_decisions(n in 1u64..400, k in 0u64..20) {
            prop_assume!(k < n);
            prop_assert!(decisions(n, k).rate_max() > decisions(n, k).rate());
            prop_assert!(decisions(2 * n, 2 * k).rate_max() <= decisions(n, k).rate_max() + 1e-9);
        }
    }
}
