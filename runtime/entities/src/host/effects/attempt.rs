//! One attempt of an effect, up to the commit of what takes the place of its row.

use std::sync::Arc;
use std::time::Duration;

use regatta::actor::SpawnOptions;
use regatta::sometimes;
use tokio::sync::oneshot;
use tracing::Instrument;

use super::queues::{Due, Ended};
use super::rate::wait_for_slot;
use crate::entity::{AfterFailure, AnyEffect, EffectAttempt};
use crate::host::Host;
use crate::host::handlers::failure::{caught, shortened};
use crate::host::handlers::recording;
use crate::host::health::findings::Concern;
use crate::host::messages::direct::send_with_early_messages;
use crate::host::outbox::state::{BACK_OFF_MAX, POLL_EVERY};
use crate::host::shards::release::OUTCOME_TIME;
use crate::host::terms::care::{in_turn, noted_attempt};
use crate::host::terms::job::ActiveEntity;
use crate::host::terms::spans::{self, Activity};
use crate::host::terms::term::{RunningAttempt, Term};
use crate::operation::{Caller, Operation, Successor};
use crate::outbox::{StoredEffect, key_after};
use crate::record::Interruptions;
use crate::store::{Span, Table, Write};
use crate::time::{sleep, unix_us_in};

/// Makes an attempt if one is due, and commits its outcome.
pub(crate) async fn settle(due: Due, effect: &AnyEffect) -> Ended {
    let is_replaced = is_current(&due) && replace(&due, effect).await;
    if !is_replaced && is_current(&due) {
        // The row is found again at once, and whatever has failed would fail in a loop.
        sleep(&due.term.host.runtime, POLL_EVERY).await;
    }
    Ended { due, is_replaced }
}

impl Successor {
    pub(crate) fn of_result(
        stored: StoredEffect,
        name: &str,
        result: Result<Vec<u8>, String>,
        host: &Host,
    ) -> Self {
        let (key, mut message) = stored.into_result(name, result, host.now_us());
        message.cause = host.runtime.trace_context();
        Self { is_result: true, key, value: message.encode() }
    }

    /// The effect again, due after a pause. A longer pause than [`BACK_OFF_MAX`] is spent in several.
    fn of_retry(stored: &StoredEffect, name: &str, pause: Duration, host: &Host) -> Self {
        let due_us = unix_us_in(&host.runtime, pause.min(BACK_OFF_MAX));
        Self { is_result: false, key: stored.key(name, due_us), value: stored.encode() }
    }

    /// The writes that put it into the place of a row. `write` makes one in the shard of that row.
    pub(crate) fn writes(
        &self,
        row: &[u8],
        write: impl Fn(Table, Vec<u8>, Option<Vec<u8>>) -> Write,
    ) -> Vec<Write> {
        let table = if self.is_result { Table::Messages } else { Table::Effects };
        let mut writes = vec![Write {
            is_new: self.is_result,
            ..write(table, self.key.clone(), Some(self.value.clone()))
        }];
        if self.is_result || self.key != row {
            writes.push(Write { must_exist: true, ..write(Table::Effects, row.to_vec(), None) });
        }
        writes
    }
}

/// Whether the row is still as it was read, and its attempt may begin.
fn is_current(due: &Due) -> bool {
    due.term.is_open() && due.term.revision() == due.revision
}

/// Returns whether the row is gone.
async fn replace(due: &Due, effect: &AnyEffect) -> bool {
    let term = &due.term;
    let host = &term.host;
    let mut stored = match StoredEffect::decode(&due.row.value) {
        Ok(stored) => stored,
        Err(why) => return commit_unless_edited(due, &put_off_unreadable(due, effect, &why)).await,
    };
    let interruptions = term.interruptions(stored.notes.interruptions);
    let about = || format!("the effect `{}` of {}", effect.name, host.describe(&stored.entity));
    term.note_interruption(stored.notes.interruptions, about);
    stored.notes.interruptions = interruptions;

    if let Some(next) = without_attempt(host, effect, &stored) {
        return commit_unless_edited(due, &next).await;
    }
    let due_us = StoredEffect::due_of(&due.row.key).unwrap_or_default();
    if term.needs_care(due_us, interruptions) {
        Box::pin(in_turn(term, interruptions, |has_turn| run(due, effect, stored, has_turn))).await
    } else {
        run(due, effect, stored, false).await
    }
}

/// What takes the place of the row if no attempt may be made now.
fn without_attempt(host: &Host, effect: &AnyEffect, stored: &StoredEffect) -> Option<Successor> {
    let now_us = host.now_us();
    // Later, the service that it calls may have forgotten the idempotency key.
    if !is_in_time(effect, stored, now_us) {
        let reason = "its deadline has passed while it waited".to_owned();
        report_failure(host, effect.name, &stored.entity, &reason);
        return Some(Successor::of_result(stored.clone(), effect.name, Err(reason), host));
    }

    let pause = match stored.paused_until(now_us) {
        Some(until_us) => Duration::from_micros(until_us - now_us),
        None => stored.notes.interruptions.reason_to_park().map(|_| BACK_OFF_MAX)?,
    };
    Some(Successor::of_retry(stored, effect.name, pause, host))
}

