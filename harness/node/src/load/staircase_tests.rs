//! Seeded searches of a system whose limit is known: whether they find a rate, and whether its interval is honest.

use std::time::Duration;

use regatta_scenario::random::Random;

use super::estimate::{Estimate, Speed};
use super::staircase::{Enough, Next, NoRate, Staircase};

/// How long a trial takes, with its reading.
const TRIAL: Duration = Duration::from_millis(300);
/// The requests a second that the system holds at the machine's usual speed.
const LIMIT: f64 = 500_000.0;
/// The times, in trials, for which the drifts of a machine last: from a second to five minutes.
const DRIFT_TIMES: [f64; 5] = [4.0, 16.0, 64.0, 256.0, 1_024.0];

/// What disturbs a search. Sizes are standard deviations of the logarithm of the speed.
#[derive(Debug, Clone, Copy, Default)]
struct Noise {
    /// Of each trial by itself.
    trial: f64,
    /// Of each of the drifts.
    drift: f64,
    /// Of each search as a whole, as from the layout of its memory. No search can see this.
    search: f64,
    /// The chance that a stall begins, which fails a trial at any rate.
    stall: f64,
    /// The trials for which a stall lasts.
    stall_lasts: u32,
}

impl Noise {
    fn search(self, speed: Speed, seed: u64) -> Next {
        let random = &mut Random::apart(seed, "staircase");
        let offset = self.search * normal(random);
        let mut drifts = DRIFT_TIMES.map(|_| normal(random));
        let mut stalled_until = 0;
        search(speed, TRIAL, |number, rate| {
            for (drift, time) in drifts.iter_mut().zip(DRIFT_TIMES) {
                let kept = 1.0 - 1.0 / time;
                *drift = kept * *drift + (1.0 - kept * kept).sqrt() * normal(random);
            }
            if number >= stalled_until && random.happens(self.stall) {
                stalled_until = number + self.stall_lasts;
            }
            let machine = (self.drift * drifts.iter().sum::<f64>()).exp();
            let limit = LIMIT * machine * (offset + self.trial * normal(random)).exp();
            (number >= stalled_until && rate <= limit, machine * (self.trial * normal(random)).exp())
        })
    }
}

/// The Box-Muller transform.
fn normal(random: &mut Random) -> f64 {
    (-2.0 * (1.0 - random.share()).ln()).sqrt() * (std::f64::consts::TAU * random.share()).cos()
}

/// The end of a search. `trial` gets a trial's number and rate, and returns whether it holds, and the reference.
fn search(speed: Speed, each: Duration, mut trial: impl FnMut(u32, f64) -> (bool, f64)) -> Next {
    let mut staircase = Staircase::new(Enough::ANSWER, speed);
    let mut number = 0;
    loop {
        let (held, reference) = match staircase.next(each * number) {
            Next::Try(rate) => trial(number, rate),
            end => return end,
        };
        staircase.tried(held, reference);
        number += 1;
    }
}

/// The rate and the multiple.
#[track_caller]
fn found(end: &Next) -> (Estimate, Estimate) {
    let Next::Found { rate, multiple } = end else { panic!("{end:?}") };
    (*rate, *multiple)
}

