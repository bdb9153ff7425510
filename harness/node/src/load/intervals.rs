//! Response times by interval, for percentiles and plots of latency over time.

use std::collections::BTreeMap;
use std::time::Duration;

use hdrhistogram::Histogram;
use regatta_os::allocation::uncounted;
use regatta_scenario::document::write_log;
use regatta_scenario::model::{INTERVAL_MIN, INTERVALS_MAX};

/// The longest time that is recorded; longer ones count as this.
const LONGEST_NS: u64 = 60_000_000_000;

/// The times that an interval lists, before it gets a histogram. They take 2 KiB, and a histogram takes 216 KiB.
const LISTED_MAX: usize = 256;

/// A histogram of nanoseconds up to a minute, with three significant digits.
pub(super) fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, LONGEST_NS, 3).expect("the bounds are in order")
}

/// The response times of one interval, in nanoseconds. Each sender has its own, and among many senders each has few.
#[derive(Debug, Clone)]
enum Times {
    Listed(Vec<u64>),
    Counted(Histogram<u64>),
}

impl Times {
    fn new() -> Self {
        Self::Listed(Vec::with_capacity(LISTED_MAX))
    }

    fn record(&mut self, took_ns: u64) {
        match self {
            Self::Listed(list) if list.len() < LISTED_MAX => list.push(took_ns),
            Self::Listed(_) => {
                // The allocations of a load must not depend on how full its intervals are.
                *self = Self::Counted(uncounted(|| merged([&*self])));
                self.record(took_ns);
            }
            Self::Counted(counts) => counts.saturating_record(took_ns),
        }
    }

    fn add(&mut self, other: &Self) {
        match other {
            Self::Listed(list) => list.iter().for_each(|took_ns| self.record(*took_ns)),
            Self::Counted(_) => *self = Self::Counted(uncounted(|| merged([&*self, other]))),
        }
    }
}

/// A histogram of response times for each interval of a measurement.
#[derive(Debug, Clone)]
pub(super) struct IntervalHistograms {
    interval: Duration,
    intervals: Vec<Times>,
    /// Requests without a reply, by the index of the interval in which they began.
    lost: BTreeMap<usize, u64>,
}

impl IntervalHistograms {
    /// For a measurement of about this length.
    pub(super) fn new(length: Duration) -> Self {
        Self::at_most(INTERVALS_MAX, length)
    }

    /// The same, with at most so many intervals in that length.
    pub(super) fn at_most(intervals: u32, length: Duration) -> Self {
        // A shorter measurement is one interval.
        let least = if length.is_zero() { INTERVAL_MIN } else { INTERVAL_MIN.min(length) };
        Self { interval: least.max(length / intervals), intervals: Vec::new(), lost: BTreeMap::new() }
    }

    /// Records a response that arrived `at` after the measurement started.
    pub(super) fn record(&mut self, at: Duration, took_ns: u64) {
        let index = self.index(at);
        self.intervals[index].record(took_ns.max(1));
    }

    /// Records a request that began `at` after the measurement started, and got no reply.
    pub(super) fn record_lost(&mut self, at: Duration) {
        let index = self.index(at);
        *self.lost.entry(index).or_default() += 1;
    }

    /// The index of the interval around a time. That interval exists afterwards.
    fn index(&mut self, at: Duration) -> usize {
        let index = (at.as_nanos() / self.interval.as_nanos()).min(u128::from(INTERVALS_MAX) - 1) as usize;
        if self.intervals.len() <= index {
            self.intervals.resize_with(index + 1, Times::new);
        }
        index
    }

    /// Adds the times of another sender.
    pub(super) fn add(&mut self, other: &Self) {
        if self.intervals.len() < other.intervals.len() {
            self.intervals.resize_with(other.intervals.len(), Times::new);
        }
        for (own, other) in self.intervals.iter_mut().zip(&other.intervals) {
            own.add(other);
        }
        for (index, count) in &other.lost {
            *self.lost.entry(*index).or_default() += count;
        }
    }

