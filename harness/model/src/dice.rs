//! Draws from a seed.

use std::ops::RangeInclusive;

use regatta_scenario::random::Random;

pub(crate) struct Dice(Random);

impl Dice {
    pub(crate) fn new(seed: u64) -> Self {
        Self::apart(seed, "swarm")
    }

    /// Dice whose draws change nothing that is drawn for another purpose.
    pub(crate) fn apart(seed: u64, purpose: &str) -> Self {
        Self(Random::apart(seed, purpose))
    }

    pub(crate) fn happens(&mut self, chance: f64) -> bool {
        self.0.happens(chance)
    }

    pub(crate) fn below(&mut self, count: usize) -> usize {
        self.0.below(count as u64) as usize
    }

    pub(crate) fn within(&mut self, range: RangeInclusive<u64>) -> u64 {
        range.start() + self.0.below(range.end() - range.start() + 1)
    }

    /// Like [`within`](Self::within), with each order of magnitude as likely as the others.
    pub(crate) fn spread(&mut self, range: RangeInclusive<u64>) -> u64 {
        let low = *range.start() as f64;
        (low * (*range.end() as f64 / low).powf(self.0.share())) as u64
    }

    pub(crate) fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())].clone()
    }

    /// Each with a chance, and at least one. Some are listed several times, so that they are picked more often.
    pub(crate) fn some<T: Clone>(&mut self, all: &[T], chance: f64) -> Vec<T> {
        let mut chosen = Vec::new();
        for one in all {
            if self.happens(chance) {
                let weight = self.pick(&[1, 1, 2, 4]);
                chosen.extend(std::iter::repeat_n(one.clone(), weight));
            }
        }
        if chosen.is_empty() {
            chosen.push(self.pick(all));
        }
        chosen
    }

    pub(crate) fn shuffle<T>(&mut self, all: &mut [T]) {
        self.0.shuffle(all);
    }
}
