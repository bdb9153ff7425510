//! Records the abnormal exits that a node's runtime reports.

use std::sync::{Arc, Weak};

use regatta::actor::AbnormalExit;
use regatta::{ExitReason, Pid};
use regatta_os::linked::start::{has_crashed, is_killed};
use regatta_scenario::secrets::cut;

use super::setup::HARNESS_LABEL;
use super::shared::{SharedState, reason_text};
use crate::history::{Event, EventKind};
use crate::instrument::take_place;

/// Bytes of a reason that are kept.
const REASON_BYTES_MAX: usize = 1_000;

impl SharedState {
    /// Records the abnormal exits of the processes of a node, for its runtime.
    pub(crate) fn exit_recorder(
        self: &Arc<Self>,
        node: &str,
    ) -> impl Fn(&AbnormalExit) + Send + Sync + use<> + 'static {
        let (shared, node) = (Arc::downgrade(self), node.to_owned());
        move |exit| {
            if let Some(shared) = Weak::upgrade(&shared) {
                shared.record_exit(&node, exit);
            }
        }
    }

    /// Lists a process among the `downs`, whether it has ended or has trapped the signal.
    pub(super) fn lost_name(&self, process: Pid) {
        self.notified(process, process, "name", &ExitReason::custom("lost"), None);
    }

    fn record_exit(&self, node: &str, exit: &AbnormalExit) {
        // The cluster has decided so, and the process has not failed.
        if exit.reason.is_name_lost() {
            return self.lost_name(exit.pid);
        }
        let name = exit.names.first().map(ToString::to_string);
        let label = exit.label.as_deref().map(str::to_owned).or(name);
        let label = label.unwrap_or_else(|| exit.initial_call.to_owned());
        let is_kill = exit.reason == ExitReason::Killed;
        // The processes of a node that is killed end with it. A load kills the processes that it spawns.
        let is_expected = || !self.recorder.messages || !self.registry.runs_here(node, exit.pid);
        if label.starts_with(HARNESS_LABEL) || is_kill && is_expected() || has_crashed() || is_killed() {
            return;
        }
        if let ExitReason::Panic(message) = &exit.reason
            && let Some(place) = take_place(message)
        {
            self.recorder.locate_panic(exit.pid, place);
        }
        let reason = reason_text(&exit.reason);
        let reason = cut(&reason, REASON_BYTES_MAX);
        tracing::warn!(process = label, pid = %exit.pid, reason, "a process ended abnormally");
        let kind = EventKind::Exited { node: node.to_owned(), process: exit.pid, label, reason };
        self.add_event(Event { at_ns: self.recorder.now_ns(), kind });
    }
}
