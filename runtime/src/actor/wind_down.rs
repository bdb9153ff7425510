//! What a node that leaves needs of its runtime: to take no new work, and to know when the rest is done.

use super::cell::{ENDS_WITH_NODE, ProcessCell, TAKES_NO_REQUESTS};
use super::runtime::Runtime;
use crate::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// The servers of a node that leaves, in the order in which they stop taking calls.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Servers {
    /// Those that only this node runs.
    Own,
    /// Those that another node takes over. They serve for as long as they can, because their successors wait for them.
    ToHandOver,
}

impl Servers {
    pub(super) fn of(server: &ProcessCell) -> Self {
        if server.has(ENDS_WITH_NODE) { Self::ToHandOver } else { Self::Own }
    }
}

/// The requests that other nodes have sent to this runtime's servers.
#[derive(Default)]
pub(super) struct Intake {
    /// For each kind of [`Servers`], the requests that are unread, or whose reply is still to come.
    in_flight: [AtomicUsize; 2],
    refuses_calls: [AtomicBool; 2],
    /// How many supervisors wait for the end of a child on another node. That child's `terminate` may call this node.
    remote_stops: AtomicUsize,
    /// The calls whose server has ended without a reply since the first refusal.
    cut_off: AtomicUsize,
}

impl Intake {
    /// Whether a server takes this request.
    pub(super) fn admits(&self, server: &ProcessCell, is_call: bool) -> bool {
        // The sender of a cast would not learn of a refusal, so it is taken for as long as its server can handle it.
        let is_refused = is_call
            && self.refuses(Servers::Own)
            && self.refuses(Servers::of(server))
            && self.remote_stops.load(Ordering::Relaxed) == 0;
        !is_refused && !server.has(TAKES_NO_REQUESTS)
    }

    pub(super) fn begin(&self, servers: Servers) {
        self.in_flight[servers as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// To be called after the reply was queued.
    pub(super) fn end(&self, servers: Servers) {
        self.in_flight[servers as usize].fetch_sub(1, Ordering::Release);
    }

    pub(super) fn note_server_ended_in_call(&self) {
        if self.refuses(Servers::Own) {
            self.cut_off.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn refuses(&self, servers: Servers) -> bool {
        self.refuses_calls[servers as usize].load(Ordering::Relaxed)
    }
}

/// While this lives, the runtime takes calls from other nodes even if it winds down.
pub(crate) struct RemoteStop(Runtime);

impl Drop for RemoteStop {
    fn drop(&mut self) {
        self.0.inner.intake.remote_stops.fetch_sub(1, Ordering::Relaxed);
    }
}

/// # Winding down
impl Runtime {
    /// Whether its node leaves the cluster, and now only waits for the calls in flight. A process that always has a call under
    /// way, such as a long poll, must stop then, or the node waits until its deadline.
    #[must_use]
    pub fn is_winding_down(&self) -> bool {
        self.inner.intake.refuses(Servers::Own)
    }

    /// From now on, calls from other nodes to these servers fail as if the servers did not exist.
    pub(crate) fn refuse_remote_calls(&self, servers: Servers) {
        self.inner.intake.refuses_calls[servers as usize].store(true, Ordering::Relaxed);
    }

    /// A supervisor begins to stop a child on another node.
    pub(crate) fn begin_remote_stop(&self) -> RemoteStop {
        self.inner.intake.remote_stops.fetch_add(1, Ordering::Relaxed);
        RemoteStop(self.clone())
    }

    /// The requests from other nodes that these servers have yet to read or to answer.
    pub(crate) fn requests_in_flight(&self, servers: Servers) -> usize {
        self.inner.intake.in_flight[servers as usize].load(Ordering::Acquire)
    }

    /// The calls from other nodes whose server has ended without a reply while the runtime was winding down.
    pub(crate) fn calls_cut_off(&self) -> usize {
        self.inner.intake.cut_off.load(Ordering::Relaxed)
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
        self.requests_in_flight(Servers::Own)
            + self.requests_in_flight(Servers::ToHandOver)
            + self.inner.pending_calls.len()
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
