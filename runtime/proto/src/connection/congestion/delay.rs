//! A limit on the bytes in flight that keeps the queue of the path short.
//!
//! What a round trip takes beyond the least one, the *base*, is time in queues. The *allowance* is the measure for that.
//! While a backlog waits, the limit doubles in each round trip until a queue appears. From then on it is what the path
//! delivers in the base and a quarter of the allowance, plus a surplus, as in FAST TCP (Wei, Jin, Low and Hegde, 2006).
//! The surplus grows with the square root of the limit. So connections that see the same queue end up with the same
//! limit: those that share a path, and the two directions of one.
//!
//! A delay that lasts is not this connection's: the path has become longer, or other traffic fills it. The connection then
//! drains to its floor, and takes the round trip there as its new base, like BBR's `ProbeRTT`. So it never starves, and at
//! worst behaves like CUBIC alone.
//!
//! A drain costs a long path much, and there a short queue is normal. But a queue of its own keeps a path full, so the rate is
//! constant whatever the limit does. If the rate moves beside a short queue, the connection drains soon, and otherwise seldom.
//! That does not hold beside a flood from the peer, whose queue the acknowledgements share.
//!
//! If that other traffic is a connection like this one, the higher base now pushes it down, and the two would outbid each
//! other without end. So a raised base is measured again a few times, each before the other connection loses its patience.

use std::time::{Duration, Instant};

use super::probe::{Probe, Sample, Verdict};
use super::span::Span;
use crate::limits::{ACK_DELAY_MAX, ACK_ELICITING_THRESHOLD};
use crate::route::PathKind;

/// The packets that one acknowledgement has covered.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ack {
    /// When the last of them was sent.
    pub(super) sent: Instant,
    pub(super) bytes: u64,
    /// Whether signals wait because of the limit.
    pub(super) is_limited: bool,
}

/// The limit of one path.
#[derive(Debug, Clone)]
pub(super) struct DelayLimit {
    bytes: u64,
    mtu: u64,
    /// The datagrams that the limit always has room for.
    floor_datagrams: u64,
    /// The least round trip; [`Duration::MAX`] before the first.
    base: Duration,
    allowance: Duration,
    /// The highest rate of a round since the base was last measured, in bytes per second.
    capacity: f64,
    /// The length of the round before this one, in which its packets were sent.
    took_before: Duration,
    /// Rounds without a queue that must pass before the limit grows again.
    wary_rounds: u32,
    /// The limit then grows by the acknowledged bytes, halved this many times. Each further such round takes one away.
    growth_halvings: u32,
    /// The time for which there has been a queue.
    delayed: Span,
    /// On a long path, the rate since the queue has appeared or the base was measured.
    queued: Option<QueuedRate>,
    /// On a long path or near the floor, the bytes of the peer's full packets so far.
    received: Option<u64>,
    /// How many more times a raised base is measured. Until then no sample lowers it: a busy peer answers quickly now and
    /// then, and each time the limit would collapse again.
    checks: u32,
    /// The time since the base was measured.
    unchecked: Span,
    lull: Lull,
    probe: Probe,
    round: Round,
    phase: Phase,
}

/// The time until a packet is acknowledged that was sent after `began`.
#[derive(Debug, Clone, Copy)]
struct Round {
    began: Instant,
    delivered: u64,
    /// On a long path or near the floor, the bytes of the peer's full packets.
    received: u64,
    /// The shortest round trip, without the time that the peer may have waited before it acknowledged.
    least: Duration,
    /// Whether a backlog waited at its start. Otherwise its rate says nothing about the path.
    is_limited: bool,
}

/// The rate beside a queue.
#[derive(Debug, Clone, Copy)]
struct QueuedRate {
    /// That of the first round, in bytes per second.
    first: f64,
    /// The rounds in a row whose rate was another.
    differing_rounds: u32,
}

/// Rounds in a row without a backlog.
#[derive(Debug, Clone, Copy, Default)]
struct Lull {
    took: Duration,
    least: Option<Duration>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The limit applies.
    Steady,
    /// The floor applies, and the packets of the round were sent before it did.
    Draining,
    /// The floor applies, and the round measures the base.
    Measuring,
    /// The limit applies again, but the packets of the round were sent under another. So its rate says nothing.
    Refilling,
    /// A probe has doubled the limit, and the packets of the round were sent before that.
    Doubling,
    /// The doubled limit applies, and the rounds show whether the rate follows.
    Probing,
}

