//! The statements of a program, in PostgreSQL. Each transaction has a connection to itself.

use std::time::Duration;

use futures_util::stream::FuturesOrdered;
use futures_util::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_postgres::types::{FromSql, ToSql, Type};
use tokio_postgres::{Client, Error, Row, RowStream};

use super::database::Database;
use super::session::{Session, Trouble};
use super::sql::Settings;
use super::{Postgres, value};
use crate::store::{Sql, SqlRow, SqlStore, SqlValue, StoreError, StoreFuture};

impl SqlStore for Postgres {
    fn transact(&self, guard: Sql, statements: Vec<Sql>) -> StoreFuture<'_, bool> {
        let work = |session: Session| async move {
            let client = &session.client;
            let has_matched = execute(client, guard).await? > 0;
            if has_matched {
                // Each is sent when it is first polled, so they take one round trip, and the first error is the cause.
                let all: FuturesOrdered<_> = statements.into_iter().map(|sql| execute(client, sql)).collect();
                all.try_collect::<Vec<_>>().await?;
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
            rows.iter().map(from_postgres).collect()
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

async fn start(client: &Client, sql: Sql) -> Result<RowStream, Error> {
    let values: Vec<_> = sql.values.into_iter().map(to_postgres).collect();
    client.query_typed_raw(&sql.text, values).await
}

/// Returns the number of rows that it has changed.
async fn execute(client: &Client, sql: Sql) -> Result<u64, Error> {
    let mut rows = std::pin::pin!(start(client, sql).await?);
    while rows.try_next().await?.is_some() {}
    Ok(rows.rows_affected().unwrap_or_default())
}

fn to_postgres(value: SqlValue) -> (Box<dyn ToSql + Send + Sync>, Type) {
    match value {
        SqlValue::Null => (Box::new(None::<String>), Type::UNKNOWN),
        SqlValue::Bool(truth) => (Box::new(truth), Type::BOOL),
        SqlValue::Integer(number) => (Box::new(number), Type::INT8),
        SqlValue::Real(number) => (Box::new(number), Type::FLOAT8),
        SqlValue::Text(text) => (Box::new(text.replace('\0', "\u{fffd}")), Type::TEXT),
        SqlValue::Bytes(bytes) => (Box::new(bytes), Type::BYTEA),
    }
}

fn from_postgres(row: &Row) -> Result<SqlRow, StoreError> {
    let mut values = SqlRow::new();
    for (index, column) in row.columns().iter().enumerate() {
        let name = column.name();
        let value = match column.type_() {
            &Type::BOOL => value::<Option<bool>>(row, index)?.into(),
            &Type::INT2 => value::<Option<i16>>(row, index)?.map(i64::from).into(),
            &Type::INT4 => value::<Option<i32>>(row, index)?.into(),
            &Type::INT8 => value::<Option<i64>>(row, index)?.into(),
            &Type::FLOAT4 => value::<Option<f32>>(row, index)?.map(f64::from).into(),
            &Type::FLOAT8 => value::<Option<f64>>(row, index)?.into(),
            &Type::BYTEA => value::<Option<Vec<u8>>>(row, index)?.into(),
            text if <String as FromSql>::accepts(text) => value::<Option<String>>(row, index)?.into(),
            other => {
                let text =
                    format!("the column `{name}` has the type {other}; cast it to text, bigint or float");
                return Err(StoreError::new(text));
            }
        };
        values.insert(name.to_owned(), value);
    }
    Ok(values)
}

const CONNECTIONS: usize = 2;
const PATIENCE: Duration = Duration::from_secs(10);
const SETTINGS: Settings = Settings { lock_timeout: "2s" };
/// Takes back what only the store's statements need.
const USUAL_PLANS: &str =
    "SET LOCAL enable_seqscan = on; SET LOCAL enable_bitmapscan = on; SET LOCAL plan_cache_mode = auto";
