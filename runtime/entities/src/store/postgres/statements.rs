//! The statements of a program, in PostgreSQL. Each transaction has a connection to itself.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_all;
use futures_util::stream::FuturesOrdered;
use futures_util::{StreamExt, TryStreamExt};
use tokio::sync::{Mutex, MutexGuard, Semaphore};
use tokio::time::sleep;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Error, Row, RowStream};

use super::connection::{Connection, Need};
use super::database::Database;
use super::outbox_sql::OutboxQuery;
use super::session::{Session, Trouble};
use super::sql::{Query, Settings};
use super::{Postgres, identity, values};
use crate::store::{Sql, SqlRow, SqlStore, StoreError, StoreFuture};

impl SqlStore for Postgres {
    fn transact(&self, guard: Sql, statements: Vec<Sql>) -> StoreFuture<'_, bool> {
        let work = |session: Arc<Session>| async move {
            let client = &session.client;
            let has_matched = execute(client, guard).await? > 0;
            if has_matched {
                execute_all(&session, statements).await?;
            }
            Ok((End::Commit, has_matched))
        };
        Box::pin(self.shared.pool.transact(Access::Write, work))
    }

    fn query(&self, query: Sql, max: usize) -> StoreFuture<'_, Vec<SqlRow>> {
        let work = move |session: Arc<Session>| async move {
            let rows: Vec<Row> = start(&session.client, query).await?.take(max).try_collect().await?;
            // The server may have any number of further rows.
            Ok((if rows.len() < max { End::Commit } else { End::Close }, rows))
        };
        Box::pin(async {
            let rows = self.shared.pool.transact(Access::Read, work).await?;
            rows.iter().map(values::row).collect()
        })
    }

    fn projection_rows(&self, prefix: String) -> StoreFuture<'_, Vec<SqlRow>> {
        Box::pin(async move {
            let rows = self.shared.pool.read(Query::Outbox(OutboxQuery::ProjectionRows), &[&prefix]).await?;
            rows.iter().map(values::row).collect()
        })
    }
}

/// Connections that are made when they are needed.
pub(super) struct Pool {
    necessary: Mutex<Arc<Connection>>,
    optional: [Mutex<Arc<Connection>>; 2 * TURNS - 1],
    /// Neither projections nor queries can take all connections.
    writers: Semaphore,
    readers: Semaphore,
}

#[derive(Clone, Copy)]
enum Access {
    Read,
    Write,
}

/// How a transaction ends.
enum End {
    Commit,
    /// Closing the connection rolls it back.
    Close,
}

/// The use of a connection. Dropping this closes the connection while it is in a transaction.
struct Turn<'a> {
    connection: MutexGuard<'a, Arc<Connection>>,
    session: Arc<Session>,
    is_in_transaction: bool,
}

impl<'a> Turn<'a> {
    async fn on(connection: MutexGuard<'a, Arc<Connection>>) -> Result<Self, StoreError> {
        let session = connection.session().await?;
        Ok(Self { connection, session, is_in_transaction: false })
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        if self.is_in_transaction {
            self.connection.reset();
        }
    }
}

impl Pool {
    pub(super) fn new(database: &Arc<Database>) -> Self {
        let connection = |need| Mutex::new(Connection::new(database, SETTINGS, need));
        Self {
            necessary: connection(Need::Necessary),
            optional: std::array::from_fn(|_| connection(Need::Optional)),
            writers: Semaphore::new(TURNS),
            readers: Semaphore::new(TURNS),
        }
    }

