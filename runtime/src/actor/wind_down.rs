//! What a node that leaves needs of its runtime: to take no new work, and to know when the rest is done.

use super::cell::{ProcessCell, TAKES_NO_REQUESTS};
use super::runtime::Runtime;
use crate::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// The requests that other nodes have sent to this runtime's servers.
#[derive(Default)]
pub(super) struct Intake {
    /// Those that are unread, or whose reply is still to come.
    in_flight: AtomicUsize,
    refuses_calls: AtomicBool,
}

impl Intake {
    /// Whether a server takes this request.
    pub(super) fn admits(&self, server: &ProcessCell, is_call: bool) -> bool {
        // The sender of a cast would not learn of a refusal, so it is taken for as long as its server can handle it.
        let is_refused = is_call && self.refuses_calls.load(Ordering::Relaxed);
        !is_refused && !server.has(TAKES_NO_REQUESTS)
    }

    pub(super) fn begin(&self) {
        self.in_flight.fetch_add(1, Ordering::Relaxed);
    }

    /// To be called after the reply was queued.
    pub(super) fn end(&self) {
        self.in_flight.fetch_sub(1, Ordering::Release);
    }
}

/// # Winding down
impl Runtime {
    /// Whether its node leaves the cluster, and now only waits for the calls in flight. A process that always has a call under
    /// way, such as a long poll, must stop then, or the node waits until its deadline.
    #[must_use]
    pub fn is_winding_down(&self) -> bool {
        self.inner.intake.refuses_calls.load(Ordering::Relaxed)
    }

    /// From now on, calls from other nodes fail as if their server did not exist.
    pub(crate) fn refuse_remote_calls(&self) {
        self.inner.intake.refuses_calls.store(true, Ordering::Relaxed);
    }

    /// Removes all local processes from their groups.
    pub(crate) fn leave_all_groups(&self) {
        for group in self.which_groups() {
            for member in self.local_group_members(&group) {
                while self.leave_group(&group, member) {}
            }
        }
    }

    /// Calls from and to other nodes that have no reply yet.
    pub(crate) fn calls_in_flight(&self) -> usize {
        self.inner.intake.in_flight.load(Ordering::Acquire) + self.inner.pending_calls.len()
    }

    /// Whether no call is in flight, and no process runs, waits in a call, has a message or handles one.
    pub(crate) fn is_idle(&self) -> bool {
        let scan = || {
            let mut is_idle = self.calls_in_flight() == 0;
            let mut arrived = 0;
            let has_work = |_, cell: &ProcessCell| {
                arrived += cell.shared.arrived.load(Ordering::Relaxed);
                cell.has_work()
            };
            self.inner.table.scan(has_work, &mut |_| is_idle = false);
            is_idle.then_some(arrived)
        };

        // One scan would miss a message to a process that it has already passed.
        scan().is_some_and(|first| scan() == Some(first))
    }
}
