//! Stored messages to one entity: which of them are due, and how the entity handles them.

use std::sync::Arc;
use std::time::Duration;

use regatta::sometimes;
use serde::{Deserialize, Serialize};
use tracing::Instrument;

use super::failure::{Undone, guarded};
use super::live::{Handled, Live, Origin, Step};
use super::recording::{self, Handling};
use crate::entity::{Durable, StoredReply};
use crate::host::health::findings::Concern;
use crate::host::outbox::rows::{Page, READ_BYTES};
use crate::host::outbox::state::BACK_OFF_MAX;
use crate::host::terms::care::noted_attempt;
use crate::host::terms::direct::Direct;
use crate::host::terms::job::{ActiveEntity, Delivery, bytes_of};
use crate::host::terms::resumed::is_for_build;
use crate::host::terms::spans::{self, Activity};
use crate::host::terms::term::Term;
use crate::outbox::{Address, Body, Failure, Pair, StoredMessage, key_after};
use crate::protocol::Answer;
use crate::record::{Interruptions, encode};
use crate::store::{Row, Table, Write};
use crate::time::unix_us_in;

/// How far an entity has come with a delivery.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The messages that were handled, have failed, or are held back by one that has failed.
    pub(crate) passed: usize,
    /// The key from which reading goes on.
    pub(crate) next: Vec<u8>,
    /// Whether the entity also had calls under way.
    pub(crate) has_calls: bool,
}

impl Delivery {
    /// The messages of a page that no earlier one holds back, and where the rows begin that were not looked at.
    pub(crate) fn of(
        term: &Arc<Term>,
        revision: u64,
        page: Page,
        bytes_max: usize,
    ) -> (Self, Option<Vec<u8>>) {
        let mut delivery = Self {
            term: term.clone(),
            revision,
            needs_care: false,
            has_held_rows: false,
            direct: None,
            messages: Vec::new(),
            bytes: DELIVERY_BYTES,
        };
        let mut rest = Vec::new();
        for row in page.rows {
            if row.key < rest {
                continue;
            }
            let is_full = delivery.bytes > bytes_max || delivery.needs_care;
            if is_full && !delivery.messages.is_empty() {
                return (delivery, Some(rest));
            }
            let Some(message) = due(term, &row) else {
                delivery.has_held_rows = true;
                rest = Pair::end_of(&row.key);
                continue;
            };

            // A message that needs care has a delivery to itself.
            let needs_care = term.message_needs_care(&message);
            if needs_care && !delivery.messages.is_empty() {
                return (delivery, Some(rest));
            }
            delivery.needs_care = needs_care;
            rest = key_after(&row.key);
            delivery.bytes += row.bytes() + size_of::<(Vec<u8>, StoredMessage)>();
            delivery.messages.push((row.key, message));
        }
        (delivery, (!page.is_whole).then_some(rest))
    }

    pub(crate) fn of_direct(direct: Direct, message: StoredMessage) -> Self {
        Self {
            term: direct.term.clone(),
            revision: direct.term.revision(),
            needs_care: false,
            has_held_rows: false,
            messages: vec![(direct.key.clone(), message)],
            bytes: DELIVERY_BYTES + direct.key.len() + direct.value.len(),
            direct: Some(Arc::new(direct)),
        }
    }

    pub(crate) const fn len(&self) -> usize {
        self.messages.len()
    }

    /// Those of its message, if that needs care.
    pub(crate) fn interruptions(&self) -> Option<Interruptions> {
        let (_, message) = self.messages.first().filter(|_| self.needs_care)?;
        Some(self.term.interruptions(message.notes.interruptions))
    }

