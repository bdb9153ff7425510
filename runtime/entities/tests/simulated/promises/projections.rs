//! Projections through imports, rollouts and rollbacks, and what their readers are told.

use std::io::Cursor;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use futures_util::StreamExt;
use futures_util::future::join_all;
use regatta::always;
use regatta_entities::store::{self, Commit, Epoch, SharedStore, Simulated, Sql, SqlStore, Store};
use regatta_entities::transfer::{export, import};
use regatta_entities::typed::Service;
use regatta_entities::{HostError, Projection, QueryError, Start};
use tokio::time::{Instant, sleep};

use crate::simulated::rig::jar::{
    Build, Change, Counts, HasTable, InPlace, InSets, Jar, Order, counts, stored_counts,
};
use crate::simulated::rig::pad::has_text;
use crate::simulated::rig::purse::Purse;
use crate::simulated::rig::{Rig, ms};

async fn deploy(rig: &Rig, node: usize, build: Build) {
    rig.host_on(node, build.set(rig.hosting(node))).await;
}

async fn add_to(rig: &Rig, keys: std::ops::Range<u32>) {
    let jars = rig.caller::<Jar>();
    let add =
        async |key: u32| same!(jars.call(&key.to_string(), Order::Add).await.err(), None, "a call succeeds");
    join_all(keys.map(add)).await;
}

/// Demands that both projections of a build equal the entities within this time.
async fn agree(rig: &Rig, build: Build, store: &Arc<Simulated>, within_ms: u64) {
    let runtime = rig.nodes[0].runtime();
    let deadline = Instant::now() + ms(within_ms);
    loop {
        let stored = stored_counts(runtime).await.expect("a page");
        let projected = build.projected(runtime, &SharedStore::new(store.clone())).await;
        let expected = Ok(vec![stored; 2]);
        if projected == expected || Instant::now() >= deadline {
            return same!(projected, expected, "a projection ends equal to its entities");
        }
        sleep(ms(100)).await;
    }
}

async fn run(rig: &Rig, sql: &'static str) {
    let guard = Sql::new("UPDATE regatta_projections SET name = name");
    rig.store.transact(guard, vec![Sql::new(sql)]).await.expect("it runs");
}

/// The service was tried out on the new store before the import.
pub(super) async fn after_import(rig: Rig) {
    deploy(&rig, 2, Build::WithoutProjections).await;
    add_to(&rig, 0..10).await;
    rig.nodes[2].leave(ms(2_000)).await;
    let mut lines = Vec::new();
    export(&rig.store, "jar", &mut lines).await.expect("it is exported");

    let new = Arc::<Simulated>::default();
    rig.host_on(1, Build::First.set(rig.hosting(1).store(new.clone()))).await;
    agree(&rig, Build::First, &new, 1_000).await;
    rig.nodes[1].leave(ms(2_000)).await;
    import(&new, "jar", None, Cursor::new(lines)).await.expect("it is imported");

    rig.host_on(0, Build::First.set(rig.hosting(0).store(new.clone()))).await;
    let at_once = counts::<InSets<1>>(&rig.caller(), &SharedStore::new(new.clone())).await;
    same!(at_once.map(|counts| counts.len()), Ok(10), "a node hosts only when its tables are complete");
    agree(&rig, Build::First, &new, 3_000).await;
}

/// All nodes stop for each deploy, so no build sees another.
pub(super) async fn after_rollback(rig: Rig) {
    for (node, build) in [(2, Build::First), (1, Build::WithoutProjections)] {
        deploy(&rig, node, build).await;
        add_to(&rig, 0..10).await;
        sleep(ms(500)).await;
        rig.nodes[node].leave(ms(2_000)).await;
    }

    deploy(&rig, 0, Build::First).await;
    add_to(&rig, 5..15).await;
    agree(&rig, Build::First, &rig.store, 6_000).await;
    sleep(ms(20_000)).await;
    rig.shows("entity projections jar", &["counts 1 1", "totals 1 1", "complete"]).await;
    same!(
        rig.prompt("entity projections jar").await.matches("regatta_counts").count(),
        1,
        "tables that no reader uses are dropped"
    );
    same!(rig.concerns().await, "", "trouble is reported only while it lasts");
}

