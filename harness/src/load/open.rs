//! Open loads: requests are sent at given times, and response times count from when a request was due.
//!
//! A dedicated thread sends them, or in a simulation a process ([`pacing`](super::pacing)); `senders` processes receive the
//! replies. A pause of the system delays every request that is due in it, so there is no coordinated omission to correct.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use regatta::{Context, Pid, Runtime, SendError};
use regatta_scenario::document::Percentiles;
use regatta_scenario::model::Load;
use regatta_scenario::random::Random;
use tokio::sync::oneshot;

use super::cost::Reading;
use super::error::LoadError;
use super::intervals::{IntervalHistograms, histogram};
use super::meter::Meter;
use super::pacing::{Clock, SystemClock, VirtualClock, blocking, pace};
use super::payload::Sizes;
use super::schedule::{self, Rates};
use super::source::{REPLY_WITHIN, Source};
use super::trial::Trial;
use crate::behaviour::message::{self, Kind, Message};
use crate::platform::wake_early;

/// From this lateness on, a request was sent late.
const LATE: Duration = Duration::from_millis(1);
/// The share of requests that may be late: half of what a p99 leaves out.
const LATE_SHARE_MAX: f64 = 0.005;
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
    /// The seed of the times and sizes.
    pub(super) seed: u64,
}

impl Offer {
    /// The load at this rate, for as long as it asks. Its id is the seed: both builds of a gate get the same traffic.
    pub(super) fn new(load: &Load, rate: f64) -> Self {
        Self::changing(load, Rates::steady(rate))
    }

    /// As [`new`](Self::new), at a rate that changes.
    pub(super) fn changing(load: &Load, rates: Rates) -> Self {
        let seed = Random::apart(1, &load.id).next_u64();
        Self { rates, warmup: load.warmup, length: load.length_at(rates.mean()), seed }
    }
}

/// What the generator and the collectors share. Times are nanoseconds since the start.
struct Schedule {
    time: Time,
    /// When each request is due.
    due: Vec<u64>,
    /// When each was sent, until it is [`ANSWERED`].
    sent_at: Vec<AtomicU64>,
    /// Requests that are due from here on are measured.
    warm: u64,
    meter: Option<Arc<Meter>>,
}

impl Schedule {
    fn now(&self) -> u64 {
        match &self.time {
            Time::Real(clock) => clock.now(),
            Time::Virtual(clock) => clock.now(),
        }
    }
}

/// The clock of a load.
#[derive(Clone)]
enum Time {
    Real(SystemClock),
    Virtual(VirtualClock),
}

impl Time {
    /// For a load that starts in a moment.
    fn of(from: &Source) -> Self {
        match &from.virtual_clock {
            Some(clock) => Self::Virtual(VirtualClock { clock: clock.clone(), start: clock.now() + LEAD }),
            None => Self::Real(SystemClock(Instant::now() + LEAD)),
        }
    }
}

/// Sends the requests of a schedule.
struct Generator<F> {
    runtime: Runtime,
    schedule: Arc<Schedule>,
    to: Pid,
    /// The processes that receive the replies, in turns.
    collectors: Vec<Pid>,
    sizes: Sizes,
    /// When a request that finds no room is given up.
    give_up: u64,
    before_each: F,
}

impl<F: FnMut(usize) + Send + 'static> Generator<F> {
    /// Starts to send. The result is how late the requests were.
    fn start(self, from: &Source) -> Result<oneshot::Receiver<Histogram<u64>>, LoadError> {
        match self.schedule.time.clone() {
            Time::Virtual(clock) => Ok(from.spawn(move |_| self.run(clock)).1),
            Time::Real(clock) => {
                let (done, late) = oneshot::channel();
                let generate = move || {
                    wake_early();
                    // The harness may have given up the run.
                    let _ = done.send(blocking(self.run(clock)));
                };
                let spawned = thread::Builder::new().name("load generator".to_owned()).spawn(generate);
                spawned.map_err(LoadError::Generator)?;
                Ok(late)
            }
        }
    }

    async fn run(self, clock: impl Clock) -> Histogram<u64> {
        let Self { runtime, schedule, to, collectors, sizes, give_up, mut before_each } = self;
        let mut buffer = Vec::new();
        let mut sent = vec![0; collectors.len()];

        let send = |index| {
            before_each(index);
            let collector = index % collectors.len();
            buffer.resize(sizes.of_number(index as u64), 0);
            message::seal(&mut buffer, Kind::Request, collectors[collector], index as u64);
            schedule.sent_at[index].store(schedule.now(), Relaxed);
            let result = runtime.try_send(to, buffer.clone());
            sent[collector] += u64::from(result.is_ok());
            !matches!(result, Err(SendError::Busy | SendError::MailboxFull))
        };
        let late = pace(&clock, &schedule.due, give_up, send).await;

        for (pid, sent) in collectors.into_iter().zip(sent) {
            // A collector that has ended needs no number.
            let _ = runtime.try_send(pid, message::write(Kind::Data, pid, sent, &[]));
        }
        late
    }
}

