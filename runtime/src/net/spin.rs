//! Whether an idle loop should look again at once, or sleep.
//!
//! Waking a sleeping core costs tens of microseconds, more than a message's whole journey. So while messages
//! follow each other closely, the loop looks again and again for a bounded time before it sleeps, like the
//! BEAM's schedulers and KVM's halt polling. It learns from the gaps between two pieces of work: spinning
//! would have saved the sleep in each gap shorter than the bound. Where most gaps are longer it does not spin
//! at all, and an idle node costs nothing.
//!
//! This is only the decision: it takes times and returns a verdict.

use std::time::{Duration, Instant};

/// Upper bound of the score. The higher, the longer a loop keeps spinning after messages stop.
const SCORE_MAX: u32 = 16;
/// Score from which the loop spins.
const SCORE_SPIN: u32 = 8;
/// What a long gap subtracts, where a short one adds one: spinning pays while at least two gaps in three are
/// short.
const SCORE_LOST: u32 = 2;
/// If two looks are further apart than this, other threads want the core, and the loop stops spinning.
const CROWDED: Duration = Duration::from_micros(250);

/// Decides by the gaps between pieces of work.
#[derive(Debug)]
pub(super) struct Spin {
    max: Duration,
    score: u32,
    /// When the loop ran out of work.
    idle_since: Option<Instant>,
    /// The last look that found nothing.
    looked: Option<Instant>,
}

impl Spin {
    /// Spins for at most `max` before a sleep, or up to twice as long for a timer that is due by then. Zero
    /// never spins.
    pub(super) fn new(max: Duration) -> Self {
        Self { max, score: 0, idle_since: None, looked: None }
    }

    /// Whether it ever spins.
    pub(super) fn is_enabled(&self) -> bool {
        !self.max.is_zero()
    }

    /// Whether a look has found nothing since the loop last had work.
    pub(super) fn looked(&self) -> bool {
        self.looked.is_some()
    }

    /// The loop had work.
    pub(super) fn worked(&mut self, now: Instant) {
        self.looked = None;
        let Some(since) = self.idle_since.take() else { return };
        if now.saturating_duration_since(since) <= self.max {
            self.score = (self.score + 1).min(SCORE_MAX);
        } else {
            self.score = self.score.saturating_sub(SCORE_LOST);
        }
    }

    /// There is more work than one spinning thread should handle: learns anew.
    pub(super) fn crowded(&mut self) {
        (self.score, self.looked, self.idle_since) = (0, None, None);
    }

