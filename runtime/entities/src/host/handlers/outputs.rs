//! Checks what a handler has put into the outbox, and turns it into writes.

use std::sync::Arc;

use regatta::telemetry::TraceContext;

use crate::host::shared::Host;
use crate::host::shared::concerns::Concern;
use crate::host::shared::failure::Undone;
use crate::host::shared::job::{ActiveEntity, bytes_of};
use crate::entity::Output;
use crate::outbox::{Address, Body, Pair, StoredEffect, StoredEvent};
use crate::placement::{Layout, shard_of};
use crate::protocol::{KEY_BYTES_MAX, is_key};
use crate::record::{TimerData, causes, encode};
use crate::store::{Table, Write};

pub(crate) async fn stage(entity: &ActiveEntity, outputs: Vec<Output>) -> Result<Vec<Write>, Undone> {
    let host = &entity.term.host;
    host.check_outbox("messages, effects and events")?;
    let max = host.settings.state_bytes_max;
    let waiting = outputs.iter().filter(|output| waits(output)).count();

    // Contexts do not count against the limit, or a handler could fail only while it is traced.
    let cause = host.runtime.trace_context();
    let cause_bytes = causes::append(Vec::new(), cause.as_ref()).len();

    let mut writes = Vec::with_capacity(outputs.len());
    let mut bytes = 0;
    for output in outputs {
        // Both parts of a reply have been checked, and it must not fail for their sum.
        let is_checked = matches!(output, Output::Message { body: Body::Reply { .. }, .. });
        let uncounted = if waits(&output) { cause_bytes } else { 0 };
        let write = match output {
            Output::Message { kind, key, body } => message(entity, &kind, &key, body, cause.clone()).await?,
            Output::Effect { name, request } => effect(entity, name, request, cause.clone())?,
            Output::Event { kind, body } => event(entity, kind, body)?,
        };

        if !is_checked {
            bytes += bytes_of(std::slice::from_ref(&write)) - uncounted;
        }
        if bytes > max {
            return Err(format!("has put more into the outbox than `state_bytes_max`, which is {max}").into());
        }
        writes.push(write);
    }

    host.outbox().figures.backlog.add(waiting);
    Ok(writes)
}

/// Refuses the outputs of a call or a timer that would add to a full backlog.
pub(crate) fn check_room(host: &Host, outputs: &[Output]) -> Result<(), Undone> {
    match &host.outbox {
        Some(outbox)
            if outbox.figures.backlog.value() >= host.settings.outbox.backlog_max
                && outputs.iter().any(waits) =>
        {
            outbox.recount.notify_one();
            host.figures.overloaded.add(1);
            Err(Undone::Backlog)
        }
        _ => Ok(()),
    }
}

pub(crate) fn check_timer_data(host: &Host, data: &TimerData) -> Result<(), String> {
    host.check_outbox("the data of timers")?;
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
    !matches!(output, Output::Event { .. })
}

async fn message(
    entity: &ActiveEntity,
    kind: &str,
    key: &str,
    body: Body,
    cause: Option<TraceContext>,
) -> Result<Write, Undone> {
    let term = &entity.term;
    if !is_key(key) {
        return Err(
            format!("sends to a {kind} whose key has {} bytes; use 1 to {KEY_BYTES_MAX}", key.len()).into()
        );
    }

    let (kind, shards) = receiver(&term.host, kind).await?;
    let pair = Pair { receiver: key, sender: Address { kind: term.host.kind, key: &entity.key } };
    Ok(Write { kind, shard: shard_of(key, shards), ..term.message(pair, body, cause) })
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
    let enabled = host.noted(Concern::Reads, host.outbox_store().enabled().await);
    let enabled = enabled.map_err(|error| Undone::Store(error.to_string()))?;
    let Some((_, shards)) = enabled.into_iter().find(|(other, _)| other == kind) else {
        return Err(format!(
            "sends to `{kind}`, which has no outbox in its store; host `{kind}` there with `outbox` first"
        )
        .into());
    };

    receivers.lock().insert(kind.into(), shards);
    Ok((kind.into(), shards))
}

fn effect(
    entity: &ActiveEntity,
    name: &str,
    request: Vec<u8>,
    cause: Option<TraceContext>,
) -> Result<Write, String> {
    let host = &entity.term.host;
    if host.settings.outbox.effects.iter().all(|effect| effect.name != name) {
        return Err(format!(
            "requests the effect `{name}`, which has no function; call `effect` on its builder"
        ));
    }

    let runtime = &host.runtime;
    let effect = StoredEffect {
        id: u128::from(runtime.incarnation().raw()) << 64 | u128::from(runtime.new_reference().raw()),
        entity: entity.key.to_string(),
        request,
        requested_us: runtime.clock().unix_us(),
        attempts: 0,
        cause,
    };
    Ok(entity.term.write(Table::Effects, effect.key(name, effect.requested_us), Some(effect.encode())))
}

fn event(entity: &ActiveEntity, kind: &str, body: Vec<u8>) -> Result<Write, String> {
    let host = &entity.term.host;
    if kind != host.kind {
        return Err(format!("emits an event of `{kind}`; write `emit::<Self>`"));
    }
    if body.len() > EVENT_BYTES_MAX {
        return Err(format!("emits an event of {} bytes, and the limit is {EVENT_BYTES_MAX}", body.len()));
    }

    let event = StoredEvent { at_us: host.runtime.clock().unix_us(), entity: entity.key.to_string(), body };
    Ok(entity.term.write(Table::Events, Vec::new(), Some(encode(&event))))
}

/// A page of the feed must fit into a message between nodes.
const EVENT_BYTES_MAX: usize = 256 << 10;
