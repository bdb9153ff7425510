//! Whether the store has just been found to have no message and no effect at all. Then no kind has to poll for its own.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::state::POLL_EVERY;
use crate::host::Host;
use crate::time::sleep;

#[derive(Default)]
pub(crate) struct Emptiness {
    counts: Mutex<Counts>,
    ended: Notify,
}

#[derive(Default)]
struct Counts {
    /// When the last count began, if it has found nothing.
    empty_at: Option<Instant>,
    /// When the latest count began, which may still be under way.
    begun_at: Option<Instant>,
}

impl Emptiness {
    /// Whether the store has been empty at a recent count. A count that fails or hangs ends that.
    pub(crate) fn holds(&self, now: Instant) -> bool {
        self.until().is_some_and(|until| now < until)
    }

    /// Whether the caller should count now. While the store is empty, one count serves all kinds.
    pub(crate) fn begin_count(&self, now: Instant) -> bool {
        let holds = self.holds(now);
        let mut counts = self.counts.lock();
        let is_due = !holds || counts.begun_at.is_none_or(|at| now >= at + POLL_EVERY);
        if is_due {
            counts.begun_at = Some(now);
        }
        is_due
    }

    pub(crate) fn end_count(&self, begun: Instant, is_empty: bool) {
        self.counts.lock().empty_at = is_empty.then_some(begun);
        if !is_empty {
            self.ended.notify_waiters();
        }
    }

    /// Returns once the store may have a message or an effect.
    pub(crate) async fn ended(&self, host: &Host) {
        loop {
            let ended = self.ended.notified();
            let now = host.now();
            let Some(until) = self.until().filter(|until| now < *until) else { return };
            tokio::select! {
                biased;
                () = ended => {}
                () = sleep(&host.runtime, until - now) => {}
            }
        }
    }

    fn until(&self) -> Option<Instant> {
        self.counts.lock().empty_at.map(|at| at + POLL_EVERY + COUNT_WITHIN)
    }
}

/// For the next count to begin and return. With a slower store, each kind polls by itself.
const COUNT_WITHIN: Duration = Duration::from_millis(200);
