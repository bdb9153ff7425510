//! The packets that have arrived, and the reports on those that were late.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::limits::ACK_DELAY_MAX;
use crate::wire::heartbeat::{PacketRun, RUNS_PER_HEARTBEAT_MAX};

/// The numbers of the peer's packets.
#[derive(Debug, Default)]
pub(crate) struct Arrivals {
    /// In ascending order, with a gap between any two.
    runs: VecDeque<Run>,
    /// Whether any run may be unreported.
    has_news: bool,
    full_packets: u64,
    full_bytes: u64,
    next_report: Option<Instant>,
}

/// Consecutive packets that have all arrived.
#[derive(Debug)]
struct Run {
    packets: Range<u64>,
    /// Whether a late packet has joined it or a neighbour since its last report.
    is_unreported: bool,
}

impl Arrivals {
    /// Notes an authentic packet, which may be a duplicate.
    #[inline]
    pub(super) fn handle_packet(&mut self, number: u64, bytes: usize) {
        if bytes >= FULL_PACKET_BYTES {
            self.full_packets += 1;
            self.full_bytes += bytes as u64;
        }
        match self.runs.back_mut() {
            Some(last) if last.packets.end == number => last.packets.end += 1,
            _ => self.insert(number),
        }
    }

    /// The bytes of the packets that were nearly full.
    #[inline]
    pub(crate) fn full_bytes(&self) -> u64 {
        self.full_bytes
    }

    #[inline]
    pub(super) fn is_next(&self, number: u64) -> bool {
        self.runs.back().is_some_and(|last| last.packets.end == number)
    }

    /// Whether a later packet has arrived, and this one is not known to have.
    pub(super) fn is_missing(&self, number: u64) -> bool {
        let at = self.runs.partition_point(|run| run.packets.end <= number);
        self.runs.get(at).is_some_and(|run| number < run.packets.start)
    }

    /// The runs around late packets, if a report is due. No timer is needed: while the peer has use for one, more packets follow.
    #[inline]
    pub(crate) fn poll_report(
        &mut self,
        now: Instant,
        rtt: impl FnOnce() -> Duration,
    ) -> Option<Vec<PacketRun>> {
        if !self.has_news || self.full_packets < FULL_PACKETS_MIN || Some(now) < self.next_report {
            return None;
        }
        self.next_report = Some(now + (rtt() / REPORTS_PER_ROUND_TRIP).max(ACK_DELAY_MAX));

        let mut report = Vec::new();
        for run in self.runs.iter_mut().filter(|run| run.is_unreported).take(RUNS_PER_HEARTBEAT_MAX) {
            run.is_unreported = false;
            report.push(PacketRun { start: run.packets.start, end: run.packets.end });
        }
        self.has_news = report.len() == RUNS_PER_HEARTBEAT_MAX;
        (!report.is_empty()).then_some(report)
    }

    #[cold]
    fn insert(&mut self, number: u64) {
        let mut at = self.runs.partition_point(|run| run.packets.end <= number);
        let next = self.runs.get(at).map(|run| run.packets.clone());
        if next.as_ref().is_some_and(|next| next.contains(&number)) {
            return;
        }

        let is_late = next.is_some();
        let mut packets = number..number + 1;
        if let Some(next) = next.filter(|next| next.start == packets.end) {
            packets.end = next.end;
            self.runs.remove(at);
        }
        if at > 0 && self.runs[at - 1].packets.end == number {
            at -= 1;
            self.runs[at].packets.end = packets.end;
        } else {
            self.runs.insert(at, Run { packets, is_unreported: false });
        }

        if is_late {
            // With its neighbours, because the peer may know that the gap between them is no loss.
            let around = at.saturating_sub(1)..self.runs.len().min(at + 2);
            self.runs.range_mut(around).for_each(|run| run.is_unreported = true);
            self.has_news = true;
        }
        if self.runs.len() > RUNS_MAX {
            self.runs.pop_front();
        }
    }
}

/// The oldest runs beyond these are forgotten. At 1 Gbit/s, there is room for one packet in ten to be 30 ms late.
const RUNS_MAX: usize = 255;
/// A packet of this size nearly fills the smallest datagram.
const FULL_PACKET_BYTES: usize = 1_000;
/// A peer gets reports once it has sent this many full packets, which is more than a search for the MTU takes. Until then, its
/// congestion window does not matter.
const FULL_PACKETS_MIN: u64 = 32;
/// So few reports fit into the smallest congestion window.
const REPORTS_PER_ROUND_TRIP: u32 = 8;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_runs_are_exactly_the_packets_that_arrived(numbers in prop::collection::vec(0_u64..40, 0..80)) {
            let mut arrivals = Arrivals::default();
            numbers.iter().for_each(|number| arrivals.handle_packet(*number, 0));

            let runs = arrivals.runs.make_contiguous();
            prop_assert!(runs.iter().flat_map(|run| run.packets.clone()).eq(BTreeSet::from_iter(numbers)));
            prop_assert!(runs.is_sorted_by(|one, next| one.packets.end < next.packets.start));
        }
    }

    #[test]
    fn gaps_take_bounded_memory_and_neither_they_nor_duplicates_are_reported() {
        let mut arrivals = Arrivals::default();
        for number in (0..10_000).step_by(2).chain([9_990]) {
            arrivals.handle_packet(number, FULL_PACKET_BYTES);
        }
        assert_eq!((arrivals.runs.len(), arrivals.has_news), (RUNS_MAX, false));
    }
}
