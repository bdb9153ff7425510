//! An optional line, which keeps slow statements from holding up those of a necessary line.
//!
//! A query that finds no session there waits for the dial only while the necessary line is busy, and never fails with it.

use std::future::ready;
use std::sync::Arc;

use tokio_postgres::Row;
use tokio_postgres::types::ToSql;

use super::connection::Need;
use super::identity;
use super::line::Line;
use super::session::{Session, Trouble};
use super::sql::{Query, Settings};

pub(super) struct Spare {
    own: Line,
    necessary: Arc<Line>,
}

impl Spare {
    pub(super) fn beside(necessary: &Arc<Line>, settings: Settings) -> Self {
        let own = Line::new(&necessary.connection.database, settings, Need::Optional);
        Self { own, necessary: necessary.clone() }
    }

    /// Runs a query on the optional line if that can be had.
    pub(super) async fn query(
        &self,
        query: Query,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, Trouble> {
        if let Some(session) = self.session().await? {
            match self.own.query_on(ready(Ok(session)), query, values).await {
                Err(trouble) if identity::is_changed(&trouble) => {}
                result => return result,
            }
        }
        self.necessary.query(query, values).await
    }

    /// Runs a query on the line that has fewer.
    pub(super) async fn query_on_either(
        &self,
        query: Query,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, Trouble> {
        if self.own.queries() < self.necessary.queries() {
            self.query(query, values).await
        } else {
            self.necessary.query(query, values).await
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

        // The server may have room for only one more.
        self.necessary.connect().await?;
        tokio::select! {
            biased;
            dialled = self.own.connection.session() => Ok(dialled.ok()),
            () = self.necessary.until_progress() => Ok(None),
        }
    }
}
