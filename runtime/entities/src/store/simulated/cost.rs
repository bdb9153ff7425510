//! How long the simulated store works on a batch, and when it gives up.

use std::time::Duration;

use tokio::time::sleep;

use crate::store::StoreError;

/// The size of an operation, and the time that it may take.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Cost {
    /// Records, rows or statements.
    items: usize,
    limit: Duration,
}

impl Cost {
    pub(super) const fn of_commit(rows: usize) -> Self {
        Self { items: rows, limit: COMMIT_MAX }
    }

    #[cfg(feature = "sqlite")]
    pub(super) fn of_transaction(statements: usize, limit: Duration) -> Self {
        Self { items: statements, limit: limit.min(TRANSACTION_MAX) }
    }

    /// Lets the time pass, and fails at the limit.
    pub(super) async fn pay(self) -> Result<(), StoreError> {
        let Self { items, limit } = self;
        let time = Duration::from_millis((items / ITEMS_PER_MS) as u64);
        // Even a sleep of no time would change the order of tasks in a simulation.
        if time.is_zero() {
            return Ok(());
        }

        sleep(time.min(limit)).await;
        if time > limit {
            return Err(StoreError::new(format!(
                "the simulated store has rolled back {items} rows or statements at the limit of {limit:?}; write fewer at a time"
            )));
        }
        Ok(())
    }
}

/// 20 µs for each, about what PostgreSQL takes to insert a row.
const ITEMS_PER_MS: usize = 50;
/// The limit of a statement in PostgreSQL, where a commit is one.
const COMMIT_MAX: Duration = Duration::from_secs(4);
/// The limit of a projection's transaction in PostgreSQL.
#[cfg(feature = "sqlite")]
const TRANSACTION_MAX: Duration = Duration::from_secs(10);
