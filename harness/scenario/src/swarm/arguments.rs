//! Draws the arguments of behaviours from the ranges in `vary`.
//!
//! Many bugs need a setting that no one would choose, such as a snapshot after every entry. So each order of magnitude is equally
//! likely, and the ends of a range are likelier still.

use crate::random::Random;
use crate::tree::{Node, Table, Value};

/// The chance of each end of a range.
const AT_END: f64 = 0.25;

/// Replaces each `vary` of a file with drawn `args`. All processes of one table get the same ones.
pub(super) fn draw(tree: &mut Table, random: &mut Random) {
    for process in tree.tables_mut("process") {
        let Some(ranges) = process.table("vary").cloned() else { continue };
        let mut args = process.table("args").cloned().unwrap_or_default();
        for entry in &ranges.entries {
            if let [Node { value: Value::Integer(low), .. }, Node { value: Value::Integer(high), .. }] =
                ranges.list(&entry.key)
            {
                args.set(&entry.key, between(*low as u64, *high as u64, random));
            }
        }
        process.remove(&["vary"]);
        process.set("args", args);
    }
}

fn between(low: u64, high: u64, random: &mut Random) -> u64 {
    match random.share() {
        share if share < AT_END => low,
        share if share < 2.0 * AT_END => high,
        _ => {
            // Shifted by one, so that a range can begin at zero.
            let from = low as f64 + 1.0;
            let factor = (high as f64 + 2.0) / from;
            ((from * factor.powf(random.share())) as u64).saturating_sub(1).clamp(low, high)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_end_gets_a_quarter_and_each_order_of_magnitude_its_share_of_the_rest() {
        let mut random = Random::new(1);
        let drawn: Vec<u64> = (0..6_000).map(|_| between(100, 100_000, &mut random)).collect();
        let count =
            |range: std::ops::RangeInclusive<u64>| drawn.iter().filter(|it| range.contains(it)).count();

        for (range, expected) in [
            (100..=100, 1_500),
            (101..=999, 1_000),
            (1_000..=9_999, 1_000),
            (10_000..=99_999, 1_000),
            (100_000..=100_000, 1_500),
        ] {
            assert!(count(range.clone()).abs_diff(expected) < 120, "{range:?}");
        }
        assert_eq!(count(100..=100_000), drawn.len());
    }
}
