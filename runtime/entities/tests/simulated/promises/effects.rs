//! Effects: whose turn it is, their rate, pauses and deadline, their keys, and a node that leaves.

use std::collections::BTreeSet;
use std::io::Cursor;
use std::sync::Arc;

use futures_util::future::join_all;
use regatta::always;
use regatta_entities::Effect;
use regatta_entities::store::{OutboxStore, Simulated};
use regatta_entities::transfer::{export, import};
use tokio::time::{Instant, sleep};

use crate::simulated::rig::mail::{Attempts, take_counts, with_mail, with_texts, with_webhooks};
use crate::simulated::rig::pad::{Do, HOUR, Mail, Pad, Webhook, has_notes, has_text, send, tell};
use crate::simulated::rig::{Rig, ms};

pub(super) async fn turns(rig: Rig) {
    let attempts = Attempts::default();
    let pads = rig.host_with::<Pad>(|it| with_webhooks(it, &attempts)).await;
    let count_of = |key: &str| attempts.lock().iter().filter(|(other, _)| other == key).count();
    tell(&pads, "dead", Do::Webhooks(1_000, HOUR)).await;
    sleep(ms(100)).await;
    same!(count_of("dead"), 12, "one key has three quarters of the places");

    // Some are in the same shard, behind all its rows.
    for key in ["a", "b", "c", "d", "e"] {
        tell(&pads, key, Do::Webhooks(1, ms(0))).await;
        sleep(ms(20)).await;
        same!(count_of(key), 1, "an effect starts at once beside those of another key");
    }

    // Each of these is passed over, and read later.
    tell(&pads, "busy", Do::Webhooks(300, ms(1))).await;
    sleep(ms(2_000)).await;
    same!(count_of("busy"), 300, "each effect of a key with many runs once");
    same!(rig.store.backlog(9_999).await, Ok(1_000), "an effect with a result leaves no row");
}

pub(super) async fn rate(rig: Rig) {
    let attempts = Attempts::default();
    let pads = rig.caller::<Pad>();
    for node in 0..2 {
        rig.host_on(node, with_texts(rig.hosting::<Pad>(node).shards(6), &attempts)).await;
    }
    let keys = Vec::from_iter((0..10).map(|key| key.to_string()));
    join_all(keys.iter().map(|key| tell(&pads, key, Do::Texts(40)))).await;

    // One host more, and then one less: that which spaces the attempts, unless the test runs on it.
    sleep(ms(2_000)).await;
    rig.host_on(2, with_texts(rig.hosting::<Pad>(2).shards(6), &attempts)).await;
    sleep(ms(2_000)).await;
    rig.nodes[1].leave(ms(2_000)).await;
    sleep(ms(6_500)).await;

    let times = Vec::from_iter(attempts.lock().iter().map(|(_, at)| *at));
    let densest = times.windows(52).map(|window| window[51] - window[0]).min();
    always!(densest >= Some(ms(1_000)), "effects keep their rate in the whole cluster", "52 in {densest:?}");
    same!(take_counts(&attempts), [400, 400], "effects reach their rate, and each runs once");
}

pub(super) async fn pauses(rig: Rig) {
    let attempts = Attempts::default();
    let pads = rig.host_with::<Pad>(|it| with_mail(it, &attempts)).await;

    tell(&pads, "asks", Do::Mail(Mail::Pauses(ms(6_000)))).await;
    sleep(ms(5_900)).await;
    same!(attempts.lock().len(), 1, "an attempt can choose the pause after it");
    has_notes(&pads, "asks", "2", 1_200).await;

    tell(&pads, "too long", Do::Mail(Mail::Pauses(HOUR))).await;
    has_notes(&pads, "too long", "try later", 30).await;
    tell(&pads, "for good", Do::Mail(Mail::GivesUp)).await;
    has_notes(&pads, "for good", "no such address", 30).await;
    same!(take_counts(&attempts), [4, 3], "an attempt can fail for good");

    tell(&pads, "own", Do::MailWithKey("order 7".to_owned())).await;
    has_notes(&pads, "own", "2", 2_100).await;
    let keys = Vec::from_iter(attempts.lock().iter().map(|(key, _)| key.clone()));
    same!(keys, ["order 7"; 2], "an entity can give its effect a key");
    has_text(&pads.call("own", Do::MailWithKey(String::new())).await, "a key of 0 bytes");
}

