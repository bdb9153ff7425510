//! Response times: histograms in nanoseconds, their percentiles, and interval logs.

use std::borrow::Borrow;
use std::time::Duration;

use base64::Engine as _;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::interval_log::{
    IntervalLogHistogram, IntervalLogIterator, IntervalLogWriterBuilder, LogEntry, Tag,
};
use hdrhistogram::serialization::{Deserializer, V2DeflateSerializer};
use serde::{Deserialize, Serialize};

use super::lost::{self, LOST};

/// Percentiles of response times, in microseconds. A lost request counts as slower than every answer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Percentiles {
    /// Number of recorded times.
    pub count: u64,
    /// Mean.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "lost::Figure"))]
    pub mean_us: f64,
    /// Median.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "lost::Figure"))]
    pub p50_us: f64,
    /// 90th percentile.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "lost::Figure"))]
    pub p90_us: f64,
    /// 99th percentile.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "lost::Figure"))]
    pub p99_us: f64,
    /// 99.9th percentile.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "lost::Figure"))]
    pub p999_us: f64,
    /// The longest time.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "lost::Figure"))]
    pub max_us: f64,
}

impl Percentiles {
    /// The percentiles of requests of which some have these response times, in nanoseconds, and the others are `lost`.
    /// A percentile that falls on a lost request is [`LOST`]. With any loss, so are the mean and the longest time.
    #[must_use]
    pub fn of(times: &Histogram<u64>, lost: u64) -> Self {
        let at = |thousandths| Self::at(times, lost, thousandths);
        let unless_lost = |ns: f64| if lost > 0 { LOST } else { ns / 1e3 };

        Self {
            count: times.len(),
            mean_us: unless_lost(times.mean()),
            p50_us: at(500),
            p90_us: at(900),
            p99_us: at(990),
            p999_us: at(999),
            max_us: unless_lost(times.max() as f64),
        }
    }

    /// One percentile of such requests, in microseconds: the 95th for 950 `thousandths`.
    #[must_use]
    pub fn at(times: &Histogram<u64>, lost: u64, thousandths: u16) -> f64 {
        let rank = rank(thousandths, times.len(), lost);
        let quantile = match lost {
            0 => f64::from(thousandths) / 1e3,
            _ if rank > u128::from(times.len()) => return LOST,
            // Half a rank lower, because the histogram rounds up.
            _ => (rank as f64 - 0.5) / times.len() as f64,
        };
        times.value_at_quantile(quantile) as f64 / 1e3
    }
}

/// The percentiles of requests that were all answered.
impl From<&Histogram<u64>> for Percentiles {
    fn from(times: &Histogram<u64>) -> Self {
        Self::of(times, 0)
    }
}

/// A time in microseconds as reports show it, with at least three digits: `54.0 µs`, `2101 µs`, `641 ms`; or `lost`.
#[must_use]
pub fn time_text(us: f64) -> String {
    match us {
        LOST => lost::WORD.to_owned(),
        ..10.0 => format!("{us:.2} µs"),
        ..1e3 => format!("{us:.1} µs"),
        ..1e4 => format!("{us:.0} µs"),
        ..1e5 => format!("{:.1} ms", us / 1e3),
        ..1e7 => format!("{:.0} ms", us / 1e3),
        _ => format!("{:.1} s", us / 1e6),
    }
}

/// The response times of one interval of a measurement.
#[derive(Debug, Clone)]
pub struct Interval {
    /// When it began, from the start of the measurement.
    pub begun: Duration,
    /// Its length.
    pub length: Duration,
    /// Response times in nanoseconds.
    pub times: Histogram<u64>,
}

