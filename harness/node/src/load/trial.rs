//! A trial: one measurement at one rate, or with one number of requests in flight.

use std::sync::Arc;
use std::time::Duration;

use hdrhistogram::Histogram;
use regatta_scenario::document::{Breakdown, Failures, Figures, Hindrances, Percentiles, RequestTimes};
use regatta_scenario::model::{Amount, Goal, Load};
use tokio::time::Instant;

use super::combine::sum;
use super::error::LoadError;
use super::intervals::{IntervalHistograms, histogram};
use super::meter::Meter;
use super::requests::Hindered;
use super::tail::Tail;
use crate::http::ClientLimit;

/// The share of its time for which a closed load may wait for checks.
const WAIT_SHARE_MAX: f64 = 0.1;

/// One measurement.
#[derive(Debug, Clone)]
pub(super) struct Trial {
    /// Counters and costs; [`finish`](Self::finish) adds rate and percentiles.
    pub(super) figures: Figures,
    /// The measured time.
    pub(super) elapsed: Duration,
    /// Response times in nanoseconds, by interval.
    pub(super) times: IntervalHistograms,
    /// All response times; filled by [`finish`](Self::finish).
    pub(super) whole: Histogram<u64>,
    /// The times of each named request.
    pub(super) named: RequestTimes,
    /// Why requests were lost, if they went through a client.
    pub(super) failures: Failures,
    /// What the generator did to requests through a client, warm-up included.
    pub(super) hindrances: Hindrances,
    /// See [`Hindered::limited`].
    pub(super) limited: Option<(ClientLimit, u64)>,
    /// Replies of the whole time, warm-up included: what costs are divided by.
    pub(super) handled: u64,
    /// Of an open load: how late the generator was with each request, in nanoseconds.
    pub(super) late: Option<Histogram<u64>>,
    /// Of an open load through a client: the response times without that lateness.
    pub(super) undelayed: Option<Histogram<u64>>,
    /// Of a closed load: for how long each of its places has waited for checks of bodies, on average.
    pub(super) waited_for_checks: Duration,
    /// What [`finish`](Self::finish) needs to take idle time off `elapsed`.
    pub(super) tail: Tail,
}

impl Trial {
    /// A trial that has not measured anything yet.
    pub(super) fn new(load: &Load, in_flight: u64) -> Self {
        Self {
            figures: Figures {
                model: load.model.name().to_owned(),
                done: true,
                in_flight,
                ..Figures::default()
            },
            elapsed: Duration::ZERO,
            times: IntervalHistograms::new(load.amount.length()),
            whole: histogram(),
            named: RequestTimes::default(),
            failures: Failures::default(),
            hindrances: Hindrances::default(),
            limited: None,
            handled: 0,
            late: None,
            undelayed: None,
            waited_for_checks: Duration::ZERO,
            tail: Tail::default(),
        }
    }

    /// Adds what another sender measured at the same time.
    pub(super) fn add(&mut self, other: &Self) {
        self.count(other);
        self.elapsed = self.elapsed.max(other.elapsed);
        self.times.add(&other.times);
        self.tail.add(&other.tail);
    }

    /// Adds what was measured after this.
    pub(super) fn append(&mut self, next: &Self) {
        self.count(next);
        self.elapsed += next.elapsed;
        self.waited_for_checks += next.waited_for_checks;
        self.times.append(&next.times);
    }

    fn count(&mut self, other: &Self) {
        self.figures.requests += other.figures.requests;
        self.figures.replies += other.figures.replies;
        self.figures.errors += other.figures.errors;
        self.figures.out_of_order = sum([self.figures.out_of_order, other.figures.out_of_order]);
        self.named.add_all(&other.named);
        self.failures.add_all(&other.failures);
        self.hindrances.add_all(&other.hindrances);
        if let Some((limit, count)) = other.limited {
            self.limited.get_or_insert((limit, 0)).1 += count;
        }
        self.handled += other.handled;
    }

    pub(super) fn set_hindered(&mut self, hindered: Hindered) {
        Hindered { hindrances: self.hindrances, limited: self.limited } = hindered;
    }

    /// Computes rate and percentiles.
    pub(super) fn finish(mut self) -> Self {
        self.whole = self.times.whole();
        self.elapsed = self.tail.shorten(self.elapsed, self.figures.replies);
        if !self.elapsed.is_zero() {
            self.figures.rate = self.figures.replies as f64 / self.elapsed.as_secs_f64();
        }
        self.figures.set_times(&self.whole);
        self
    }

    /// Whether it reached the goal.
    pub(super) fn holds(&self, goal: Option<&Goal>) -> bool {
        let Some(goal) = goal else { return true };
        let Figures { requests, errors, .. } = self.figures;
        let loss = if requests == 0 { 1.0 } else { errors as f64 / requests as f64 };
        let p99_us = Percentiles::of(&self.whole, errors).p99_us;
        goal.loss.is_none_or(|most| loss <= most)
            && goal.response_p99.is_none_or(|most| p99_us <= most.as_nanos() as f64 / 1e3)
    }

