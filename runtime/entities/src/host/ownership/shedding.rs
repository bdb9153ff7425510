//! When a host may give shards up to even out the loads.
//!
//! A shard is unavailable while it moves. If the host that should get it cannot, such as one without votes, the shard comes back.
//! So a host goes on at its full pace only while the loads become more even.

use std::time::{Duration, Instant};

use regatta::Pid;

use crate::host::peers::reach::BackOff;

pub(crate) struct Shedding {
    not_before: Instant,
    /// The hosts, and how uneven their loads were when this one last gave shards up.
    last: Option<(Vec<Pid>, usize)>,
    back_off: BackOff,
}

impl Shedding {
    pub(crate) fn new(now: Instant) -> Self {
        Self { not_before: now + SHED_EVERY, last: None, back_off: BackOff::default() }
    }

    /// Whether a host with a surplus gives shards up now.
    pub(crate) fn allows(&mut self, hosts: Vec<Pid>, unevenness: usize, now: Instant) -> bool {
        if now < self.not_before {
            return false;
        }
        if self.last.take().is_some_and(|(same, before)| same == hosts && before <= unevenness) {
            self.not_before = now + self.back_off.next(now);
            self.back_off.ended(self.not_before);
            return false;
        }

        self.last = Some((hosts, unevenness));
        self.not_before = now + SHED_EVERY;
        true
    }

    /// All loads are within their bounds.
    pub(crate) fn settled(&mut self) {
        self.last = None;
    }
}

/// Time for the new owner to claim, so that only a few shards are on their way at once.
const SHED_EVERY: Duration = Duration::from_millis(200);
