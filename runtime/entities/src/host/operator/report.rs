//! The metrics and the findings of a host.

use std::sync::atomic::Ordering;

use regatta::cluster::{Blocked, Report, Reporter};

use crate::host::Host;
use crate::host::peers::blocked;
use crate::store::erased::AnyStore;

impl Reporter for Host {
    fn report(&self, report: &mut Report) {
        let store_errors = self.settings.store_errors.load(Ordering::Relaxed);
        self.health.figures.report(report, self.kind, self.terms.shards().len(), store_errors);
        if self.store().is_some() {
            self.health.outbox_figures.report(report, self.kind);
        }
        self.health.findings.report(report, self.node.name());
        for text in self.store().map(AnyStore::concerns).unwrap_or_default() {
            report.concern("entities", format!("the store of `{}`: {text}", self.kind));
        }
    }

    /// A host that has served stays ready, because it can pass calls on. A new replica that cannot work must stop a rollout.
    fn obstacle(&self) -> Option<String> {
        let error = self.terms.unopened.has_only_failed(self.now())?;
        Some(format!("cannot open a shard of `{}`: {error}", self.kind))
    }

    fn on_blocked(&self, blocked: &Blocked) {
        blocked::give_up(self, blocked);
    }
}
