//! Open loads: requests are sent at given times, and response times count from when a request was due.
//!
//! A dedicated thread sends them, or in a simulation a process ([`pacing`](super::pacing)). A pause of the system delays every
//! request that is due in it, so there is no coordinated omission to correct.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use hdrhistogram::Histogram;
use regatta::Pid;
use regatta_scenario::document::Percentiles;
use regatta_scenario::model::{INTERVALS_MAX, Load};
use regatta_scenario::random::Random;

use super::cost::Reading;
use super::error::LoadError;
use super::intervals::{IntervalHistograms, histogram};
use super::meter::Meter;
use super::open_messages;
use super::pacing::Time;
use super::payload::Sizes;
use super::requests::{self, Requester};
use super::schedule::{self, Rates};
use super::source::{self, Source};
use super::tail::Tail;
use super::trial::Trial;

/// A request that leaves at most this long after it was due is in time, however fast the service is.
const LATE: Duration = Duration::from_millis(1);
/// The share of a response time that may be the generator's delay.
const LATE_SHARE_MAX: f64 = 0.1;
/// The quantiles of the response times that a late generator must not spoil.
const QUANTILES: [f64; 3] = [0.5, 0.9, 0.99];
/// How long requests that wait for a full connection may still be sent after the last was due.
const SEND_WITHIN: Duration = Duration::from_secs(2);
/// The time that the collectors have to start.
const LEAD: Duration = Duration::from_millis(2);
/// In the place of the time at which a request was sent: its reply has arrived.
const ANSWERED: u64 = u64::MAX;

/// The load that is offered.
#[derive(Debug, Clone, Copy)]
pub(super) struct Offer {
    /// Requests a second.
    pub(super) rates: Rates,
    /// Time before the measurement, at the first rate.
    pub(super) warmup: Duration,
    /// The measured time.
    pub(super) length: Duration,
    /// The seed of the times and sizes of the first node that sends.
    pub(super) seed: u64,
    /// The most intervals of the measured time that get a histogram each.
    pub(super) intervals_max: u32,
}

impl Offer {
    /// The load at this rate, for as long as it asks. Its id is the seed: both builds of a gate get the same traffic.
    pub(super) fn new(load: &Load, rate: f64) -> Self {
        Self::changing(load, Rates::steady(rate))
    }

    /// As [`new`](Self::new), at a rate that changes.
    pub(super) fn changing(load: &Load, rates: Rates) -> Self {
        let seed = Random::apart(1, &load.id).next_u64();
        Self {
            rates,
            warmup: load.warmup,
            length: load.length_at(rates.mean()),
            seed,
            intervals_max: INTERVALS_MAX,
        }
    }
}

/// Where the requests go.
#[derive(Clone)]
pub(super) enum Target {
    /// They are messages to this process.
    Process(Pid),
    /// This client makes them.
    Client(Arc<Requester>),
}

/// What the generator shares with those that get the answers. Times are nanoseconds since the start.
pub(super) struct Schedule {
    pub(super) time: Time,
    /// When each request is due.
    pub(super) due: Vec<u64>,
    /// When each was sent, until it is [`ANSWERED`].
    pub(super) sent_at: Vec<AtomicU64>,
    /// When a request that finds no room is given up.
    pub(super) give_up: u64,
    /// Requests that are due from here on are measured.
    warm: u64,
    meter: Option<Arc<Meter>>,
}

impl Schedule {
    pub(super) fn is_measured(&self, index: usize) -> bool {
        self.due[index] >= self.warm
    }

    /// The number of requests that are measured.
    pub(super) fn measured(&self) -> u64 {
        (self.due.len() - self.due.partition_point(|due| *due < self.warm)) as u64
    }
}

/// The answers that have arrived.
#[derive(Clone)]
pub(super) struct Answers {
    pub(super) trial: Trial,
    /// The times since the requests were actually sent.
    service: Histogram<u64>,
    /// The least response time so far. Every answer comes that much later than its request, however low the rate is.
    quickest: Duration,
}

impl Answers {
    pub(super) fn record(&mut self, schedule: &Schedule, index: usize, now: u64) {
        let Some(due) = schedule.due.get(index) else { return };
        let sent_at = schedule.sent_at[index].swap(ANSWERED, Relaxed);
        // A second reply to one request must not make up for a lost one.
        if sent_at == ANSWERED {
            return;
        }

        let trial = &mut self.trial;
        let took = now.saturating_sub(*due);
        trial.handled += 1;
        if let Some(meter) = &schedule.meter {
            meter.record(took);
        }
        if schedule.is_measured(index) {
            let at = Duration::from_nanos(now.saturating_sub(schedule.warm));
            trial.figures.replies += 1;
            trial.times.record(at, took);

            self.quickest = self.quickest.min(Duration::from_nanos(took));
            let since_first_possible = at.saturating_sub(self.quickest);
            trial.elapsed = trial.elapsed.max(since_first_possible);
            trial.tail.replies_in_window += u64::from(since_first_possible <= trial.tail.window);
            self.service.saturating_record(now.saturating_sub(sent_at).max(1));
        }
    }

    pub(super) fn add(&mut self, other: &Self) {
        self.trial.add(&other.trial);
        // Both have the same bounds, so nothing can be out of range.
        let _ = self.service.add(&other.service);
    }
}

/// A schedule whose requests have all been answered or given up.
pub(super) struct Sent {
    pub(super) answers: Answers,
    /// How late the generator was with each request.
    pub(super) late: Histogram<u64>,
    /// The same with the wait for the executor, if each request is a task.
    pub(super) delays: Option<Histogram<u64>>,
}

