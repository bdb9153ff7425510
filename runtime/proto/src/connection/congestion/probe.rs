//! Tells a narrow path from one that has become longer, when the limit stays near its floor.
//!
//! On a narrow path, even the floor makes a queue, so the delay limit expects one. A path that has become longer before any round
//! has shown its capacity looks the same. A probe doubles the limit for a few rounds: on the narrow path the round trip
//! follows, and on the longer one the rate does.
//!
//! There is no probe beside a flood from the peer. On a narrow path, the peer would give way to it, and not recover.

use std::time::Duration;

use super::span::Span;

/// What decides on a probe, and judges it.
#[derive(Debug, Clone, Default)]
pub(super) struct Probe {
    /// The rounds in a row in which a limit near the floor has seemed to make a queue, and those of the probe.
    before: Rounds,
    during: Rounds,
    /// The round trip before the probe.
    round_trip: Duration,
    /// Such rounds since the last probe, if that made a queue. The path is then narrow, but may be replaced unseen by a long one.
    since_queue: Option<Span>,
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
        if let Some(waited) = &mut self.since_queue {
            waited.add(round.took, 1.0);
            if !waited.covers(PAUSE_AFTER_QUEUE) {
                return false;
            }
            self.since_queue = None;
        }

        self.before.add(round);
        self.round_trip = round.round_trip;
        self.before.span.covers(PATIENCE)
    }

    /// Notes a round with twice the limit. Returns `None` while the probe goes on.
    pub(super) fn judge(&mut self, round: Sample) -> Option<Verdict> {
        if round.round_trip > self.round_trip * 5 / 4 {
            self.since_queue = Some(Span::default());
            return Some(Verdict::NotLonger);
        }

        self.during.add(round);
        if self.during.span.rounds < ROUNDS {
            return None;
        }
        let has_followed = self.during.rate() > self.before.rate() * GAIN_MIN;
        Some(if has_followed { Verdict::Longer(self.round_trip) } else { Verdict::NotLonger })
    }

    /// Ends a probe, or the delay that would have led to one.
    pub(super) fn reset(&mut self) {
        *self = Self { since_queue: self.since_queue, ..Self::default() };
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
/// On a narrow path, each probe delays small messages. With half this pause, that doubles their p99 over TCP at 1 Mbit/s.
const PAUSE_AFTER_QUEUE: Span = Span { rounds: 2_000.0, seconds: 10.0 };
/// The length of a probe. With so little in flight, the rate of a single round can be off by half.
const ROUNDS: f32 = 4.0;
/// The rate has followed the limit if it grows by this factor. Whole messages keep it from following exactly.
const GAIN_MIN: f64 = 1.4;