/// The checkpoint is restored and the table is not, as in a restore of only the tables `regatta_*`.
pub(super) async fn partial_restore(rig: Rig) {
    let restore = "UPDATE regatta_projections SET checkpoint = (SELECT checkpoint FROM backup) WHERE name = 'jar/totals'";
    let is_rebuilt = async || {
        sleep(ms(3_000)).await;
        agree(&rig, Build::First, &rig.store, 0).await;
    };
    deploy(&rig, 4, Build::First).await;
    add_to(&rig, 0..10).await;
    agree(&rig, Build::First, &rig.store, 3_000).await;
    run(&rig, "CREATE TABLE backup AS SELECT * FROM regatta_projections WHERE name = 'jar/totals'").await;
    add_to(&rig, 5..15).await;
    agree(&rig, Build::First, &rig.store, 3_000).await;

    rig.nodes[4].leave(ms(2_000)).await;
    run(&rig, restore).await;
    deploy(&rig, 3, Build::First).await;
    is_rebuilt().await;

    // The same under a node that runs.
    run(&rig, restore).await;
    is_rebuilt().await;

    // The restore goes into a new database, in which the program's own migration has created the table.
    rig.nodes[3].leave(ms(2_000)).await;
    run(&rig, "DROP TABLE _regatta_projections").await;
    run(&rig, "DELETE FROM totals").await;
    deploy(&rig, 0, Build::First).await;
    is_rebuilt().await;
    same!(rig.concerns().await, "", "trouble is reported only while it lasts");
}

/// Hosts one shard on a node.
async fn deploy_one(rig: &Rig, node: usize) {
    rig.host_on(node, Build::First.set(rig.hosting(node).shards(1))).await;
}

/// Whether the store accepts a commit to that shard.
async fn commit(rig: &Rig, epoch: Epoch, changes: Vec<store::Change>) -> bool {
    rig.store.commit("jar", vec![Commit { shard: 0, epoch, changes }]).await.expect("it answers") == [0]
}

pub(super) async fn abandoned_claims(rig: Rig) {
    deploy_one(&rig, 4).await;
    add_to(&rig, 0..10).await;
    sleep(ms(6_000)).await;
    rig.nodes[4].leave(ms(2_000)).await;
    // A rebuild would drop this row.
    run(&rig, "INSERT INTO totals VALUES ('stays', 1)").await;

    rig.faults.refuses_changes.store(true, Relaxed);
    deploy_one(&rig, 3).await;
    sleep(ms(1_000)).await;
    rig.nodes[3].leave(ms(2_000)).await;
    rig.faults.refuses_changes.store(false, Relaxed);
    always!(!commit(&rig, Epoch(1), Vec::new()).await, "a node that cannot commit has claimed");

    deploy_one(&rig, 0).await;
    sleep(ms(8_000)).await;
    let totals = counts::<InPlace<1>>(&rig.caller(), &SharedStore::new(rig.store.clone())).await;
    same!(totals.map(|totals| totals.contains_key("stays")), Ok(true), "an abandoned claim rebuilds nothing");
    rig.shows("entity projections jar", &["regatta_counts_v1_1"]).await;
    let shown = rig.prompt("entity projections jar").await;
    always!(!shown.contains("_v1_2"), "an abandoned claim rebuilds nothing", "{shown}");
}

pub(super) async fn unknown_owner(rig: Rig) {
    deploy_one(&rig, 2).await;
    add_to(&rig, 0..10).await;
    sleep(ms(6_000)).await;
    rig.nodes[2].leave(ms(2_000)).await;

    // As an owner of release 0.1.3 does, this changes an entity and notes nothing.
    let epoch = rig.store.claim("jar", 0).await.expect("an epoch");
    let deletion = store::Change { key: "7".into(), record: None, due_us: None };
    always!(commit(&rig, epoch, vec![deletion]).await, "the owner of a shard commits");
    deploy_one(&rig, 0).await;
    agree(&rig, Build::First, &rig.store, 12_000).await;
}

pub(super) async fn many_shards(rig: Rig) {
    let hosting = |node| rig.hosting::<Jar>(node).shards(64);
    rig.host_on(2, Build::WithoutProjections.set(hosting(2))).await;
    add_to(&rig, 0..40).await;
    rig.nodes[2].leave(ms(2_000)).await;

    rig.host_on(0, Build::First.set(hosting(0))).await;
    let transactions = rig.faults.transactions.load(Relaxed);
    always!(transactions <= 10, "a step of a rebuild takes many shards", "{transactions} transactions");

    // The other projection is built while these change.
    add_to(&rig, 20..60).await;
    agree(&rig, Build::First, &rig.store, 6_000).await;
}