fn is_in_time(effect: &AnyEffect, stored: &StoredEffect, at_us: u64) -> bool {
    Duration::from_micros(at_us.saturating_sub(stored.requested_us)) <= effect.deadline
}

async fn commit_unless_edited(due: &Due, next: &Successor) -> bool {
    let term = &due.term;
    let _no_edit = term.edits.read().await;
    is_current(due)
        && term.commit(next.writes(&due.row.key, |table, key, value| term.write(table, key, value))).await
}

/// Returns whether the row is gone.
async fn run(due: &Due, effect: &AnyEffect, stored: StoredEffect, needs_care: bool) -> bool {
    let term = &due.term;
    let host = &term.host;
    let may_begin = || is_current(due) && !host.outbox().is_paused(effect.name);
    if let Some(limit) = effect.rate
        && !Box::pin(wait_for_slot(host, effect.name, limit, may_begin)).await
    {
        return false;
    }
    // The deadline may have passed during the wait for a turn or for a slot.
    if let Some(next) = without_attempt(host, effect, &stored) {
        return commit_unless_edited(due, &next).await;
    }

    let no_edit = term.edits.read().await;
    if !may_begin() {
        return false;
    }
    let listed = Listed::new(due, effect, stored.clone());
    drop(no_edit);

    let next = if needs_care {
        let note = |interruptions| listed.note(&stored, interruptions);
        let process = listed.run_process(effect.name, stored.clone());
        Box::pin(noted_attempt(host, stored.notes.interruptions, note, process)).await.flatten()
    } else {
        listed.run_process(effect.name, stored).await
    };

    let is_committed = match next {
        Some(next) => listed.commit(next).await,
        None => false,
    };
    sometimes!(!is_committed, "the result of an effect is lost");
    is_committed
}

/// Lists an attempt in its term until it is dropped.
struct Listed<'a>(&'a Due);

impl<'a> Listed<'a> {
    fn new(due: &'a Due, effect: &AnyEffect, stored: StoredEffect) -> Self {
        let ends = due.term.host.now() + effect.timeout;
        let attempt =
            RunningAttempt { name: effect.name, effect: stored, process: None, ends, moved_to: None };
        due.term.attempts.lock().insert(due.row.key.clone(), attempt);
        Self(due)
    }

    /// The new key of its row, if the shard was released. `None` if an operator has cancelled the attempt.
    fn moved_to(&self) -> Option<Option<Vec<u8>>> {
        self.0.term.attempts.lock().get(&self.0.row.key).map(|attempt| attempt.moved_to.clone())
    }

    /// Commits the row with these interruptions.
    fn note(
        &self,
        stored: &StoredEffect,
        interruptions: Interruptions,
    ) -> impl Future<Output = bool> + use<'_> {
        let mut begun = stored.clone();
        begun.notes.interruptions = interruptions;
        async move {
            let Due { term, row, .. } = self.0;
            let _no_edit = term.edits.read().await;
            self.moved_to() == Some(None)
                && term.commit(vec![term.write(Table::Effects, row.key.clone(), Some(begun.encode()))]).await
        }
    }

    /// Calls the function in a process. `None` if that was killed: the effect is then found again, unless it was cancelled.
    async fn run_process(&self, name: &'static str, stored: StoredEffect) -> Option<Successor> {
        let host = &self.0.term.host;
        let (done, outcome) = oneshot::channel();
        let label = Some(format!("attempt of {name} of {}", host.kind));
        // Under the lock, so that a cancellation either comes first or finds the process.
        self.0.term.attempts.lock().get_mut(&self.0.row.key)?.process = Some({
            let host = host.clone();
            let body = |_| async move {
                let effect = host.settings.outbox.effect(name).expect("the name is from the settings");
                let span = spans::of(&host, &stored.entity, Activity::Effect(name), stored.cause.as_ref());
                drop(done.send(outcome_of(&host, effect, stored).instrument(span).await));
            };
            self.0.term.host.runtime.spawn_with(SpawnOptions { label, ..SpawnOptions::default() }, body).pid()
        });
        outcome.await.ok()
    }

    async fn commit(&self, next: Successor) -> bool {
        let Due { term, row, entity, .. } = self.0;
        loop {
            let no_edit = term.edits.read().await;
            match self.moved_to() {
                None => return false,
                Some(Some(row)) => {
                    drop(no_edit);
                    let settle = Caller::new(
                        &term.host.runtime,
                        term.host.kind,
                        entity,
                        Operation::Settle { row, next },
                    );
                    let lost = |error: &_| tracing::warn!(kind = term.host.kind, %error, "an effect runs again: its shard has moved");
                    return Box::pin(settle.finish(OUTCOME_TIME))
                        .await
                        .inspect_err(lost)
                        .is_ok_and(|done| done.changed > 0);
                }
                Some(None) if commit_outcome(term, &row.key, &next).await => {
                    // Before a release can take the row for that of a running attempt.
                    term.attempts.lock().remove(&row.key);
                    return true;
                }
                Some(None) if term.is_over() || Box::pin(is_gone(term, &row.key)).await => return false,
                // Another session has locked the row. The attempt must not be made again for that.
                Some(None) => {}
            }
            drop(no_edit);
            sleep(&term.host.runtime, POLL_EVERY).await;
        }
    }
}

