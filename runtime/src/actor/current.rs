//! The process that this thread polls.
//!
//! Sends through a [`Runtime`](super::Runtime) take their sender from here, so that they keep their place
//! among the process's other messages. The value is set while a body is created, polled or dropped, and
//! restored afterwards.

use std::cell::Cell;

use regatta_proto::id::Pid;

use crate::sync::thread_local;

thread_local! {
    static CURRENT: Cell<Option<Pid>> = const { Cell::new(None) };
}

/// The process that calls this, or `None` outside of a process.
///
/// ```
/// use regatta::actor::current;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// let rt = regatta::Runtime::new();
/// let process = rt.spawn(|ctx| async move { assert_eq!(current(), Some(ctx.pid())) });
/// assert_eq!(process.join().await, regatta::ExitReason::Normal);
/// assert_eq!(current(), None);
/// # }
/// ```
#[must_use]
pub fn current() -> Option<Pid> {
    CURRENT.with(Cell::get)
}

/// Makes `pid` the current process until the guard is dropped.
#[inline]
pub(crate) fn enter(pid: Pid) -> Entered {
    Entered { before: CURRENT.with(|current| current.replace(Some(pid))) }
}

/// Makes the following code run outside of any process, until the guard is dropped.
pub(crate) fn leave() -> Entered {
    Entered { before: CURRENT.with(Cell::take) }
}

/// Restores the previous value when it is dropped.
#[must_use]
pub(crate) struct Entered {
    before: Option<Pid>,
}

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.with(|current| current.set(self.before));
    }
}
