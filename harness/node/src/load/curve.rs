//! The curve of latency over rate, up to saturation.
//!
//! Its steps are open loads, as far as the generator keeps up. The last step is the closed load that has measured the saturation.

use std::time::Duration;

use regatta_scenario::document::Figures;
use regatta_scenario::document::lost::LOST;
use regatta_scenario::model::Load;

use super::error::LoadError;
use super::open::{self, Offer, Target};
use super::source::Source;
use super::trial::Trial;
use super::{saturation, search};

/// Steps of a curve.
const STEPS: u32 = 10;
/// Trials at one rate, until the generator is in time.
const TRIALS: usize = 3;

/// Measures at 10 % to 100 % of saturation. The figures are those of the highest open step that meets the goal.
pub(super) async fn run(
    load: &Load,
    from: &Source,
    to: &Target,
    time: Duration,
) -> Result<Figures, LoadError> {
    let saturated = saturation::measure(load, from, to, time).await?.trial;
    let saturation = saturated.figures.rate;
    let mut trials: Vec<Trial> = Vec::new();
    for step in 1..STEPS {
        let offer = Offer::new(load, saturation * f64::from(step) / f64::from(STEPS));
        let mut trial = open::run(load, from, to, offer, |_| {}).await?;
        for _ in 1..TRIALS {
            if open::punctual(&trial).is_err() {
                trial = open::run(load, from, to, offer, |_| {}).await?;
            }
        }
        trial.check_client()?;
        // Rates that the generator cannot offer in time are not on the curve.
        match open::punctual(&trial) {
            Ok(()) => trials.push(trial),
            Err(_) if !trials.is_empty() => break,
            Err(late) => return Err(late),
        }
    }

    let goal = load.model.goal();
    let met = trials.iter().rposition(|trial| trial.holds(goal.or(Some(&search::GOAL))));
    let mut reported = trials[met.unwrap_or(0)].clone();
    reported.hindrances.add_all(&saturated.hindrances);
    if met.is_none() {
        reported
            .hindrances
            .add("curve without a step that meets the goal, whose figures are those of its lowest step");
    }
    // A closed load has no bursts, so it would always be the knee.
    let points: Vec<_> =
        trials.iter().map(|trial| (trial.figures.rate, trial.figures.mean_us.unwrap_or(LOST))).collect();
    trials.push(saturated);

    let mut figures = reported.report(load, &trials)?;
    if met.is_none() && goal.is_some() {
        figures.rate = 0.0;
    }
    figures.knee = knee(&points);
    figures.saturation_rate = Some(saturation);
    Ok(figures)
}

/// The index of a curve's knee: the point with the greatest power, which is throughput over response time (Kleinrock 1979).
/// A point is a rate and its mean response time. One with lost requests is never the knee.
fn knee(points: &[(f64, f64)]) -> Option<usize> {
    let power = |(rate, response): &(f64, f64)| if *response > 0.0 { rate / response } else { 0.0 };
    (0..points.len())
        .filter(|at| points[*at].1 != LOST)
        .max_by(|a, b| power(&points[*a]).total_cmp(&power(&points[*b])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_knee_is_where_throughput_over_response_time_is_greatest() {
        // Of one server with Poisson arrivals, the response time is 1 / (1 - load): the power is greatest at one half.
        let points: Vec<(f64, f64)> =
            (1..10).map(|tenth| f64::from(tenth) / 10.0).map(|l| (l, 1.0 / (1.0 - l))).collect();
        assert_eq!(knee(&points), Some(4));
        assert_eq!(knee(&[]), None);
        assert_eq!(knee(&[(1.0, 9.0), (2.0, LOST)]), Some(0));
        assert_eq!(knee(&[(2.0, LOST)]), None);
    }
}