/// Whether another session has deleted the row of an effect. If that comes back, the effect runs again.
async fn is_gone(term: &Term, row: &[u8]) -> bool {
    let span = Span::new(Table::Effects, term.shard, row.to_vec()..key_after(row), 1);
    term.host.read(vec![span], 1).await.is_ok_and(|pages| pages.iter().all(|page| page.rows.is_empty()))
}

/// A result reaches its entity early, so it is mostly never stored.
async fn commit_outcome(term: &Arc<Term>, row: &[u8], next: &Successor) -> bool {
    let writes = next.writes(row, |table, key, value| term.write(table, key, value));
    Arc::new(ActiveEntity::new(term.clone(), "".into()))
        .commit_by(None, writes, send_with_early_messages)
        .await
}

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        self.0.term.attempts.lock().remove(&self.0.row.key);
    }
}

async fn outcome_of(host: &Arc<Host>, effect: &AnyEffect, mut stored: StoredEffect) -> Successor {
    stored.attempts = stored.attempts.saturating_add(1);
    let attempt = EffectAttempt {
        idempotency_key: stored.notes.idempotency_key.clone().unwrap_or_else(|| stored.id_text()),
        key: stored.entity.clone(),
        number: stored.attempts,
        after_failure: Arc::default(),
    };
    recording::attempt_began(host, effect.name, &stored, &attempt);
    let result = call(host, effect, &stored.request, attempt.clone()).await;
    recording::attempt_ended(host, &stored, &result);
    let reason = match result {
        Ok(output) => {
            host.health.outbox_figures.effects.add(1);
            return Successor::of_result(stored, effect.name, Ok(output), host);
        }
        Err(reason) => reason,
    };
    note_failure(host, effect, &stored, &reason);

    let pause = match attempt.after_failure() {
        AfterFailure::BackOff => Some(host.back_off(stored.attempts)),
        AfterFailure::Pause(pause) => Some(pause),
        AfterFailure::GiveUp => None,
    };
    let Some(pause) = pause.filter(|pause| is_in_time(effect, &stored, unix_us_in(&host.runtime, *pause)))
    else {
        return Successor::of_result(stored, effect.name, Err(reason), host);
    };

    stored.notes.error = Some(reason);
    stored.notes.pause_us = (pause > BACK_OFF_MAX).then(|| host.now_us()..unix_us_in(&host.runtime, pause));
    // The node has survived it.
    stored.notes.interruptions = Interruptions::default();
    Successor::of_retry(&stored, effect.name, pause, host)
}

async fn call(
    host: &Host,
    effect: &AnyEffect,
    request: &[u8],
    attempt: EffectAttempt,
) -> Result<Vec<u8>, String> {
    let max = host.settings.state_bytes_max;
    let result = tokio::select! {
        biased;
        result = caught(async { (effect.run)(request, attempt).await }) => result,
        () = sleep(&host.runtime, effect.timeout) => Err(format!("has not finished within {:?}", effect.timeout)),
    };

    match result.unwrap_or_else(|why| Err(format!("it {why}"))) {
        Ok(output) if output.len() <= max => Ok(output),
        Ok(output) => Err(format!("its output has {} bytes, and `state_bytes_max` is {max}", output.len())),
        Err(reason) => Err(shortened(&reason).to_owned()),
    }
}

/// Counts and reports an attempt that has failed.
fn note_failure(host: &Host, effect: &AnyEffect, stored: &StoredEffect, reason: &str) {
    host.health.outbox_figures.effects.add(1);
    host.health.outbox_figures.effect_failures.add(1);
    spans::note_failure();
    report_failure(host, effect.name, &stored.entity, reason);
}

/// Raises the finding that an effect fails for the entity with this key.
pub(crate) fn report_failure(host: &Host, name: &'static str, key: &str, reason: &str) {
    let remedy = format!("see `entity waiting {} --effect {name}`", host.kind);
    host.health
        .note_incident(Concern::Effect(name), format!("for {}: {reason}; {remedy}", host.describe(key)));
}

/// Keeps a row that cannot be read as it is, but behind the others.
fn put_off_unreadable(due: &Due, effect: &AnyEffect, why: &str) -> Successor {
    let host = &due.term.host;
    host.health.note_incident(Concern::Effect(effect.name), format!("a row cannot be read: {why}"));
    let mut key = StoredEffect::first_key(effect.name, unix_us_in(&host.runtime, BACK_OFF_MAX));
    key.extend(due.row.key.iter().skip(key.len()));
    Successor { is_result: false, key, value: due.row.value.clone() }
}
