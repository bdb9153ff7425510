//! An outbox in an export.

use std::io::Cursor;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use regatta_entities::store::{Simulated, Store};
use regatta_entities::transfer::{export, import};
use regatta_entities::{QueryError, Start};
use tokio::time::sleep;

use crate::simulated::rig::mail::{Attempts, take_counts, with_mail};
use crate::simulated::rig::pad::{Do, Mail, Pad, events, has_notes, has_text, note, send, tell};
use crate::simulated::rig::{Rig, ms};

pub(super) async fn exports(mut rig: Rig) {
    let last = rig.nodes.len() - 1;
    let attempts = Attempts::default();
    let pads = rig.caller::<Pad>();
    rig.host_on(last, with_mail(rig.hosting::<Pad>(last), &attempts)).await;

    let cursor = pads.feed(Start::Now).await.expect("a feed").cursor();
    let first_reply = pads.call_once("once", "id", note("once")).await;
    tell(&pads, "a", send("k", [Do::NotePicky("1".to_owned()), note(2)])).await;
    tell(&pads, "mail", Do::Mail(Mail::FailsUntil(2))).await;
    sleep(ms(50)).await;
    rig.nodes[last].leave(ms(2_000)).await;

    let mut lines = Vec::new();
    export(&rig.store, "pad", &mut lines).await.expect("it is exported");
    let lines = String::from_utf8(lines).expect("JSON");
    let new = Arc::<Simulated>::default();
    let row = lines.split_inclusive('\n').find(|line| line.contains("regatta_messages")).expect("a message");
    for (damaged, reason) in [
        (lines.replace(row, ""), "counts other rows"),
        (lines.replace(row, &row.repeat(2)), "out of order"),
        (lines.replace("regatta_messages", "regatta_entities"), "unknown table"),
        (lines.replace("entities/2", "entities/1"), "the file has no outbox"),
    ] {
        has_text(&import(&new, "pad", None, Cursor::new(damaged)).await, reason);
    }

    let in_use = Simulated::default();
    in_use.open("cart", 1).await.expect("it opens");
    has_text(&import(&in_use, "pad", None, Cursor::new(&lines)).await, "the hosts of `cart` may not read");

    // The second stands for one after an interruption.
    let shards = rig.pick(&[rig.shards, 7]);
    for _ in 0..2 {
        import(&new, "pad", Some(shards), Cursor::new(&lines)).await.expect("it is imported");
    }
    let is_mended = Arc::new(AtomicBool::new(true));
    rig.host_on(
        0,
        with_mail(rig.hosting::<Pad>(0), &attempts).store(new).shards(shards).extension(is_mended),
    )
    .await;

    tell(&pads, "a", send("k", [note(3)])).await;
    has_notes(&pads, "k", "1,2,3", 2_500).await;
    has_notes(&pads, "mail", "2", 2_500).await;
    same!(take_counts(&attempts), [2, 1], "an effect keeps its key in an export");
    same!(pads.call_once("once", "id", note("once")).await, first_reply, "an export has the ids of requests");

    let count = events(&pads, Start::After(cursor)).await.map(|events| events.split(',').count());
    let expected = if shards == rig.shards { Ok(5) } else { Err(QueryError::Expired) };
    same!(count, expected, "cursors outlast an export unless the shards change");
}
