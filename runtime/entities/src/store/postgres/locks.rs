//! Finds the rows of a commit that another session has locked, so that the host can commit the others without them.
//!
//! A commit asks only after it has waited for a lock, or if one of its rows was locked the last time.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio_postgres::types::ToSql;

use super::outbox::column;
use super::outbox_sql::{OutboxQuery, Tables};
use super::sql::Query;
use super::{Columns, Postgres, texts, value};
use crate::store::{StoreError, Table, Write};

/// The rows that were locked when they were last written. A commit asks before it waits for them again.
#[derive(Default)]
pub(super) struct Locked {
    /// Each with the kind of its commit, because kinds often have equal keys.
    keys: Mutex<BTreeSet<(&'static str, Arc<str>)>>,
    rows: Mutex<BTreeSet<(&'static str, RowKey)>>,
}

type RowKey = (Table, Vec<u8>);

impl Locked {
    pub(super) fn is_empty(&self) -> bool {
        self.keys.lock().is_empty() && self.rows.lock().is_empty()
    }

    pub(super) fn has_any(&self, kind: &str, columns: &Columns<'_>, writes: &[Write]) -> bool {
        let has_key =
            self.keys.lock().iter().any(|(of, key)| *of == kind && columns.keys.contains(&key.as_bytes()));
        has_key || self.rows.lock().iter().any(|(of, row)| *of == kind && is_written(row, writes))
    }
}

impl Postgres {
    /// Fails with the keys whose records are locked, or else with the rows of the outbox that are.
    pub(super) async fn refuse_locked(
        &self,
        kind: &'static str,
        columns: &Columns<'_>,
        writes: &[Write],
    ) -> Result<(), StoreError> {
        self.refuse_locked_keys(kind, columns).await?;
        if writes.is_empty() { Ok(()) } else { self.refuse_locked_rows(kind, writes).await }
    }

    async fn refuse_locked_keys(&self, kind: &'static str, columns: &Columns<'_>) -> Result<(), StoreError> {
        let rows = self.commits.query(Query::Locked, &[&kind, &columns.homes, &columns.keys]).await?;
        let keys: Vec<Arc<str>> = texts(&rows)?.into_iter().map(Arc::from).collect();
        remember(&self.shared.locked.keys, kind, |key| columns.keys.contains(&key.as_bytes()), &keys);

        match keys[..] {
            [] => Ok(()),
            _ => Err(StoreError::new("another session has locked its row; see `pg_locks`").because_of(keys)),
        }
    }

    async fn refuse_locked_rows(&self, kind: &'static str, writes: &[Write]) -> Result<(), StoreError> {
        let query = OutboxQuery::Locked(Tables::of(writes.iter().map(|write| write.table)));
        let columns: [&(dyn ToSql + Sync); 4] = [
            &column(writes, |write| write.table as i32),
            &column(writes, |write| &*write.kind),
            &column(writes, |write| write.shard.cast_signed()),
            &column(writes, |write| &write.key[..]),
        ];

        let mut rows = Vec::new();
        for found in self.commits.query(Query::Outbox(query), &columns).await? {
            let write = writes.get(value::<i64>(&found, 0)? as usize);
            rows.extend(write.map(|write| (write.table, write.key.clone())));
        }
        remember(&self.shared.locked.rows, kind, |row| is_written(row, writes), &rows);

        let Some((table, _)) = rows.first() else { return Ok(()) };
        let text = format!("another session has locked its row in `{}`; see `pg_locks`", table.name());
        Err(StoreError::new(text).because_of_rows(rows))
    }
}

fn is_written((table, key): &RowKey, writes: &[Write]) -> bool {
    writes.iter().any(|write| write.table == *table && write.key == *key)
}

/// Replaces what is known about the rows that were asked for.
fn remember<T: Ord + Clone>(
    known: &Mutex<BTreeSet<(&'static str, T)>>,
    kind: &'static str,
    was_asked: impl Fn(&T) -> bool,
    locked: &[T],
) {
    let mut known = known.lock();
    known.retain(|(of, row)| *of != kind || !was_asked(row));
    known.extend(locked.iter().map(|row| (kind, row.clone())));
    while known.len() > LOCKED_MAX {
        known.pop_first();
    }
}

/// Each commit looks through them. A row that is forgotten costs one more wait for its lock.
const LOCKED_MAX: usize = 256;
