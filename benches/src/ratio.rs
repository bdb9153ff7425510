//! The ratio of two systems that were measured in the same rounds, and how well it is known.
//!
//! Figures and ratios are geometric means. Unlike with medians, the ratio is then also the quotient of the two figures.

/// The 97.5 % quantiles of Student's t distribution, for 1 to 20 degrees of freedom.
const STUDENT: [f64; 20] = [
    12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228, 2.201, 2.179, 2.160, 2.145, 2.131,
    2.120, 2.110, 2.101, 2.093, 2.086,
];

/// One system's figure divided by another's.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Ratio {
    /// The geometric mean of the ratios within each round.
    pub mean: f64,
    /// Its 95 % confidence interval, by Student's t over the logarithms of those ratios. A single round gives none.
    pub interval: Option<[f64; 2]>,
}

impl Ratio {
    /// The ratio over the rounds in which both systems have a figure above zero, if there are any.
    #[must_use]
    pub fn of(dividends: &[Option<f64>], divisors: &[Option<f64>]) -> Option<Self> {
        let log = |figure: &Option<f64>| figure.filter(|figure| *figure > 0.0).map(f64::ln);
        let rounds = dividends.iter().zip(divisors);
        let logs: Vec<f64> = rounds.filter_map(|(above, below)| Some(log(above)? - log(below)?)).collect();
        let freedom = logs.len().checked_sub(1)?;

        let mean = logs.iter().sum::<f64>() / logs.len() as f64;
        let interval = (freedom > 0).then(|| {
            let variance = logs.iter().map(|log| (log - mean).powi(2)).sum::<f64>() / freedom as f64;
            let margin = student(freedom) * (variance / logs.len() as f64).sqrt();
            [(mean - margin).exp(), (mean + margin).exp()]
        });
        Some(Self { mean: mean.exp(), interval })
    }

    /// Whether the interval excludes 1, so that one of the systems is ahead.
    #[must_use]
    pub fn is_decided(&self) -> bool {
        self.interval.is_some_and(|[low, high]| low > 1.0 || high < 1.0)
    }

    /// The ratio the other way round.
    #[must_use]
    pub fn inverse(self) -> Self {
        Self {
            mean: self.mean.recip(),
            interval: self.interval.map(|[low, high]| [high.recip(), low.recip()]),
        }
    }
}

/// The geometric mean, if there are any values.
#[must_use]
pub fn geometric_mean(values: &[f64]) -> Option<f64> {
    let logs: f64 = values.iter().map(|value| value.ln()).sum();
    (!values.is_empty()).then(|| (logs / values.len() as f64).exp())
}

fn student(freedom: usize) -> f64 {
    // Beyond the table, this is within 0.3 % of the quantile.
    STUDENT.get(freedom - 1).copied().unwrap_or(1.96 + 2.5 / freedom as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ratio<const N: usize>(dividends: [f64; N], divisors: [f64; N]) -> Ratio {
        Ratio::of(&dividends.map(Some), &divisors.map(Some)).expect("there are rounds")
    }

    #[test]
    fn the_ratio_is_the_quotient_of_the_two_figures() {
        // The medians are 61 and 78, but the median of the ratios is above 1.
        let ours = [86.5, 97.3, 109.9, 54.6, 52.9, 58.1, 61.2];
        let theirs = [77.9, 79.6, 81.1, 49.3, 85.1, 61.8, 61.2];

        let figure = |rounds: &[f64]| geometric_mean(rounds).expect("there are rounds");
        assert!((ratio(ours, theirs).mean - figure(&ours) / figure(&theirs)).abs() < 1e-9);
        assert!(!ratio(ours, theirs).is_decided());
    }

    #[test]
    fn the_interval_is_that_of_students_t() {
        // The logarithms have the mean 3 and the standard deviation 1, and 4.303 / √3 is 2.484.
        let ratio = ratio([2.0, 3.0, 4.0].map(f64::exp), [1.0; 3]);
        let logs = |ratio: Ratio| ratio.interval.map(|ends| ends.map(|end| (end.ln() * 1e3).round()));

        assert_eq!(logs(ratio), Some([516.0, 5484.0]));
        assert_eq!(logs(ratio.inverse()), Some([-5484.0, -516.0]));
    }

    #[test]
    fn a_drift_of_the_machine_does_not_hide_a_small_difference() {
        assert!(ratio([9.0, 91.0, 890.0], [10.0, 100.0, 1000.0]).is_decided());
    }

    #[test]
    fn a_round_needs_both_figures_and_one_round_decides_nothing() {
        let ratio = Ratio::of(&[Some(8.0), None, Some(1.0)], &[Some(1.0), Some(1.0), Some(0.0)]);

        assert!(ratio.is_some_and(|ratio| ratio.interval.is_none() && !ratio.is_decided()));
        assert_eq!(Ratio::of(&[None], &[Some(1.0)]), None);
    }
}
