//! Location and spread: medians, and the Hodges-Lehmann estimate (1963) of a shift with its distribution-free interval.

use super::wilcoxon::distribution;

/// By how much paired values are shifted.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Shift {
    /// The median of the means of all pairs of differences.
    pub(crate) estimate: f64,
    /// Lower bound; infinite if there are too few differences for the requested confidence.
    pub(crate) lower: f64,
    /// Upper bound; infinite in the same case.
    pub(crate) upper: f64,
}

/// Estimates the shift of `differences`. `alphas` are the highest probabilities that the lower and the upper bound are
/// wrong. `None` without differences.
pub(crate) fn hodges_lehmann(differences: &[f64], alphas: [f64; 2]) -> Option<Shift> {
    let n = differences.len();
    if n == 0 || differences.iter().any(|difference| difference.is_nan()) {
        return None;
    }
    let mut walsh = Vec::with_capacity(n * (n + 1) / 2);
    for (index, one) in differences.iter().enumerate() {
        walsh.extend(differences[index..].iter().map(|other| f64::midpoint(*one, *other)));
    }
    walsh.sort_unstable_by(f64::total_cmp);

    // The smallest values of W whose probabilities add up to at most alpha: their number is the place of a bound, counted
    // from its end of the sorted averages.
    let ranks: Vec<u64> = (1..=n as u64).collect();
    let probabilities = distribution(&ranks);
    let [low, high] = alphas.map(|alpha| {
        let mut below = 0.0;
        let is_outside = |probability: &&f64| {
            below += *probability;
            below <= alpha
        };
        probabilities.iter().take_while(is_outside).count()
    });
    Some(Shift {
        estimate: median_of_sorted(&walsh),
        lower: if low == 0 { f64::NEG_INFINITY } else { walsh[low - 1] },
        upper: if high == 0 { f64::INFINITY } else { walsh[walsh.len() - high] },
    })
}

/// The median; the mean of the middle two of an even number of values. `None` without values.
pub(crate) fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    (!sorted.is_empty()).then(|| median_of_sorted(&sorted))
}

fn median_of_sorted(sorted: &[f64]) -> f64 {
    let middle = sorted.len() / 2;
    if sorted.len() % 2 == 1 { sorted[middle] } else { f64::midpoint(sorted[middle - 1], sorted[middle]) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_known_example_comes_out() {
        // Hollander and Wolfe, Nonparametric Statistical Methods, example 3.1: depression scale factors; estimate -0.46.
        let differences = [0.952, -0.147, 1.022, 0.430, 0.620, 0.590, 0.490, -0.080, 0.010];
        let shift = hodges_lehmann(&differences, [0.04; 2]).expect("differences");
        assert!((shift.estimate - 0.46).abs() < 1e-9, "{shift:?}");
        // Their interval of 96 % is (-0.786, -0.010), with the signs turned.
        let shift = hodges_lehmann(&differences, [0.02; 2]).expect("differences");
        assert!((shift.lower - 0.010).abs() < 1e-9 && (shift.upper - 0.786).abs() < 1e-9, "{shift:?}");
    }

    #[test]
    fn too_few_differences_have_no_bound() {
        let shift = hodges_lehmann(&[1.0, 2.0, 3.0], [2.5e-4; 2]).expect("differences");
        assert_eq!((shift.lower, shift.upper), (f64::NEG_INFINITY, f64::INFINITY));
        assert!(hodges_lehmann(&[], [0.05; 2]).is_none());
    }

    proptest! {
        #[test]
        fn the_estimate_moves_with_the_data_and_lies_within_its_bounds(
            values in prop::collection::vec(-1e3f64..1e3, 1..24), by in -1e3f64..1e3
        ) {
            let shift = hodges_lehmann(&values, [0.01; 2]).expect("values");
            prop_assert!(shift.lower <= shift.estimate && shift.estimate <= shift.upper);
            let moved: Vec<f64> = values.iter().map(|value| value + by).collect();
            let moved = hodges_lehmann(&moved, [0.01; 2]).expect("values");
            prop_assert!((moved.estimate - shift.estimate - by).abs() < 1e-6);
        }

        #[test]
        fn the_lower_bound_is_above_zero_just_when_the_test_rejects(
            values in prop::collection::vec(-1e3f64..1e3, 8..20), alpha in 0.001f64..0.2
        ) {
            // Without ties and zeros, the bound and the test are two ways to say the same.
            let mut sizes: Vec<f64> = values.iter().map(|value| value.abs()).collect();
            sizes.sort_by(f64::total_cmp);
            prop_assume!(sizes[0] > 0.0 && sizes.windows(2).all(|pair| pair[0] < pair[1]));
            let shift = hodges_lehmann(&values, [alpha; 2]).expect("values");
            let p = super::super::wilcoxon::SignedRanks::of(&values).p_greater();
            prop_assert_eq!(shift.lower > 0.0, p <= alpha, "p {} alpha {} {:?}", p, alpha, shift);
        }
    }
}
