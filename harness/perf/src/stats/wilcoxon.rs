//! The exact signed-rank test (Wilcoxon 1945) over paired differences.
//!
//! Ranks are kept doubled: the mean ranks of ties are then whole numbers, and the distribution of the rank sum can be
//! counted instead of approximated. Differences of exactly zero are left out, as Wilcoxon did.

/// The signed ranks of paired differences.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SignedRanks {
    /// Doubled ranks of all differences that are not zero.
    doubled: Vec<u64>,
    /// Doubled rank sum of the positive differences.
    positive: u64,
}

impl SignedRanks {
    /// Ranks `differences` by their size. Zeros and NaN are left out.
    pub(crate) fn of(differences: &[f64]) -> Self {
        let mut kept: Vec<f64> = differences.iter().copied().filter(|d| !d.is_nan() && *d != 0.0).collect();
        kept.sort_by(|a, b| a.abs().total_cmp(&b.abs()));
        let (mut doubled, mut positive) = (Vec::with_capacity(kept.len()), 0);
        for ties in kept.chunk_by(|a, b| a.abs() == b.abs()) {
            // Ranks n + 1 to n + ties share their mean.
            let rank = (2 * doubled.len() + ties.len() + 1) as u64;
            doubled.extend(ties.iter().map(|_| rank));
            positive += rank * ties.iter().filter(|difference| **difference > 0.0).count() as u64;
        }
        Self { doubled, positive }
    }

    /// Wilcoxon's W: the rank sum of the positive differences.
    pub(crate) fn w(&self) -> f64 {
        self.positive as f64 / 2.0
    }

    /// The greatest W that this number of differences can have.
    pub(crate) fn w_max(&self) -> f64 {
        self.doubled.iter().sum::<u64>() as f64 / 2.0
    }

    /// The probability of a W at least this great if the differences are symmetric about zero. 1 without differences.
    pub(crate) fn p_greater(&self) -> f64 {
        let distribution = distribution(&self.doubled);
        distribution[usize::try_from(self.positive).unwrap_or(usize::MAX)..].iter().sum::<f64>().min(1.0)
    }

    /// The probability of a W at most this great.
    pub(crate) fn p_less(&self) -> f64 {
        let distribution = distribution(&self.doubled);
        distribution[..=usize::try_from(self.positive).unwrap_or(0)].iter().sum::<f64>().min(1.0)
    }
}

/// The exact distribution of W if the differences are symmetric about zero: entry `i` is the probability that the
/// doubled W is `i`.
pub(super) fn distribution(doubled: &[u64]) -> Vec<f64> {
    let sum = usize::try_from(doubled.iter().sum::<u64>()).expect("the ranks of a few blocks");
    let mut probability = vec![0.0; sum + 1];
    probability[0] = 1.0;
    let mut reach = 0;
    for &rank in doubled {
        let rank = usize::try_from(rank).expect("the rank of a block");
        reach += rank;
        for at in (0..=reach).rev() {
            let with = if at >= rank { probability[at - rank] } else { 0.0 };
            probability[at] = (probability[at] + with) / 2.0;
        }
    }
    probability
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// The definition, by trying all signs.
    fn by_enumeration(ranks: &SignedRanks) -> f64 {
        let n = ranks.doubled.len();
        let at_least = (0..1u32 << n).filter(|signs| {
            let sum: u64 = (0..n).filter(|i| signs >> i & 1 == 1).map(|i| ranks.doubled[i]).sum();
            sum >= ranks.positive
        });
        at_least.count() as f64 / f64::from(1u32 << n)
    }

    #[test]
    fn the_tables_of_the_test_are_met() {
        // One-sided 0.00025: 12 blocks need all of 78, and 20 blocks 192 of 210.
        let all: Vec<f64> = (1..=12).map(f64::from).collect();
        let ranks = SignedRanks::of(&all);
        assert_eq!((ranks.w(), ranks.w_max()), (78.0, 78.0));
        assert!((ranks.p_greater() - 1.0 / 4096.0).abs() < 1e-12);
        let twenty = |w: u64| {
            let doubled: Vec<u64> = (1..=20).map(|rank| 2 * rank).collect();
            SignedRanks { doubled, positive: 2 * w }.p_greater()
        };
        assert!(twenty(192) <= 2.5e-4 && twenty(191) > 2.5e-4, "{} {}", twenty(192), twenty(191));
    }

    #[test]
    fn ties_share_their_mean_rank_and_zeros_say_nothing() {
        let ranks = SignedRanks::of(&[0.0, 1.0, -1.0, 2.0, f64::NAN]);
        assert_eq!((ranks.doubled.len(), ranks.w(), ranks.w_max()), (3, 1.5 + 3.0, 6.0));
        assert!((SignedRanks::of(&[]).p_greater() - 1.0).abs() < 1e-12);
    }

    proptest! {
        #[test]
        fn the_chance_is_that_of_counting_all_signs(values in prop::collection::vec(-4i32..5, 0..11)) {
            let values: Vec<f64> = values.into_iter().map(f64::from).collect();
            let ranks = SignedRanks::of(&values);
            prop_assert!((ranks.p_greater() - by_enumeration(&ranks)).abs() < 1e-9);
        }

        #[test]
        fn turning_all_signs_swaps_the_two_sides(values in prop::collection::vec(-1e3f64..1e3, 1..24)) {
            let turned: Vec<f64> = values.iter().map(|value| -value).collect();
            let (one, other) = (SignedRanks::of(&values), SignedRanks::of(&turned));
            prop_assert!((one.p_greater() - other.p_less()).abs() < 1e-9);
            prop_assert!((one.w() + other.w() - one.w_max()).abs() < 1e-9);
        }

        #[test]
        fn greater_differences_are_never_less_significant(values in prop::collection::vec(-1e3f64..1e3, 1..24), by in 0f64..1e3) {
            let more: Vec<f64> = values.iter().map(|value| value + by).collect();
            prop_assert!(SignedRanks::of(&more).p_greater() <= SignedRanks::of(&values).p_greater() + 1e-9);
        }
    }
}
