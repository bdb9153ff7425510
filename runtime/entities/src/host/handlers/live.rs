//! An entity in memory, and one step of its state. Nothing here waits for a commit.

use std::sync::{Arc, atomic};

use regatta::server::Codec;
use regatta::sometimes;

use super::failure::{Undone, guarded};
use super::known_ids::KnownIds;
use super::outputs::{Source, check_room, check_timer_data, stage};
use super::recording::{self, Handling};
use super::versions::{blank_form, is_in, stored_form};
use crate::entity::{AnyRequest, Context, Durable, Event, Failure, Output, StoredReply, StoredState};
use crate::host::health::stuck::watched;
use crate::host::terms::job::ActiveEntity;
use crate::outbox::{Address, Body, Mark, StoredEvent};
use crate::protocol::{Answer, Attempt};
use crate::record::{ChildType, Recall, Record, WorkId, encode};
use crate::store::{Change, Table, Write};

pub(crate) struct Live<E> {
    /// Taken while a handler runs. If that fails, the next one gets it from the record again.
    state: Option<E>,
    /// What the store has once all changes are committed. An empty state stands for the default.
    pub(crate) record: Record,
    /// From the first call with an id on.
    pub(super) known_ids: Option<Box<KnownIds>>,
}

/// What a job has led to.
#[derive(Default)]
pub(crate) struct Step {
    pub(crate) reply: Vec<u8>,
    pub(crate) change: Option<Change>,
    pub(crate) events: Vec<Event>,
    pub(crate) writes: Vec<Write>,
}

/// What one handler has led to.
#[derive(Default)]
pub(crate) struct Handled {
    pub(crate) reply: Vec<u8>,
    /// Whether the record differs.
    pub(crate) has_changed: bool,
    pub(super) events: Vec<Event>,
    pub(super) writes: Vec<Write>,
}

