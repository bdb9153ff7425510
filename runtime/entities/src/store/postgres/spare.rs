//! An optional line, which keeps slow statements from holding up those of a necessary line.
//!
//! A query that finds no session there waits for the dial only while the necessary line is busy, and never fails with it.

use std::future::ready;
use std::sync::Arc;

use futures_util::FutureExt;
use tokio::sync::Semaphore;
use tokio_postgres::Row;
use tokio_postgres::types::ToSql;

use super::connection::Need;
use super::identity;
use super::line::{Counted, Line, within_patience};
use super::session::{Session, Trouble};
use super::sql::{Query, Settings};

pub(super) struct Spare {
    own: Line,
    necessary: Arc<Line>,
    /// One query at a time goes to the necessary line in place of the optional one.
    turn_on_necessary: Semaphore,
    lock_waits: u32,
}

impl Spare {
    pub(super) fn beside(necessary: &Arc<Line>, settings: Settings) -> Self {
        let own = Line::new(&necessary.connection.database, settings, Need::Optional);
        Self { own, necessary: necessary.clone(), turn_on_necessary: Semaphore::new(1), lock_waits: 1 }
    }

    /// For a necessary line that waits less for a lock than the optional one. A query waits so many times there.
    pub(super) fn with_lock_waits(self, lock_waits: u32) -> Self {
        Self { lock_waits, ..self }
    }

    /// Runs a query on the optional line if that can be had.
    pub(super) async fn query(
        &self,
        query: Query,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, Trouble> {
        let mut session = self.session().await?;
        let mut waits = 0;
        loop {
            if let Some(session) = session.take() {
                match self.own.query_on(ready(Ok(session)), query, values).await {
                    Err(trouble) if identity::is_changed(&trouble) => {}
                    result => return result,
                }
            }

            // A burst of queries must not fill the necessary line. The dial mostly ends before their turns come.
            let _turn =
                within_patience(self.turn_on_necessary.acquire().map(Ok)).await.map_err(Trouble::Other)?;
            session = self.own.connection.current();
            if session.is_some() {
                continue;
            }

            waits += 1;
            match self.necessary.query(query, values).await {
                Err(trouble) if trouble.is_lock_timeout() && waits < self.lock_waits => {}
                result => return result,
            }
        }
    }

    /// The number of queries that run on the optional line, or wait for its dial.
    pub(super) fn queries(&self) -> usize {
        self.own.queries()
    }

    /// Runs a short query on the necessary line, unless another such query is there already.
    pub(super) async fn query_if_crowded(
        &self,
        query: Query,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, Trouble> {
        match self.turn_on_necessary.try_acquire() {
            Ok(_turn) => self.necessary.query(query, values).await,
            Err(_) => self.query(query, values).await,
        }
    }

    /// Makes the next query of each line connect again.
    pub(super) fn reset_both(&self) {
        self.own.connection.reset();
        self.necessary.connection.reset();
    }

    async fn session(&self) -> Result<Option<Arc<Session>>, Trouble> {
        if let Some(session) = self.own.connection.current() {
            return Ok(Some(session));
        }

        let _waiting = Counted::on(&self.own);
        // The server may have room for only one more.
        self.necessary.connect().await?;
        tokio::select! {
            biased;
            dialled = self.own.connection.session() => Ok(dialled.ok()),
            () = self.necessary.until_progress() => Ok(None),
        }
    }
}
