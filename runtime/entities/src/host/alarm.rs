//! Wakes entities when their timers are due.
//!
//! The store knows all timers, and is asked for those of the near future. Only these are also kept in memory.
//!
//! Only this host's commits set timers in its shards, so it knows a time before which none is due. It does not ask before that time, and
//! a look begins there. PostgreSQL would otherwise step over all expired timers until its next vacuum.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use regatta::Context;
use regatta::server::LocalOnly;

use super::Host;
use super::health::findings::Concern;
use super::shards::shard::{Notice, Shard};
use super::terms::job::ActiveEntity;
use crate::placement::shard_of;
use crate::store::StoreError;
use crate::store::erased::AnyStore;
use crate::time::{sleep, unix_us_in};

/// A key stays due until its entity has committed the timer's outcome, so a wake-up that is lost is repeated.
pub(crate) async fn ring(ctx: Context, host: Arc<Host>) {
    let Some(store) = host.store() else { return };
    let earliest_us = &host.terms.earliest_due_us;
    let mut pause = LOOK_EVERY;
    let mut full_look_at = host.now();
    let mut was_idle = true;
    loop {
        tokio::select! {
            biased;
            () = sleep(&host.runtime, pause) => {}
            () = host.terms.alarm.notified() => sleep(&host.runtime, GATHER).await,
        }
        pause = LOOK_EVERY;
        if host.now() >= full_look_at {
            full_look_at = host.now() + FULL_LOOK_EVERY;
            earliest_us.store(0, Ordering::SeqCst);
        }
        let soon_us = unix_us_in(&host.runtime, LOOK_AHEAD);
        if earliest_us.load(Ordering::SeqCst) > soon_us {
            continue;
        }

        // Commits and new terms lower it again, also during the look.
        let from_us = earliest_us.swap(u64::MAX, Ordering::SeqCst);
        let open = host.terms.shards();
        if open.is_empty() {
            continue;
        }

        // After a look without a key, the next one goes far ahead, to learn for how long none is needed.
        let end_us = if was_idle { unix_us_in(&host.runtime, FULL_LOOK_EVERY) } else { soon_us } + 1;
        let found = look(store, host.kind, open, from_us..end_us, soon_us).await;
        let (keys, first_us) = host.health.note_store(Concern::Reads, found).unwrap_or((Vec::new(), from_us));
        earliest_us.fetch_min(first_us, Ordering::SeqCst);

        was_idle = keys.is_empty();
        if keys.len() >= PAGE as usize {
            pause = NEXT_PAGE_AFTER;
        }
        for key in keys {
            let shard = Shard::named(&host, shard_of(&key, host.layout.shards));
            let _moved = ctx.cast(&shard, LocalOnly(Notice::Wake(key))).await;
        }
    }
}

/// The keys that are due by `soon_us`, and a time before which no key is due.
async fn look(
    store: &dyn AnyStore,
    kind: &'static str,
    shards: Vec<u32>,
    due_us: Range<u64>,
    soon_us: u64,
) -> Result<(Vec<String>, u64), StoreError> {
    let Some(timers) = store.timers(kind, shards.clone(), due_us.clone(), PAGE).await? else {
        return Ok((store.due(kind, shards, soon_us, PAGE).await?, 0));
    };
    let first_us = timers.first().map_or(due_us.end, |timer| timer.due_us);
    let keys = timers.into_iter().take_while(|timer| timer.due_us <= soon_us).map(|timer| timer.key);
    Ok((keys.collect(), first_us))
}

/// Has an entity woken at `due_us`, unless a look at the store or another wake-up comes before that.
pub(crate) fn set(entity: &ActiveEntity, due_us: u64) {
    let term = &entity.term;
    let runtime = &term.host.runtime;
    let now_us = runtime.clock().unix_us();
    let delay = Duration::from_micros(due_us.saturating_sub(now_us));
    let is_set = (now_us + 1..=due_us).contains(&entity.alarm_us.load(Ordering::SeqCst));

    if delay <= LOOK_AHEAD && !is_set {
        entity.alarm_us.store(due_us, Ordering::SeqCst);
        let wake = LocalOnly(Notice::Wake(entity.key.to_string()));
        runtime.cast_after(&Shard::named(&term.host, term.shard), wake, delay);
    }
}

/// While timers are near, a host costs its store two queries a second.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// A look without a lower bound also finds a timer that was written past the host, as by hand.
const FULL_LOOK_EVERY: Duration = Duration::from_secs(60);
/// Until the next look has returned, and its entities are loaded.
const LOOK_AHEAD: Duration = Duration::from_millis(600);
/// Shards are claimed in bursts.
const GATHER: Duration = Duration::from_millis(10);
/// The keys of one look. Each may start an entity, so more would arrive as a burst.
const PAGE: u32 = 1_024;
/// The keys of a full page stay due until their commits, so an earlier look would find them again.
const NEXT_PAGE_AFTER: Duration = Duration::from_millis(50);
