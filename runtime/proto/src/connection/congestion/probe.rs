//! Tells a narrow path from one that has become longer, when the limit stays near its floor.
//!
//! On a narrow path, even the floor makes a queue, so the delay limit expects one. A path that has become longer before any round
//! has shown its capacity looks the same. A probe doubles the limit for a few rounds: on the narrow path the round trip
//! follows, and on the longer one the rate does.

use std::time::Duration;

use super::span::Span;

/// What decides on a probe, and judges it.
#[derive(Debug, Clone, Default)]
pub(super) struct Probe {
    /// The rounds in a row in which a limit near the floor has seemed to make a queue, and those of the probe.
    before: Rounds,
    during: Rounds,
    /// The round trip before the last probe. A probe delays small messages on a narrow path, so only a longer one gets another.
    round_trip: Duration,
}

/// What a probe has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The path is narrow, or something else holds the rate down.
    NotLonger,
    /// The path has this round trip without a queue.
    Longer(Duration),
}

/// What one round has measured.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    pub(super) took: Duration,
    pub(super) delivered: u64,
    pub(super) round_trip: Duration,
}

#[derive(Debug, Clone, Copy, Default)]
struct Rounds {
    span: Span,
    delivered: u64,
}

impl Probe {
    /// Notes a round in which a limit near the floor has seemed to make a queue. Returns whether a probe begins.
    pub(super) fn begins_after(&mut self, round: Sample) -> bool {
        if round.round_trip <= self.round_trip * 3 / 2 {
            self.forget_rounds();
            return false;
        }

        self.before.add(round);
        let begins = self.before.span.covers(PATIENCE);
        if begins {
            self.round_trip = round.round_trip;
        }
        begins
    }

    /// Notes a round with twice the limit. Returns `None` while the probe goes on.
    pub(super) fn judge(&mut self, round: Sample) -> Option<Verdict> {
        self.during.add(round);
        let has_queued = round.round_trip > self.round_trip * 5 / 4;
        if !has_queued && self.during.span.rounds < ROUNDS {
            return None;
        }

        if has_queued {
            self.forget_rounds();
            return Some(Verdict::NotLonger);
        }

        // It has delayed nothing, so another may follow.
        let Self { before, during, round_trip } = std::mem::take(self);
        let has_gained = during.rate() > before.rate() * GAIN_MIN;
        Some(if has_gained { Verdict::Longer(round_trip) } else { Verdict::NotLonger })
    }

    pub(super) fn forget_rounds(&mut self) {
        self.before = Rounds::default();
        self.during = Rounds::default();
    }
}

impl Rounds {
    fn add(&mut self, round: Sample) {
        self.span.add(round.took, 1.0);
        self.delivered += round.delivered;
    }

    fn rate(self) -> f64 {
        self.delivered as f64 / f64::from(self.span.seconds)
    }
}

/// How long the delay must last before a probe.
const PATIENCE: Span = Span { rounds: 12.0, seconds: 0.4 };
/// The length of a probe. With so little in flight, the rate of a single round can be off by half.
const ROUNDS: f32 = 4.0;
/// The rate has followed the limit if it grows by this factor. Beside a flood from the peer, a narrow path may gain less.
const GAIN_MIN: f64 = 1.4;
