//! How large each request is.

use regatta_scenario::model::Load;
use regatta_scenario::random::Random;

use crate::behaviour::message::HEADER_BYTES;

/// The seed of a mix in loads that have no other random choice.
pub(super) const SIZES_SEED: u64 = 1;
/// The number of sizes that are drawn from a mix.
const SIZES: usize = 4_096;

/// The sizes of requests, by their numbers: a table that repeats.
#[derive(Debug, Clone)]
pub(super) struct Sizes(Vec<usize>);

impl Sizes {
    /// The sizes of a load; a mix is drawn by its weights from the seed.
    pub(super) fn of(load: &Load, seed: u64) -> Self {
        let weights: u64 = load.mix.iter().map(|(_, weight)| *weight).sum();
        if weights == 0 {
            return Self(vec![size(load.payload)]);
        }
        let mut random = Random::apart(seed, "sizes");
        let draw = |_| {
            let mut at = random.below(weights);
            for (bytes, weight) in &load.mix {
                if at < *weight {
                    return size(*bytes);
                }
                at -= weight;
            }
            unreachable!("the number is below the sum of the weights")
        };
        Self((0..SIZES).map(draw).collect())
    }

    /// The size of the request with this number.
    pub(super) fn of_number(&self, number: u64) -> usize {
        self.0[number as usize % self.0.len()]
    }
}

/// The size of a message for a payload of this size, which may be less than the header needs.
fn size(payload: u64) -> usize {
    HEADER_BYTES.max(payload as usize)
}
