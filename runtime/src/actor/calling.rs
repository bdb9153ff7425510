//! The call in which a process waits for a reply.
//!
//! The process notes it in its own cell when it starts to wait, which costs three stores. Everything else is looked up
//! when someone asks.

use std::time::Duration;

use regatta_proto::id::{Name, Pid, Reference};
use serde::{Deserialize, Serialize};

use super::cell::ProcessCell;
use super::info::ProcessInfo;
use super::runtime::Runtime;
use crate::sync::atomic::{AtomicU64, Ordering};

/// A call whose reply a process waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CallInfo {
    /// The server. Its serial is 0 if the call went to a local name of another node.
    pub to: Pid,
    /// That local name.
    pub name: Option<Name>,
    /// How long the process has waited.
    pub waited: Duration,
    /// How long it waits at most.
    pub timeout: Duration,
}

/// Identifies the call that a process waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CallId(u64);

impl CallId {
    /// A call to a server of this runtime.
    pub(crate) const fn local(serial: u64) -> Self {
        Self(serial)
    }

    /// A call to another node, which is among the [pending calls](super::pending_calls).
    pub(crate) const fn remote(reference: Reference) -> Self {
        Self(reference.raw() | REMOTE)
    }
}

/// The call in which a process waits, written by the thread that polls it. Of several calls at once, it is one.
#[derive(Default)]
pub(crate) struct Calling {
    /// A [`CallId`], or 0.
    id: AtomicU64,
    /// The age of the runtime when the wait started, in nanoseconds.
    since: AtomicU64,
    /// In nanoseconds.
    timeout: AtomicU64,
}

impl Calling {
    /// Notes a call, unless another one is noted. Returns whether it did.
    #[inline]
    pub(crate) fn begin(&self, CallId(id): CallId, since: u64, timeout_ns: u64) -> bool {
        let is_free = self.id.load(Ordering::Relaxed) == 0;
        if is_free {
            self.since.store(since, Ordering::Relaxed);
            self.timeout.store(timeout_ns, Ordering::Relaxed);
            self.id.store(id, Ordering::Release);
        }
        is_free
    }

    /// The age of the runtime when the noted call started, in nanoseconds.
    pub(crate) fn since(&self) -> Option<u64> {
        (self.id.load(Ordering::Acquire) != 0).then(|| self.since.load(Ordering::Relaxed))
    }

    /// The noted call is over.
    #[inline]
    pub(crate) fn end(&self) {
        self.id.store(0, Ordering::Relaxed);
    }
}

/// # Waiting callers
impl Runtime {
    /// The processes that have waited for the reply to a call for at least `waited`, in order of their start. Each has
    /// [`ProcessInfo::waits_for`].
    ///
    /// Two processes that call each other wait until their calls time out. Follow `waits_for` from one to the next to
    /// find such a cycle.
    ///
    /// ```
    /// use std::time::Duration;
    /// use regatta::{Context, ExitReason, Next, ReplyTo, Runtime, Server};
    ///
    /// struct Silent;
    ///
    /// impl Server for Silent {
    ///     type Args = ();
    ///     type Call = ();
    ///     type Reply = ();
    ///     type Cast = ();
    ///
    ///     async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
    ///         Ok(Self)
    ///     }
    ///
    ///     async fn call(&mut self, (): (), caller: ReplyTo<Self>, _: &mut Context) -> Next {
    ///         std::future::pending::<()>().await;
    ///         drop(caller);
    ///         Next::Continue
    ///     }
    /// }
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let rt = Runtime::new();
    /// let silent = rt.start::<Silent>(()).await?;
    /// let server = silent.pid();
    /// let caller = rt.spawn(|ctx| async move { drop(ctx.call(&silent, ()).await) });
    /// while rt.callers(Duration::ZERO).is_empty() {
    ///     tokio::task::yield_now().await;
    /// }
    /// let waiting = &rt.callers(Duration::ZERO)[0];
    /// assert_eq!(waiting.pid, caller.pid());
    /// assert_eq!(waiting.waits_for.as_ref().map(|call| call.to), server);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn callers(&self, waited: Duration) -> Vec<ProcessInfo> {
        let mut callers = Vec::new();
        self.each(|cell| {
            if self.call_of(cell).is_some_and(|call| call.waited >= waited) {
                callers.extend(self.process_info(cell.pid()).filter(|info| info.waits_for.is_some()));
            }
            true
        });
        callers
    }

    /// The call in which a process waits.
    pub(super) fn call_of(&self, cell: &ProcessCell) -> Option<CallInfo> {
        let calling = &cell.own.calling;
        let id = calling.id.load(Ordering::Acquire);
        if id == 0 {
            return None;
        }
        let (since, timeout) =
            (calling.since.load(Ordering::Relaxed), calling.timeout.load(Ordering::Relaxed));
        if calling.id.load(Ordering::Acquire) != id {
            // That call has just ended.
            return None;
        }
        let (to, name) = match id & REMOTE {
            0 => (Pid::new(self.incarnation(), id), None),
            _ => self.inner.pending_calls.target(Reference::from_raw(id & !REMOTE))?,
        };
        let waited = Duration::from_nanos(self.age().saturating_sub(since));
        Some(CallInfo { to, name, waited, timeout: Duration::from_nanos(timeout) })
    }
}

/// Marks references in a [`CallId`]. No serial or reference is that large.
const REMOTE: u64 = 1 << 63;
