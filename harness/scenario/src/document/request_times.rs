//! The response times of each named request of a load.

use std::collections::BTreeMap;
use std::sync::Arc;

use hdrhistogram::Histogram;

use super::{P95_US, Percentiles};

/// The response times and the losses of a load's requests, by their names.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RequestTimes(BTreeMap<Arc<str>, Times>);

#[derive(Debug, Clone, PartialEq)]
struct Times {
    answered_ns: Histogram<u64>,
    lost: u64,
}

impl RequestTimes {
    /// The figures of each named request.
    pub const FIGURES: [&str; 7] = ["replies", "errors", "p50_us", "p90_us", P95_US, "p99_us", "max_us"];

    /// The name of a request's figure among the figures of its load: `request.login.p99_us`.
    #[must_use]
    pub fn figure_name(request: &str, figure: &str) -> String {
        format!("{FIGURE}{request}.{figure}")
    }

    /// The request and the figure in such a name.
    #[must_use]
    pub fn split_name(name: &str) -> Option<(&str, &str)> {
        name.strip_prefix(FIGURE)?.split_once('.')
    }

    /// Records a request with its response time. Without a time, the request is lost.
    pub fn record(&mut self, name: &Arc<str>, took_ns: Option<u64>) {
        let times = self.of(name);
        match took_ns {
            Some(took_ns) => times.answered_ns.record(took_ns.max(1)).expect("the histogram grows"),
            None => times.lost += 1,
        }
    }

    /// Adds the requests of another sender or slice.
    pub fn add_all(&mut self, other: &Self) {
        other.0.iter().for_each(|(name, times)| self.add(name, &times.answered_ns, times.lost));
    }

    /// Each name with its percentiles and its number of lost requests.
    pub fn percentiles(&self) -> impl Iterator<Item = (&str, Percentiles, u64)> {
        self.iter().map(|(name, answered_ns, lost)| (name, Percentiles::of(answered_ns, lost), lost))
    }

    /// The [figures](Self::FIGURES) of each request, by the names that they have among the figures of the load.
    pub fn figures(&self) -> impl Iterator<Item = (String, f64)> {
        self.iter().flat_map(|(name, answered_ns, lost)| {
            let Percentiles { count, p50_us, p90_us, p99_us, max_us, .. } =
                Percentiles::of(answered_ns, lost);
            let p95_us = Percentiles::at(answered_ns, lost, 950);
            let values = [count as f64, lost as f64, p50_us, p90_us, p95_us, p99_us, max_us];
            Self::FIGURES.map(|figure| Self::figure_name(name, figure)).into_iter().zip(values)
        })
    }

    /// Each name with the response times of its answers, in nanoseconds, and its number of lost requests.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &Histogram<u64>, u64)> {
        self.0.iter().map(|(name, times)| (&**name, &times.answered_ns, times.lost))
    }

    pub(super) fn add(&mut self, name: &Arc<str>, answered_ns: &Histogram<u64>, lost: u64) {
        let times = self.of(name);
        times.answered_ns.add(answered_ns).expect("the histogram grows");
        times.lost += lost;
    }

    fn of(&mut self, name: &Arc<str>) -> &mut Times {
        let empty = || Times { answered_ns: Histogram::new(3).expect("it can have three digits"), lost: 0 };
        self.0.entry(name.clone()).or_insert_with(empty)
    }
}

const FIGURE: &str = "request.";
