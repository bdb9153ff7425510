//! Stored messages to one entity: which of them are due, and how the entity handles them.

use std::sync::Arc;
use std::time::Duration;

use regatta::sometimes;
use serde::{Deserialize, Serialize};
use tracing::Instrument;

use crate::host::shared::Host;
use crate::host::shared::concerns::Concern;
use crate::host::shared::failure::{Undone, guarded};
use crate::host::shared::job::{ActiveEntity, Delivery, bytes_of};
use crate::host::shared::outbox::{BACK_OFF_MAX, Page, READ_BYTES};
use crate::host::shared::spans::{self, Activity};
use crate::host::shared::term::Term;
use super::live::{Handled, Live, Origin, Step};
use crate::entity::{Entity, StoredReply};
use crate::outbox::{Address, Body, Failure, Pair, StoredMessage, key_after};
use crate::protocol::Answer;
use crate::record::encode;
use crate::store::{Row, Table};
use crate::time::unix_us_in;

/// How far an entity has come with a delivery.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The messages that were handled, have failed, or are held back by one that has failed.
    pub(crate) passed: usize,
    /// The key from which reading goes on.
    pub(crate) next: Vec<u8>,
}

impl Delivery {
    /// The messages of a page that no earlier one holds back, and where the rows begin that were not looked at.
    pub(crate) fn of(term: &Arc<Term>, page: Page, bytes_max: usize) -> (Self, Option<Vec<u8>>) {
        let mut delivery = Self { term: term.clone(), messages: Vec::new(), bytes: DELIVERY_BYTES };
        let mut rest = Vec::new();
        for row in page.rows {
            if row.key < rest {
                continue;
            }
            if delivery.bytes > bytes_max && !delivery.messages.is_empty() {
                return (delivery, Some(rest));
            }

            if let Some(message) = due(&term.host, &row) {
                rest = key_after(&row.key);
                delivery.bytes += row.bytes() + size_of::<(Vec<u8>, StoredMessage)>();
                delivery.messages.push((row.key, message));
            } else {
                rest = Pair::end_of(&row.key);
            }
        }
        (delivery, (!page.is_whole).then_some(rest))
    }

    pub(crate) const fn len(&self) -> usize {
        self.messages.len()
    }

    /// Handles the messages, or as many as fit into one slice of time. The reply is the [`Progress`].
    pub(crate) async fn handle<E: Entity>(
        self,
        live: &mut Live<E>,
        entity: &Arc<ActiveEntity>,
    ) -> Result<Step, Answer> {
        let term = &entity.term;
        let host = &term.host;
        if !Arc::ptr_eq(term, &self.term) {
            return Err(Answer::Moving);
        }

        let until = host.now() + SLICE;
        let mut step = Step::default();
        let mut progress = Progress::default();
        let mut has_changed = false;
        let mut bytes = 0;
        for (key, message) in self.messages {
            let Some(pair) = Pair::of(&key).filter(|_| key >= progress.next) else {
                progress.passed += 1;
                continue;
            };
            let writes_before = step.writes.len();

            let span = spans::of(host, &entity.key, Activity::Message, message.cause.as_ref());
            match guarded(entity, handle(live, entity, pair.sender, &message.body)).instrument(span).await {
                Ok(handled) => {
                    has_changed |= handled.has_changed;
                    step.add(handled);
                    progress.next = key_after(&key);
                    step.writes.push(term.write(Table::Messages, key, None));
                }
                Err(Undone::Failed(reason)) => {
                    progress.next = pair.keys().end;
                    step.writes.push(term.write(
                        Table::Messages,
                        key,
                        Some(failed(host, message, reason).encode()),
                    ));
                }
                Err(undone) if progress.passed == 0 => return Err(undone.into()),
                Err(_) => break,
            }

            progress.passed += 1;
            bytes += bytes_of(&step.writes[writes_before..]);
            if bytes >= READ_BYTES || host.now() >= until {
                break;
            }
        }

        step.reply = encode(&progress);
        step.change = has_changed.then(|| live.change(entity));
        Ok(step)
    }
}

async fn handle<E: Entity>(
    live: &mut Live<E>,
    entity: &Arc<ActiveEntity>,
    sender: Address<'_>,
    body: &Body,
) -> Result<Handled, Undone> {
    match body {
        Body::Request { request, wants_reply } => {
            live.request(entity, request, Origin::Message { sender, wants_reply: *wants_reply }).await
        }
        Body::Reply { request, reply } => {
            live.reply(entity, sender, StoredReply::new(sender.kind, request.clone(), reply.clone())).await
        }
    }
}

/// The message of a row, or why it is parked. One that cannot be decoded counts as parked.
pub(crate) fn read_message(row: &Row) -> Result<StoredMessage, Failure> {
    let unreadable =
        |why| Failure { attempts: 0, reason: format!("its row cannot be read: {why}"), retry_us: None };
    match StoredMessage::decode(&row.value).map_err(unreadable)? {
        StoredMessage { failure: Some(failure @ Failure { retry_us: None, .. }), .. } => Err(failure),
        message => Ok(message),
    }
}

/// The message of a row, unless it waits for its retry or for an operator. That is reported.
fn due(host: &Host, row: &Row) -> Option<StoredMessage> {
    let pair = Pair::of(&row.key)?;
    let message = match read_message(row) {
        Ok(message) => message,
        Err(Failure { reason, .. }) => {
            let text = format!(
                "a message from {} is parked: {reason}; see `entity parked {}`",
                pair.sender, host.kind
            );
            host.occurred(Concern::Parked, text.escape_debug().collect());
            return None;
        }
    };

    // A time beyond the longest pause was set by a clock that is ahead.
    let is_ahead =
        |at: u64| (host.runtime.clock().unix_us()..=unix_us_in(&host.runtime, BACK_OFF_MAX)).contains(&at);
    match &message.failure {
        Some(failure) if failure.retry_us.is_some_and(is_ahead) => {
            host.occurred(Concern::Message, failure.reason.escape_debug().collect());
            None
        }
        failure => {
            sometimes!(failure.is_some(), "a message is tried again");
            Some(message)
        }
    }
}

/// The message after one more failure.
fn failed(host: &Host, message: StoredMessage, reason: String) -> StoredMessage {
    let attempts = message.failure.map_or(0, |failure| failure.attempts).saturating_add(1);
    let is_retried = attempts < host.settings.outbox.message_attempts;
    if !is_retried {
        host.outbox().figures.parked.add(1);
    }

    let retry_us = is_retried.then(|| unix_us_in(&host.runtime, host.back_off(attempts)));
    StoredMessage { failure: Some(Failure { attempts, reason, retry_us }), ..message }
}

/// After this long, what was handled is committed, and calls get their turn.
const SLICE: Duration = Duration::from_millis(20);
/// About what a delivery takes besides its messages.
const DELIVERY_BYTES: usize = 512;