    /// The figures with their breakdown, and with all trials as steps if there are several.
    ///
    /// # Errors
    /// There was no reply, or the client was at its limits.
    pub(super) fn report(&self, load: &Load, trials: &[Self]) -> Result<Figures, LoadError> {
        self.check_client()?;
        self.check_waits()?;
        if self.figures.replies == 0 {
            return Err(self.why_nothing());
        }
        let steps = if trials.len() > 1 { trials } else { &[] };
        let steps = steps.iter().map(|trial| trial.figures.clone()).collect();
        let breakdown = Breakdown {
            histograms: self.times.log(&load.id),
            lost: self.times.lost(),
            requests: self.named.clone(),
            failures: self.failures.clone(),
            hindrances: self.hindrances.clone(),
            usage: Vec::new(),
        };
        Ok(Figures { breakdown, steps, ..self.figures.clone() })
    }

    /// Checks that no request has failed for a lack of ports, files or time for checks. Such a loss is not the service's.
    pub(super) fn check_client(&self) -> Result<(), LoadError> {
        self.limited.map_or(Ok(()), |(limit, count)| Err(LoadError::ClientLimit { count, limit }))
    }

    /// Checks that a closed load had its requests in flight, and not waiting for the generator.
    pub(super) fn check_waits(&self) -> Result<(), LoadError> {
        let share = self.waited_for_checks.div_duration_f64(self.elapsed);
        if share > WAIT_SHARE_MAX { Err(LoadError::Checking { share: share.min(1.0) }) } else { Ok(()) }
    }

    /// The error of a trial without a reply.
    pub(super) fn why_nothing(&self) -> LoadError {
        if self.failures.total() > 0 {
            LoadError::AllFailed(self.failures.clone())
        } else {
            LoadError::Nothing
        }
    }
}

/// The figures of the trial with the highest rate among those that reach the goal; counters are of all trials.
pub(super) fn best(load: &Load, trials: &[Trial]) -> Result<Figures, LoadError> {
    let goal = load.model.goal();
    let order = |a: &&Trial, b: &&Trial| {
        a.holds(goal).cmp(&b.holds(goal)).then(a.figures.rate.total_cmp(&b.figures.rate))
    };
    let mut best = trials.iter().max_by(order).ok_or(LoadError::Nothing)?.clone();
    best.failures = Failures::default();
    for trial in trials {
        trial.check_client()?;
        best.failures.add_all(&trial.failures);
    }

    let mut figures = best.report(load, trials)?;
    if !best.holds(goal) {
        // No rate reached the goal.
        figures.rate = 0.0;
    }
    let total = |of: fn(&Figures) -> u64| trials.iter().map(|trial| of(&trial.figures)).sum();
    figures.requests = total(|of| of.requests);
    figures.replies = total(|of| of.replies);
    figures.errors = total(|of| of.errors);
    Ok(figures)
}

/// The trial of one sender of a closed load. It starts after the warm-up.
pub(super) struct Measurement {
    pub(super) trial: Trial,
    warm: Instant,
    end: Option<Instant>,
    replies_max: u64,
    first: Option<Instant>,
    meter: Option<Arc<Meter>>,
}

impl Measurement {
    /// Starts the warm-up.
    pub(super) fn start(load: &Load, in_flight: u64, meter: Option<Arc<Meter>>) -> Self {
        let warm = Instant::now() + load.warmup;
        let (end, replies_max) = match load.amount {
            Amount::Duration(duration) => (Some(warm + duration), u64::MAX),
            Amount::Messages(messages) => (None, messages),
        };
        Self { trial: Trial::new(load, in_flight), warm, end, replies_max, first: None, meter }
    }

    /// Whether another round may start at `now`.
    pub(super) fn goes_on(&self, now: Instant) -> bool {
        self.end.is_none_or(|end| now < end) && self.trial.figures.replies < self.replies_max
    }

    /// Records a round. A round that started in time counts however long it took, so that a stall at the end shows.
    pub(super) fn record(&mut self, started: Instant, now: Instant) {
        let took = u64::try_from((now - started).as_nanos()).unwrap_or(u64::MAX);
        if let Some(meter) = &self.meter {
            meter.record(took);
        }
        if started < self.warm || self.trial.figures.replies >= self.replies_max {
            return;
        }
        self.trial.elapsed = now - *self.first.get_or_insert(started);
        self.trial.figures.replies += 1;
        self.trial.times.record(now.saturating_duration_since(self.warm), took);
        match self.end {
            Some(end) if now <= end => self.trial.tail.replies_in_window += 1,
            Some(end) => self.trial.tail.busy += now - end,
            None => {}
        }
    }

    /// Records a round that got no reply, or could not be sent. One of the warm-up counts too, because no other round takes
    /// its place in the measured time.
    pub(super) fn record_lost(&mut self, started: Instant) {
        self.trial.figures.errors += 1;
        self.trial.times.record_lost(started.saturating_duration_since(self.warm));
    }

    /// Ends the trial.
    pub(super) fn end(mut self) -> Trial {
        let figures = &mut self.trial.figures;
        figures.requests = figures.replies + figures.errors;

        if let Some(end) = self.end {
            let tail = &mut self.trial.tail;
            tail.window = end.saturating_duration_since(self.first.unwrap_or(self.warm));
            tail.places = figures.in_flight.max(1);
            tail.busy += tail.window * tail.places as u32;
        }

        // A sender whose rounds are all lost stops early. Its rate is over the time that it was to send, or has waited.
        if figures.errors > 0 && figures.replies < self.replies_max {
            let until = self.end.unwrap_or_else(Instant::now);
            let whole = until.saturating_duration_since(self.first.unwrap_or(self.warm));
            self.trial.elapsed = self.trial.elapsed.max(whole);
        }
        self.trial
    }
}
