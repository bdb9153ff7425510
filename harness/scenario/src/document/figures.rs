//! The figures of a load.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Percentiles;

/// The figures of a load, as conditions, reports and gates see them. Times are in microseconds, rates a second.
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
    /// Replies a second; of a flood, messages a second; of a search over rates, the highest rate that holds.
    pub rate: f64,
    /// Scheduled requests a second; 0 for loads that send when a reply arrives.
    pub offered_rate: f64,
    /// Mean response time.
    pub mean_us: f64,
    /// Median response time.
    pub p50_us: f64,
    /// 90th percentile.
    pub p90_us: f64,
    /// 99th percentile.
    pub p99_us: f64,
    /// 99.9th percentile.
    pub p999_us: f64,
    /// The longest response time.
    pub max_us: f64,
    /// Of an open load: 99th percentile of the service time, which counts from the actual sending. The response time
    /// counts from the scheduled one.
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
    /// Of a search over rates: half of the 95 % interval of `rate`, as a share of it.
    pub rate_margin: Option<f64>,
    /// Of a search over rates: `rate` divided by the datagrams a second that a thread encrypts and sends to itself at
    /// the same time, so that the speed of the machine cancels out. Absent unless it is known to within 5 %.
    pub normalized_rate: Option<f64>,
    /// Half of the 95 % interval of `normalized_rate`, as a share of it.
    pub normalized_rate_margin: Option<f64>,
    /// Response times by interval, in nanoseconds, as an HdrHistogram interval log. Results keep it in a separate file.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[cfg_attr(feature = "schema", schemars(default))]
    pub log: String,
    /// Of a curve: the index in `steps` of the knee, which has the highest ratio of throughput to response time.
    pub knee: Option<usize>,
    /// The figures for each number in flight, or rate, that was tried; without logs.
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

    /// Every figure that is a number, by its name.
    #[must_use]
    pub fn numbers(&self) -> BTreeMap<String, f64> {
        let Ok(Value::Object(fields)) = serde_json::to_value(self) else { return BTreeMap::new() };
        let numbers = fields.into_iter().filter(|(name, _)| name != "knee");
        numbers.filter_map(|(name, value)| Some((name, value.as_f64()?))).collect()
    }

    /// These figures with other response times.
    #[must_use]
    pub fn with_times(self, times: Percentiles) -> Self {
        let Percentiles { count, mean_us, p50_us, p90_us, p99_us, p999_us, max_us } = times;
        Self { count, mean_us, p50_us, p90_us, p99_us, p999_us, max_us, ..self }
    }
}

/// A figure that conditions, gates and reports can name.
#[derive(Debug, Clone, Copy)]
pub struct FigureInfo {
    /// Its field in [`Figures`].
    pub name: &'static str,
    /// Its name in tables, with the unit.
    pub title: &'static str,
    /// Whether a better system has a higher value; `None` if the figure only describes the load.
    pub higher_is_better: Option<bool>,
    /// Whether every load has it.
    pub is_always_known: bool,
}

impl FigureInfo {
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

/// Every figure that conditions, gates and reports can name.
pub const FIGURES: [FigureInfo; 22] = [
    figure("requests", "requests", None, true),
    figure("replies", "replies", None, true),
    figure("errors", "errors", None, true),
    figure("out_of_order", "out of order", None, true),
    figure("in_flight", "in flight", None, true),
    figure("rate", "rate, /s", Some(true), true),
    figure("rate_margin", "rate margin", None, false),
    figure("normalized_rate", "normalized rate", Some(true), false),
    figure("normalized_rate_margin", "normalized rate margin", None, false),
    figure("mean_us", "mean, µs", Some(false), true),
    figure("p50_us", "p50, µs", Some(false), true),
    figure("p90_us", "p90, µs", Some(false), true),
    figure("p99_us", "p99, µs", Some(false), true),
    figure("p999_us", "p99.9, µs", Some(false), true),
    figure("max_us", "max, µs", None, true),
    figure("cpu_us_per_message", "processor time, µs", Some(false), true),
    figure("context_switches_per_message", "context switches", Some(false), true),
    figure("datagrams_per_message", "datagrams", Some(false), true),
    figure("bytes_per_message", "bytes", Some(false), false),
    figure("socket_calls_per_message", "socket calls", Some(false), false),
    figure("allocations_per_message", "allocations", Some(false), false),
    figure("rss_peak_mib", "peak memory, MiB", Some(false), true),
];