    /// Handles the messages, or as many as fit into one slice of time. The reply is the [`Progress`].
    ///
    /// `call_time` is what calls have taken since the last delivery.
    pub(crate) async fn handle<E: Durable>(
        self,
        live: &mut Live<E>,
        entity: &Arc<ActiveEntity>,
        call_time: Duration,
    ) -> Result<Step, Answer> {
        let term = &entity.term;
        let host = &term.host;
        if !Arc::ptr_eq(term, &self.term) {
            return Err(Answer::Moving);
        }
        // The commit of a direct message verifies its row instead.
        if term.revision() != self.revision && entity.handling.lock().strong_count() == 0 {
            // They are read again.
            return Err(Answer::Overloaded);
        }

        let until = host.now() + (CALL_TIME_FACTOR * call_time).clamp(SLICE_MIN, SLICE_MAX);
        let mut step = Step::default();
        let mut progress = Progress { has_calls: entity.jobs() > 1, ..Progress::default() };
        let mut has_changed = false;
        let mut bytes = 0;
        for (key, mut message) in self.messages {
            let Some(pair) = Pair::of(&key).filter(|_| key >= progress.next) else {
                progress.passed += 1;
                continue;
            };
            let writes_before = step.writes.len();

            let result = if self.needs_care {
                Box::pin(handle_with_care(live, entity, &key, pair.sender, &mut message))
                    .await
                    .ok_or(Answer::Moving)?
            } else {
                handle(live, entity, pair.sender, &message).await
            };
            match result {
                Ok(handled) => {
                    if message.failure.is_some() {
                        term.unreadable.set(&key, false);
                    }
                    has_changed |= handled.has_changed;
                    step.add(handled);
                    progress.next = key_after(&key);
                    step.writes.push(Write { must_exist: true, ..term.write(Table::Messages, key, None) });
                }
                Err(Undone::Failed(reason)) => {
                    progress.next = pair.keys().end;
                    let row = failed(term, &key, message, reason).encode();
                    step.writes.push(term.write(Table::Messages, key, Some(row)));
                }
                Err(undone) if progress.passed == 0 => return Err(undone.into()),
                Err(_) => break,
            }

            progress.passed += 1;
            bytes += bytes_of(&step.writes[writes_before..]);
            if bytes >= READ_BYTES
                || step.writes.len() as u64 >= host.commits.batch_rows.value()
                || host.now() >= until
            {
                break;
            }
        }

        step.reply = encode(&progress);
        step.change = has_changed.then(|| live.change(entity));
        Ok(step)
    }
}

/// Leaves in the message the interruptions that count after this attempt. `None` if the attempt could not be committed.
async fn handle_with_care<E: Durable>(
    live: &mut Live<E>,
    entity: &Arc<ActiveEntity>,
    key: &[u8],
    sender: Address<'_>,
    message: &mut StoredMessage,
) -> Option<Result<Handled, Undone>> {
    let term = &entity.term;
    let host = &term.host;
    let about = || {
        format!("a message from `{}` to {}", sender.to_string().escape_debug(), host.describe(&entity.key))
    };
    term.note_interruption(message.notes.interruptions, about);

    let interruptions = term.interruptions(message.notes.interruptions);
    if let Some(reason) = interruptions.reason_to_park() {
        message.notes.interruptions = interruptions;
        return Some(Err(Undone::Failed(format!(
            "{} has a message that is not run: {reason}",
            host.describe(&entity.key)
        ))));
    }

    message.notes.interruptions = Interruptions::default();
    let note = |interruptions| {
        let mut begun = message.clone();
        begun.notes.interruptions = interruptions;
        entity.commit(None, vec![term.write(Table::Messages, key.to_vec(), Some(begun.encode()))])
    };
    noted_attempt(host, interruptions, note, handle(live, entity, sender, message)).await
}

async fn handle<E: Durable>(
    live: &mut Live<E>,
    entity: &Arc<ActiveEntity>,
    sender: Address<'_>,
    message: &StoredMessage,
) -> Result<Handled, Undone> {
    let term = &entity.term;
    let notes = &message.notes;
    // The reply has the request, and would bring the erased key back.
    if notes.asked_us.is_some_and(|asked_us| term.notes.lock().was_erased_since(&entity.key, asked_us)) {
        return Ok(Handled::default());
    }

    // Release 0.1.3 has stored no id.
    let id = notes.id.unwrap_or_else(|| term.host.new_work_id());
    let span = spans::of(&term.host, &entity.key, Activity::Message, message.cause.as_ref());
    recording::began(entity, &live.record, Handling::Message { id, sender, body: &message.body });
    let handler = async {
        match &message.body {
            Body::Request { request, wants_reply } => {
                let origin =
                    Origin::Message { sender, wants_reply: *wants_reply, id, sent_us: notes.sent_us };
                live.request(entity, request, origin).await
            }
            Body::Reply { request, reply } => {
                let reply =
                    StoredReply::new(sender.kind, request.clone(), reply.clone(), notes.is_cancellation);
                live.reply(entity, sender, reply, id).await
            }
        }
    };
    let result = guarded(entity, handler).instrument(span).await;
    recording::ended(entity, &live.record, result.as_ref());
    result
}

