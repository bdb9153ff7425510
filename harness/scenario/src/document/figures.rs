//! The figures of a load.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::format::Earlier;
use super::lost::{self, Figure};
use super::{Failures, Percentiles, merge, read_log};

/// The figures of a load, as conditions, reports and gates see them. Times are in microseconds, rates a second. A time that
/// falls on a request without a reply is lost.
///
/// A field that was not measured is 0. [`get`](Self::get) tells that apart from a measured 0, and has further figures.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(!default))]
pub struct Figures {
    /// The load's model: `closed`, `flood`, `search`, `open`, `ramp` or `curve`.
    pub model: String,
    /// Whether the load has ended.
    pub done: bool,
    /// Requests sent in the measured time; of a flood, messages.
    pub requests: u64,
    /// Replies; of a flood, messages that arrived.
    pub replies: u64,
    /// Requests without a reply; of a flood, messages that did not arrive.
    pub errors: u64,
    /// Messages that arrived out of order; of a closed load with one receiver, replies.
    pub out_of_order: u64,
    /// Messages in flight during the measurement; of a search, the number with the highest rate.
    pub in_flight: u64,
    /// Replies a second; of a flood, messages a second; of a search over rates, the rate that has held its goal.
    pub rate: f64,
    /// Scheduled requests a second; 0 for loads that send when a reply arrives.
    pub offered_rate: f64,
    /// Mean response time.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "lost::Figure"))]
    pub mean_us: f64,
    /// Median response time.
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
    /// The longest response time.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "lost::Figure"))]
    pub max_us: f64,
    /// Of an open load: 99th percentile of the service time, which counts from the actual sending. The response time
    /// counts from the scheduled one.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "lost::Figure"))]
    pub service_p99_us: f64,
    /// Of an open load: 99th percentile of how late requests were sent because the load generator was late.
    pub send_delay_p99_us: f64,
    /// The longest such delay.
    pub send_delay_max_us: f64,
    /// The number of recorded response times.
    pub count: u64,
    /// Processor time (user and system) per one-way message, of the measuring OS process.
    pub cpu_us_per_message: f64,
    /// Context switches per one-way message, of the measuring OS process.
    pub context_switches_per_message: f64,
    /// UDP datagrams per one-way message that the sending node sent or received.
    pub datagrams_per_message: f64,
    /// Bytes of these datagrams per one-way message; `None` where the world's socket does not count them.
    pub bytes_per_message: Option<f64>,
    /// System calls of the sending node's socket per one-way message; `None` where the socket does not count them.
    pub socket_calls_per_message: Option<f64>,
    /// Allocations per one-way message; `None` unless the program counts them.
    pub allocations_per_message: Option<f64>,
    /// Peak resident memory of the OS process so far, in MiB.
    pub rss_peak_mib: f64,
    /// Of a search over rates: the 95 % interval of `rate` is `rate` divided and multiplied by 1 plus this share.
    pub rate_margin: Option<f64>,
    /// Of a search over rates: `rate` divided by the datagrams a second that a thread encrypts and sends to itself at
    /// the same time, so that the speed of the machine cancels out. Absent in a simulation.
    pub normalized_rate: Option<f64>,
    /// The margin of `normalized_rate`, as `rate_margin` is that of `rate`.
    pub normalized_rate_margin: Option<f64>,
    /// Response times by interval, in nanoseconds, as an HdrHistogram interval log. Results keep it in a separate file.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[cfg_attr(feature = "schema", schemars(default))]
    pub log: String,
    /// Of a curve: the index in `steps` of the knee, which has the highest ratio of throughput to response time.
    pub knee: Option<usize>,
    /// The figures for each number in flight, or rate, that was tried; without interval logs.
    #[cfg_attr(feature = "schema", schemars(with = "Vec<super::FiguresJson>"))]
    pub steps: Vec<Figures>,
}

impl Figures {
    /// Whether the load measures latency, the response time of a system that is not saturated. Other loads measure
    /// throughput: their response times mostly show how long the queues are. Reports never mix the two.
    #[must_use]
    pub fn is_latency(&self) -> bool {
        match self.model.as_str() {
            "open" | "ramp" => true,
            "closed" => self.in_flight <= 1,
            _ => false,
        }
    }

    /// Every figure that is a number and was measured, by its name.
    #[must_use]
    pub fn numbers(&self) -> BTreeMap<String, f64> {
        let numbers = self.values().into_iter().filter(|(name, _)| name != "knee");
        numbers.filter_map(|(name, value)| Some((name, Figure::deserialize(value).ok()?.0))).collect()
    }

