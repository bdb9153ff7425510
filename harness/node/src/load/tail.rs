//! The time over which a trial's rate is computed, if some requests outlast the trial.
//!
//! A trial waits for its last reply, but sends nothing meanwhile. One slow request would otherwise book all that idle time
//! to the service.

use std::time::Duration;

/// What a trial notes beside its replies and the time of the last one.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Tail {
    /// The time in which it started requests.
    pub(super) window: Duration,
    /// The replies that arrived in that time.
    pub(super) replies_in_window: u64,
    /// The requests that a closed load keeps in flight.
    pub(super) places: u64,
    /// For how long those places were in use, all together.
    pub(super) busy: Duration,
    /// For how long the only place of a closed load was busy with checks.
    pub(super) stood: Duration,
}

impl Tail {
    /// Adds that of another sender.
    pub(super) fn add(&mut self, other: &Self) {
        self.window = self.window.max(other.window);
        self.replies_in_window += other.replies_in_window;
        self.places += other.places;
        self.busy += other.busy;
    }

    /// The time for so many replies, of which the last arrived after `elapsed`.
    pub(super) fn shorten(&self, elapsed: Duration, replies: u64) -> Duration {
        if self.replies_in_window == 0 {
            return elapsed;
        }
        // A queue that drains answers as fast after the window as within it, and then nothing is taken off.
        let at_pace_of_window = self.window.mul_f64(replies as f64 / self.replies_in_window as f64);
        // A slow request still counts for its own place. So a stall that holds up all requests counts in full.
        let of_each_place = self.busy.checked_div(self.places as u32).unwrap_or_default();
        at_pace_of_window.max(of_each_place).min(elapsed).saturating_sub(self.stood)
    }
}
