//! The highest rate that a service sustains within a goal.
//!
//! The search first measures the [saturation](super::saturation), and stays below it. `sustained` then chooses the loads.
//! `reference` measures the machine's own speed beside them, so that the result is also known as a multiple of it.
//!
//! Response times count from when a request was due, so a generator that is late only makes them worse: service and
//! generator together hold the rate that is found.

mod reference;
mod sustained;
#[cfg(test)]
mod sustained_tests;

use std::time::Duration;

use regatta_scenario::document::{Figures, time_text};
use regatta_scenario::model::{Goal, Load};
use tokio::time::Instant;

use self::sustained::{End, Kind, Search, Service, half_width, mean};
use super::error::LoadError;
use super::open::{self, Offer, Target};
use super::saturation::{self, timeout_for};
use super::source::Source;
use super::trial::Trial;

/// Finds the highest rate that holds the goal, within about `time`. All other figures are those of the steady load at that rate.
pub(super) async fn run(
    load: &Load,
    from: &Source,
    to: &Target,
    time: Duration,
) -> Result<Figures, LoadError> {
    let begun = Instant::now();
    let saturation = saturation::measure(load, from, to, time).await?;
    let search = Search {
        saturation: saturation.trial.figures.rate,
        response_time: saturation.idle_response_time,
        duration: load.amount.length(),
        time,
    };
    let mut loads = Loads {
        load,
        from,
        to,
        begun,
        rate_min: search.rate_min(),
        steps: Vec::new(),
        speeds: Vec::new(),
        held: None,
        last_miss: String::new(),
    };

    let (rate, margin) = match search.run(&mut loads).await? {
        End::Found { rate, margin } => (rate, margin),
        End::NoRate => return Err(LoadError::NoRate { why: loads.last_miss, saturation: search.saturation }),
        End::TooShort(needed) => return Err(LoadError::TooShort(timeout_for(needed))),
    };
    let mut held = loads.held.ok_or(LoadError::Nothing)?;
    held.hindrances.add_all(&saturation.trial.hindrances);
    let mut figures =
        Figures { rate, rate_margin: Some(margin), steps: loads.steps, ..held.report(load, &[])? };
    figures.saturation_rate = Some(search.saturation);
    if !loads.speeds.is_empty() {
        figures.normalized_rate = Some(rate / mean(&loads.speeds).exp());
        figures.normalized_rate_margin = Some(margin.hypot(half_width(&loads.speeds)));
    }
    Ok(figures)
}

/// Runs the loads of one search, and keeps what they have measured.
struct Loads<'a> {
    load: &'a Load,
    from: &'a Source,
    to: &'a Target,
    begun: Instant,
    rate_min: f64,
    steps: Vec<Figures>,
    /// The logarithm of the machine's speed before each load. It means nothing to a simulation.
    speeds: Vec<f64>,
    /// The last steady load that has held. It has the highest rate of those.
    held: Option<Trial>,
    /// How the last load that did not hold has missed the goal.
    last_miss: String,
}

impl Service for Loads<'_> {
    type Error = LoadError;

    fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    async fn holds(&mut self, rate: f64, length: Duration, kind: Kind) -> Result<bool, LoadError> {
        if self.from.virtual_clock.is_none() {
            self.speeds.push(reference::read().await.map_err(LoadError::Reference)?.ln());
        }

        let usual = Offer::new(self.load, rate);
        let offer = Offer {
            length,
            // The queues fill before anything is measured.
            warmup: usual.warmup.clamp(length / 10, length / 2),
            intervals_max: INTERVALS,
            // Each load has its own times.
            seed: usual.seed.wrapping_add(self.steps.len() as u64),
            ..usual
        };
        let trial = open::run(self.load, self.from, self.to, offer, |_| {}).await?;
        trial.check_client()?;
        self.steps.push(trial.figures.clone());

        if let Some(miss) = miss(&trial, length, self.load.model.goal().unwrap_or(&GOAL)) {
            let help = if rate > self.rate_min { ", and lower rates need a longer `timeout`" } else { "" };
            self.last_miss = format!("at {rate:.2} requests a second, {miss}{help}");
            return Ok(false);
        }
        if kind == Kind::Steady {
            self.held = Some(trial);
        }
        Ok(true)
    }
}

/// How a trial of this length has missed the goal, if it has. A growing backlog misses every goal.
fn miss(trial: &Trial, length: Duration, goal: &Goal) -> Option<String> {
    let growth = trial.times.growth(length);
    if !trial.holds(Some(&Goal { response_p99: None, ..*goal })) {
        let kinds = if trial.failures.total() > 0 { format!(": {}", trial.failures) } else { String::new() };
        Some(format!("it lost {}{kinds}", trial.figures.loss().unwrap_or_default()))
    } else if !trial.holds(Some(goal)) {
        Some(format!("the p99 was {}", trial.figures.p99_us.map_or("not measured".to_owned(), time_text)))
    } else if growth > length.mul_f64(BACKLOG_MAX) {
        Some(format!("response times grew by {}", time_text(growth.as_secs_f64() * 1e6)))
    } else {
        None
    }
}

/// What must hold if the file sets no goal.
pub(super) const GOAL: Goal = Goal { loss: Some(0.0), response_p99: Some(Duration::from_millis(20)) };
/// A backlog is stable if response times grow by less than this share of a load's length. That share is also the overload.
const BACKLOG_MAX: f64 = 0.02;
/// A search runs many long loads, and each interval has a histogram of 200 kB.
const INTERVALS: u32 = 10;

#[cfg(test)]
mod tests {
    use regatta_scenario::model::LoadModel;

    use super::*;
    use crate::load::tests::load;

    const LENGTH: Duration = Duration::from_millis(1_000);

    /// How 100 requests miss a goal. `response_ms` gives the time of each, or `None` if it is lost.
    fn missed(goal: Goal, response_ms: fn(u64) -> Option<u64>) -> Option<String> {
        let mut trial = Trial::new(&load(LoadModel::Closed(vec![1]), LENGTH), 0);
        trial.figures.requests = 100;
        for number in 0..100 {
            match response_ms(number) {
                Some(ms) => trial.times.record(Duration::from_millis(number * 10), ms * 1_000_000),
                None => trial.figures.errors += 1,
            }
        }
        miss(&trial.finish(), LENGTH, &goal)
    }

    #[test]
    fn a_load_holds_if_nothing_is_lost_or_slow_and_its_backlog_does_not_grow() {
        assert_eq!(missed(GOAL, |_| Some(15)), None);
        assert_eq!(
            missed(GOAL, |number| Some(if number < 2 { 25 } else { 1 })).expect("slow"),
            "the p99 was 25.0 ms"
        );
        assert_eq!(
            missed(GOAL, |number| (number > 0).then_some(1)).expect("lost"),
            "it lost 1 of 100 requests (1.0 %)"
        );

        let any_time = Goal { response_p99: None, ..GOAL };
        assert!(missed(any_time, Some).expect("it grows").starts_with("response times grew by "));
        assert_eq!(
            missed(any_time, |number| Some(if number > 90 { 100 } else { 1 })),
            None,
            "a pause is no backlog"
        );
    }

    #[test]
    fn a_goal_for_the_p99_alone_is_not_met_by_losing_the_slow_requests() {
        let goal = Goal { loss: None, ..GOAL };
        assert_eq!(missed(goal, |number| (number > 0).then_some(1)), None);
        assert_eq!(missed(goal, |number| (number > 1).then_some(1)).expect("lost"), "the p99 was lost");
    }
}