    /// These figures with other response times.
    #[must_use]
    pub fn with_times(self, times: Percentiles) -> Self {
        let Percentiles { count, mean_us, p50_us, p90_us, p99_us, p999_us, max_us } = times;
        Self { count, mean_us, p50_us, p90_us, p99_us, p999_us, max_us, ..self }
    }

    /// The lost requests that belong to the response times. That is `errors`, except for a flood, which has no times, and
    /// for several numbers in flight: their `errors` are of all steps, and their times of one.
    #[must_use]
    pub fn lost(&self) -> u64 {
        if self.model == "flood" {
            return 0;
        }
        let is_reported = |step: &&Self| step.in_flight == self.in_flight && step.count == self.count;
        self.steps.iter().filter(|step| step.in_flight > 0).find(is_reported).unwrap_or(self).errors
    }

    /// Why requests were lost, from the [`log`](Self::log). Only a load through a client knows that.
    #[must_use]
    pub fn failures(&self) -> Failures {
        Failures::read(&self.log)
    }

    /// What the load has lost, as `199 of 800 requests (24.9 %)`; `None` if it has lost nothing.
    #[must_use]
    pub fn loss(&self) -> Option<String> {
        let what = if self.model == "flood" { "messages" } else { "requests" };
        // A message of a flood that could not be sent is an error, and no request.
        let all = self.requests.max(self.errors);
        let percent = self.errors as f64 * 100.0 / all as f64;
        (self.errors > 0).then(|| format!("{} of {all} {what} ({percent:.1} %)", self.errors))
    }

    /// These figures with the lost requests counted in their times, for those of a release that left them out. Without
    /// a log, the times that are not lost are lower bounds. Figures that count them already stay as they are.
    #[must_use]
    pub fn counting_lost(mut self) -> Self {
        self.steps = self.steps.into_iter().map(Self::counting_lost).collect();
        let lost = self.lost();
        if lost == 0 {
            return self;
        }

        let Self { count, mean_us, p50_us, p90_us, p99_us, p999_us, max_us, .. } = self;
        let times = match read_log(&self.log).ok().and_then(|intervals| merge(&intervals)) {
            Some(times) => Percentiles::of(&times, lost),
            None => Percentiles { count, mean_us, p50_us, p90_us, p99_us, p999_us, max_us }.with_lost(lost),
        };
        if times.p99_us == lost::LOST && self.offered_rate > 0.0 {
            self.service_p99_us = lost::LOST;
        }
        self.with_times(times)
    }

    /// Gives the figures in a document of an earlier version today's shape and meaning.
    pub fn upgrade(figures: &mut Earlier<'_>) {
        // Version 1 has two shapes. The first has other names for three figures.
        figures.rename("/ladder", "/steps");
        figures.rename("/times_sealed_udp", "/normalized_rate");
        figures.rename("/times_sealed_udp_margin", "/normalized_rate_margin");
        figures.each("/steps", Self::upgrade);

        // Up to version 2, times left lost requests out.
        if figures.version() <= 2
            && figures.get("/errors").as_u64().is_some_and(|errors| errors > 0)
            && let Ok(stored) = Self::deserialize(figures.get(""))
        {
            figures.set("", serde_json::json!(stored.counting_lost()));
        }
    }
}

/// A figure that conditions, gates and reports can name.
#[derive(Debug, Clone, Copy)]
pub struct FigureInfo {
    /// Its name, which is also that of its field in [`Figures`] if it has one.
    pub name: &'static str,
    /// Its name in tables, with the unit.
    pub title: &'static str,
    /// Whether a better system has a higher value; `None` if the figure only describes the load.
    pub higher_is_better: Option<bool>,
    /// Whether every load has it.
    pub is_always_known: bool,
}

impl FigureInfo {
    /// Every figure that conditions, gates and reports can name: [`FIGURES`], and those without a field in [`Figures`].
    pub fn all() -> impl Iterator<Item = &'static Self> + Clone {
        FIGURES.iter().flat_map(|figure| {
            let followers = WITHOUT_FIELD.iter().filter(|(after, _)| *after == figure.name);
            std::iter::once(figure).chain(followers.map(|(_, follower)| follower))
        })
    }

    /// Whether it is a cost per message, or memory.
    #[must_use]
    pub fn is_cost(&self) -> bool {
        self.name.ends_with("_per_message") || self.name == "rss_peak_mib"
    }
}

