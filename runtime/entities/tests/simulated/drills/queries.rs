//! The feed and projections.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

use futures_util::future::join_all;
use regatta::always;
use regatta_entities::store::{Sql, SqlStore};
use regatta_entities::{Projection, QueryError, Start};
use tokio::time::{sleep, timeout};

use crate::kind::Kind;
use crate::simulated::rig::pad::{Do, Mail, Pad, drain, events, has_text, note, tell};
use crate::simulated::rig::{Rig, ms};

pub(super) async fn feed(rig: Rig) {
    let pads = rig.host::<Pad>(|it| it.feed_retention(ms(20_000), 4)).await;
    tell(&pads, "a", note(1)).await;
    let mut all = pads.feed(Start::Now).await.expect("a feed");
    let mut one = pads.feed_of("b", Start::Oldest).await.expect("a feed");
    let early = all.cursor();

    tell(&pads, "b", note(2)).await;
    tell(&pads, "c", note(3)).await;
    same!(drain(&mut all).await, Ok("b:2,c:3".to_owned()), "a reader gets each event at once");
    same!(drain(&mut one).await, Ok("b:2".to_owned()), "a reader of a key gets only its events");
    same!(
        events(&pads, Start::Oldest).await,
        Ok("a:1,b:2,c:3".to_owned()),
        "a reader can begin with the oldest event"
    );

    let elsewhere = Kind::new(rig.nodes[rig.nodes.len() - 1].runtime());
    same!(
        events(&elsewhere, Start::After(early.clone())).await,
        Ok("b:2,c:3".to_owned()),
        "a cursor is valid on any node"
    );
    same!(
        events(&pads, Start::After(one.cursor())).await,
        Err(QueryError::BadCursor),
        "a cursor belongs to one feed"
    );

    // Each fills a page.
    for number in 4..9 {
        tell(&pads, "b", Do::Emit(number.to_string().repeat(260_000))).await;
    }
    same!(
        drain(&mut all).await,
        Ok("b:4444,b:5555,b:6666,b:7777,b:8888".to_owned()),
        "a reader gets each event at once"
    );
    sleep(ms(5_500)).await;
    same!(drain(&mut one).await, Err(QueryError::Expired), "a gap is an error");
    same!(events(&pads, Start::After(early.clone())).await, Err(QueryError::Expired), "a gap is an error");
    let mut kept = pads.feed_of("b", Start::Oldest).await.expect("a feed");
    same!(
        drain(&mut kept).await,
        Ok("b:5555,b:6666,b:7777,b:8888".to_owned()),
        "a shard keeps its latest events"
    );

    sleep(ms(20_500)).await;
    same!(events(&pads, Start::Oldest).await, Ok(String::new()), "old events expire");
    same!(events(&pads, Start::After(early)).await, Err(QueryError::Expired), "a gap is an error");
    rig.faults.loses_reply.store(true, Relaxed);
    tell(&pads, "b", note(9)).await;
    tell(&pads, "b", note(10)).await;
    same!(
        drain(&mut all).await,
        Ok("b:9,b:10".to_owned()),
        "a cursor that has missed nothing does not expire"
    );

    if let [_, _, last] = &rig.nodes[..] {
        let mut feed = elsewhere.feed(Start::Now).await.expect("a feed");
        let (next, left) = tokio::join!(timeout(ms(2_000), feed.next()), last.leave(ms(3_000)));
        has_text(&next, "this node leaves the cluster");
        always!(left.is_complete(), "a reader does not keep its host from leaving", "{left:?}");
    }
}

/// The store is silent for the host on the reader's node.
pub(super) async fn silence(rig: Rig) {
    let pads = rig.host::<Pad>(|it| it).await;
    let mut feed = pads.feed(Start::Now).await.expect("a feed");
    tell(&pads, "a", note(1)).await;

    rig.faults.is_silent.store(true, Relaxed);
    rig.faults.cut.lock().insert(rig.nodes[0].name().to_owned());
    let next = timeout(ms(4_200), feed.next()).await;
    same!(next.map(|next| next.map(|it| it.event)), Ok(Ok("1".to_owned())), "a reader leaves a silent host");

    rig.store.set_away(true);
    let next = timeout(ms(17_000), feed.next()).await;
    always!(
        matches!(next, Ok(Err(QueryError::Unavailable(_)))),
        "a reader learns that the store is away",
        "{next:?}"
    );
}

/// A row for each note.
pub(super) struct Notes<const VERSION: u32>;

impl<const VERSION: u32> Projection for Notes<VERSION> {
    const NAME: &'static str = "notes";
    const VERSION: u32 = VERSION;
    type Entity = Pad;

