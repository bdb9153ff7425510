//! Messages: mistakes, parking, and what floods and stuck receivers do to others.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use futures_util::future::join_all;
use regatta::always;
use regatta_console::Command;
use regatta_entities::Cause;
use regatta_entities::store::{OutboxStore, Simulated, Store, StoreId};
use regatta_entities::typed::Durable;
use tokio::time::{Instant, sleep};

use crate::Counter;
use crate::simulated::rig::pad::{Do, Pad, has_notes, has_text, note, send, tell};
use crate::simulated::rig::{Rig, ms};

pub(super) async fn misuse(rig: Rig) {
    let pads = rig.host::<Pad>(|it| it).await;
    for (order, reason) in [
        (Do::NotePicky("x".to_owned()), "sends to a pad whose key has 0 bytes"),
        (send(&"k".repeat(513), [Do::Read]), "whose key has 513 bytes"),
        (send("b", vec![Do::Read; 40_000]), "more into the outbox than `outbox_bytes_max`"),
        (note("x".repeat(256 << 10)), "emits an event of 262149 bytes"),
        (Do::SendToCounter, "sends to `counter`, which its store does not have"),
    ] {
        has_text(&pads.call("a", order).await, reason);
    }
    has_notes(&pads, "a", "", 0).await;
    same!(rig.store.backlog(9).await, Ok(0), "a handler that fails sends nothing");

    let other = Simulated::default();
    other.set_id(StoreId(7));
    rig.host_on(0, rig.hosting::<Counter>(0).store(other)).await;
    sleep(ms(500)).await;
    has_text(&pads.call("a", Do::SendToCounter).await, "give both kinds the same store");
}

pub(super) async fn parking(rig: Rig) {
    let is_mended = Arc::<AtomicBool>::default();
    // A member may only operate on itself.
    rig.host_on(0, rig.hosting::<Pad>(0).set(|it| it.message_attempts(3)).extension(is_mended.clone())).await;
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
    has_text(&rig.prompt("entity parked pad").await, "no such message is parked");
    sleep(ms(4_500)).await;
    is_mended.store(true, Relaxed);
    sleep(ms(12_000)).await;
    rig.reports("see `entity parked pad`").await;
    same!(
        rig.prompt("entity parked pad --limit 30").await.matches("0 bytes").count(),
        23,
        "parked messages are listed"
    );
    has_text(&rig.prompt("entity parked pad/k --limit 1").await, "and more");

    has_text(&Command::parse("entity drop pad/k").err(), "--from");
    has_text(&rig.prompt("entity drop pad/k --from pad/c").await, "no such message is parked");
    has_text(&rig.prompt("entity drop pad/k --from pad/a --dry-run").await, "nothing was changed");
    has_notes(&pads, "k", "a1,c1", 0).await;
    rig.prompt("entity drop pad/k --from pad/b").await;
    has_notes(&pads, "k", "a1,c1,b2", 1_200).await;

    rig.prompt("entity drop pad/k --from pad/d --all").await;
    join_all([(); 2].map(|()| rig.prompt("entity retry pad/k"))).await;
    rig.prompt("entity retry pad --limit 30").await;
    sleep(ms(12_000)).await;
    has_notes(&pads, "k", "a1,c1,b2,a2,a3", 0).await;
    same!(rig.store.backlog(9).await, Ok(0), "a message that was handled leaves no row");
    rig.is_at_rest().await;
}

