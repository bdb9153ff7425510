//! Benchmarks of Regatta. `cargo bench` runs micro-benchmarks, and reports on the processes of one runtime and on a cluster.
//!
//! `peers/` is a separate workspace that runs the same workloads on Regatta and on other systems.

pub mod local;
mod ratio;

pub use ratio::{Ratio, geometric_mean};

/// The median, for an even number of values the mean of the middle two.
#[must_use]
pub fn median(values: &[f64]) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let middle = sorted.len() / 2;
    match sorted.len() {
        0 => None,
        odd if odd % 2 == 1 => Some(sorted[middle]),
        _ => Some(f64::midpoint(sorted[middle - 1], sorted[middle])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_of_an_even_count_lies_between_the_middle_two() {
        assert_eq!(median(&[4.0, 1.0, 3.0, 2.0]), Some(2.5));
        assert_eq!(median(&[]), None);
    }
}
