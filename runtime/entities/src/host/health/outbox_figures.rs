//! What a host counts and measures of its outbox.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use regatta::cluster::Report;

use super::figures::Count;

/// See [`report`](Self::report) for what each means.
#[derive(Debug, Default)]
pub(crate) struct OutboxFigures {
    /// The last count, plus what this host has added since.
    pub(crate) backlog: Count,
    pub(crate) oldest_message_s: Count,
    pub(crate) oldest_effect_s: Count,
    pub(crate) parked_now: Count,
    pub(crate) request_bytes: Count,
    pub(crate) delivered: Count,
    pub(crate) parked: Count,
    pub(crate) cancelled: Count,
    pub(crate) erased: Count,
    pub(crate) interrupted: Count,
    pub(crate) hints_lost: Count,
    pub(crate) direct: Count,
    pub(crate) voided: Count,
    pub(crate) effects: Count,
    pub(crate) effect_failures: Count,
    pub(crate) events: Count,
    pub(crate) projected: Count,
    pub(crate) rebuilds: Count,
    /// Those that this host runs.
    pub(crate) projections: Mutex<BTreeMap<&'static str, ProjectionFigures>>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct ProjectionFigures {
    pub(crate) lag_s: u64,
    pub(crate) is_incomplete: bool,
}

impl OutboxFigures {
    pub(crate) fn report(&self, report: &mut Report, kind: &str) {
        let labels = [("kind", kind)];
        for (name, about, gauge) in [
            (
                "regatta_outbox_backlog",
                "Messages and effects of all kinds in the store, as last counted, plus those sent since",
                &self.backlog,
            ),
            (
                "regatta_outbox_oldest_message_seconds",
                "Age of the oldest message in the node's shards that is not parked",
                &self.oldest_message_s,
            ),
            (
                "regatta_outbox_oldest_effect_seconds",
                "Age of the oldest effect in the node's shards",
                &self.oldest_effect_s,
            ),
            (
                "regatta_outbox_parked",
                "Messages and effects in the node's shards that wait for an operator",
                &self.parked_now,
            ),
            (
                "regatta_outbox_request_bytes",
                "Bytes of the request ids in the node's shards",
                &self.request_bytes,
            ),
        ] {
            report.gauge(name, about, &labels, gauge.value());
        }

        for (name, about, count) in [
            ("regatta_outbox_messages_total", "Messages handled or dropped", &self.delivered),
            ("regatta_outbox_parked_total", "Messages parked", &self.parked),
            (
                "regatta_outbox_cancelled_total",
                "Messages, effects and timers dropped or cancelled by an operator",
                &self.cancelled,
            ),
            ("regatta_outbox_erased_total", "Keys erased", &self.erased),
            (
                "regatta_outbox_interrupted_total",
                "Attempts during which a node was found to have ended",
                &self.interrupted,
            ),
            ("regatta_outbox_hints_lost_total", "Hints that were not sent or not taken", &self.hints_lost),
            ("regatta_outbox_direct_total", "Messages committed as handled without a read", &self.direct),
            (
                "regatta_outbox_voided_total",
                "Entities loaded again because a direct message could not be committed",
                &self.voided,
            ),
            ("regatta_outbox_effects_total", "Attempts of effects", &self.effects),
            (
                "regatta_outbox_effect_failures_total",
                "Attempts of effects that failed",
                &self.effect_failures,
            ),
            ("regatta_outbox_events_total", "Events committed", &self.events),
            ("regatta_outbox_projected_total", "Events applied by projections", &self.projected),
            ("regatta_outbox_rebuilds_total", "Rebuilds of projections begun", &self.rebuilds),
        ] {
            report.counter(name, about, &labels, count.value());
        }

        for (projection, figures) in self.projections.lock().iter() {
            let labels = [("kind", kind), ("projection", projection)];
            let about = "Age of the oldest event that a projection lacks";
            report.gauge("regatta_outbox_projection_lag_seconds", about, &labels, figures.lag_s);
            let about = "1 while the tables that readers use are incomplete, or need a rebuild";
            report.gauge(
                "regatta_outbox_projection_incomplete",
                about,
                &labels,
                figures.is_incomplete.into(),
            );
        }
    }
}
