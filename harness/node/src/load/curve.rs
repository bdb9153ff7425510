//! The curve of latency over rate, below saturation.
//!
//! It stops early if the generator cannot keep up.

use regatta_scenario::document::Figures;
use regatta_scenario::document::lost::LOST;
use regatta_scenario::model::Load;

use super::error::LoadError;
use super::open::{self, Offer, Target};
use super::search;
use super::source::Source;
use super::staircase::Enough;
use super::trial::Trial;

/// Steps of a curve.
const STEPS: u32 = 10;
/// Trials at one rate, until the generator is in time.
const TRIALS: usize = 3;

/// Finds saturation, and measures at 10 % to 100 % of it.
pub(super) async fn run(load: &Load, from: &Source, to: &Target) -> Result<Figures, LoadError> {
    let saturation = search::run(load, from, to, Enough::CURVE).await?.rate;
    let mut trials: Vec<Trial> = Vec::new();
    for step in 1..=STEPS {
        let offer = Offer::new(load, saturation * f64::from(step) / f64::from(STEPS));
        let mut trial = open::run(load, from, to, offer, |_| {}).await?;
        for _ in 1..TRIALS {
            if open::punctual(&trial).is_err() {
                trial = open::run(load, from, to, offer, |_| {}).await?;
            }
        }
        // Rates that the generator cannot offer in time are not on the curve.
        match open::punctual(&trial) {
            Ok(()) => trials.push(trial),
            Err(_) if !trials.is_empty() => break,
            Err(late) => return Err(late),
        }
    }
    let mut figures = trials.last().ok_or(LoadError::Nothing)?.report(load, &trials)?;
    let points: Vec<_> = figures.steps.iter().map(|point| (point.rate, point.mean_us)).collect();
    figures.knee = knee(&points);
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
