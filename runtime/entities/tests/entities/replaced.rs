//! The store is emptied, replaced or restored under its clients.

use std::fs;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use regatta::cluster::{RosterRow, RosterWrite};
use regatta::{ClusterNode, Runtime};
use regatta_entities::store::{
    Epoch, Postgres, SharedStore, Span, Sql, Sqlite, Store, StoreError, Table, Write, use_majorities,
    use_roster,
};

use super::databases::{Pooler, on};
use super::postgres::Server;
use super::stores::{commit, put, session};
use super::world::{Do, LONG, SHORT, Tally, alone, host, identity, run, until, until_concern};
use crate::kind::{Hosting, Kind};

const OPERATIONS: [&str; 23] = [
    "open",
    "claim",
    "load",
    "check",
    "commit",
    "due",
    "keys",
    "kinds",
    "enable",
    "enabled",
    "commit with an outbox",
    "read",
    "last events",
    "backlog",
    "transact",
    "query",
    "read the projections",
    "mode",
    "read the roster",
    "insert a member",
    "replace a member",
    "delete a member",
    "unmark",
];

/// Each would succeed in any store that was [filled](fill).
async fn perform(store: &SharedStore, operation: &str) -> Result<(), StoreError> {
    let outbox = store.outbox().expect("it has one");
    let roster = store.roster().expect("it has one");
    let sql = store.sql().expect("it runs SQL");
    let commits = vec![commit(0, Epoch(1), [put("k", b"r", None)])];
    let member = RosterRow { id: 7, stamp: 1, value: vec![] };

    match operation {
        "open" => store.open("room", 1).await.map(drop),
        "claim" => store.claim("cart", 1).await.map(drop),
        "load" => store.load("cart", 0, "k").await.map(drop),
        "check" => store.commit("cart", vec![commit(0, Epoch(1), [])]).await.map(drop),
        "commit" => store.commit("cart", commits).await.map(drop),
        "due" => store.due("cart", vec![0], 0, 1).await.map(drop),
        "keys" => store.keys("cart", 0..1, "", 1).await.map(drop),
        "kinds" => store.kinds().await.map(drop),
        "enable" => outbox.enable("cart").await,
        "enabled" => outbox.enabled().await.map(drop),
        "commit with an outbox" => {
            let write = Write::new(Table::Events, "cart".into(), 0, vec![1], Some(vec![1].into()));
            outbox.commit_with("cart", commits, vec![write]).await.map(drop)
        }
        "read" => {
            let span = Span::new(Table::Messages, 0, vec![]..vec![0xff], 1);
            outbox.read("cart", vec![span], 1).await.map(drop)
        }
        "last events" => outbox.last_events("cart", 0..1).await.map(drop),
        "backlog" => outbox.backlog(1).await.map(drop),
        "transact" => {
            let insert = Sql::new("INSERT INTO regatta_projections VALUES ('p', '') ON CONFLICT DO NOTHING");
            sql.transact(insert, vec![]).await.map(drop)
        }
        "query" => sql.query(Sql::new("SELECT 1 AS one"), 2).await.map(drop),
        "read the projections" => sql.projection_rows(String::new()).await.map(drop),
        "mode" => roster.mode().await.map(drop),
        "read the roster" => roster.read_roster(0).await.map(drop),
        "insert a member" => roster.write_roster(RosterWrite::Insert(member)).await.map(drop),
        "replace a member" => {
            roster.write_roster(RosterWrite::Replace { expected: 2, row: member }).await.map(drop)
        }
        "delete a member" => roster.write_roster(RosterWrite::Delete { expected: 2, id: 7 }).await.map(drop),
        "unmark" => roster.unmark().await,
        _ => unreachable!("{operation}"),
    }
}

/// Creates all tables, and claims one shard.
async fn fill(store: &SharedStore) {
    store.open("cart", 2).await.expect("it opens");
    store.outbox().expect("it has one").enable("cart").await.expect("it is enabled");
    use_roster(store).await.expect("it is marked");
    assert_eq!(store.claim("cart", 0).await, Ok(Epoch(1)));
}