/// Writes intervals as an HdrHistogram interval log whose lines are tagged with `id`.
#[must_use]
pub fn write_log(
    id: &str,
    intervals: impl IntoIterator<Item = (Duration, Duration, impl Borrow<Histogram<u64>>)>,
) -> String {
    let (mut text, mut serializer) = (Vec::new(), V2DeflateSerializer::new());
    let mut builder = IntervalLogWriterBuilder::new();
    builder.add_comment("response times in nanoseconds").with_max_value_divisor(1e9);
    if let Ok(mut log) = builder.begin_log_with(&mut text, &mut serializer) {
        for (begun, length, times) in intervals {
            if log.write_histogram(times.borrow(), begun, length, Tag::new(id)).is_err() {
                break;
            }
        }
    }
    String::from_utf8_lossy(&text).into_owned()
}

/// Reads an interval log. An error says what is wrong with the text.
///
/// It decodes one interval at a time, because a load has hundreds, and each takes 216 KiB.
pub fn read_log(text: &str) -> impl Iterator<Item = Result<Interval, String>> {
    let mut deserializer = Deserializer::new();
    let mut read = move |line: IntervalLogHistogram<'_>| {
        let bytes = base64::engine::general_purpose::STANDARD.decode(line.encoded_histogram());
        let bytes = bytes.map_err(|error| format!("an interval is not base64: {error}"))?;
        let times: Histogram<u64> = deserializer
            .deserialize(&mut &bytes[..])
            .map_err(|error| format!("an interval is not a histogram: {error}"))?;
        Ok(Interval { begun: line.start_timestamp(), length: line.duration(), times })
    };
    IntervalLogIterator::new(text.as_bytes()).filter_map(move |entry| match entry {
        Ok(LogEntry::Interval(line)) => Some(read(line)),
        Ok(_) => None,
        Err(error) => Some(Err(format!("not an interval log: {error:?}"))),
    })
}

/// One histogram over all intervals; `None` without intervals, or if one cannot be read.
#[must_use]
pub fn merge(intervals: impl IntoIterator<Item = Result<Interval, String>>) -> Option<Histogram<u64>> {
    let mut intervals = intervals.into_iter();
    let mut all = intervals.next()?.ok()?.times;
    // Logs may come from other builds, with other bounds.
    all.auto(true);
    for interval in intervals {
        all.add(interval.ok()?.times).ok()?;
    }
    Some(all)
}

/// The place of a percentile among all requests, from 1. In whole numbers, so that the p99 of 100 requests is the 99th
/// whatever a float rounds to.
fn rank(thousandths: u16, answered: u64, lost: u64) -> u128 {
    ((u128::from(answered) + u128::from(lost)) * u128::from(thousandths)).div_ceil(1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Responses of 1 µs, 2 µs and so on.
    fn answers(count: u64) -> Histogram<u64> {
        let mut times = Histogram::new(5).expect("a histogram");
        (1..=count).for_each(|us| times.record(us * 1_000).expect("it grows"));
        times
    }

    #[test]
    fn a_lost_request_is_slower_than_every_answer() {
        let times = |answered, lost| {
            let of = Percentiles::of(&answers(answered), lost);
            [of.p50_us, of.p90_us, of.p99_us, of.max_us, of.mean_us]
        };

        assert_eq!(times(100, 0), [50.0, 90.0, 99.0, 100.0, 50.5]);
        assert_eq!(times(99, 1), [50.0, 90.0, 99.0, LOST, LOST]);
        assert_eq!(times(98, 2), [50.0, 90.0, LOST, LOST, LOST]);
        assert_eq!(times(50, 50), [50.0, LOST, LOST, LOST, LOST]);
        assert_eq!(times(0, 1), [LOST; 5]);
    }

    #[test]
    fn a_time_is_shown_in_a_unit_that_fits() {
        let shown = [4.691, 54.0, 2_101.0, 20_480.0, 641_200.0, 12_340_000.0, LOST].map(time_text);
        assert_eq!(shown, ["4.69 µs", "54.0 µs", "2101 µs", "20.5 ms", "641 ms", "12.3 s", "lost"]);
    }
}
