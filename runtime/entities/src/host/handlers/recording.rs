//! Tells the test harness what each entity handles, and what becomes of it.
//!
//! In a build without the harness, `is_recorded` is the constant `false`, and each function here is empty. Nothing here runs
//! code of the service, not even `Default`, so a run is the same whether it is recorded or not.

use std::sync::atomic::Ordering;

use regatta::instrument::entities::{
    Commit, Contents, Input, Note, Output, Payload, Returned, Timer, What, is_recorded, record,
};

use super::failure::Undone;
use super::live::Handled;
use crate::entity::{EffectAttempt, Event};
use crate::host::Host;
use crate::host::terms::job::{ActiveEntity, Once, Outcome, Ticket};
use crate::outbox::{Address, Body, Pair, StoredEffect, StoredEvent, StoredMessage};
use crate::placement::{bytes_hash, mix};
use crate::protocol::{Answer, Attempt, RequestId};
use crate::record::{Record, WorkId, decode};
use crate::store::{Table, Write};

/// What a handler runs for.
#[derive(Clone, Copy)]
pub(crate) enum Handling<'a> {
    Call(&'a Attempt),
    Once(&'a Once),
    Message { id: WorkId, sender: Address<'a>, body: &'a Body },
    Timer { id: WorkId, name: &'a str },
    Deletion,
}

/// Numbers a job, before its first handler begins.
#[inline]
pub(crate) fn job_began(ticket: &mut Ticket) {
    if is_recorded() {
        ticket.job = ticket.entity.last_job.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
    }
}

#[inline]
pub(crate) fn loaded(entity: &ActiveEntity, record: &Record) {
    if entity.term.host.store().is_some() {
        note(entity, || What::Loaded(contents(record)));
    }
}

#[inline]
pub(crate) fn began(entity: &ActiveEntity, record: &Record, handling: Handling<'_>) {
    note(entity, || {
        let (id, input) = match handling {
            Handling::Call(Attempt { id: RequestId { runtime, number, .. }, body, .. }) => {
                (mix(*runtime) ^ number, Input::Call { request: payload(body), once: None })
            }
            Handling::Once(Once { id, body }) => {
                (bytes_hash(id.as_bytes()), Input::Call { request: payload(body), once: Some(id.clone()) })
            }
            Handling::Message { id, sender, body } => (short(id.number()), message(sender, body)),
            Handling::Timer { id, name } => (short(id.number()), Input::Timer(name.to_owned())),
            Handling::Deletion => (entity.term.host.now_us(), Input::Deletion),
        };
        What::Began { id, input, before: entity.term.host.store().map(|_| contents(record)) }
    });
}

/// `record` is what the handler has left.
#[inline]
pub(crate) fn ended(entity: &ActiveEntity, record: &Record, result: Result<&Handled, &Undone>) {
    note(entity, || match result {
        Ok(Handled { reply, has_changed, events, writes }) => What::Returned(Returned {
            reply: (!reply.is_empty()).then(|| payload(reply)),
            after: (*has_changed && entity.term.host.store().is_some()).then(|| contents(record)),
            outputs: (writes.iter().filter_map(|write| output(entity, write)))
                .chain(events.iter().map(published))
                .collect(),
            now_us: entity.term.host.now_us(),
        }),
        Err(Undone::Failed(reason)) => What::Failed(reason.clone()),
        Err(Undone::Store(error)) => What::Refused(format!("the store cannot be read: {error}")),
        Err(Undone::Backlog) => What::Refused("the backlog of the outbox is full".to_owned()),
    });
}

#[inline]
pub(crate) fn repeated(entity: &ActiveEntity, reply: &[u8]) {
    note(entity, || What::Repeated(payload(reply)));
}

/// Notes how far the commit of a job has come. The tickets of the host's own writes belong to no job.
#[inline]
pub(crate) fn commit(ticket: &Ticket, stage: impl FnOnce() -> Commit) {
    if is_recorded() && ticket.job != 0 {
        let ActiveEntity { term, key, .. } = &*ticket.entity;
        send(&term.host, key, term.epoch.0, ticket.job.into(), What::Commit(stage()));
    }
}

/// The same for these outcomes.
#[inline]
pub(crate) fn commit_all<'a>(outcomes: impl IntoIterator<Item = &'a Outcome>, stage: impl Fn() -> Commit) {
    if is_recorded() {
        outcomes.into_iter().for_each(|outcome| commit(&outcome.ticket, &stage));
    }
}

/// Notes that a job ends with this answer, and has nothing to commit.
#[inline]
pub(crate) fn refused(ticket: &Ticket, answer: &Answer) {
    commit(ticket, || {
        Commit::Refused(match answer {
            Answer::Failed(reason) | Answer::Store(reason) | Answer::Cycle(reason) => reason.clone(),
            Answer::Overloaded => "the node is overloaded".to_owned(),
            Answer::Forgotten { .. } => "the request is too old to be told from a repeat".to_owned(),
            Answer::IdReused => "its id belongs to another request".to_owned(),
            Answer::Moving | Answer::Reply(_) => "the node no longer owns the shard".to_owned(),
        })
    });
}

#[inline]
pub(crate) fn erased(host: &Host, key: &str) {
    if is_recorded() {
        send(host, key, 0, 0, What::Erased);
    }
}

#[inline]
pub(crate) fn attempt_began(host: &Host, name: &str, effect: &StoredEffect, attempt: &EffectAttempt) {
    if is_recorded() {
        let id = short(effect.id);
        let input = attempt_of(name, effect, attempt.idempotency_key.clone());
        send(host, &effect.entity, 0, id, What::Began { id, input, before: None });
    }
}

#[inline]
pub(crate) fn attempt_ended(host: &Host, effect: &StoredEffect, result: &Result<Vec<u8>, String>) {
    if is_recorded() {
        let what = match result {
            Ok(output) => What::Returned(Returned { reply: Some(payload(output)), ..Returned::default() }),
            Err(reason) => What::Failed(reason.clone()),
        };
        send(host, &effect.entity, 0, short(effect.id), what);
    }
}

/// Adds a note to the entity's current job.
#[inline]
fn note(entity: &ActiveEntity, what: impl FnOnce() -> What) {
    if is_recorded() {
        let job = entity.last_job.load(Ordering::Relaxed);
        send(&entity.term.host, &entity.key, entity.term.epoch.0, job.into(), what());
    }
}

fn send(host: &Host, key: &str, epoch: u64, job: u64, what: What) {
    record(Note { entity: [host.kind, key].join("/"), epoch, job, what });
}

fn contents(record: &Record) -> Contents {
    let timer = |(name, due_us): (&String, &u64)| Timer {
        name: name.clone(),
        due_us: *due_us,
        data: record.timer_data.get(name).map(|data| payload(data)),
    };
    Contents {
        state: (!record.state.is_empty()).then(|| payload(&record.state)),
        timers: record.timers.iter().map(timer).collect(),
    }
}

fn message(sender: Address<'_>, body: &Body) -> Input {
    match body {
        Body::Request { request, wants_reply } => {
            Input::Message { from: sender.to_string(), request: payload(request), wants_reply: *wants_reply }
        }
        Body::Reply { request, reply } => {
            let reply = reply.as_ref().map(|reply| payload(reply)).map_err(Clone::clone);
            match sender.kind.strip_prefix(Address::EFFECT) {
                Some(name) => Input::Result { name: name.to_owned(), result: reply },
                None => Input::Reply { from: sender.to_string(), request: payload(request), reply },
            }
        }
    }
}

fn attempt_of(name: &str, effect: &StoredEffect, idempotency_key: String) -> Input {
    Input::Attempt { name: name.to_owned(), request: payload(&effect.request), idempotency_key }
}

/// Reads back a row that a handler has added to the outbox.
fn output(entity: &ActiveEntity, write: &Write) -> Option<Output> {
    let value = write.value.as_deref()?;
    match write.table {
        Table::Messages => {
            let pair = Pair::of(&write.key)?;
            let stored = StoredMessage::decode(value).ok()?;
            Some(Output::Work {
                id: short(stored.notes.id?.number()),
                to: [&write.kind, pair.receiver].join("/"),
                input: message(pair.sender, &stored.body),
            })
        }
        Table::Effects => {
            let effect = StoredEffect::decode(value).ok()?;
            let key = effect.notes.idempotency_key.clone().unwrap_or_else(|| effect.id_text());
            Some(Output::Work {
                id: short(effect.id),
                to: [&write.kind, &*entity.key].join("/"),
                input: attempt_of(StoredEffect::name_of(&write.key)?, &effect, key),
            })
        }
        Table::Events => Some(Output::Event(payload(&decode::<StoredEvent>(value).ok()?.body))),
        Table::Entities | Table::Requests => None,
    }
}

fn published((topic, encoded): &Event) -> Output {
    // A topic puts its name and a zero before the event.
    let event = encoded.get(topic.as_str().len() + 1..).unwrap_or_default();
    Output::Published(topic.as_str().to_owned(), payload(event))
}

fn payload(cbor: &[u8]) -> Payload {
    if cbor.len() > PAYLOAD_BYTES_MAX {
        return Payload::Large { bytes: cbor.len(), hash: bytes_hash(cbor) };
    }
    Payload::Cbor(cbor.to_vec())
}

/// Ids are hashes, so half of one is enough within a run.
const fn short(id: u128) -> u64 {
    id as u64
}

/// Each handler copies its state, and a few large states must not push all other events out of the harness's record.
const PAYLOAD_BYTES_MAX: usize = 16 << 10;