    async fn transact<T, F>(
        &self,
        access: Access,
        work: impl FnOnce(Arc<Session>) -> F,
    ) -> Result<T, StoreError>
    where
        F: Future<Output = Result<(End, T), Error>>,
    {
        let (mode, turns) = match access {
            Access::Read => ("READ ONLY", &self.readers),
            Access::Write => ("READ WRITE", &self.writers),
        };
        let transaction = async {
            let _turn = turns.acquire().await;
            let mut turn = match self.begin(mode).await {
                // A new session finds out what has become of the store, and whether that is back.
                Err(trouble) if identity::is_changed(&trouble) => {
                    self.begin(mode).await.map_err(identity::explain)?
                }
                begun => begun?,
            };

            let (end, result) = work(turn.session.clone()).await?;
            if matches!(end, End::Commit) {
                // A restore may have begun in the meantime.
                let commit = format!("SELECT {}; COMMIT", turn.session.guard);
                turn.session
                    .client
                    .batch_execute(&commit)
                    .await
                    .map_err(|error| identity::explain(error.into()))?;
                turn.is_in_transaction = false;
            }
            Ok::<_, Trouble>(result)
        };
        within_patience(transaction).await
    }

    /// Runs a query of the store itself. It carries its own guard, so it takes one round trip instead of a transaction's three.
    async fn read(&self, query: Query, values: &[&(dyn ToSql + Sync)]) -> Result<Vec<Row>, StoreError> {
        let attempt = || async {
            let mut turn = self.take_turn().await.map_err(Trouble::Other)?;
            turn.is_in_transaction = true;
            let result = turn.session.run(query, values).await.map_err(Trouble::Server);
            match &result {
                Ok(_) => turn.is_in_transaction = false,
                Err(trouble) if trouble.reveals_pooler() => turn.connection.database.met_pooler(),
                Err(_) => {}
            }
            result
        };

        within_patience(async {
            let _turn = self.readers.acquire().await;
            match attempt().await {
                // A new session finds out what has become of the store, and prepares nothing behind a pooler.
                Err(trouble) if identity::is_changed(&trouble) || trouble.reveals_pooler() => {
                    attempt().await.map_err(identity::explain)
                }
                result => result,
            }
        })
        .await
    }

    async fn begin(&self, mode: &str) -> Result<Turn<'_>, Trouble> {
        let mut turn = self.take_turn().await.map_err(Trouble::Other)?;
        turn.is_in_transaction = true;

        // Going back to the savepoint releases the guard's lock, with which a long transaction would hold up a restore.
        let begin = format!(
            "{}; SET TRANSACTION {mode}; {USUAL_PLANS}; SAVEPOINT guard; SELECT {}; ROLLBACK TO guard; RELEASE guard",
            SETTINGS.as_transaction(),
            turn.session.guard
        );
        turn.session.client.batch_execute(&begin).await?;
        Ok(turn)
    }

    /// An optional connection is dialled only if the necessary one stays in use, and is not waited for once that is free.
    async fn take_turn(&self) -> Result<Turn<'_>, StoreError> {
        let optional = async {
            let (connection, ..) = select_all(self.optional.iter().map(|it| Box::pin(it.lock()))).await;
            if !connection.is_open() {
                sleep(DIAL_AFTER).await;
            }
            Turn::on(connection).await
        };
        tokio::select! {
            biased;
            connection = self.necessary.lock() => Turn::on(connection).await,
            Ok(turn) = optional => Ok(turn),
        }
    }
}

async fn within_patience<T>(transaction: impl Future<Output = Result<T, Trouble>>) -> Result<T, StoreError> {
    let late = |_| StoreError::new(format!("the transaction has not ended within {} s", PATIENCE.as_secs()));
    Ok(tokio::time::timeout(PATIENCE, transaction).await.map_err(late)??)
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

/// So many projections and so many queries run at once.
const TURNS: usize = 2;
/// Most transactions end sooner than a new session would begin.
const DIAL_AFTER: Duration = Duration::from_millis(20);
/// Preparing takes a round trip, in which the server could have planned about so many statements.
const PREPARE_FROM: usize = 16;
const PATIENCE: Duration = Duration::from_secs(10);
pub(super) const SETTINGS: Settings = Settings { lock_timeout: "2s" };
/// Takes back what only the store's statements need.
pub(super) const USUAL_PLANS: &str =
    "SET LOCAL enable_seqscan = on; SET LOCAL enable_bitmapscan = on; SET LOCAL plan_cache_mode = auto";
