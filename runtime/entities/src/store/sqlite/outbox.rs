//! The outbox in SQLite.

use std::ops::Range;

use rusqlite::{Connection, TransactionBehavior, params};

use super::{Access, Sqlite, apply_all, rows, statements};
use crate::store::{Commit, OutboxStore, Row, Span, StoreFuture, Table, Write};

impl OutboxStore for Sqlite {
    fn enable(&self, kind: &'static str) -> StoreFuture<'_, ()> {
        Box::pin(self.change(move |db| {
            if is_format_1(db)? {
                migrate(db)?;
            }
            db.execute("INSERT OR IGNORE INTO regatta_outboxes VALUES (?)", [kind]).map(drop)
        }))
    }

    fn enabled(&self) -> StoreFuture<'_, Vec<(String, u32)>> {
        Box::pin(self.look(|db| {
            if is_format_1(db)? {
                return Ok(Vec::new());
            }
            db.prepare_cached(ENABLED)?.query_map([], |row| row.try_into())?.collect()
        }))
    }

    fn commit_with(
        &self,
        kind: &'static str,
        commits: Vec<Commit>,
        writes: Vec<Write>,
    ) -> StoreFuture<'_, Vec<u32>> {
        Box::pin(self.run(Access::Write, move |db| {
            let applied = apply_all(db, kind, &commits)?;
            for write in writes.iter().filter(|write| applied.contains(&write.fence)) {
                rows::apply_write(db, write)?;
            }
            Ok(applied)
        }))
    }

    fn read(&self, kind: &'static str, spans: Vec<Span>, bytes_max: usize) -> StoreFuture<'_, Vec<Vec<Row>>> {
        Box::pin(self.look(move |db| {
            let mut bytes_left = bytes_max;
            spans.iter().map(|span| read(db, kind, span, &mut bytes_left)).collect()
        }))
    }

    fn last_events(&self, kind: &'static str, shards: Range<u32>) -> StoreFuture<'_, Vec<Option<Vec<u8>>>> {
        Box::pin(self.look(move |db| {
            let mut last = db.prepare_cached(LAST_EVENT)?;
            shards.map(|shard| last.query_row(params![kind, shard], |row| row.get(0))).collect()
        }))
    }

    fn backlog(&self, max: u64) -> StoreFuture<'_, u64> {
        Box::pin(self.begin(&self.counts, TransactionBehavior::Deferred, move |db| {
            let count: i64 = db.prepare_cached(BACKLOG)?.query_row([], |row| row.get(0))?;
            Ok(max.min(count.cast_unsigned()))
        }))
    }
}

pub(super) fn is_format_1(db: &Connection) -> rusqlite::Result<bool> {
    db.query_row("SELECT format = 1 FROM regatta_store", [], |row| row.get(0))
}

pub(super) fn migrate(db: &Connection) -> rusqlite::Result<()> {
    for table in Table::OF_OUTBOX {
        let name = table.name();
        db.execute_batch(&format!(
            "CREATE TABLE {name} (
                kind TEXT, shard INTEGER, key BLOB, value BLOB NOT NULL, PRIMARY KEY (kind, shard, key)
            ) WITHOUT ROWID"
        ))?;
    }
    db.execute_batch(statements::PROJECTIONS)?;
    db.execute_batch(
        "CREATE TABLE regatta_outboxes (kind TEXT PRIMARY KEY); UPDATE regatta_store SET format = 2",
    )
}

pub(super) fn read(
    db: &Connection,
    kind: &str,
    span: &Span,
    bytes_left: &mut usize,
) -> rusqlite::Result<Vec<Row>> {
    let name = span.table.name();
    let value = span.table.value_column();
    let mut query = db.prepare_cached(&format!(
        "SELECT key, {value} FROM {name} WHERE kind = ? AND shard = ? AND key >= ? AND key < ? ORDER BY key"
    ))?;
    let mut found = query.query(params![kind, span.shard, span.keys.start, span.keys.end])?;

    let mut rows = Vec::new();
    while *bytes_left > 0
        && rows.len() < span.max as usize
        && let Some(row) = found.next()?
    {
        let row = Row { key: row.get(0)?, value: row.get(1)? };
        *bytes_left = bytes_left.saturating_sub(row.bytes());
        rows.push(row);
    }
    Ok(rows)
}

const ENABLED: &str =
    "SELECT kind, shards FROM regatta_outboxes JOIN regatta_kinds USING (kind) ORDER BY kind";
const LAST_EVENT: &str = "SELECT max(key) FROM regatta_events WHERE kind = ? AND shard = ?";
const BACKLOG: &str =
    "SELECT (SELECT count(*) FROM regatta_messages) + (SELECT count(*) FROM regatta_effects)";
