//! Tests of the promises of `docs/ENTITIES.md` and `docs/OUTBOX.md` that need virtual time, and no fault.
//!
//! Each has a file in `tests/scenarios/promises`, with its nodes and its seeds. The seed decides settings and operations.

mod children;
mod cycles;
mod direct;
mod effects;
mod feed;
mod interruptions;
mod limits;
mod messages;
mod moving;
mod operator;
mod placement;
mod projections;
mod scans;
mod state;
mod timers;
mod waiting;
mod waits;

use super::rig::Body;

pub(crate) fn find(name: &str) -> Option<Body> {
    Some(match name {
        "cycles" => |rig| Box::pin(cycles::routes(rig)),
        "within-a-node" => |rig| Box::pin(direct::within_a_node(rig)),
        "with-an-extension" => |rig| Box::pin(direct::with_an_extension(rig)),
        "new-child" => |rig| Box::pin(children::new_child(rig)),
        "shortcuts" => |rig| Box::pin(children::shortcuts(rig)),
        "between-nodes" => |rig| Box::pin(direct::between_nodes(rig)),
        "refused-sender" => |rig| Box::pin(direct::refused_sender(rig)),
        "equal-keys" => |rig| Box::pin(direct::equal_keys(rig)),
        "idle" => |rig| Box::pin(direct::idle(rig)),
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
        "graceful-ends" => |rig| Box::pin(interruptions::graceful_ends(rig)),
        "endless-departures" => |rig| Box::pin(interruptions::endless_departures(rig)),
        "slow-effects" => |rig| Box::pin(interruptions::slow_effects(rig)),
        "slow-neighbours" => |rig| Box::pin(interruptions::slow_neighbours(rig)),
        "starting-hosts" => |rig| Box::pin(interruptions::starting_hosts(rig)),
        "only-host" => |rig| Box::pin(interruptions::only_host(rig)),
        "many-events" => |rig| Box::pin(interruptions::many_events(rig)),
        "cut-off" => |rig| Box::pin(interruptions::cut_off(rig)),
        "neighbours" => |rig| Box::pin(messages::neighbours(rig)),
        "backlog" => |rig| Box::pin(messages::backlog(rig)),
        "scans" => |rig| Box::pin(scans::pages(rig)),
        "moving" => |rig| Box::pin(moving::exports(rig)),
        "hot-receiver" => |rig| Box::pin(messages::hot_receiver(rig)),
        "fan-out" => |rig| Box::pin(messages::fan_out(rig)),
        "request-ids" => |rig| Box::pin(messages::request_ids(rig)),
        "expired-ids" => |rig| Box::pin(messages::expired_ids(rig)),
        "known-ids" => |rig| Box::pin(messages::known_ids(rig)),
        "turns" => |rig| Box::pin(effects::turns(rig)),
        "rate" => |rig| Box::pin(effects::rate(rig)),
        "pauses" => |rig| Box::pin(effects::pauses(rig)),
        "leave" => |rig| Box::pin(effects::leave(rig)),
        "outlasted-leave" => |rig| Box::pin(effects::outlasted_leave(rig)),
        "corrected-clock" => |rig| Box::pin(effects::corrected_clock(rig)),
        "deadline" => |rig| Box::pin(effects::deadline(rig)),
        "restore" => |rig| Box::pin(effects::restore(rig)),
        "retry" => |rig| Box::pin(waiting::retry(rig)),
        "cancel" => |rig| Box::pin(waiting::cancel(rig)),
        "interrupted-cancel" => |rig| Box::pin(waiting::interrupted_cancel(rig)),
        "pause" => |rig| Box::pin(waiting::pause(rig)),
        "overdue" => |rig| Box::pin(waiting::overdue(rig)),
        "commands" => |rig| Box::pin(waiting::commands(rig)),
        "orphans" => |rig| Box::pin(waiting::orphans(rig)),
        "erase" => |rig| Box::pin(waiting::erase(rig)),
        "waits" => |rig| Box::pin(waits::conditions(rig)),
        "waits-elsewhere" => |rig| Box::pin(waits::departures(rig)),
        "restored-feed" => |rig| Box::pin(feed::restore(rig)),
        "quiet-key" => |rig| Box::pin(feed::quiet_key(rig)),
        "partial-restore" => |rig| Box::pin(projections::partial_restore(rig)),
        "abandoned-claims" => |rig| Box::pin(projections::abandoned_claims(rig)),
        "unknown-owner" => |rig| Box::pin(projections::unknown_owner(rig)),
        "many-shards" => |rig| Box::pin(projections::many_shards(rig)),
        "after-import" => |rig| Box::pin(projections::after_import(rig)),
        "after-rollback" => |rig| Box::pin(projections::after_rollback(rig)),
        "older-build" => |rig| Box::pin(projections::beside_an_older_build(rig)),
        "rollout" => |rig| Box::pin(projections::rollout(rig)),
        "unreadable-event" => |rig| Box::pin(projections::unreadable_event(rig)),
        "removals" => |rig| Box::pin(projections::removals(rig)),
        "readers" => |rig| Box::pin(projections::readers(rig)),
        "broken" => |rig| Box::pin(projections::broken(rig)),
        _ => return None,
    })
}
