//! The order of the operations on one file.
//!
//! Each operation runs on a thread for blocking work, and holds the lock of its file's name there. So one whose future
//! was dropped cannot overtake, or run beside, the operations of the process that takes over.

use std::io;
use std::sync::Arc;

use tokio::sync::Mutex;

/// Lets operations run one at a time, in the order in which they started.
#[derive(Debug, Clone, Default)]
pub(super) struct Lock(Arc<Mutex<()>>);

impl Lock {
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let held = self.0.clone().lock_owned().await;
        let work = move || {
            let _held = held;
            work()
        };
        tokio::task::spawn_blocking(work).await?
    }
}
