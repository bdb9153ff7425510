//! Keeps slow transactions of projections to half of the time, because the file has one writer.
//!
//! Other processes do not queue for the file: they try now and then, and need to find it free. So a slow transaction returns only
//! after a pause as long as itself. The caller that was slow waits, and no other does.

use std::time::{Duration, Instant};

use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{sleep, timeout};

use super::PATIENCE;
use crate::store::StoreError;

/// Has the end of the pause that slow transactions owe. A transaction holds it, so a commit of entities waits for at most one.
#[derive(Debug, Default)]
pub(super) struct Pacer(Mutex<Option<Instant>>);

impl Pacer {
    /// Runs a transaction, which returns its result and how long it has held the file.
    pub(super) async fn run<T>(
        &self,
        transaction: impl Future<Output = Result<(T, Duration), StoreError>>,
    ) -> Result<T, StoreError> {
        let mut free_until = self.turn().await?;
        let (result, held) = transaction.await?;
        if held < SLOW_FROM {
            return Ok(result);
        }

        // If it has run within the pause of another, the rest of that pause is still owed.
        let now = Instant::now();
        let end = free_until.map_or(now, |until| now.max(until + held)) + held;
        *free_until = Some(end);
        drop(free_until);
        sleep(end - now).await;

        // Another projection may have taken this pause. Looking only once more keeps that one from holding this up for ever.
        let end = self.turn().await.ok().and_then(|free_until| *free_until).unwrap_or(end);
        sleep(end.saturating_duration_since(Instant::now())).await;
        Ok(result)
    }

    async fn turn(&self) -> Result<MutexGuard<'_, Option<Instant>>, StoreError> {
        timeout(PATIENCE, self.0.lock()).await.map_err(|_| {
            StoreError::new(
                "another projection keeps the database locked; make its statements faster, as with an index",
            )
        })
    }
}

/// Well above a sync of the disk, which every transaction needs.
const SLOW_FROM: Duration = Duration::from_millis(25);
