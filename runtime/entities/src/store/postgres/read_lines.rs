//! Chooses the line for a read, so that a locked table, a large backlog or a crowd of readers holds up no other read.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_postgres::Row;
use tokio_postgres::types::ToSql;

use super::connection::Need;
use super::database::Database;
use super::line::Line;
use super::outbox_sql::OutboxQuery;
use super::session::Trouble;
use super::spare::Spare;
use super::sql::{Query, Settings};

pub(super) struct ReadLines {
    necessary: Arc<Line>,
    /// For many readers of the feed at once.
    feeds: Spare,
    /// For the queries that have met a locked table, or have counted a large backlog, until they are quick again.
    slow: Spare,
    slow_queries: Mutex<BTreeSet<Query>>,
}

impl ReadLines {
    pub(super) fn new(database: &Arc<Database>) -> Self {
        let necessary = Arc::new(Line::new(database, QUICK, Need::Necessary));
        Self {
            feeds: Spare::beside(&necessary, QUICK),
            slow: Spare::beside(&necessary, PATIENT).with_lock_waits(LOCK_WAITS),
            slow_queries: Mutex::default(),
            necessary,
        }
    }

    pub(super) async fn query(
        &self,
        query: Query,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, Trouble> {
        self.unless_slow(query, values, || self.necessary.query(query, values)).await
    }

    pub(super) async fn query_feed(
        &self,
        query: Query,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, Trouble> {
        self.unless_slow(query, values, || self.feeds.query_if_crowded(query, values)).await
    }

    /// Makes the next [`query`](Self::query) connect again.
    pub(super) fn reset(&self) {
        self.slow.reset_both();
    }

    async fn unless_slow<F>(
        &self,
        query: Query,
        values: &[&(dyn ToSql + Sync)],
        as_usual: impl FnOnce() -> F,
    ) -> Result<Vec<Row>, Trouble>
    where
        F: Future<Output = Result<Vec<Row>, Trouble>>,
    {
        // The time of another query proves nothing, because it may have waited behind a slow one.
        let counts_since = (query == Query::Outbox(OutboxQuery::Backlog)).then(Instant::now);
        let is_slow_count = || counts_since.is_some_and(|begun| begun.elapsed() > COUNT_SLOW);

        if !self.slow_queries.lock().contains(&query) {
            let result = as_usual().await;
            let has_met_lock = result.as_ref().is_err_and(Trouble::is_lock_timeout);
            if has_met_lock || is_slow_count() {
                self.slow_queries.lock().insert(query);
            }
            if !has_met_lock {
                return result;
            }
        }

        // Boxed, which keeps the future of each usual read small.
        let result = Box::pin(self.slow.query(query, values)).await;
        if result.is_ok() && !is_slow_count() {
            self.slow_queries.lock().remove(&query);
        }
        result
    }
}

/// When a table gets locked, each of its reads that are on the line already holds the line up for this long.
const QUICK: Settings = Settings { lock_timeout: "20ms" };
/// Below the second after which the server ends one party to a deadlock, which could be a restore.
const PATIENT: Settings = Settings { lock_timeout: "800ms" };
/// So many quick waits amount to a patient one.
const LOCK_WAITS: u32 = 40;
/// A count that takes longer would noticeably delay the loads behind it.
const COUNT_SLOW: Duration = Duration::from_millis(100);
