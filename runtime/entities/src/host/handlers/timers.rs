//! Handles the timers of an entity that are due.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tracing::Instrument;

use super::failure::{Undone, guarded};
use super::live::{Handled, Live, Step, context};
use super::outputs::{Source, check_room};
use super::recording::{self, Handling};
use crate::entity::{Durable, StoredTimer};
use crate::host::alarm;
use crate::host::health::findings::Concern;
use crate::host::health::stuck::watched;
use crate::host::shards::shard::{KeyRequest, Shard};
use crate::host::terms::care::{in_turn, noted_attempt};
use crate::host::terms::job::{ActiveEntity, Responder, Work};
use crate::host::terms::spans::{self, Activity};
use crate::host::terms::term::Term;
use crate::record::{Interruptions, TimerNotes, WorkId};
use crate::time::unix_us_in;

/// Handles the timers that are due, or has the record deleted if it has expired. If nothing is due yet, it sets the alarm.
pub(crate) async fn wake<E: Durable>(
    live: &mut Live<E>,
    entity: &Arc<ActiveEntity>,
    has_turn: bool,
) -> Option<Step> {
    let term = &entity.term;
    let due_us = live.record.due_us()?;
    let now_us = term.host.now_us();
    if now_us < due_us {
        // The shard takes no further wake-up until this one has ended.
        alarm::set(entity, due_us.max(now_us + 1_000));
        return None;
    }

    let due = due_timers(live, now_us);
    let first_care = due.first().and_then(|(at, name)| care_for(live, term, *at, name));
    if let Some(interruptions) = first_care.filter(|_| !has_turn) {
        wait_for_turn(entity, interruptions);
        return None;
    }

    // A timer may act on the world outside, so the store must first have all changes of the entity, and confirm the term.
    if !entity.flush().await {
        return None;
    }
    if live.record.expires_us.is_some_and(|at| at <= now_us) {
        return Some(Step { change: Some(live.expire(entity)), ..Step::default() });
    }

    let mut step = Step::default();
    for (index, (at, name)) in due.iter().enumerate() {
        // An earlier timer may have cancelled or moved it.
        if live.record.timers.get(name) != Some(at) {
            continue;
        }

        // A timer that needs care has a wake-up to itself. The commit sets the alarm for the next.
        let care = care_for(live, term, *at, name);
        if index > 0 && (care.is_some() || first_care.is_some()) {
            break;
        }
        fire(live, entity, name, care, &mut step).await?;
    }
    step.change = Some(live.change(entity));
    Some(step)
}

/// In the order of their times.
fn due_timers<E>(live: &Live<E>, now_us: u64) -> Vec<(u64, String)> {
    let due = live.record.timers.iter().filter(|(_, at)| **at <= now_us);
    let mut due: Vec<_> = due.map(|(name, at)| (*at, name.clone())).collect();
    due.sort_unstable();
    due
}

/// The interruptions of a timer, if it is to run and needs care.
fn care_for<E>(live: &Live<E>, term: &Term, due_us: u64, name: &str) -> Option<Interruptions> {
    let stored = live.record.timer_notes.get(name).map(|notes| notes.interruptions).unwrap_or_default();
    let interruptions = term.interruptions(stored);
    (!interruptions.is_parked() && term.needs_care(due_us, interruptions)).then_some(interruptions)
}

/// Has the entity woken again in its turn. It takes calls until then.
fn wait_for_turn(entity: &Arc<ActiveEntity>, interruptions: Interruptions) {
    if entity.awaits_turn.swap(true, Ordering::SeqCst) {
        return;
    }

    let waiting = entity.clone();
    entity.term.host.runtime.spawn(move |_| async move {
        let ActiveEntity { term, key, .. } = &*waiting;
        let wake = |has_turn| async move {
            let (responder, answer) = Responder::channel();
            let work = if has_turn { Work::WakeInTurn } else { Work::Wake };
            Shard::send(&term.host, KeyRequest::Work(key.to_string(), work, responder)).await;
            let _committed = answer.await;
        };
        in_turn(term, interruptions, wake).await;
        waiting.awaits_turn.store(false, Ordering::SeqCst);
    });
}

