//! Requests through a pooler, whose sessions in the server belong to a client only for one transaction.

use std::future::poll_fn;
use std::pin::pin;

use futures_util::future::join3;
use parking_lot::Mutex;
use tokio_postgres::{Client, Error};

pub(super) struct Pooler {
    /// Begins a transaction with the store's settings.
    begin: String,
    /// Keeps the three parts of each transaction together.
    turn: Mutex<()>,
    /// Whether a prepared statement stays usable, whichever session of the server a transaction gets.
    pub(super) tracks_statements: bool,
}

impl Pooler {
    /// Finds out what the pooler of a new connection does with prepared statements.
    pub(super) async fn of(client: &Client, begin: String) -> Result<Self, Error> {
        client.batch_execute("BEGIN").await?;
        // The client closes the statement before the transaction ends, so nothing stays in another pooler's session.
        let is_renamed = client.execute(IS_RENAMED, &[]).await;
        client.batch_execute("ROLLBACK").await?;

        // It fails if another client has left a statement of the same name.
        Ok(Self { begin, turn: Mutex::default(), tracks_statements: is_renamed.is_ok_and(|rows| rows > 0) })
    }

    /// The `request` must take one round trip.
    pub(super) async fn in_transaction<T>(
        &self,
        client: &Client,
        request: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        // The first poll sends all three, so the server finishes the transaction without its client.
        let mut all = pin!(join3(client.batch_execute(&self.begin), request, client.batch_execute("COMMIT")));
        let (begun, result, committed) = poll_fn(|poller| {
            let _together = self.turn.lock();
            all.as_mut().poll(poller)
        })
        .await;

        let result = begun.and(result)?;
        committed.map(|()| result)
    }
}

/// PgBouncer renames the statements that it tracks: see `max_prepared_statements` in its manual.
const IS_RENAMED: &str = "
    SELECT FROM pg_prepared_statements WHERE statement = current_query() HAVING bool_and(name LIKE 'PGBOUNCER%')";
