//! What a host counts, and how it tells operators.

use std::sync::atomic::{AtomicU64, Ordering};

use regatta::cluster::Report;

/// A number that nothing else depends on the order of.
#[derive(Debug, Default)]
pub(crate) struct Count(AtomicU64);

impl Count {
    pub(crate) fn add(&self, more: usize) {
        self.0.fetch_add(more as u64, Ordering::Relaxed);
    }

    pub(crate) fn subtract(&self, less: usize) {
        self.0.fetch_sub(less as u64, Ordering::Relaxed);
    }

    pub(crate) fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }

    pub(crate) fn value(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// See [`report`](Self::report) for what each means.
#[derive(Debug, Default)]
pub(crate) struct Figures {
    pub(crate) live: Count,
    pub(crate) queued_bytes: Count,
    pub(crate) clock_offset_s: Count,
    pub(crate) calls: Count,
    pub(crate) overloaded: Count,
    pub(crate) abandoned: Count,
    pub(crate) cycles: Count,
    pub(crate) failures: Count,
    pub(crate) forgotten: Count,
    pub(crate) claims: Count,
    pub(crate) commits: Count,
    pub(crate) writes: Count,
    pub(crate) fenced: Count,
    pub(crate) splits: Count,
}

impl Figures {
    pub(crate) fn report(&self, report: &mut Report, kind: &str, shards: usize, store_errors: u64) {
        let labels = [("kind", kind)];
        for (name, about, value) in [
            ("regatta_entities_shards", "Shards that are open on the node", shards as u64),
            ("regatta_entities_live", "Entities in memory", self.live.value()),
            (
                "regatta_entities_queued_bytes",
                "Bytes of the calls and commits under way",
                self.queued_bytes.value(),
            ),
            (
                "regatta_entities_clock_offset_seconds",
                "How far the node's clock is from those of most other hosts",
                self.clock_offset_s.value(),
            ),
        ] {
            report.gauge(name, about, &labels, value);
        }

        for (name, about, count) in [
            ("regatta_entities_calls_total", "Attempts that reached a shard", &self.calls),
            (
                "regatta_entities_abandoned_total",
                "Attempts dropped because their callers had given up",
                &self.abandoned,
            ),
            ("regatta_entities_cycles_total", "Calls that failed because they closed a cycle", &self.cycles),
            (
                "regatta_entities_overloaded_total",
                "Attempts and other work refused at a limit",
                &self.overloaded,
            ),
            (
                "regatta_entities_failures_total",
                "Calls, messages and timers that an entity could not handle",
                &self.failures,
            ),
            (
                "regatta_entities_forgotten_total",
                "Attempts older than what their entity remembers",
                &self.forgotten,
            ),
            ("regatta_entities_claims_total", "Shards claimed in the store", &self.claims),
            ("regatta_entities_commits_total", "Batches sent to the store", &self.commits),
            ("regatta_entities_writes_total", "Records sent to the store", &self.writes),
            ("regatta_entities_fenced_total", "Commits of a shard refused for their epoch", &self.fenced),
            (
                "regatta_entities_splits_total",
                "Joint commits refused, and repeated for each kind",
                &self.splits,
            ),
        ] {
            report.counter(name, about, &labels, count.value());
        }
        let about = "Operations of the store that failed";
        report.counter("regatta_entities_store_errors_total", about, &labels, store_errors);
    }
}
