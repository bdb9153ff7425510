//! Reports a node's audit log for as long as it cannot be written.

use std::future::Future;
use std::sync::Arc;

use crate::cluster::access::AuditLog;
use crate::cluster::core::Core;
use crate::cluster::state::concerns::Concern;
use crate::cluster::state::life::Stage;

/// Follows the state of the log until the node shuts down.
pub(crate) fn watch(core: &Arc<Core>, log: &AuditLog) -> impl Future<Output = ()> + use<> {
    let mut life = core.life.subscribe();
    let core = Arc::downgrade(core);
    let path = log.path().display().to_string();
    let mut failure = log.failure();
    // Another node may have used the log before.
    failure.mark_changed();

    async move {
        loop {
            tokio::select! {
                biased;
                _ = life.wait_for(|life| *life >= Stage::Closing) => return,
                Ok(()) = failure.changed() => {}
            }
            let Some(core) = core.upgrade() else { return };
            let cause = failure.borrow_and_update().clone();
            match cause {
                None => core.concerns.clear(Concern::AuditLog),
                Some(cause) => core.concerns.raise(
                    Concern::AuditLog,
                    format!("cannot write the audit log {path}: {cause}; until it is repaired, operations are refused and lines are lost"),
                ),
            }
        }
    }
}
