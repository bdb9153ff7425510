//! Messages: mistakes, parking, and what floods and stuck receivers do to others.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use futures_util::future::join_all;
use regatta::always;
use regatta_console::{Command, Console};
use regatta_entities::store::{OutboxStore, Simulated, StoreId};
use regatta_entities::{Cause, Entities, EntitiesBuilder};
use tokio::time::sleep;

use crate::Counter;
use crate::simulated::rig::pad::{Do, Mail, Pad, has_notes, has_text, note, send, tell};
use crate::simulated::rig::{Rig, ms};

pub(super) async fn misuse(mut rig: Rig) {
    let pads = rig.host::<Pad>(|it| it.outbox().message_attempts(1)).await;
    for (order, reason) in [
        (Do::NotePicky("x".to_owned()), "sends to a pad whose key has 0 bytes"),
        (send(&"k".repeat(513), [Do::Read]), "whose key has 513 bytes"),
        (send("b", vec![Do::Read; 10_000]), "more into the outbox than `state_bytes_max`"),
        (note("x".repeat(256 << 10)), "emits an event of 262149 bytes"),
        (Do::Mail(Mail::FailsUntil(0)), "the effect `mail`, which has no function"),
        (Do::SendToCounter, "sends to `counter`, which has no outbox in its store"),
    ] {
        has_text(&pads.call("a", order).await, reason);
    }
    has_notes(&pads, "a", "", 0).await;
    same!(rig.store.backlog(9).await, Ok(0), "a handler that fails sends nothing");
    has_text(&Entities::<Counter>::builder().outbox().host(&rig.nodes[0]).await, "an outbox needs a store");

    if rig.random.happens(0.5) {
        let other = Simulated::default();
        other.set_id(StoreId(7));
        rig.host_on(0, rig.builder::<Counter>(0).store(other).outbox()).await;
        sleep(ms(500)).await;
        has_text(&pads.call("a", Do::SendToCounter).await, "give both kinds the same store");
    } else {
        rig.host_on(0, rig.builder::<Counter>(0).outbox()).await;
        tell(&pads, "a", Do::AskCounter).await;
        sleep(ms(2_000)).await;
        rig.reports("is parked: the pad `a` does not read the reply of `counter`").await;
    }
}

pub(super) async fn parking(rig: Rig) {
    let is_mended = Arc::<AtomicBool>::default();
    // A member may only operate on itself.
    rig.host_on(0, rig.builder::<Pad>(0).outbox().message_attempts(3).extension(is_mended.clone())).await;
    let pads = rig.caller();
    let picky = |text: &str| Do::NotePicky(text.to_owned());
    tell(&pads, "a", send("k", [note("a1"), picky("a2"), note("a3")])).await;
    tell(&pads, "b", send("k", [picky("b1")].into_iter().chain(vec![Do::Read; 600]).chain([note("b2")])))
        .await;
    tell(&pads, "c", send("k", [note("c1")])).await;
    has_notes(&pads, "k", "a1,c1", 30).await;
    tell(&pads, "d", send("k", vec![picky("d"); 1_100])).await;
    for key in 0..20 {
        tell(&pads, "a", send(&key.to_string(), [picky("x")])).await;
    }

    sleep(ms(1_500)).await;
    rig.reports("a message fails, and is tried again").await;
    has_text(&prompt(&rig, "entity parked pad").await, "no such message is parked");
    sleep(ms(4_500)).await;
    is_mended.store(true, Relaxed);
    sleep(ms(12_000)).await;
    rig.reports("see `entity parked pad`").await;
    same!(
        prompt(&rig, "entity parked pad --limit 30").await.matches("0 bytes").count(),
        23,
        "parked messages are listed"
    );
    has_text(&prompt(&rig, "entity parked pad/k --limit 1").await, "and more");

    has_text(&Command::parse("entity drop pad/k").err(), "--from");
    has_text(&prompt(&rig, "entity drop pad/k --from pad/c").await, "no such message is parked");
    has_text(&prompt(&rig, "entity drop pad/k --from pad/a --dry-run").await, "nothing was changed");
    has_notes(&pads, "k", "a1,c1", 0).await;
    prompt(&rig, "entity drop pad/k --from pad/b").await;
    has_notes(&pads, "k", "a1,c1,b2", 1_200).await;

    prompt(&rig, "entity drop pad/k --from pad/d --all").await;
    join_all([(); 2].map(|()| prompt(&rig, "entity retry pad/k"))).await;
    prompt(&rig, "entity retry pad --limit 30").await;
    sleep(ms(12_000)).await;
    has_notes(&pads, "k", "a1,c1,b2,a2,a3", 0).await;
    same!(rig.store.backlog(9).await, Ok(0), "a message that was handled leaves no row");
    rig.is_at_rest().await;
}