/// Runs the offer; [`punctual`] checks the generator. `before_each` runs before each request on the pacing thread, where a test
/// can stall it.
pub(super) async fn run(
    load: &Load,
    from: &Source,
    to: &Target,
    offer: Offer,
    before_each: impl FnMut(usize) + Send + 'static,
) -> Result<Trial, LoadError> {
    let place = source::place(load, from.node.name());
    let seed = offer.seed.wrapping_add(place);
    let mut random = Random::apart(seed, "arrivals");
    let warm = offer.warmup.as_nanos() as u64;
    let mut times = |rates: Rates, length| {
        schedule::times(rates, load.model.arrivals(), length, &mut random)
            .ok_or(LoadError::TooMany(rates.mean()))
    };
    let mut due = times(Rates::steady(offer.rates.first), offer.warmup)?;
    let measured = times(offer.rates, offer.length)?;
    let requests = measured.len() as u64;
    due.extend(measured.into_iter().map(|time| time.saturating_add(warm)));
    let Some(last) = due.last().copied().filter(|_| requests > 0) else { return Err(LoadError::Nothing) };

    // No seed moves constant arrivals, so the nodes spread their starts over one gap between requests.
    let nodes = 1 + load.also_from.len() as u64;
    let stagger = offer.length.mul_f64(place as f64 / (nodes * requests) as f64);
    let schedule = Arc::new(Schedule {
        sent_at: due.iter().map(|_| AtomicU64::new(0)).collect(),
        due,
        give_up: last.saturating_add(SEND_WITHIN.as_nanos() as u64),
        warm,
        meter: from.meter.clone(),
        time: Time::of(from, LEAD + stagger),
    });
    let trial = Trial {
        times: IntervalHistograms::at_most(offer.intervals_max, offer.length),
        tail: Tail { window: offer.length, ..Tail::default() },
        ..Trial::new(load, 0)
    };
    let empty = Answers { trial, service: histogram(), quickest: Duration::MAX };

    let reading = Reading::now(from);
    let Sent { answers: Answers { mut trial, service, .. }, late, delays } = match to {
        Target::Process(to) => {
            let sizes = Sizes::of(load, seed);
            open_messages::send(from, *to, load.senders, sizes, &schedule, &empty, before_each).await?
        }
        Target::Client(client) => requests::open::send(from, client, &schedule, &empty, before_each).await?,
    };
    reading.since(load, from, 2 * trial.handled, &mut trial.figures);
    trial.elapsed = trial.elapsed.max(offer.length);

    for (due, sent_at) in schedule.due.iter().zip(&schedule.sent_at) {
        if *due >= warm && sent_at.load(Relaxed) != ANSWERED {
            trial.times.record_lost(Duration::from_nanos(due - warm));
        }
    }

    let reported = Percentiles::from(delays.as_ref().unwrap_or(&late));
    // In a simulation the generator takes no time, so only the scenario makes a task wait.
    let delays = delays.filter(|_| from.virtual_clock.is_none());
    trial.undelayed = delays.is_some().then(|| service.clone());
    trial.late = delays.or(Some(late));
    let figures = &mut trial.figures;
    figures.requests = requests;
    figures.errors = requests.saturating_sub(figures.replies);
    figures.offered_rate = requests as f64 / offer.length.as_secs_f64().max(f64::MIN_POSITIVE);
    figures.service_p99_us = Some(Percentiles::of(&service, figures.errors).p99_us);
    figures.send_delay_p99_us = Some(reported.p99_us);
    figures.send_delay_max_us = Some(reported.max_us);
    Ok(trial.finish())
}

/// Checks that the generator's delays are small beside the response times. Otherwise the trial has measured the generator.
///
/// # Errors
/// [`LoadError::Late`] if they are not.
pub(super) fn punctual(trial: &Trial) -> Result<(), LoadError> {
    // Without a response there is no time to spoil, and the user needs to know why the requests have failed.
    if trial.whole.is_empty() {
        return Ok(());
    }

    for quantile in QUANTILES {
        let response = Duration::from_nanos(trial.whole.value_at_quantile(quantile));
        let allowed = response.mul_f64(LATE_SHARE_MAX).max(LATE);
        let share = share_later_than(trial, allowed);
        // Late requests may take half of the places above the quantile.
        let are_many = share > (1.0 - quantile) / 2.0;
        // Among a hundred requests one is already many, although it need not move the quantile.
        let moves_it = trial.undelayed.as_ref().is_none_or(|times| {
            response > Duration::from_nanos(times.value_at_quantile(quantile)) + allowed / 2
        });
        if are_many && moves_it {
            let worst = Duration::from_secs_f64(trial.figures.send_delay_max_us.unwrap_or_default() / 1e6);
            return Err(LoadError::Late { share, allowed, worst });
        }
    }
    Ok(())
}

/// Counts the late requests as a hindrance, if they are enough to show in the p99.
pub(super) fn note_lateness(trial: &mut Trial) {
    let share = share_later_than(trial, LATE);
    if share > (1.0 - QUANTILES[2]) / 2.0 {
        let count = share * trial.late.as_ref().map_or(0, Histogram::len) as f64;
        trial.hindrances.add_many("a request left more than 1 ms late", count.round() as u64);
    }
}

fn share_later_than(trial: &Trial, delay: Duration) -> f64 {
    let Some(late) = &trial.late else { return 0.0 };
    let in_time = late.count_between(0, delay.as_nanos() as u64);
    (late.len() - in_time) as f64 / late.len().max(1) as f64
}
