//! The outbox in PostgreSQL.

use std::ops::Range;

use tokio_postgres::types::ToSql;

use super::history::Mark;
use super::outbox_sql::{OutboxQuery, Tables};
use super::sql::Query;
use super::{Postgres, only, value};
use crate::store::{Commit, OutboxStore, Row, Span, StoreError, StoreFuture, Table, Write};

impl OutboxStore for Postgres {
    fn enable(&self, kind: &'static str) -> StoreFuture<'_, ()> {
        Box::pin(async move {
            self.claims.query(Query::Outbox(OutboxQuery::Migrate), &[]).await?;
            self.claims.query(Query::Outbox(OutboxQuery::Enable), &[&kind]).await?;
            Ok(())
        })
    }

    fn enabled(&self) -> StoreFuture<'_, Vec<(String, u32)>> {
        Box::pin(async {
            if only::<i32>(&self.reads.query(Query::Outbox(OutboxQuery::Format), &[]).await?, 0)? == 1 {
                return Ok(Vec::new());
            }
            let rows = self.reads.query(Query::Outbox(OutboxQuery::Enabled), &[]).await?;
            rows.iter().map(|row| Ok((value(row, 0)?, value::<i32>(row, 1)?.cast_unsigned()))).collect()
        })
    }

    fn commit_with(
        &self,
        kind: &'static str,
        commits: Vec<Commit>,
        writes: Vec<Write>,
    ) -> StoreFuture<'_, Vec<u32>> {
        Box::pin(async move {
            let puts =
                Tables::of(writes.iter().filter(|write| write.value.is_some()).map(|write| write.table));
            let deletes =
                Tables::of(writes.iter().filter(|write| write.value.is_none()).map(|write| write.table));
            let columns: [&(dyn ToSql + Sync); 7] = [
                &column(&writes, |write| write.fence.cast_signed()),
                &column(&writes, |write| write.table as i32),
                &column(&writes, |write| &*write.kind),
                &column(&writes, |write| write.shard.cast_signed()),
                &column(&writes, |write| &write.key[..]),
                &column(&writes, |write| write.value.as_deref()),
                &column(&writes, |write| write.must_exist),
            ];
            self.commit_by(
                Query::Outbox(OutboxQuery::Commit { puts, deletes }),
                kind,
                commits,
                &writes,
                &columns,
            )
            .await
        })
    }

    fn read(&self, kind: &'static str, spans: Vec<Span>, bytes_max: usize) -> StoreFuture<'_, Vec<Vec<Row>>> {
        Box::pin(async move { self.read_spans(kind, &spans, bytes_max).await })
    }

    fn last_events(&self, kind: &'static str, shards: Range<u32>) -> StoreFuture<'_, Vec<Option<Vec<u8>>>> {
        Box::pin(async move {
            let start = shards.start.cast_signed();
            let end = shards.end.cast_signed();
            let rows =
                self.reads.query(Query::Outbox(OutboxQuery::LastEvents), &[&kind, &start, &end]).await?;
            rows.iter().map(|row| value(row, 0)).collect()
        })
    }

    fn backlog(&self, max: u64) -> StoreFuture<'_, u64> {
        Box::pin(async move {
            let max = i64::try_from(max).unwrap_or(i64::MAX);
            let rows = self.reads.query(Query::Outbox(OutboxQuery::Backlog), &[&max]).await?;
            // Every host counts regularly, so this needs no task of its own.
            self.shared.horizon.look(&self.reads).await;
            Ok(only::<i64>(&rows, 0)?.cast_unsigned())
        })
    }
}

impl Postgres {
    async fn read_spans(
        &self,
        kind: &'static str,
        spans: &[Span],
        bytes_max: usize,
    ) -> Result<Vec<Vec<Row>>, StoreError> {
        // An owner must see its own commits, or it would deliver a message again. A reader of the feed may lag.
        let Some(first) = spans.first() else { return Ok(Vec::new()) };
        let may_lag = matches!(first.table, Table::Events | Table::Entities);
        let mark = if may_lag { Mark::default() } else { self.shared.history.mark(kind) };

        let query = Query::Outbox(OutboxQuery::Read(Tables::of(spans.iter().map(|span| span.table))));
        let values: [&(dyn ToSql + Sync); 10] = [
            &kind,
            &column(spans, |span| span.table as i32),
            &column(spans, |span| span.shard.cast_signed()),
            &column(spans, |span| &span.keys.start[..]),
            &column(spans, |span| &span.keys.end[..]),
            &column(spans, |span| i64::from(span.max)),
            &i64::try_from(bytes_max).unwrap_or(i64::MAX),
            &mark.row,
            &mark.count,
            &mark.kind,
        ];

        let read = if may_lag {
            self.reads.query_feed(query, &values).await?
        } else {
            self.reads.query(query, &values).await?
        };

        let mut found = vec![Vec::new(); spans.len()];
        for row in read {
            let index = usize::try_from(value::<i64>(&row, 0)? - 1);
            let Some(rows) = index.ok().and_then(|index| found.get_mut(index)) else {
                self.reads.reset();
                return Err(StoreError::new(
                    "the server lacks a commit: it is no longer the primary, or has lost data",
                ));
            };
            rows.push(Row { key: value(&row, 1)?, value: value(&row, 2)? });
        }

        // Cheaper here than in the server, because they are in order unless its plan is unusual.
        found.iter_mut().for_each(|rows| rows.sort_unstable_by(|a, b| a.key.cmp(&b.key)));
        Ok(found)
    }
}

pub(super) fn column<'a, T, V>(items: &'a [T], field: impl Fn(&'a T) -> V) -> Vec<V> {
    items.iter().map(field).collect()
}
