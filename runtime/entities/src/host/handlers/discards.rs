//! Logs the state and the timers that a handler has set in vain, because it has also deleted its entity.
//!
//! The handler does not fail for that. A change before `delete` can be right, and cannot be told from a change after it.

use std::sync::atomic::{AtomicU64, Ordering};

use regatta::server::Codec;

use super::versions::{is_in, stored_form};
use crate::entity::{Entity, EntityContext};
use crate::host::terms::job::ActiveEntity;
use crate::record::Record;

/// `state` is what a handler has left that has called `delete`, and `record` has the state before that handler.
#[cold]
pub(super) fn note_discards<E: Entity>(
    entity: &ActiveEntity,
    record: &Record,
    state: &E,
    ctx: &EntityContext<'_>,
) {
    let host = &entity.term.host;
    let discards = &host.health.discards;
    if ctx.has_timer_after_delete {
        log(entity, &discards.timers, "set a timer after `ctx.delete()`, so the timer is cancelled too");
    }
    // Without a store, the earlier state is not known.
    if host.store().is_some() && is_changed(entity, record, state) {
        log(
            entity,
            &discards.states,
            "changed its state and called `ctx.delete()`, so the change is deleted too",
        );
    }
}

/// Whether the state is neither the stored one nor the default.
fn is_changed<E: Entity>(entity: &ActiveEntity, record: &Record, state: &E) -> bool {
    let Ok(current) = Codec::Cbor.encode(state) else { return true };
    let is_default = Codec::Cbor.encode(&E::default()).is_ok_and(|default| default == current);
    !is_default && !is_in(record, &stored_form(entity, state, current))
}

fn log(entity: &ActiveEntity, count: &AtomicU64, what: &str) {
    let so_far = count.fetch_add(1, Ordering::Relaxed) + 1;
    // A handler that does this does it with each request, so the lines become ever rarer.
    if so_far.is_power_of_two() {
        let host = &entity.term.host;
        tracing::warn!(
            kind = host.kind,
            so_far,
            "{} has {what}; to start anew, assign `Self::default()` to the state instead of calling `delete`",
            host.describe(&entity.key)
        );
    }
}
