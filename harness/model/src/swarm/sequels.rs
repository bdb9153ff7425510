//! What follows an act. Acts that are drawn one by one rarely race with each other, so an act is often followed by its undoing, by
//! a rival's act, by a fault, or by the end of either side, in any order.

use crate::dice::Dice;
use crate::trace::{Act, Ending, How, Via};

/// One part of a sequel. Roles are indices.
#[derive(Clone)]
pub(super) enum Move {
    Act(usize, Act),
    /// An act of any topic, by one role and with another.
    Between(usize, usize),
    /// A fault between the nodes of the latest two roles.
    Fault,
    /// A short pause.
    Gap,
}

/// The sequel of an act by the role `actor`, which is called `name`, with the role `other`.
pub(super) fn draw(
    dice: &mut Dice,
    act: &Act,
    name: &str,
    (actor, other): (usize, usize),
    reason: Ending,
) -> Vec<Move> {
    let mut moves = Vec::new();
    if dice.happens(0.7) {
        moves.push(Move::Gap);
    }
    if dice.happens(0.25) {
        moves.push(Move::Act(actor, Act::Ignore { ms: dice.spread(100..=3_000) }));
    }
    if dice.happens(0.3) {
        moves.push(Move::Fault);
    }
    // The actor's next acts queue, and then leave its node together.
    if dice.happens(0.3) {
        moves.push(Move::Act(actor, Act::Wait { ms: 1 }));
    }

    let racers = [
        (0.6, undoing(act).map(|act| Move::Act(actor, act))),
        (0.7, rival(dice, act, name).map(|act| Move::Act(other, act))),
        (if undoing(act).is_some() { 0.5 } else { 0.1 }, Some(Move::Act(other, Act::End { reason }))),
        (0.1, Some(Move::Act(actor, Act::End { reason }))),
        (0.5, Some(Move::Between(actor, other))),
        (0.3, Some(Move::Between(actor, other))),
        (0.3, Some(Move::Between(other, actor))),
    ];
    let mut racers: Vec<Move> =
        racers.into_iter().filter(|(chance, _)| dice.happens(*chance)).filter_map(|(_, it)| it).collect();
    dice.shuffle(&mut racers);

    for racer in racers {
        let is_undone = matches!(&racer, Move::Act(_, its) if Some(its) == undoing(act).as_ref());
        moves.push(racer);
        if is_undone && dice.happens(0.3) {
            moves.push(Move::Act(actor, act.clone()));
        }
        if dice.happens(0.35) {
            moves.push(Move::Gap);
        }
    }
    moves
}

/// The node of either side leaves while the act is under way.
pub(super) fn departure(dice: &mut Dice, (actor, other): (usize, usize)) -> Move {
    let timeout_ms = dice.pick(&[None, Some(100), Some(3_000), Some(3_000)]);
    Move::Act(dice.pick(&[actor, other]), Act::Leave { timeout_ms, runtime_first: false })
}

fn undoing(act: &Act) -> Option<Act> {
    Some(match act.clone() {
        Act::Link { to, via } => Act::Unlink { to, via },
        Act::Monitor { .. } | Act::Spawn(_) => Act::Demonitor { oldest: false },
        Act::Timer { .. } => Act::Cancel,
        Act::Alias { .. } => Act::Unalias,
        Act::Register { name } => Act::Unregister { name },
        Act::Claim { name, .. } | Act::Confirm { name, .. } => Act::Release { name },
        Act::Join { group } => Act::Part { group },
        Act::Ignore { .. } => Act::Receive { selective: false },
        _ => return None,
    })
}

/// What the other side does to meet an act of the role `name`.
fn rival(dice: &mut Dice, act: &Act, name: &str) -> Option<Act> {
    let to = name.to_owned();
    let mut send = |via| Act::Send {
        to: to.clone(),
        via,
        how: How::Plain,
        bytes: 0,
        more: dice.pick(&[0, 1, 4]),
        timeout_ms: None,
    };
    Some(match act {
        Act::Register { .. } | Act::Claim { .. } | Act::Confirm { .. } => act.clone(),
        Act::Alias { .. } => send(Via::Alias),
        Act::Monitor { .. } | Act::Ignore { .. } | Act::Receive { .. } | Act::Wait { .. } => send(Via::Pid),
        Act::Link { .. } if dice.happens(0.3) => Act::Link { to, via: Via::Pid },
        Act::Join { group } => Act::Broadcast { group: *group, bytes: 0 },
        _ => return None,
    })
}
