//! What is wrong with a host, and what it counts.

pub(crate) mod blockers;
pub(crate) mod figures;
pub(crate) mod findings;
pub(crate) mod outbox_figures;
pub(crate) mod stuck;
pub(crate) mod usage;

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta::Runtime;
use regatta_text::name_text;

use self::blockers::Blockers;
use self::figures::Figures;
use self::findings::{Concern, Findings, LASTS};
use self::outbox_figures::OutboxFigures;
use self::stuck::SlowHandlers;
use self::usage::Busiest;
use crate::store::StoreError;

pub(crate) struct Health {
    pub(crate) findings: Findings,
    pub(crate) figures: Figures,
    pub(crate) outbox_figures: OutboxFigures,
    pub(crate) slow_handlers: SlowHandlers,
    pub(crate) blockers: Blockers,
    pub(crate) busiest: Busiest,
    kind: &'static str,
    runtime: Runtime,
    store_recovered_at: Mutex<Option<Instant>>,
    failure_logged_at: Mutex<Option<Instant>>,
}

impl Health {
    pub(crate) fn new(kind: &'static str, runtime: &Runtime) -> Self {
        Self {
            findings: Findings::new(kind),
            figures: Figures::default(),
            outbox_figures: OutboxFigures::default(),
            slow_handlers: SlowHandlers::default(),
            blockers: Blockers::default(),
            busiest: Busiest::new(runtime.clock().now()),
            kind,
            runtime: runtime.clone(),
            store_recovered_at: Mutex::default(),
            failure_logged_at: Mutex::default(),
        }
    }

    /// Raises or clears a finding about the store, by how an operation has ended.
    pub(crate) fn note_store<T>(
        &self,
        concern: Concern,
        result: Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let was_failing = self.findings.set(concern, result.as_ref().err().map(ToString::to_string));
        match &result {
            Ok(_) if was_failing => *self.store_recovered_at.lock() = Some(self.now()),
            Ok(_) => {}
            Err(error) => {
                let recovered_at = *self.store_recovered_at.lock();
                if !was_failing && recovered_at.is_some_and(|at| self.now() < at + LASTS) {
                    self.note_incident(Concern::Unsteady, error.to_string());
                }
            }
        }
        result
    }

    /// Notes trouble that is over at once. Its finding stays until it has not come back for a while.
    pub(crate) fn note_incident(&self, concern: Concern, text: String) {
        self.findings.raise_for_a_while(concern, None, text, self.now());
    }

    /// The same for trouble of one entity. The empty key stands for none.
    pub(crate) fn note_incident_of(&self, key: &str, concern: Concern, text: String) {
        self.findings.raise_for_a_while(concern, Some(key).filter(|key| !key.is_empty()), text, self.now());
    }

    /// Counts what an entity could not handle, and logs one failure a second.
    pub(crate) fn note_failure(&self, reason: &str) {
        self.figures.failures.add(1);

        let now = self.now();
        let mut logged_at = self.failure_logged_at.lock();
        if logged_at.is_none_or(|at| now >= at + Duration::from_secs(1)) {
            *logged_at = Some(now);
            tracing::warn!(kind = self.kind, so_far = self.figures.failures.value(), "{}", name_text(reason));
        }
    }

    fn now(&self) -> Instant {
        self.runtime.clock().now()
    }
}
