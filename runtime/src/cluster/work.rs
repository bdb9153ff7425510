//! Hands the work that the engine leaves to the capability that does it.

use super::core::Core;
use super::state::work::Work;

/// Does work that may run user code. The engine must not be locked by this thread.
pub(super) fn perform(core: &Core, work: Work) {
    match work {
        Work::Spawn { peer, order } => core.spawn_for_peer(peer, order),
        Work::AnswerQuery { asker, query } => core.serve(asker, query),
        Work::NameLost { name, serial, winner, policy } => {
            core.name_lost(&name, serial, &winner, policy);
        }
        Work::NameKept { name, serial, loser, policy } => {
            core.name_kept(&name, serial, &loser, policy);
        }
        Work::NameUnconfirmed { name, serial, token, policy } => {
            core.name_unconfirmed(&name, serial, token, policy);
        }
        Work::NameConflict { name, serial, other, claimed_at } => {
            core.name_conflict(&name, serial, &other, claimed_at);
        }
    }
}
