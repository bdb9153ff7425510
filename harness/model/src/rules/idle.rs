//! A connection at rest. A repair that never ends hides its cause from all other rules, and shows only as traffic.

use super::detection::HEARTBEAT;
use super::{Rule, Verdict};
use crate::facts::{Facts, MS, Node, SECOND, Span, Time, shown};
use crate::trace::{Act, Meter};

/// News and their repairs have spread when nothing has happened for so long.
const SETTLES: Time = 2 * SECOND;
/// A heartbeat, the acknowledgement of one, and their headers.
const BYTES_PER_BEAT: u64 = 130;
const PROBING_ROUND_TRIPS: u64 = 60;

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    for (here, peer) in facts.pairs() {
        let meters: Vec<_> = here.meters.iter().filter(|(_, meter)| meter.peer == peer.pid()).collect();
        for [(from, before), (until, after)] in meters.array_windows() {
            let span = Span::new(*from, *until);
            let Some(flaw) = flaw(facts, here, peer, span, before, after) else { continue };
            if is_at_rest(facts, here, peer, span) {
                let connection = format!("at {}, the connection of {here} to {peer}", shown(*until));
                return verdict.broken(Rule::Idle, format!("{connection} {flaw}\n{before:?}\n{after:?}"));
            }
        }
    }
}

fn flaw(
    facts: &Facts<'_>,
    here: &Node<'_>,
    peer: &Node<'_>,
    span: Span,
    before: &Meter,
    after: &Meter,
) -> Option<&'static str> {
    let beats = span.length() / HEARTBEAT;
    let so_far = Span::new(0, span.until);
    // QUIC probes the size of packets in the first round trips, and again after a loss.
    let is_untouched =
        facts.is_steady(here, peer, Span::before(span.from, PROBING_ROUND_TRIPS * facts.round_trip()))
            && facts.is_clean(here, peer, so_far)
            && !facts.is_throttled(here, peer, span.until)
            && facts.time_for(1_000) == 0;
    let is_far = facts.round_trip() >= 5 * MS && facts.run.scenario.network.paths.is_empty();

    let flaws = [
        (after.queued_bytes > 0, "had bytes queued"),
        (after.sent_packets + 1 < before.sent_packets + beats, "lacked heartbeats"),
        (
            is_untouched && after.sent_bytes > before.sent_bytes + (beats + 1) * BYTES_PER_BEAT,
            "carried more than heartbeats",
        ),
        (is_untouched && is_far && after.lanes != 16, "had few lanes on a far path"),
    ];
    flaws.into_iter().find(|(is_so, _)| *is_so).map(|(_, flaw)| flaw)
}

fn is_at_rest(facts: &Facts<'_>, here: &Node<'_>, peer: &Node<'_>, span: Span) -> bool {
    let lately = Span::new(span.from.saturating_sub(SETTLES), span.until);
    let is_recent = |at: Time| lately.covers(Span::at(at));

    let mut acts = facts.ops.iter().filter(|op| op.span.from < span.until);
    let has_work = acts.any(|op| match op.act {
        Act::Confirm { .. }
        | Act::Stand { .. }
        | Act::Place { .. }
        | Act::Combine(_)
        | Act::Timer { .. }
        | Act::Drill { .. } => true,
        _ => op.span.overlaps(lately),
    });
    let has_news = facts.nodes.iter().flat_map(|node| &node.events).any(|event| is_recent(event.at))
        || facts
            .processes
            .values()
            .any(|it| is_recent(it.life.until) || it.got.iter().any(|(at, _)| is_recent(*at)));

    !has_work
        && !has_news
        && facts.is_steady(here, peer, lately)
        && facts.is_unhindered(here, peer, lately)
        && facts.pairs().all(|(one, other)| facts.is_calm(one, other, lately))
}
