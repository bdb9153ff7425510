//! One connection, and how a statement with its settings is run on it.
//!
//! A session of our own gets its settings when it starts, and prepares each statement once. Behind a pooler, each statement may meet
//! another session of the server, which others use too. So it is sent as a transaction with local settings. It is prepared
//! only if the pooler repeats that in each session of the server.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Error, Row, Statement};

use super::hosts::Place;
use super::identity::Guard;
use super::pooler::Pooler;
use super::refusal;
use super::sql::Query;
use crate::store::contract::StoreError;

pub(super) struct Session {
    pub(super) client: Client,
    pooler: Option<Pooler>,
    /// The statements that are prepared, each at its first use.
    statements: Mutex<BTreeMap<Query, Statement>>,
    pub(super) guard: Guard,
    pub(super) place: Place,
    /// How often a connection had turned out to be silent when it was made.
    pub(super) silences: u64,
    /// The queries that have ended. A server that is only slow goes on answering.
    pub(super) answers: AtomicU64,
    _driver: Driver,
}

/// The task of a connection. Dropping this closes the socket, even if the server is silent.
pub(super) struct Driver(pub(super) JoinHandle<Result<(), Error>>);

impl Drop for Driver {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Why a query has no result.
pub(super) enum Trouble {
    Server(Error),
    /// The server or its pooler has no room for another session.
    Shortage(StoreError),
    Other(StoreError),
}

impl Session {
    pub(super) fn new(
        (client, driver): (Client, Driver),
        pooler: Option<Pooler>,
        guard: Guard,
        place: Place,
        silences: u64,
    ) -> Self {
        let statements = Mutex::default();
        Self {
            client,
            pooler,
            statements,
            guard,
            place,
            silences,
            answers: AtomicU64::new(0),
            _driver: driver,
        }
    }

    /// Whether no pooler is in between.
    pub(super) const fn is_own(&self) -> bool {
        self.pooler.is_none()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    /// Runs a query as a separate transaction.
    pub(super) async fn run(&self, query: Query, values: &[&(dyn ToSql + Sync)]) -> Result<Vec<Row>, Error> {
        let prepared = self.statements.lock().get(&query).cloned();
        match prepared {
            Some(statement) if self.is_own() => self.client.query(&statement, values).await,
            // Boxed, because each caller moves this future, and the usual case needs only a small one.
            _ => Box::pin(self.run_through(self.pooler.as_ref(), query, values)).await,
        }
    }

    pub(super) async fn run_within_transaction(
        &self,
        query: Query,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, Error> {
        self.run_through(None, query, values).await
    }

    async fn run_through(
        &self,
        pooler: Option<&Pooler>,
        query: Query,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, Error> {
        if self.pooler.as_ref().is_some_and(|pooler| !pooler.tracks_statements) {
            let typed: Vec<_> = values.iter().copied().zip(query.types().iter().cloned()).collect();
            return self.send(pooler, self.client.query_typed(&query.text(self.guard), &typed)).await;
        }

        let statement = self.prepared(pooler, query).await?;
        self.send(pooler, self.client.query(&statement, values)).await
    }

    async fn prepared(&self, pooler: Option<&Pooler>, query: Query) -> Result<Statement, Error> {
        if let Some(statement) = self.statements.lock().get(&query) {
            return Ok(statement.clone());
        }
        // Preparing takes locks, so it needs the settings too.
        let statement =
            self.send(pooler, self.client.prepare_typed(&query.text(self.guard), &query.types())).await?;

        let mut statements = self.statements.lock();
        if statements.len() >= STATEMENTS_MAX {
            statements.clear();
        }
        statements.insert(query, statement.clone());
        Ok(statement)
    }

    async fn send<T>(
        &self,
        pooler: Option<&Pooler>,
        request: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        match pooler {
            Some(pooler) => Box::pin(pooler.in_transaction(&self.client, request)).await,
            None => request.await,
        }
    }
}

impl Trouble {
    pub(super) fn silence(patience: Duration) -> Self {
        Self::Other(StoreError::new(format!(
            "the server has not answered within {} s",
            patience.as_secs_f32()
        )))
    }

    /// The server's SQLSTATE.
    pub(super) fn code(&self) -> &str {
        match self {
            Self::Server(error) => error.code().map_or("", |state| state.code()),
            Self::Shortage(_) | Self::Other(_) => "",
        }
    }

    /// Whether the statement was rolled back for something that may concern only one of its rows. These classes of SQLSTATE are
    /// those of a row that occurs twice, bad data, a constraint, a size limit and a trigger.
    pub(super) fn is_of_a_row(&self) -> bool {
        let Self::Server(error) = self else { return false };
        // A row policy has the code of a missing privilege, and a trigger can raise any code. The server's function tells them apart.
        let function = error.as_db_error().and_then(|error| error.routine());
        matches!(self.code().get(..2), Some("21" | "22" | "23" | "54" | "P0"))
            || matches!(function, Some("ExecWithCheckOptions" | "exec_stmt_raise"))
    }

    /// The same, or for something that concerns one of its tables, such as a missing privilege.
    pub(super) fn is_of_the_statement(&self) -> bool {
        self.is_of_a_row() || self.code().starts_with("42") && !self.reveals_pooler()
    }

    /// Whether a prepared statement is lost or mixed up, as behind a pooler that passes settings on. It has had no effect then.
    pub(super) fn reveals_pooler(&self) -> bool {
        matches!(self.code(), "26000" | "42P05")
    }

    /// The server's own words, without its details.
    pub(super) fn message(&self) -> &str {
        match self {
            Self::Server(error) => error.as_db_error().map_or("", |error| error.message()),
            Self::Shortage(_) | Self::Other(_) => "",
        }
    }

    /// Whether the statement was given up because another session holds a lock. It has had no effect then.
    pub(super) fn is_lock_timeout(&self) -> bool {
        self.code() == "55P03"
    }
}

impl From<Error> for Trouble {
    fn from(error: Error) -> Self {
        Self::Server(error)
    }
}

impl From<Trouble> for StoreError {
    fn from(trouble: Trouble) -> Self {
        match trouble {
            Trouble::Server(error) => refusal::explain(&error),
            Trouble::Shortage(error) | Trouble::Other(error) => error,
        }
    }
}

/// The server keeps a plan for each. Joint commits have thousands of forms, of which a service uses some dozens.
const STATEMENTS_MAX: usize = 400;
