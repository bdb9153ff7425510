//! Searches of services whose truth can be computed: their saturation, and the highest rate that meets a goal.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta_node::behaviour::Behaviours;
use regatta_scenario::World;
use regatta_scenario::document::{Figures, Outcome, SATURATION_RATE};
use tokio::time::{Instant, sleep_until};

use super::requests::{figures, run_file};
use crate::run::verdict::RunReport;

/// A queue with workers. Times are in milliseconds, which the timers of a simulation keep exactly.
#[derive(Debug, Clone, Copy, Default)]
struct Service {
    workers: usize,
    /// What a request takes.
    work: u64,
    /// The length of a period, and that of the pause at its end, in which no work starts.
    pauses: Option<(u64, u64)>,
    /// An answer comes up to so long before its work is done, as from a buffer that is written later.
    buffer: u64,
    /// With more requests than these inside, each one takes four times as long.
    collapses_above: Option<usize>,
}

struct Queue {
    service: Service,
    begun: Instant,
    /// When each worker is free.
    free: Vec<u64>,
    inside: usize,
}

impl Queue {
    /// Takes a request, and returns the time of its answer.
    fn enter(&mut self) -> Instant {
        let Service { work, pauses, buffer, collapses_above, .. } = self.service;
        self.inside += 1;
        let work = if collapses_above.is_some_and(|most| self.inside > most) { 4 * work } else { work };

        let worker = self.free.iter_mut().min().expect("a worker");
        let mut start = (self.begun.elapsed().as_millis() as u64).max(*worker);
        if let Some((period, _)) = pauses.filter(|(period, pause)| start % period >= period - pause) {
            start = start.next_multiple_of(period);
        }
        *worker = start + work;
        self.begun + Duration::from_millis(worker.saturating_sub(buffer))
    }
}

impl Service {
    const ONE_WORKER: Self = Self { workers: 1, work: 5, pauses: None, buffer: 0, collapses_above: None };

    fn run(self, load: &str) -> RunReport {
        let mut behaviours = Behaviours::default();
        let start = move |_: &_| {
            Arc::new(Mutex::new(Queue {
                service: self,
                begun: Instant::now(),
                free: vec![0; self.workers],
                inside: 0,
            }))
        };
        behaviours.add_request("ask", start, async |queue, _| {
            let answer = queue.lock().enter();
            sleep_until(answer).await;
            queue.lock().inside -= 1;
            Ok::<_, &str>(())
        });

        let text = format!(
            "about = 'x'
            timeout = '30min'
            node = [{{ name = 'a', cluster = false }}]
            step = [{{ load = 'it' }}]
            load = [{{ id = 'it', from = 'a', request = 'ask', {load} }}]"
        );
        run_file(&text, World::Sim, behaviours)
    }

    /// Checks a search against the truth, and that a longer load at the low end of its interval meets the goal.
    #[track_caller]
    fn check(self, arrivals: &str, goal_ms: f64, saturation: f64, rate: f64) {
        let goal = format!("goal = {{ loss = 0, response_p99 = '{goal_ms}ms' }}");
        let report = self.run(&format!("model = 'search', arrivals = '{arrivals}', {goal}"));
        let found = figures(&report);
        let found_saturation = found.get(SATURATION_RATE).expect("a search has it");
        let margin = found.rate_margin.expect("a search has it");
        let told = format!("{} ± {margin}, saturation {found_saturation}", found.rate);

        assert!((found_saturation / saturation - 1.0).abs() <= 0.05, "{told}");
        assert!((found.rate / rate - 1.0).abs() <= 0.10 && margin <= 0.15, "{told}");
        // Its times are those of a steady load at that rate.
        assert!(found.count >= 10_000 && (found.offered_rate / found.rate - 1.0).abs() < 0.03, "{told}");
        assert!(found.p99_us.expect("measured") <= goal_ms * 1e3, "{told}, p99 {:?}", found.p99_us);

        let low_end = found.rate / (1.0 + margin);
        let messages = 2 * found.count;
        let longer = self.run(&format!(
            "model = 'open', arrivals = '{arrivals}', rate = {low_end:.2}, messages = {messages}"
        ));
        let Figures { errors, p99_us, .. } = *figures(&longer);
        assert!(
            errors == 0 && p99_us.expect("measured") <= goal_ms * 1e3,
            "{told}; p99 {p99_us:?} at {low_end}"
        );
    }
}