pub(super) async fn leave(rig: Rig) {
    let attempts = Attempts::default();
    let pads = rig.caller::<Pad>();
    rig.host_on(2, with_webhooks(rig.hosting::<Pad>(2), &attempts)).await;
    let keys = Vec::from_iter((0..20).map(|key| key.to_string()));
    join_all(keys[..10].iter().map(|key| tell(&pads, key, Do::Webhooks(1, ms(4_000))))).await;

    // The only host keeps its shards for its attempts.
    sleep(ms(1_000)).await;
    let left = rig.nodes[2].leave(ms(25_000)).await;
    always!(left.is_complete(), "a node that leaves waits for its effects", "{left:?}");
    same!(rig.store.backlog(99).await, Ok(10), "a node that leaves commits the results of its effects");

    rig.host_on(1, with_webhooks(rig.hosting::<Pad>(1), &attempts)).await;
    join_all(keys[10..].iter().map(|key| tell(&pads, key, Do::Webhooks(1, ms(8_000))))).await;
    rig.host_on(0, with_webhooks(rig.hosting::<Pad>(0), &attempts)).await;
    sleep(ms(1_000)).await;

    let calls = async {
        sleep(ms(100)).await;
        let begun = Instant::now();
        join_all(keys.iter().map(|key| tell(&pads, key, Do::Read))).await;
        always!(begun.elapsed() < ms(1_500), "calls do not wait for the effects of a node that leaves");
    };
    let (left, ()) = tokio::join!(rig.nodes[1].leave(ms(25_000)), calls);
    always!(left.is_complete(), "a node that leaves waits for its effects", "{left:?}");
    sleep(ms(100)).await;
    same!(rig.store.backlog(99).await, Ok(0), "the next owner gets the outcomes of attempts");
    same!(take_counts(&attempts), [20, 20], "no attempt is repeated because its shard moves");
}

/// After a crash, the work that waits in a shard takes turns.
pub(super) async fn outlasted_leave(rig: Rig) {
    let attempts = begin_endless_attempt(&rig).await;
    rig.nodes[1].leave(ms(2_000)).await;
    sleep(ms(4_500)).await;
    same!(attempts.lock().len(), 1, "an attempt has 5 s to end after its node has left");
    sleep(ms(2_000)).await;
    same!(attempts.lock().len(), 2, "an attempt that outlasts the deadline of its node is repeated soon");
}

/// The clock of node 1 is ahead until the state `begun`.
pub(super) async fn corrected_clock(rig: Rig) {
    let attempts = begin_endless_attempt(&rig).await;
    rig.setup().report_state("begun", true);
    sleep(ms(1_000)).await;

    let _left = rig.nodes[1].leave(HOUR);
    sleep(ms(1_000)).await;
    rig.nodes[1].shutdown();
    sleep(Webhook::TIMEOUT + ms(5_000)).await;
    same!(attempts.lock().len(), 2, "a clock that was ahead does not delay the repeat of an attempt");
}

/// The attempt runs on node 1, and node 0 can take its shard.
async fn begin_endless_attempt(rig: &Rig) -> Attempts {
    let attempts = Attempts::default();
    rig.host_on(1, with_webhooks(rig.hosting::<Pad>(1).shards(1), &attempts)).await;
    tell(&rig.caller(), "k", Do::Webhooks(1, HOUR)).await;
    rig.host_on(0, with_webhooks(rig.hosting::<Pad>(0).shards(1), &attempts)).await;
    attempts
}

pub(super) async fn deadline(mut rig: Rig) {
    rig.shards = 1;
    let attempts = Attempts::default();
    let pads = rig.caller::<Pad>();
    rig.host_on(2, with_mail(rig.hosting::<Pad>(2), &attempts)).await;
    tell(&pads, "late", Do::Mail(Mail::Takes(HOUR))).await;
    let deadline = Instant::now() + Mail::DEADLINE;

    // This process keeps the turn of the next owner, as the work of another kind could.
    let pid = regatta::actor::current().expect("this is a process");
    rig.nodes[0].runtime().register("entity-turn", pid).expect("the name is free");
    sleep(ms(100)).await;
    rig.nodes[2].shutdown();
    rig.host_on(0, with_mail(rig.hosting::<Pad>(0), &attempts)).await;

    sleep(ms(25_000)).await;
    let late = attempts.lock().iter().filter(|(_, begun)| *begun > deadline).count();
    same!(late, 0, "no attempt begins after the deadline");
    has_notes(&pads, "late", "its deadline has passed while it waited", 0).await;
}

/// The backup has a timer. That sends a message, whose handler sets a timer, which requests the effect.
pub(super) async fn restore(rig: Rig) {
    let attempts = Attempts::default();
    let pads = rig.caller::<Pad>();
    let later = |order| Do::Later(Box::new(order));
    let charge = || Do::Mail(Mail::FailsUntil(0));
    rig.host_on(2, with_mail(rig.hosting::<Pad>(2), &attempts)).await;
    tell(&pads, "order", later(send("card", [later(charge())]))).await;

    let mut backup = Vec::new();
    export(&rig.store, "pad", &mut backup).await.expect("it is exported");
    pads.call_once("client", "id", charge()).await.expect("a reply");
    has_notes(&pads, "card", "1", 2_500).await;
    rig.nodes[2].leave(ms(2_000)).await;

    let restored = Arc::<Simulated>::default();
    import(&restored, "pad", Some(7), Cursor::new(backup)).await.expect("it is imported");
    rig.host_on(0, with_mail(rig.hosting::<Pad>(0), &attempts).store(restored).shards(7)).await;
    pads.call_once("client", "id", charge()).await.expect("a reply");
    has_notes(&pads, "card", "1", 3_500).await;
    same!(take_counts(&attempts), [4, 2], "an effect that is made again after a restore has the same key");

    tell(&pads, "client", send("card", [charge(), charge()])).await;
    tell(&pads, "client", charge()).await;
    sleep(ms(100)).await;
    let keys = BTreeSet::from_iter(attempts.lock().iter().map(|(key, _)| key.clone()));
    same!(keys.len(), 3, "the attempts of an effect share a key, and no others do");
}
