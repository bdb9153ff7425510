//! Metrics in the text format 0.0.4 of Prometheus.
//!
//! Each scrape has a recorder of its own, so the gauges of a connection end with it, and the program's recorder is not used.

use std::cell::RefCell;
use std::fmt::{self, Write};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use metrics::atomics::AtomicU64;
use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};

pub(super) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The text of all that `record` records. It describes each metric before its samples, and sets each sample once.
pub(super) fn of(record: impl FnOnce()) -> String {
    let scrape = Scrape::default();
    metrics::with_local_recorder(&scrape, record);
    scrape.0.into_inner().iter().map(Family::to_string).collect()
}

#[derive(Default)]
struct Scrape(RefCell<Vec<Family>>);

/// A metric with all its samples, which the format wants together.
struct Family {
    name: KeyName,
    kind: Kind,
    help: SharedString,
    samples: Vec<Sample>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Counter,
    Gauge,
    /// Recorded as the counters and gauges `_bucket`, `_sum` and `_count`, because the node has counted already.
    Histogram,
}

struct Sample {
    key: Key,
    kind: Kind,
    /// A count, or the bits of a gauge's `f64`.
    value: Arc<AtomicU64>,
}

impl Scrape {
    fn describe(&self, name: KeyName, kind: Kind, help: SharedString) {
        self.0.borrow_mut().push(Family { name, kind, help, samples: Vec::new() });
    }

    fn register(&self, key: &Key, kind: Kind) -> Arc<AtomicU64> {
        let value = Arc::new(AtomicU64::new(0));
        let mut families = self.0.borrow_mut();
        let family = families.iter_mut().rfind(|family| family.has(key.name()));
        let samples = &mut family.expect("a metric is described before it is recorded").samples;
        samples.push(Sample { key: key.clone(), kind, value: value.clone() });
        value
    }
}

impl Recorder for Scrape {
    fn describe_counter(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        self.describe(name, Kind::Counter, help);
    }

    fn describe_gauge(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        self.describe(name, Kind::Gauge, help);
    }

    fn describe_histogram(&self, name: KeyName, _: Option<Unit>, help: SharedString) {
        self.describe(name, Kind::Histogram, help);
    }

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        Counter::from_arc(self.register(key, Kind::Counter))
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::from_arc(self.register(key, Kind::Gauge))
    }

    /// A node records no single observations.
    fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::noop()
    }
}

impl Family {
    fn has(&self, sample: &str) -> bool {
        match sample.strip_prefix(self.name.as_str()) {
            Some("") => true,
            Some("_bucket" | "_sum" | "_count") => self.kind == Kind::Histogram,
            _ => false,
        }
    }
}

impl fmt::Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name.as_str();
        let kind = match self.kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram => "histogram",
        };

        writeln!(f, "# HELP {name} {}\n# TYPE {name} {kind}", self.help)?;
        self.samples.iter().try_for_each(|sample| writeln!(f, "{sample}"))
    }
}

impl fmt::Display for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{{", self.key.name())?;
        for (index, label) in self.key.labels().enumerate() {
            if index > 0 {
                f.write_char(',')?;
            }
            let text = label.value().replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
            write!(f, "{}=\"{text}\"", label.key())?;
        }

        let value = self.value.load(Ordering::Relaxed);
        match self.kind {
            Kind::Gauge if value == f64::INFINITY.to_bits() => f.write_str("} +Inf"),
            Kind::Gauge => write!(f, "}} {}", f64::from_bits(value)),
            Kind::Counter | Kind::Histogram => write!(f, "}} {value}"),
        }
    }
}
