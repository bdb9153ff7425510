//! What an outbox counts.

use regatta::cluster::Report;

use super::figures::Count;


/// See [`report`](Self::report) for what each means.
#[derive(Debug, Default)]
pub(crate) struct OutboxFigures {
    /// The last count, plus what this host has added since.
    pub(crate) backlog: Count,
    pub(crate) delivered: Count,
    pub(crate) parked: Count,
    pub(crate) hints_lost: Count,
    pub(crate) effects: Count,
    pub(crate) effect_failures: Count,
    pub(crate) events: Count,
    pub(crate) projected: Count,
}

impl OutboxFigures {
    pub(crate) fn report(&self, report: &mut Report, kind: &str) {
        let labels = [("kind", kind)];
        let about = "Messages and effects of all kinds in the store, as last counted, plus those sent since";
        report.gauge("regatta_outbox_backlog", about, &labels, self.backlog.value());

        for (name, about, count) in [
            ("regatta_outbox_messages_total", "Messages handled or dropped", &self.delivered),
            ("regatta_outbox_parked_total", "Messages parked", &self.parked),
            ("regatta_outbox_hints_lost_total", "Hints that were not sent or not taken", &self.hints_lost),
            ("regatta_outbox_effects_total", "Attempts of effects", &self.effects),
            (
                "regatta_outbox_effect_failures_total",
                "Attempts of effects that failed",
                &self.effect_failures,
            ),
            ("regatta_outbox_events_total", "Events committed", &self.events),
            ("regatta_outbox_projected_total", "Events applied by projections", &self.projected),
        ] {
            report.counter(name, about, &labels, count.value());
        }
    }
}
