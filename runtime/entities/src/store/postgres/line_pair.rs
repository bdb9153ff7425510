//! Two lines for commits, which wait for the disk and on one line would follow each other.
//!
//! The second line only adds speed, so no commit fails because it cannot be had.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tokio_postgres::Row;
use tokio_postgres::types::ToSql;

use super::database::Database;
use super::line::Line;
use super::session::Trouble;
use super::sql::{Query, Settings};
use crate::store::StoreError;

/// A pooler that is full lets a dial wait, and the commit with it.
const DIAL_WITHIN: Duration = Duration::from_secs(1);
/// How long the second line is not tried after a failed dial.
const PAUSE: Duration = Duration::from_secs(60);
/// A firewall can drop a connection in silence that has been idle for longer. Checks keep only the first line in use.
const IDLE_MAX: Duration = Duration::from_secs(30);

pub(super) struct LinePair {
    first: Arc<Line>,
    second: Arc<Line>,
    last_try: Mutex<Option<Try>>,
}

/// Of the second line.
#[derive(Clone, Copy)]
enum Try {
    Used(Instant),
    Refused(Instant),
}

impl LinePair {
    pub(super) fn new(database: &Arc<Database>, settings: Settings) -> Self {
        let line = || Arc::new(Line::new(database, settings));
        Self { first: line(), second: line(), last_try: Mutex::new(None) }
    }

    pub(super) async fn query(
        &self,
        query: Query,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, Trouble> {
        let line = self.choose().await;
        line.query(query, values).await
    }

    /// Makes the next query of each line connect again.
    pub(super) async fn reset(&self) {
        self.first.reset().await;
        self.second.reset().await;
    }

    /// Each query holds a clone of its line, so the clones say which line has fewer.
    async fn choose(&self) -> Arc<Line> {
        if Arc::strong_count(&self.second) < Arc::strong_count(&self.first) {
            let second = self.second.clone();
            if self.has_second().await {
                return second;
            }
        }
        self.first.clone()
    }

    async fn has_second(&self) -> bool {
        let last_try = *self.last_try.lock();
        match last_try {
            Some(Try::Refused(at)) if at.elapsed() < PAUSE => return false,
            Some(Try::Used(at)) if at.elapsed() > IDLE_MAX => self.second.reset().await,
            _ => {}
        }

        let error = match timeout(DIAL_WITHIN, self.second.connect()).await {
            Ok(Ok(())) => {
                *self.last_try.lock() = Some(Try::Used(Instant::now()));
                return true;
            }
            Ok(Err(trouble)) => StoreError::from(trouble),
            Err(_) => StoreError::new("the server has not answered within 1 s"),
        };
        tracing::warn!(%error, "PostgreSQL gives no second connection for commits, so they share one for a minute");
        *self.last_try.lock() = Some(Try::Refused(Instant::now()));
        false
    }
}
