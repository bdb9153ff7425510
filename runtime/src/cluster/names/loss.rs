//! The one rule for a process that loses a global or confirmed name: it must not go on as if it had the name.
//!
//! The engine determines the loser, and withdraws its claim. What follows is done here, without the engine's lock.

use std::time::Duration;

use regatta_proto::reason::ExitReason;
use regatta_proto::registry::{FencingToken, Owner};

use crate::actor::ProcessHandle;
use crate::actor::cell::{IS_SERVER, IS_SUPERVISOR};
use crate::actor::registry::GlobalUse;
use crate::cluster::core::Core;
use crate::cluster::state::work::Loss;

impl Core {
    /// A process of this node has lost a global name to a better claim.
    pub(crate) fn name_lost(&self, loss: &Loss, winner: &Owner) {
        if self.end_loser(loss) {
            let Loss { name, pid, .. } = loss;
            let (node, winner) = (&self.id.name, &winner.node);
            tracing::warn!(%node, %name, %pid, %winner, "lost a global name to an earlier registration");
        }
    }

    /// A majority or the roster no longer confirms a name of a process of this node.
    pub(crate) fn name_unconfirmed(&self, loss: &Loss, token: FencingToken) {
        let Loss { name, pid, .. } = loss;
        let node = &self.id.name;
        let arbiter = if self.standing.get().is_some() { "the roster" } else { "a majority" };
        tracing::warn!(%node, %name, %pid, %token, "lost a global name: {arbiter} no longer confirms it");
        self.end_loser(loss);
    }

    /// Returns whether the process had the name. A start that competes for it fails by itself.
    fn end_loser(&self, loss: &Loss) -> bool {
        self.clear_registration(loss.name.as_str(), loss.pid);

        let usage = loss.usage.filter(|usage| *usage != GlobalUse::Competing);
        let Some((usage, process)) = usage.zip(self.runtime.process(loss.pid)) else { return false };
        if usage == GlobalUse::Exclusive {
            process.kill();
        } else {
            self.runtime.ask_to_end(&process, ExitReason::name_lost());
            // A suspended process would never read the request.
            self.runtime.resume(loss.pid);
            // A supervisor limits the time of its children.
            if process.cell.has(IS_SERVER) && !process.cell.has(IS_SUPERVISOR) {
                self.kill_if_stuck(process);
            }
        }
        true
    }

    /// Until a loser has ended, its supervisor cannot stand by for the name.
    fn kill_if_stuck(&self, loser: ProcessHandle) {
        let overdue = self.sleep_until(self.runtime.clock().now() + LOSER_ENDS_WITHIN);
        self.run_boxed(Box::pin(async move {
            tokio::select! {
                biased;
                _ = loser.join() => {}
                () = overdue => {
                    tracing::warn!(pid = %loser.pid(), "a server that has lost its name did not end in time and is killed");
                    // With another reason, its supervisor would count a failure.
                    loser.kill_with(ExitReason::name_lost());
                }
            }
        }));
    }
}

/// Several times the default that a supervisor gives, because the spec of a child may allow more.
const LOSER_ENDS_WITHIN: Duration = Duration::from_secs(30);
