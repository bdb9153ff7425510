//! The limits on entities in memory, and on the calls that wait for them.

use futures_util::future::join_all;
use regatta::{CallError, always};
use regatta_entities::Cause;
use tokio::time::{Instant, sleep, sleep_until};

use crate::simulated::rig::purse::{Do, KIND, Purse};
use crate::simulated::rig::{Rig, failure, ms};

pub(super) async fn memory(mut rig: Rig) {
    rig.shards = 1;
    rig.has_store = rig.random.happens(0.5);
    let max = 1 + rig.random.below(5);
    let idle = ms(rig.pick(&[1_000, 2_400]));
    let purses =
        rig.host::<Purse>(move |it| it.entities_max(max).idle_timeout(idle)).await.with_timeout(ms(50));
    sleep(rig.random.up_to(idle)).await;

    for key in 0..max + 2 {
        let refusal = (key >= max && !rig.has_store).then_some((Cause::Overloaded, false));
        let result = purses.call(&key.to_string(), Do::Add).await;
        same!(failure(result), refusal, "only an entity with a store makes room");
        same!(rig.gauge("live").await, max.min(key + 1), "`entities_max` bounds the entities in memory");
    }

    sleep(idle / 2).await;
    same!(purses.call("0", Do::Add).await, Ok(2), "a call takes effect once");
    sleep(idle - ms(20)).await;
    same!(rig.gauge("live").await, 1, "an entity stays until it has been idle for `idle_timeout`");
    sleep(idle / 4 + ms(40)).await;
    same!(rig.gauge("live").await, 0, "an idle entity stops at most a quarter late");

    let kept = if rig.has_store { 2 } else { 0 };
    same!(purses.call("0", Do::Read).await, Ok(kept), "only a store keeps the state of a stopped entity");
    let slow = purses.with_timeout(3 * idle).call("0", Do::Linger(2 * idle)).await;
    same!(slow, Ok(kept + 1), "an entity in a handler is not idle");
}

/// Calls of 8 MiB wait for a host that never comes.
pub(super) async fn callers(rig: Rig) {
    let purses = rig.caller::<Purse>().with_timeout(ms(20));
    let calls = (0..9).map(|_| purses.call("k", Do::Keep("x".repeat((8 << 20) - 1_024))));
    for (waiting, result) in join_all(calls).await.into_iter().enumerate() {
        let cause = if waiting < 8 { Cause::NoHost(KIND) } else { Cause::Overloaded };
        same!(failure(result), Some((cause, false)), "64 MiB of calls may wait, with 1 KiB for each");
    }
}

/// One handler waits for 8 s, with more calls behind it than its queue takes.
pub(super) async fn queues(mut rig: Rig) {
    rig.has_store = rig.random.happens(0.7);
    let share = rig.pick(&[4 << 10, 16 << 10]);
    // A lower setting counts as 64 KiB.
    let bytes_max = if share == 4 << 10 { 0 } else { 16 * share };
    let purses = rig.host::<Purse>(move |it| it.queued_bytes_max(bytes_max)).await;
    let hasty = purses.with_timeout(ms(100));
    let begun = Instant::now();

    let beside = async {
        sleep(ms(50)).await;
        let flood = (0..8).map(|_| hasty.call("slow", Do::Keep("x".repeat(share as usize / 4))));
        let failures: Vec<_> = join_all(flood).await.into_iter().filter_map(failure).collect();
        let taken = failures.iter().filter(|it| **it == (Cause::Call(CallError::Timeout), true)).count();
        let refused = failures.iter().filter(|it| **it == (Cause::Overloaded, false)).count();
        always!(
            (3..=4).contains(&taken) && taken + refused == 8,
            "a key has a sixteenth of the bytes",
            "{failures:?}"
        );

        let bytes = rig.gauge("queued_bytes").await;
        always!((share..2 * share).contains(&bytes), "queued calls are counted", "{bytes} of {share}");
        same!(hasty.call("other", Do::Add).await, Ok(1), "a key in trouble holds up no other");
        rig.reports("takes no more").await;

        sleep_until(begun + ms(4_500)).await;
        same!(rig.concerns().await.find("one handler"), None, "a handler may wait for 5 s");
        let report = rig.show("slow").await;
        same!(report.queue, 1 + taken as u64, "an operator sees the queue");
        same!(
            report.handler_ns.map(|ns| ns / 1_000_000_000),
            Some(4),
            "an operator sees a handler that waits"
        );
        sleep_until(begun + ms(6_500)).await;
        rig.reports("`slow` has been in one handler for").await;
    };
    let (slow, ()) = tokio::join!(biased; purses.call("slow", Do::Linger(ms(8_000))), beside);
    same!(slow, Ok(1), "a call takes effect once");
    same!(purses.call("slow", Do::Read).await, Ok(1), "calls whose callers have given up are dropped");

    sleep_until(begun + ms(11_500)).await;
    rig.is_at_rest().await;
}
