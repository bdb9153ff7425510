//! Requests at given times. The generator starts a task for each, and waits for none.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use hdrhistogram::Histogram;
use parking_lot::Mutex;
use regatta_os::allocation::uncounted;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use super::requester::Requester;
use super::stopwatch::{Company, Stopwatch};
use crate::load::error::LoadError;
use crate::load::intervals::histogram;
use crate::load::open::{Answers, Schedule, Sent};
use crate::load::pacing::{Clock, pace};
use crate::load::source::Source;

/// Bounds the memory of a load whose server stalls. Further requests wait, and that counts as their response time.
const UNDER_WAY_MAX: u32 = 65_536;

pub(in crate::load) async fn send(
    from: &Source,
    requester: &Arc<Requester>,
    schedule: &Arc<Schedule>,
    empty: &Answers,
    mut before_each: impl FnMut(usize) + Send + 'static,
) -> Result<Sent, LoadError> {
    let shared = Arc::new(Shared {
        requester: requester.clone(),
        schedule: schedule.clone(),
        answers: Mutex::new(empty.clone()),
        delays: Mutex::new(histogram()),
    });
    let room = Arc::new(Semaphore::new(UNDER_WAY_MAX as usize));

    let begin = {
        let (shared, room, executor) = (shared.clone(), room.clone(), Handle::current());
        move |index: usize| {
            before_each(index);
            let Ok(place) = room.clone().try_acquire_owned() else { return false };
            let shared = shared.clone();
            let request = async move {
                shared.request(index).await;
                drop(place);
            };
            drop(uncounted(|| executor.spawn(request)));
            true
        }
    };
    let own = schedule.clone();
    let generator = async move { pace(&own.time, &own.due, own.give_up, begin).await };
    let late = schedule.time.start(from, generator)?.await?;

    // Each request ends within its timeout.
    drop(room.acquire_many(UNDER_WAY_MAX).await);
    let mut answers = std::mem::replace(&mut *shared.answers.lock(), empty.clone());
    let trial = &mut answers.trial;
    let unsent = schedule.measured() - trial.figures.replies - trial.failures.total();
    trial.failures.add("not sent, because the load was too far behind", unsent);
    trial.set_hindered(requester.end_trial().await);
    let delays = Some(shared.delays.lock().clone());
    Ok(Sent { answers, late, delays })
}

/// What the tasks of a trial share.
struct Shared {
    requester: Arc<Requester>,
    schedule: Arc<Schedule>,
    answers: Mutex<Answers>,
    /// How long after it was due each request's task began.
    delays: Mutex<Histogram<u64>>,
}

impl Shared {
    async fn request(&self, index: usize) {
        let Self { requester, schedule, delays, .. } = self;
        let (due, begun) = (schedule.due[index], schedule.time.now());
        schedule.sent_at[index].store(begun, Relaxed);
        delays.lock().saturating_record(begun.saturating_sub(due).max(1));
        let mut watch = Stopwatch::since(&schedule.time, due, Company::Open);
        let result = requester.request(&mut watch).await;
        uncounted(|| self.record(index, result, &watch));
    }

    fn record(&self, index: usize, result: Result<(), String>, watch: &Stopwatch<'_>) {
        let Self { schedule, answers, .. } = self;
        let now = watch.now();

        if schedule.is_measured(index) {
            watch.add_to(&mut answers.lock().trial.named);
        }
        match result {
            Ok(()) => answers.lock().record(schedule, index, now),
            Err(kind) if schedule.is_measured(index) => answers.lock().trial.failures.add(&kind, 1),
            Err(_) => {}
        }
    }
}
