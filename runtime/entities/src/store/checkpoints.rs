//! Shares the reads of the checkpoints of projections.
//!
//! Each query of a projection begins with such a read. Callers that wait share the next read, so however many queries a program
//! runs, a host waits for about one read for each kind.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::timeout;

use super::{SqlRow, StoreError};

#[derive(Debug, Default)]
pub(super) struct Checkpoints {
    /// How many reads have begun.
    begun: AtomicU64,
    /// By prefix. A read holds the lock.
    latest: Mutex<BTreeMap<String, Read>>,
}

#[derive(Debug)]
struct Read {
    /// How many reads had begun before it.
    number: u64,
    rows: Result<Vec<SqlRow>, StoreError>,
}

impl Checkpoints {
    /// The rows whose names begin with `prefix`, from a read that begins after this call.
    pub(super) async fn read(
        &self,
        prefix: &str,
        own_read: impl Future<Output = Result<Vec<SqlRow>, StoreError>>,
    ) -> Result<Vec<SqlRow>, StoreError> {
        let begun_before = self.begun.load(SeqCst);
        let late =
            |_| StoreError::new("the database has not answered earlier reads of checkpoints within 10 s");
        let mut latest = timeout(PATIENCE, self.latest.lock()).await.map_err(late)?;
        if let Some(read) = latest.get(prefix).filter(|read| read.number >= begun_before) {
            return read.rows.clone();
        }

        let number = self.begun.fetch_add(1, SeqCst);
        let rows = own_read.await;
        if latest.len() >= PREFIXES_MAX {
            latest.clear();
        }
        latest.insert(prefix.to_owned(), Read { number, rows: rows.clone() });
        rows
    }
}

/// Hosts use one for each kind with projections.
const PREFIXES_MAX: usize = 64;
/// One read ends within this time, even if it fails.
const PATIENCE: Duration = Duration::from_secs(10);
