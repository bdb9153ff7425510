//! Waiting until a state meets a condition.

use std::time::Duration;

use regatta::always;
use regatta_entities::{QueryError, WaitError};
use tokio::time::{Instant, sleep};

use crate::kind::Kind;
use crate::simulated::rig::pad::{Do, Pad, note, tell};
use crate::simulated::rig::{Rig, ms};

/// Waits until the pad `k` has so many notes. Returns the error, if any, and the time that it took.
async fn wait(pads: &Kind<Pad>, notes: usize) -> (Option<WaitError>, Duration) {
    let begun = Instant::now();
    let waited = pads.wait_until("k", |pad| pad.notes.len() == notes).await;
    (waited.err(), begun.elapsed())
}

fn ends(waited: (Option<WaitError>, Duration), error: Option<WaitError>, from_ms: u64, to_ms: u64) {
    let is_right = waited.0 == error && (ms(from_ms)..=ms(to_ms)).contains(&waited.1);
    always!(
        is_right,
        "a wait ends when it should",
        "{waited:?} instead of {error:?} in {from_ms} to {to_ms} ms"
    );
}

pub(super) async fn conditions(rig: Rig) {
    let pads = rig.host::<Pad>(|it| it).await;
    ends(wait(&pads, 0).await, None, 0, 30);
    ends(wait(&pads.with_timeout(ms(2_000)), 1).await, Some(WaitError::TimedOut), 2_000, 2_030);
    let bad_key = pads.wait_until("", |_| true).await.err();
    same!(bad_key, Some(WaitError::Query(QueryError::BadKey(0))), "a wait refuses a bad key");

    // Each of these happens after a second. A note is emitted, and a deletion is not.
    tell(&pads, "k", Do::Later(note("a").into())).await;
    ends(wait(&pads, 1).await, None, 970, 1_050);
    tell(&pads, "k", Do::Later(Do::Delete.into())).await;
    ends(wait(&pads, 0).await, None, 970, 1_450);

    rig.store.set_away(true);
    let (error, _) = wait(&pads.with_timeout(ms(1_000)), 0).await;
    let has_cause = matches!(error, Some(WaitError::Query(QueryError::Unavailable(_))));
    always!(has_cause, "a wait tells why it could not read", "{error:?}");
    let mend = async {
        sleep(ms(2_000)).await;
        rig.store.set_away(false);
    };
    ends(tokio::join!(wait(&pads, 0), mend).0, None, 2_000, 2_500);
}

/// Seven nodes, so that a majority stays.
pub(super) async fn departures(rig: Rig) {
    let host_on = async |node| rig.host_on(node, rig.hosting::<Pad>(node)).await;
    let pads = rig.caller::<Pad>().with_timeout(ms(30_000));
    host_on(1).await;
    tell(&pads, "k", Do::Read).await;

    // The only host, which has the shard and answers the wait, is replaced twice.
    let replace = async {
        sleep(ms(1_000)).await;
        host_on(2).await;
        rig.nodes[1].leave(ms(5_000)).await;
        sleep(ms(1_000)).await;
        rig.nodes[2].shutdown();
        host_on(3).await;
        tell(&pads, "k", note("a")).await;
    };
    ends(tokio::join!(wait(&pads, 1), replace).0, None, 2_000, 15_000);

    // The node that waits leaves. One wait has its result two seconds later, and the other never.
    host_on(4).await;
    let leaving = Kind::<Pad>::new(rig.nodes[3].runtime()).with_timeout(ms(60_000));
    let leave = async {
        sleep(ms(1_000)).await;
        let left = rig.nodes[3].leave(ms(25_000));
        sleep(ms(2_000)).await;
        tell(&pads, "k", note("b")).await;
        always!(left.await.is_complete(), "a wait does not keep its node until the deadline");
    };
    let (met, unmet, ()) = tokio::join!(wait(&leaving, 2), wait(&leaving, 3), leave);
    ends(met, None, 3_000, 3_500);
    ends(unmet, Some(WaitError::Leaving), 3_000, 7_500);
}
