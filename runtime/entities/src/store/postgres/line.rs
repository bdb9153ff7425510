//! Runs the store's statements on one connection, and notices if the server falls silent.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed, Ordering::SeqCst};
use std::time::Duration;

use tokio::sync::{Notify, Semaphore};
use tokio::time::timeout;
use tokio_postgres::Row;
use tokio_postgres::types::ToSql;

use super::connection::{Connection, Need};
use super::database::Database;
use super::identity;
use super::session::{Session, Trouble};
use super::sql::{Query, Settings};
use crate::store::contract::StoreError;

/// A connection on which queries are pipelined.
pub(super) struct Line {
    pub(super) connection: Arc<Connection>,
    turns: Semaphore,
    /// The queries that run or wait.
    queries: AtomicUsize,
    query_ended: Notify,
}

/// Counts a query until it ends or is dropped.
pub(super) struct Counted<'a>(&'a Line);

impl<'a> Counted<'a> {
    pub(super) fn on(line: &'a Line) -> Self {
        line.queries.fetch_add(1, SeqCst);
        Self(line)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.queries.fetch_sub(1, SeqCst);
        self.0.query_ended.notify_waiters();
    }
}

impl Line {
    pub(super) fn new(database: &Arc<Database>, settings: Settings, need: Need) -> Self {
        Self {
            connection: Connection::new(database, settings, need),
            turns: Semaphore::new(PIPELINED_MAX),
            queries: AtomicUsize::new(0),
            query_ended: Notify::new(),
        }
    }

    pub(super) async fn query(
        &self,
        query: Query,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, Trouble> {
        // A host uses its necessary lines at least once a second, so this needs no task.
        self.connection.database.shortage.close_idle();

        let attempt = || self.query_on(self.connection.session(), query, values);
        match attempt().await {
            // It has had no effect. A new session finds out what has become of the store, and whether that is back.
            Err(trouble) if identity::is_changed(&trouble) => attempt().await.map_err(identity::explain),
            result => result,
        }
    }

    /// One attempt, on a session of this line.
    pub(super) async fn query_on(
        &self,
        session: impl Future<Output = Result<Arc<Session>, StoreError>>,
        query: Query,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, Trouble> {
        let _counted = Counted::on(self);
        let mut silences = self.connection.database.silences.subscribe();
        let exchange = async {
            let prepare = async {
                let turn = self.turns.acquire().await;
                session.await.map(|session| (turn, session))
            };
            let (_turn, session) = within_patience(prepare).await.map_err(Trouble::Other)?;
            self.run(&session, query, values).await
        };

        tokio::select! {
            biased;
            result = exchange => result,
            _ = silences.changed() => {
                Err(Trouble::Other(StoreError::new("the server has not answered another connection within 5 s")))
            }
        }
    }

    /// Connects, unless it is connected.
    pub(super) async fn connect(&self) -> Result<(), Trouble> {
        within_patience(self.connection.session()).await.map(drop).map_err(Trouble::Other)
    }

    /// The number of queries that run or wait.
    pub(super) fn queries(&self) -> usize {
        self.queries.load(SeqCst)
    }

    /// Waits until one query has ended, unless there is none.
    pub(super) async fn until_progress(&self) {
        let ended = self.query_ended.notified();
        if self.queries() > 0 {
            ended.await;
        }
    }

    /// The server's time begins only now. A query that has waited long must not make it look silent.
    async fn run(
        &self,
        session: &Arc<Session>,
        query: Query,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, Trouble> {
        let database = &self.connection.database;
        let answers = session.answers.load(Relaxed);
        let Ok(result) = timeout(PATIENCE, session.run(query, values)).await else {
            if answers == session.answers.load(Relaxed) {
                database.replace_all(session);
            }
            self.connection.discard(session);
            return Err(Trouble::silence(PATIENCE));
        };
        session.answers.fetch_add(1, Relaxed);

        // After a fail-over, the connection may lead to a server that is gone or only reads.
        result.map_err(Trouble::Server).inspect_err(|trouble| {
            if trouble.reveals_pooler() {
                database.met_pooler();
            }
            let is_session_sound = trouble.is_lock_timeout() || trouble.is_of_the_statement();
            if !is_session_sound || identity::is_changed(trouble) {
                self.connection.discard(session);
            }
        })
    }
}

pub(super) async fn within_patience<T>(
    wait: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    timeout(PATIENCE, wait).await.unwrap_or_else(|_| {
        Err(StoreError::new("the statement was not sent: it has waited 5 s for a connection to the server"))
    })
}

/// How long a query waits to be sent, and then for its answer.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);
/// The server runs them one after the other, and the last must end in time although each may wait 50 ms for the disk.
const PIPELINED_MAX: usize = 64;
