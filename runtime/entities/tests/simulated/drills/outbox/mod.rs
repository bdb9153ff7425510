//! The drills of the outbox. `pad` has their entity.

pub(super) mod effects;
pub(super) mod ids;
pub(super) mod messages;
pub(super) mod moving;
mod pad;
pub(super) mod queries;
