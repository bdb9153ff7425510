//! Which rate a search tries next, when the search ends, and its result.
//!
//! The up-and-down method of Dixon and Mood (Journal of the American Statistical Association 43, 1948): a step up after a
//! trial that held, a step down after one that did not. So the rates stay near the rate at which half of the trials hold,
//! and their mean is that rate. Every trial counts, so a few bad ones change it little.
//!
//! Noise widens the [interval](super::estimate) of the result, and never takes the result away. A search has no result
//! only if its trials have not settled between rates that hold and rates that do not.

use std::time::Duration;

use thiserror::Error;

use super::estimate::{Estimate, PARTS, Speed};

/// The first rate, in requests a second. Most systems hold it, and a lower one is found quickly from there.
const BEGIN: f64 = 1_000.0;
/// The lowest that is tried.
const RATE_MIN: f64 = 1.0;
/// A search gives up when the lowest rate has failed so often. A stall at the start can take it there.
const FAILED_AT_MIN_MAX: usize = 5;
/// The first step, in logarithms, is fourfold; it halves each time the direction changes.
const STEP_FIRST: f64 = 2.0 * std::f64::consts::LN_2;
/// The smallest step. Trials count once the search has reached it.
const STEP_LAST: f64 = 0.04;
/// The step doubles after so many trials in a row have held. A stall fails a trial at any rate, so a few stalls can make
/// the step small far below the limit. Without noise, at most two trials in a row hold once a trial has failed.
const HELD_TO_HURRY: usize = 3;
/// The same once trials count. Near the limit, shorter runs are common.
const HELD_TO_HURRY_AGAIN: usize = 6;
/// Until the rate first comes within this factor of the median, the search is still climbing, and no trial counts.
const NEAR: f64 = 1.5;
/// The fewest trials that give a result. The search has settled if its last so many trials have both outcomes.
const COUNTED_MIN: usize = 2 * PARTS;

/// When a search ends.
#[derive(Debug, Clone, Copy)]
pub(super) struct Enough {
    /// The search can end after each such number of trials, from the second time on. Ending at any trial would favour
    /// lucky moments.
    look: usize,
    /// It ends there if the margin of the rate is at most this.
    margin: f64,
    /// It ends after this time, whatever the margin.
    within: Duration,
}

impl Enough {
    /// For a search. With a last trial that waits for lost replies, it still takes less than a minute.
    pub(super) const ANSWER: Self = Self { look: 32, margin: 0.025, within: Duration::from_secs(46) };
    /// For the end of a curve, whose points are a tenth of the rate apart.
    pub(super) const CURVE: Self = Self { margin: 0.1, ..Self::ANSWER };
    /// For a test: ends with the first result, however long a busy machine needs for it.
    #[cfg(test)]
    pub(super) const ANY: Self = Self { look: PARTS, margin: f64::INFINITY, within: Duration::MAX };
}

/// One search.
#[derive(Debug)]
pub(super) struct Staircase {
    enough: Enough,
    speed: Speed,
    rate: f64,
    step: f64,
    /// The outcome of the last trial.
    held: Option<bool>,
    /// How many trials in a row have had that outcome.
    in_a_row: usize,
    /// How many trials at [`RATE_MIN`] have failed.
    failed_at_min: usize,
    /// The trials since the step first was the smallest.
    levels: Vec<Level>,
}

/// The rate of a trial.
#[derive(Debug, Clone, Copy)]
struct Level {
    /// The logarithm of its rate.
    rate: f64,
    /// The logarithm of its rate as a multiple of the reference.
    multiple: f64,
}

/// What comes next.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Next {
    /// A trial at this rate.
    Try(f64),
    /// The search has found this.
    Found {
        /// The rate, in requests a second.
        rate: Estimate,
        /// The rate as a multiple of the reference.
        multiple: Estimate,
    },
    /// There is no result.
    GiveUp(NoRate),
}

/// Why a search has found no rate.
#[derive(Debug, Clone, Copy, PartialEq, Error)]
pub(super) enum NoRate {
    /// Even the lowest rate has failed.
    #[error("no rate at all held the goal")]
    NoneHeld,
    /// The time ran out on the way to the limit.
    #[error(
        "the search had not settled when its time ran out, at {rate:.0} requests a second; look for a service that \
         gets slower, or for requests that wait until they time out"
    )]
    Unsettled { rate: f64 },
}

impl Staircase {
    pub(super) fn new(enough: Enough, speed: Speed) -> Self {
        Self {
            enough,
            speed,
            rate: BEGIN,
            step: STEP_FIRST,
            held: None,
            in_a_row: 0,
            failed_at_min: 0,
            levels: Vec::new(),
        }
    }

    /// What comes next, at this time since the start.
    pub(super) fn next(&self, elapsed: Duration) -> Next {
        if self.failed_at_min >= FAILED_AT_MIN_MAX {
            return Next::GiveUp(NoRate::NoneHeld);
        }
        let Enough { look, margin, within } = self.enough;
        let out_of_time = elapsed >= within;
        let may_end = self.levels.len() >= 2 * look && self.levels.len().is_multiple_of(look);
        if !out_of_time && !may_end {
            return Next::Try(self.rate);
        }

        match self.estimate(|level| level.rate).zip(self.estimate(|level| level.multiple)) {
            Some((rate, multiple)) if out_of_time || rate.margin <= margin => Next::Found { rate, multiple },
            None if out_of_time => Next::GiveUp(NoRate::Unsettled { rate: self.rate }),
            _ => Next::Try(self.rate),
        }
    }

    /// Records a trial at the last rate, and the machine's speed at it.
    pub(super) fn tried(&mut self, held: bool, reference: f64) {
        if self.step <= STEP_LAST || !self.levels.is_empty() {
            let rate = self.rate.ln();
            self.levels.push(Level { rate, multiple: rate - reference.ln() });
        }

        if self.held.replace(held).is_some_and(|before| before != held) {
            self.step = (self.step / 2.0).max(STEP_LAST);
            self.in_a_row = 0;
        }
        self.in_a_row += 1;
        let to_hurry = if self.levels.is_empty() { HELD_TO_HURRY } else { HELD_TO_HURRY_AGAIN };
        if held && self.in_a_row >= to_hurry {
            self.step = (self.step * 2.0).min(STEP_FIRST);
        }

        if !held && self.rate <= RATE_MIN {
            self.failed_at_min += 1;
        }
        let step = if held { self.step } else { -self.step };
        self.rate = (self.rate * step.exp()).max(RATE_MIN);
    }

    /// Whether `a` is nearer than `b` to the middle of the trials so far.
    pub(super) fn is_nearer(&self, a: f64, b: f64) -> bool {
        // Before any counts there is no middle yet: later is nearer.
        self.median().is_none_or(|middle| (a.ln() - middle).abs() <= (b.ln() - middle).abs())
    }

    /// A figure of the trials that count; `None` unless the search has settled.
    fn estimate(&self, figure: fn(&Level) -> f64) -> Option<Estimate> {
        let near = self.median()? - NEAR.ln();
        let counted: Vec<f64> =
            self.levels.iter().skip_while(|level| level.rate < near).map(figure).collect();
        let has_settled = counted.len() >= COUNTED_MIN && self.in_a_row < COUNTED_MIN;
        has_settled.then(|| Estimate::of(&counted, STEP_LAST, self.speed))
    }

    /// The logarithm of the median rate of the levels.
    fn median(&self) -> Option<f64> {
        let mut rates: Vec<f64> = self.levels.iter().map(|level| level.rate).collect();
        rates.sort_by(f64::total_cmp);
        rates.get(rates.len() / 2).copied()
    }
}
