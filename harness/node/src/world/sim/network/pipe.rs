//! One direction of a simulated TCP stream.
//!
//! It has what a user of TCP feels: everything waits behind a lost segment, a loss shrinks the window, and the pauses double while
//! nothing gets through. A segment counts as lost once a later one is acknowledged (RFC 8985), or at the timeout (RFC 6298, with the
//! minimum of Linux). Acknowledgements are never lost, and reordering is never taken for a loss.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Items on their way, each in one or more segments.
pub(super) struct Pipe<T> {
    /// From the first that is not delivered.
    segments: VecDeque<Segment<T>>,
    /// The number of the first of those.
    first: u64,
    /// The segments to send, for the first time or again.
    unsent: BTreeSet<u64>,
    /// Segments that were lost without the sender knowing yet, by transmission.
    lost: BTreeMap<u64, u64>,
    transmissions: u64,
    in_flight: usize,
    /// In segments.
    window: f64,
    threshold: f64,
    /// Losses up to this transmission have shrunk the window already.
    recovered: u64,
    /// Timeouts since the last acknowledgement.
    timeouts: u32,
    round_trip_ns: Option<u64>,
    /// When the sender gives up waiting for the lost segments.
    pub(super) timeout_at_ns: Option<u64>,
}

struct Segment<T> {
    bytes: usize,
    /// The item that ends in it.
    item: Option<T>,
    has_arrived: bool,
}

/// One attempt to send a segment.
#[derive(Debug, Clone, Copy)]
pub(super) struct Transmission {
    number: u64,
    segment: u64,
    pub(super) bytes: usize,
    pub(super) sent_ns: u64,
}

impl<T> Pipe<T> {
    pub(super) const fn new() -> Self {
        Self {
            segments: VecDeque::new(),
            first: 0,
            unsent: BTreeSet::new(),
            lost: BTreeMap::new(),
            transmissions: 0,
            in_flight: 0,
            window: 10.0,
            threshold: f64::INFINITY,
            recovered: 0,
            timeouts: 0,
            round_trip_ns: None,
            timeout_at_ns: None,
        }
    }

    pub(super) fn write(&mut self, item: T, mut bytes: usize) {
        while bytes > SEGMENT_BYTES {
            self.append(SEGMENT_BYTES, None);
            bytes -= SEGMENT_BYTES;
        }
        self.append(bytes, Some(item));
    }

    fn append(&mut self, bytes: usize, item: Option<T>) {
        self.unsent.insert(self.first + self.segments.len() as u64);
        self.segments.push_back(Segment { bytes, item, has_arrived: false });
    }

    /// Whether as much waits as a node lets its kernel hold.
    pub(super) fn is_full(&self) -> bool {
        self.unsent.len() * SEGMENT_BYTES > UNSENT_BYTES_MAX
    }

    /// The next segment that the window has room for.
    pub(super) fn transmit(&mut self, now_ns: u64) -> Option<Transmission> {
        if self.in_flight >= self.window as usize || self.timeouts > TIMEOUTS_MAX {
            return None;
        }
        let segment = self.unsent.pop_first()?;
        self.in_flight += 1;
        self.transmissions += 1;

        let bytes = self.segments[(segment - self.first) as usize].bytes;
        Some(Transmission { number: self.transmissions, segment, bytes, sent_ns: now_ns })
    }

    pub(super) fn lose(&mut self, transmission: Transmission) {
        self.lost.insert(transmission.number, transmission.segment);
    }

    /// Starts the timeout if a segment is lost and none runs. Returns when it is due.
    pub(super) fn arm(&mut self, now_ns: u64) -> Option<u64> {
        if self.lost.is_empty() || self.timeout_at_ns.is_some() {
            return None;
        }
        let timeout_ns =
            self.round_trip_ns.map_or(FIRST_TIMEOUT_NS, |round_trip| round_trip + TIMEOUT_NS_MIN);
        Some(*self.timeout_at_ns.insert(now_ns + (timeout_ns << self.timeouts)))
    }

    /// Returns the items that are complete and in order now.
    pub(super) fn arrive(&mut self, transmission: Transmission) -> Vec<T> {
        self.segments[(transmission.segment - self.first) as usize].has_arrived = true;

        let mut items = Vec::new();
        while let Some(segment) = self.segments.pop_front_if(|segment| segment.has_arrived) {
            self.first += 1;
            items.extend(segment.item);
        }
        items
    }

    pub(super) fn acknowledge(&mut self, now_ns: u64, transmission: Transmission) {
        if 2 * self.in_flight >= self.window as usize {
            self.window += if self.window < self.threshold { 1.0 } else { 1.0 / self.window };
        }
        self.in_flight -= 1;
        self.timeouts = 0;
        self.timeout_at_ns = None;
        self.round_trip_ns = Some(now_ns - transmission.sent_ns);
        self.repeat_before(transmission.number);
    }

    pub(super) fn time_out(&mut self) {
        self.repeat_before(u64::MAX);
        self.window = 1.0;
        self.timeouts += 1;
        self.timeout_at_ns = None;
    }

    fn repeat_before(&mut self, transmission: u64) {
        for (number, segment) in self.lost.extract_if(..transmission, |_, _| true) {
            self.in_flight -= 1;
            self.unsent.insert(segment);
            if number > self.recovered {
                self.recovered = self.transmissions;
                self.threshold = (0.7 * self.window).max(2.0);
                self.window = self.threshold;
            }
        }
    }
}

/// What every path carries, so that the fault `mtu` needs no discovery.
pub(super) const SEGMENT_BYTES: usize = 1_200;
const UNSENT_BYTES_MAX: usize = 32 * 1024;
const FIRST_TIMEOUT_NS: u64 = 1_000_000_000;
const TIMEOUT_NS_MIN: u64 = 200_000_000;
/// After so many in a row, the sender gives up.
const TIMEOUTS_MAX: u32 = 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_wait_behind_a_lost_segment_whose_pauses_double() {
        let mut pipe = Pipe::new();
        pipe.write('a', 1);
        pipe.write('b', 1);
        let [first, second] = [(); 2].map(|()| pipe.transmit(0).expect("the window has room"));
        pipe.lose(first);
        assert_eq!(pipe.arrive(second).len(), 0);
        pipe.acknowledge(0, second);

        let pauses_ms = [(); 3].map(|()| {
            let again = pipe.transmit(0).expect("it is repeated");
            pipe.lose(again);
            let due_ns = pipe.arm(0).expect("a timeout");
            pipe.time_out();
            due_ns / 1_000_000
        });
        assert_eq!(pauses_ms, [200, 400, 800]);

        let last = pipe.transmit(0).expect("it is repeated");
        assert_eq!(pipe.arrive(last), ['a', 'b']);
    }
}
