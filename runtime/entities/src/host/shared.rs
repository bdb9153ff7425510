//! What the processes of one host share.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta::Runtime;
use regatta::cluster::{Report, Reporter};

use super::figures::Figures;
use crate::entity::Extensions;
use crate::placement::Layout;
use crate::store::StoreError;
use crate::store::erased::AnyStore;

/// What the [builder](crate::EntitiesBuilder) sets.
pub(crate) struct Settings {
    pub(crate) store: Option<Box<dyn AnyStore>>,
    pub(crate) shards: u32,
    pub(crate) idle_timeout: Duration,
    pub(crate) entities_max: u64,
    pub(crate) queued_bytes_max: u64,
    pub(crate) state_bytes_max: usize,
    pub(crate) reads_on_lease: bool,
    pub(crate) extensions: Extensions,
}

pub(crate) struct Host {
    pub(super) kind: &'static str,
    pub(super) layout: Layout,
    pub(super) settings: Settings,
    pub(super) runtime: Runtime,
    pub(super) figures: Figures,
    /// The shards that take calls.
    pub(super) open: Mutex<BTreeSet<u32>>,
    concerns: Mutex<BTreeMap<Concern, String>>,
    failure_logged_at: Mutex<Option<Instant>>,
}

/// A kind of problem. The log says when it begins and ends, and `check` reports it in between.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Concern {
    Disagreement,
    NoOwner,
    /// Claims and commits of the store fail. A full disk, for one, still allows reads.
    Writes,
    Reads,
}

impl Host {
    pub(super) fn new(kind: &'static str, layout: Layout, settings: Settings, runtime: Runtime) -> Self {
        Self {
            kind,
            layout,
            settings,
            runtime,
            figures: Figures::default(),
            open: Mutex::default(),
            concerns: Mutex::default(),
            failure_logged_at: Mutex::default(),
        }
    }

    pub(super) fn store(&self) -> Option<&dyn AnyStore> {
        self.settings.store.as_deref()
    }

    /// Notes how an operation of the store has ended.
    pub(super) fn noted<T>(&self, concern: Concern, result: Result<T, StoreError>) -> Result<T, StoreError> {
        if result.is_err() {
            self.figures.store_errors.add(1);
        }
        self.set_concern(concern, result.as_ref().err().map(ToString::to_string));
        result
    }

    /// The error of the last claim or commit, if that has failed.
    pub(super) fn store_error(&self) -> Option<String> {
        self.concerns.lock().get(&Concern::Writes).cloned()
    }

    pub(super) fn set_concern(&self, concern: Concern, text: Option<String>) {
        let kind = self.kind;
        let mut concerns = self.concerns.lock();
        match text {
            Some(text) => {
                if !concerns.contains_key(&concern) {
                    tracing::warn!(kind, "{}", concern.describe(kind, &text));
                }
                concerns.insert(concern, text);
            }
            None => {
                if let Some(text) = concerns.remove(&concern) {
                    tracing::info!(kind, "no longer so: {}", concern.describe(kind, &text));
                }
            }
        }
    }

    /// Counts what an entity could not handle, and logs one failure a second.
    pub(super) fn failed(&self, reason: &str) {
        self.figures.failures.add(1);

        let now = self.runtime.clock().now();
        let mut logged_at = self.failure_logged_at.lock();
        if logged_at.is_none_or(|at| now >= at + Duration::from_secs(1)) {
            *logged_at = Some(now);
            tracing::warn!(
                kind = self.kind,
                so_far = self.figures.failures.value(),
                "{}",
                reason.escape_debug()
            );
        }
    }
}

impl Concern {
    fn describe(self, kind: &str, text: &str) -> String {
        match self {
            Self::Writes => format!("the store of `{kind}` does not commit: {text}"),
            Self::Reads => format!("the store of `{kind}` cannot be read: {text}"),
            Self::Disagreement | Self::NoOwner => text.to_owned(),
        }
    }
}

impl Reporter for Host {
    fn report(&self, report: &mut Report) {
        self.figures.report(report, self.kind, self.open.lock().len());
        for (concern, text) in self.concerns.lock().iter() {
            report.concern("entities", concern.describe(self.kind, text));
        }
    }
}
