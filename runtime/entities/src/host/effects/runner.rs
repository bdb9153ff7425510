//! Runs the effects of one name. A commit replaces the row of an effect: by its result as a message, or by its next attempt.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use regatta::actor::SpawnOptions;
use regatta::sometimes;
use tokio::sync::oneshot;
use tracing::Instrument;

use crate::host::shared::Host;
use crate::host::shared::concerns::Concern;
use crate::host::shared::failure::{caught, shortened};
use crate::host::shared::outbox::{BACK_OFF_MAX, POLL_EVERY, READ_BYTES};
use crate::host::shared::spans::{self, Activity};
use crate::host::shared::term::Term;
use crate::entity::{AnyEffect, EffectAttempt};
use crate::outbox::{Address, Body, Pair, StoredEffect};
use crate::store::{Row, Span, Table, Write};
use crate::time::{sleep, unix_us_in};

/// `index` is that of the effect in the settings.
pub(crate) async fn run(host: Arc<Host>, index: usize) {
    let effect = &host.settings.outbox.effects[index];
    let shards = &host.outbox().effects[index];
    let mut due = VecDeque::new();
    let mut started = Started::new();
    let mut attempts = FuturesUnordered::new();
    let mut poll_at = host.now();

    loop {
        while attempts.len() < effect.concurrency
            && let Some(Due { term, row }) = due.pop_front()
        {
            let place = (term.shard, row.key.clone());
            started.insert(place.clone(), row.bytes());
            attempts.push(settle(term, row, index).map(|()| place));
        }

        if host.now() >= poll_at {
            poll_at = host.now() + POLL_EVERY;
            shards.add(host.terms().iter().map(|term| term.shard));
        }

        // An attempt counts as started until a read can no longer see its row: its end is only noted between reads.
        let has_room = attempts.len() < effect.concurrency;
        tokio::select! {
            biased;
            Some(place) = attempts.next() => drop(started.remove(&place)),
            () = shards.added.notified(), if has_room => due = find(&host, index, &started).await,
            () = sleep(&host.runtime, poll_at.saturating_duration_since(host.now())) => {}
        }
    }
}

struct Due {
    term: Arc<Term>,
    row: Row,
}

/// The bytes of each row that has an attempt, by its shard and key.
type Started = BTreeMap<(u32, Vec<u8>), usize>;

/// The first few effects of each queued shard that are due and not started. A shard with more is queued again.
async fn find(host: &Host, index: usize, started: &Started) -> VecDeque<Due> {
    let name = host.settings.outbox.effects[index].name;
    let shards = &host.outbox().effects[index];
    let terms: Vec<_> = shards.take(usize::MAX).into_iter().filter_map(|shard| host.term(shard)).collect();
    if terms.is_empty() {
        return VecDeque::new();
    }

    // A time beyond the longest pause was set by a clock that is ahead.
    let at = |due_us| StoredEffect::first_key(name, due_us);
    let times = [
        at(0)..at(host.runtime.clock().unix_us() + 1),
        at(unix_us_in(&host.runtime, 2 * BACK_OFF_MAX))..at(u64::MAX),
    ];
    let spans = terms.iter().flat_map(|term| {
        let known = started.range((term.shard, Vec::new())..(term.shard + 1, Vec::new())).count();
        let max = known + (FIND_ROWS / terms.len()).max(2);
        times.clone().map(|keys| Span::new(Table::Effects, term.shard, keys, max as u32))
    });
    let pages = host.read(spans.collect(), READ_BYTES + started.values().sum::<usize>()).await;
    let pages = host.noted(Concern::Reads, pages).unwrap_or_default();

    let mut due = VecDeque::new();
    let mut unfinished = Vec::new();
    for (term, page) in terms.iter().flat_map(|term| std::iter::repeat_n(term, times.len())).zip(pages) {
        // A shard for which the bytes did not suffice comes first next time.
        if page.is_unread() && due.back().is_none_or(|last: &Due| last.term.shard != term.shard) {
            shards.add([term.shard]);
        } else if !page.is_whole {
            unfinished.push(term.shard);
        }

        let new = page.rows.into_iter().filter(|row| !started.contains_key(&(term.shard, row.key.clone())));
        due.extend(new.map(|row| Due { term: term.clone(), row }));
    }

    shards.add(unfinished);
    due
}