/// Runs one timer, or puts it off. `None` if its attempt could not be committed.
async fn fire<E: Durable>(
    live: &mut Live<E>,
    entity: &Arc<ActiveEntity>,
    name: &str,
    care: Option<Interruptions>,
    step: &mut Step,
) -> Option<()> {
    let host = &entity.term.host;
    let mut notes = live.record.timer_notes.get(name).cloned().unwrap_or_default();
    let about = || format!("the timer `{}` of {}", name.escape_debug(), host.describe(&entity.key));
    entity.term.note_interruption(notes.interruptions, about);
    notes.interruptions = entity.term.interruptions(notes.interruptions);

    // It stays due now and then, so that each owner reports it.
    if let Some(reason) = notes.interruptions.reason_to_park() {
        let remedy = host.timer_remedy(&entity.key);
        host.health.note_incident_of(
            &entity.key,
            Concern::Timer,
            format!("{} is parked: {reason}; {remedy}, and retry or cancel it", about()),
        );
        put_off(live, entity, name, notes, TIMER_RETRY);
        return Some(());
    }

    let id = notes.id.unwrap_or_else(|| {
        let due_us = live.record.timers[name].to_be_bytes();
        WorkId::of(&[b"timer", host.kind.as_bytes(), entity.key.as_bytes(), name.as_bytes(), &due_us])
    });
    notes.id = Some(id);
    let result = match care {
        Some(interruptions) => {
            let record = live.record.clone();
            let note = |interruptions| {
                let mut record = record.clone();
                record.timer_notes.insert(name.to_owned(), TimerNotes { interruptions, ..notes.clone() });
                entity.commit(Some(record.change(&entity.key, &host.runtime)), Vec::new())
            };
            Box::pin(noted_attempt(host, interruptions, note, handle(live, entity, name, id))).await?
        }
        None => handle(live, entity, name, id).await,
    };

    // The node has survived it.
    notes.interruptions = Interruptions::default();
    match result {
        Ok(handled) => step.add(handled),
        Err(Undone::Store(_) | Undone::Backlog) => put_off(live, entity, name, notes, TIMER_WAIT),
        Err(Undone::Failed(reason)) => {
            let remedy = host.timer_remedy(&entity.key);
            host.health.note_incident_of(&entity.key, Concern::Timer, format!("{reason}; {remedy}"));
            notes.attempts = notes.attempts.saturating_add(1);
            notes.error = Some(reason);
            put_off(live, entity, name, notes, TIMER_RETRY);
        }
    }
    Some(())
}

async fn handle<E: Durable>(
    live: &mut Live<E>,
    entity: &Arc<ActiveEntity>,
    name: &str,
    id: WorkId,
) -> Result<Handled, Undone> {
    let host = &entity.term.host;
    let span = spans::of(host, &entity.key, Activity::Timer(name), live.record.timer_causes.get(name));
    recording::began(entity, &live.record, Handling::Timer { id, name });
    let handler = async {
        let mut state = live.take_state(entity)?;
        let mut ctx = context(entity, &live.record);
        let data = ctx.take_due(name);
        let timer = StoredTimer { name, data: data.as_deref().map(Vec::as_slice) };
        watched(entity, state.take_timer(timer, &mut ctx)).await??;

        check_room(host, &ctx.outputs)?;
        live.finish(entity, state, &mut ctx, Source::Stored(id)).await
    };
    let result = guarded(entity, handler).instrument(span).await;
    recording::ended(entity, &live.record, result.as_ref());
    result
}

fn put_off<E>(live: &mut Live<E>, entity: &ActiveEntity, name: &str, notes: TimerNotes, time: Duration) {
    live.record.timers.insert(name.to_owned(), unix_us_in(&entity.term.host.runtime, time));
    live.record.timer_notes.insert(name.to_owned(), notes);
}

/// How long a timer is put off if the entity cannot handle it. That is the longest pause of a message, too.
pub(crate) const TIMER_RETRY: Duration = Duration::from_secs(60);
/// The same, if the outbox cannot take what it sends. The backlog is counted again by then.
const TIMER_WAIT: Duration = Duration::from_secs(2);
