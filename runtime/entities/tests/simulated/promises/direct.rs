//! Messages that need no read, and what an idle host asks of its store.

use std::sync::atomic::Ordering::Relaxed;

use futures_util::future::join_all;
use regatta::always;
use regatta_entities::typed::Durable;
use tokio::time::{Instant, sleep};

use crate::Counter;
use crate::kind::Hosting;
use crate::simulated::rig::mail::{Attempts, take_counts, with_effects, with_mail};
use crate::simulated::rig::pad::{Do, Mail, Pad, PlainPad, has_notes, note, send, tell};
use crate::simulated::rig::purse::{self, Purse, Timer};
use crate::simulated::rig::{Rig, ms};
use crate::simulated::way::{BAD, Way};

pub(super) async fn within_a_node(rig: Rig) {
    let attempts = Attempts::default();
    let is_allowed = rig.setup().seed.is_multiple_of(2);
    let pads = rig
        .host_with::<Pad>(|it| with_mail(it, &attempts).set(move |it| it.direct_messages(is_allowed)))
        .await;
    join_all(["a", "b", "c"].map(|key| tell(&pads, key, Do::Read))).await;

    let begun = Instant::now();
    tell(&pads, "a", send("b", [send("c", [note("x"), Do::Mail(Mail::Takes(ms(1)))])])).await;
    let replied = Instant::now();
    has_notes(&pads, "c", "x,1", 100).await;

    let stored = rig.faults.stored_messages.load(Relaxed);
    same!(
        stored,
        if is_allowed { 0 } else { 4 },
        "a message within a node is not stored, unless its receiver demands that"
    );
    if is_allowed {
        always!(replied - begun <= ms(4), "a chain within a node takes one commit", "{:?}", replied - begun);
        same!(attempts.lock()[0].1, replied, "an effect begins with its commit, without a read");
    }
}

pub(super) async fn with_an_extension(rig: Rig) {
    let has_extension = rig.setup().seed.is_multiple_of(2);
    // The rig allows direct messages, and this test is about the default.
    let hosting = with_effects(Hosting::<Pad>::on(Way::of(rig.setup()))).shards(rig.shards);
    rig.host_on(0, if has_extension { hosting.extension("a client of some API") } else { hosting }).await;
    rig.spread(&[0], ms(3_000)).await;

    // A receiver that has to load would miss the commit of its sender.
    let pads = rig.caller::<Pad>();
    tell(&pads, "b", Do::Read).await;
    tell(&pads, "a", send("b", [note("x")])).await;
    has_notes(&pads, "b", "x", 100).await;
    same!(
        rig.faults.stored_messages.load(Relaxed),
        u64::from(has_extension),
        "by default, a kind with an extension handles only messages that are stored"
    );
}

pub(super) async fn between_nodes(mut rig: Rig) {
    rig.shards = 16;
    let pads = rig.host::<Pad>(|it| it).await;
    let keys = Vec::from_iter((0..12).map(|key| key.to_string()));
    join_all(keys.iter().map(|key| tell(&pads, key, Do::Read))).await;

    for pair in keys.windows(2) {
        tell(&pads, &pair[0], send(&pair[1], [note("x")])).await;
        // This read is behind the message, which a read from the store would take 2 ms to find.
        sleep(ms(1)).await;
        has_notes(&pads, &pair[1], "x", 0).await;
    }
    always!(rig.faults.stored_messages.load(Relaxed) > 0, "some keys are on different nodes");
}

pub(super) async fn refused_sender(rig: Rig) {
    let attempts = Attempts::default();
    let pads = rig.host_with::<Pad>(|it| with_mail(it, &attempts)).await;
    join_all([BAD, "b", "c", "d"].map(|key| tell(&pads, key, Do::Read))).await;

    let passed_on = send("c", [note("message")]);
    let called = Do::Call("d".to_owned(), Box::new(note("call")));
    let mut orders = vec![Do::All(vec![note("b"), passed_on, Do::Mail(Mail::Takes(ms(1)))])];
    orders.extend(rig.setup().seed.is_multiple_of(2).then_some(called));
    let calls = orders.len() - 1;

    rig.faults.is_locked.store(true, Relaxed);
    let meanwhile = async {
        for _ in 0..30 {
            let begun = Instant::now();
            join_all(["b", "c", "d"].map(|key| has_notes(&pads, key, "", 0))).await;
            always!(
                begun.elapsed() < ms(50),
                "a refused sender does not hold up its receivers",
                "{:?}",
                begun.elapsed()
            );
            sleep(ms(100)).await;
        }
        same!(take_counts(&attempts), [0, 0], "nothing follows from a message that is not committed");
        rig.faults.is_locked.store(false, Relaxed);
    };
    tokio::join!(biased; tell(&pads, BAD, send("b", orders)), meanwhile);

    has_notes(&pads, "b", "b,1", 100).await;
    has_notes(&pads, "c", "message", 100).await;
    has_notes(&pads, "d", &"call".repeat(calls), 100).await;
    same!(take_counts(&attempts), [1, 1], "a message takes effect once its sender is committed");
}

pub(super) async fn equal_keys(mut rig: Rig) {
    rig.shards = rig.pick(&[7, 41]);
    let are_together = |rig: &Rig| {
        same!(rig.owners(), rig.owners_of(Counter::KIND), "equal keys of different kinds are on one node");
    };

    // The leader comes late on the first nodes, so the other kind has made its own choices by then.
    let last = rig.nodes.len() - 1;
    for node in 0..last {
        rig.host_on(node, rig.hosting::<Purse>(node)).await;
        sleep(ms(2_000)).await;
    }
    for node in (0..last).rev() {
        rig.host_on(node, rig.hosting::<Counter>(node)).await;
    }
    sleep(ms(5_000)).await;
    are_together(&rig);

    rig.host_on(last, rig.hosting::<Purse>(last)).await;
    rig.host_on(last, rig.hosting::<Counter>(last)).await;
    sleep(ms(3_000)).await;
    are_together(&rig);
    always!(rig.owners().contains(&Some(rig.nodes[last].name().to_owned())), "a host that joins gets shards");

    rig.nodes[1].leave(ms(10_000)).await;
    sleep(ms(3_000)).await;
    are_together(&rig);
}

pub(super) async fn idle(rig: Rig) {
    let purses = rig.host::<Purse>(|it| it.idle_timeout(ms(100))).await;
    rig.host_on(0, rig.hosting::<PlainPad>(0)).await;
    rig.host_on(0, rig.hosting::<Counter>(0)).await;
    sleep(ms(10_000)).await;

    let before = rig.faults.operations.load(Relaxed);
    same!(purses.call("k", purse::Do::Set(Timer::Plain, ms(45_000))).await, Ok(0), "a call succeeds");
    sleep(ms(44_000)).await;
    // One check of the epochs and one count of the backlog in each second, and a few looks for timers.
    let operations = rig.faults.operations.load(Relaxed) - before;
    always!(operations <= 2 * 44 + 10, "the kinds of an idle node share their polls", "{operations} in 44 s");

    sleep(ms(1_020)).await;
    same!(purses.call("k", purse::Do::Read).await, Ok(1), "a timer fires in time on an idle host");
}
