//! A process, as its spawner sees it, and what its body may return.

use std::fmt::{self, Display};
use std::sync::Arc;

use regatta_proto::id::Pid;
use regatta_proto::reason::ExitReason;

use super::cell::ProcessCell;
use super::exit;
use super::join::Join;
use super::runtime::Runtime;

/// What a body may return, converted to the exit reason of its process.
///
/// `()` and `Ok(())` become `Normal`, `Err(error)` becomes `Custom` with the error's text, and an [`ExitReason`] is
/// used as it is.
pub trait IntoExitReason {
    /// The exit reason.
    fn into_exit_reason(self) -> ExitReason;
}

impl IntoExitReason for () {
    fn into_exit_reason(self) -> ExitReason {
        ExitReason::Normal
    }
}

impl IntoExitReason for ExitReason {
    fn into_exit_reason(self) -> ExitReason {
        self
    }
}

/// The body is a loop that never returns.
#[expect(private_interfaces, reason = "stable Rust has no name for `!` here, and callers need none")]
impl IntoExitReason for Never {
    fn into_exit_reason(self) -> ExitReason {
        self
    }
}

impl<E: Display> IntoExitReason for Result<(), E> {
    /// `Ok` is [`ExitReason::Normal`]. `Err` is [`ExitReason::Custom`] with the error's text.
    fn into_exit_reason(self) -> ExitReason {
        match self {
            Ok(()) => ExitReason::Normal,
            Err(error) => ExitReason::custom(error.to_string()),
        }
    }
}

/// The type `!`.
type Never = <fn() -> ! as Returns>::Value;

trait Returns {
    type Value;
}

impl<T> Returns for fn() -> T {
    type Value = T;
}

/// A handle to a process of this runtime. Dropping it does not affect the process.
#[derive(Clone)]
pub struct ProcessHandle {
    pub(crate) cell: Arc<ProcessCell>,
}

/// # Process handles
impl Runtime {
    /// A handle of a process of this runtime, for example to [wait for its end](ProcessHandle::join). Returns `None` if
    /// it has ended.
    #[must_use]
    pub fn process_handle(&self, pid: Pid) -> Option<ProcessHandle> {
        self.local(pid).map(|cell| ProcessHandle { cell })
    }
}

impl ProcessHandle {
    /// The pid of the process.
    #[must_use]
    pub fn pid(&self) -> Pid {
        self.cell.pid()
    }

    /// Ends the process with [`ExitReason::Killed`], which cannot be trapped: its body is dropped at its current await
    /// point. Does nothing if the process has ended. The process is alive and has its names until its `Down`, or until
    /// [`join`](Self::join) returns.
    pub fn kill(&self) {
        exit::kill(&self.cell);
    }

    /// Waits until the process has ended, and returns its exit reason.
    ///
    /// By then its body is dropped, its names are free, and its links and monitors have been notified. Any number of tasks
    /// may wait.
    pub async fn join(&self) -> ExitReason {
        Join::new(&self.cell).await
    }
}

impl fmt::Debug for ProcessHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ProcessHandle").field(&self.pid()).finish()
    }
}
