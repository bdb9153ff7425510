//! Effects: their attempts, pauses, deadline and concurrency.

use std::sync::atomic::Ordering::Relaxed;

use regatta::always;
use regatta_entities::store::OutboxStore;
use tokio::time::sleep;

use crate::simulated::rig::mail::{Attempts, take_counts, with_mail};
use crate::simulated::rig::pad::{Do, Mail, Pad, has_notes, tell};
use crate::simulated::rig::{Rig, ms};

pub(super) async fn attempts(mut rig: Rig) {
    // The concurrency is that of one host, so all keys must be on one.
    rig.shards = 1;
    let attempts = Attempts::default();
    let pads = rig.host_with::<Pad>(|it| with_mail(it, &attempts)).await;

    tell(&pads, "third", Do::Mail(Mail::FailsUntil(3))).await;
    has_notes(&pads, "third", "3", 5_200).await;
    let pauses: Vec<_> = attempts.lock().windows(2).map(|two| (two[1].1 - two[0].1).as_millis()).collect();
    always!(
        matches!(pauses[..], [750..2_050, 1_500..3_050]),
        "the pause between attempts doubles",
        "{pauses:?}"
    );
    same!(take_counts(&attempts), [3, 1], "the attempts of an effect share a key, and no others do");
    rig.reports("the effect `mail` fails: for the pad `third`: no mail for third").await;

    let keys = ["a", "a", "a", "b", "b", "b", "b"];
    for key in keys {
        tell(&pads.with_timeout(ms(20)), key, Do::Mail(Mail::Takes(ms(1_500)))).await;
    }
    sleep(ms(1_300)).await;
    same!(attempts.lock().len(), 3, "effects keep their concurrency");
    has_notes(&pads, "b", "1,1,1,1", 4_800).await;
    has_notes(&pads, "a", "1,1,1", 0).await;
    same!(take_counts(&attempts), [7, 7], "the attempts of an effect share a key, and no others do");

    tell(&pads, "lost", Do::Mail(Mail::Takes(ms(100)))).await;
    sleep(ms(50)).await;
    rig.store.set_away(true);
    sleep(ms(100)).await;
    rig.store.set_away(false);
    rig.faults.loses_reply.store(true, Relaxed);
    sleep(ms(3_000)).await;
    has_notes(&pads, "lost", "1", 0).await;
    same!(take_counts(&attempts), [2, 1], "an effect whose result is lost runs again");

    tell(&pads, "never", Do::Mail(Mail::FailsUntil(99))).await;
    tell(&pads, "hangs", Do::Mail(Mail::Takes(ms(3_600_000)))).await;
    tell(&pads, "quick", Do::Mail(Mail::FailsUntil(0))).await;
    has_notes(&pads, "quick", "1", 20).await;
    sleep(ms(13_100)).await;
    for (key, reason) in [("never", "no mail for never"), ("hangs", "it has not finished within 2s")] {
        // The poll may find the last retry only after the deadline.
        let notes = pads.call(key, Do::Read).await.expect("a reply");
        always!(notes == reason || notes == TOO_LATE, "an effect is given up at its deadline", "{notes}");
    }

    take_counts(&attempts);
    tell(&pads, "late", Do::Mail(Mail::Takes(ms(100)))).await;
    sleep(ms(50)).await;
    rig.store.set_away(true);
    sleep(ms(10_000)).await;
    rig.store.set_away(false);
    has_notes(&pads, "late", TOO_LATE, 3_000).await;
    same!(take_counts(&attempts), [1, 1], "no attempt begins after the deadline");
    same!(rig.store.backlog(9).await, Ok(0), "an effect with a result leaves no row");
}

const TOO_LATE: &str = "its deadline has passed while it waited";
