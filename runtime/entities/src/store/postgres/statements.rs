//! The statements of a program, in PostgreSQL. Each transaction has a connection to itself.

use std::collections::HashMap;
use std::time::Duration;

use futures_util::stream::FuturesOrdered;
use futures_util::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_postgres::{Client, Error, Row, RowStream};

use super::database::Database;
use super::session::{Session, Trouble};
use super::sql::Settings;
use super::{Postgres, values};
use crate::store::{Sql, SqlRow, SqlStore, StoreError, StoreFuture};

impl SqlStore for Postgres {
    fn transact(&self, guard: Sql, statements: Vec<Sql>) -> StoreFuture<'_, bool> {
        let work = |session: Session| async move {
            let client = &session.client;
            let has_matched = execute(client, guard).await? > 0;
            if has_matched {
                execute_all(&session, statements).await?;
            }
            Ok((Some(session), has_matched))
        };
        Box::pin(self.shared.projections.transact(&self.shared.database, "READ WRITE", work))
    }

    fn query(&self, query: Sql, max: usize) -> StoreFuture<'_, Vec<SqlRow>> {
        let work = move |session: Session| async move {
            let rows: Vec<Row> = start(&session.client, query).await?.take(max).try_collect().await?;
            // The server may have any number of further rows.
            Ok(((rows.len() < max).then_some(session), rows))
        };
        Box::pin(async {
            let rows = self.shared.queries.transact(&self.shared.database, "READ ONLY", work).await?;
            rows.iter().map(values::row).collect()
        })
    }
}

/// Connections that are made when they are needed.
pub(super) struct Pool {
    turns: Semaphore,
    idle: Mutex<Vec<Session>>,
}

impl Pool {
    pub(super) fn new() -> Self {
        Self { turns: Semaphore::new(CONNECTIONS), idle: Mutex::default() }
    }

    /// Commits if `work` gives the session back. Otherwise the connection is closed, which rolls the transaction back.
    async fn transact<T, F>(
        &self,
        database: &Database,
        mode: &str,
        work: impl FnOnce(Session) -> F,
    ) -> Result<T, StoreError>
    where
        F: Future<Output = Result<(Option<Session>, T), Error>>,
    {
        let transaction = async {
            let _turn = self.turns.acquire().await;
            let idle = self
                .idle
                .lock()
                .pop()
                .filter(|it| !it.is_closed() && it.silences == *database.silences.borrow());
            let session = match idle {
                Some(session) => session,
                None => database.connect(SETTINGS).await.map_err(Trouble::Other)?,
            };

            let begin = SETTINGS.as_transaction();
            session.client.batch_execute(&format!("{begin}; SET TRANSACTION {mode}; {USUAL_PLANS}")).await?;
            let (session, result) = work(session).await?;
            if let Some(session) = session {
                session.client.batch_execute("COMMIT").await?;
                self.idle.lock().push(session);
            }
            Ok::<_, Trouble>(result)
        };

        let late =
            |_| StoreError::new(format!("the transaction has not ended within {} s", PATIENCE.as_secs()));
        Ok(tokio::time::timeout(PATIENCE, transaction).await.map_err(late)??)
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

/// Runs statements in their order. One that comes many times with the same types is parsed and planned once.
///
/// It is prepared only for this transaction, so that no change of a table can outdate it.
async fn execute_all(session: &Session, statements: Vec<Sql>) -> Result<(), Error> {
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
        // A pooler may not keep the names of prepared statements apart.
        if counts[form] >= PREPARE_FROM && session.is_own() && !prepared.contains_key(form) {
            // An earlier statement may create its table.
            std::mem::take(&mut unsent).try_collect::<Vec<_>>().await?;
            prepared.insert(form, client.prepare_typed(text, types).await?);
        }

        let statement = prepared.get(form).cloned();
        unsent.push_back(async move {
            match statement {
                Some(statement) => client.execute_raw(&statement, values).await,
                None => {
                    rows_affected(client.query_typed_raw(text, values.iter().zip(types.clone())).await?).await
                }
            }
        });
    }
    unsent.try_collect::<Vec<_>>().await.map(drop)
}

async fn rows_affected(rows: RowStream) -> Result<u64, Error> {
    let mut rows = std::pin::pin!(rows);
    while rows.try_next().await?.is_some() {}
    Ok(rows.rows_affected().unwrap_or_default())
}

/// Preparing takes a round trip, in which the server could have planned about so many statements.
const PREPARE_FROM: usize = 16;
const CONNECTIONS: usize = 2;
const PATIENCE: Duration = Duration::from_secs(10);
pub(super) const SETTINGS: Settings = Settings { lock_timeout: "2s" };
/// Takes back what only the store's statements need.
pub(super) const USUAL_PLANS: &str =
    "SET LOCAL enable_seqscan = on; SET LOCAL enable_bitmapscan = on; SET LOCAL plan_cache_mode = auto";