/// The message of a row, unless it waits for its retry or for an operator. That is reported.
fn due(term: &Term, row: &Row) -> Option<StoredMessage> {
    let host = &term.host;
    let pair = Pair::of(&row.key)?;
    let is_resumed = |failure: &Failure| term.unreadable.is_resumed(host.kind, &row.key, failure);
    let message = match StoredMessage::unless_parked(&row.value) {
        Ok(message) => message,
        Err(failure) if is_resumed(&failure) => return StoredMessage::decode(&row.value).ok(),
        Err(Failure { reason, .. }) => {
            if let Some(message) = cleared(term, row) {
                return Some(message);
            }
            let text = format!(
                "a message from {} is parked: {reason}; see `entity parked {}`, and retry or drop it",
                pair.sender, host.kind
            );
            host.health.note_incident(Concern::Parked, text);
            return None;
        }
    };

    // A time beyond the longest pause was set by a clock that is ahead.
    let is_ahead = |at: u64| (host.now_us()..=unix_us_in(&host.runtime, BACK_OFF_MAX)).contains(&at);
    match &message.failure {
        Some(failure) if failure.retry_us.is_some_and(is_ahead) && !is_resumed(failure) => {
            let text = format!("{}; see `entity waiting {}`", failure.reason, host.argument(pair.receiver));
            host.health.note_incident_of(pair.receiver, Concern::Message, text);
            None
        }
        failure => {
            sometimes!(failure.is_some(), "a message is tried again");
            Some(message)
        }
    }
}

/// The message of a row without its failure, if it was parked for the end of a node that has survived after all.
fn cleared(term: &Term, row: &Row) -> Option<StoredMessage> {
    let message = StoredMessage::decode(&row.value).ok()?;
    let stored = message.notes.interruptions;
    let is_cleared = stored.is_parked() && !term.interruptions(stored).is_parked();
    is_cleared.then_some(StoredMessage { failure: None, ..message })
}

/// The message after one more failure.
fn failed(term: &Term, key: &[u8], message: StoredMessage, reason: String) -> StoredMessage {
    let host = &term.host;
    let is_unreadable = is_for_build(host.kind, key, &reason);
    term.unreadable.set(key, is_unreadable);

    // The attempts of builds that could not read the message do not count against a build that can.
    let before =
        message.failure.filter(|before| is_unreadable || !is_for_build(host.kind, key, &before.reason));
    let was_parked = before.as_ref().is_some_and(|before| before.retry_us.is_none());
    let attempts = before.map_or(0, |before| before.attempts).saturating_add(1);
    let is_retried =
        attempts < host.settings.outbox.message_attempts && !message.notes.interruptions.is_parked();
    if !is_retried && !was_parked {
        host.health.outbox_figures.parked.add(1);
    }

    let retry_us = is_retried.then(|| unix_us_in(&host.runtime, host.back_off(attempts)));
    StoredMessage { failure: Some(Failure { attempts, reason, retry_us }), ..message }
}

/// After this long, what was handled is committed, and calls get their turn.
const SLICE_MIN: Duration = Duration::from_millis(20);
/// A slice is so many times as long as the calls before it have taken. Each call may then lead to about that many messages for
/// the entity, without a backlog that grows.
const CALL_TIME_FACTOR: u32 = 4;
/// A tenth of the time that a caller has by default.
const SLICE_MAX: Duration = Duration::from_secs(1);
/// About what a delivery takes besides its messages.
const DELIVERY_BYTES: usize = 512;
