//! Hands the work that the engine leaves to the capability that does it.

use super::core::Core;
use super::state::work::Work;

/// Does work that may run user code. The engine must not be locked by this thread.
pub(super) fn perform(core: &Core, work: Work) {
    match work {
        Work::Spawn { peer, order } => core.spawn_for_peer(peer, order),
        Work::AnswerQuery { asker, query } => core.serve(asker, query),
        Work::NameLost { loss, winner } => {
            core.name_lost(&loss, &winner);
        }
        Work::NameUnconfirmed { loss, token } => {
            core.name_unconfirmed(&loss, token);
        }
    }
}
