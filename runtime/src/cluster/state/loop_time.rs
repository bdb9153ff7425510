//! How busy the network loop is. A node has one, so its traffic with all peers together is limited to what one core can do.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::concerns::{Concern, Concerns};

/// Long enough that a burst is no concern.
const WINDOW: Duration = Duration::from_secs(10);
/// From here on, datagrams wait for the loop several times as long as it needs for them.
const CONCERN_FROM: f64 = 0.8;
/// A longer turn has met a blocked worker or a stopped OS process, which says nothing about the traffic.
const TURN_MAX: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(crate) struct LoopTime {
    /// Since the window began.
    busy_ns: AtomicU64,
    window: Mutex<Window>,
}

#[derive(Debug, Default)]
struct Window {
    begun: Option<Instant>,
    /// The busy share of the one before.
    last_share: f64,
}

impl LoopTime {
    pub(crate) fn add(&self, turn: Duration) {
        self.busy_ns.fetch_add(turn.min(TURN_MAX).as_nanos() as u64, Relaxed);
    }

    /// From 0 to 1, in the last window that has ended.
    pub(crate) fn share(&self) -> f64 {
        self.window.lock().last_share
    }

    /// Ends the window if it is due.
    pub(crate) fn review(&self, now: Instant, concerns: &Concerns) {
        let mut window = self.window.lock();
        let length = now.saturating_duration_since(*window.begun.get_or_insert(now));
        if length < WINDOW {
            return;
        }
        let share = Duration::from_nanos(self.busy_ns.swap(0, Relaxed)).div_duration_f64(length).min(1.0);
        *window = Window { begun: Some(now), last_share: share };
        drop(window);

        if share < CONCERN_FROM {
            return concerns.clear(Concern::NetworkLoop);
        }
        let text = format!(
            "its one network loop, which also runs short handlers, is busy {:.0} % of the time; add nodes, or send fewer messages",
            share * 100.0
        );
        concerns.raise(Concern::NetworkLoop, text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loop_that_is_busy_for_a_window_is_a_concern_and_one_long_turn_is_not() {
        let concerns = Concerns::new("n".parse().expect("it is a name"));
        let time = LoopTime::default();
        let begun = Instant::now();
        time.review(begun, &concerns);

        (0..9_000).for_each(|_| time.add(Duration::from_millis(1)));
        time.review(begun + WINDOW / 2, &concerns);
        assert!(concerns.all().is_empty());
        time.review(begun + WINDOW, &concerns);
        assert!(concerns.all()[&Concern::NetworkLoop].contains("busy 90 %"));

        time.add(WINDOW);
        time.review(begun + 2 * WINDOW, &concerns);
        assert!(concerns.all().is_empty() && (time.share() - 0.01).abs() < 1e-9);
    }
}