impl DelayLimit {
    pub(super) fn new(now: Instant, bytes: u64, mtu: u16, path: PathKind) -> Self {
        Self {
            bytes,
            mtu: mtu.into(),
            // The large datagrams of a stream are no sign of a fast path.
            floor_datagrams: if path == PathKind::Tcp { 0 } else { FLOOR_DATAGRAMS },
            base: Duration::MAX,
            allowance: ALLOWANCE_MIN,
            capacity: 0.0,
            took_before: Duration::ZERO,
            wary_rounds: 0,
            growth_halvings: 0,
            delayed: Span::default(),
            queued: None,
            received: None,
            checks: 0,
            unchecked: DRAIN_GAP,
            lull: Lull::default(),
            probe: Probe::default(),
            round: Round::new(now, false),
            phase: Phase::Steady,
        }
    }

    /// The bytes that backlogs may have in flight.
    pub(super) fn bytes(&self) -> u64 {
        match self.phase {
            Phase::Steady | Phase::Refilling => self.bytes.max(self.floor()),
            Phase::Draining | Phase::Measuring => self.floor(),
            Phase::Doubling | Phase::Probing => self.probe.limit(self.bytes.max(self.floor())),
        }
    }

    /// The rate that `in_flight` bytes give with a queue as long as the allowance.
    pub(super) fn bytes_per_ms(&self, in_flight: u64) -> u64 {
        let round_trip = self.base.saturating_add(self.allowance);
        (in_flight as f64 / round_trip.as_secs_f64() / 1_000.0) as u64
    }

    pub(super) fn is_long_path(&self) -> bool {
        self.base >= LONG_ROUND_TRIP
    }

    pub(super) fn set_mtu(&mut self, mtu: u16) {
        self.mtu = mtu.into();
    }

    /// Learns from an acknowledgement. The limit grows no further than `ceiling`. Returns whether it may have changed.
    ///
    /// `received` counts the bytes of the full packets that the peer has ever sent.
    pub(super) fn handle_ack(
        &mut self,
        now: Instant,
        ack: &Ack,
        ceiling: u64,
        received: impl FnOnce() -> u64,
    ) -> bool {
        let mut round_trip = now.saturating_duration_since(ack.sent);
        if self.checks == 0 {
            self.base = self.base.min(round_trip);
        }
        // The peer acknowledges so few packets only when its timer fires.
        if self.bytes() <= u64::from(ACK_ELICITING_THRESHOLD + 1) * self.mtu {
            round_trip = round_trip.saturating_sub(ACK_DELAY_MAX);
        }
        self.round.delivered += ack.bytes;
        self.round.least = self.round.least.min(round_trip);

        let may_grow = ack.is_limited && self.phase == Phase::Steady && self.wary_rounds == 0;
        if may_grow && round_trip.saturating_sub(self.base) <= self.allowance / 4 {
            self.bytes = (self.bytes() + (ack.bytes >> self.growth_halvings)).min(ceiling);
        }

        let ends_round = ack.sent >= self.round.began && now > self.round.began;
        if ends_round {
            let before = self.received;
            self.received = (self.is_long_path() || self.is_held_near_floor()).then(received);
            self.round.received = self.received.zip(before).map_or(0, |(now, before)| now - before);
            self.end_round(now - self.round.began, ceiling);
            self.round = Round::new(now, ack.is_limited);
        }
        ends_round || ack.is_limited
    }

    fn end_round(&mut self, took: Duration, ceiling: u64) {
        let rate = self.round.delivered as f64 / took.as_secs_f64();
        // Near the floor, a queue of the peer can bunch the few acknowledgements, so that a round seems faster than the path.
        // The allowance would shrink, and the floor's own queue would pass for a longer path.
        let took_before = std::mem::replace(&mut self.took_before, took);
        let interval = if self.is_held_near_floor() { took.max(took_before) } else { took };
        self.capacity = self.capacity.max(self.round.delivered as f64 / interval.as_secs_f64());
        self.unchecked.add(took, 1.0);

        self.phase = match self.phase {
            Phase::Steady => {
                if self.round.is_limited {
                    self.adjust(took, rate, ceiling);
                    self.lull = Lull::default();
                } else {
                    self.follow_lull(took);
                    self.forget_queue();
                }
                let is_check_due = self.checks > 0 && self.unchecked.covers(CHECK_EVERY);
                if is_check_due || self.delayed.covers(PATIENCE) {
                    self.probe.reset();
                    Phase::Draining
                } else if self.begins_probe(took) {
                    Phase::Doubling
                } else {
                    Phase::Steady
                }
            }
            Phase::Draining => Phase::Measuring,
            Phase::Measuring => {
                self.measured(rate);
                Phase::Refilling
            }
            Phase::Doubling => Phase::Probing,
            Phase::Probing => self.probed(took),
            Phase::Refilling => Phase::Steady,
        };

        // On a narrow path, the floor alone makes a queue. That must not be taken for a longer path.
        let floors = Duration::from_secs_f64((2.0 * self.floor() as f64 / self.capacity).min(1.0));
        self.allowance = self.wide_path_allowance().max(floors);
    }

