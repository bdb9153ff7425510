//! A process sends to itself, and receives in every way.

use std::time::Duration;

use regatta::actor::{MailboxLimits, OverflowPolicy, SpawnOptions};
use regatta::{Context, Received};
use tokio::sync::oneshot;

use crate::checks::{Mismatch, expect, number_of};
use crate::dice::Dice;

const OPERATIONS: u8 = 60;

pub(super) async fn run(mut dice: Dice, context: Context) -> Result<(), Mismatch> {
    let limits = MailboxLimits {
        messages_max: dice.pick(&[3, 6, 100]),
        bytes_max: dice.pick(&[30, 10_000]),
        policy: dice.pick(&[OverflowPolicy::Reject, OverflowPolicy::DropNewest]),
    };
    let (done, result) = oneshot::channel();
    let options = SpawnOptions { mailbox: Some(limits), ..SpawnOptions::default() };
    context.runtime().spawn_with(options, move |context| async move {
        let _drill_has_ended = done.send(operate(dice, context, limits).await);
    });
    result.await.unwrap_or_else(|_| expect("the process lives", false, true))
}

async fn operate(mut dice: Dice, mut context: Context, limits: MailboxLimits) -> Result<(), Mismatch> {
    let mut queue: Vec<Vec<u8>> = Vec::new();
    // The latest two, each with the first number that is behind it.
    let mut markers = [(context.receive_marker(), 0); 2];

    for number in 0..OPERATIONS {
        let remainder = dice.below(3) as u8;
        let wanted = |received: &Received| number_of(received).is_some_and(|it| it % 3 != remainder);
        let (marker, marked) = dice.pick(&markers);

        let (what, received, place) = match dice.below(10) {
            0..=4 => {
                send(&context, vec![number; dice.within(1..=10) as usize], &mut queue, limits)?;
                continue;
            }
            5 => {
                markers = [markers[1], (context.receive_marker(), number)];
                continue;
            }
            6 => ("`recv`", context.recv_timeout(Duration::ZERO).await, (!queue.is_empty()).then_some(0)),
            7 => {
                let place = queue.iter().position(|body| body[0] % 3 != remainder);
                ("`recv_match`", context.recv_match_timeout(Duration::ZERO, wanted).await, place)
            }
            _ => {
                let place = queue.iter().position(|body| body[0] >= marked && body[0] % 3 != remainder);
                (
                    "`recv_match_after`",
                    context.recv_match_after_timeout(marker, Duration::ZERO, wanted).await,
                    place,
                )
            }
        };
        expect(what, received.as_ref().and_then(number_of), place.map(|place| queue.remove(place)[0]))?;
    }
    Ok(())
}

fn send(
    context: &Context,
    body: Vec<u8>,
    queue: &mut Vec<Vec<u8>>,
    limits: MailboxLimits,
) -> Result<(), Mismatch> {
    let bytes = queue.iter().map(Vec::len).sum::<usize>() + body.len();
    let has_room = (queue.len() as u64) < limits.messages_max && bytes as u64 <= limits.bytes_max;
    let is_accepted = context.try_send(context.pid(), body.clone()).is_ok();

    queue.extend(has_room.then_some(body));
    expect("a send is accepted", is_accepted, has_room || limits.policy == OverflowPolicy::DropNewest)
}
