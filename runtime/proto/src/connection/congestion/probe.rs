//! Tells a narrow path from one that has become longer, when the limit stays near its floor.
//!
//! On a narrow path, even the floor makes a queue, so the delay limit expects one. A path that has become longer before any round
//! has shown its capacity looks the same. A probe doubles the limit for a few rounds: on the narrow path the round trip
//! follows, and on the longer one the rate does.
//!
//! Beside a flood from the peer, the delay may be the peer's queue, and the rate can then follow on a narrow path too. But it
//! cannot rise far beyond the peer's. So it has to do that, or else follow a second doubling.
//!
//! A path that is more than half full cannot carry twice as much, so both the rate and the round trip follow in part. Telling
//! that from a narrow path takes a queue for several rounds. So that is tried only if the rate has fallen since the last probe.
//! A dip of the bandwidth that ends during the probe looks the same, so the rate must then fall and follow a second time.

use std::time::Duration;

use super::span::Span;

/// What decides on a probe, and judges it.
#[derive(Debug, Clone, Default)]
pub(super) struct Probe {
    /// The rounds in a row in which a limit near the floor has seemed to make a queue, and those of the probe.
    before: Rounds,
    during: Rounds,
    /// Whether the limit has been doubled a second time.
    is_doubled_again: bool,
    /// How often in a row the rate has fallen before a probe, this one included. If it has, the probe goes on beside a queue.
    falls: u32,
    pause: Option<Pause>,
}

/// The time after a probe that has made a queue. The path is then narrow, but may be replaced by a long one.
#[derive(Debug, Clone, Copy)]
struct Pause {
    /// The rounds that would have led to a probe.
    waited: Span,
    /// The round trip before that probe.
    round_trip: Duration,
    /// The rate that the path is known to carry.
    rate: f64,
    /// The falls that probes have just made up for.
    falls: u32,
}

/// What a probe has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The path is narrow, or something else holds the rate down.
    NotLonger,
    /// The rate has followed, but may only have taken what the peer's queue had left unused.
    DoubleAgain,
    /// The path has this round trip without a queue.
    Longer(Duration),
}

/// What one round has measured.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    pub(super) took: Duration,
    pub(super) delivered: u64,
    /// The bytes that the peer has sent.
    pub(super) received: u64,
    pub(super) round_trip: Duration,
}

#[derive(Debug, Clone, Copy, Default)]
struct Rounds {
    span: Span,
    delivered: u64,
    received: u64,
    /// The sum of their round trips.
    round_trips: Duration,
}

impl Probe {
    /// Notes a round in which a limit near the floor has seemed to make a queue. Returns whether a probe begins.
    pub(super) fn begins_after(&mut self, round: Sample) -> bool {
        self.before.add(round);
        if let Some(pause) = &mut self.pause {
            pause.waited.add(round.took, 1.0);
        }
        if !self.before.span.covers(PATIENCE) {
            return false;
        }

        let round_trip = self.before.round_trip();
        if let Some(pause) = &mut self.pause {
            let falls = std::mem::take(&mut pause.falls);
            self.falls = if self.before.is_slower_than(pause.rate) { falls + 1 } else { 0 };
        }
        self.pause.take_if(|pause| self.falls > 0 || pause.is_over(round_trip));
        if self.pause.is_some() {
            self.reset();
        }
        self.pause.is_none()
    }

    /// The limit during a probe, in place of `bytes`. Small senders may have had more than that in flight.
    pub(super) fn limit(&self, bytes: u64) -> u64 {
        let flight = bytes.max((self.before.delivered as f32 / self.before.span.rounds) as u64);
        flight * if self.is_doubled_again { 4 } else { 2 }
    }