    /// Whether a loop with nothing to do looks again at once. Called once per look.
    ///
    /// `due` is the next timer. If it is due soon after the bound, the loop spins until then: a sleeping
    /// loop's timers are up to a millisecond late.
    pub(super) fn goes_on(&mut self, now: Instant, due: Option<Instant>) -> bool {
        if !self.is_enabled() {
            return false;
        }
        let since = *self.idle_since.get_or_insert(now);
        let soon = self.max..=self.max.saturating_mul(2);
        let due = due.map(|due| due.saturating_duration_since(since)).filter(|due| soon.contains(due));
        if self.score < SCORE_SPIN || now.saturating_duration_since(since) > due.unwrap_or(self.max) {
            self.looked = None;
            return false;
        }
        let passed = self.looked.replace(now).map(|looked| now.saturating_duration_since(looked));
        // A clock that a test controls stands still until the loop sleeps, and would never reach the bound.
        let stops = passed.is_some_and(|passed| passed.is_zero() || passed > CROWDED);
        if stops {
            self.score = 0;
        }
        !stops
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX: Duration = Duration::from_micros(100);

    /// One gap, from running out of work to the next piece of it; returns how long the loop spun.
    fn gap(spin: &mut Spin, now: &mut Instant, length: Duration) -> Duration {
        let began = *now;
        let mut spun = Duration::ZERO;
        while spin.goes_on(*now, None) && *now - began < length {
            *now += Duration::from_micros(1);
            spun = *now - began;
        }
        *now = began + length;
        spin.worked(*now);
        spun
    }

    fn spun(spin: &mut Spin, now: &mut Instant, gaps: u32, length: Duration) -> Duration {
        (0..gaps).map(|_| gap(spin, now, length)).sum()
    }

    #[test]
    fn a_loop_whose_gaps_are_short_spins_through_them() {
        let (mut spin, mut now) = (Spin::new(MAX), Instant::now());
        let short = Duration::from_micros(40);
        assert_eq!(spun(&mut spin, &mut now, SCORE_SPIN, short), Duration::ZERO, "it learns first");
        assert_eq!(spun(&mut spin, &mut now, 10, short), 10 * short);
    }

    #[test]
    fn a_loop_whose_gaps_are_long_does_not_spin() {
        let (mut spin, mut now) = (Spin::new(MAX), Instant::now());
        assert_eq!(spun(&mut spin, &mut now, 1_000, 2 * MAX), Duration::ZERO);
    }

    #[test]
    fn a_loop_that_falls_quiet_stops_after_a_few_bounded_spins() {
        let (mut spin, mut now) = (Spin::new(MAX), Instant::now());
        spun(&mut spin, &mut now, 1_000, Duration::from_micros(10));
        let spun = spun(&mut spin, &mut now, 1_000, Duration::from_millis(1));
        assert!(spun <= (SCORE_MAX - SCORE_SPIN) * (MAX + Duration::from_micros(1)), "{spun:?}");
    }

    #[test]
    fn it_spins_on_for_a_timer_that_is_due_soon_after_the_bound() {
        let (mut spin, mut now) = (Spin::new(MAX), Instant::now());
        spun(&mut spin, &mut now, 1_000, Duration::from_micros(10));
        let began = now;
        for (due, stays) in [(MAX * 2, true), (MAX * 2 + Duration::from_nanos(1), false)] {
            let mut looks = (0..=20u32).map(|part| began + MAX * part / 10);
            assert_eq!(looks.all(|now| spin.goes_on(now, Some(began + due))), stays);
            assert!(!spin.goes_on(began + due + Duration::from_nanos(1), Some(began + due)));
        }
    }

    #[test]
    fn an_infinite_bound_is_allowed() {
        let (mut spin, mut now) = (Spin::new(Duration::MAX), Instant::now());
        spun(&mut spin, &mut now, 1_000, Duration::from_micros(10));
        assert!(spin.goes_on(now, Some(now + Duration::from_secs(3_600))));
    }

    #[test]
    fn an_occasional_short_gap_does_not_make_it_spin() {
        let (mut spin, mut now) = (Spin::new(MAX), Instant::now());
        for _ in 0..1_000 {
            let spun = gap(&mut spin, &mut now, MAX / 2) + gap(&mut spin, &mut now, 2 * MAX);
            assert_eq!(spun, Duration::ZERO);
        }
    }

    #[test]
    fn a_loop_that_does_not_get_its_core_stops_spinning() {
        let (mut spin, mut now) = (Spin::new(Duration::from_millis(10)), Instant::now());
        spun(&mut spin, &mut now, 1_000, Duration::from_micros(10));
        assert!(spin.goes_on(now, None));
        assert!(!spin.goes_on(now + 2 * CROWDED, None), "another thread ran in between");
        spin.worked(now + 3 * CROWDED);
        assert!(!spin.goes_on(now + 4 * CROWDED, None), "it learns anew");
    }

    #[test]
    fn a_loop_whose_clock_stands_still_stops_spinning() {
        let (mut spin, mut now) = (Spin::new(MAX), Instant::now());
        spun(&mut spin, &mut now, 1_000, Duration::from_micros(10));
        assert!(spin.goes_on(now, None));
        assert!(!spin.goes_on(now, None));
    }

    #[test]
    fn a_bound_of_zero_never_spins() {
        let (mut spin, mut now) = (Spin::new(Duration::ZERO), Instant::now());
        assert_eq!(spun(&mut spin, &mut now, 1_000, Duration::ZERO), Duration::ZERO);
        assert!(!spin.goes_on(now, None));
    }
}
