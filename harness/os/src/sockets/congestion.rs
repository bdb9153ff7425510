//! How much a TCP sender has in flight, and when it takes a gap for a loss.
//!
//! The window is Reno's (RFC 5681). As on Linux, reordering does not keep it small. If a repeated segment arrives twice, the sender
//! takes its reduction back (RFC 3708), and waits longer at the next gap (RFC 8985, section 6.2).

use std::collections::VecDeque;

use super::packet::{BUFFER_BYTES, SEGMENT_BYTES};

pub(super) struct Congestion {
    window: Window,
    /// The numbers of the latest gaps that were taken for losses, each with the window before that.
    reductions: VecDeque<(u64, Window)>,
    /// How long a gap may last, in quarters of a round trip.
    patience: u64,
}

#[derive(Clone, Copy)]
struct Window {
    bytes: usize,
    slow_start_below: usize,
}

impl Congestion {
    pub(super) const fn window_bytes(&self) -> usize {
        self.window.bytes
    }

    /// How long a segment may have been overtaken before it counts as lost.
    pub(super) const fn reordering_ns(&self, round_trip_ns: u64) -> u64 {
        self.patience * round_trip_ns / 4
    }

    pub(super) fn handle_acknowledged(&mut self, bytes: usize) {
        let window = &mut self.window;
        let is_slow_start = window.bytes < window.slow_start_below;
        let more = if is_slow_start { bytes } else { SEGMENT_BYTES * bytes / window.bytes };
        window.bytes = (window.bytes + more).min(BUFFER_BYTES);
    }

    /// The segment with this number is missing, and later segments have arrived.
    pub(super) fn handle_gap(&mut self, sequence: u64, in_flight: usize) {
        if self.reductions.len() == REDUCTIONS_MAX {
            // None of them was taken back, so this path loses segments rather than reordering them.
            self.reductions.pop_front();
            self.patience = self.patience.min(1);
        }
        self.reductions.push_back((sequence, self.window));
        self.halve(in_flight);
    }

    pub(super) fn handle_timeout(&mut self, in_flight: usize) {
        self.halve(in_flight);
        self.window.bytes = SEGMENT_BYTES;
        // The sender now repeats all that is in flight, so duplicates prove nothing.
        self.reductions.clear();
    }

    /// The segment with this number has arrived twice. Returns whether that takes a reduction back.
    pub(super) fn handle_duplicate(&mut self, sequence: u64) -> bool {
        let Some(&(_, before)) = self.reductions.iter().find(|(gap, _)| *gap == sequence) else {
            return false;
        };
        self.reductions.retain(|(gap, _)| *gap != sequence);

        self.window.bytes = self.window.bytes.max(before.bytes);
        self.window.slow_start_below = self.window.slow_start_below.max(before.slow_start_below);
        self.patience = (self.patience + 1).min(PATIENCE_MAX);
        true
    }

    fn halve(&mut self, in_flight: usize) {
        let bytes = (in_flight / 2).max(2 * SEGMENT_BYTES);
        self.window = Window { bytes, slow_start_below: bytes };
    }
}

impl Default for Congestion {
    fn default() -> Self {
        let window = Window { bytes: FIRST_WINDOW_BYTES, slow_start_below: usize::MAX };
        Self { window, reductions: VecDeque::new(), patience: 0 }
    }
}

/// RFC 6928.
const FIRST_WINDOW_BYTES: usize = 10 * SEGMENT_BYTES;
/// RFC 8985 waits for one round trip at most, and returns to a quarter after 16 recoveries.
const PATIENCE_MAX: u64 = 4;
const REDUCTIONS_MAX: usize = 16;
