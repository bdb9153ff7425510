//! Calls with an id of their caller, and timers with data.

use std::sync::atomic::Ordering::Relaxed;

use futures_util::future::join_all;
use regatta_entities::Cause;
use tokio::time::sleep;

use crate::simulated::rig::pad::{Do, Pad, has_notes, has_text, note, tell};
use crate::simulated::rig::{Rig, ms};

pub(super) async fn once(mut rig: Rig) {
    let idle = ms(rig.pick(&[4, 60_000]));
    let pads = rig.host::<Pad>(move |it| it.idle_timeout(idle).reads_on_lease()).await;
    let once = async |key: &str, id: &str, order| {
        pads.call_once(key, id, order).await.map_err(|it| it.cause().clone())
    };

    has_text(&once("k", "id", Do::NotePicky("x".to_owned())).await, "0 bytes");
    rig.faults.loses_reply.store(rig.random.happens(0.5), Relaxed);
    let mut replies = join_all((0..5).map(|_| once("k", "id", note("first")))).await;
    replies.push(once("k", "read", Do::Read).await);

    // More than an entity's record remembers.
    for _ in 0..40 {
        tell(&pads, "k", note("other")).await;
    }
    tell(&pads, "k", Do::Delete).await;
    replies.push(once("k", "id", note("first")).await);
    replies.push(once("k", "read", Do::Read).await);
    same!(replies, vec![Ok("first".to_owned()); 8], "a call with a known id gets the first reply");
    has_notes(&pads, "k", "", 0).await;

    same!(once("k", "id", note("second")).await, Err(Cause::IdReused), "an id belongs to one request");
    same!(once("ki", "d", note("second")).await, Ok("second".to_owned()), "an id belongs to one entity");
    for bytes in [0, 513] {
        same!(once("k", &"i".repeat(bytes), Do::Read).await, Err(Cause::BadId(bytes)), "an id has a bound");
    }

    for (key, data) in [("with", Some("new")), ("without", None)] {
        tell(&pads, key, Do::Remind(Some("old".to_owned()))).await;
        tell(&pads, key, Do::Remind(data.map(str::to_owned))).await;
        sleep(ms(1_020)).await;
        has_notes(&pads, key, data.unwrap_or("no data"), 0).await;
    }
}