#[test]
fn one_worker_with_random_arrivals() {
    // Erlang's formula for M/D/1 gives the rates at which 1 % of the requests wait for more than 3, and 9, service times.
    Service::ONE_WORKER.check("poisson", 20.0, 200.0, 92.6);
    Service::ONE_WORKER.check("poisson", 50.0, 200.0, 154.7);
}

#[test]
fn several_workers_with_even_arrivals_hold_up_to_their_saturation() {
    Service { workers: 6, work: 20, ..Service::default() }.check("constant", 50.0, 300.0, 300.0);
}

#[test]
fn rare_pauses_that_short_loads_miss() {
    // After a pause of 120 ms, waits fall by 1 - load in each millisecond. So they exceed 45 ms for 75 / (1 - load) ms in each
    // period, which is 1 % of it at half the saturation.
    Service { pauses: Some((15_000, 120)), ..Service::ONE_WORKER }.check("constant", 50.0, 198.4, 100.0);
}

#[test]
fn frequent_pauses_with_a_goal_that_allows_them() {
    Service { pauses: Some((2_000, 200)), ..Service::ONE_WORKER }.check("constant", 300.0, 180.0, 180.0);
}

#[test]
fn a_buffer_that_hides_an_overload_for_a_while() {
    Service { buffer: 2_000, ..Service::ONE_WORKER }.check("constant", 20.0, 200.0, 200.0);
}

#[test]
fn a_collapse_under_overload() {
    // The peak lies between two powers of two. Even arrivals never have more inside until they reach it.
    let service = Service { workers: 11, work: 40, collapses_above: Some(11), ..Service::default() };
    service.check("constant", 100.0, 275.0, 275.0);
}

#[test]
fn pauses_that_no_rate_escapes_give_no_rate() {
    let report = Service { pauses: Some((2_000, 200)), ..Service::ONE_WORKER }.run("model = 'search'");
    assert_eq!(report.outcome, Outcome::Invalid);
    let why = "no rate meets the goal, although the service gives up to 180 replies a second: at 1.00 requests a second, the p99";
    assert!(report.findings[0].message.starts_with(why), "{:?}", report.findings);
}

#[test]
fn a_service_that_is_too_slow_for_the_timeout_gets_advice_and_no_verdict() {
    let report =
        Service { work: 2_000, ..Service::ONE_WORKER }.run("model = 'search', goal.response_p99 = '20s'");
    assert!(
        report.findings[0].message.contains("give the scenario a `timeout` of about"),
        "{:?}",
        report.findings
    );
}

#[test]
fn a_curve_reaches_saturation_and_reports_the_highest_step_that_meets_the_goal() {
    let report = Service::ONE_WORKER.run("model = 'curve', duration = '60s', goal.response_p99 = '30ms'");
    let curve = figures(&report);
    let rates: Vec<f64> = curve.steps.iter().map(|step| (step.rate / 20.0).round()).collect();

    assert_eq!(rates, [1.0, 2.0, 3.0, 4.0, 5.0, 6.0, 7.0, 8.0, 9.0, 10.0]);
    assert!(curve.get(SATURATION_RATE).is_some_and(|rate| (rate - 200.0).abs() < 1.0), "{curve:?}");
    // The throughput of M/D/1 over its response time is greatest at a load of 2 - √2.
    assert!(curve.knee.is_some_and(|knee| (5.0..=7.0).contains(&rates[knee])), "{:?}", curve.knee);
    assert!(
        curve.p99_us.expect("measured") <= 30_000.0 && (95.0..125.0).contains(&curve.rate),
        "{}",
        curve.rate
    );
}

#[test]
fn a_rate_is_that_of_the_service_however_its_queue_fills_and_drains() {
    let slow = Service { workers: 400, work: 2_000, ..Service::default() };
    for (service, load) in [
        (Service::ONE_WORKER, "model = 'closed', in_flight = 256"),
        (Service::ONE_WORKER, "model = 'closed', in_flight = 256, warmup = '2s'"),
        (Service::ONE_WORKER, "model = 'closed', in_flight = 256, messages = 300"),
        (Service::ONE_WORKER, "model = 'open', arrivals = 'constant', rate = 400"),
        (slow, "model = 'closed', in_flight = 400, warmup = '1s', duration = '3500ms'"),
        (slow, "model = 'open', arrivals = 'constant', rate = 200, duration = '3s'"),
    ] {
        let rate = figures(&service.run(load)).rate;
        assert!((rate - 200.0).abs() < 3.0, "{load}: {rate}");
    }
}
