//! The key of each request.

use regatta_scenario::model::Keys;
use regatta_scenario::random::Random;

/// Gives each number of a request its key, the same in every run.
pub(super) struct KeyDraw {
    seed: u64,
    count: u64,
    /// For each key, the sum of the weights up to and including its own. Empty if all keys are equally likely.
    weights_up_to: Vec<f64>,
}

impl KeyDraw {
    pub(super) fn new(keys: Keys, load: &str) -> Self {
        let ranks = if keys.skew > 0.0 { keys.count } else { 0 };
        let add_weight = |sum: &mut f64, rank: u64| {
            *sum += (rank as f64).powf(-keys.skew);
            Some(*sum)
        };
        Self {
            seed: Random::apart(1, load).next_u64(),
            count: keys.count,
            weights_up_to: (1..=ranks).scan(0.0, add_weight).collect(),
        }
    }

    pub(super) fn of(&self, number: u64) -> u64 {
        let mut random = Random::new(self.seed ^ number);
        let Some(total) = self.weights_up_to.last() else { return random.below(self.count) };

        let drawn = random.share() * total;
        self.weights_up_to.partition_point(|up_to| *up_to < drawn) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The share of 100,000 requests that each of four keys gets.
    fn shares(skew: f64) -> [f64; 4] {
        let mut keys = Keys::default();
        (keys.count, keys.skew) = (4, skew);
        let draw = KeyDraw::new(keys, "load");

        let mut shares = [0.0; 4];
        (0..100_000).for_each(|number| shares[draw.of(number) as usize] += 1e-5);
        shares
    }

    #[test]
    fn keys_are_uniform_or_follow_zipfs_law() {
        for (skew, expected) in [(0.0, [0.25; 4]), (1.0, [0.48, 0.24, 0.16, 0.12])] {
            let shares = shares(skew);
            assert!(shares.iter().zip(expected).all(|(share, it)| (share - it).abs() < 0.01), "{shares:?}");
        }
    }
}
