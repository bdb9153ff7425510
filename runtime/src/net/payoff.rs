//! Whether spinning makes a node's traffic faster, which is found out by trying.
//!
//! Spinning pays where each message waits for the answer to the last one, and a core is free. So the loop times a
//! *streak* of close messages while it sleeps between them. Then it spins, for as long as messages keep a clearly faster
//! pace. They do not if they come on their own schedule, or if other threads take the core. Each failed attempt makes
//! the next one wait longer. A lightly loaded node has no streak, and never tries.
//!
//! This is only the decision: it takes times and returns a verdict.

use std::time::{Duration, Instant};

/// Decides by the pace of messages.
#[derive(Debug, Default)]
pub(super) struct Payoff {
    /// When the last message arrived.
    last: Option<Instant>,
    /// The last look since then.
    looked: Option<Instant>,
    /// The messages of the streak or of the attempt.
    messages: u32,
    /// Those of the streak, of which a turn counts at most [`COUNTED_MAX`].
    counted: u32,
    /// How long the streak has lasted.
    streak: Duration,
    /// `None` while the loop sleeps between messages.
    attempt: Option<Attempt>,
    /// Streaks to let pass before the next attempt.
    pause: u32,
    /// The length of the last pause.
    backoff: u32,
}

/// A time of spinning.
#[derive(Debug)]
struct Attempt {
    /// The mean gap that messages must keep to.
    pace: Duration,
    /// How far they are behind that pace.
    lag: Duration,
    /// The messages of its streak for each one that was counted. Its lengths are so many times the usual ones.
    scale: u32,
}

impl Payoff {
    /// A turn has delivered messages. `may_spin` is asked before each attempt.
    pub(super) fn delivered(&mut self, now: Instant, messages: usize, may_spin: impl FnOnce() -> bool) {
        if messages == 0 {
            return;
        }
        self.looked = None;
        let Some(last) = self.last.replace(now) else { return };
        let gap = now.saturating_duration_since(last);
        let Ok(messages @ ..=BATCH_MAX) = u32::try_from(messages) else { return self.start_over() };
        self.messages += messages;

        if let Some(Attempt { pace, lag, scale }) = &mut self.attempt {
            *lag = (*lag + gap).saturating_sub(*pace * messages);
            if *lag > *pace * LAG_MESSAGES * *scale || self.messages >= ATTEMPT_MESSAGES * *scale {
                self.start_over();
            }
        } else if gap > GAP_MAX {
            self.start_over();
        } else {
            self.streak += gap;
            self.counted += messages.min(COUNTED_MAX);
            if self.counted >= STREAK_MESSAGES {
                self.end_streak(may_spin);
            }
        }
    }

    /// Whether an attempt is under way.
    pub(super) fn is_trying(&self) -> bool {
        self.attempt.is_some()
    }

    /// Whether a loop with nothing to do looks again at once. Called once per look.
    pub(super) fn goes_on(&mut self, now: Instant) -> bool {
        let is_recent = self.last.is_some_and(|last| now.saturating_duration_since(last) <= GAP_MAX);
        // A simulated clock may stand still until the loop sleeps.
        self.is_trying() && is_recent && self.looked.replace(now) != Some(now)
    }

    fn end_streak(&mut self, may_spin: impl FnOnce() -> bool) {
        let pace = self.streak / self.messages * PACE_PERCENT / 100;
        let scale = self.messages.div_ceil(self.counted);
        self.start_over();

        if self.pause > 0 {
            self.pause -= 1;
        } else if may_spin() {
            self.attempt = Some(Attempt { pace, lag: Duration::ZERO, scale });
        } else {
            self.pause = PAUSE_MAX;
        }
    }

    /// Ends the streak or the attempt.
    fn start_over(&mut self) {
        if let Some(Attempt { scale, .. }) = self.attempt.take() {
            self.backoff = match self.messages / (PROOF_MESSAGES * scale) {
                0 => (2 * self.backoff).clamp(1, PAUSE_MAX),
                proofs => self.backoff >> proofs,
            };
            self.pause = self.backoff;
        }
        self.messages = 0;
        self.counted = 0;
        self.streak = Duration::ZERO;
    }
}

