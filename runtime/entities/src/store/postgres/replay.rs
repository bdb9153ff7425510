//! Runs a recording in a schema of its own. Each transaction sees only that schema, so other tables stay as they are.

use futures_util::{StreamExt, TryStreamExt};
use tokio_postgres::error::Severity;
use tokio_postgres::types::Type;
use tokio_postgres::{Client, Error, Row};

use super::pool::{SETTINGS, USUAL_PLANS};
use super::statements::{execute, start};
use super::{Postgres, outbox_sql, value, values};
use crate::store::replay::difference::Report;
use crate::store::replay::log::Step;
use crate::store::{Difference, Recording, Sql, SqlRow, StoreError};

impl Recording {
    /// Repeats the transactions and queries on PostgreSQL, and compares the rows of each query and, at the end, of each table.
    /// It goes on after a statement that fails, and returns the first difference of each statement and table.
    ///
    /// It works in a new schema `regatta_replay_…`, which it drops, so the role needs `CREATE` on the database. Other tables stay
    /// as they are. As on any first use, the store creates its own tables if they do not exist.
    ///
    /// # Errors
    /// The server cannot be reached, or the schema cannot be created. If the connection is lost or the future is dropped, the
    /// schema stays.
    pub async fn replay_on(&self, postgres: &Postgres) -> Result<Vec<Difference>, StoreError> {
        let session = postgres.shared.database.connect(SETTINGS).await?;
        let mut replay = Replay::begin(&session.client).await?;

        let replayed = async {
            for step in self.steps() {
                replay.step(step?).await.map_err(|error| StoreError::of(&error))?;
            }
            Ok::<_, StoreError>(())
        };
        let replayed = replayed.await;

        let end = format!("ROLLBACK; {}; DROP SCHEMA {} CASCADE; COMMIT", replay.begin, replay.schema);
        let dropped = session.client.batch_execute(&end).await;
        replayed.and(dropped.map_err(|error| StoreError::of(&error)))?;
        Ok(replay.report.into_differences())
    }
}

struct Replay<'a> {
    client: &'a Client,
    schema: String,
    /// Begins a transaction with the settings of a projection, in the schema.
    begin: String,
    report: Report,
}

impl<'a> Replay<'a> {
    async fn begin(client: &'a Client) -> Result<Self, StoreError> {
        let named = client.query_typed_one(NEW_NAME, &[]).await.map_err(|error| StoreError::of(&error))?;
        let schema: String = value(&named, 0)?;
        let begin = format!(
            "{}; {USUAL_PLANS}; SET LOCAL synchronous_commit = off; SET LOCAL search_path = {schema}",
            SETTINGS.as_transaction()
        );

        let create = format!("{begin}; CREATE SCHEMA {schema}; {}; COMMIT", outbox_sql::PROJECTIONS);
        client.batch_execute(&create).await.map_err(|error| {
            let cause = StoreError::of(&error);
            StoreError::new(format!(
                "a replay cannot create its schema: {cause}; use a database of the test's own"
            ))
        })?;
        Ok(Self { client, schema, begin, report: Report::default() })
    }

    async fn step(&mut self, step: Step) -> Result<(), Error> {
        match step {
            Step::Transaction(statements) => self.transact(statements.into_iter().map(Sql::from)).await?,
            Step::Query { query, max, rows } => {
                let query = Sql::from(query);
                let text = query.text.clone();
                if let Some(found) = self.query(query, max).await? {
                    self.report.query(&text, &Vec::from(rows), &found);
                }
            }
            Step::Table { name, rows } => {
                // SQLite keeps the case of a name, and PostgreSQL only if it was quoted.
                let named = self
                    .client
                    .query_typed_one(TABLE_NAME, &[(&self.schema, Type::TEXT), (&name, Type::TEXT)])
                    .await?;
                let all = Sql::new(format!("SELECT * FROM {}", named.try_get::<_, &str>(0)?));
                if let Some(found) = self.query(all, usize::MAX).await? {
                    self.report.table(&name, &Vec::from(rows), &found);
                }
            }
        }
        Ok(())
    }

    /// Leaves out each statement that fails, so that one replay finds them all.
    async fn transact(&mut self, statements: impl Iterator<Item = Sql>) -> Result<(), Error> {
        self.client.batch_execute(&format!("{}; SAVEPOINT before", self.begin)).await?;
        for statement in statements {
            let text = statement.text.clone();
            let result = execute(self.client, statement).await;
            let next = match self.unless_refused(&text, result)? {
                Some(_) => "RELEASE before; SAVEPOINT before",
                None => "ROLLBACK TO before",
            };
            self.client.batch_execute(next).await?;
        }

        // A deferred constraint fails here.
        let committed = self.client.batch_execute("COMMIT").await;
        self.unless_refused("COMMIT", committed).map(drop)
    }

    /// `None` if it fails, which is reported.
    async fn query(&mut self, query: Sql, max: usize) -> Result<Option<Vec<SqlRow>>, Error> {
        let client = self.client;
        let text = query.text.clone();
        client.batch_execute(&format!("{}; SET TRANSACTION READ ONLY", self.begin)).await?;
        let rows = async { start(client, query).await?.take(max).try_collect::<Vec<Row>>().await }.await;
        let rows = self.unless_refused(&text, rows)?;
        client.batch_execute("ROLLBACK").await?;

        let Some(rows) = rows else { return Ok(None) };
        let rows: Result<_, _> = rows.iter().map(values::row).collect();
        Ok(rows.inspect_err(|error| self.report.fails(&text, error)).ok())
    }

    /// Reports an error of the statement, and returns one of the connection.
    fn unless_refused<T>(&mut self, statement: &str, result: Result<T, Error>) -> Result<Option<T>, Error> {
        match result {
            Ok(value) => Ok(Some(value)),
            Err(error)
                if error.as_db_error().is_some_and(|it| it.parsed_severity() == Some(Severity::Error)) =>
            {
                self.report.fails(statement, &StoreError::of(&error));
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

/// Random, so that tests can share a database.
const NEW_NAME: &str = "SELECT 'regatta_replay_' || replace(gen_random_uuid()::text, '-', '')";
/// The table `$2` of the schema `$1`, in any case, as a statement names it.
const TABLE_NAME: &str = "SELECT quote_ident(coalesce(
    (SELECT min(tablename::text) FROM pg_tables WHERE schemaname = $1 AND lower(tablename) = lower($2)), $2
))";
