//! A length of time, both in round trips and in seconds.

use std::time::Duration;

/// A number of rounds, and how long they took.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Span {
    pub(super) rounds: f32,
    pub(super) seconds: f32,
}

impl Span {
    pub(super) fn add(&mut self, round: Duration, weight: f32) {
        self.rounds += weight;
        self.seconds += round.as_secs_f32() * weight;
    }

    pub(super) fn covers(self, other: Self) -> bool {
        self.rounds >= other.rounds && self.seconds >= other.seconds
    }
}