    /// Notes a round of the probe. Returns `None` while that goes on with the same limit.
    pub(super) fn judge(&mut self, round: Sample) -> Option<Verdict> {
        let (own, round_trip) = (self.before.rate(), self.before.round_trip());
        if round.round_trip > round_trip * 5 / 4 {
            self.pause = Some(Pause { waited: Span::default(), round_trip, rate: own, falls: 0 });
            if self.falls == 0 || round.round_trip > round_trip.mul_f64(NARROW_RISE) {
                return Some(Verdict::NotLonger);
            }
        }

        self.during.add(round);
        if self.during.span.rounds < ROUNDS {
            return None;
        }

        let peer = self.before.peer_rate();
        let during = std::mem::take(&mut self.during);
        // After a queue the path is full, and it was not before if the rate has clearly risen.
        let has_queued = self.pause.is_some();
        // The peer's rate counts only up to twice this end's: if it has recovered first and fills the path, no probe could exceed it.
        let has_followed = if has_queued {
            self.before.is_slower_than(during.rate())
        } else {
            during.rate() > GAIN_MIN * peer.clamp(own, 2.0 * own)
        };
        if has_followed && self.falls == 1 {
            self.pause = Some(Pause { waited: Span::default(), round_trip, rate: during.rate(), falls: 1 });
            return Some(Verdict::NotLonger);
        }
        if has_followed {
            self.pause = None;
            return Some(Verdict::Longer(during.round_trip().min(round_trip)));
        }
        if during.rate() > GAIN_MIN * own && !self.is_doubled_again && !has_queued {
            self.is_doubled_again = true;
            return Some(Verdict::DoubleAgain);
        }
        Some(Verdict::NotLonger)
    }

    /// Ends a probe, or the delay that would have led to one.
    pub(super) fn reset(&mut self) {
        *self = Self { pause: self.pause, ..Self::default() };
    }
}

impl Pause {
    fn is_over(self, round_trip: Duration) -> bool {
        let ratio = round_trip.div_duration_f64(self.round_trip);
        self.waited.covers(PAUSE_AFTER_QUEUE) || ratio.max(ratio.recip()) > OTHER_PATH_RATIO
    }
}

impl Rounds {
    fn add(&mut self, round: Sample) {
        self.span.add(round.took, 1.0);
        self.delivered += round.delivered;
        self.received += round.received;
        self.round_trips += round.round_trip;
    }

    fn round_trip(self) -> Duration {
        self.round_trips.div_f32(self.span.rounds)
    }

    /// Whether the rate is clearly below `rate`, and no traffic of the peer explains that.
    fn is_slower_than(self, rate: f64) -> bool {
        self.rate() < SLOWER_SHARE * rate && self.peer_rate() < PEER_SHARE_MAX * self.rate()
    }

    fn peer_rate(self) -> f64 {
        self.received as f64 / f64::from(self.span.seconds)
    }

    fn rate(self) -> f64 {
        self.delivered as f64 / f64::from(self.span.seconds)
    }
}

/// How long the delay must last before a probe.
const PATIENCE: Span = Span { rounds: 12.0, seconds: 0.4 };
/// On a narrow path, each probe delays small messages. With half this pause, that doubles their p99 over TCP at 1 Mbit/s.
const PAUSE_AFTER_QUEUE: Span = Span { rounds: 2_000.0, seconds: 10.0 };
/// A round trip that changes by this factor shows another path. Other traffic on a narrow one changes it by less.
const OTHER_PATH_RATIO: f64 = 1.5;
/// The length of a probe. With so little in flight, the rate of a single round can be off by half.
const ROUNDS: f32 = 4.0;
/// The rate has followed the limit if it grows by this factor. Whole messages keep it from following exactly.
const GAIN_MIN: f64 = 1.4;
/// A round trip that rises by this factor has followed the doubled limit, so the path was full. At 1.6, some longer paths seem full.
const NARROW_RISE: f64 = 1.8;
/// A rate below this share of another differs by more than noise.
const SLOWER_SHARE: f64 = 0.8;
/// A peer that sends more than this share of this end's rate may be what holds that down.
const PEER_SHARE_MAX: f64 = 0.25;