    /// Adds the intervals of a measurement of the same length that followed this one.
    pub(super) fn append(&mut self, next: &Self) {
        let offset = self.intervals.len();
        self.lost.extend(next.lost.iter().map(|(index, count)| (offset + index, *count)));
        self.intervals.extend_from_slice(&next.intervals);
    }

    /// All times in one histogram.
    pub(super) fn whole(&self) -> Histogram<u64> {
        merged(&self.intervals)
    }

    /// By how much response times grow in a measurement of this length, at the pace from its first half to its second.
    pub(super) fn growth(&self, length: Duration) -> Duration {
        let half = (length.div_duration_f64(self.interval) / 2.0).round() as usize;
        let (earlier, later) = self.intervals.split_at(half.min(self.intervals.len()));
        // A pause hardly moves a median.
        let [earlier, later] = [earlier, later].map(|half| merged(half).value_at_quantile(0.5));
        // The middles of the halves are half the length apart.
        Duration::from_nanos(later.saturating_sub(earlier) * 2)
    }

    /// An HdrHistogram interval log whose lines are tagged with the load's id.
    pub(super) fn log(&self, id: &str) -> String {
        let lines = (0..).zip(self.intervals.iter().map(|times| merged([times])));
        write_log(id, lines.map(|(index, times)| (self.interval * index, self.interval, times)))
    }

    /// The lost requests, by the start of their interval.
    pub(super) fn lost(&self) -> BTreeMap<Duration, u64> {
        self.lost.iter().map(|(index, count)| (self.interval * *index as u32, *count)).collect()
    }
}

fn merged<'a>(intervals: impl IntoIterator<Item = &'a Times>) -> Histogram<u64> {
    let mut all = histogram();
    for interval in intervals {
        match interval {
            Times::Listed(list) => list.iter().for_each(|took_ns| all.saturating_record(*took_ns)),
            // Both have the same bounds, so nothing can be out of range.
            Times::Counted(counts) => _ = all.add(counts),
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use regatta_scenario::document::{merge, read_log};

    use super::*;

    #[test]
    fn the_log_reads_back_by_intervals_and_adds_up_to_the_whole() {
        let mut times = IntervalHistograms::new(Duration::from_secs(1));
        for at_ms in 0..250 {
            times.record(Duration::from_millis(at_ms), 1_000 + at_ms);
        }
        let text = times.log("latency");
        assert!(text.lines().any(|line| line.starts_with("Tag=latency,")), "{text}");
        let whole = merge(read_log(&text)).expect("intervals");
        assert_eq!((read_log(&text).count(), whole.len()), (3, 250));
        assert_eq!(whole, times.whole());
    }

    #[test]
    fn a_sender_with_few_responses_has_no_histogram_and_loses_no_time() {
        let mut expected = histogram();
        let mut all = IntervalHistograms::new(Duration::from_secs(1));
        for responses in [3, LISTED_MAX, 5 * LISTED_MAX, 7] {
            let mut sender = IntervalHistograms::new(Duration::from_secs(1));
            for took_ns in (1..).step_by(997).take(responses) {
                sender.record(Duration::ZERO, took_ns);
                expected.saturating_record(took_ns);
            }
            assert_eq!(matches!(sender.intervals[0], Times::Listed(_)), responses <= LISTED_MAX);

            all.add(&sender);
            assert_eq!(all.whole(), expected);
        }
    }

    #[test]
    fn lost_requests_keep_their_interval_across_senders_and_slices() {
        let mut one = IntervalHistograms::new(Duration::from_secs(1));
        one.record_lost(Duration::from_millis(150));
        let mut all = one.clone();
        all.add(&one);
        all.append(&one);

        let expected = [(Duration::from_millis(100), 2), (Duration::from_millis(300), 1)];
        assert_eq!(all.lost(), expected.into());
    }
}
