//! Asks the store which entities have a timer that is due, and wakes them.

use std::sync::Arc;
use std::time::Duration;

use regatta::server::LocalOnly;
use regatta::{Context, ServerRef};

use super::concerns::Concern;
use super::shard::{Notice, Shard};
use super::shared::Host;
use crate::placement::{shard_name, shard_of};
use crate::time::sleep;

/// A key stays due until its entity has committed the timer's outcome, so a wake-up that is lost is repeated.
pub(super) async fn ring(ctx: Context, host: Arc<Host>) {
    let Some(store) = host.store() else { return };
    let mut pause = LOOK_EVERY;
    loop {
        tokio::select! {
            biased;
            () = sleep(&host.runtime, pause) => {}
            () = host.alarm.notified() => sleep(&host.runtime, GATHER).await,
        }
        pause = LOOK_EVERY;
        let open: Vec<u32> = host.open.lock().keys().copied().collect();
        if open.is_empty() {
            continue;
        }

        let due = store.due(host.kind, open, host.runtime.clock().unix_us(), PAGE).await;
        let keys = host.noted(Concern::Reads, due).unwrap_or_default();
        if keys.len() >= PAGE as usize {
            pause = NEXT_PAGE_AFTER;
        }
        for key in keys {
            let name = shard_name(host.kind, shard_of(&key, host.layout.shards));
            let shard = ServerRef::<Shard>::named(name).expect("a kind and a number make a name");
            let _moved = ctx.cast(&shard, LocalOnly(Notice::Wake(key))).await;
        }
    }
}

const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Shards are claimed in bursts.
const GATHER: Duration = Duration::from_millis(10);
const PAGE: u32 = 1_024;
const NEXT_PAGE_AFTER: Duration = Duration::from_millis(50);