pub(super) async fn neighbours(rig: Rig) {
    let pads = rig.host::<Pad>(|it| it).await;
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

/// Each call leads to two messages for its entity, which together take twice as long.
pub(super) async fn hot_receiver(rig: Rig) {
    let pads = rig.host::<Pad>(|it| it).await;
    let buy = async |_| {
        for _ in 0..12 {
            tell(&pads, "show", Do::Bounce(ms(2))).await;
        }
    };
    join_all((0..64).map(buy)).await;

    let backlog = rig.store.backlog(9_999).await.expect("it is there");
    always!(backlog <= 4 * 64, "calls do not starve the messages of their entity", "{backlog} of 1,536 wait");
}

pub(super) async fn fan_out(rig: Rig) {
    // The receivers have no host, so their messages stay to be counted.
    rig.store.open(Counter::KIND, 4).await.expect("it opens");
    rig.store.enable(Counter::KIND).await.expect("it opens");
    let pads = rig.host::<Pad>(|it| it).await;
    tell(&pads, "author", Do::FanOut(0..10_000, 10_000)).await;
    same!(rig.store.backlog(u64::MAX).await, Ok(10_000), "one handler can send to many");

    // More than one handler may send, and each page more than a batch has room for.
    tell(&pads, "star", Do::FanOut(0..45_000, 9_000)).await;
    for _ in 0..10 {
        tell(&pads.with_timeout(ms(500)), "bystander", Do::Read).await;
        sleep(ms(150)).await;
    }
    // Beside the bystander, the sender has had a small share of the store.
    sleep(ms(1_500)).await;
    same!(rig.store.backlog(u64::MAX).await, Ok(55_000), "an entity can send to any number in pages");
}

pub(super) async fn request_ids(rig: Rig) {
    let pads = rig.host::<Pad>(|it| it.request_bytes_max(2_000)).await.with_timeout(ms(300));
    let mut taken = 0;
    while taken < 99 && pads.call_once("k", &taken.to_string(), Do::Read).await.is_ok() {
        taken += 1;
    }
    always!((10..25).contains(&taken), "the ids of requests keep their bound", "{taken}");

    let refused = pads
        .call_once("k", "new", Do::Read)
        .await
        .map_err(|error| (error.cause().clone(), error.may_have_happened()));
    same!(refused, Err((Cause::Overloaded, false)), "above their bound, a new id is refused");
    same!(
        pads.call_once("k", "0", note("other")).await.map_err(|error| error.cause().clone()),
        Err(Cause::IdReused),
        "no id is forgotten early"
    );
    sleep(ms(5_100)).await;
    rig.reports("raise `request_bytes_max`").await;
}

/// Its scenario sets the clock two days ahead after 20 s.
pub(super) async fn expired_ids(mut rig: Rig) {
    rig.shards = 1;
    let pads = rig.host::<Pad>(|it| it).await;
    // A commit deletes about 1,000 of them.
    for id in 0..50 {
        let id = id.to_string();
        let replies =
            join_all((0..100).map(async |key| pads.call_once(&key.to_string(), &id, Do::Read).await));
        always!(replies.await.iter().all(Result::is_ok), "each call with a new id is answered");
    }
    sleep(ms(40_000)).await;

    let begun = rig.faults.id_deletions.lock().clone();
    always!(begun.len() >= 5, "expired ids are deleted in parts", "{}", begun.len());
    // After a small first one, each commit takes 20 ms, and the pause is four times as long.
    let gaps = Vec::from_iter(begun.windows(2).skip(1).map(|pair| pair[1] - pair[0]));
    always!(gaps.iter().all(|gap| *gap >= ms(100)), "the deletion of ids leaves time for calls", "{gaps:?}");
}

pub(super) async fn known_ids(rig: Rig) {
    let pads = rig.host::<Pad>(|it| it.idle_timeout(ms(100))).await;
    // An entity reads a few ids when it starts, and gives that up for many.
    for count in [12, 200] {
        let key = format!("with {count}");
        let call_all = || {
            join_all((0..count).map(async |id| pads.call_once(&key, &format!("{id}"), note(id)).await.ok()))
        };

        let begun = Instant::now();
        let first = call_all().await;
        always!(
            count > 12 || begun.elapsed() < ms(30),
            "calls with new ids share a commit",
            "{:?}",
            begun.elapsed()
        );
        always!(first.iter().all(Option::is_some), "each call with a new id is answered");

        same!(call_all().await, first.clone(), "a live entity knows its ids");
        sleep(ms(1_000)).await;
        same!(call_all().await, first, "an entity that starts again knows its ids");
    }
}

pub(super) async fn backlog(rig: Rig) {
    let pads = rig.host::<Pad>(|it| it.backlog_max(20)).await;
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
