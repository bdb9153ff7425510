//! An entity in memory, and one step of its state. Nothing here waits for the store.

use std::any::Any;
use std::cmp::Ordering;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, atomic};
use std::time::Duration;

use futures_util::FutureExt;
use regatta::server::Codec;
use regatta::{always, sometimes};

use super::concerns::Concern;
use super::job::Resident;
use super::stuck::watched;
use crate::entity::{Entity, EntityContext, Event, StoredState, Timers};
use crate::protocol::{Answer, Attempt};
use crate::record::{Recall, Record, Requests};
use crate::store::Change;
use crate::time::unix_us_in;

pub(super) struct Live<E> {
    /// Taken while a handler runs. If that fails, the next one gets it from the record again.
    state: Option<E>,
    /// What the store has once all changes are committed. An empty state stands for the default.
    record: Record,
}

/// What a job has led to.
#[derive(Default)]
pub(super) struct Step {
    pub(super) reply: Vec<u8>,
    pub(super) change: Option<Change>,
    pub(super) events: Vec<Event>,
}

impl<E: Entity> Live<E> {
    pub(super) const fn stored(record: Record) -> Self {
        Self { state: None, record }
    }

    /// An entity without a record.
    pub(super) fn new(floor_us: u64) -> Self {
        let requests = Requests::after(floor_us);
        Self::stored(Record {
            version: E::VERSION,
            state: Vec::new(),
            timers: Timers::new(),
            expires_us: None,
            requests,
        })
    }

    /// Handles a request, unless it has been handled.
    pub(super) async fn call(&mut self, resident: &Arc<Resident>, attempt: Attempt) -> Result<Step, Answer> {
        let host = &resident.term.host;
        let recall = self.record.requests.recall(attempt.id, attempt.is_retry);
        sometimes!(matches!(recall, Recall::Replied(_)), "a retry gets the reply that was stored");
        match recall {
            Recall::New => {}
            Recall::Replied(reply) => return Ok(Step { reply: reply.to_vec(), ..Step::default() }),
            Recall::Forgotten { horizon_us } => {
                host.figures.forgotten.add(1);
                return Err(Answer::Forgotten { horizon_us });
            }
        }

        let handled = guarded(resident, async {
            let request = Codec::Cbor
                .decode(&attempt.body)
                .inspect_err(|error| host.runtime.note_refusal("call", host.kind, error))
                .map_err(|error| format!("cannot read the request: {error}"))?;
            let mut state = self.take_state(resident)?;
            let mut ctx = context(resident, &self.record.timers);
            let reply = watched(resident, state.call(request, &mut ctx)).await?;
            let reply = match encode_within(resident, "reply", &reply) {
                // Without a store there is no earlier state to return to, so this one stays.
                Err(reason) if host.store().is_some() => return Err(reason),
                reply => reply,
            };

            let has_changed = self.adopt(resident, state, &mut ctx)?;
            Ok((reply?, has_changed, ctx.events))
        });
        let (reply, has_changed, events) = handled.await.map_err(Answer::Failed)?;

        // A retry is stored even if it has changed nothing, because the attempt before it may still arrive, and would.
        let is_stored = host.store().is_some() && (has_changed || attempt.is_retry || !events.is_empty());
        let change = is_stored.then(|| {
            self.record.requests.remember(attempt.id, attempt.is_retry, &reply);
            self.change(resident)
        });
        Ok(Step { reply, change, events })
    }

    pub(super) fn due_us(&self) -> Option<u64> {
        self.record.due_us()
    }

    /// Handles the timers that are due, or has the record deleted if it has expired.
    pub(super) async fn wake(&mut self, resident: &Arc<Resident>) -> Step {
        let runtime = &resident.term.host.runtime;
        let now_us = runtime.clock().unix_us();
        if self.record.expires_us.is_some_and(|at| at <= now_us) {
            return Step { change: Some(self.expire(resident)), ..Step::default() };
        }

        let mut due: Vec<(u64, String)> =
            self.record.timers.iter().map(|(name, at)| (*at, name.clone())).collect();
        due.retain(|(at, _)| *at <= now_us);
        due.sort_unstable();

        let mut step = Step::default();
        for (at, name) in &due {
            // An earlier timer may have cancelled or moved it.
            if self.record.timers.get(name) != Some(at) {
                continue;
            }
            match guarded(resident, self.timer(resident, name)).await {
                Ok(events) => step.events.extend(events),
                Err(reason) => {
                    resident.term.host.occurred(Concern::Timer, reason.escape_debug().collect());
                    self.record.timers.insert(name.clone(), unix_us_in(runtime, TIMER_RETRY));
                }
            }
        }
        step.change = (!due.is_empty()).then(|| self.change(resident));
        step
    }

    async fn timer(&mut self, resident: &Arc<Resident>, name: &str) -> Result<Vec<Event>, String> {
        let mut state = self.take_state(resident)?;
        let mut ctx = context(resident, &self.record.timers);
        ctx.cancel_timer(name);
        watched(resident, state.timer(name, &mut ctx)).await?;

        self.adopt(resident, state, &mut ctx)?;
        Ok(ctx.events)
    }

    fn take_state(&mut self, resident: &Resident) -> Result<E, String> {
        let host = &resident.term.host;
        let note =
            |why: &String| host.runtime.note_refusal("record", host.kind, &format_args!("an entity {why}"));
        self.state.take().map_or_else(|| self.read_state().inspect_err(note), Ok)
    }