    /// Sets the limit by a round in which a backlog has waited.
    fn adjust(&mut self, took: Duration, rate: f64, ceiling: u64) {
        let queue = self.round.least.saturating_sub(self.base);
        let is_long = queue > self.allowance * 3 / 2;
        if is_long {
            self.delayed.add(took, 1.0);
        } else if queue > self.allowance / 4 && self.is_long_path() && !self.round.peer_floods() {
            self.delayed.add(took, FULL_PATH_WEIGHT);
            let has_moved = self.queued.get_or_insert(QueuedRate::new(rate)).has_moved(rate);
            if has_moved && self.unchecked.covers(DRAIN_GAP) {
                self.delayed = PATIENCE;
            }
        } else if queue > self.allowance / 2 && self.is_large() {
            self.delayed.add(took, SHORT_QUEUE_WEIGHT);
            self.queued = None;
        } else {
            self.forget_queue();
        }

        if queue > self.allowance / 4 {
            self.wary_rounds = WARY_ROUNDS;
            self.growth_halvings = if self.is_long_path() { GROWTH_HALVINGS } else { 0 };
        } else if self.wary_rounds > 0 {
            self.wary_rounds -= 1;
        } else {
            self.growth_halvings = self.growth_halvings.saturating_sub(1);
        }
        if self.wary_rounds == 0 {
            return;
        }

        let bytes = self.bytes() as f64;
        let surplus = 2.0 * (bytes * SURPLUS_UNIT_BYTES).sqrt();
        let fitting = rate * (self.base + self.allowance / 4).as_secs_f64() + surplus;
        // Half a step, because the rate of one round is noisy.
        let next = if is_long { fitting.min(bytes) } else { fitting.midpoint(bytes) };
        // A peer that is slow to run makes rounds long whatever is in flight, and must still find work.
        let least = self.capacity * ALLOWANCE_MIN.as_secs_f64() / 2.0;

        self.bytes = (next.max(least) as u64).min(ceiling);
    }

    /// Notes a steady round, and returns whether a probe begins.
    fn begins_probe(&mut self, took: Duration) -> bool {
        if self.needs_probe() {
            return self.probe.begins_after(self.round.sample(took));
        }
        self.probe.reset();
        false
    }

    /// Whether this round, near the floor, has had a queue that would count as long if the allowance did not excuse the floor.
    fn needs_probe(&self) -> bool {
        let queue = self.round.least.saturating_sub(self.base);
        queue > self.wide_path_allowance() * 3 / 2 && self.is_held_near_floor()
    }

    /// Handles the end of a round of a probe. Returns the next phase.
    fn probed(&mut self, took: Duration) -> Phase {
        // Also a round that ends the probe early is judged, because a queue in it must delay the next probe.
        let judged = self.probe.judge(self.round.sample(took));
        let verdict = if self.round.is_limited { judged } else { Some(Verdict::NotLonger) };
        match verdict {
            None => return Phase::Probing,
            Some(Verdict::DoubleAgain) => return Phase::Doubling,
            Some(Verdict::NotLonger) => {}
            Some(Verdict::Longer(base)) => {
                self.base = base;
                self.checks = CHECKS;
                self.unchecked = Span::default();
                self.forget_queue();
            }
        }
        self.probe.reset();
        Phase::Refilling
    }

    fn forget_queue(&mut self) {
        self.delayed = Span::default();
        self.queued = None;
    }

    /// Raises the base if the path has become longer while no backlog waited. The next one would crawl until its patience ends.
    fn follow_lull(&mut self, took: Duration) {
        let least = self.lull.least.unwrap_or(Duration::MAX).min(self.round.least);
        self.lull = Lull { took: self.lull.took + took, least: Some(least) };

        if self.lull.took >= LULL {
            if least > self.base.saturating_add(ALLOWANCE_MIN) {
                self.base = least;
            }
            self.lull = Lull::default();
        }
    }

    /// Handles the end of the round at the floor.
    fn measured(&mut self, rate: f64) {
        let least = self.round.least;
        if self.delayed.covers(PATIENCE) {
            let excused = if self.allowance > self.wide_path_allowance() && self.needs_probe() {
                // The floor alone queues for half of this one, and small senders add to that. A probe finds a longer path.
                self.allowance
            } else if self.queued.is_some() && self.allowance <= self.base / 4 {
                // That much already holds the limit down.
                self.allowance / 4
            } else {
                self.allowance / 2
            };
            if least > self.base + excused {
                self.base = least;
                self.checks = CHECKS;
            }
            // The path may have become narrower.
            if !self.is_large() {
                self.capacity = rate;
            }
            self.forget_queue();
        } else {
            self.base = self.base.min(least + ACK_DELAY_MAX);
            self.checks -= 1;
        }
        self.unchecked = Span::default();
    }

