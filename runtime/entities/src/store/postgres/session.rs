//! One connection, and how a statement with its settings is run on it.
//!
//! A session of our own gets its settings when it starts, and prepares each statement once. Behind a pooler, each statement may meet
//! another session of the server, which others use too. So it is sent as a transaction with local settings, and without a name.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Error, Row, Statement};

use super::hosts::Place;
use super::identity::Guard;
use super::refusal;
use super::sql::Query;
use crate::store::contract::StoreError;

pub(super) struct Session {
    pub(super) client: Client,
    mode: Mode,
    pub(super) guard: Guard,
    pub(super) place: Place,
    /// How often a connection had turned out to be silent when it was made.
    pub(super) silences: u64,
    /// The queries that have ended. A server that is only slow goes on answering.
    pub(super) answers: AtomicU64,
    _driver: Driver,
}

enum Mode {
    /// The statements that are prepared, each at its first use.
    Own(Mutex<BTreeMap<Query, Statement>>),
    /// What begins a transaction. The lock keeps the three parts of each together.
    Pooled(String, Mutex<()>),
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
    /// `pooled` begins each transaction behind a pooler. Without it, the session is taken for its own.
    pub(super) fn new(
        (client, driver): (Client, Driver),
        pooled: Option<String>,
        guard: Guard,
        place: Place,
        silences: u64,
    ) -> Self {
        let mode = match pooled {
            Some(begin) => Mode::Pooled(begin, Mutex::default()),
            None => Mode::Own(Mutex::default()),
        };
        Self { client, mode, guard, place, silences, answers: AtomicU64::new(0), _driver: driver }
    }

    /// Whether no pooler is in between.
    pub(super) const fn is_own(&self) -> bool {
        matches!(self.mode, Mode::Own(_))
    }

    pub(super) fn is_closed(&self) -> bool {
        self.client.is_closed()
    }

    pub(super) async fn run(&self, query: Query, values: &[&(dyn ToSql + Sync)]) -> Result<Vec<Row>, Error> {
        let (begin, turn) = match &self.mode {
            Mode::Own(statements) => {
                return self.client.query(&self.prepared(statements, query).await?, values).await;
            }
            Mode::Pooled(begin, turn) => (begin, turn),
        };

        // The first poll sends all three, so the server finishes the transaction without its client.
        let typed: Vec<_> = values.iter().copied().zip(query.types().iter().cloned()).collect();
        let text = query.text(self.guard);
        let mut all = pin!(futures_util::future::join3(
            self.client.batch_execute(begin),
            self.client.query_typed(&text, &typed),
            self.client.batch_execute("COMMIT"),
        ));
        let (begun, rows, committed) = poll_fn(|poller| {
            let _together = turn.lock();
            all.as_mut().poll(poller)
        })
        .await;

        let rows = begun.and(rows)?;
        committed.map(|()| rows)
    }

    async fn prepared(
        &self,
        statements: &Mutex<BTreeMap<Query, Statement>>,
        query: Query,
    ) -> Result<Statement, Error> {
        if let Some(statement) = statements.lock().get(&query) {
            return Ok(statement.clone());
        }
        let statement = self.client.prepare_typed(&query.text(self.guard), &query.types()).await?;
        statements.lock().insert(query, statement.clone());
        Ok(statement)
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
    /// those of bad data, a constraint, a missing privilege, a size limit and a trigger.
    pub(super) fn is_of_a_row(&self) -> bool {
        matches!(self.code().get(..2), Some("22" | "23" | "42" | "54" | "P0"))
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