fn covers(estimate: Estimate, value: f64) -> bool {
    (estimate.value / value).ln().abs() <= estimate.margin.ln_1p()
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

#[test]
fn it_finds_the_rate_of_a_quiet_system_within_its_margin_however_fast_it_is() {
    for limit in [3.0, 870.0, 1_010.0, 77_777.0, 1_234_567.0, 40_000_000.0] {
        let (rate, multiple) = found(&search(Speed::Drifting, TRIAL, |_, rate| (rate <= limit, 1.0)));
        assert!(covers(rate, limit) && rate.margin < 0.025, "{limit}: {rate:?}");
        assert_eq!(rate, multiple);
    }
}

#[test]
fn every_noisy_search_finds_a_rate_and_its_interval_holds_the_median_of_all_searches() {
    const SEARCHES: usize = 400;
    let calm = Noise { trial: 0.05, ..Noise::default() };
    let shared = Noise { trial: 0.1, drift: 0.03, search: 0.02, stall: 0.05, stall_lasts: 1 };

    // Any interval is honest if it is wide enough, so the usual margin has a bound too.
    for (speed, noise, margin_max) in [
        (Speed::Steady, calm, 0.03),
        (Speed::Steady, Noise { trial: 0.15, ..calm }, 0.07),
        (Speed::Drifting, calm, 0.06),
        (Speed::Drifting, Noise { stall: 0.2, stall_lasts: 1, ..calm }, 0.1),
        (Speed::Drifting, Noise { stall: 0.02, stall_lasts: 4, ..calm }, 0.1),
        (Speed::Drifting, Noise { drift: 0.02, ..calm }, 0.1),
        (Speed::Drifting, shared, 0.15),
    ] {
        let (rates, multiples): (Vec<_>, Vec<_>) =
            (0..SEARCHES as u64).map(|seed| found(&noise.search(speed, seed))).unzip();
        for estimates in [rates, multiples] {
            let middle = median(estimates.iter().map(|estimate| estimate.value));
            let margin = median(estimates.iter().map(|estimate| estimate.margin));
            let covered = estimates.iter().filter(|estimate| covers(**estimate, middle)).count();
            let told =
                format!("{speed:?} {noise:?}: {covered} hold {middle:.0}, with a margin of {margin:.3}");

            // 95 %, less two standard errors of a share among so many searches.
            assert!(covered * 100 >= SEARCHES * 93, "{told}");
            assert!(margin <= margin_max && (middle / LIMIT - 1.0).abs() < 0.04, "{told}");
        }
    }
}

#[test]
fn stalls_in_the_first_trials_do_not_keep_a_search_from_its_limit() {
    // Each change of direction halves the step, so it is the smallest at a few thousand requests a second.
    let trial = |number, rate| (rate <= LIMIT && (number > 10 || number % 2 == 0), 1.0);
    let (rate, _) = found(&search(Speed::Drifting, TRIAL, trial));
    assert!(covers(rate, LIMIT) && rate.margin < 0.1, "{rate:?}");

    // One long stall takes the search down to its lowest rate.
    let (rate, _) = found(&search(Speed::Drifting, TRIAL, |number, rate| (rate <= LIMIT && number > 7, 1.0)));
    assert!(covers(rate, LIMIT) && rate.margin < 0.1, "{rate:?}");
}

#[test]
fn a_change_of_speed_widens_the_interval_of_the_rate_far_more_than_that_of_the_multiple() {
    for later in [0.7, 1.4] {
        let (rate, multiple) = found(&search(Speed::Drifting, TRIAL, |number, rate| {
            let machine = if number < 60 { 1.0 } else { later };
            (rate <= LIMIT * machine, machine)
        }));
        assert!(covers(rate, LIMIT) && covers(rate, LIMIT * later), "{rate:?}");
        assert!(covers(multiple, LIMIT) && multiple.margin < rate.margin / 4.0, "{multiple:?}");
    }
}

#[test]
fn a_slow_service_has_a_rate_although_few_trials_fit_into_the_time() {
    let (rate, _) =
        found(&search(Speed::Drifting, Duration::from_millis(1_100), |_, rate| (rate <= 12.0, 1.0)));
    assert!(covers(rate, 12.0) && rate.margin < 0.05, "{rate:?}");
}

#[test]
fn there_is_no_rate_if_nothing_holds_if_the_service_breaks_down_or_if_the_time_is_too_short() {
    assert_eq!(search(Speed::Drifting, TRIAL, |_, _| (false, 1.0)), Next::GiveUp(NoRate::NoneHeld));

    let broken = search(Speed::Drifting, TRIAL, |number, rate| (number < 60 && rate <= LIMIT, 1.0));
    let short = search(Speed::Drifting, Duration::from_secs(2), |_, rate| (rate <= LIMIT, 1.0));
    let unbounded = search(Speed::Drifting, TRIAL, |_, _| (true, 1.0));
    for end in [broken, short, unbounded] {
        assert!(matches!(end, Next::GiveUp(NoRate::Unsettled { .. })), "{end:?}");
    }
}

#[test]
fn the_trial_that_is_kept_is_the_one_nearest_to_the_middle() {
    let mut staircase = Staircase::new(Enough::ANSWER, Speed::Steady);
    assert!(staircase.is_nearer(1.0, 1_000.0), "the later, as nothing is known yet");
    while let Next::Try(rate) = staircase.next(Duration::ZERO) {
        staircase.tried(rate <= 100.0, 1.0);
    }
    assert!(staircase.is_nearer(99.0, 120.0) && !staircase.is_nearer(120.0, 99.0));
}
