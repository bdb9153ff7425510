//! Reads the rows of an outbox in pages.

use std::collections::VecDeque;
use std::ops::Range;

use crate::host::Host;
use crate::outbox::{Pair, StoredEvent, key_after};
use crate::record::ShardRecord;
use crate::store::{OutboxStore, Row, Span, SqlStore, StoreError, Table};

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
    pub(crate) fn outbox_store(&self) -> &dyn OutboxStore {
        self.store().and_then(|store| store.outbox()).expect("the caller has checked the store")
    }

    pub(crate) fn sql_store(&self) -> &dyn SqlStore {
        self.store().and_then(|store| store.sql()).expect("the caller has checked the store")
    }

    /// A page for each span.
    pub(crate) async fn read(&self, spans: Vec<Span>, bytes_max: usize) -> Result<Vec<Page>, StoreError> {
        self.read_kind(self.kind, spans, bytes_max).await
    }

    /// The same for any kind of the store.
    pub(crate) async fn read_kind(
        &self,
        kind: &'static str,
        spans: Vec<Span>,
        bytes_max: usize,
    ) -> Result<Vec<Page>, StoreError> {
        let maxima: Vec<_> = spans.iter().map(|span| span.max as usize).collect();
        let found = self.outbox_store().read(kind, spans, bytes_max).await?;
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

    pub(crate) async fn stored_head(&self, kind: &'static str, shard: u32) -> Result<u64, StoreError> {
        StoredEvent::head(self.outbox_store().last_events(kind, shard..shard + 1).await?.pop().flatten())
    }

    /// The record of a shard of any kind, as it is committed.
    pub(crate) async fn shard_record(
        &self,
        kind: &'static str,
        shard: u32,
    ) -> Result<ShardRecord, StoreError> {
        let stored =
            self.store().expect("the caller has checked that there is one").load(kind, shard, "").await?;
        let unreadable = |why| StoreError::new(format!("the record of shard {shard} cannot be read: {why}"));
        Ok(stored
            .map(|bytes| ShardRecord::decode(&bytes))
            .transpose()
            .map_err(unreadable)?
            .unwrap_or_default())
    }

    /// The kinds that have an outbox in the store.
    pub(crate) async fn stored_kinds(&self) -> Result<Vec<StoredKind>, StoreError> {
        let Some(store) = self.store().and_then(|store| store.outbox()) else { return Ok(Vec::new()) };
        let enabled = store.enabled().await?;

        // A store takes kinds as static texts. Each is leaked once.
        let mut known = self.outbox().kinds.lock();
        let stored = |(name, shards): (String, u32)| {
            let name = known.get(&*name).copied().unwrap_or_else(|| name.leak());
            known.insert(name);
            StoredKind { name, shards }
        };
        Ok(enabled.into_iter().map(stored).collect())
    }

    pub(crate) const fn own_kind(&self) -> StoredKind {
        StoredKind { name: self.kind, shards: self.layout.shards }
    }

    /// Whether any node that this one reaches hosts a kind, also one that is not ready.
    pub(crate) fn is_hosted(&self, kind: &str) -> bool {
        kind == self.kind || !self.runtime.groups_starting_with(&format!("entities/{kind}/")).is_empty()
    }
}

/// A kind in the store of a host.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StoredKind {
    pub(crate) name: &'static str,
    pub(crate) shards: u32,
}

/// Goes through the same keys of several shards, in order. One read passes over many shards that have few rows.
pub(crate) struct RowScan {
    kind: &'static str,
    table: Table,
    keys: Range<Vec<u8>>,
    shards: VecDeque<u32>,
    /// Where it goes on in the first shard.
    first: Vec<u8>,
    /// From the key of a row to where the scan goes on.
    step: fn(&[u8]) -> Vec<u8>,
}

impl RowScan {
    pub(crate) fn new(
        kind: &'static str,
        table: Table,
        shards: impl IntoIterator<Item = u32>,
        keys: Range<Vec<u8>>,
    ) -> Self {
        Self {
            kind,
            table,
            first: keys.start.clone(),
            keys,
            shards: shards.into_iter().collect(),
            step: key_after,
        }
    }

    /// Takes only the first message of each pair.
    pub(crate) fn of_pairs(self) -> Self {
        Self { step: |key| Pair::end_of(key), ..self }
    }

    /// Passes over all rows before this one.
    pub(crate) fn resume(&mut self, shard: u32, key: Vec<u8>) {
        self.shards.retain(|other| *other >= shard);
        if self.shards.front() == Some(&shard) {
            self.first = key.clamp(self.keys.start.clone(), self.keys.end.clone());
        }
    }

    /// The shard and the key from which it goes on. `None` at its end.
    pub(crate) fn place(&self) -> Option<(u32, &[u8])> {
        Some((*self.shards.front()?, &self.first))
    }

    /// The rows of one more read, each with its shard. `None` at the end.
    pub(crate) async fn next(&mut self, host: &Host) -> Result<Option<Vec<(u32, Row)>>, StoreError> {
        let Some((shard, first)) = self.place() else { return Ok(None) };
        let mut spans =
            vec![Span::new(self.table, shard, first.to_vec()..self.keys.end.clone(), READ_ROWS as u32)];
        let ahead = self.shards.iter().skip(1).take(AHEAD_SHARDS);
        spans.extend(ahead.map(|shard| Span::new(self.table, *shard, self.keys.clone(), AHEAD_ROWS)));

        let mut rows = Vec::new();
        for page in host.read_kind(self.kind, spans, READ_BYTES).await? {
            let shard = self.shards[0];
            for row in page.rows {
                if row.key >= self.first {
                    self.first = (self.step)(&row.key).min(self.keys.end.clone());
                    rows.push((shard, row));
                }
            }
            if !page.is_whole {
                break;
            }
            self.shards.pop_front();
            self.first.clone_from(&self.keys.start);
        }
        Ok(Some(rows))
    }
}

/// With so many bytes and rows, a read takes milliseconds, and so holds no other read up.
pub(crate) const READ_BYTES: usize = 1 << 20;
pub(crate) const READ_ROWS: usize = 1_024;
/// What is read ahead is wasted if an earlier shard has more rows, so it is as much as one more page.
const AHEAD_SHARDS: usize = 64;
const AHEAD_ROWS: u32 = 16;
