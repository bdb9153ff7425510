//! The outbox in memory.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use regatta::{Bytes, fault_point};

use super::cost::Cost;
use super::{Late, Simulated, Tables};
use crate::store::{Commit, OutboxStore, Row, Span, StoreFuture, Table, Write};

/// By table, kind and shard.
pub(super) type Rows = BTreeMap<(Table, Arc<str>, u32), BTreeMap<Vec<u8>, Bytes>>;

impl OutboxStore for Simulated {
    fn enable(&self, kind: &'static str) -> StoreFuture<'_, ()> {
        Box::pin(self.exchange(move |tables| {
            tables.outboxes.insert(kind);
            Ok(())
        }))
    }

    fn enabled(&self) -> StoreFuture<'_, Vec<(String, u32)>> {
        Box::pin(self.exchange(|tables| {
            let enabled = tables.shard_counts.iter().filter(|(kind, _)| tables.outboxes.contains(*kind));
            Ok(enabled.map(|(kind, shards)| ((*kind).to_owned(), *shards)).collect())
        }))
    }

    fn commit_with(
        &self,
        kind: &'static str,
        commits: Vec<Commit>,
        writes: Vec<Write>,
    ) -> StoreFuture<'_, Vec<u32>> {
        let records: usize = commits.iter().map(|commit| commit.changes.len()).sum();
        Box::pin(self.exchange_at(Cost::of_commit(records + writes.len()), move |tables| {
            if fault_point!("a commit reaches the store late") {
                return Err(tables.delay(Late::Commit(kind, commits, writes)));
            }
            Ok(tables.commit(kind, commits, writes))
        }))
    }

    fn read(&self, kind: &'static str, spans: Vec<Span>, bytes_max: usize) -> StoreFuture<'_, Vec<Vec<Row>>> {
        Box::pin(self.exchange(move |tables| {
            let mut bytes = 0;
            let mut fits = |row: &Row| {
                let fits = bytes < bytes_max;
                bytes += row.bytes();
                fits
            };
            let read = |span: &Span| {
                tables.rows_in(kind, span).take(span.max as usize).take_while(&mut fits).collect()
            };
            Ok(spans.iter().map(read).collect())
        }))
    }

    fn last_events(&self, kind: &'static str, shards: Range<u32>) -> StoreFuture<'_, Vec<Option<Vec<u8>>>> {
        Box::pin(self.exchange(move |tables| {
            let last =
                |shard| tables.rows.get(&(Table::Events, kind.into(), shard))?.keys().next_back().cloned();
            Ok(shards.map(last).collect())
        }))
    }

    fn backlog(&self, max: u64) -> StoreFuture<'_, u64> {
        Box::pin(self.exchange(move |tables| {
            let waiting = tables
                .rows
                .iter()
                .filter(|((table, ..), _)| matches!(table, Table::Messages | Table::Effects));
            Ok(max.min(waiting.map(|(_, rows)| rows.len() as u64).sum()))
        }))
    }
}

impl Tables {
    pub(super) fn apply(&mut self, Write { table, kind, shard, key, value, .. }: Write) {
        let rows = self.rows.entry((table, kind, shard)).or_default();
        match value {
            Some(value) => rows.insert(key, value),
            None => rows.remove(&key),
        };
    }

    pub(super) fn rows_in<'a>(
        &'a self,
        kind: &'static str,
        span: &'a Span,
    ) -> Box<dyn Iterator<Item = Row> + 'a> {
        let row = |key: &[u8], value: &[u8]| Row { key: key.to_vec(), value: value.to_vec() };
        if span.table == Table::Entities {
            let records = self.shards.get(&(kind, span.shard)).into_iter().flat_map(|shard| &shard.records);
            let rows = records.map(move |(key, (record, _))| row(key.as_bytes(), record));
            return Box::new(rows.filter(|row| span.keys.contains(&row.key)));
        }

        let shard = self.rows.get(&(span.table, kind.into(), span.shard));
        Box::new(
            shard
                .into_iter()
                .flat_map(|rows| rows.range(span.keys.clone()))
                .map(move |(key, value)| row(key, value)),
        )
    }
}
