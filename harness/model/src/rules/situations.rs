//! The situations that exploration should reach. One that is never reached shows a rule that has nothing to judge.

use regatta::ExitReason;
use regatta::instrument::{self, Site};

use super::{busy, claims};
use crate::facts::{Facts, MOMENT};
use crate::trace::{Act, Answer, Change, Entry, Failure, How, Kind};

pub(super) fn note(facts: &Facts<'_>) {
    let fails = |failure: Failure| facts.ops.iter().any(|op| op.failure() == Some(&failure));
    sometimes(fails(Failure::MailboxFull), "a mailbox is full");
    sometimes(fails(Failure::Busy), "a connection is full");
    sometimes(fails(Failure::TooLarge), "a message is too large");
    sometimes(fails(Failure::StaleIncarnation), "a pid is older than its node");
    sometimes(fails(Failure::ConnectionLost), "a call loses its connection");
    sometimes(fails(Failure::NoQuorum), "a confirmed name finds no majority");

    let mut waiting = facts
        .ops
        .iter()
        .filter(|op| matches!(op.act, Act::Send { how: How::Plain, .. }) && op.span.length() > MOMENT);
    sometimes(waiting.clone().any(|op| op.has_succeeded()), "a send waits for room");
    sometimes(waiting.any(|op| op.was_refused()), "a send that waits loses its connection");

    sometimes(busy::has_judged_beside_a_flood(facts), "a small message passes a flood");

    let reports =
        |change| facts.nodes.iter().flat_map(|node| &node.events).any(|event| event.change == change);
    sometimes(reports(Change::Trusted), "a suspect is heard again");
    sometimes(reports(Change::Unreachable), "a node is unreachable");
    sometimes(reports(Change::Left), "a node leaves");

    let gets = |is_it: fn(&Entry) -> bool| {
        facts.processes.values().flat_map(|it| &it.got).any(|(_, entry)| is_it(entry))
    };
    sometimes(
        gets(|it| matches!(it, Entry::Down { reason: ExitReason::NoConnection, .. })),
        "a monitor loses its connection",
    );
    sometimes(gets(|it| matches!(it, Entry::Exit { .. })), "an exit is trapped");
    sometimes(facts.nodes.iter().any(|node| node.leases_lost > 0), "a lease runs out");
    sometimes(claims::all(facts).iter().any(|claim| claim.lost_to.is_some()), "two nodes register one name");

    let is_late = |spawn| facts.op(spawn).is_some_and(|op| op.failure() == Some(&Failure::Timeout));
    let mut kinds = facts.processes.values().map(|process| &process.kind);
    sometimes(
        kinds.clone().any(|kind| matches!(kind, Kind::Spawned(spawn) if is_late(*spawn))),
        "a child starts after its deadline",
    );
    sometimes(
        kinds.by_ref().filter(|kind| matches!(kind, Kind::Unique { .. })).count() > 1,
        "a unique process is taken over",
    );

    let gives_up = |answer: &Answer| matches!(answer, Answer::Supervised { states: None, .. });
    sometimes(facts.ops.iter().filter_map(|op| op.answer.as_ref()).any(gives_up), "a supervisor gives up");
}

/// Like `sometimes!`, which would also list each situation as unreached when a file without the model is explored.
fn sometimes(holds: bool, name: &'static str) {
    if let Some(observer) = instrument::observer() {
        let site = Site { kind: instrument::Kind::Sometimes, name, file: file!(), line: line!() };
        observer.evaluated(site, holds);
    }
}
