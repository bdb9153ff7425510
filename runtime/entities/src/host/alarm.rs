//! Wakes entities when their timers are due.
//!
//! The store knows all timers, and is asked for those of the near future. Only these are also kept in memory.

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
use crate::time::{sleep, unix_us_in};

/// A key stays due until its entity has committed the timer's outcome, so a wake-up that is lost is repeated.
pub(crate) async fn ring(ctx: Context, host: Arc<Host>) {
    let Some(store) = host.store() else { return };
    let mut pause = LOOK_EVERY;
    loop {
        tokio::select! {
            biased;
            () = sleep(&host.runtime, pause) => {}
            () = host.terms.alarm.notified() => sleep(&host.runtime, GATHER).await,
        }
        pause = LOOK_EVERY;
        let open = host.terms.shards();
        if open.is_empty() {
            continue;
        }

        let due = store.due(host.kind, open, unix_us_in(&host.runtime, LOOK_AHEAD), PAGE).await;
        let keys = host.health.note_store(Concern::Reads, due).unwrap_or_default();
        if keys.len() >= PAGE as usize {
            pause = NEXT_PAGE_AFTER;
        }
        for key in keys {
            let shard = Shard::named(&host, shard_of(&key, host.layout.shards));
            let _moved = ctx.cast(&shard, LocalOnly(Notice::Wake(key))).await;
        }
    }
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

/// An idle host then costs its store two queries a second.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Until the next look has returned, and its entities are loaded.
const LOOK_AHEAD: Duration = Duration::from_millis(600);
/// Shards are claimed in bursts.
const GATHER: Duration = Duration::from_millis(10);
/// The keys of one look. Each may start an entity, so more would arrive as a burst.
const PAGE: u32 = 1_024;
/// The keys of a full page stay due until their commits, so an earlier look would find them again.
const NEXT_PAGE_AFTER: Duration = Duration::from_millis(50);
