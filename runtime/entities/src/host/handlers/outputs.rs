//! Checks what a handler has put into the outbox, and turns it into writes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use regatta::telemetry::TraceContext;

use super::failure::Undone;
use crate::entity::Output;
use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::host::terms::job::{ActiveEntity, bytes_of};
use crate::outbox::{Address, EffectNotes, Pair, StoredEffect, StoredEvent, StoredMessage};
use crate::placement::{Layout, shard_of};
use crate::protocol::{KEY_BYTES_MAX, RequestId, is_key};
use crate::record::{ChildType, Interruptions, TimerData, WorkId, encode, trailer};
use crate::store::{Table, Write};
use crate::time::unix_us_in;

/// What a handler runs for. The ids of its messages, effects and timers follow from it.
#[derive(Clone, Copy)]
pub(crate) enum Source<'a> {
    Call(RequestId),
    /// A call with an id of its caller. The hash of its request tells it from another with an id that has expired.
    Once {
        id: &'a str,
        digest: u64,
    },
    /// A message or a timer.
    Stored(WorkId),
}

impl Source<'_> {
    pub(crate) fn id(self, entity: &ActiveEntity) -> WorkId {
        match self {
            Self::Call(id) => WorkId::of(&[b"call", &id.runtime.to_be_bytes(), &id.number.to_be_bytes()]),
            Self::Once { id, digest } => WorkId::of(&[
                b"once",
                entity.term.host.kind.as_bytes(),
                entity.key.as_bytes(),
                id.as_bytes(),
                &digest.to_be_bytes(),
            ]),
            Self::Stored(id) => id,
        }
    }
}

pub(crate) async fn stage(
    entity: &ActiveEntity,
    outputs: Vec<Output>,
    source: Source<'_>,
) -> Result<Vec<Write>, Undone> {
    let host = &entity.term.host;
    host.check_store("messages, effects and events")?;
    let max = host.settings.outbox_bytes_max();
    let waiting = outputs.iter().filter(|output| waits(output)).count();

    // Contexts do not count against the limit, or a handler could fail only while it is traced.
    let cause = host.runtime.trace_context();
    let cause_bytes = trailer::append(Vec::new(), cause.as_ref(), &()).len();

    let mut ids = Ids { entity, source, parent: None, counts: BTreeMap::new() };
    let mut writes = Vec::with_capacity(outputs.len());
    let mut bytes = 0;
    for output in outputs {
        // Both parts of a reply have been checked, and it must not fail for their sum.
        let is_checked = matches!(output, Output::Reply { .. });
        let uncounted = if waits(&output) { cause_bytes } else { 0 };
        let write = match output {
            Output::Message { kind, key, body } => {
                let stored = StoredMessage::new(body, ids.next(ChildType::Message, kind), host.now_us());
                message(entity, kind, &key, StoredMessage { cause: cause.clone(), ..stored }).await?
            }
            Output::Reply { kind, key, body, asked_us } => {
                let mut stored = StoredMessage::new(body, ids.next(ChildType::Message, ""), host.now_us());
                stored.notes.asked_us = asked_us;
                message(entity, &kind, &key, StoredMessage { cause: cause.clone(), ..stored }).await?
            }
            Output::Effect { name, request, idempotency_key } => {
                let id = ids.next(ChildType::Effect, name);
                effect(entity, name, id, request, idempotency_key, cause.clone())?
            }
            Output::Event(body) => event(entity, body)?,
        };

        if !is_checked {
            bytes += bytes_of(std::slice::from_ref(&write)) - uncounted;
        }
        if bytes > max {
            let remedy = "raise it, or send the entity a message for each further page";
            return Err(format!(
                "has put more into the outbox than `outbox_bytes_max`, which is {max}; {remedy}"
            )
            .into());
        }
        writes.push(write);
    }

    host.health.outbox_figures.backlog.add(waiting);
    Ok(writes)
}

/// Gives the outputs of one handler their ids. Each type and name counts for itself, so one more message changes no effect's id.
struct Ids<'a> {
    entity: &'a ActiveEntity,
    source: Source<'a>,
    /// That of the source, once an output has needed it.
    parent: Option<WorkId>,
    counts: BTreeMap<(u8, &'static str), u32>,
}

impl Ids<'_> {
    fn next(&mut self, of_type: ChildType, name: &'static str) -> WorkId {
        let parent = *self.parent.get_or_insert_with(|| self.source.id(self.entity));
        let count = self.counts.entry((of_type as u8, name)).or_default();
        *count += 1;
        parent.child(of_type, name, *count - 1)
    }
}

