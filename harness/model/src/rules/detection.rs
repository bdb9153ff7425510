//! Failure detection: neither without silence, nor sooner or later than promised.

use super::{Rule, Verdict};
use crate::facts::{Facts, MS, NEVER, Node, SECOND, Span, Time, shown};
use crate::trace::Change;

/// Silence after which a node is suspected, after which it is down if all others agree, and after which its connection has ended.
const SUSPECT_AFTER: Time = 2 * SECOND;
pub(super) const DENIED_AFTER: Time = 3 * SECOND;
const LOST_AFTER: Time = 4 * SECOND;
pub(super) const HEARTBEAT: Time = 500 * MS;

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    for (here, peer) in facts.pairs() {
        check_alarms(facts, here, peer, verdict);
        check_haste(facts, here, peer, verdict);
        check_silence(facts, here, peer, verdict);
        if here.is_full() && peer.is_full() {
            check_downs(facts, here, peer, verdict);
            check_crash(facts, here, peer, verdict);
        }
    }
}

fn check_alarms(facts: &Facts<'_>, here: &Node<'_>, peer: &Node<'_>, verdict: &mut Verdict) {
    for event in here.events.iter().filter(|it| it.peer == peer.id && it.change != Change::Trusted) {
        let was_connected = here.connections_to(peer.id).any(|it| it.from < event.at && event.at <= it.until);
        let both_run = here.just_after(event.at) < here.life.until.min(peer.life.until);
        if was_connected && both_run && facts.keep_in_touch(here, peer, Span::before(event.at, LOST_AFTER)) {
            verdict.broken(
                Rule::NoFalseAlarm,
                format!("at {}, {here} reported {peer} as {:?}", shown(event.at), event.change),
            );
        }
    }
}

/// A fault excuses a suspicion only once it has lasted, and a node that was paused waits anew.
fn check_haste(facts: &Facts<'_>, here: &Node<'_>, peer: &Node<'_>, verdict: &mut Verdict) {
    let suspicions = here.events.iter().filter(|it| it.peer == peer.id && it.change == Change::Suspect);
    for event in suspicions.filter(|it| it.at < here.life.until) {
        // A heartbeat was sent in this time.
        let silence = Span::before(event.at, SUSPECT_AFTER);
        let beat = Span::new(silence.from, silence.from + HEARTBEAT + grace(facts));
        let was_heard = facts.is_steady(here, peer, beat) && facts.is_unhindered(here, peer, beat);

        let has_woken = here.stalls.iter().any(|pause| {
            pause.length() > 2 * HEARTBEAT + 10 * MS
                && here.connection_during(peer.id, Span::at(pause.from)).is_some()
                && Span::new(silence.from + 10 * MS, event.at).covers(Span::at(pause.until))
        });
        if was_heard || has_woken {
            verdict.broken(Rule::NoHaste, format!("at {}, {here} suspected {peer}", shown(event.at)));
        }
    }
}

