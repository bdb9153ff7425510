//! The age of the messages and effects in a host's shards, and why they wait.
//!
//! No table lies in the order of age. So a survey goes through all effects and the first message of each pair, a few pages at a time.
//! Its figures are those of the last whole pass.

use std::collections::BTreeMap;
use std::time::Duration;

use super::orphans::give_up_orphans;
use crate::host::Host;
use crate::host::effects::attempt::report_failure;
use crate::host::health::findings::Concern;
use crate::host::outbox::rows::RowScan;
use crate::outbox::{Pair, StoredEffect, StoredMessage, keys_under};
use crate::store::{Row, StoreError, Table};

#[derive(Default)]
pub(crate) struct Survey {
    pass: Option<Pass>,
    last: Seen,
    /// Messages of release 0.1.3 have no time. They count from when the first was seen.
    timeless_since_us: Option<u64>,
}

struct Pass {
    messages: RowScan,
    effects: RowScan,
    seen: Seen,
}

#[derive(Default)]
struct Seen {
    oldest_message: Option<Oldest>,
    oldest_effect: Option<Oldest>,
    /// Those that are not parked or paused, and so should move.
    oldest_due_effect: Option<Oldest>,
    parked: u64,
    has_timeless: bool,
    /// By the name of the effect: a key for which it fails or is parked, and the reason.
    failing: BTreeMap<&'static str, (String, String)>,
    /// The name of an effect that has no function here.
    orphan: Option<String>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Oldest {
    since_us: u64,
    key: String,
}

impl Survey {
    pub(crate) async fn go_on(&mut self, host: &Host) {
        if host.siblings.emptiness.holds(host.now()) {
            *self = Self::default();
            return self.report(host);
        }

        let shards = || host.terms.all().into_iter().map(|term| term.shard);
        let mut pass = self.pass.take().unwrap_or_else(|| Pass {
            messages: RowScan::new(host.kind, Table::Messages, shards(), keys_under(&[])).of_pairs(),
            effects: RowScan::new(host.kind, Table::Effects, shards(), keys_under(&[])),
            seen: Seen::default(),
        });

        // Others report a store that fails.
        if matches!(self.read(host, &mut pass).await, Ok(true)) {
            self.timeless_since_us = self.timeless_since_us.filter(|_| pass.seen.has_timeless);
            self.last = pass.seen;
        } else {
            self.pass = Some(pass);
        }
        self.report(host);
    }

    /// Returns whether the pass has come to its end.
    async fn read(&mut self, host: &Host, pass: &mut Pass) -> Result<bool, StoreError> {
        let mut rows_left = ROWS_MAX;
        while rows_left > 0
            && let Some(rows) = pass.messages.next(host).await?
        {
            rows_left = rows_left.saturating_sub(rows.len().max(READ_COST));
            rows.iter().for_each(|(_, row)| self.see_message(host, &mut pass.seen, row));
        }

        let mut rows_left = ROWS_MAX;
        while rows_left > 0
            && let Some(rows) = pass.effects.next(host).await?
        {
            rows_left = rows_left.saturating_sub(rows.len().max(READ_COST));
            rows.iter().for_each(|(_, row)| pass.seen.add_effect(host, row));
            give_up_orphans(host, &rows).await;
        }
        Ok(pass.messages.place().is_none() && pass.effects.place().is_none())
    }

    fn see_message(&mut self, host: &Host, seen: &mut Seen, row: &Row) {
        let Some(pair) = Pair::of(&row.key) else { return };
        let Ok(message) = StoredMessage::unless_parked(&row.value) else {
            seen.parked += 1;
            return;
        };

        seen.has_timeless |= message.notes.sent_us.is_none();
        let since_us =
            message.notes.sent_us.unwrap_or_else(|| *self.timeless_since_us.get_or_insert(host.now_us()));
        keep_older(&mut seen.oldest_message, since_us, pair.receiver);
    }

    fn report(&self, host: &Host) {
        let seen = &self.last;
        let kind = host.kind;
        let age = |oldest: &Oldest| Duration::from_micros(host.now_us().saturating_sub(oldest.since_us));
        let figures = &host.health.outbox_figures;
        figures.oldest_message_s.set(seen.oldest_message.as_ref().map_or(0, |oldest| age(oldest).as_secs()));
        figures.oldest_effect_s.set(seen.oldest_effect.as_ref().map_or(0, |oldest| age(oldest).as_secs()));
        figures.parked_now.set(seen.parked);

        let overdue = |oldest: &Option<Oldest>, work: &str, remedy: &str| {
            let oldest =
                oldest.as_ref().filter(|oldest| age(oldest) >= host.settings.outbox.overdue_after)?;
            let entity = host.argument(&oldest.key);
            let text = format!(
                "{work} {} has waited for {} s; see `entity show {entity}`, and {remedy}",
                host.describe(&oldest.key),
                age(oldest).as_secs()
            );
            Some((host.health.findings.target(&oldest.key), text))
        };
        let remedy = "mend what fails or hangs, cancel it, or spread the load over more keys";
        host.health
            .findings
            .set_about(Concern::OverdueMessage, overdue(&seen.oldest_message, "a message to", remedy));
        let remedy = "mend what fails, cancel it, or raise its `CONCURRENCY` or `RATE`";
        host.health
            .findings
            .set_about(Concern::OverdueEffect, overdue(&seen.oldest_due_effect, "an effect of", remedy));

        for (name, (key, reason)) in &seen.failing {
            report_failure(host, name, key, reason);
        }
        let orphans = seen.orphan.as_ref().map(|name| {
            let name = name.escape_debug();
            format!(
                "effects `{name}` of `{kind}` wait, and have no function on this host; give it one, \
                 or use `entity cancel {kind} --effect {name}`"
            )
        });
        host.health.findings.set(Concern::Orphans, orphans);
    }
}

impl Seen {
    fn add_effect(&mut self, host: &Host, row: &Row) {
        let Some(name) = StoredEffect::name_of(&row.key) else { return };
        let settings = host.settings.outbox.effect(name);
        if settings.is_none() {
            self.orphan.get_or_insert_with(|| name.to_owned());
        }
        let Ok(effect) = StoredEffect::decode(&row.value) else {
            self.parked += 1;
            return;
        };
        keep_older(&mut self.oldest_effect, effect.requested_us, &effect.entity);

        let Some(settings) = settings else {
            self.parked += 1;
            return;
        };
        if let Some(reason) = effect.notes.interruptions.reason_to_park() {
            self.parked += 1;
            self.failing.insert(
                settings.name,
                (effect.entity, format!("it is parked until it is retried or cancelled: {reason}")),
            );
        } else if !host.outbox().is_paused(name) {
            keep_older(&mut self.oldest_due_effect, effect.requested_us, &effect.entity);
            if let Some(reason) = effect.notes.error {
                self.failing.entry(settings.name).or_insert((effect.entity, reason));
            }
        }
    }
}

fn keep_older(oldest: &mut Option<Oldest>, since_us: u64, key: &str) {
    if oldest.as_ref().is_none_or(|oldest| since_us < oldest.since_us) {
        *oldest = Some(Oldest { since_us, key: key.to_owned() });
    }
}

/// Of each table at a time. A pass over a full backlog on three hosts then takes under two minutes.
const ROWS_MAX: usize = 16_384;
/// A read without rows counts as so many.
const READ_COST: usize = 64;
