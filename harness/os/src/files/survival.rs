//! Draws which of a list of unsynced changes have reached the disk when the power fails.

use regatta_types::random::Random;

/// From "a few parts arrived" to "one part of many is missing". Each finds other bugs.
const SHARES: [f64; 4] = [0.1, 0.5, 0.9, 0.99];
/// Up to so many changes have few subsets, which are then equally likely.
const FEW: usize = 4;

/// The outcome for one list of changes.
#[derive(Debug, Clone, Copy)]
pub(super) enum Survival {
    /// So many of the first changes have arrived, and no other.
    First(usize),
    /// The disk has written the parts in any order, and this share of them is up to date.
    Scattered(f64),
}

impl Survival {
    pub(super) const NOTHING: Self = Self::First(0);

    pub(super) fn draw(changes: usize, random: &mut Random) -> Self {
        match random.below(8) {
            0 => Self::NOTHING,
            1 => Self::First(changes),
            2 | 3 => Self::First(random.below(changes as u64 + 1) as usize),
            _ if changes <= FEW => Self::Scattered(0.5),
            _ => Self::Scattered(SHARES[random.below(SHARES.len() as u64) as usize]),
        }
    }

    /// How many of the first changes have reached one part of the disk, such as a sector.
    pub(super) fn arrived(self, changes: usize, random: &mut Random) -> usize {
        match self {
            Self::First(count) => count,
            Self::Scattered(share) if random.happens(share) => changes,
            Self::Scattered(_) if random.happens(0.5) => 0,
            Self::Scattered(_) => random.below(changes as u64 + 1) as usize,
        }
    }
}
