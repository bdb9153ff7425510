//! Sizes of logs, pages and batches that a simulation may make tiny, so that the code for a full one runs in a small test.
//!
//! Only a constant on which no promise depends is drawn. Without the feature `seeded`, each is its usual value.

#[cfg(feature = "seeded")]
pub use seeded::{drawn, seed_thread};

/// The usual value.
#[cfg(not(feature = "seeded"))]
#[inline]
#[must_use]
pub const fn drawn(_name: &str, usual: usize) -> usize {
    usual
}

#[cfg(feature = "seeded")]
mod seeded {
    use std::cell::Cell;

    thread_local! {
        static SEED: Cell<Option<u64>> = const { Cell::new(None) };
    }

    /// Lets a seed decide the constants on this thread. A simulation runs all its nodes on one.
    pub fn seed_thread(seed: u64) {
        SEED.set(Some(seed));
    }

    /// The usual value; on a seeded thread, 1 to 3 for about two names in three.
    #[inline]
    #[must_use]
    pub fn drawn(name: &str, usual: usize) -> usize {
        SEED.get().map_or(usual, |seed| draw(seed, name, usual))
    }

    #[cold]
    fn draw(seed: u64, name: &str, usual: usize) -> usize {
        let seed = name.bytes().fold(seed, |seed, byte| seed.wrapping_mul(31).wrapping_add(byte.into()));
        let values = [1, 1, 2, 3, usual, usual];
        values[fastrand::Rng::with_seed(seed).usize(..values.len())]
    }

    #[cfg(test)]
    mod tests {
        use std::collections::BTreeSet;

        use super::*;

        #[test]
        fn constants_are_usual_until_seeds_draw_each_pair_of_values() {
            assert_eq!(drawn("log", 100), 100);

            let pairs = (0..500).map(|seed| {
                seed_thread(seed);
                (drawn("log", 100), drawn("page", 100))
            });
            assert_eq!(pairs.collect::<BTreeSet<_>>().len(), 16);
        }
    }
}
