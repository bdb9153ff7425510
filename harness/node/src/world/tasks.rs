//! Tasks of the harness, and the tasks that a node leaves.
//!
//! If a node runs a service or has listened on a port, its tokio tasks end with the node, and do not count as left.

use std::time::Duration;

use futures_util::future::{AbortHandle, abortable};
use tokio::sync::oneshot;

use super::backend::Backend;

/// How often, and at which interval, the tasks of an ended node are counted before they are reported.
const COUNTS: u32 = 400;
const COUNT_EVERY: Duration = Duration::from_millis(5);

/// A running task. It goes on when this is dropped.
pub struct Task<T> {
    result: oneshot::Receiver<T>,
    abort: AbortHandle,
}

impl<T: Send + 'static> Task<T> {
    /// Starts a task of the harness.
    pub fn start(backend: &dyn Backend, task: impl Future<Output = T> + Send + 'static) -> Self {
        let (done, result) = oneshot::channel();
        let (task, abort) = abortable(async move {
            let _unwanted = done.send(task.await);
        });
        backend.spawn(Box::pin(async move {
            let _aborted = task.await;
        }));
        Self { result, abort }
    }

    /// Waits for the result; `None` if the task was aborted or panicked.
    pub async fn join(self) -> Option<T> {
        self.result.await.ok()
    }

    /// Drops the task at its next await point.
    pub fn abort(&self) {
        self.abort.abort();
    }
}

/// Gives the tasks of an ended node two seconds to end, and tells how many did not.
pub(super) async fn leftover_tasks(count: impl Fn() -> usize) -> Option<String> {
    let mut counts = 0;
    while count() > 0 && counts < COUNTS {
        // There is no event for the end of a task that nothing joins.
        tokio::time::sleep(COUNT_EVERY).await;
        counts += 1;
    }
    match count() {
        0 => None,
        1 => Some("a task that its code has spawned".to_owned()),
        left => Some(format!("{left} tasks that its code has spawned")),
    }
}
