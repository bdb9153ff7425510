//! Work that waits: what an operator sees of it, and can do to it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use regatta::always;
use regatta_entities::Start;
use regatta_entities::store::{OutboxStore, Span, Store, Table};
use regatta_entities::typed::Durable;
use tokio::time::sleep;

use crate::Counter;
use crate::simulated::rig::mail::{Attempts, take_counts, with_mail, with_webhooks};
use crate::simulated::rig::pad::{Do, HOUR, Mail, Pad, PlainPad, drain, events, has_notes, note, send, tell};
use crate::simulated::rig::{Rig, ms};

/// Well below the second after which a host polls its store.
const SOON_MS: u64 = 100;

fn picky(text: &str) -> Do {
    Do::NotePicky(text.to_owned())
}

fn ask(key: &str, order: Do) -> Do {
    Do::Ask(key.to_owned(), Box::new(order))
}

pub(super) async fn retry(rig: Rig) {
    let is_mended = Arc::<AtomicBool>::default();
    let attempts = Attempts::default();
    let pads = rig.host_with::<Pad>(|it| with_mail(it, &attempts).extension(is_mended.clone())).await;
    tell(&pads, "cart", send("order", [picky("message")])).await;
    tell(&pads, "order", Do::Mail(Mail::Pauses(ms(9_000)))).await;
    tell(&pads, "order", send("stock", [picky("sent")])).await;
    tell(&pads, "order", Do::Later(Box::new(picky("timer")))).await;
    sleep(ms(4_000)).await;

    let lines =
        ["message pad/cart", "effect mail", "timer later", "sent pad/stock", "try later", "key has 0 bytes"];
    rig.shows(
        "entity show pad/order",
        &[&lines[..], &["trouble the effect `mail` has failed once"]].concat(),
    )
    .await;
    rig.shows(
        "entity waiting pad --only messages --payloads",
        &["pad/order message", "pad/stock message", r#"{"NotePicky":"sent"}"#],
    )
    .await;
    rig.shows("entity waiting pad --limit 2", &["and more"]).await;
    rig.shows("entity waiting pad --effect other", &["nothing waits"]).await;
    always!(
        !rig.prompt("entity waiting pad").await.contains("NotePicky"),
        "a payload is shown only on request"
    );

    is_mended.store(true, Relaxed);
    rig.shows("entity retry pad/order --now --dry-run", &["nothing was changed"]).await;
    rig.shows("entity retry pad/order --effect mail", &["retry pad/order 1"]).await;
    has_notes(&pads, "order", "2", SOON_MS).await;
    rig.shows("entity retry pad/order --now", &["retry pad/order 3"]).await;
    has_notes(&pads, "stock", "sent", SOON_MS).await;
    sleep(ms(SOON_MS)).await;
    let notes = pads.call("order", Do::Read).await.expect("a reply");
    same!(BTreeSet::from_iter(notes.split(',')), ["2", "message", "timer"].into(), "work is retried at once");
    rig.shows("entity waiting pad", &["nothing waits"]).await;
    sleep(ms(15_100)).await;
    same!(rig.concerns().await, "", "the remedy of a finding clears it");
}

pub(super) async fn cancel(rig: Rig) {
    let attempts = Attempts::default();
    let pads = rig.host_with::<Pad>(|it| with_webhooks(it, &attempts).set(|it| it.message_attempts(1))).await;

    // Twelve of them run, and the others are queued or still in the store.
    tell(&pads, "order", Do::Webhooks(60, ms(5_000))).await;
    tell(&pads, "other", Do::Webhooks(1, ms(5_000))).await;
    sleep(ms(100)).await;
    rig.shows(
        "entity delete pad/order",
        &["60 messages or effects still wait", "`entity cancel pad/order --all`"],
    )
    .await;
    rig.shows("entity cancel pad/order --all", &["cancel pad/order 60"]).await;
    sleep(ms(6_000)).await;
    has_notes(&pads, "order", &["webhook cancelled: true"; 60].join(","), 0).await;
    same!(take_counts(&attempts), [13, 2], "no attempt begins after its cancellation");

    tell(&pads, "dropped", ask("k", picky("x"))).await;
    sleep(ms(100)).await;
    rig.shows("entity drop pad/k --from pad/dropped", &["drop pad/k"]).await;
    has_notes(&pads, "dropped", r#"cancelled NotePicky("x")"#, SOON_MS).await;

    // The handler hangs, and the message behind it has been read too.
    tell(&pads, "asker", ask("stuck", Do::Sleep(HOUR))).await;
    tell(&pads, "bystander", send("stuck", [note("behind")])).await;
    rig.shows("entity cancel pad/asker --to pad/stuck", &["cancel pad/asker 1"]).await;
    has_notes(&pads, "asker", "cancelled Sleep(3600s)", SOON_MS).await;
    has_notes(&pads, "stuck", "behind", SOON_MS).await;

    tell(&pads, "alarm", Do::Remind(None)).await;
    rig.shows("entity cancel pad --timer remind", &["cancel pad/alarm 1"]).await;
    sleep(ms(2_000)).await;
    has_notes(&pads, "alarm", "", 0).await;
    same!(rig.store.backlog(9).await, Ok(0), "work that was cancelled leaves no row");
}

/// So many messages wait behind a parked message that they take several commits, and the store goes away after the first.
pub(super) async fn interrupted_cancel(rig: Rig) {
    const BEHIND: u64 = 1_500;
    let pads = rig.host::<Pad>(|it| it.message_attempts(1)).await;
    tell(&pads, "sender", send("held", [picky("parked")].into_iter().chain((0..BEHIND).map(note)))).await;
    sleep(ms(1_000)).await;

    rig.store.set_delay(ms(50));
    let outage = async {
        while rig.store.backlog(2 * BEHIND).await == Ok(BEHIND + 1) {}
        rig.store.set_away(true);
    };
    tokio::join!(biased; rig.prompt("entity cancel pad/held --all"), outage);
    rig.store.set_away(false);
    sleep(ms(10_000)).await;
    has_notes(&pads, "held", "", 0).await;

    let left = rig.store.backlog(2 * BEHIND).await;
    always!(matches!(left, Ok(1..BEHIND)), "the cancellation was interrupted", "{left:?} messages are left");
}

pub(super) async fn pause(rig: Rig) {
    let attempts = Attempts::default();
    let pads = rig.caller::<Pad>();
    let hosting = |node| with_mail(with_webhooks(rig.hosting::<Pad>(node), &attempts), &attempts);
    rig.host_on(0, hosting(0)).await;
    rig.host_on(2, hosting(2)).await;
    rig.spread(&[0, 2], ms(3_000)).await;

    rig.shows("entity pause pad fax", &["has no effect `fax`, only [text, webhook, mail]"]).await;
    rig.shows("entity pause pad webhook", &["paused the effect"]).await;
    sleep(ms(1_010)).await;
    for key in 0..10 {
        tell(&pads, &key.to_string(), Do::Webhooks(1, ms(0))).await;
    }

    // The pause outlasts a deploy.
    rig.host_on(1, hosting(1)).await;
    rig.nodes[2].leave(ms(2_000)).await;
    sleep(ms(3_000)).await;
    same!(attempts.lock().len(), 0, "no attempt of a paused effect begins");
    rig.reports("`entity resume pad webhook`").await;
    rig.shows("entity waiting pad", &["paused"]).await;

    rig.shows("entity resume pad webhook", &["resumed"]).await;
    sleep(ms(1_100)).await;
    same!(take_counts(&attempts), [10, 10], "effects go on after their pause");
    same!(rig.concerns().await, "", "trouble is reported only while it lasts");

    // A mail has 10 s, and a host looks every 5 s.
    rig.shows("entity pause pad mail", &["paused the effect"]).await;
    sleep(ms(1_010)).await;
    tell(&pads, "late", Do::Mail(Mail::FailsUntil(0))).await;
    has_notes(&pads, "late", "its deadline has passed while it was paused", 15_200).await;
}

pub(super) async fn commands(rig: Rig) {
    let is_mended = Arc::<AtomicBool>::default();
    let pads = rig.host_with::<Pad>(|it| it.extension(is_mended.clone())).await;
    tell(&pads, "\"500\"\n", Do::Mail(Mail::FailsUntil(9))).await;
    tell(&pads, "ann's", Do::Later(Box::new(picky("timer")))).await;
    sleep(ms(2_000)).await;
    rig.reports(r#"no mail for "500"\n; see"#).await;

    // A command in the evidence ends with a backtick, and one in the column `SEE` does not.
    for (command, shown) in [
        ("entity waiting pad --effect mail", r#"no mail for "500""#),
        (r"entity waiting 'pad/ann'\''s'", "key has 0 bytes"),
    ] {
        rig.shows("check", &[&format!(" {command} ")]).await;
        rig.shows(command, &[shown]).await;
    }
}

pub(super) async fn overdue(rig: Rig) {
    let pads = rig.host::<Pad>(|it| it.overdue_after(ms(10_000))).await;
    tell(&pads, "a", send("slow", vec![Do::Sleep(ms(100)); 200])).await;
    tell(&pads, "hook", Do::Webhooks(1, ms(20_000))).await;
    sleep(ms(9_500)).await;
    same!(rig.concerns().await, "", "work that is not overdue is no finding");

    sleep(ms(5_600)).await;
    rig.reports("a message to the pad `slow` has waited for 1").await;
    rig.reports("an effect of the pad `hook` has waited for 1").await;
    for gauge in ["oldest_message_seconds", "oldest_effect_seconds"] {
        let age = rig.outbox_gauge(gauge).await;
        always!((10..=15).contains(&age), "the age of the oldest work is a metric", "{gauge} is {age}");
    }

    sleep(ms(12_000)).await;
    rig.is_at_rest().await;
    same!(rig.outbox_gauge("oldest_message_seconds").await, 0, "the age of the oldest work is a metric");
}

/// A deploy renames the effects and a kind. It is rolled back, and then repeated.
pub(super) async fn orphans(rig: Rig) {
    rig.store.open(Counter::KIND, 4).await.expect("it opens");
    rig.store.enable(Counter::KIND).await.expect("it opens");
    let pads = rig.caller::<Pad>();
    rig.host_on(3, rig.hosting::<Pad>(3)).await;
    for order in [Do::Mail(Mail::Pauses(ms(9_000))), Do::Webhooks(2, HOUR), Do::AskCounter, Do::SendToCounter]
    {
        tell(&pads, "order", order).await;
    }
    rig.nodes[3].leave(ms(1_000)).await;

    rig.host_on(2, rig.hosting::<PlainPad>(2)).await;
    sleep(ms(15_200)).await;
    rig.reports("`entity cancel pad --effect webhook`").await;
    rig.reports("messages or effects of `counter` wait, and no node hosts that kind").await;
    rig.reports("it has no handler for this answer of `mail`").await;
    rig.nodes[2].leave(ms(1_000)).await;

    // The result of the mail has waited for a build that takes it.
    rig.host_on(1, rig.hosting::<Pad>(1)).await;
    has_notes(&pads, "order", "its deadline has passed while no host had a function for it", 5_000).await;
    rig.nodes[1].leave(ms(1_000)).await;

    rig.host_on(0, rig.hosting::<PlainPad>(0)).await;
    sleep(ms(10_200)).await;
    rig.reports("`entity cancel pad --effect webhook`").await;
    rig.shows(
        "entity waiting counter",
        &["counter/k message pad/order", "parked", "no node hosts `counter`"],
    )
    .await;
    rig.shows("entity waiting basket", &["no store"]).await;
    rig.shows("entity drop counter/k --from pad/order", &["drop counter/k"]).await;
    // Only the other message is left: the sender of the dropped one has been told.
    rig.shows("entity cancel counter --all", &["cancel counter/k 1"]).await;
    rig.shows("entity cancel pad --all", &["cancel pad/order"]).await;

    sleep(ms(5_100)).await;
    same!(rig.store.backlog(9).await, Ok(0), "work that was cancelled leaves no row");
    same!(rig.concerns().await, "", "the remedy of a finding clears it");
}

pub(super) async fn erase(rig: Rig) {
    const NAME: &str = "Wilhelmine";
    let attempts = Attempts::default();
    let pads = rig.host_with::<Pad>(|it| with_webhooks(it, &attempts).set(|it| it.message_attempts(1))).await;
    let mut reader = pads.feed(Start::Now).await.expect("a feed");
    tell(&pads, "before", note("stays")).await;
    pads.call_once(NAME, "id", note(NAME)).await.expect("a reply");
    for order in [
        Do::Remind(Some(NAME.to_owned())),
        Do::Webhooks(20, HOUR),
        send("parks", [picky(NAME)]),
        ask("slow", Do::Sleep(HOUR)),
    ] {
        tell(&pads, NAME, order).await;
    }
    tell(&pads, "asker", ask(NAME, Do::Sleep(HOUR))).await;
    always!(tables_with(&rig, NAME).await.len() == 5, "the store has the key before its erasure");

    same!(pads.erase(NAME).await.map(|left| left.projections), Ok(Vec::new()), "a key can be erased");
    has_notes(&pads, "asker", "cancelled Sleep(3600s)", SOON_MS).await;
    same!(tables_with(&rig, NAME).await, [], "an erasure leaves no trace");

    sleep(ms(2_000)).await;
    same!(take_counts(&attempts), [12, 1], "no attempt begins after its cancellation");
    let others = Ok("before:stay,asker:canc".to_owned());
    same!(events(&pads, Start::Oldest).await, others, "readers skip an erased event");
    same!(drain(&mut reader).await, others, "readers skip an erased event");
    same!(pads.call_once(NAME, "id", note("anew")).await, Ok("anew".to_owned()), "an erased key starts anew");
    rig.shows(&format!("entity erase pad/{NAME}"), &["erased pad/"]).await;
    same!(tables_with(&rig, NAME).await, [], "an erasure leaves no trace");
}

/// The tables that have this text in a key or a value.
async fn tables_with(rig: &Rig, text: &str) -> Vec<Table> {
    let mut found = Vec::new();
    for table in [&[Table::Entities], Table::OF_OUTBOX].concat() {
        let spans = (0..rig.shards).map(|shard| Span::new(table, shard, Vec::new()..vec![u8::MAX], u32::MAX));
        let rows = rig.store.read("pad", spans.collect(), usize::MAX).await.expect("it is there");
        let has_text = |bytes: &[u8]| bytes.windows(text.len()).any(|window| window == text.as_bytes());
        if rows.iter().flatten().any(|row| has_text(&row.key) || has_text(&row.value)) {
            found.push(table);
        }
    }
    found
}
