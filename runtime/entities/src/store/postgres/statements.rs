//! The statements of a program, in PostgreSQL.

use std::collections::HashMap;
use std::sync::Arc;

use futures_util::future::Either;
use futures_util::stream::FuturesOrdered;
use futures_util::{StreamExt, TryFutureExt, TryStreamExt};
use tokio_postgres::{Client, Error, Row, RowStream};
use tracing::instrument::WithSubscriber;

use super::outbox_sql::OutboxQuery;
use super::pool::{Access, End};
use super::session::{Session, Trouble};
use super::sql::Query;
use super::upserts::Merged;
use super::{Postgres, values};
use crate::store::{Sql, SqlRow, SqlStore, StoreError, StoreFuture};

impl SqlStore for Postgres {
    fn transact(&self, guard: Sql, statements: Vec<Sql>) -> StoreFuture<'_, bool> {
        Box::pin(async move {
            if let Some(merged) = self.shared.merger.merge(&statements)
                && let Some(has_matched) = self.transact_merged(guard.clone(), merged).await?
            {
                return Ok(has_matched);
            }

            let work = |session: Arc<Session>| async move {
                let has_matched = execute(&session.client, guard).await? > 0;
                if has_matched {
                    execute_all(&session, statements, async { Ok(()) }).await?;
                }
                Ok((End::Commit, has_matched))
            };
            let admission = self.shared.pool.admit(Access::Write).await?;
            Ok(self.shared.pool.transact(admission, work).await?)
        })
    }

    fn query(&self, query: Sql, max: usize) -> StoreFuture<'_, Vec<SqlRow>> {
        Box::pin(self.query_with(Access::ReadForProgram, query, max))
    }

    fn query_for_host(&self, query: Sql, max: usize) -> StoreFuture<'_, Vec<SqlRow>> {
        Box::pin(self.query_with(Access::ReadForHost, query, max))
    }

    fn projection_rows(&self, prefix: String) -> StoreFuture<'_, Vec<SqlRow>> {
        Box::pin(async move {
            let read = async {
                let rows = self.reads.query(Query::Outbox(OutboxQuery::ProjectionRows), &[&prefix]).await?;
                rows.iter().map(values::row).collect()
            };
            self.shared.checkpoints.read(&prefix, read).await
        })
    }
}

impl Postgres {
    /// `None` if it was rolled back, because the single statements may have another result.
    async fn transact_merged(&self, guard: Sql, merged: Merged<'_>) -> Result<Option<bool>, Trouble> {
        let Merged { statements, ref tables } = merged;
        let merger = &self.shared.merger;
        let work = |session: Arc<Session>| async move {
            if execute(&session.client, guard).await? == 0 {
                return Ok((End::Commit, Some(false)));
            }

            // This comes last, when the locks of the statements keep the tables as they are.
            let look = async { session.run_within_transaction(Query::NotPlain, &[tables]).await };
            let not_plain = execute_all(&session, statements, look).await?;
            let not_plain: Vec<&str> =
                not_plain.iter().map(|row| row.try_get(0)).collect::<Result<_, _>>()?;
            merger.exclude(&not_plain);
            Ok(if not_plain.is_empty() { (End::Commit, Some(true)) } else { (End::RollBack, None) })
        };

        let admission = self.shared.pool.admit(Access::Write).await?;
        match self.shared.pool.transact(admission, work).await {
            Err(trouble) if trouble.is_of_the_statement() => {
                merger.exclude(tables);
                Ok(None)
            }
            result => result,
        }
    }

    async fn query_with(&self, access: Access, query: Sql, max: usize) -> Result<Vec<SqlRow>, StoreError> {
        let work = move |session: Arc<Session>| async move {
            let rows: Vec<Row> = start(&session.client, query).await?.take(max).try_collect().await?;
            // The server may have any number of further rows.
            Ok((if rows.len() < max { End::Commit } else { End::Close }, rows))
        };

        // The server goes on with a query whose caller has given up. So the query keeps its turn, in a separate task.
        let shared = self.shared.clone();
        let admission = shared.pool.admit(access).await?;
        let task = tokio::spawn(
            async move { shared.pool.transact(admission, work).await }.with_current_subscriber(),
        );
        task.await.map_err(|error| StoreError::of(&error))??.iter().map(values::row).collect()
    }
}

pub(super) async fn start(client: &Client, sql: Sql) -> Result<RowStream, Error> {
    let values: Vec<_> = sql.values.into_iter().map(values::parameter).collect();
    client.query_typed_raw(&sql.text, values).await
}

/// Returns the number of rows that it has changed.
pub(super) async fn execute(client: &Client, sql: Sql) -> Result<u64, Error> {
    rows_affected(start(client, sql).await?).await
}

/// Runs statements in their order, and then `last`. One that comes many times with the same types is parsed and planned once.
///
/// It is prepared only for this transaction, so that no change of a table can outdate it.
async fn execute_all<T>(
    session: &Session,
    statements: Vec<Sql>,
    last: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let client = &session.client;
    let bind = |sql: Sql| {
        let (values, types): (Vec<_>, Vec<_>) = sql.values.into_iter().map(values::parameter).unzip();
        ((sql.text, types), values)
    };
    let statements: Vec<_> = statements.into_iter().map(bind).collect();

    let mut counts = HashMap::<_, usize>::new();
    for (form, _) in &statements {
        *counts.entry(form).or_default() += 1;
    }

    let mut prepared = HashMap::new();
    // Each is sent when it is first polled, so they take one round trip, and the first error is the cause.
    let mut unsent = FuturesOrdered::new();
    for (form @ (text, types), values) in &statements {
        // A pooler would mix its name up, or keep it beyond the transaction.
        if counts[form] >= PREPARE_FROM && session.is_own() && !prepared.contains_key(form) {
            // An earlier statement may create its table.
            std::mem::take(&mut unsent).try_collect::<Vec<_>>().await?;
            prepared.insert(form, client.prepare_typed(text, types).await?);
        }

        let statement = prepared.get(form).cloned();
        unsent.push_back(Either::Left(async move {
            match statement {
                Some(statement) => client.execute_raw(&statement, values).await?,
                None => {
                    rows_affected(client.query_typed_raw(text, values.iter().zip(types.clone())).await?)
                        .await?
                }
            };
            Ok::<_, Error>(None)
        }));
    }

    // In the same queue, so that it cannot overtake the statements.
    unsent.push_back(Either::Right(last.map_ok(Some)));
    let mut results: Vec<_> = unsent.try_collect().await?;
    Ok(results.pop().flatten().expect("the last result is that of `last`"))
}

async fn rows_affected(rows: RowStream) -> Result<u64, Error> {
    let mut rows = std::pin::pin!(rows);
    while rows.try_next().await?.is_some() {}
    Ok(rows.rows_affected().unwrap_or_default())
}

/// Preparing takes a round trip, in which the server could have planned about so many statements.
const PREPARE_FROM: usize = 16;