pub(super) async fn beside_an_older_build(rig: Rig) {
    let store = SharedStore::new(rig.store.clone());
    let tables = rig.caller::<Jar>().tables::<InSets<1>>(store);
    rig.host_on(0, Build::First.set(rig.hosting(0).shards(4))).await;
    rig.host_on(2, Build::WithoutProjections.set(rig.hosting(2).shards(4))).await;
    sleep(ms(3_000)).await;
    add_to(&rig, 0..20).await;
    sleep(ms(5_000)).await;
    rig.reports("`jar/counts` needs a rebuild, because an import, or a host without this version of it")
        .await;
    rig.reports("when node `n3` has this version of it, or has left").await;
    same!(
        tables.status().await.map(|it| it.is_complete()),
        Ok(false),
        "a reader can ask whether the tables are complete"
    );

    rig.nodes[2].leave(ms(2_000)).await;
    agree(&rig, Build::First, &rig.store, 6_000).await;
    sleep(ms(5_100)).await;
    same!(
        tables.status().await.map(|it| it.is_complete()),
        Ok(true),
        "a reader can ask whether the tables are complete"
    );
    same!(rig.concerns().await, "", "the remedy of a finding clears it");
}

/// A rollout of the second version and its rollback, while entities change and each build reads its own tables.
pub(super) async fn rollout(rig: Rig) {
    deploy(&rig, 2, Build::First).await;
    add_to(&rig, 0..40).await;
    let writes = async {
        for key in 0.. {
            add_to(&rig, key % 60..key % 60 + 1).await;
            sleep(ms(100)).await;
        }
    };

    let steps = async {
        let roll = async |leaving: usize| {
            sleep(ms(3_000)).await;
            rig.nodes[leaving].leave(ms(2_000)).await;
        };
        let first = reading::<InSets<1>>(&rig, async {
            let before = stored_counts(rig.nodes[0].runtime()).await.expect("a page");
            deploy(&rig, 1, Build::Second).await;
            let own = counts::<InSets<2>>(&rig.caller(), &SharedStore::new(rig.store.clone())).await;
            always!(
                own.as_ref().is_ok_and(|own| includes(own, &before)),
                "a node hosts only when its tables are complete",
                "{own:?}"
            );
            reading::<InSets<2>>(&rig, roll(2)).await;
        });
        first.await;

        // Longer than the tables of the first version are kept.
        reading::<InSets<2>>(&rig, async {
            sleep(ms(71_000)).await;
            always!(
                !rig.prompt("entity projections jar").await.contains("_v1_"),
                "tables that no reader uses are dropped"
            );
            deploy(&rig, 0, Build::First).await;
            reading::<InSets<1>>(&rig, roll(1)).await;
        })
        .await;
    };
    tokio::select! {
        biased;
        () = steps => {}
        () = writes => {}
    }

    // The released form leaves the tables of a later version alone.
    sleep(ms(2_000)).await;
    rig.reports("its tables have version 2, and this build has 1; upgrade this node, or use `entity rebuild jar totals`").await;
    rig.shows("entity rebuild jar totals", &["requested a rebuild"]).await;
    agree(&rig, Build::First, &rig.store, 3_000).await;
    same!(rig.concerns().await, "", "the remedy of a finding clears it");
}

/// Queries a projection for as long as something goes on.
async fn reading<P: HasTable>(rig: &Rig, during: impl Future<Output = ()>) {
    let jars = rig.caller().with_timeout(ms(0));
    let store = SharedStore::new(rig.store.clone());
    let read = async {
        let mut before = Counts::new();
        loop {
            let now = counts::<P>(&jars, &store).await;
            let is_whole = now.as_ref().is_ok_and(|now| includes(now, &before));
            always!(
                is_whole,
                "no query fails or lacks a row that it had before",
                "version {}: {now:?} after {before:?}",
                P::VERSION
            );
            before = now.unwrap_or_default();
            sleep(ms(40)).await;
        }
    };
    tokio::select! {
        biased;
        () = during => {}
        () = read => {}
    }
}

fn includes(later: &Counts, earlier: &Counts) -> bool {
    earlier.iter().all(|(key, count)| later.get(key) >= Some(count))
}

pub(super) async fn unreadable_event(rig: Rig) {
    let jars = rig.host_with(|it| Build::First.set(it)).await;
    let stream = jars.feed(Start::Now).await.expect("a feed").into_stream();
    for order in [Order::Add, Order::Garble, Order::Add] {
        jars.call("k", order).await.expect("a reply");
    }
    let read: Vec<_> = stream
        .take(3)
        .map(|next| matches!(next, Ok((it, _)) if matches!(it.event, Change::Added)))
        .collect()
        .await;
    same!(read, [true; 3], "a stream gets past an event that it cannot read");

    sleep(ms(1_000)).await;
    rig.reports("the jar `k` has an event that cannot be read").await;
    sleep(ms(6_000)).await;
    agree(&rig, Build::First, &rig.store, 0).await;
    same!(rig.concerns().await, "", "trouble is reported only while it lasts");
}