fn check_silence(facts: &Facts<'_>, here: &Node<'_>, peer: &Node<'_>, verdict: &mut Verdict) {
    let verdicts = here.verdicts(peer.id);
    let killed = peer.killed.map(|at| Span::new(at, NEVER));

    for silence in facts.cuts(peer, here).iter().copied().chain(killed) {
        let state_after = |length: Time| {
            let time = silence.from + length;
            let is_judged = time < silence.until.min(here.life.until)
                && !here.may_be_patient(Span::new(silence.from, time))
                && !facts.is_impaired(here, peer, Span::before(time, 2 * length))
                && here.connection_during(peer.id, Span::at(silence.from)).is_some();
            verdicts.at(time).filter(|_| is_judged)
        };
        let mut broken = |rule, state: &Change, length: Time| {
            let silent = format!("{peer} was silent from {} on", shown(silence.from));
            verdict.broken(rule, format!("{silent}, and {} later {here} had it as {state:?}", shown(length)));
        };

        // Damaged packets count until the next heartbeat.
        let grace = HEARTBEAT + grace(facts);
        if let Some(state @ (Change::Up | Change::Trusted)) = state_after(SUSPECT_AFTER + grace) {
            broken(Rule::SilenceIsNoticed, state, SUSPECT_AFTER + grace);
        }
        if let Some(state @ Change::Suspect) = state_after(LOST_AFTER + grace) {
            broken(Rule::SilenceIsNoticed, state, LOST_AFTER + grace);
        }

        let long = Span::new(silence.from, silence.from + 2 * LOST_AFTER);
        let others = || facts.nodes.iter().filter(|it| it.file.name != peer.file.name);
        let is_unheard = Some(silence) == killed
            || others().all(|it| facts.cuts(peer, it).iter().any(|cut| cut.covers(long)));
        let can_agree = others()
            .all(|one| !one.may_be_patient(long) && others().all(|other| facts.is_calm(one, other, long)));
        if let Some(state @ Change::Unreachable) = state_after(long.length())
            && is_unheard
            && can_agree
            && facts.knows_all_nodes()
        {
            broken(Rule::SilentIsDown, state, long.length());
        }
    }
}

/// In a full mesh without another fault, all nodes that are asked about a crashed one answer at once.
fn check_crash(facts: &Facts<'_>, here: &Node<'_>, peer: &Node<'_>, verdict: &mut Verdict) {
    let Some(killed) = peer.killed.filter(|_| facts.leave_of(peer).is_none()) else { return };
    let before = Span::before(peer.life.until.saturating_sub(MS), 2 * SECOND);
    let span = Span::new(before.from, killed + DENIED_AFTER + grace(facts));

    let others: Vec<_> = facts.nodes.iter().filter(|it| it.id != peer.id && it.life.overlaps(span)).collect();
    let answers = |other: &&Node<'_>| {
        other.is_full()
            && facts.is_steady(other, peer, before)
            && facts.is_unhindered(other, peer, before)
            && facts.is_steady(here, other, span)
            && (other.id == here.id || facts.is_unhindered(here, other, span))
    };
    let is_judged = others.len() >= 2
        && others.len() + 1 == facts.run.scenario.nodes.len()
        && others.iter().all(answers)
        && !here.may_be_patient(span);

    let verdicts = here.verdicts(peer.id);
    if let Some(state) = verdicts.at(span.until).filter(|state| is_judged && **state != Change::Down) {
        let crashed = format!("{peer} crashed at {}", shown(killed));
        verdict.broken(
            Rule::SilentIsDown,
            format!("{crashed}, and at {} {here} had it as {state:?}", shown(span.until)),
        );
    }
}

/// A node that another member has heard all along is only unreachable.
fn check_downs(facts: &Facts<'_>, here: &Node<'_>, peer: &Node<'_>, verdict: &mut Verdict) {
    for event in here.events.iter().filter(|it| it.peer == peer.id && it.change == Change::Down) {
        let lately = Span::before(event.at, 2 * LOST_AFTER);
        let hears_both = |third: &&Node<'_>| {
            third.is_full()
                && [here, peer].iter().all(|it| {
                    it.id != third.id
                        && facts.is_steady(third, it, lately)
                        && facts.keep_in_touch(third, it, lately)
                })
        };
        if let Some(third) = facts.nodes.iter().find(hears_both) {
            verdict.broken(
                Rule::HeardIsNotDown,
                format!("at {}, {here} reported {peer} as Down, and {third} heard both", shown(event.at)),
            );
        }
    }
}

/// For packets that are on their way, perhaps in the queue of a narrow path, and for the timer of the detector.
fn grace(facts: &Facts<'_>) -> Time {
    let is_narrow = facts.time_for(1_000) > 0;
    facts.round_trip() + if is_narrow { 250 * MS } else { 50 * MS }
}
