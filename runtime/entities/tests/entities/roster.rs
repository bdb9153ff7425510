//! Stores as rosters: their contract, their mark, and the move between majorities and a roster.

use std::process::Command;

use futures_util::future::join_all;
use regatta::cluster::{RosterRow, RosterWrite};
use regatta::{ClusterNode, Identity, Runtime};
use regatta_entities::store::{
    Postgres, RosterStore, SharedStore, Sqlite, Store, StoreMode, use_majorities, use_roster,
};

use super::postgres::Server;
use super::processes::Load;
use super::stores::{commit, put};
use super::world::{Do, LONG, SHARDS, Tally, alone, host, identity, run, until, until_spread};
use crate::kind::Hosting;

/// `one` and `other` are two clients of a store in which shards have been claimed. It is left without the mark.
pub(crate) async fn keeps_the_contract(one: &impl Store, other: &impl Store) {
    let epoch = one.claim("cart", 0).await.expect("a claim");
    let [first, second] = [one.roster(), other.roster()].map(|roster| roster.expect("it keeps one"));
    assert_eq!(first.mode().await, Ok(StoreMode::Majorities));

    assert_eq!(tokio::join!(first.mark(), second.mark()), (Ok(()), Ok(())));
    assert_eq!(second.mode().await, Ok(StoreMode::Roster));
    assert_eq!(one.commit("cart", vec![commit(0, epoch, [put("a", b"late", None)])]).await, Ok(vec![]));
    let next = other.claim("cart", 0).await.expect("a claim");
    assert_eq!(next.0, epoch.0 + 1, "a gap would look like an unknown owner");
    assert_eq!(other.commit("cart", vec![commit(0, next, [put("a", b"new", None)])]).await, Ok(vec![0]));

    writes_only_on_its_condition(first, second).await;

    assert_eq!((first.unmark().await, second.unmark().await), (Ok(()), Ok(())));
    assert_eq!(first.mode().await, Ok(StoreMode::Majorities));
    assert_eq!(one.claim("cart", 0).await.map(|epoch| epoch.0), Ok(next.0 + 1));
}

async fn writes_only_on_its_condition(one: &dyn RosterStore, other: &dyn RosterStore) {
    let id = i64::MAX as u64;
    let row = |stamp, value: &[u8]| RosterRow { id, stamp, value: value.to_vec() };
    assert_eq!(one.write_roster(RosterWrite::Replace { expected: 0, row: row(1, b"") }).await, Ok(false));
    assert_eq!(one.write_roster(RosterWrite::Insert(row(1, b"\0\xff"))).await, Ok(true));
    assert_eq!(other.write_roster(RosterWrite::Insert(row(2, b""))).await, Ok(false));
    assert_eq!(other.read_roster(0).await, Ok(vec![row(1, b"\0\xff")]));
    assert_eq!(other.read_roster(1).await, Ok(vec![row(1, b"")]));

    let replace = |stamp| RosterWrite::Replace { expected: 1, row: row(stamp, b"next") };
    let results = join_all([one.write_roster(replace(2)), other.write_roster(replace(3))]).await;
    let winner = match results[..] {
        [Ok(true), Ok(false)] => 2,
        [Ok(false), Ok(true)] => 3,
        _ => panic!("exactly one of two writes must take effect: {results:?}"),
    };

    assert_eq!(one.write_roster(RosterWrite::Delete { expected: 1, id }).await, Ok(false));
    assert_eq!(one.write_roster(RosterWrite::Delete { expected: winner, id }).await, Ok(true));
    assert_eq!(other.read_roster(0).await, Ok(vec![]));
}

pub(crate) fn replica(name: &str, identity: &Identity, store: &SharedStore) -> ClusterNode {
    let builder = ClusterNode::builder(name, Runtime::new(), identity).roster(store.clone());
    builder.bind(([127, 0, 0, 1], 0).into()).expect("the node starts")
}

fn on(store: &SharedStore) -> Hosting<Tally> {
    Hosting::on(store.clone()).shards(SHARDS)
}

async fn refusal(node: ClusterNode, store: &SharedStore) -> String {
    let refused = on(store).set(|it| it.start_timeout(10 * LONG)).host(&node).await;
    refused.expect_err("the node cannot host").to_string()
}

