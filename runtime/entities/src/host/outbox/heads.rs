//! The head of each shard's feed as this host knows it, so that all its readers wait together and read only where there is news.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};

use tokio::sync::{Mutex, Notify, Semaphore, futures::Notified};

use crate::host::Host;
use crate::outbox::{Cursor, StoredEvent};
use crate::placement::readers_group;
use crate::store::StoreError;

pub(crate) struct Heads {
    shards: Vec<Head>,
    any_raised: Notify,
    /// When the store was last asked, and how that ended.
    polled: Mutex<Option<(Instant, Result<(), StoreError>)>>,
    has_asked_for_hints: AtomicBool,
    /// The last cursor of the whole kind that a reader has got for its start.
    pub(crate) last_start: parking_lot::Mutex<Option<Cursor>>,
    /// A turn to read events.
    pub(crate) reads: Semaphore,
}

#[derive(Default)]
struct Head {
    number: AtomicU64,
    raised: Notify,
}

impl Heads {
    pub(crate) fn new(shards: u32) -> Self {
        Self {
            shards: (0..shards).map(|_| Head::default()).collect(),
            any_raised: Notify::new(),
            polled: Mutex::default(),
            has_asked_for_hints: AtomicBool::new(false),
            last_start: parking_lot::Mutex::default(),
            reads: Semaphore::new(READS_MAX),
        }
    }

    pub(crate) fn of(&self, shard: u32) -> u64 {
        self.shards[shard as usize].number.load(SeqCst)
    }

    /// Ends when one of these heads has been raised since this call.
    pub(crate) fn raised(&self, shards: Range<u32>) -> Notified<'_> {
        match shards.len() {
            1 => self.shards[shards.start as usize].raised.notified(),
            _ => self.any_raised.notified(),
        }
    }

    pub(crate) fn raise(&self, heads: &[(u32, u64)]) {
        for (shard, number) in heads {
            if let Some(head) = self.shards.get(*shard as usize)
                && head.number.fetch_max(*number, SeqCst) < *number
            {
                head.raised.notify_waiters();
                self.any_raised.notify_waiters();
            }
        }
    }

    /// Asks the store, unless another reader began to do so less than `age` before this call.
    pub(crate) async fn refresh(&self, host: &Host, age: Duration) -> Result<(), StoreError> {
        self.ask_for_hints(host);
        let called_at = host.now();
        let mut polled = self.polled.lock().await;
        match &*polled {
            Some((at, Ok(()))) if *at + age > called_at => return Ok(()),
            Some((at, Err(error))) if *at > called_at => return Err(error.clone()),
            _ => {}
        }

        let begun = host.now();
        let result = self.poll(host).await;
        *polled = Some((begun, result.clone()));
        result
    }

    async fn poll(&self, host: &Host) -> Result<(), StoreError> {
        let shards = 0..host.layout.shards;
        let before: Vec<u64> = shards.clone().map(|shard| self.of(shard)).collect();
        let last = host.outbox_store().last_events(host.kind, shards.clone()).await?;

        for ((shard, before), last) in shards.zip(before).zip(last) {
            let stored = StoredEvent::head(last)?;
            if stored < before {
                // The store has lost commits.
                self.shards[shard as usize].number.store(stored, SeqCst);
            }
            self.raise(&[(shard, stored)]);
        }
        Ok(())
    }

    /// Hosts that have never had a reader get none. The first build of a projection reads before there is a query server.
    fn ask_for_hints(&self, host: &Host) {
        if let Some(query_server) = host.servers.query.get()
            && !self.has_asked_for_hints.swap(true, SeqCst)
            && let Err(error) = host.runtime.join_group(readers_group(host.kind), *query_server)
        {
            tracing::warn!(kind = host.kind, %error, "readers on this host get events only when it polls the store");
        }
    }
}

/// Enough to keep the store's connections busy. More readers would only hold more pages.
const READS_MAX: usize = 8;