pub(super) async fn neighbours(rig: Rig) {
    let pads = rig.host::<Pad>(EntitiesBuilder::outbox).await;
    for key in 0..20 {
        tell(&pads, "a", send(&format!("stuck {key}"), vec![Do::Sleep(ms(3_600_000)); 256])).await;
        tell(&pads, "a", send(&format!("slow {key}"), vec![Do::Sleep(ms(400)); 256])).await;
    }
    tell(&pads, "a", send("flooded", vec![Do::Sleep(ms(5)); 2_000])).await;

    tell(&pads, "a", send("quiet", [note("beside")])).await;
    has_notes(&pads, "quiet", "beside", 15).await;
    tell(&pads, "b", send("flooded", [note("behind")])).await;
    has_notes(&pads, "flooded", "behind", 1_500).await;
    tell(&pads, "0", send("flooded", [note("before")])).await;
    has_notes(&pads, "flooded", "behind,before", 1_500).await;

    let call = pads.with_timeout(ms(50)).call("flooded", Do::Read).await;
    same!(call.err(), None, "calls pass between the messages of a flood");

    // They take ten seconds, and each lies ahead of those that were handled.
    let senders = Vec::from_iter((100..600).map(|number| format!("order {number}")));
    join_all(senders.iter().map(|key| tell(&pads, key, send("stock", [Do::Sleep(ms(20))])))).await;
    for notes in ["x", "x,x"] {
        sleep(ms(100)).await;
        tell(&pads, "a", send("stock", [note("x")])).await;
        has_notes(&pads, "stock", notes, 2_000).await;
    }
}

pub(super) async fn backlog(rig: Rig) {
    let pads = rig.host::<Pad>(|it| it.outbox().backlog_max(20)).await;
    tell(&pads, "a", send("relay", [Do::Sleep(ms(3_000)), send("end", [note("relayed")])])).await;
    let hasty = pads.with_timeout(ms(300));
    let mut taken = 0;
    let error = loop {
        match hasty.call("a", send("slow", [Do::Sleep(ms(if taken == 0 { 6_000 } else { 0 }))])).await {
            Ok(_) => taken += 1,
            Err(error) => break error,
        }
    };
    always!((18..=20).contains(&taken), "a backlog keeps its bound", "{taken}");
    same!(
        (error.cause(), error.may_have_happened()),
        (&Cause::Overloaded, false),
        "a full backlog refuses calls that send"
    );
    rig.reports("20 or more messages and effects wait").await;

    tell(&hasty, "a", note("sends nothing")).await;
    has_notes(&pads, "end", "relayed", 3_000).await;
    sleep(ms(5_000)).await;
    tell(&hasty, "a", send("slow", [Do::Read])).await;
    sleep(ms(100)).await;
    rig.is_at_rest().await;
}

async fn prompt(rig: &Rig, command: &str) -> String {
    let node = &rig.nodes[0];
    Console::new(node.attach(), node.name())
        .run(&Command::parse(command).expect("a command"))
        .await
        .to_string()
}
