//! What the parts of an outbox share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use indexmap::IndexSet;
use parking_lot::Mutex;
use regatta::telemetry::TraceContext;
use tokio::sync::Notify;

use super::Host;
use super::heads::Heads;
use super::job::ActiveEntity;
use super::outbox_figures::OutboxFigures;
use super::settings::OutboxSettings;
use super::term::Term;
use crate::outbox::{Body, Pair, StoredEvent, StoredMessage};
use crate::placement::mix;
use crate::protocol::{Hint, is_key};
use crate::store::{OutboxStore, Row, Span, StoreError, Table, Write};

pub(crate) struct Outbox {
    kind: Arc<str>,
    /// The kinds that were found to have an outbox in this store, with their numbers of shards.
    pub(crate) receivers: Mutex<BTreeMap<Arc<str>, u32>>,
    /// The entities that hints have named.
    pub(crate) hinted: Queue<String>,
    /// Has the sweep begin at once.
    pub(crate) sweep: Notify,
    /// For each effect of the settings, the shards that may have one which is due.
    pub(crate) effects: Vec<Queue<u32>>,
    pub(crate) heads: Heads,
    /// Has the backlog counted at once.
    pub(crate) recount: Notify,
    pub(crate) figures: OutboxFigures,
}

impl Outbox {
    pub(crate) fn new(kind: &str, shards: u32, settings: &OutboxSettings) -> Self {
        Self {
            kind: kind.into(),
            receivers: Mutex::new([(kind.into(), shards)].into()),
            hinted: Queue::default(),
            sweep: Notify::new(),
            effects: settings.effects.iter().map(|_| Queue::default()).collect(),
            heads: Heads::new(shards),
            recount: Notify::new(),
            figures: OutboxFigures::default(),
        }
    }

    pub(crate) fn take(&self, hint: Hint) {
        match hint {
            Hint::Heads(heads) => self.heads.raise(&heads),
            Hint::Messages(keys) if self.hinted.len() + keys.len() <= HINTED_MAX => {
                self.hinted.add(keys.into_iter().filter(|key| is_key(key)));
            }
            Hint::Messages(_) => {
                self.figures.hints_lost.add(1);
                self.sweep.notify_one();
            }
        }
    }
}

/// A queue without duplicates, for one taker.
#[derive(Default)]
pub(crate) struct Queue<T> {
    items: Mutex<IndexSet<T>>,
    pub(crate) added: Notify,
}

impl<T: Eq + std::hash::Hash> Queue<T> {
    pub(crate) fn add(&self, items: impl IntoIterator<Item = T>) {
        self.items.lock().extend(items);
        self.added.notify_one();
    }

    pub(crate) fn take(&self, max: usize) -> Vec<T> {
        let mut items = self.items.lock();
        let count = max.min(items.len());
        items.drain(..count).collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.items.lock().len()
    }
}

/// What was read of a span.
#[derive(Default)]
pub(crate) struct Page {
    pub(crate) rows: Vec<Row>,
    /// Whether the span has no other rows.
    pub(crate) is_whole: bool,
}

impl Page {
    /// Whether earlier pages have taken all bytes of the read.
    pub(crate) const fn is_unread(&self) -> bool {
        self.rows.is_empty() && !self.is_whole
    }
}

impl Host {
    pub(crate) fn outbox(&self) -> &Outbox {
        self.outbox.as_ref().expect("the caller has checked that there is an outbox")
    }

    pub(crate) fn outbox_store(&self) -> &dyn OutboxStore {
        self.store().and_then(|store| store.outbox()).expect("the builder has checked the store")
    }

    /// The error goes on a sentence that begins with an entity.
    pub(crate) fn check_outbox(&self, purpose: &str) -> Result<(), String> {
        match self.outbox {
            Some(_) => Ok(()),
            None => Err(format!("needs an outbox for {purpose}; call `outbox` on its builder")),
        }
    }

    /// A page for each span.
    pub(crate) async fn read(&self, spans: Vec<Span>, bytes_max: usize) -> Result<Vec<Page>, StoreError> {
        let maxima: Vec<_> = spans.iter().map(|span| span.max as usize).collect();
        let found = self.outbox_store().read(self.kind, spans, bytes_max).await?;
        if found.len() != maxima.len() {
            return Err(StoreError::new("`OutboxStore::read` has not returned a list for each span"));
        }

        let mut bytes = 0;
        let page = |(rows, max): (Vec<Row>, usize)| {
            bytes += rows.iter().map(Row::bytes).sum::<usize>();
            Page { is_whole: rows.len() < max && bytes < bytes_max, rows }
        };
        Ok(found.into_iter().zip(maxima).map(page).collect())
    }

    pub(crate) async fn stored_head(&self, shard: u32) -> Result<u64, StoreError> {
        StoredEvent::head(self.outbox_store().last_events(self.kind, shard..shard + 1).await?.pop().flatten())
    }

    /// The pause after so many failures. It varies by a quarter, so that what has failed together is not tried together.
    pub(crate) fn back_off(&self, failures: u32) -> Duration {
        let pause = BACK_OFF_MAX.min(Duration::from_millis(500 << failures.min(16)));
        pause * (768 + mix(self.runtime.new_reference().raw()) % 256) as u32 / 1_024
    }
}

impl Term {
    /// A write to a row of this shard.
    pub(crate) fn write(&self, table: Table, key: Vec<u8>, value: Option<Vec<u8>>) -> Write {
        Write::new(table, self.host.outbox().kind.clone(), self.shard, key, value.map(Into::into))
    }

    /// The write of the next message, as if its receiver were in this shard.
    pub(crate) fn message(&self, pair: Pair<'_>, body: Body, cause: Option<TraceContext>) -> Write {
        let key = pair.key(self.epoch.0, self.sent.fetch_add(1, Ordering::SeqCst));
        self.write(Table::Messages, key, Some(StoredMessage { body, failure: None, cause }.encode()))
    }

    /// Commits writes that belong to no entity. Returns whether the store has accepted them.
    pub(crate) async fn commit(self: &Arc<Self>, writes: Vec<Write>) -> bool {
        Arc::new(ActiveEntity::new(self.clone(), "".into())).commit(writes).await
    }
}

pub(crate) const BACK_OFF_MAX: Duration = Duration::from_secs(60);
/// How often the store is asked for what no hint has announced.
pub(crate) const POLL_EVERY: Duration = Duration::from_secs(1);
/// After a read has failed.
pub(crate) const ERROR_PAUSE: Duration = Duration::from_millis(200);
pub(crate) const READ_BYTES: usize = 1 << 20;
pub(crate) const READ_ROWS: usize = 1_024;
const HINTED_MAX: usize = 8_192;
