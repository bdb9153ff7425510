//! Seeds as users write them.

use std::ops::Range;

/// The largest seed: a scenario file must be able to hold it, and integers of TOML are signed.
pub const SEED_MAX: u64 = i64::MAX as u64;

/// Reads a range of seeds, such as `0..1000`, which has its first seed and not its last. A single seed is a range of one.
///
/// # Errors
/// A message that shows how a range is written.
pub fn range(text: &str) -> Result<Range<u64>, String> {
    let seed = |text: &str| text.trim().parse().ok().filter(|seed: &u64| *seed <= SEED_MAX);
    let seeds = match text.split_once("..") {
        Some((first, end)) => seed(first).zip(seed(end)).map(|(first, end)| first..end),
        None => seed(text).map(|only| only..only + 1),
    };

    let wanted = || format!("write A..B, for example 0..1000, with A below B and B at most {SEED_MAX}");
    seeds.filter(|seeds| !seeds.is_empty()).ok_or_else(wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_of_seeds_has_its_first_and_not_its_last() {
        assert_eq!(range("0..1000"), Ok(0..1000));
        assert_eq!(range(" 7 .. 8"), Ok(7..8));
        assert_eq!(range("7"), Ok(7..8));
        for wrong in ["", "7..", "..7", "8..8", "9..8", "a..b", "0..=3", "0..9223372036854775809"] {
            assert!(range(wrong).is_err(), "{wrong:?}");
        }
    }
}
