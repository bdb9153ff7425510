//! Whether a condition has the same result for every rate in the intervals that searches have found.
//!
//! The condition is evaluated again with other rates: at the ends of the intervals in every combination, which decides
//! bounds and comparisons between searches, and at points along each interval, which finds a band inside of it.

use thiserror::Error;

use super::{Condition, Observation, Value};
use crate::document::{MARGINS, interval_ends};

/// The steps along one interval.
const STEPS: u32 = 32;
/// The most intervals whose ends are combined freely, in 1,024 evaluations. Further ones move with the first ones.
const COMBINED_MAX: usize = 10;

/// A condition holds for some rates in the interval of a search, and not for others.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error(
    "inconclusive, because {intervals}; use a longer `timeout`, a quieter machine, or a bound outside of the interval"
)]
pub struct Undecided {
    intervals: String,
}

/// An estimated figure of one load.
struct Estimated<'a> {
    load: &'a str,
    figure: &'static str,
    ends: [f64; 2],
}

impl Condition {
    /// Says so if the result for `observation` depends on where in its interval the rate of a search lies.
    #[must_use]
    pub fn undecided(&self, observation: &Observation) -> Option<Undecided> {
        let estimated = self.estimated(observation);
        if estimated.is_empty() {
            return None;
        }

        let corners = (0..1_usize << estimated.len().min(COMBINED_MAX)).map(|corner| {
            estimated.iter().enumerate().fold(observation.clone(), |moved, (index, it)| {
                moved.with_figure(it.load, it.figure, it.ends[(corner >> (index % COMBINED_MAX)) & 1])
            })
        });
        let along = estimated.iter().flat_map(|&Estimated { load, figure, ends: [low, high] }| {
            let values = (0..=STEPS).map(move |step| low + (high - low) * f64::from(step) / f64::from(STEPS));
            values.map(move |value| observation.with_figure(load, figure, value))
        });
        let result = self.evaluate(observation).ok();
        if corners.chain(along).all(|moved| self.evaluate(&moved).ok() == result) {
            return None;
        }

        let intervals = estimated.iter().map(|Estimated { load, figure, ends: [low, high] }| {
            // At least three significant digits: a normalized rate is far below 1.
            let decimals = (2.0 - low.log10().floor()).clamp(0.0, 9.0) as usize;
            format!("the `{figure}` of `{load}` is between {low:.decimals$} and {high:.decimals$}")
        });
        Some(Undecided { intervals: intervals.collect::<Vec<_>>().join(", and ") })
    }

    /// The estimated figures that the condition may read.
    fn estimated<'a>(&self, observation: &'a Observation) -> Vec<Estimated<'a>> {
        let Some(Value::Map(loads)) = observation.variable("loads") else { return Vec::new() };
        let is_read = |figure| self.words().any(|word| word == figure);

        let mut estimated = Vec::new();
        for (load, figures) in loads.iter() {
            let Value::Map(figures) = figures else { continue };
            let number = |name: &str| figures.iter().find(|(key, _)| key == name)?.1.as_f64();
            for (figure, margin) in MARGINS {
                if let Some((value, margin)) = number(figure).zip(number(margin))
                    && is_read(figure)
                {
                    estimated.push(Estimated { load, figure, ends: interval_ends(value, margin) });
                }
            }
        }
        estimated
    }
}
