//! A thread of our own whose code counts as a tokio task.
//!
//! `tokio::task::id` panics outside a task, so a plain thread must not poll processes. The program's own pool of blocking
//! threads will not do either, because it may have no thread to spare. So the thread comes from the pool of a second runtime,
//! which is shut down at once.

use std::panic::{self, AssertUnwindSafe};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{io, thread};

use parking_lot::Mutex;
use tokio::runtime::Builder;

/// The handle of such a thread.
pub(super) struct TaskThread {
    thread: thread::Thread,
    /// Is disconnected when the thread's work ends. The mutex only makes it `Sync`.
    running: Mutex<mpsc::Receiver<thread::Thread>>,
}

impl TaskThread {
    /// Starts a thread that calls `run`, and waits until the thread exists.
    ///
    /// # Errors
    /// The system cannot start a thread.
    pub(super) fn start(name: &str, stack_bytes: usize, run: Box<dyn FnOnce() + Send>) -> io::Result<Self> {
        let pool = Builder::new_current_thread().thread_name(name).thread_stack_size(stack_bytes).build()?;
        let (started, running) = mpsc::channel();
        let task = move || {
            if started.send(thread::current()).is_ok() {
                run();
            }
        };

        // tokio panics if it gets no thread. A shutdown cancels a task only until it has started.
        let spawned = panic::catch_unwind(AssertUnwindSafe(|| pool.spawn_blocking(task)));
        let thread = spawned.ok().and_then(|_| running.recv().ok());
        pool.shutdown_background();

        let thread = thread.ok_or_else(|| io::Error::other("the system cannot start another thread"))?;
        Ok(Self { thread, running: Mutex::new(running) })
    }

    pub(super) fn unpark(&self) {
        self.thread.unpark();
    }

    /// Waits until the thread's work has ended, unless the thread itself calls this. Returns `false` if `limit` passes first.
    #[must_use]
    pub(super) fn join(self, limit: Duration) -> bool {
        self.thread.id() == thread::current().id()
            || !matches!(self.running.into_inner().recv_timeout(limit), Err(RecvTimeoutError::Timeout))
    }
}