/// Runs one attempt in a process, and commits its outcome. If an operator kills the process, the effect is found again. So the
/// commit is awaited here: an effect that is found while its commit is under way would have two results.
async fn settle(term: Arc<Term>, row: Row, index: usize) {
    if term.is_over() {
        return;
    }
    let host = &term.host;
    let label = Some(format!("attempt of {} of {}", host.settings.outbox.effects[index].name, host.kind));
    let deletion = term.write(Table::Effects, row.key.clone(), None);

    let (done, outcome) = oneshot::channel();
    host.runtime.spawn_with(SpawnOptions { label, ..SpawnOptions::default() }, |_| {
        let term = term.clone();
        async move { drop(done.send(attempt(&term, &term.host.settings.outbox.effects[index], &row).await)) }
    });

    if let Ok(next) = outcome.await {
        let is_committed = term.commit(vec![deletion, next]).await;
        sometimes!(!is_committed, "the result of an effect is lost");
    }
}

/// Returns what takes the place of the row.
async fn attempt(term: &Term, effect: &AnyEffect, row: &Row) -> Write {
    let stored = match StoredEffect::decode(&row.value) {
        Ok(stored) => stored,
        Err(why) => return put_off(term, effect, row, &why),
    };

    let span = spans::of(&term.host, &stored.entity, Activity::Effect(effect.name), stored.cause.as_ref());
    attempt_stored(term, effect, stored).instrument(span).await
}

async fn attempt_stored(term: &Term, effect: &AnyEffect, mut stored: StoredEffect) -> Write {
    let host = &term.host;
    let figures = &host.outbox().figures;
    stored.attempts = stored.attempts.saturating_add(1);
    let id = format!("{:032x}", stored.id);
    let is_in_time =
        |at_us: u64| Duration::from_micros(at_us.saturating_sub(stored.requested_us)) <= effect.deadline;

    // Later, the service that it calls may have forgotten the idempotency key.
    let result = if is_in_time(host.runtime.clock().unix_us()) {
        let attempt = EffectAttempt {
            idempotency_key: id.clone(),
            key: stored.entity.clone(),
            number: stored.attempts,
        };
        call(host, effect, &stored.request, attempt).await
    } else {
        Err("its deadline has passed while it waited".to_owned())
    };

    figures.effects.add(1);
    if let Err(reason) = &result {
        figures.effect_failures.add(1);
        spans::note_failure();
        host.occurred(
            Concern::Effect(effect.name),
            format!("for {}: {}", host.the(&stored.entity), reason.escape_debug()),
        );

        let due_us = unix_us_in(&host.runtime, host.back_off(stored.attempts));
        if is_in_time(due_us) {
            return term.write(Table::Effects, stored.key(effect.name, due_us), Some(stored.encode()));
        }
    }

    // Each result is a separate pair, because results are committed in any order.
    let kind = [Address::EFFECT, effect.name].concat();
    let pair = Pair { receiver: &stored.entity, sender: Address { kind: &kind, key: &id } };
    let body = Body::Reply { request: stored.request, reply: result.map(Into::into) };
    term.message(pair, body, host.runtime.trace_context())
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

/// Keeps a row that cannot be read as it is, but behind the others.
fn put_off(term: &Term, effect: &AnyEffect, row: &Row, why: &str) -> Write {
    term.host.occurred(Concern::Effect(effect.name), format!("a row cannot be read: {why}"));
    let mut key = StoredEffect::first_key(effect.name, unix_us_in(&term.host.runtime, BACK_OFF_MAX));
    key.extend(row.key.iter().skip(key.len()));
    term.write(Table::Effects, key, Some(row.value.clone()))
}

const FIND_ROWS: usize = 64;
