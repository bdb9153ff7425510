//! The order and the delay of messages, while the store loses replies and locks a key.

use std::sync::atomic::Ordering::Relaxed;

use regatta_entities::store::OutboxStore;
use tokio::time::sleep;

use crate::simulated::rig::pad::{Do, Pad, has_notes, note, send, tell};
use crate::simulated::rig::{Rig, ms};
use crate::simulated::way::BAD;

pub(super) async fn order(mut rig: Rig) {
    let idle = ms(rig.pick(&[4, 60_000]));
    let pads = rig.host::<Pad>(move |it| it.idle_timeout(idle)).await;
    for key in ["a", "b", "\0", "a/b", &"ü".repeat(256)] {
        tell(&pads, "a", send(key, [note("hello")])).await;
        has_notes(&pads, key, "hello", 10).await;
    }
    tell(&pads, "asker", Do::Ask("b".to_owned(), Box::new(Do::Read))).await;
    has_notes(&pads, "asker", r#"Some("b") says hello to Read"#, 25).await;

    let count = rig.pick(&[2, 256, 300]);
    rig.faults.loses_reply.store(true, Relaxed);
    tell(&pads, "a", send("many", (0..count).map(note))).await;
    rig.faults.loses_reply.store(true, Relaxed);
    tell(&pads, "a", send("many", [note(count)])).await;
    has_notes(&pads, "many", &Vec::from_iter((0..=count).map(|it| it.to_string())).join(","), 1_500).await;

    rig.faults.is_locked.store(true, Relaxed);
    tell(&pads, "a", send(BAD, [note(1), note(2)])).await;
    tell(&pads, "a", send("free", [note(1)])).await;
    has_notes(&pads, "free", "1", 20).await;
    sleep(ms(1_500)).await;
    rig.faults.is_locked.store(false, Relaxed);
    has_notes(&pads, BAD, "1,2", 2_000).await;

    sleep(ms(11_500)).await;
    same!(rig.store.backlog(9).await, Ok(0), "a message that was handled leaves no row");
    rig.is_at_rest().await;
}
