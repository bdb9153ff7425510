//! Loads that are measured in slices, between which others measure on the same machine.

use litemap::LiteMap;
use parking_lot::Mutex;
use regatta_scenario::document::Figures;
use regatta_scenario::model::Load;

use super::combine::set_costs;
use super::error::LoadError;
use super::trial::Trial;

/// The slices that a node has measured so far, by the load's id.
#[derive(Debug, Default)]
pub(crate) struct Slices(Mutex<LiteMap<String, Vec<Trial>>>);

impl Slices {
    /// Adds the next slice of a load. Returns the figures of all slices if it was the last one.
    pub(super) fn add(&self, load: &Load, slice: Trial) -> Result<Option<Figures>, LoadError> {
        // Messages that are all lost would make each further slice wait for long. Failed requests are a loss like any other,
        // and without an error, the machine stalled for the whole slice.
        if slice.figures.replies == 0 && slice.figures.errors > 0 && load.round.requests().is_none() {
            return Err(slice.why_nothing());
        }
        let mut all = self.0.lock();
        let slices = all.entry(load.id.clone()).or_default();
        slices.push(slice);
        if (slices.len() as u64) < load.slices {
            return Ok(None);
        }
        let slices = std::mem::take(slices);
        drop(all);
        merge(load, &slices).map(Some)
    }
}

/// The figures of all slices: response times as one histogram, the rate over the time of all, and costs over the
/// messages of all. The log has the slices one after the other, without the time between them.
fn merge(load: &Load, slices: &[Trial]) -> Result<Figures, LoadError> {
    let mut all = Trial::new(load, slices.first().map_or(0, |slice| slice.figures.in_flight));
    for slice in slices {
        all.append(slice);
        if slice.elapsed.is_zero() {
            all.elapsed += load.amount.length();
        }
    }
    let measured: Vec<_> = slices.iter().map(|slice| &slice.figures).filter(|it| it.replies > 0).collect();
    set_costs(&mut all.figures, &measured);
    all.finish().report(load, &[])
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use regatta_scenario::model::LoadModel;

    use super::super::tests::load as of_model;
    use super::*;

    fn load() -> Load {
        Load { slices: 2, ..of_model(LoadModel::Closed(vec![1]), Duration::from_millis(200)) }
    }

    fn slice(took_us: u64, replies: u64, rate: f64, allocations: Option<f64>) -> Trial {
        let mut trial = Trial::new(&load(), 1);
        (0..replies).for_each(|_| trial.times.record(Duration::ZERO, took_us * 1_000));
        trial.elapsed = Duration::from_secs_f64(replies as f64 / rate);
        (trial.figures.requests, trial.figures.replies) = (replies, replies);
        trial.figures.cpu_us_per_message = Some(took_us as f64);
        trial.figures.allocations_per_message = allocations;
        trial
    }

    #[test]
    fn slices_are_weighed_by_their_replies_and_their_times_merged() {
        // 100 in a tenth of a second, 300 in one: 400 in 1.1.
        let slices = [slice(10, 100, 1_000.0, Some(1.0)), slice(50, 300, 300.0, Some(3.0))];
        let whole = merge(&load(), &slices).expect("figures");
        assert_eq!((whole.replies, whole.count), (400, 400));
        assert!((whole.rate - 400.0 / 1.1).abs() < 1e-6, "{}", whole.rate);
        // Not the mean of both medians.
        assert!(whole.p50_us.is_some_and(|us| (us - 50.0).abs() < 0.1), "{:?}", whole.p50_us);
        assert!(whole.cpu_us_per_message.is_some_and(|us| (us - 40.0).abs() < 1e-9));
        assert_eq!(whole.allocations_per_message, Some(2.5));
        let begun: Vec<_> = whole.breakdown.intervals().flatten().map(|one| one.begun).collect();
        assert_eq!(begun, [Duration::ZERO, Duration::from_millis(100)]);
    }

    #[test]
    fn the_figures_come_with_the_last_slice() {
        let slices = Slices::default();
        for _ in 0..2 {
            assert!(slices.add(&load(), slice(10, 100, 1_000.0, None)).expect("measured").is_none());
            let whole = slices.add(&load(), slice(10, 100, 1_000.0, None)).expect("measured");
            assert_eq!(whole.expect("it was the last").replies, 200);
        }
    }

    #[test]
    fn a_slice_without_replies_takes_its_time_and_tells_nothing_else() {
        let slices = [slice(10, 100, 1_000.0, Some(1.0)), Trial::new(&load(), 0)];
        let whole = merge(&load(), &slices).expect("figures");
        // A tenth of a second, and the fifth that the empty one was to take.
        assert!((whole.rate - 100.0 / 0.3).abs() < 1e-6, "{}", whole.rate);
        assert_eq!((whole.count, whole.allocations_per_message), (100, Some(1.0)));
        assert!(merge(&load(), &[Trial::new(&load(), 0)]).is_err());
        assert!(merge(&load(), &[]).is_err());
        let lost = Trial { figures: Figures { errors: 1, ..Figures::default() }, ..Trial::new(&load(), 0) };
        assert!(Slices::default().add(&load(), lost).is_err());
    }

    #[test]
    fn what_one_slice_does_not_know_the_whole_does_not() {
        let slices = [slice(10, 10, 10.0, None), slice(10, 10, 10.0, Some(1.0))];
        assert_eq!(merge(&load(), &slices).expect("figures").allocations_per_message, None);
    }
}
