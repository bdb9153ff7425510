//! The figures of a load.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::{Breakdown, Percentiles, lost};

/// The figures of a load, as conditions, reports and gates see them. Times are in microseconds, rates a second. A time that
/// falls on a request without a reply is lost.
///
/// A figure that was not measured is absent, which is `null` in JSON.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(!default, transform = allow_absent))]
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
    /// Responses with an accepted status and a wrong body, warm-up included.
    pub wrong_bodies: Option<f64>,
    /// Messages that arrived out of order; of a closed load with one receiver, replies.
    pub out_of_order: Option<u64>,
    /// Messages in flight during the measurement; of a search, the number with the highest rate.
    pub in_flight: u64,
    /// Replies a second; of a flood, messages a second; of a search over rates, the rate that has held its goal.
    pub rate: f64,
    /// Scheduled requests a second; 0 for loads that send when a reply arrives.
    pub offered_rate: f64,
    /// Of a curve or a search over rates: the most replies a second, whatever the response times.
    pub saturation_rate: Option<f64>,
    /// Mean response time.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<lost::Figure>"))]
    pub mean_us: Option<f64>,
    /// Median response time.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<lost::Figure>"))]
    pub p50_us: Option<f64>,
    /// 90th percentile.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<lost::Figure>"))]
    pub p90_us: Option<f64>,
    /// 95th percentile.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<lost::Figure>"))]
    pub p95_us: Option<f64>,
    /// 99th percentile.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<lost::Figure>"))]
    pub p99_us: Option<f64>,
    /// 99.9th percentile.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<lost::Figure>"))]
    pub p999_us: Option<f64>,
    /// The longest response time.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<lost::Figure>"))]
    pub max_us: Option<f64>,
    /// Of an open load: 99th percentile of the service time, which counts from the actual sending. The response time
    /// counts from the scheduled one.
    #[serde(with = "lost")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<lost::Figure>"))]
    pub service_p99_us: Option<f64>,
    /// Of an open load: 99th percentile of how late requests were sent because the load generator was late.
    pub send_delay_p99_us: Option<f64>,
    /// The longest such delay.
    pub send_delay_max_us: Option<f64>,
    /// The number of recorded response times.
    pub count: u64,
    /// Processor time (user and system) per one-way message, of the measuring OS process.
    pub cpu_us_per_message: Option<f64>,
    /// Context switches per one-way message, of the measuring OS process.
    pub context_switches_per_message: Option<f64>,
    /// UDP datagrams per one-way message that the sending node sent or received.
    pub datagrams_per_message: Option<f64>,
    /// Bytes of these datagrams per one-way message; `None` where the world's socket does not count them.
    pub bytes_per_message: Option<f64>,
    /// System calls of the sending node's socket per one-way message; `None` where the socket does not count them.
    pub socket_calls_per_message: Option<f64>,
    /// Allocations per one-way message; `None` unless the program counts them.
    pub allocations_per_message: Option<f64>,
    /// Peak resident memory of the OS process so far, in MiB.
    pub rss_peak_mib: Option<f64>,
    /// Of a search over rates: the 95 % interval of `rate` is `rate` divided and multiplied by 1 plus this share.
    pub rate_margin: Option<f64>,
    /// Of a search over rates: `rate` divided by the datagrams a second that a thread encrypts and sends to itself at
    /// the same time, so that the speed of the machine cancels out. Absent in a simulation.
    pub normalized_rate: Option<f64>,
    /// The margin of `normalized_rate`, as `rate_margin` is that of `rate`.
    pub normalized_rate_margin: Option<f64>,
    /// Response times by interval, in nanoseconds, as an HdrHistogram interval log. Results keep it in a separate file.
    #[serde(rename = "log", skip_serializing_if = "Breakdown::is_empty")]
    #[cfg_attr(feature = "schema", schemars(default, with = "String"))]
    pub breakdown: Breakdown,
    /// Of a curve: the index in `steps` of the knee, which has the highest ratio of throughput to response time.
    pub knee: Option<usize>,
    /// The figures for each number in flight, or rate, that was tried; without interval logs.
    pub steps: Vec<Figures>,
    /// The figures of nodes and of named requests, whose names come from the scenario: `web.memory_mib`,
    /// `request.login.p99_us`.
    #[serde(flatten, serialize_with = "lost::serialize", deserialize_with = "only_figures")]
    #[cfg_attr(feature = "schema", schemars(with = "BTreeMap<String, Option<lost::Figure>>"))]
    pub named: BTreeMap<String, f64>,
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

    /// The figure with this name; `None` if it was not measured.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<f64> {
        self.measured().find(|(other, _)| *other == name).map(|(_, value)| value)
    }

    /// Every figure that was measured, by its name.
    #[must_use]
    pub fn numbers(&self) -> BTreeMap<String, f64> {
        self.measured().map(|(name, value)| (name.to_owned(), value)).collect()
    }

    /// Makes the figure with this name absent, in the steps too. A figure that every load has stays.
    pub fn remove(&mut self, name: &str) {
        match name {
            WRONG_BODIES => self.wrong_bodies = None,
            "out_of_order" => self.out_of_order = None,
            SATURATION_RATE => self.saturation_rate = None,
            "mean_us" => self.mean_us = None,
            "p50_us" => self.p50_us = None,
            "p90_us" => self.p90_us = None,
            P95_US => self.p95_us = None,
            "p99_us" => self.p99_us = None,
            "p999_us" => self.p999_us = None,
            "max_us" => self.max_us = None,
            "service_p99_us" => self.service_p99_us = None,
            "send_delay_p99_us" => self.send_delay_p99_us = None,
            "send_delay_max_us" => self.send_delay_max_us = None,
            "cpu_us_per_message" => self.cpu_us_per_message = None,
            "context_switches_per_message" => self.context_switches_per_message = None,
            "datagrams_per_message" => self.datagrams_per_message = None,
            "bytes_per_message" => self.bytes_per_message = None,
            "socket_calls_per_message" => self.socket_calls_per_message = None,
            "allocations_per_message" => self.allocations_per_message = None,
            "rss_peak_mib" => self.rss_peak_mib = None,
            "rate_margin" => self.rate_margin = None,
            "normalized_rate" => self.normalized_rate = None,
            "normalized_rate_margin" => self.normalized_rate_margin = None,
            _ => _ = self.named.remove(name),
        }
        self.steps.iter_mut().for_each(|step| step.remove(name));
    }

    /// Sets the response times, from those of the answers in nanoseconds and from the [lost](Self::lost) requests.
    /// Without any request, they are absent.
    pub fn set_times(&mut self, answered_ns: &Histogram<u64>) {
        let lost = self.lost();
        let times = Percentiles::of(answered_ns, lost);
        let measured = |us: f64| (times.count > 0 || lost > 0).then_some(us);

        self.count = times.count;
        self.mean_us = measured(times.mean_us);
        self.p50_us = measured(times.p50_us);
        self.p90_us = measured(times.p90_us);
        self.p95_us = measured(Percentiles::at(answered_ns, lost, 950));
        self.p99_us = measured(times.p99_us);
        self.p999_us = measured(times.p999_us);
        self.max_us = measured(times.max_us);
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

    /// What the load has lost, as `199 of 800 requests (24.9 %)`; `None` if it has lost nothing.
    #[must_use]
    pub fn loss(&self) -> Option<String> {
        let what = if self.model == "flood" { "messages" } else { "requests" };
        // A message of a flood that could not be sent is an error, and no request.
        let all = self.requests.max(self.errors);
        let percent = self.errors as f64 * 100.0 / all as f64;
        (self.errors > 0).then(|| format!("{} of {all} {what} ({percent:.1} %)", self.errors))
    }

    /// The figures that are whole numbers, by their names.
    pub(crate) const fn counts(&self) -> [(&'static str, Option<u64>); 6] {
        [
            ("requests", Some(self.requests)),
            ("replies", Some(self.replies)),
            ("errors", Some(self.errors)),
            ("out_of_order", self.out_of_order),
            ("in_flight", Some(self.in_flight)),
            ("count", Some(self.count)),
        ]
    }

    /// All other figures, by their names.
    pub(crate) fn quantities(&self) -> impl Iterator<Item = (&str, Option<f64>)> {
        let fields = [
            (WRONG_BODIES, self.wrong_bodies),
            ("rate", Some(self.rate)),
            ("offered_rate", Some(self.offered_rate)),
            (SATURATION_RATE, self.saturation_rate),
            ("mean_us", self.mean_us),
            ("p50_us", self.p50_us),
            ("p90_us", self.p90_us),
            (P95_US, self.p95_us),
            ("p99_us", self.p99_us),
            ("p999_us", self.p999_us),
            ("max_us", self.max_us),
            ("service_p99_us", self.service_p99_us),
            ("send_delay_p99_us", self.send_delay_p99_us),
            ("send_delay_max_us", self.send_delay_max_us),
            ("cpu_us_per_message", self.cpu_us_per_message),
            ("context_switches_per_message", self.context_switches_per_message),
            ("datagrams_per_message", self.datagrams_per_message),
            ("bytes_per_message", self.bytes_per_message),
            ("socket_calls_per_message", self.socket_calls_per_message),
            ("allocations_per_message", self.allocations_per_message),
            ("rss_peak_mib", self.rss_peak_mib),
            ("rate_margin", self.rate_margin),
            ("normalized_rate", self.normalized_rate),
            ("normalized_rate_margin", self.normalized_rate_margin),
        ];
        fields.into_iter().chain(self.named.iter().map(|(name, value)| (name.as_str(), Some(*value))))
    }

    fn measured(&self) -> impl Iterator<Item = (&str, f64)> {
        let counts = self.counts().into_iter().map(|(name, count)| (name, count.map(|count| count as f64)));
        counts.chain(self.quantities()).filter_map(|(name, value)| Some((name, value?)))
    }
}

/// Reads the keys that no field has. A key whose value is no figure is ignored.
fn only_figures<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<String, f64>, D::Error> {
    let values = BTreeMap::<String, Value>::deserialize(deserializer)?;
    let figure = |(name, value)| Some((name, lost::Figure::deserialize::<Value>(value).ok()?.0));
    Ok(values.into_iter().filter_map(figure).collect())
}

/// Gives each figure that may be absent the same type in the schema, and requires the keys that every release has written.
#[cfg(feature = "schema")]
fn allow_absent(schema: &mut schemars::Schema) {
    let figure = schema.as_value()["additionalProperties"].clone();
    let properties = schema.get_mut("properties").expect("a struct has properties");
    for name in crate::model::Load::figures_that_may_be_absent() {
        let description = properties[name]["description"].take();
        properties[name] = figure.clone();
        properties[name]["description"] = description;
    }

    let required = [
        "model",
        "done",
        "requests",
        "replies",
        "errors",
        "out_of_order",
        "in_flight",
        "rate",
        "offered_rate",
        "mean_us",
        "p50_us",
        "p90_us",
        "p99_us",
        "p999_us",
        "max_us",
        "service_p99_us",
        "send_delay_p99_us",
        "send_delay_max_us",
        "count",
        "cpu_us_per_message",
        "context_switches_per_message",
        "datagrams_per_message",
        "rss_peak_mib",
        "steps",
    ];
    schema.insert("required".to_owned(), required.to_vec().into());
}

/// A figure that conditions, gates and reports can name.
#[derive(Debug, Clone, Copy)]
pub struct FigureInfo {
    /// Its name, which is also that of its field in [`Figures`].
    pub name: &'static str,
    /// Its name in tables, with the unit.
    pub title: &'static str,
    /// Whether a better system has a higher value; `None` if the figure only describes the load.
    pub higher_is_better: Option<bool>,
    /// Whether every load has it.
    pub is_always_known: bool,
}

impl FigureInfo {
    /// Every figure that conditions, gates and reports can name, in the order of tables.
    pub fn all() -> impl Iterator<Item = &'static Self> + Clone {
        FIGURES.iter()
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

const FIGURES: [FigureInfo; 25] = [
    figure("requests", "requests", None, true),
    figure("replies", "replies", None, true),
    figure("errors", "errors", None, true),
    figure(WRONG_BODIES, "wrong bodies", None, false),
    figure("out_of_order", "out of order", None, false),
    figure("in_flight", "in flight", None, true),
    figure("rate", "rate, /s", Some(true), true),
    figure("rate_margin", "rate margin", None, false),
    figure(SATURATION_RATE, "saturation, /s", Some(true), false),
    figure("normalized_rate", "normalized rate", Some(true), false),
    figure("normalized_rate_margin", "normalized rate margin", None, false),
    figure("mean_us", "mean, µs", Some(false), false),
    figure("p50_us", "p50, µs", Some(false), false),
    figure("p90_us", "p90, µs", Some(false), false),
    figure(P95_US, "p95, µs", Some(false), false),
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
    use serde_json::json;

    use super::*;
    use crate::document::lost::LOST;
    use crate::model::Load;

    /// Figures in which each has another value, with those values.
    fn all_measured() -> (Figures, BTreeMap<String, f64>) {
        let keys = json!(Figures::default());
        let names = keys.as_object().expect("an object").keys();
        let names = names.filter(|name| !["model", "done", "knee", "steps"].contains(&name.as_str()));
        let values: BTreeMap<String, u32> = names.cloned().zip(1..).collect();

        let figures = Figures::deserialize(json!(values)).expect("figures");
        (figures, values.into_iter().map(|(name, value)| (name, value.into())).collect())
    }

    #[test]
    fn each_figure_has_the_name_of_its_key_in_json() {
        let (figures, values) = all_measured();
        assert_eq!(figures.numbers(), values);
        assert!(FigureInfo::all().all(|figure| values.contains_key(figure.name)));
    }

    #[test]
    fn each_figure_that_may_be_absent_can_be_removed_alone() {
        for name in Load::figures_that_may_be_absent() {
            let (mut figures, mut values) = all_measured();
            figures.steps = vec![figures.clone()];

            figures.remove(name);
            values.remove(name);
            assert_eq!([figures.numbers(), figures.steps[0].numbers()], [values.clone(), values], "{name}");
        }
    }

    #[test]
    fn lost_named_and_absent_figures_read_back() {
        let named = [("web.memory_mib".to_owned(), 2.5), ("request.login.max_us".to_owned(), LOST)].into();
        let mut figures = Figures { p95_us: Some(LOST), named, ..Figures::default() };
        figures.steps = vec![figures.clone()];

        let written = json!(figures);
        let keys = ["p95_us", "web.memory_mib", "request.login.max_us", "rss_peak_mib"];
        for one in [&written, &written["steps"][0]] {
            assert_eq!(json!(keys.map(|key| one.get(key).expect(key))), json!(["lost", 2.5, "lost", null]));
        }
        assert_eq!(Figures::deserialize(&written).expect("figures"), figures);
    }

    #[test]
    fn a_load_without_requests_has_no_response_times() {
        let mut figures = Figures::default();
        figures.set_times(&Histogram::new(3).expect("a histogram"));
        assert_eq!(figures, Figures::default());
    }
}
