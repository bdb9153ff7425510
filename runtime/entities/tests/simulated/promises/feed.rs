//! When a cursor expires, and when it does not.

use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::future::join_all;
use regatta_entities::store::Simulated;
use regatta_entities::transfer::{export, import};
use regatta_entities::{Cursor, QueryError, Start};
use tokio::time::sleep;

use crate::kind::Kind;
use crate::simulated::rig::pad::{Pad, drain, events, note, tell};
use crate::simulated::rig::{Rig, ms};

/// The events of a key behind a cursor.
async fn resume(pads: &Kind<Pad>, key: &str, cursor: &Cursor) -> Result<String, QueryError> {
    drain(&mut pads.feed_of(key, Start::After(cursor.clone())).await?).await
}

/// Emits an event of a key, and returns the cursor that a stream gives with it.
async fn last_id(pads: &Kind<Pad>, key: &str) -> Cursor {
    let mut stream = pads.feed_of(key, Start::Now).await.expect("a feed").into_stream();
    tell(pads, key, note("seen")).await;
    stream.next().await.expect("it goes on").expect("an event").1
}

async fn note_each(pads: &Kind<Pad>, keys: impl IntoIterator<Item = impl ToString>) {
    join_all(keys.into_iter().map(async |key| tell(pads, &key.to_string(), note("more")).await)).await;
}

pub(super) async fn restore(rig: Rig) {
    let pads = rig.caller::<Pad>();
    let hosting = |node| rig.hosting::<Pad>(node).shards(4).set(|it| it.feed_retention(ms(600_000), 60));
    rig.host_on(2, hosting(2)).await;
    note_each(&pads, 0..20).await;
    let kept = pads.feed(Start::Now).await.expect("a feed").cursor();
    let mut backup = Vec::new();
    export(&rig.store, "pad", &mut backup).await.expect("it is exported");

    // Only one shard loses an event. Two of the readers of its key have seen no event.
    let streamed = last_id(&pads, "0").await;
    let of_kind = pads.feed(Start::Now).await.expect("a feed").cursor();
    let of_key = pads.feed_of("0", Start::Now).await.expect("a feed").cursor();
    let watched = pads.watch("0").await.expect("a state").1.cursor();
    rig.nodes[2].leave(ms(2_000)).await;

    let restored = Arc::<Simulated>::default();
    import(&restored, "pad", None, std::io::Cursor::new(backup)).await.expect("it is imported");
    rig.host_on(0, hosting(0).store(restored)).await;

    // The second time, new events have taken the numbers of the lost ones.
    for expected in ["", "0:more"] {
        let expired = Err(QueryError::Expired);
        let resumed = events(&pads, Start::After(of_kind.clone())).await;
        same!(resumed, expired, "a reader is told of a restore");
        for cursor in [&streamed, &of_key, &watched] {
            same!(resume(&pads, "0", cursor).await, expired, "a reader is told of a restore");
        }
        let resumed = events(&pads, Start::After(kept.clone())).await;
        same!(resumed, Ok(expected.to_owned()), "a cursor that has missed nothing does not expire");
        note_each(&pads, ["0"]).await;
    }

    // The events in the place of the lost one expire.
    note_each(&pads, (1..20).cycle().take(600)).await;
    sleep(ms(5_500)).await;
    same!(resume(&pads, "0", &streamed).await, Err(QueryError::Expired), "a reader is told of a restore");
}

pub(super) async fn quiet_key(rig: Rig) {
    let pads = rig.caller::<Pad>();
    let hosting = |node| rig.hosting::<Pad>(node).shards(1).set(|it| it.feed_retention(ms(600_000), 5));
    rig.host_on(2, hosting(2)).await;
    let quiet = last_id(&pads, "quiet").await;
    let missed = last_id(&pads, "missed").await;
    tell(&pads, "missed", note("unseen")).await;

    // Each owner of the shard lets events of a neighbour expire.
    let overtake = async || {
        note_each(&pads, ["busy"; 20]).await;
        sleep(ms(5_500)).await;
    };
    overtake().await;
    rig.nodes[2].leave(ms(2_000)).await;
    rig.host_on(0, hosting(0)).await;
    overtake().await;

    let resumed = resume(&pads, "quiet", &quiet).await;
    same!(resumed, Ok(String::new()), "a cursor that has missed nothing does not expire");
    same!(resume(&pads, "missed", &missed).await, Err(QueryError::Expired), "a gap is an error");

    tell(&pads, "quiet", note("next")).await;
    let resumed = resume(&pads, "quiet", &quiet).await;
    same!(resumed, Ok("quiet:next".to_owned()), "a cursor that has missed nothing does not expire");
    overtake().await;
    same!(resume(&pads, "quiet", &quiet).await, Err(QueryError::Expired), "a gap is an error");
}