/// A client for each operation, so that each meets a change on a connection that it has used before.
struct Clients(Vec<(&'static str, SharedStore)>);

impl Clients {
    async fn connect(place: &str) -> Self {
        let mut clients = Vec::new();
        for operation in OPERATIONS {
            let store = SharedStore::connect(place).expect("a store");
            let harmless = if operation == "unmark" { "read the roster" } else { operation };
            if operation == "claim" {
                perform(&store, "mode").await.expect("it sees the mark");
            }
            perform(&store, harmless).await.expect(operation);
            clients.push((operation, store));
        }
        Self(clients)
    }

    async fn all_fail_with(&self, text: &str) {
        let fails = async |(operation, store): &(&str, SharedStore)| {
            let error = perform(store, operation).await.expect_err(operation);
            assert!(error.is_replaced() && error.to_string().contains(text), "{operation}: {error}");
        };
        join_all(self.0.iter().map(fails)).await;
    }

    /// The last operation removes the roster.
    async fn all_recover(&self) {
        for (operation, store) in &self.0 {
            until(async || perform(store, operation).await.is_ok()).await;
        }
    }
}

fn dump(server: &Server, file: &str) {
    server.run("pg_dump", ["--format=custom", "--file", file, &server.url()]);
}

/// Fails the test if `pg_restore` reports an error.
fn restore(server: &Server, file: &str, options: &[&str]) {
    server.run("pg_restore", [options, &["--dbname", &server.url(), file]].concat());
}

fn empty(server: &Server) {
    server.sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public");
}

/// Without the random key that newer versions of `pg_dump` write.
fn contents(server: &Server) -> Vec<String> {
    let dump = server.run("pg_dump", [server.url()]);
    dump.lines().filter(|line| !line.contains("restrict ")).map(str::to_owned).collect()
}

fn tables(server: &Server) -> String {
    server.sql("SELECT count(*) FROM pg_tables WHERE schemaname = 'public'")
}

async fn keeps_to_its_store(server: &Server, url: &str) {
    let connect = || SharedStore::connect(&server.url()).expect("settings");
    fill(&connect()).await;
    dump(server, "other");
    empty(server);
    fill(&connect()).await;
    dump(server, "own");
    let clients = Clients::connect(url).await;
    let later_clients = Clients::connect(url).await;

    // All rows of their own store are back, but not the keys.
    empty(server);
    restore(server, "own", &["--section=pre-data", "--section=data"]);
    let before = contents(server);
    clients.all_fail_with("let the restore finish").await;
    assert_eq!(contents(server), before);

    restore(server, "other", &["--clean", "--if-exists"]);
    let before = contents(server);
    later_clients.all_fail_with("restart the nodes to use the new one").await;
    assert_eq!(contents(server), before);
    drop(later_clients);

    restore(server, "own", &["--clean"]);
    clients.all_recover().await;
}

#[test]
#[ignore = "needs PostgreSQL"]
fn no_operation_uses_another_store_or_half_of_its_own_in_postgres_and_all_go_on_when_that_is_back() {
    let server = Server::start();
    run(keeps_to_its_store(&server, &server.url()));
}

#[test]
#[ignore = "needs PostgreSQL and PgBouncer"]
fn the_same_holds_behind_a_pooler_in_transaction_mode() {
    let server = Server::start();
    let (_pooler, url) = Pooler::start(&server, "pool_mode = transaction\ndefault_pool_size = 4");
    run(async {
        until(async || server.folder().join(".s.PGSQL.6432").exists()).await;
        keeps_to_its_store(&server, &url).await;
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn no_operation_creates_the_store_again_in_postgres() {
    let server = Server::start();
    run(async {
        fill(&SharedStore::connect(&server.url()).expect("settings")).await;
        let clients = Clients::connect(&server.url()).await;
        empty(&server);
        clients.all_fail_with("is gone from the database").await;
        assert_eq!(tables(&server), "0");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_rewrite_of_the_tables_fails_no_operation() {
    let server = Server::start();
    run(async {
        fill(&SharedStore::connect(&server.url()).expect("settings")).await;
        let clients = Clients::connect(&server.url()).await;
        server.sql("VACUUM FULL regatta_store, regatta_shards, regatta_entities");
        for (operation, store) in &clients.0 {
            perform(store, operation).await.expect(operation);
        }
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_transaction_of_a_projection_neither_holds_up_nor_outlasts_the_replacement_of_the_store() {
    let server = Server::start();
    run(async {
        let store = SharedStore::connect(&server.url()).expect("settings");
        fill(&store).await;
        let admin = session(&server).await;
        admin.batch_execute("CREATE TABLE totals (n int); SELECT pg_advisory_lock(1)").await.expect("SQL");

        let wait = Sql::new("SELECT pg_advisory_xact_lock(1)");
        let sql = store.sql().expect("it runs SQL");
        let transaction = sql.transact(Sql::new("INSERT INTO totals VALUES (1)"), vec![wait]);
        let replace = async {
            until(async || {
                !admin.query("SELECT FROM pg_locks WHERE NOT granted", &[]).await.expect("SQL").is_empty()
            })
            .await;
            admin.batch_execute("DROP TABLE regatta_store; SELECT pg_advisory_unlock(1)").await.expect("SQL");
        };

        let error = tokio::join!(transaction, replace).0.expect_err("the store is gone");
        assert!(error.is_replaced(), "{error}");
        assert_eq!(server.sql("SELECT count(*) FROM totals"), "0");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn while_pg_restore_is_connected_no_store_is_created_and_no_restored_one_is_used() {
    let server = Server::start();
    run(async {
        let restorer = session(&server).await;
        let call_it = async |name| {
            restorer.batch_execute(&format!("SET application_name = {name}")).await.expect("SQL");
        };
        let store = Postgres::new(&server.url()).expect("settings");
        let waits_for_it = async || {
            call_it("pg_restore").await;
            let error = store.kinds().await.expect_err("it waits");
            assert!(error.is_replaced() && error.to_string().contains("pg_restore is connected"), "{error}");
            call_it("psql").await;
        };

        waits_for_it().await;
        assert_eq!(tables(&server), "0");
        until(async || store.kinds().await.is_ok()).await;

        dump(&server, "own");
        restore(&server, "own", &["--clean"]);
        waits_for_it().await;
        until(async || store.kinds().await.is_ok()).await;

        // It may restore the tables of another program.
        call_it("pg_restore").await;
        assert_eq!(store.load("cart", 0, "k").await, Ok(None));
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_dump_that_was_restored_over_another_store_is_refused_with_the_remedy() {
    let server = Server::start();
    run(async {
        let connect = || Postgres::new(&server.url()).expect("settings");
        let running = connect();
        running.kinds().await.expect("the tables are created");
        server.sql("INSERT INTO regatta_store VALUES (1, 7)");

        let refused = on(connect())
            .set(|it| it.start_timeout(10 * LONG))
            .host(&alone())
            .await
            .expect_err("it is refused");
        for error in [refused.to_string(), running.kinds().await.expect_err("it stops").to_string()] {
            assert!(error.contains("has 2 rows") && error.contains("into an empty database"), "{error}");
        }
    });
}

/// Takes a dump of a node under load, and lets `replace` put it back while the node runs.
fn goes_on_from_the_dump(replace: impl AsyncFnOnce(&Server, &ClusterNode, &Kind<Tally>)) {
    let server = Server::start();
    run(async {
        let store = SharedStore::connect(&server.url()).expect("settings");
        let builder = ClusterNode::builder("n0", Runtime::new(), &identity()).roster(store.clone());
        let node = builder.bind(([127, 0, 0, 1], 0).into()).expect("the node starts");
        let tallies = host(Hosting::<Tally>::on(store).shards(4), &node).await;
        for key in 0..4 {
            let tallies = tallies.with_timeout(SHORT);
            tokio::spawn(async move {
                loop {
                    let _may_fail = tallies.call(&key.to_string(), Do::Add).await;
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            });
        }

        for count in 1..=3 {
            assert_eq!(tallies.call("k", Do::Add).await, Ok(count));
        }
        dump(&server, "own");
        assert_eq!(tallies.call("k", Do::Add).await, Ok(4));

        replace(&server, &node, &tallies).await;
        until_concern(&node, "PostgreSQL has lost commits").await;
        assert_eq!(tallies.call("k", Do::Add).await, Ok(4));
        assert_eq!(server.sql("SELECT count(*) FROM regatta_store"), "1");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_running_node_does_not_disturb_a_restore_that_drops_its_tables() {
    goes_on_from_the_dump(async |server, _, _| restore(server, "own", &["--clean"]));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_running_node_does_not_disturb_a_restore_in_one_transaction() {
    goes_on_from_the_dump(async |server, _, _| restore(server, "own", &["--clean", "--single-transaction"]));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_running_node_serves_from_no_new_database_and_joins_no_other_roster_until_its_store_is_restored() {
    goes_on_from_the_dump(async |server, node, tallies| {
        let elsewhere = server.url().replace("dbname=postgres", "dbname=template1");
        let run_elsewhere = |sql| server.run("psql", ["--no-psqlrc", "--command", sql, &elsewhere]);
        run_elsewhere("DROP DATABASE postgres WITH (FORCE)");
        until_concern(node, "is gone from the database").await;
        run_elsewhere("CREATE DATABASE postgres");
        tallies.with_timeout(SHORT).call("k", Do::Add).await.expect_err("there is no store");
        assert_eq!(tables(server), "0");

        use_roster(&Postgres::new(&server.url()).expect("settings")).await.expect("another store is made");
        let before = contents(server);
        until_concern(node, "restart the nodes to use the new one").await;
        tallies.with_timeout(SHORT).call("k", Do::Add).await.expect_err("it is another store");
        assert_eq!(contents(server), before);

        empty(server);
        restore(server, "own", &[]);
    });
}

async fn creates_no_roster_again(place: &str) {
    let connect = || SharedStore::connect(place).expect("a store");
    let member = connect();
    regatta::cluster::Roster::read(&member, 0).await.expect("the first member marks the store");
    use_majorities(&connect()).await.expect("the roster is removed");

    regatta::cluster::Roster::read(&member, 0).await.expect_err("the table is gone");
    let error = regatta::cluster::Roster::read(&member, 0).await.expect_err("it stays away");
    assert!(error.to_string().contains("changed between majorities and a roster"), "{error}");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_member_does_not_create_its_roster_again_in_postgres() {
    let server = Server::start();
    run(creates_no_roster_again(&server.url()));
}

#[test]
fn a_member_does_not_create_its_roster_again_in_sqlite() {
    let folder = tempfile::tempdir().expect("a folder");
    run(creates_no_roster_again(&folder.path().join("store.db").display().to_string()));
}

#[test]
fn no_operation_uses_another_store_or_a_file_that_is_gone_in_sqlite_and_all_go_on_when_theirs_is_back() {
    let folder = tempfile::tempdir().expect("a folder");
    let [path, away] = ["store.db", "away.db"].map(|name| folder.path().join(name));
    let sql = |sql| rusqlite::Connection::open(&path).and_then(|db| db.execute_batch(sql)).expect("SQL");
    let rename = |from: &Path, to: &Path| fs::rename(from, to).expect("it is moved");
    run(async {
        let place = path.display().to_string();
        fill(&SharedStore::connect(&place).expect("it opens")).await;
        let clients = Clients::connect(&place).await;

        // As the command `.restore` does, these change the file under its connections.
        sql("UPDATE regatta_store SET id = ~id");
        clients.all_fail_with("restart the nodes to use the new one").await;
        sql("UPDATE regatta_store SET id = ~id; INSERT INTO regatta_store VALUES (1, 7)");
        clients.all_fail_with("has 2 rows").await;
        assert!(Sqlite::open(&path).is_err_and(|error| error.to_string().contains("has 2 rows")));
        sql("DELETE FROM regatta_store WHERE id = 7; ALTER TABLE regatta_store RENAME TO away");
        clients.all_fail_with("is gone from the database").await;
        sql("ALTER TABLE away RENAME TO regatta_store");

        rename(&path, &away);
        clients.all_fail_with("has been removed or replaced").await;
        fs::write(&path, "").expect("another file takes its place");
        clients.all_fail_with("has been removed or replaced").await;
        rename(&away, &path);
        clients.all_recover().await;
    });
}
