//! Timers that are due together, some of them cancelled.

use std::time::Duration;

use regatta::Context;
use tokio::time::sleep;

use crate::checks::{Mismatch, drain, expect, number_of, settle};
use crate::dice::Dice;

const DELAYS_MS: &[u64] = &[2, 4, 6];

pub(super) async fn run(mut dice: Dice, mut context: Context) -> Result<(), Mismatch> {
    let runtime = context.runtime().clone();
    let mut pending = Vec::new();
    for number in 0..dice.within(2..=20) as u8 {
        let delay = Duration::from_millis(dice.pick(DELAYS_MS));
        pending.push((delay, number, runtime.send_after(context.pid(), vec![number], delay)));

        if dice.happens(0.3) {
            let (delay, _, timer) = pending.remove(dice.below(pending.len()));
            expect("`cancel_timer`", runtime.cancel_timer(timer), Some(delay))?;
            expect("a second `cancel_timer`", runtime.cancel_timer(timer), None)?;
        }
    }

    sleep(Duration::from_millis(10)).await;
    settle().await;
    pending.sort_by_key(|(delay, number, _)| (*delay, *number));
    let fired: Vec<_> = drain(&mut context).await.iter().filter_map(number_of).collect();
    expect("the timers that fired", fired, pending.iter().map(|(_, number, _)| *number).collect())?;
    for (.., timer) in pending {
        expect("`cancel_timer` after it has fired", runtime.cancel_timer(timer), None)?;
    }

    let receiver = runtime.spawn(|_| sleep(Duration::from_millis(3)));
    let interval = runtime.send_interval(receiver.pid(), vec![0], Duration::from_millis(1));
    let cancelled = runtime.send_interval(context.pid(), vec![0], Duration::from_millis(1));
    receiver.join().await;
    expect("`cancel_timer` of an interval that has ticked", runtime.cancel_timer(cancelled).is_some(), true)?;
    settle().await;
    settle().await;
    expect("an interval whose receiver has ended", runtime.cancel_timer(interval), None)
}
