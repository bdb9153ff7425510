//! Keeps the inspection of responses out of the response times.
//!
//! The caller's stopwatch stands meanwhile. That is not enough for a large body or a slow check, which would delay the other requests on
//! the executor. So a thread of its own inspects those, and the operation waits for that only if it needs the result.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use std::{io, thread};

use regatta_os::allocation::uncounted;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::body;
use super::inspect::{Inspection, Taken};
use super::plan::Planned;
use crate::http::BODY_BYTES_MAX;
use crate::load::requests::stopwatch::{Company, Stopwatch};

/// A smaller body is inspected sooner than the thread would wake.
const SMALL_BYTES_MAX: usize = 8 << 10;
/// A check that takes longer goes to the thread too. A single one may only have been interrupted.
const SLOW: Duration = Duration::from_micros(250);
const SLOW_IN_A_ROW: u64 = 2;
/// The bodies that wait for the thread, and their bytes. Any single body fits.
const WAITING_MAX: u32 = 256;
const WAITING_BYTES_MAX: u32 = BODY_BYTES_MAX as u32;

pub(super) struct Inspector {
    /// `None` in a simulation, where work takes no time.
    to_thread: Option<mpsc::Sender<Job>>,
    /// A permit for each byte that may still wait.
    room: Arc<Semaphore>,
}

struct Job {
    inspection: Inspection,
    request: Arc<Planned>,
    done: oneshot::Sender<Option<Taken>>,
    _room: OwnedSemaphorePermit,
}

/// What has become of an inspection.
pub(super) enum Inspected {
    Right(Taken),
    Wrong,
    /// It goes on without its operation.
    Later,
    /// It had no room.
    Dropped,
}

impl Inspector {
    pub(super) fn new(has_thread: bool) -> io::Result<Self> {
        let start = || {
            let (to_thread, jobs) = mpsc::channel::<Job>();
            let work = move || {
                for job in jobs {
                    // The operation need not wait for the result.
                    let _ = job.done.send(judge(&job.inspection, &job.request, true));
                }
            };
            thread::Builder::new().name("inspector".to_owned()).spawn(|| uncounted(work)).map(|_| to_thread)
        };
        let room = Arc::new(Semaphore::new(WAITING_BYTES_MAX as usize));
        Ok(Self { to_thread: has_thread.then(start).transpose()?, room })
    }

    pub(super) async fn inspect(
        &self,
        inspection: Inspection,
        request: &Arc<Planned>,
        is_awaited: bool,
        watch: &mut Stopwatch<'_>,
    ) -> Inspected {
        let reply = &inspection.reply;
        let is_large =
            request.reads_body() && (reply.body.len() > SMALL_BYTES_MAX || body::is_packed(&reply.headers));
        let is_long = is_large || request.slow_checks.load(Relaxed) >= SLOW_IN_A_ROW;
        let Some(to_thread) = self.to_thread.as_ref().filter(|_| is_long && watch.company != Company::None)
        else {
            return watch.without(move || judge(&inspection, request, self.to_thread.is_some())).into();
        };

        let bytes = (reply.body.len() as u32).max(WAITING_BYTES_MAX / WAITING_MAX);
        let room = match self.room.clone().try_acquire_many_owned(bytes) {
            Ok(room) => room,
            // Further operations would begin, and their bodies would pile up.
            Err(_) if watch.company == Company::Open => return Inspected::Dropped,
            Err(_) => {
                watch.wait(self.room.clone().acquire_many_owned(bytes)).await.expect("it is never closed")
            }
        };

        let (done, result) = oneshot::channel();
        let job = Job { inspection, request: request.clone(), done, _room: room };
        watch.without(|| to_thread.send(job).expect("the thread lives as long as its sender"));
        if is_awaited {
            watch.wait(result).await.expect("an inspection does not panic").into()
        } else {
            Inspected::Later
        }
    }

    /// Waits until every response so far is inspected.
    pub(super) async fn finish(&self) {
        drop(self.room.acquire_many(WAITING_BYTES_MAX).await);
    }
}

/// In real time, this also notes whether the request's checks are slow.
fn judge(inspection: &Inspection, request: &Planned, is_real_time: bool) -> Option<Taken> {
    let begun = is_real_time.then(Instant::now);
    let taken = inspection.judge(request);
    if begun.is_some_and(|begun| begun.elapsed() > SLOW) {
        request.slow_checks.fetch_add(1, Relaxed);
    } else {
        request.slow_checks.store(0, Relaxed);
    }
    taken
}

impl From<Option<Taken>> for Inspected {
    fn from(taken: Option<Taken>) -> Self {
        taken.map_or(Self::Wrong, Self::Right)
    }
}