    fn reset() -> Vec<Sql> {
        vec![
            Sql::new("DROP TABLE IF EXISTS notes"),
            Sql::new("CREATE TABLE notes (key text, note text, version int)"),
        ]
    }

    fn state(key: &str, pad: Pad) -> Vec<Sql> {
        pad.notes.into_iter().flat_map(|note| Self::event(key, note)).collect()
    }

    fn event(key: &str, note: String) -> Vec<Sql> {
        vec![Sql::new("INSERT INTO notes VALUES ($1, $2, $3)").bind(key).bind(note).bind(VERSION)]
    }
}

pub(super) async fn projections(rig: Rig) {
    let last = rig.nodes.len() - 1;
    let pads = rig.caller::<Pad>();
    let hosting =
        rig.hosting(last).shards(1).projection::<Notes<1>>().set(|it| it.feed_retention(ms(6_000), 9_999));
    rig.host_on(last, hosting).await;
    let run = async |sql| {
        rig.store.transact(Sql::new("UPDATE regatta_projections SET name = name"), vec![Sql::new(sql)]).await
    };

    // More than a page of a rebuild.
    let keys = Vec::from_iter((0..600).map(|key| key.to_string()));
    join_all(keys.iter().map(|key| tell(&pads, key, note("'); --")))).await;
    sleep(ms(300)).await;
    has_rows(&rig, 1, 600).await;

    run("DELETE FROM regatta_projections").await.expect("it runs");
    for round in 0..20 {
        join_all(keys.iter().step_by(60).map(|key| tell(&pads, key, note(round)))).await;
    }
    // A projection gathers events for 25 ms, and its step takes less than 20 ms. Its poll would come after a second.
    sleep(ms(25 + 20)).await;
    has_rows(&rig, 1, 800).await;

    run("ALTER TABLE notes RENAME TO away").await.expect("it runs");
    tell(&pads, "k", note(1)).await;
    sleep(ms(100)).await;
    rig.reports(
        "the projection `pad/notes` stands still: the store has failed for the pad `k`: no such table",
    )
    .await;
    run("ALTER TABLE away RENAME TO notes").await.expect("it runs");
    sleep(ms(1_100)).await;
    has_rows(&rig, 1, 801).await;

    // Until its cursor has expired.
    run("DROP TABLE notes").await.expect("it runs");
    tell(&pads, "k", note(2)).await;
    sleep(ms(12_500)).await;
    has_rows(&rig, 1, 802).await;
    same!(rig.concerns().await, "", "trouble is reported only while it lasts");

    // A rolling upgrade, in which the hosts differ.
    rig.host_on(0, rig.hosting(0).shards(1).projection::<Notes<2>>()).await;
    sleep(ms(500)).await;
    run("DELETE FROM regatta_projections").await.expect("it runs");
    sleep(ms(1_500)).await;
    rig.reports("its rebuild waits until node `n1` has this version of it").await;
    has_rows(&rig, 1, 802).await;

    rig.nodes[last].leave(ms(2_000)).await;
    sleep(ms(5_000)).await;
    has_rows(&rig, 2, 802).await;
}

async fn has_rows(rig: &Rig, version: u32, count: u64) {
    let query =
        "SELECT count(*) AS rows, count(DISTINCT key || '/' || note) AS notes FROM notes WHERE version = $1";
    let counts = Sql::new(query).bind(version).fetch::<BTreeMap<String, u64>>(&rig.store).await;
    same!(
        counts.map(|rows| [rows[0]["rows"], rows[0]["notes"]]),
        Ok([count; 2]),
        "a projection has each change once"
    );
}

/// A new version, on a database that is slow and fails long transactions. The rebuild outlasts the retention of the feed.
pub(super) async fn rebuilds(rig: Rig) {
    let pads = rig.caller::<Pad>();
    let hosting = |node| rig.hosting(node).shards(8).set(|it| it.feed_retention(ms(4_000), 9_999));
    rig.host_on(2, hosting(2).projection::<Notes<1>>()).await;
    let keys = Vec::from_iter((0..600).map(|key| key.to_string()));
    join_all(keys.iter().map(|key| tell(&pads, key, note("first")))).await;
    tell(&pads, "k", Do::Mail(Mail::FailsUntil(9))).await;
    rig.nodes[2].leave(ms(2_000)).await;

    rig.faults.is_sql_slow.store(true, Relaxed);
    rig.host_on(0, hosting(0).projection::<Notes<2>>()).await;
    for key in &keys[..200] {
        tell(&pads, key, note("second")).await;
        sleep(ms(200)).await;
    }
    // One more for the result of the mail, which is given up at its deadline.
    has_rows(&rig, 2, 801).await;
}