/// Refuses the outputs of a call or a timer that would add to a full backlog.
pub(crate) fn check_room(host: &Host, outputs: &[Output]) -> Result<(), Undone> {
    match &host.outbox {
        Some(outbox)
            if host.health.outbox_figures.backlog.value() >= host.settings.outbox.backlog_max
                && outputs.iter().any(waits) =>
        {
            outbox.recount.notify_one();
            host.health.figures.overloaded.add(1);
            Err(Undone::Backlog)
        }
        _ => Ok(()),
    }
}

pub(crate) fn check_timer_data(host: &Host, data: &TimerData) -> Result<(), String> {
    host.check_store("timers")?;
    let max = host.settings.state_bytes_max;
    match data.values().map(|data| data.len()).sum::<usize>() {
        bytes if bytes > max => {
            Err(format!("has timers with {bytes} bytes of data, and `state_bytes_max` is {max}"))
        }
        _ => Ok(()),
    }
}

/// Whether it counts in the backlog.
const fn waits(output: &Output) -> bool {
    !matches!(output, Output::Event(_))
}

async fn message(
    entity: &ActiveEntity,
    kind: &str,
    key: &str,
    stored: StoredMessage,
) -> Result<Write, Undone> {
    let term = &entity.term;
    if !is_key(key) {
        return Err(
            format!("sends to a {kind} whose key has {} bytes; use 1 to {KEY_BYTES_MAX}", key.len()).into()
        );
    }

    let (kind, shards) = receiver(&term.host, kind).await?;
    let pair = Pair { receiver: key, sender: Address { kind: term.host.kind, key: &entity.key } };
    let row = pair.key(term.epoch.0, term.sent.fetch_add(1, Ordering::SeqCst));
    Ok(Write { kind, shard: shard_of(key, shards), ..term.insertion(Table::Messages, row, stored.encode()) })
}

/// The name of a kind that takes messages from this store, and its number of shards.
async fn receiver(host: &Host, kind: &str) -> Result<(Arc<str>, u32), Undone> {
    let receivers = &host.outbox().receivers;
    if let Some((kind, shards)) = receivers.lock().get_key_value(kind) {
        return Ok((kind.clone(), *shards));
    }

    if let Some(other) =
        Layout::prevailing(&host.runtime, kind).filter(|other| other.store != host.layout.store)
    {
        return Err(format!(
            "sends to `{kind}`, which is hosted with {other}; give both kinds the same store"
        )
        .into());
    }
    let enabled = host.health.note_store(Concern::Reads, host.outbox_store().enabled().await);
    let enabled = enabled.map_err(|error| Undone::Store(error.to_string()))?;
    let Some((_, shards)) = enabled.into_iter().find(|(other, _)| other == kind) else {
        return Err(
            format!("sends to `{kind}`, which its store does not have; host `{kind}` there first").into()
        );
    };

    receivers.lock().insert(kind.into(), shards);
    Ok((kind.into(), shards))
}

fn effect(
    entity: &ActiveEntity,
    name: &str,
    id: WorkId,
    request: Vec<u8>,
    idempotency_key: Option<String>,
    cause: Option<TraceContext>,
) -> Result<Write, String> {
    let host = &entity.term.host;
    let Some(settings) = host.settings.outbox.effect(name) else {
        return Err(format!(
            "requests the effect `{name}`, which has no function; call `effect` on its builder"
        ));
    };
    if let Some(key) = idempotency_key.as_ref().filter(|key| !is_key(key)) {
        return Err(format!(
            "gives the effect `{name}` a key of {} bytes; use 1 to {KEY_BYTES_MAX}",
            key.len()
        ));
    }

    let notes = EffectNotes {
        idempotency_key,
        deadline_us: Some(unix_us_in(&host.runtime, settings.deadline)),
        error: None,
        pause_us: None,
        interruptions: Interruptions::default(),
    };
    let effect = StoredEffect {
        id: id.number(),
        entity: entity.key.to_string(),
        request,
        requested_us: host.now_us(),
        attempts: 0,
        cause,
        notes,
    };
    Ok(entity.term.insertion(Table::Effects, effect.key(name, effect.requested_us), effect.encode()))
}

fn event(entity: &ActiveEntity, body: Vec<u8>) -> Result<Write, String> {
    let host = &entity.term.host;
    if body.len() > EVENT_BYTES_MAX {
        return Err(format!("emits an event of {} bytes, and the limit is {EVENT_BYTES_MAX}", body.len()));
    }

    let event = StoredEvent { at_us: host.runtime.clock().unix_us(), entity: entity.key.to_string(), body };
    Ok(entity.term.write(Table::Events, Vec::new(), Some(encode(&event))))
}

/// A page of the feed must fit into a message between nodes.
const EVENT_BYTES_MAX: usize = 256 << 10;