const fn figure(
    name: &'static str,
    title: &'static str,
    higher_is_better: Option<bool>,
    is_always_known: bool,
) -> FigureInfo {
    FigureInfo { name, title, higher_is_better, is_always_known }
}

/// The name of the 95th percentile of the response times.
pub const P95_US: &str = "p95_us";
/// The name of the most replies a second that a service gives, whatever its response times. Searches over rates and curves
/// have this figure.
pub const SATURATION_RATE: &str = "saturation_rate";
/// The name of the number of responses with an accepted status and a wrong body, warm-up included.
pub const WRONG_BODIES: &str = "wrong_bodies";

/// Each figure without a field, after the figure that it follows in tables.
const WITHOUT_FIELD: [(&str, FigureInfo); 3] = [
    ("errors", figure(WRONG_BODIES, "wrong bodies", None, false)),
    ("rate_margin", figure(SATURATION_RATE, "saturation, /s", Some(true), false)),
    ("p90_us", figure(P95_US, "p95, µs", Some(false), false)),
];

/// The figures that have a field in [`Figures`], and that conditions, gates and reports can name.
pub const FIGURES: [FigureInfo; 22] = [
    figure("requests", "requests", None, true),
    figure("replies", "replies", None, true),
    figure("errors", "errors", None, true),
    figure("out_of_order", "out of order", None, false),
    figure("in_flight", "in flight", None, true),
    figure("rate", "rate, /s", Some(true), true),
    figure("rate_margin", "rate margin", None, false),
    figure("normalized_rate", "normalized rate", Some(true), false),
    figure("normalized_rate_margin", "normalized rate margin", None, false),
    figure("mean_us", "mean, µs", Some(false), false),
    figure("p50_us", "p50, µs", Some(false), false),
    figure("p90_us", "p90, µs", Some(false), false),
    figure("p99_us", "p99, µs", Some(false), false),
    figure("p999_us", "p99.9, µs", Some(false), false),
    figure("max_us", "max, µs", None, false),
    figure("cpu_us_per_message", "processor time, µs", Some(false), false),
    figure("context_switches_per_message", "context switches", Some(false), false),
    figure("datagrams_per_message", "datagrams", Some(false), false),
    figure("bytes_per_message", "bytes", Some(false), false),
    figure("socket_calls_per_message", "socket calls", Some(false), false),
    figure("allocations_per_message", "allocations", Some(false), false),
    figure("rss_peak_mib", "peak memory, MiB", Some(false), false),
];

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use hdrhistogram::Histogram;
    use serde_json::{Value, json};

    use super::super::{FORMAT, write_log};
    use super::*;

    /// The figures of a run of version 2, as they are read today.
    fn upgraded(figures: &Value) -> Figures {
        let document = json!({ "schema": "regatta.run/2", "scenarios": [{ "figures": { "l": figures } }] });
        let document: Value = FORMAT.parse(&document.to_string()).expect("it is read");
        Figures::deserialize(&document["scenarios"][0]["figures"]["l"]).expect("figures")
    }

    #[test]
    fn the_times_of_an_earlier_release_count_its_lost_requests() {
        let mut times = Histogram::<u64>::new(3).expect("a histogram");
        times.record_n(1_000, 40).and_then(|()| times.record_n(2_000, 35)).expect("it grows");
        let mut stored = json!({ "model": "open", "offered_rate": 100.0, "count": 75, "errors": 25, "p50_us": 1.0, "p99_us": 2.0 });

        let without_log = upgraded(&stored);
        assert_eq!((without_log.p50_us, without_log.p99_us), (1.0, lost::LOST));
        assert_eq!(without_log.numbers()["service_p99_us"], lost::LOST);

        stored["log"] = write_log("l", [(Duration::ZERO, Duration::from_secs(1), &times)]).into();
        let with_log = upgraded(&stored);
        assert_eq!((with_log.p50_us, with_log.p99_us), (2.0, lost::LOST));
        assert_eq!(with_log.clone().counting_lost(), with_log);
    }

    #[test]
    fn the_loss_of_another_step_or_of_a_flood_changes_no_time() {
        let step = |in_flight, errors| json!({ "in_flight": in_flight, "count": 9, "errors": errors, "max_us": 7.0 });
        let mut stored = step(1, 8);
        stored["steps"] = json!([step(1, 0), step(8, 8)]);

        let closed = upgraded(&stored);
        assert_eq!([closed.max_us, closed.steps[0].max_us, closed.steps[1].max_us], [7.0, 7.0, lost::LOST]);
        assert_eq!(upgraded(&json!({ "model": "flood", "errors": 3 })).max_us, 0.0);
    }
}