/// Where a request comes from.
#[derive(Clone, Copy)]
pub(crate) enum Origin<'a> {
    Caller(Source<'a>),
    Message { sender: Address<'a>, wants_reply: bool, id: WorkId, sent_us: Option<u64> },
}

impl Step {
    pub(crate) fn add(&mut self, handled: Handled) {
        self.events.extend(handled.events);
        self.writes.extend(handled.writes);
    }
}

impl<E: Durable> Live<E> {
    pub(crate) const fn stored(record: Record) -> Self {
        Self { state: None, record, known_ids: None }
    }

    /// An entity without a record.
    pub(crate) fn new(floor_us: u64) -> Self {
        Self::stored(Record::blank(E::VERSION, floor_us))
    }

    /// Handles a request, unless it has been handled.
    pub(crate) async fn call(
        &mut self,
        entity: &Arc<ActiveEntity>,
        attempt: &Attempt,
    ) -> Result<Step, Answer> {
        let host = &entity.term.host;
        recording::began(entity, &self.record, Handling::Call(attempt));
        let recall = self.record.requests.recall(attempt.id, attempt.is_retry);
        sometimes!(matches!(recall, Recall::Replied(_)), "a retry gets the reply that was stored");
        match recall {
            Recall::New => {}
            Recall::Replied(reply) => {
                recording::repeated(entity, reply);
                return Ok(Step { reply: reply.to_vec(), ..Step::default() });
            }
            Recall::Forgotten { horizon_us } => {
                host.health.figures.forgotten.add(1);
                return Err(Answer::Forgotten { horizon_us });
            }
        }

        let result =
            guarded(entity, self.request(entity, &attempt.body, Origin::Caller(Source::Call(attempt.id))))
                .await;
        recording::ended(entity, &self.record, result.as_ref());
        let Handled { reply, has_changed, events, writes } = result?;

        // A retry is stored even if it has changed nothing, because the attempt before it may still arrive, and would.
        let is_stored = host.store().is_some()
            && (has_changed || attempt.is_retry || !events.is_empty() || !writes.is_empty());
        let change = is_stored.then(|| {
            self.record.requests.remember(attempt.id, attempt.is_retry, &reply);
            self.change(entity)
        });
        Ok(Step { reply, change, events, writes })
    }

    /// Runs the handler of a request.
    pub(crate) async fn request(
        &mut self,
        entity: &Arc<ActiveEntity>,
        body: &[u8],
        origin: Origin<'_>,
    ) -> Result<Handled, Undone> {
        let host = &entity.term.host;
        let AnyRequest { request, is_earlier } = Codec::Cbor
            .decode::<AnyRequest<E>>(body)
            .inspect_err(|error| host.runtime.note_refusal("call", host.kind, error))
            .map_err(|error| format!("cannot read the request: {error}"))?;
        let mut state = self.take_state(entity)?;
        let mut ctx = context(entity, &self.record);
        if let Origin::Message { sender, .. } = origin {
            ctx.sender = Some(sender);
        }

        let is_one_way = matches!(origin, Origin::Message { wants_reply: false, .. });
        let reply = watched(entity, state.take_request(request, &mut ctx)).await??;
        if ctx.is_rejected {
            // Such a `send` is of another build. In the earlier form, its sender knew that it would miss any reply.
            if is_one_way && !is_earlier {
                return Err(Failure::new("it rejects a message whose sender waits for no reply").into());
            }
            // The record still has the state and the timers from before the handler.
            state = self.take_state(entity)?;
            ctx = context(entity, &self.record);
        }

        let reply = if is_one_way { Vec::new() } else { encode_within(entity, "reply", &reply)? };
        let source = match origin {
            Origin::Caller(source) => {
                check_room(host, &ctx.outputs)?;
                source
            }
            Origin::Message { sender, wants_reply, id, sent_us } => {
                if wants_reply {
                    ctx.outputs.push(Output::Reply {
                        kind: sender.kind.to_owned(),
                        key: sender.key.to_owned(),
                        body: Body::Reply { request: body.to_vec(), reply: Ok(reply.clone().into()) },
                        asked_us: sent_us,
                    });
                }
                Source::Stored(id)
            }
        };
        Ok(Handled { reply, ..self.finish(entity, state, &mut ctx, source).await? })
    }

    /// Runs the handler of a reply, or of the result of an effect.
    pub(crate) async fn reply(
        &mut self,
        entity: &Arc<ActiveEntity>,
        sender: Address<'_>,
        reply: StoredReply,
        id: WorkId,
    ) -> Result<Handled, Undone> {
        let mut state = self.take_state(entity)?;
        let mut ctx = context(entity, &self.record);
        ctx.sender = reply.effect().is_none().then_some(sender);
        watched(entity, state.take_reply(&reply, &mut ctx)).await??;

        reply.check_readable()?;
        self.finish(entity, state, &mut ctx, Source::Stored(id)).await
    }

    /// Has the state stored in the version of this build, which must be at least the given one.
    pub(crate) async fn migrate(&mut self, entity: &ActiveEntity, version: u32) -> Result<Step, Answer> {
        let read = async {
            if E::VERSION < version {
                return Err(format!(
                    "is on a node whose build has version {}; upgrade all hosts first",
                    E::VERSION
                )
                .into());
            }

            let state = self.take_state(entity)?;
            if self.record.version < version && !self.record.state.is_empty() {
                let remedy = "deploy a build without `to_previous_version` first";
                return Err(format!("is still stored in version {}; {remedy}", self.record.version).into());
            }
            Ok(state)
        };
        self.state = Some(guarded(entity, read).await?);
        Ok(Step { change: Some(self.change(entity)), ..Step::default() })
    }

    /// Keeps all that a handler has done, or nothing of it.
    pub(crate) async fn finish(
        &mut self,
        entity: &ActiveEntity,
        state: E,
        ctx: &mut Context<'_, E>,
        source: Source<'_>,
    ) -> Result<Handled, Undone> {
        let mut writes = Vec::new();
        if !ctx.outputs.is_empty() {
            writes = Box::pin(stage(entity, std::mem::take(&mut ctx.outputs), source)).await?;
        }

        let has_changed = self.adopt(entity, state, ctx, source)?;
        Ok(Handled { reply: Vec::new(), has_changed, events: std::mem::take(&mut ctx.events), writes })
    }

    pub(crate) fn take_state(&mut self, entity: &ActiveEntity) -> Result<E, String> {
        let host = &entity.term.host;
        let note =
            |why: &String| host.runtime.note_refusal("record", host.kind, &format_args!("an entity {why}"));
        self.state.take().map_or_else(|| self.read_state(entity).inspect_err(note), Ok)
    }

    fn read_state(&mut self, entity: &ActiveEntity) -> Result<E, String> {
        let state = StoredState { version: self.record.version, bytes: &self.record.state }.read()?;
        if self.record.state.is_empty() {
            // A new record may be stored only for its requests, and that must not prevent a rollback either.
            self.record.version = self.record.version.min(blank_form(&state).version);
            return Ok(state);
        }

        // A migration, or the order of a hash map, is no change that a read should store.
        let current =
            Codec::Cbor.encode(&state).map_err(|error| format!("cannot encode its state: {error}"))?;
        if self.record.version != E::VERSION {
            check_readable::<E>(&current)?;
        }

        let stored = stored_form(entity, &state, current);
        self.record.state = stored.bytes;
        self.record.version = stored.version;
        Ok(state)
    }

    /// Keeps what a handler has left. Returns whether that differs from the record.
    fn adopt(
        &mut self,
        entity: &ActiveEntity,
        state: E,
        ctx: &mut Context<'_, E>,
        source: Source<'_>,
    ) -> Result<bool, String> {
        if ctx.timer_data.iter().any(|(name, data)| self.record.timer_data.get(name) != Some(data)) {
            check_timer_data(&entity.term.host, &ctx.timer_data)?;
        }

        let current = encode_within(entity, "state", &state)?;
        let is_blank = ctx.deleted_state.as_ref() == Some(&current)
            || self.record.state != current
                && Codec::Cbor.encode(&E::default()).is_ok_and(|blank| blank == current);
        let mut stored = if is_blank { blank_form(&state) } else { stored_form(entity, &state, current) };

        // A state in the previous version has been read again already.
        let is_new = !is_in(&self.record, &stored);
        if is_new && !is_blank && stored.version == E::VERSION {
            check_readable::<E>(&stored.bytes)?;
        }

        let has_changed =
            is_new || self.record.timers != ctx.timers || self.record.timer_data != ctx.timer_data;
        if has_changed {
            stored.bytes.shrink_to_fit();
            self.record.state = stored.bytes;
            self.record.version = stored.version;
            let id = |name: &str| source.id(entity).child(ChildType::Timer, name, 0);
            let cause = || entity.term.host.runtime.trace_context();
            self.record.set_timers(std::mem::take(&mut ctx.timers), cause, id);
            self.record.timer_data = std::mem::take(&mut ctx.timer_data);
        }
        self.state = Some(state);
        Ok(has_changed)
    }

    pub(crate) fn change(&mut self, entity: &ActiveEntity) -> Change {
        self.record.change(&entity.key, &entity.term.host.runtime)
    }

    /// Deletes the record for an operator. That emits no event, so a mark tells the projections.
    pub(crate) fn delete(&mut self, entity: &ActiveEntity) -> Step {
        let term = &entity.term;
        recording::began(entity, &self.record, Handling::Deletion);
        let mut step = Step { change: Some(self.expire(entity)), ..Step::default() };
        recording::ended(entity, &self.record, Ok(&Handled { has_changed: true, ..Handled::default() }));

        term.host.health.findings.timers_changed(&entity.key);
        if !term.host.settings.outbox.projections.is_empty() {
            let mark = StoredEvent::of_mark(&Mark::Removed(Some(entity.key.to_string())), term.host.now_us());
            step.writes.push(term.write(Table::Events, Vec::new(), Some(encode(&mark))));
        }
        step
    }

    pub(crate) fn expire(&mut self, entity: &ActiveEntity) -> Change {
        let latest_us = self.record.requests.latest_us();
        entity.term.floor_us.fetch_max(latest_us, atomic::Ordering::SeqCst);
        *self = Self::new(latest_us);
        Change { key: entity.key.clone(), record: None, due_us: None }
    }
}

pub(crate) fn context<'a, E: Durable>(entity: &'a ActiveEntity, record: &Record) -> Context<'a, E> {
    let host = &entity.term.host;
    let mut ctx = Context::new(&entity.key, &host.runtime, &host.settings.extensions);
    ctx.timers = record.timers.clone();
    ctx.timer_data = record.timer_data.clone();
    ctx.new_ids = host.has_shortcuts.then_some((&entity.new_ids, host.layout.shards));
    ctx
}

fn encode_within(
    entity: &ActiveEntity,
    what: &str,
    value: &impl serde::Serialize,
) -> Result<Vec<u8>, String> {
    let max = entity.term.host.settings.state_bytes_max;
    match Codec::Cbor.encode(value) {
        Ok(bytes) if bytes.len() <= max => Ok(bytes),
        Ok(bytes) => Err(format!("has a {what} of {} bytes, and `state_bytes_max` is {max}", bytes.len())),
        Err(error) => Err(format!("cannot encode its {what}: {error}")),
    }
}

/// An entity with such a state would work until it stops, and never again.
fn check_readable<E: Durable>(state: &[u8]) -> Result<(), String> {
    let decoded = Codec::Cbor.decode::<E>(state);
    decoded.map(drop).map_err(|error| format!("has left a state that could not be read again: {error}"))
}