/// The longest gap in a streak, and the longest spin. Waking a core is a small part of any longer gap.
const GAP_MAX: Duration = Duration::from_micros(300);
/// Messages in a streak: enough for a steady mean, and far more than one request to a service causes.
const STREAK_MESSAGES: u32 = 64;
/// More messages than this in one turn end a streak or an attempt. A wake-up is a small part of their time.
const BATCH_MAX: u32 = 64;
/// A few turns give no steady mean, however many messages they have. So a streak counts at most so many of each turn.
const COUNTED_MAX: u32 = 4;
/// Spinning must shorten the gaps to this part. A node has to reach that alone, while its peer may still sleep.
const PACE_PERCENT: u32 = 90;
/// The lag that ends an attempt, in messages: more than an interrupt takes, and less than another thread's time slice.
const LAG_MESSAGES: u32 = 16;
/// So many messages hardly keep the pace by chance. Each such number halves the next pause, and a shorter attempt doubles it.
const PROOF_MESSAGES: u32 = 512;
/// Messages after which sleeping is timed again, because the traffic may have changed. That slows under 1 % of them.
const ATTEMPT_MESSAGES: u32 = 16 * PROOF_MESSAGES;
/// The longest pause, in streaks. Where spinning changes nothing, it is tried for under 1 % of the messages.
const PAUSE_MAX: u32 = 256;

#[cfg(test)]
mod tests {
    use super::*;

    struct Node {
        payoff: Payoff,
        now: Instant,
        /// Messages in each turn.
        batch: usize,
        has_quota: bool,
    }

    impl Node {
        fn new() -> Self {
            Self { payoff: Payoff::default(), now: Instant::now(), batch: 1, has_quota: false }
        }

        /// The share of `turns` for which it spins. `gap_us` gets the number of the turn, and whether the node spins.
        fn spun(&mut self, turns: u32, mut gap_us: impl FnMut(u32, bool) -> u64) -> f64 {
            let mut spun = 0;
            for turn in 0..turns {
                let spins = self.payoff.goes_on(self.now);
                spun += u32::from(spins);
                self.now += Duration::from_micros(gap_us(turn, spins));
                self.payoff.delivered(self.now, self.batch, || !self.has_quota);
            }
            f64::from(spun) / f64::from(turns)
        }
    }

    fn round_trips(_: u32, spins: bool) -> u64 {
        if spins { 60 } else { 100 }
    }

    #[test]
    fn it_spins_for_round_trips_that_get_faster_despite_short_interruptions() {
        let gap_us = |turn, spins| if spins && turn % 100 == 0 { 1_000 } else { round_trips(turn, spins) };
        assert!(Node::new().spun(100_000, gap_us) > 0.99);
    }

    #[test]
    fn a_spin_ends_when_no_message_comes_or_the_clock_stands_still() {
        let mut node = Node::new();
        node.spun(100, round_trips);
        assert!(node.payoff.goes_on(node.now + GAP_MAX));
        assert!(!node.payoff.goes_on(node.now + GAP_MAX));
        assert!(!node.payoff.goes_on(node.now + 2 * GAP_MAX));
    }

    #[test]
    fn a_service_with_200_requests_a_second_never_spins() {
        let gap_us = |turn, spins| if turn % 30 == 0 { 2_100 } else { round_trips(turn, spins) };
        assert_eq!(Node::new().spun(100_000, gap_us), 0.0);
    }

    #[test]
    fn it_hardly_spins_for_messages_on_their_own_schedule_even_after_that_got_faster() {
        let mut node = Node::new();
        node.spun(100, |_, _| 200);
        node.spun(50_000, |_, _| 100);
        assert!(node.spun(100_000, |_, _| 100) < 0.01);
    }

    #[test]
    fn it_steps_back_while_other_threads_take_the_core_and_returns_afterwards() {
        let mut node = Node::new();
        node.spun(1_000, round_trips);
        assert!(node.spun(100_000, |_, spins| if spins { 3_000 } else { 100 }) < 0.001);

        node.spun(PAUSE_MAX * STREAK_MESSAGES, round_trips);
        assert!(node.spun(100_000, round_trips) > 0.99);
    }

    #[test]
    fn it_spins_for_batches_only_if_their_messages_get_faster() {
        assert!(Node { batch: 32, ..Node::new() }.spun(100_000, round_trips) > 0.99);

        // On a schedule, a loop that spins finds smaller batches more often.
        let mut node = Node::new();
        let mut share_spun = |turns| {
            let mut spun = 0;
            let mut all = 0;
            for _ in 0..turns {
                let spins = node.payoff.goes_on(node.now);
                let batch = if spins { 8 } else { 32 };
                spun += batch * u32::from(spins);
                all += batch;
                node.now += Duration::from_micros(3) * batch;
                node.payoff.delivered(node.now, batch as usize, || true);
            }
            f64::from(spun) / f64::from(all)
        };
        // The pauses grow to their full length first.
        share_spun(50_000);
        assert!(share_spun(100_000) < 0.01);
    }

    #[test]
    fn it_never_spins_under_a_quota_or_for_large_batches() {
        assert_eq!(Node { has_quota: true, ..Node::new() }.spun(100_000, round_trips), 0.0);
        assert_eq!(Node { batch: 65, ..Node::new() }.spun(100_000, round_trips), 0.0);
    }
}
