//! Saturation: the highest rate that holds a goal, found by many short trials.
//!
//! A rate holds when half of the trials at it hold, in the spirit of MLRsearch and RFC 9411: one bad trial does not decide.
//! The [`staircase`](super::staircase) chooses the rates and decides when enough is known. The machine's own speed is
//! measured beside each trial ([`reference`](super::reference)), so that the result is also known as a multiple of it.
//!
//! A trial lasts for the load's `duration`, within the bounds below. Where a slow service gets longer trials, the whole
//! search can take longer by the same factor.
//!
//! A trial whose p99 is lost misses the goal's `response_p99`, whatever `loss` the goal allows.

use std::time::{Duration, Instant};

use regatta_scenario::document::{Failures, Figures};
use regatta_scenario::model::{Amount, Arrivals, Goal, Load};

use super::error::LoadError;
use super::estimate::Speed;
use super::open::{self, Offer, Target};
use super::reference;
use super::source::Source;
use super::staircase::{Enough, Next, Staircase};
use super::trial::Trial;

/// The longest trial, unless that is too short for [`REQUESTS_MIN`].
const TRIAL_MAX: Duration = Duration::from_millis(200);
/// The longest trial at a rate that is so low.
const TRIAL_SLOW_MAX: Duration = Duration::from_secs(1);
const REQUESTS_MIN: f64 = 30.0;
/// The longest warm-up of a trial.
const WARMUP_MAX: Duration = Duration::from_millis(50);
/// A trial through a client lasts at least so many median response times, and warms up for a fifth of that. In a shorter one,
/// a slow service would take a rate that it cannot keep.
const RESPONSE_TIMES_MIN: u32 = 10;
/// The longest trial of a slow service.
const TRIAL_OF_CLIENT_MAX: Duration = Duration::from_secs(5);
/// What must hold if the file sets no goal.
const GOAL: Goal = Goal { loss: Some(0.0), response_p99: Some(Duration::from_millis(20)) };
/// A backlog is stable when it grows by less than this share of a trial.
const BACKLOG_MAX: f64 = 0.03;

/// Finds the highest rate that holds the goal, as well as is `enough`. The rate comes from all trials, the other figures
/// from the trial that held and is nearest to that rate.
pub(super) async fn run(
    load: &Load,
    from: &Source,
    to: &Target,
    enough: Enough,
) -> Result<Figures, LoadError> {
    let goal = load.model.goal().unwrap_or(&GOAL);
    let begun = Instant::now();
    let mut steps = Vec::new();
    let mut nearest: Option<(f64, Trial)> = None;
    let mut failures = Failures::default();
    // The least median response time so far.
    let mut quickest: Option<Duration> = None;
    // What longer trials have added, which must not leave too few of them.
    let mut added = Duration::ZERO;
    // The speed of the machine means nothing to a simulation.
    let is_real = from.virtual_clock.is_none();
    let mut staircase = Staircase::new(enough, if is_real { Speed::Drifting } else { Speed::Steady });
    let mut drawn = 0;
    loop {
        let rate = match staircase.next(begun.elapsed().saturating_sub(added)) {
            Next::Try(rate) => rate,
            Next::Found { rate, multiple } => {
                let (_, nearest) = nearest.ok_or(LoadError::Nothing)?;
                let multiple = is_real.then_some(multiple);
                return Ok(Figures {
                    rate: rate.value,
                    offered_rate: rate.value,
                    rate_margin: Some(rate.margin),
                    normalized_rate: multiple.map(|of| of.value),
                    normalized_rate_margin: multiple.map(|of| of.margin),
                    steps,
                    ..nearest.report(load, &[])?
                });
            }
            Next::GiveUp(why) if failures.total() > 0 => {
                return Err(LoadError::Inconclusive(format!("{why}; the failures: {failures}")));
            }
            Next::GiveUp(why) => return Err(LoadError::Inconclusive(why.to_string())),
        };
        let machine = if is_real { reference::read().await.map_err(LoadError::Reference)? } else { 1.0 };
        let mut offer = offer(load, rate);
        let (usual, trial_begun) = (offer.length, Instant::now());
        if let Some(quickest) = quickest.filter(|_| matches!(to, Target::Client(_))) {
            let least = (quickest * RESPONSE_TIMES_MIN).min(TRIAL_OF_CLIENT_MAX);
            (offer.length, offer.warmup) = (offer.length.max(least), offer.warmup.max(least / 5));
        }
        // Each trial has its own times.
        drawn += 1;
        offer.seed = offer.seed.wrapping_add(drawn);
        let trial = match open::run(load, from, to, offer, |_| {}).await {
            // At a few requests a second, chance can leave a trial without any. That says nothing about the rate.
            Err(LoadError::Nothing) if load.model.arrivals() == Arrivals::Poisson => continue,
            trial => trial?,
        };
        added += trial_begun.elapsed().mul_f64(1.0 - usual.div_duration_f64(offer.length));
        let held = holds(&trial, offer.length, goal);
        if trial.figures.replies > 0 {
            let median = Duration::from_nanos(trial.whole.value_at_quantile(0.5));
            quickest = Some(quickest.map_or(median, |before| before.min(median)));
        }
        steps.push(trial.figures.clone());
        failures.add_all(&trial.failures);
        staircase.tried(held, machine);
        if held && nearest.as_ref().is_none_or(|(before, _)| staircase.is_nearer(rate, *before)) {
            nearest = Some((rate, trial));
        }
    }
}

