//! Many seeded searches of a queue whose truth is known: how near their rates are, and whether their intervals are honest.

use std::convert::Infallible;
use std::time::Duration;

use futures_util::FutureExt;
use regatta_scenario::random::Random;

use super::sustained::{End, Kind, Search, Service, half_width};

/// Erlang's formula for this queue, M/D/1, gives a p99 of 20 ms at this rate.
const TRUTH: f64 = 92.6;
const SERVICE_TIME: f64 = 0.005;

/// One worker with Poisson arrivals. The goal is a p99 of 20 ms.
struct Queue {
    random: Random,
    elapsed: Duration,
}

impl Service for Queue {
    type Error = Infallible;

    fn elapsed(&self) -> Duration {
        self.elapsed
    }

    async fn holds(&mut self, rate: f64, length: Duration, _: Kind) -> Result<bool, Infallible> {
        self.elapsed += length.mul_f64(1.1);
        let mut now = 0.0;
        let mut free = 0.0_f64;
        let mut requests = 0;
        let mut slow = 0;
        while now < length.as_secs_f64() {
            free = free.max(now) + SERVICE_TIME;
            requests += 1;
            slow += u32::from(free - now > 0.020);
            now -= (1.0 - self.random.share()).ln() / rate;
        }
        Ok(slow * 100 <= requests)
    }
}

fn search(time: Duration, seed: u64) -> End {
    let response_time = Duration::from_secs_f64(SERVICE_TIME);
    let search = Search { saturation: 1.0 / SERVICE_TIME, response_time, duration: Duration::ZERO, time };
    // Finding the saturation has taken a part of the time.
    let mut queue =
        Queue { random: Random::apart(seed, "queue"), elapsed: (time / 6).min(Duration::from_secs(40)) };

    let Ok(end) = search.run(&mut queue).now_or_never().expect("the queue never waits");
    end
}

#[test]
fn the_interval_holds_the_truth_and_narrows_with_time() {
    const SEARCHES: usize = 200;

    // Any interval is honest if it is wide enough, so the usual margin has a bound too.
    for (seconds, margin_max, near_min) in [(48, 0.5, 100), (240, 0.3, 160), (1_440, 0.1, 196)] {
        let mut margins = Vec::new();
        let mut covered = 0;
        let mut near = 0;
        for seed in 0..SEARCHES as u64 {
            let end = search(Duration::from_secs(seconds), seed);
            assert_ne!(end, End::NoRate, "{seconds} s, seed {seed}");
            // A search that asks for more time counts against both shares.
            let End::Found { rate, margin } = end else { continue };
            covered += usize::from((rate / TRUTH).ln().abs() <= margin.ln_1p());
            near += usize::from((rate / TRUTH - 1.0).abs() <= 0.1);
            margins.push(margin);
        }

        margins.sort_by(f64::total_cmp);
        let margin = margins[SEARCHES / 2];
        let told =
            format!("{seconds} s: {covered} hold the truth, {near} are near it, the margin is {margin:.3}");
        // 95 %, less two standard errors of a share among so many searches.
        assert!(covered * 100 >= SEARCHES * 92 && margin <= margin_max && near >= near_min, "{told}");
    }
}

#[test]
fn a_search_without_enough_time_says_how_much_it_needs() {
    let End::TooShort(needed) = search(Duration::from_secs(5), 1) else { panic!("five seconds were enough") };
    assert!(matches!(search(needed, 1), End::Found { .. }), "{needed:?}");
}

#[test]
fn the_interval_is_that_of_the_tables_of_students_t() {
    for (count, t) in [(3, 4.303), (5, 2.776), (13, 2.179)] {
        // One value apart from the others gives a standard error of 1.
        let mut values = vec![0.0; count];
        values[0] = count as f64;
        assert!((half_width(&values) / t - 1.0).abs() < 0.01, "{count}: {}", half_width(&values));
    }
}