/// With the commands of the guide. `connect` makes a new client, as a new process would.
async fn moves_to_a_roster_and_back(place: &str) {
    let connect = || SharedStore::connect(place).expect("a store");
    let command = |mode| {
        let output = Command::new(env!("CARGO_BIN_EXE_regatta-store"))
            .args(["use", mode, place])
            .output()
            .expect("it runs");
        (output.status.success(), String::from_utf8(output.stderr).expect("text"))
    };
    let identity = identity();

    let old_store = connect();
    let old = alone();
    let tallies = host(on(&old_store), &old).await;
    assert_eq!(tallies.call("key", Do::Add).await, Ok(1));
    let store = connect();
    assert!(
        refusal(replica("early", &identity, &store), &store)
            .await
            .contains("run `regatta-store use roster STORE`")
    );

    // The old node has been forgotten, and still runs.
    assert!(command("roster").0);
    let error =
        tallies.with_timeout(super::world::SHORT).call("key", Do::Add).await.expect_err("it is fenced");
    assert!(error.to_string().contains("changed between majorities and a roster"), "{error}");
    assert!(refusal(alone(), &connect()).await.contains("run `regatta-store use majorities STORE`"));

    let store = connect();
    let new = replica("new", &identity, &store);
    assert_eq!(host(on(&store), &new).await.call("key", Do::Add).await, Ok(2));
    old.leave(LONG).await;

    let (is_done, said) = command("majorities");
    assert!(!is_done && said.contains("nodes still use the roster (new)"), "{said}");
    new.leave(LONG).await;
    let (is_done, said) = command("majorities");
    assert!(is_done && said.contains("s before you start them"), "{said}");

    assert!(store.claim("tally", 0).await.is_err(), "a client that has seen the mark claims no more");
    assert_eq!(host(on(&connect()), &alone()).await.call("key", Do::Add).await, Ok(3));
}

#[test]
fn a_cluster_on_sqlite_moves_to_a_roster_and_back_and_the_two_modes_never_both_serve() {
    let folder = tempfile::tempdir().expect("a folder");
    run(moves_to_a_roster_and_back(&folder.path().join("store.db").display().to_string()));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_cluster_on_postgres_does_so_too_while_all_its_tables_are_published() {
    let server = Server::start();
    server.sql("CREATE PUBLICATION everything FOR ALL TABLES");
    run(moves_to_a_roster_and_back(&server.url()));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_node_that_may_not_write_the_roster_does_not_wait_for_that() {
    let server = Server::start();
    run(async {
        use_roster(&Postgres::new(&server.url()).expect("settings")).await.expect("it is marked");
        server.sql("CREATE ROLE app LOGIN; GRANT ALL ON ALL TABLES IN SCHEMA public TO app; REVOKE UPDATE ON regatta_roster FROM app");

        let store = SharedStore::connect(&server.url().replace("user=test", "user=app")).expect("settings");
        let error = refusal(replica("n0", &identity(), &store), &store).await;
        assert!(error.contains("regatta_roster; grant that"), "{error}");
    });
}

#[test]
fn a_store_of_format_1_gets_the_mark_and_goes_back_to_format_2() {
    let folder = tempfile::tempdir().expect("a folder");
    let copy = folder.path().join("lockers.db");
    std::fs::copy(super::released::fixture("lockers.db"), &copy).expect("it is copied");
    let query = |sql| {
        rusqlite::Connection::open(&copy).and_then(|db| db.query_row(sql, [], |row| row.get::<_, i64>(0)))
    };
    let figures = || {
        ["SELECT format FROM regatta_store", "SELECT sum(epoch) FROM regatta_shards"]
            .map(|sql| query(sql).expect("SQL"))
    };
    let [_, epochs] = figures();

    run(async {
        let store = Sqlite::open(&copy).expect("it opens");
        use_roster(&store).await.expect("it is marked");
        assert_eq!(figures()[0], 3);
        assert!(
            query("INSERT INTO regatta_shards VALUES ('locker', 0, 1) ON CONFLICT DO NOTHING RETURNING 1")
                .is_err()
        );

        assert_eq!(use_majorities(&store).await, Ok(None));
        assert_eq!(figures(), [2, epochs]);
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn replicas_that_start_at_once_share_the_shards_and_a_crash_of_postgres_removes_none() {
    let server = Server::start();
    run(async {
        let identity = identity();
        let stores = [(); 3].map(|()| SharedStore::new(Postgres::new(&server.url()).expect("settings")));
        let nodes: Vec<ClusterNode> =
            (0..3).map(|index| replica(&format!("n{index}"), &identity, &stores[index])).collect();
        join_all(nodes.iter().zip(&stores).map(|(node, store)| host(on(store), node))).await;
        until_spread(&nodes).await;

        let ids = || server.sql("SELECT id FROM regatta_roster ORDER BY id");
        let before = ids();
        let load = Load::start(nodes[0].runtime());
        server.crash();
        until(async || !nodes.iter().any(ClusterNode::has_lease)).await;
        server.resume();
        until(async || nodes.iter().all(ClusterNode::has_lease)).await;

        load.finish().await;
        assert_eq!((ids(), before.lines().count()), (before.clone(), 4), "three members, and the names");
    });
}
