//! The response times of each named request of a load. The histograms are comments in the load's interval log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hdrhistogram::Histogram;

use super::{Figures, P95_US, Percentiles, read_log, write_log};

/// The response times and the losses of a load's requests, by their names.
#[derive(Debug, Clone, Default)]
pub struct RequestTimes(BTreeMap<Arc<str>, Times>);

#[derive(Debug, Clone)]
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
        other.0.iter().for_each(|(name, times)| self.add(name, times));
    }

    /// The requests in an interval log.
    #[must_use]
    pub fn read(log: &str) -> Self {
        let read = |line: &str| {
            let (name, rest) = line.strip_prefix(LINE)?.split_once(',')?;
            let (lost, interval) = rest.split_once(',')?;
            let answered_ns = read_log(interval).ok()?.pop()?.times;
            Some((Arc::from(name), Times { answered_ns, lost: lost.parse().ok()? }))
        };

        let mut all = Self::default();
        log.split_inclusive('\n').filter_map(read).for_each(|(name, times)| all.add(&name, &times));
        all
    }

    /// The lines that add the requests to an interval log.
    #[must_use]
    pub fn log(&self) -> String {
        let lines = self.0.iter().map(|(name, Times { answered_ns, lost })| {
            let log = write_log(name, [(Duration::ZERO, Duration::ZERO, answered_ns)]);
            format!("{LINE}{name},{lost},{}\n", log.lines().last().unwrap_or_default())
        });
        lines.collect()
    }

    /// Each name with its percentiles and its number of lost requests.
    pub fn percentiles(&self) -> impl Iterator<Item = (&str, Percentiles, u64)> {
        self.0
            .iter()
            .map(|(name, times)| (&**name, Percentiles::of(&times.answered_ns, times.lost), times.lost))
    }

    /// Adds the [figures](Self::FIGURES) of each request to the figures of the load.
    pub fn add_to(&self, figures: &mut Figures) {
        for (name, times, lost) in self.percentiles() {
            let Percentiles { count, p50_us, p90_us, p99_us, max_us, .. } = times;
            let p95_us = Percentiles::at(&self.0[name].answered_ns, lost, 950);
            let values = [count as f64, lost as f64, p50_us, p90_us, p95_us, p99_us, max_us];
            for (figure, value) in Self::FIGURES.into_iter().zip(values) {
                figures.set(&Self::figure_name(name, figure), value);
            }
        }
    }

    fn add(&mut self, name: &Arc<str>, more: &Times) {
        let times = self.of(name);
        times.answered_ns.add(&more.answered_ns).expect("the histogram grows");
        times.lost += more.lost;
    }

    fn of(&mut self, name: &Arc<str>) -> &mut Times {
        let empty = || Times { answered_ns: Histogram::new(3).expect("it can have three digits"), lost: 0 };
        self.0.entry(name.clone()).or_insert_with(empty)
    }
}

const LINE: &str = "#Request=";
const FIGURE: &str = "request.";
