//! What a node does while processes block every worker: it says so, and tells the parts of the program.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::shared::Core;
use crate::actor::ProcessInfo;
use crate::cluster::state::concerns::Concern;
use crate::cluster::state::reporters::Blocked;

impl Core {
    /// Notes for how long every worker has been blocked. `None` when one is free again.
    ///
    /// If every worker is blocked for 2 s, the `check` command of `regatta attach` names the processes responsible.
    pub(super) fn note_blocked(&self, blocked: Option<Blocked>) {
        let seconds = blocked.as_ref().map_or(0, |blocked| blocked.time.as_secs());
        let before = self.life.blocked_seconds.swap(seconds, Ordering::Relaxed);
        let Some(blocked) = blocked else {
            if before > 0 {
                self.concerns.clear(Concern::Blocked);
            }
            return;
        };

        if blocked.time >= CONCERN_AFTER {
            let culprits = culprits(&blocked.processes);
            let text =
                format!("every worker has been blocked for {seconds} s, by {culprits}; use `spawn_blocking`");
            self.concerns.raise(Concern::Blocked, text);
        }
        self.reporters.tell_blocked(&blocked);
    }

    /// For how long every worker has been blocked, in whole seconds.
    pub(crate) fn blocked_for(&self) -> Duration {
        Duration::from_secs(self.life.blocked_seconds.load(Ordering::Relaxed))
    }
}

#[cfg(feature = "instrument")]
impl crate::ClusterNode {
    /// For a simulation, which has no fallback thread: acts as if `culprit` had blocked every worker for this time. `None` ends that.
    #[doc(hidden)]
    pub fn simulate_blocked(&self, time: Option<Duration>, culprit: Option<crate::Pid>) {
        let core = self.core();
        core.life.is_held.store(time.is_some(), Ordering::Relaxed);

        let processes = culprit.and_then(|pid| core.runtime.process_info(pid)).into_iter().collect();
        core.note_blocked(time.map(|time| Blocked { time, processes }));
    }
}

fn culprits(processes: &[ProcessInfo]) -> String {
    let name = |process: &ProcessInfo| {
        let label = process.label.as_deref().unwrap_or(process.initial_call);
        format!("#{} ({})", process.pid.serial(), label.escape_debug())
    };
    let names: Vec<String> = processes.iter().take(NAMED_MAX).map(name).collect();
    if names.is_empty() { "tasks that are no processes".to_owned() } else { names.join(", ") }
}

const CONCERN_AFTER: Duration = Duration::from_secs(2);
const NAMED_MAX: usize = 4;