    /// The allowance of a path on which the floor makes no queue.
    fn wide_path_allowance(&self) -> Duration {
        ALLOWANCE_MIN.max(self.base / 4)
    }

    fn is_held_near_floor(&self) -> bool {
        self.round.is_limited && self.bytes <= PROBED_FLOORS_MAX * self.floor()
    }

    /// Whether the limit is so large that its surplus need not make a queue.
    fn is_large(&self) -> bool {
        self.bytes >= LARGE_BYTES
    }

    fn floor(&self) -> u64 {
        (self.floor_datagrams * self.mtu).max(FLOOR_BYTES)
    }
}

impl Round {
    fn new(began: Instant, is_limited: bool) -> Self {
        Self { began, delivered: 0, received: 0, least: Duration::MAX, is_limited }
    }

    /// A peer with a backlog sends more than the floor in a round, however little this end delivers.
    fn peer_floods(&self) -> bool {
        self.received > FLOOR_BYTES && self.received * PEER_FLOOD_PARTS > self.delivered
    }

    fn sample(&self, took: Duration) -> Sample {
        Sample { took, delivered: self.delivered, received: self.received, round_trip: self.least }
    }
}

impl QueuedRate {
    fn new(first: f64) -> Self {
        Self { first, differing_rounds: 0 }
    }

    /// Notes the rate of a round, and returns whether the rate has left the first for long enough.
    fn has_moved(&mut self, rate: f64) -> bool {
        let differs = (rate - self.first).abs() > self.first * RATE_NOISE;
        self.differing_rounds = if differs { self.differing_rounds + 1 } else { 0 };
        self.differing_rounds >= MOVED_ROUNDS
    }
}

/// The allowance on a short and fast path. A queue this long keeps the receiver busy while the sender's thread does other work.
const ALLOWANCE_MIN: Duration = Duration::from_millis(1);
/// On a shorter path, a lane carries about 2 Gbit/s or more, and a large flight mostly waits for the peer's processor.
const LONG_ROUND_TRIP: Duration = Duration::from_millis(4);
/// The limit is at least this many bytes, and this many datagrams.
const FLOOR_BYTES: u64 = 8 * 1024;
const FLOOR_DATAGRAMS: u64 = 2;
/// The surplus is twice the geometric mean of this and the limit. It is a datagram on Ethernet; a jumbo frame would make long queues.
const SURPLUS_UNIT_BYTES: f64 = 1_500.0;
/// A queue that a cut has just emptied says nothing of more room.
const WARY_ROUNDS: u32 = 3;
/// A long path that has had a queue is probably almost full, and a doubled limit would queue for a whole round trip.
/// So the limit first grows by a sixteenth in a round, which queues for at most a quarter of the allowance.
const GROWTH_HALVINGS: u32 = 4;
/// How long a queue of one and a half allowances must last before the base is measured again.
const PATIENCE: Span = Span { rounds: 12.0, seconds: 0.4 };
/// How much a shorter queue counts towards that. It is probably the surplus, and otherwise costs only a part of the rate.
const SHORT_QUEUE_WEIGHT: f32 = 0.125;
/// How much it counts on a long path while the rate is constant. By chance, that can happen on a longer path too.
const FULL_PATH_WEIGHT: f32 = SHORT_QUEUE_WEIGHT / 8.0;
/// The share by which the rounds on a full path may differ in their rates.
const RATE_NOISE: f64 = 0.1;
/// The rounds in a row that must differ by more. A loss or a pause of the peer disturbs fewer.
const MOVED_ROUNDS: u32 = 8;
/// The least time from a drain to one for a moving rate. On a shared path, each drain moves the rates of the others.
const DRAIN_GAP: Span = Span { rounds: 96.0, seconds: 3.2 };
/// The peer floods if it sends more than one of so many parts of what this end sends.
const PEER_FLOOD_PARTS: u64 = 4;
/// The limit from which on a shorter queue counts at all.
const LARGE_BYTES: u64 = 96 * 1024;
/// The time without a backlog over which the least round trip is taken: four heartbeats.
const LULL: Duration = Duration::from_secs(2);
/// How often a raised base is measured again, and how many times.
const CHECK_EVERY: Span = Span { rounds: 6.0, seconds: 0.2 };
const CHECKS: u32 = 4;
/// The largest limit that gets a probe, in floors. The floor and the surplus alone make one and a half.
const PROBED_FLOORS_MAX: u64 = 3;