/// Runs the offer; [`punctual`] checks the generator. `before_each` runs before each request on the pacing thread, where a test
/// can stall it.
pub(super) async fn run(
    load: &Load,
    from: &Source,
    to: Pid,
    offer: Offer,
    before_each: impl FnMut(usize) + Send + 'static,
) -> Result<Trial, LoadError> {
    let mut random = Random::apart(offer.seed, "arrivals");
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
    let senders = (load.senders.max(1) as usize).min(due.len());
    let sent_at = due.iter().map(|_| AtomicU64::new(0)).collect();
    let schedule = Arc::new(Schedule { time: Time::of(from), due, sent_at, warm, meter: from.meter.clone() });
    let empty = Trial { times: IntervalHistograms::new(offer.length), ..Trial::new(load, 0) };
    let reading = Reading::now(from);
    let (pids, collectors): (Vec<Pid>, Vec<_>) = (0..senders)
        .map(|_| {
            let (schedule, trial) = (schedule.clone(), empty.clone());
            from.spawn(move |context| collect(context, schedule, trial))
        })
        .unzip();

    let generator = Generator {
        runtime: from.node.runtime().clone(),
        schedule: schedule.clone(),
        to,
        collectors: pids,
        sizes: Sizes::of(load, offer.seed),
        give_up: last.saturating_add(SEND_WITHIN.as_nanos() as u64),
        before_each,
    };
    let late = generator.start(from)?.await?;

    let (mut trial, mut service) = (empty, histogram());
    for collector in collectors {
        let (one, one_service) = collector.await?;
        trial.add(&one);
        // Both have the same bounds, so nothing can be out of range.
        let _ = service.add(one_service);
    }
    reading.since(from, 2 * trial.handled, &mut trial.figures);
    trial.elapsed = trial.elapsed.max(offer.length);

    for (due, sent_at) in schedule.due.iter().zip(&schedule.sent_at) {
        if *due >= warm && sent_at.load(Relaxed) != ANSWERED {
            trial.times.record_lost(Duration::from_nanos(due - warm));
        }
    }

    let on_time = late.count_between(0, LATE.as_nanos() as u64);
    trial.late_share = (late.len() - on_time) as f64 / late.len().max(1) as f64;
    let late = Percentiles::from(&late);
    let figures = &mut trial.figures;
    figures.requests = requests;
    figures.errors = requests.saturating_sub(figures.replies);
    figures.offered_rate = requests as f64 / offer.length.as_secs_f64().max(f64::MIN_POSITIVE);
    figures.service_p99_us = Percentiles::of(&service, figures.errors).p99_us;
    (figures.send_delay_p99_us, figures.send_delay_max_us) = (late.p99_us, late.max_us);
    Ok(trial.finish())
}

/// Checks that the generator was in time. If it was late, the trial measured the generator's own stall.
///
/// # Errors
/// [`LoadError::Late`] if it was not.
pub(super) fn punctual(trial: &Trial) -> Result<(), LoadError> {
    if trial.late_share <= LATE_SHARE_MAX {
        return Ok(());
    }
    let worst = Duration::from_secs_f64(trial.figures.send_delay_max_us / 1e6);
    Err(LoadError::Late { share: trial.late_share, worst })
}

/// Receives the replies to one sender's requests. Returns the trial, and the times since requests were actually sent.
async fn collect(mut context: Context, schedule: Arc<Schedule>, mut trial: Trial) -> (Trial, Histogram<u64>) {
    let mut service = histogram();
    // The generator tells at its end how many requests it has sent.
    let mut sent = None;
    while sent.is_none_or(|sent| trial.handled < sent) {
        let Some(received) = context.recv_timeout(REPLY_WITHIN).await else {
            if sent.is_some() {
                break;
            }
            continue;
        };
        let now = schedule.now();
        let Some(Message { kind, number, .. }) = received.message().and_then(Message::read) else { continue };
        if kind == Kind::Data {
            sent = Some(number);
        }
        let index = number as usize;
        let Some(due) = schedule.due.get(index).filter(|_| kind == Kind::Reply) else { continue };
        let sent_at = schedule.sent_at[index].swap(ANSWERED, Relaxed);
        // A second reply to one request must not make up for a lost one.
        if sent_at == ANSWERED {
            continue;
        }
        trial.handled += 1;
        if let Some(meter) = &schedule.meter {
            meter.record(now.saturating_sub(*due));
        }
        if *due >= schedule.warm {
            trial.figures.replies += 1;
            trial.elapsed = Duration::from_nanos(now.saturating_sub(schedule.warm));
            trial.times.record(trial.elapsed, now.saturating_sub(*due));
            service.saturating_record(now.saturating_sub(sent_at).max(1));
        }
    }
    (trial, service)
}
