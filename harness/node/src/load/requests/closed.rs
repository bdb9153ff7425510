//! Requests with a fixed number in flight: the next one begins when one ends, with an answer or without.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta_os::allocation::uncounted;
use regatta_scenario::model::{Amount, Load, LoadModel};
use tokio::task::JoinSet;

use super::requester::Requester;
use super::stopwatch::{Company, Stopwatch};
use crate::behaviour::work;
use crate::load::cost::Reading;
use crate::load::meter::Meter;
use crate::load::pacing::{Clock, Time};
use crate::load::source::Source;
use crate::load::trial::Trial;

/// A failed request holds its place for at least so long. A client that fails at once would otherwise take the processor from
/// the service, and in a simulation no time would pass.
const FAILURE_TIME_MIN: Duration = Duration::from_millis(1);

pub(in crate::load) async fn run(
    load: &Load,
    from: &Source,
    requester: &Arc<Requester>,
    in_flight: u64,
) -> Trial {
    let senders = load.senders.max(1);
    let warm = load.warmup.as_nanos() as u64;
    let until = match load.amount {
        Amount::Duration(length) => Until::Time(warm.saturating_add(length.as_nanos() as u64)),
        Amount::Messages(each) => Until::Requests(each.saturating_mul(senders)),
    };
    // A search for the saturation also tries one request at a time, but needs the rate that it has really reached.
    let is_alone = senders == 1 && load.model == LoadModel::Closed(vec![1]);
    let shared = Arc::new(Shared {
        company: if is_alone { Company::None } else { Company::Closed },
        requester: requester.clone(),
        time: Time::of(from, Duration::ZERO),
        warm,
        work: load.work,
        meter: from.meter.clone(),
        state: Mutex::new(State {
            trial: Trial::new(load, in_flight),
            until,
            before_warm: 0,
            closed_at: None,
            stood: 0,
            waited: 0,
        }),
    });

    let reading = Reading::now(from);
    let places: JoinSet<()> =
        uncounted(|| (0..senders * in_flight).map(|_| shared.clone().repeat()).collect());
    places.join_all().await;
    let hindered = requester.end_trial().await;

    let State { trial, before_warm, closed_at, stood, waited, .. } = &mut *shared.state.lock();
    let mut trial = std::mem::replace(trial, uncounted(|| Trial::new(load, in_flight)));
    reading.since(load, from, 2 * trial.handled, &mut trial.figures);
    trial.set_hindered(hindered);
    trial.figures.requests = trial.figures.replies + trial.figures.errors;
    // Without the time that measured requests have spent in the warm-up, a slow service would get too high a rate.
    let lead = Duration::from_nanos(*before_warm / (senders * in_flight).max(1));
    trial.elapsed = trial.elapsed.max(load.amount.length()) + lead;
    trial.tail.window = Duration::from_nanos(closed_at.unwrap_or_default().saturating_sub(warm));
    trial.tail.busy += Duration::from_nanos(*before_warm);

    // With one request at a time, the server is idle during a check. With more, no arithmetic gives the rate without checks.
    if is_alone {
        trial.tail.stood = Duration::from_nanos(*stood);
    } else {
        trial.waited_for_checks = Duration::from_nanos(*waited / (senders * in_flight).max(1));
    }
    trial.finish()
}

/// What the tasks of a trial share. Times are nanoseconds since its start.
struct Shared {
    requester: Arc<Requester>,
    company: Company,
    time: Time,
    /// When the warm-up ends.
    warm: u64,
    work: Duration,
    meter: Option<Arc<Meter>>,
    state: Mutex<State>,
}

struct State {
    trial: Trial,
    until: Until,
    /// The time that the measured requests together have spent in the warm-up.
    before_warm: u64,
    /// Since when no request may begin, once a place has found that out.
    closed_at: Option<u64>,
    /// The sums of these times of the measured [`Stopwatch`]es.
    stood: u64,
    waited: u64,
}

enum Until {
    Time(u64),
    /// So many measured requests are still to begin.
    Requests(u64),
}

impl Shared {
    async fn repeat(self: Arc<Self>) {
        loop {
            if !self.work.is_zero() {
                work::spin(self.work);
                // The executor must see what has happened to its sockets meanwhile, such as the close of a connection.
                tokio::task::yield_now().await;
            }
            let Some(begun) = self.begin() else { return };
            let mut watch = Stopwatch::since(&self.time, begun, self.company);
            let result = self.requester.request(&mut watch).await;
            let ended = self.time.now();
            uncounted(|| self.record(begun, ended, &result, &watch));

            let left = FAILURE_TIME_MIN.saturating_sub(Duration::from_nanos(ended - begun));
            if result.is_err() && !left.is_zero() {
                tokio::time::sleep(left).await;
            }
            // A function that never waits must not keep the other tasks from running.
            tokio::task::consume_budget().await;
        }
    }

    /// The time, if another request may begin.
    fn begin(&self) -> Option<u64> {
        let now = self.time.now();
        let State { trial, until, closed_at, .. } = &mut *self.state.lock();
        let closed = match until {
            Until::Time(end) if now >= *end => *end,
            Until::Requests(0) if now >= self.warm => now,
            Until::Requests(left) if now >= self.warm => {
                *left -= 1;
                return Some(now);
            }
            _ => return Some(now),
        };

        closed_at.get_or_insert(closed);
        trial.tail.places += 1;
        trial.tail.busy += Duration::from_nanos(now - self.warm);
        None
    }

    fn record(&self, begun: u64, ended: u64, result: &Result<(), String>, watch: &Stopwatch<'_>) {
        let State { trial, until, before_warm, closed_at, stood, waited } = &mut *self.state.lock();
        let took = ended - begun - watch.stood;
        if result.is_ok() {
            trial.handled += 1;
            self.meter.iter().for_each(|meter| meter.record(took));
        }

        // A request counts if it ends after the warm-up. So a stall that begins in the warm-up shows.
        if ended < self.warm {
            return;
        }
        if begun < self.warm {
            *before_warm += self.warm - begun;
            if let Until::Requests(left) = until {
                *left = left.saturating_sub(1);
            }
        }

        let measured = |at: u64| Duration::from_nanos(at.saturating_sub(self.warm));
        trial.elapsed = trial.elapsed.max(measured(ended));
        *stood += watch.stood.min(ended - self.warm);
        *waited += watch.waited.min(ended - self.warm);
        watch.add_to(&mut trial.named);
        match result {
            Ok(()) => {
                let is_in_window = match until {
                    Until::Time(end) => ended <= *end,
                    Until::Requests(_) => closed_at.is_none(),
                };
                trial.tail.replies_in_window += u64::from(is_in_window);
                trial.figures.replies += 1;
                trial.times.record(measured(ended), took);
            }
            Err(kind) => {
                trial.figures.errors += 1;
                trial.failures.add(kind, 1);
                trial.times.record_lost(measured(begun));
            }
        }
    }
}
