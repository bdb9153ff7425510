//! When to dial an unreachable node again.
//!
//! The pauses grow from 50 ms to a second, and to half a minute after ten minutes. They are randomised to
//! spread the dials of many nodes. If two nodes want to dial each other, the one with the greater name waits
//! a little, so that usually only one of them dials. If both do, one handshake is wasted: the nodes keep one
//! connection (see [`peers`](super::peers)).
//!
//! Those pauses suit a few lost nodes. A node that has lost many keeps them for the [`RECENT_MAX`] that it lost
//! last. For the others the pause is a quarter of their absence, up to five minutes. One connection across a healed
//! partition is enough, because its gossip makes both ends dial the rest at once.

use std::time::{Duration, Instant};

/// The first pause, before randomisation.
const PAUSE_FIRST: Duration = Duration::from_millis(50);
/// The longest pause during the first ten minutes.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The pause after [`PATIENT_AFTER`], or after the peer refused the connection.
const PAUSE_PATIENT: Duration = Duration::from_secs(30);
/// How long a node is dialled frequently.
const PATIENT_AFTER: Duration = Duration::from_secs(600);
/// How many lost nodes are dialled with the pauses above. A cluster of nine never has more.
pub(crate) const RECENT_MAX: usize = 8;
/// Any other lost node has a pause of its absence divided by this, so its dials grow with the logarithm of the time.
const ABSENCE_DIVISOR: u32 = 4;
/// The longest such pause: how long a node that returns and dials no member can stay unnoticed.
const PAUSE_RARE: Duration = Duration::from_secs(300);
/// How long the node with the greater name waits before its first dial.
const HEAD_START: Duration = Duration::from_millis(200);

/// Dials to one node since it became unreachable.
#[derive(Debug, Clone)]
pub(crate) struct Backoff {
    since: Instant,
    attempts: u32,
}

impl Backoff {
    pub(crate) fn new(now: Instant) -> Self {
        Self { since: now, attempts: 0 }
    }

    /// Number of dials so far.
    pub(crate) fn attempts(&self) -> u32 {
        self.attempts
    }

    /// Counts a dial.
    pub(crate) fn dialed(&mut self) {
        self.attempts = self.attempts.saturating_add(1);
    }

    /// When to dial first. `yields`: whether this node has the greater name.
    pub(crate) fn first(&self, yields: bool, random: &mut fastrand::Rng) -> Instant {
        let base = if yields { HEAD_START } else { Duration::ZERO };
        self.since + base + chance(PAUSE_FIRST, random)
    }

    /// When to dial again after a failed dial. `refused`: whether the peer refused the connection.
    pub(crate) fn next(&self, now: Instant, refused: bool, random: &mut fastrand::Rng) -> Instant {
        if planted!(NoRedial) {
            return now + PATIENT_AFTER;
        }
        now + with_jitter(self.pause(now, refused), random)
    }

    /// As [`next`](Self::next), for a node that is not among the [`RECENT_MAX`] that were lost last.
    pub(crate) fn next_rare(&self, now: Instant, refused: bool, random: &mut fastrand::Rng) -> Instant {
        let absence = now.saturating_duration_since(self.since);
        let pause = (absence / ABSENCE_DIVISOR).clamp(self.pause(now, refused), PAUSE_RARE);
        now + with_jitter(pause, random)
    }

    fn pause(&self, now: Instant, refused: bool) -> Duration {
        if refused || now.saturating_duration_since(self.since) >= PATIENT_AFTER {
            PAUSE_PATIENT
        } else {
            // After six doublings the pause is at its maximum.
            (PAUSE_FIRST * (1 << self.attempts.min(6))).min(PAUSE_MAX)
        }
    }
}

/// Between half of `pause` and all of it.
fn with_jitter(pause: Duration, random: &mut fastrand::Rng) -> Duration {
    pause / 2 + chance(pause / 2, random)
}

/// A random duration up to `max`.
fn chance(max: Duration, random: &mut fastrand::Rng) -> Duration {
    max.mul_f64(random.f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start() -> Instant {
        #[expect(clippy::disallowed_methods, reason = "a test needs a start time")]
        Instant::now()
    }

    #[test]
    fn pauses_grow_to_one_second_and_after_ten_minutes_to_thirty() {
        let (start, mut random) = (start(), fastrand::Rng::with_seed(1));
        let mut backoff = Backoff::new(start);
        let mut now = backoff.first(false, &mut random);
        assert!(now - start <= PAUSE_FIRST);
        let mut pauses = Vec::new();
        while now - start < Duration::from_secs(900) {
            backoff.dialed();
            let next = backoff.next(now, false, &mut random);
            pauses.push((now - start, next - now));
            now = next;
        }
        for (at, pause) in &pauses {
            let max = if *at < PATIENT_AFTER { PAUSE_MAX } else { PAUSE_PATIENT };
            assert!(*pause <= max, "{pause:?} at {at:?}");
            assert!(*at < Duration::from_secs(5) || *pause >= max / 2, "{pause:?} at {at:?}");
        }
        let early = pauses.iter().filter(|(at, _)| *at < Duration::from_secs(1)).count();
        assert!(early >= 3, "several dials in the first second: {early}");
        assert!(pauses.len() < 1_300, "and about one in each later one: {}", pauses.len());
    }

    #[test]
    fn the_node_with_the_greater_name_dials_later() {
        let mut random = fastrand::Rng::with_seed(1);
        let backoff = Backoff::new(start());
        for _ in 0..100 {
            assert!(backoff.first(false, &mut random) < backoff.first(true, &mut random));
        }
    }

    #[test]
    fn a_refused_dial_is_retried_slowly() {
        let (start, mut random) = (start(), fastrand::Rng::with_seed(1));
        assert!(Backoff::new(start).next(start, true, &mut random) >= start + PAUSE_PATIENT / 2);
    }
}