/// A trial at this rate.
fn offer(load: &Load, rate: f64) -> Offer {
    let length = match load.amount {
        Amount::Duration(length) => length.min(TRIAL_MAX),
        Amount::Messages(_) => TRIAL_MAX,
    };
    let for_requests = Duration::from_secs_f64(REQUESTS_MIN / rate.max(REQUESTS_MIN));
    let length = length.max(for_requests).min(TRIAL_SLOW_MAX);
    Offer { length, warmup: load.warmup.min(WARMUP_MAX), ..Offer::new(load, rate) }
}

/// Whether a trial of this length held the goal, and its backlog did not grow.
///
/// Response times count from when a request was due, so a generator that is late only makes them worse: system and
/// generator together hold the rate that is found.
fn holds(trial: &Trial, length: Duration, goal: &Goal) -> bool {
    // What every response takes is no backlog.
    let least = Duration::from_nanos(trial.whole.min());
    // The times of a service vary so much that its last answer says little.
    let backlog = trial.growth.unwrap_or_else(|| trial.elapsed.saturating_sub(length).saturating_sub(least));
    backlog <= length.mul_f64(BACKLOG_MAX) && trial.holds(Some(goal))
}

#[cfg(test)]
mod tests {
    use regatta_scenario::model::LoadModel;

    use super::*;
    use crate::load::tests::load;

    const LENGTH: Duration = Duration::from_millis(200);

    /// A trial with these response times in milliseconds, the last of which came so long after its end.
    fn trial(responses: &[u64], after: Duration) -> Trial {
        let mut trial = Trial::new(&load(LoadModel::Flood, LENGTH), 0);
        for response in responses {
            trial.whole.record(response * 1_000_000).expect("in bounds");
        }
        (trial.figures.requests, trial.figures.replies) = (responses.len() as u64, responses.len() as u64);
        trial.elapsed = LENGTH + after;
        trial
    }

    #[test]
    fn a_trial_holds_when_nothing_is_lost_or_slow_and_its_backlog_does_not_grow() {
        let held = |trial: &Trial| holds(trial, LENGTH, &GOAL);
        assert!(held(&trial(&[1, 2, 3], Duration::from_millis(3))));
        assert!(!held(&trial(&[1, 2, 3, 25], Duration::from_millis(3))), "a response is slow");
        assert!(!held(&trial(&[1, 2, 3], Duration::from_millis(9))), "the backlog grows");
        // A connection of 15 ms has no backlog for that.
        assert!(held(&trial(&[15, 16, 17], Duration::from_millis(17))));
        let mut lost = trial(&[1, 2, 3], Duration::ZERO);
        lost.figures.errors = 1;
        assert!(!held(&lost));
    }

    #[test]
    fn a_goal_for_the_p99_alone_is_not_met_by_losing_the_slow_requests() {
        let goal = Goal { loss: None, ..GOAL };
        let held = |errors| {
            let mut trial = trial(&[1; 99], Duration::ZERO);
            trial.figures.errors = errors;
            holds(&trial, LENGTH, &goal)
        };
        assert_eq!([held(1), held(2)], [true, false]);
    }

    #[test]
    fn a_trial_is_long_enough_for_some_requests_and_no_longer_than_needed() {
        let arrivals = Arrivals::Poisson;
        let model = || LoadModel::Search { in_flight: Vec::new(), goal: None, arrivals };
        let load = |amount| Load { amount, ..load(model(), LENGTH) };
        let length = |amount, rate| offer(&load(amount), rate).length;
        let second = Amount::Duration(Duration::from_secs(1));
        assert_eq!(length(second, 1e6), TRIAL_MAX);
        assert_eq!(length(Amount::Duration(Duration::from_millis(100)), 1e6), Duration::from_millis(100));
        assert_eq!(length(Amount::Messages(3), 1e6), TRIAL_MAX);
        assert_eq!(length(second, 50.0), Duration::from_millis(600));
        assert_eq!(length(second, 3.0), TRIAL_SLOW_MAX);
    }
}
