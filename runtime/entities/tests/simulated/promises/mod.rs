//! Tests of the promises of `docs/ENTITIES.md` and `docs/OUTBOX.md` that need virtual time, and no fault.
//!
//! Each has a file in `tests/scenarios/promises`, with its nodes and its seeds. The seed decides settings and operations.

mod cycles;
mod limits;
mod messages;
mod moving;
mod operator;
mod placement;
mod scans;
mod state;
mod timers;

use super::rig::Body;

pub(crate) fn find(name: &str) -> Option<Body> {
    Some(match name {
        "cycles" => |rig| Box::pin(cycles::routes(rig)),
        "memory" => |rig| Box::pin(limits::memory(rig)),
        "callers" => |rig| Box::pin(limits::callers(rig)),
        "queues" => |rig| Box::pin(limits::queues(rig)),
        "inspection" => |rig| Box::pin(operator::inspection(rig)),
        "lists" => |rig| Box::pin(operator::lists(rig)),
        "usage" => |rig| Box::pin(operator::usage(rig)),
        "moves" => |rig| Box::pin(placement::moves(rig)),
        "refusals" => |rig| Box::pin(placement::refusals(rig)),
        "versions" => |rig| Box::pin(state::versions(rig)),
        "exports" => |rig| Box::pin(state::exports(rig)),
        "expiry" => |rig| Box::pin(state::expiry(rig)),
        "timers" => |rig| Box::pin(timers::schedule(rig)),
        "retries" => |rig| Box::pin(timers::failure(rig)),
        "misuse" => |rig| Box::pin(messages::misuse(rig)),
        "parking" => |rig| Box::pin(messages::parking(rig)),
        "neighbours" => |rig| Box::pin(messages::neighbours(rig)),
        "backlog" => |rig| Box::pin(messages::backlog(rig)),
        "scans" => |rig| Box::pin(scans::pages(rig)),
        "moving" => |rig| Box::pin(moving::exports(rig)),
        _ => return None,
    })
}