/// In the first build, one projection has the hook, and the other is rebuilt.
pub(super) async fn removals(rig: Rig) {
    let jars = rig.host_with(|it| Build::First.set(it)).await;
    add_to(&rig, 0..10).await;
    sleep(ms(3_000)).await;

    rig.shows("entity delete jar/1", &["deleted"]).await;
    agree(&rig, Build::First, &rig.store, 500).await;
    sleep(ms(3_000)).await;
    has_text(&jars.erase("2").await, r#"Ok(Erased { projections: [("counts", "#);
    let hooked = counts::<InPlace<1>>(&jars, &SharedStore::new(rig.store.clone())).await;
    same!(hooked.map(|counts| counts.len()), Ok(8), "an erasure waits for the hooks of projections");
    rig.shows("entity erase jar/3", &["the projection `counts` (version 1) may still have the key"]).await;
    agree(&rig, Build::First, &rig.store, 3_000).await;
}

pub(super) async fn readers(rig: Rig) {
    let jars = rig.host_with(|it| Build::First.set(it).set(|it| it.overdue_after(ms(4_000)))).await;
    let store = SharedStore::new(rig.store.clone());
    let tables = jars.with_timeout(ms(500)).tables::<InPlace<1>>(store.clone());
    for count in 1..5 {
        jars.call("k", Order::Add).await.expect("a reply");
        same!(tables.wait_for_key("k").await, Ok(()), "a reader can wait for its write");
        same!(
            counts::<InPlace<1>>(&jars, &store).await.map(|counts| counts["k"]),
            Ok(count),
            "a reader can wait for its write"
        );
    }
    same!(tables.wait_for_key("").await, Err(QueryError::BadKey(0)), "a key that is not valid is refused");

    run(&rig, "ALTER TABLE totals RENAME TO away").await;
    jars.call("k", Order::Add).await.expect("a reply");
    let cursor = jars.feed(Start::Now).await.expect("a feed").cursor();
    has_text(&tables.wait_for(&cursor).await, "do not include that write");

    sleep(ms(9_000)).await;
    rig.reports("stands still: the store has failed for the jar `k`: no such table").await;
    rig.reports("the projection `jar/totals` lags by").await;
    let lag_s = rig.outbox_gauge("projection_lag_seconds").await;
    always!((4..=9).contains(&lag_s), "the lag of a projection is a metric", "{lag_s}");
    same!(tables.status().await.map(|it| it.lag.as_secs()), Ok(9), "a reader can ask for the lag");

    run(&rig, "ALTER TABLE away RENAME TO totals").await;
    sleep(ms(1_000)).await;
    same!(tables.wait_for(&cursor).await, Ok(()), "a reader can wait for its write");
}

struct Broken;

impl Projection for Broken {
    const NAME: &'static str = "broken";
    const TABLES: &'static [&'static str] = &["broken"];
    type Entity = Jar;

    fn reset() -> Vec<Sql> {
        vec![Sql::new("CREATE TABEL {broken} (key text)")]
    }

    fn state(_: &str, _: Jar) -> Vec<Sql> {
        Vec::new()
    }

    fn event(_: &str, _: Change) -> Vec<Sql> {
        Vec::new()
    }
}

pub(super) async fn broken(rig: Rig) {
    let hosting = Build::WithoutProjections
        .set(rig.hosting(0))
        .projection::<Broken>()
        .set(|it| it.start_timeout(ms(3_000)));
    let report = async {
        sleep(ms(1_000)).await;
        rig.reports("the projection `jar/broken` stands still").await;
    };
    let (hosted, ()) = tokio::join!(hosting.host(&rig.nodes[0]), report);
    let is_named = matches!(&hosted, Err(HostError::Projection(text)) if text.contains("TABEL"));
    always!(is_named, "a node does not host with tables that cannot be built", "{hosted:?}");

    let shards = rig.shards;
    let service = Build::WithoutProjections.add_to(Service::new().entity::<Purse>()).projection::<Broken>();
    let service = service.settings(move |all| all.shards(shards).start_timeout(ms(3_000)));
    let hosted = service.host(&rig.nodes[0], rig.store.clone()).await;
    always!(matches!(hosted, Err(HostError::Projection(_))), "a service needs its tables", "{hosted:?}");
    same!(rig.gauge("shards").await, 0, "no kind takes shards before the tables of all are built");
    deploy(&rig, 0, Build::First).await;
}
