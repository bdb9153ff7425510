//! One process, as an operator sees it.

use std::sync::Arc;

use regatta_proto::id::Pid;
use regatta_proto::reason::ExitReason;

use crate::actor::arrivals::Waiting;
use crate::actor::cell::ProcessCell;
use crate::actor::info::{ProcessInfo, ProcessStatus, look};
use crate::actor::process::ProcessHandle;
use crate::actor::runtime::Runtime;

/// What a process is doing. Unlike [`ProcessStatus`], it tells a call from other waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Activity {
    /// It waits for a message, a timer or another future.
    Waiting,
    /// It is being polled.
    Running,
    /// It waits for the reply to a call.
    Calling,
    /// It is held or suspended.
    Suspended,
}

impl Activity {
    pub(super) fn of(cell: &ProcessCell) -> Self {
        match cell.status() {
            ProcessStatus::Suspended => Self::Suspended,
            ProcessStatus::Running => Self::Running,
            ProcessStatus::Waiting if cell.own.calling.since().is_some() => Self::Calling,
            ProcessStatus::Waiting => Self::Waiting,
        }
    }
}

/// A process that is looked at. It may end at any time.
pub(crate) struct Observed(pub(super) Arc<ProcessCell>);

impl Observed {
    pub(crate) fn pid(&self) -> Pid {
        self.0.pid()
    }

    /// Waits for its end.
    pub(crate) async fn ended(self) -> ExitReason {
        ProcessHandle { cell: self.0 }.join().await
    }

    pub(crate) fn activity(&self) -> Activity {
        Activity::of(&self.0)
    }

    /// A snapshot with at most `relations_max` names, links and monitors each. `None` if it has ended.
    pub(crate) fn info(&self, relations_max: usize) -> Option<ProcessInfo> {
        look(&self.0, relations_max)
    }

    /// How long the oldest entry of its mailbox has waited at least, in nanoseconds.
    pub(crate) fn oldest_ns(&self) -> u64 {
        self.0.waiting(0, &mut |_| {})
    }

    /// Calls `visit` with the first `max` entries of its mailbox that can be seen, under the lock of the process.
    pub(crate) fn mailbox(&self, max: usize, visit: &mut dyn FnMut(Waiting<'_>)) {
        self.0.waiting(max, visit);
    }
}

impl Runtime {
    /// The process of this runtime with this pid.
    pub(crate) fn observe(&self, pid: Pid) -> Option<Observed> {
        self.local(pid).map(Observed)
    }

    /// The process with this local name.
    pub(crate) fn observe_named(&self, name: &str) -> Option<Observed> {
        self.inner.registry.find(name).map(Observed)
    }
}