    fn read_state(&mut self) -> Result<E, String> {
        let stored = StoredState { version: self.record.version, bytes: &self.record.state };
        let state = match stored.version.cmp(&E::VERSION) {
            Ordering::Greater => {
                let reads = E::VERSION;
                return Err(format!(
                    "has state of version {}, and this build reads up to {reads}",
                    stored.version
                ));
            }
            _ if stored.bytes.is_empty() => return Ok(E::default()),
            Ordering::Less => E::migrate(stored),
            Ordering::Equal => stored.decode(),
        };
        let state =
            state.map_err(|error| format!("cannot read its state of version {}: {error}", stored.version))?;

        // A migration, or the order of a hash map, is no change that a read should store.
        let encoded =
            Codec::Cbor.encode(&state).map_err(|error| format!("cannot encode its state: {error}"))?;
        if self.record.version != E::VERSION {
            check_readable::<E>(&encoded)?;
        }
        self.record.state = encoded;
        self.record.version = E::VERSION;
        Ok(state)
    }

    /// Keeps what a handler has left. Returns whether that differs from the record.
    fn adopt(
        &mut self,
        resident: &Resident,
        mut state: E,
        ctx: &mut EntityContext<'_>,
    ) -> Result<bool, String> {
        if ctx.is_deleted {
            state = E::default();
            ctx.timers.iter_mut().for_each(Timers::clear);
        }

        let mut has_changed = false;
        if let Some(timers) = ctx.timers.take() {
            let mut encoded = encode_within(resident, "state", &state)?;
            if ctx.is_deleted
                || self.record.state != encoded
                    && Codec::Cbor.encode(&E::default()).is_ok_and(|blank| blank == encoded)
            {
                encoded = Vec::new();
            }

            if self.record.state != encoded && !encoded.is_empty() {
                check_readable::<E>(&encoded)?;
            }

            has_changed = self.record.state != encoded || self.record.timers != timers;
            if has_changed {
                encoded.shrink_to_fit();
                self.record.state = encoded;
                self.record.version = E::VERSION;
                self.record.timers = timers;
            }
        }
        self.state = Some(state);
        Ok(has_changed)
    }

    fn change(&mut self, resident: &Resident) -> Change {
        let is_blank = self.record.state.is_empty() && self.record.timers.is_empty();
        self.record.expires_us = is_blank.then(|| unix_us_in(&resident.term.host.runtime, BLANK_KEPT));
        Change {
            key: resident.key.clone(),
            record: Some(self.record.encode().into()),
            due_us: self.record.due_us(),
        }
    }

    /// The record of an entity without a store, with its state as it is now.
    pub(super) fn show(&mut self) -> Result<Vec<u8>, String> {
        let state = self.state.as_ref().map(|state| Codec::Cbor.encode(state)).transpose();
        let state =
            state.map_err(|error| format!("its state cannot be encoded: {error}"))?.unwrap_or_default();
        Ok(Record { state, ..Self::new(0).record }.encode())
    }

    pub(super) fn expire(&mut self, resident: &Resident) -> Change {
        let latest_us = self.record.requests.latest_us();
        resident.term.floor_us.fetch_max(latest_us, atomic::Ordering::SeqCst);
        *self = Self::new(latest_us);
        Change { key: resident.key.clone(), record: None, due_us: None }
    }
}

fn context<'a>(resident: &'a Resident, timers: &Timers) -> EntityContext<'a> {
    let host = &resident.term.host;
    EntityContext {
        key: &resident.key,
        runtime: &host.runtime,
        extensions: &host.settings.extensions,
        timers: host.store().map(|_| timers.clone()),
        events: Vec::new(),
        is_deleted: false,
    }
}

fn encode_within(resident: &Resident, what: &str, value: &impl serde::Serialize) -> Result<Vec<u8>, String> {
    let max = resident.term.host.settings.state_bytes_max;
    match Codec::Cbor.encode(value) {
        Ok(bytes) if bytes.len() <= max => Ok(bytes),
        Ok(bytes) => Err(format!("has a {what} of {} bytes, and `state_bytes_max` is {max}", bytes.len())),
        Err(error) => Err(format!("cannot encode its {what}: {error}")),
    }
}

/// An entity with such a state would work until it stops, and never again.
fn check_readable<E: Entity>(state: &[u8]) -> Result<(), String> {
    let decoded = Codec::Cbor.decode::<E>(state);
    decoded.map(drop).map_err(|error| format!("has left a state that could not be read again: {error}"))
}

/// Runs code of the program. An error or a panic becomes a sentence about the entity, and is counted.
async fn guarded<T>(resident: &Resident, work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let result = AssertUnwindSafe(work).catch_unwind().await.unwrap_or_else(|panic| {
        always!(false, "no entity panics", "{}", message(&*panic));
        Err(format!("has panicked: {}", message(&*panic)))
    });
    result.map_err(|reason| failure(resident, &reason))
}

/// Counts a failure, and returns the sentence for its caller.
pub(super) fn failure(resident: &Resident, reason: &str) -> String {
    let host = &resident.term.host;
    let reason = &reason[..reason.floor_char_boundary(REASON_BYTES_MAX)];
    let text = format!("the {} `{}` {reason}", host.kind, resident.key);
    host.failed(&text);
    text
}

fn message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref().copied()).unwrap_or("without a message")
}

/// How long a timer is put off if the entity cannot handle it.
pub(super) const TIMER_RETRY: Duration = Duration::from_secs(60);
/// How long a record with the default state is kept, for the retries of its last requests.
const BLANK_KEPT: Duration = Duration::from_secs(600);
const REASON_BYTES_MAX: usize = 1_024;
