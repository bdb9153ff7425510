//! What the figures of a load sum up: its intervals, kinds of failures, named requests and nodes.
//!
//! JSON documents and `hlog` files hold all of that as one HdrHistogram interval log. That format has only histograms, so the
//! rest are comments, which `docs/FORMATS.md` describes. No other module writes or reads those comments.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Failures, Hindrances, Interval, NodeUsage, RequestTimes, read_log, write_log};

/// The parts of a load's figures. As text, it is an interval log.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Breakdown {
    /// The response times of each interval, from [`write_log`]. They stay compressed, because a load has hundreds of
    /// intervals, and a histogram takes 216 KiB.
    pub histograms: String,
    /// The lost requests, by [`Interval::begun`]. A log rounds both to milliseconds.
    pub lost: BTreeMap<Duration, u64>,
    /// The response times of each named request.
    pub requests: RequestTimes,
    /// Why requests were lost. Only a load through a client knows that.
    pub failures: Failures,
    /// What the generator did to requests.
    pub hindrances: Hindrances,
    /// What each node has used, in a world that knows that.
    pub usage: Vec<NodeUsage>,
}

impl Breakdown {
    /// Whether it holds nothing, as that of a flood or of a step does.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The response times of each interval. An error says what is wrong with the histograms.
    pub fn intervals(&self) -> impl Iterator<Item = Result<Interval, String>> {
        read_log(&self.histograms)
    }

    /// Counts lost requests in the interval that has `begun` then.
    pub fn add_lost(&mut self, begun: Duration, count: u64) {
        let sum = self.lost.entry(begun).or_default();
        *sum = sum.saturating_add(count);
    }

    fn from_log(log: &str) -> Self {
        let mut breakdown = Self::default();
        for line in log.split_inclusive('\n') {
            if breakdown.add_comment(line.strip_suffix('\n').unwrap_or(line)).is_none() {
                breakdown.histograms.push_str(line);
            }
        }
        breakdown
    }

    /// `None` if the line is none of our comments.
    fn add_comment(&mut self, line: &str) -> Option<()> {
        let (key, values) = line.strip_prefix('#')?.split_once('=')?;
        let (first, rest) = values.split_once(',')?;
        match key {
            LOST => {
                let begun_ms = (first.parse::<f64>().ok()? * 1e3).round();
                self.add_lost(Duration::from_millis(begun_ms as u64), rest.parse().ok()?);
            }
            REQUEST => {
                let (lost, interval) = rest.split_once(',')?;
                let answered_ns = read_log(&format!("{interval}\n")).next()?.ok()?.times;
                self.requests.add(&first.into(), &answered_ns, lost.parse().ok()?);
            }
            FAILED => self.failures.add(rest, first.parse().ok()?),
            HINDERED => self.hindrances.add_many(rest, first.parse().ok()?),
            USAGE => {
                let (memory_kib, node) = rest.split_once(',')?;
                let node = node.to_owned();
                self.usage.push(NodeUsage {
                    node,
                    cores: first.parse().ok()?,
                    memory_kib: memory_kib.parse().ok()?,
                });
            }
            _ => return None,
        }
        Some(())
    }
}

impl fmt::Display for Breakdown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.histograms)?;
        for (begun, count) in &self.lost {
            writeln!(f, "#{LOST}={:.3},{count}", begun.as_secs_f64())?;
        }
        for (name, answered_ns, lost) in self.requests.iter() {
            let log = write_log(name, [(Duration::ZERO, Duration::ZERO, answered_ns)]);
            writeln!(f, "#{REQUEST}={name},{lost},{}", log.lines().last().unwrap_or_default())?;
        }
        for (kind, count) in self.failures.by_kind() {
            writeln!(f, "#{FAILED}={count},{kind}")?;
        }
        for (kind, count) in self.hindrances.by_kind() {
            writeln!(f, "#{HINDERED}={count},{kind}")?;
        }
        for NodeUsage { node, cores, memory_kib } in &self.usage {
            writeln!(f, "#{USAGE}={cores:.4},{memory_kib},{node}")?;
        }
        Ok(())
    }
}

impl Serialize for Breakdown {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Breakdown {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::from_log(&String::deserialize(deserializer)?))
    }
}

const LOST: &str = "Lost";
const REQUEST: &str = "Request";
const FAILED: &str = "Failed";
const HINDERED: &str = "Hindered";
const USAGE: &str = "Usage";

#[cfg(test)]
mod tests {
    use hdrhistogram::Histogram;

    use super::*;

    fn histograms(begun: Duration) -> String {
        let mut times = Histogram::<u64>::new(3).expect("a histogram");
        times.record_n(1_000, 3).expect("it grows");
        write_log("l", [(begun, begun, &times)])
    }

    #[test]
    fn a_log_has_the_comments_of_the_manual_and_reads_back() {
        let begun = Duration::from_millis(1_100);
        let mut breakdown = Breakdown { histograms: histograms(begun), ..Breakdown::default() };
        breakdown.add_lost(begun, 20);
        breakdown.failures.add("status 503", 20);
        breakdown.hindrances.add("held back");
        breakdown.usage.push(NodeUsage { node: "db".to_owned(), cores: 0.25, memory_kib: 20_480 });

        let comments =
            "#Lost=1.100,20\n#Failed=20,status 503\n#Hindered=1,held back\n#Usage=0.2500,20480,db\n";
        assert_eq!(breakdown.to_string(), histograms(begun) + comments);

        breakdown.requests.record(&"login".into(), Some(5_000));
        breakdown.requests.record(&"login".into(), None);
        assert_eq!(Breakdown::from_log(&breakdown.to_string()), breakdown);
    }

    #[test]
    fn lost_requests_read_back_by_their_interval_and_are_no_times() {
        let begun = Duration::from_secs(700) / 600;
        let mut written = Breakdown { histograms: histograms(begun), ..Breakdown::default() };
        written.add_lost(begun, 2);
        written.add_lost(begun, 5);

        let read = Breakdown::from_log(&written.to_string());
        let intervals = read.intervals().collect::<Result<Vec<_>, _>>().expect("a log");
        assert_eq!((intervals.len(), intervals[0].times.len()), (1, 3));
        assert_eq!(read.lost, [(intervals[0].begun, 7)].into());
    }

    #[test]
    fn kinds_of_failures_read_back_and_cannot_add_a_line() {
        let mut breakdown = Breakdown::default();
        breakdown.failures.add("no, thanks\n#Failed=9,forged", 5);
        (0..100).for_each(|key| breakdown.failures.add(&format!("key {key} is missing"), 1));

        assert_eq!(Breakdown::from_log(&breakdown.to_string()), breakdown);
    }
}
