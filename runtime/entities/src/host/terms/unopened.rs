//! The shards whose names this node holds, and that are not open.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Semaphore;

pub(crate) struct Unopened {
    /// A turn to claim a shard in the store.
    pub(crate) claims: Semaphore,
    failing: Mutex<BTreeMap<u32, Failing>>,
    /// The latest error of any shard, and until when it counts.
    last_error: Mutex<Option<(String, Instant)>>,
    has_opened: AtomicBool,
}

/// A shard whose tries to open have all failed.
#[derive(Clone)]
pub(crate) struct Failing {
    pub(crate) shard: u32,
    since: Instant,
    /// That of the latest try.
    pub(crate) error: String,
}

/// The tries to open one shard. It is listed from its first failure until this is dropped, also by the end of its process.
pub(crate) struct Opening<'a> {
    unopened: &'a Unopened,
    shard: u32,
}

impl Unopened {
    pub(crate) const fn begin(&self, shard: u32) -> Opening<'_> {
        Opening { unopened: self, shard }
    }

    /// The first shard that has failed for at least this long.
    pub(crate) fn failing_for(&self, time: Duration, now: Instant) -> Option<Failing> {
        self.failing.lock().values().find(|failing| now >= failing.since + time).cloned()
    }

    /// The latest error, if the node has lately tried to open shards, and has never succeeded.
    pub(crate) fn has_only_failed(&self, now: Instant) -> Option<String> {
        if self.has_opened.load(Relaxed) {
            return None;
        }
        self.last_error.lock().clone().filter(|(_, until)| now < *until).map(|(error, _)| error)
    }

    /// Lets the latest error count until the node tries again.
    pub(crate) fn pause_until(&self, end: Instant) {
        if let Some((_, until)) = &mut *self.last_error.lock() {
            *until = end + ERROR_COUNTS;
        }
    }
}

impl Default for Unopened {
    fn default() -> Self {
        Self {
            claims: Semaphore::new(CLAIMS_MAX),
            failing: Mutex::default(),
            last_error: Mutex::default(),
            has_opened: false.into(),
        }
    }
}

impl Opening<'_> {
    pub(crate) fn failed(&self, error: String, now: Instant) {
        *self.unopened.last_error.lock() = Some((error.clone(), now + ERROR_COUNTS));

        let shard = self.shard;
        let mut failing = self.unopened.failing.lock();
        let since = failing.get(&shard).map_or(now, |before| before.since);
        failing.insert(shard, Failing { shard, since, error });
    }

    pub(crate) fn succeeded(self) {
        self.unopened.has_opened.store(true, Relaxed);
    }
}

impl Drop for Opening<'_> {
    fn drop(&mut self) {
        self.unopened.failing.lock().remove(&self.shard);
    }
}

/// Longer than the next try takes. Not for ever, because a node may never be given another shard.
const ERROR_COUNTS: Duration = Duration::from_secs(10);
/// A store answers claims one after the other. With 5 ms for each, those of ten kinds still end within the 5 s of an operation.
const CLAIMS_MAX: usize = 64;
