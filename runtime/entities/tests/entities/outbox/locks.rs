//! What other sessions of PostgreSQL do to the outbox: they lock its rows, and keep its dead rows from being removed.

use std::time::Duration;

use regatta_entities::store::{Commit, OutboxStore, Postgres, Store, StoreError, Table, Write};
use tokio::time::{Instant, sleep};
use tokio_postgres::{Client, NoTls};

use crate::entities::postgres::Server;

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_commit_names_exactly_the_rows_that_another_session_has_locked() {
    let server = Server::start();
    let store = store(&server.url()).await;
    let epoch = store.claim("cart", 0).await.expect("it is claimed");
    let commit =
        |writes| store.commit_with("cart", vec![Commit { shard: 0, epoch, changes: Vec::new() }], writes);
    // The rows have another kind than the commit, as messages do.
    let writes = |keys: &[u8], value: Option<&'static str>| -> Vec<Write> {
        let write = |table, key| Write::new(table, "wallet".into(), 0, vec![key], value.map(Into::into));
        Table::OF_OUTBOX.iter().flat_map(|table| keys.iter().map(move |key| write(*table, *key))).collect()
    };
    let other = session(&server.url()).await;

    for table in Table::OF_OUTBOX {
        assert_eq!(commit(writes(&[1, 2, 3], Some("old"))).await, Ok(vec![0]));
        let name = table.name();
        run(&other, &format!(r"BEGIN; SELECT FROM {name} WHERE key <> '\x02' FOR UPDATE")).await;

        let text = format!("another session has locked its row in `{name}`; see `pg_locks`");
        let refusal = StoreError::new(text).because_of_rows(vec![(*table, vec![1]), (*table, vec![3])]);
        for value in [Some("new"), None] {
            assert_eq!(commit(writes(&[1, 2, 3, 4], value)).await, Err(refusal.clone()));
        }
        assert_eq!(
            server.sql(&format!("SELECT count(*) FROM {name} WHERE value = 'old'")),
            "3",
            "it has had no effect"
        );
        assert_eq!(commit(writes(&[2, 4], None)).await, Ok(vec![0]));

        run(&other, "ROLLBACK").await;
        assert_eq!(commit(writes(&[1, 3], None)).await, Ok(vec![0]));
    }
}

/// Each case has its own server, and they run at the same time, because each takes more than 10 s.
#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_old_transaction_is_a_concern_if_it_keeps_many_dead_rows() {
    let snapshot = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1";
    let write = "BEGIN; CREATE TABLE notes ()";
    let prepare = "BEGIN; CREATE TABLE notes (); PREPARE TRANSACTION 'forgotten'";
    let cases = [
        Case {
            database: "postgres",
            hold: snapshot,
            dead_rows: 20_000,
            remedy: Some("SELECT pg_terminate_backend(PID)"),
        },
        Case {
            database: "other",
            hold: write,
            dead_rows: 20_000,
            remedy: Some("SELECT pg_terminate_backend(PID)"),
        },
        Case {
            database: "other",
            hold: prepare,
            dead_rows: 20_000,
            remedy: Some("ROLLBACK PREPARED 'forgotten'"),
        },
        Case { database: "other", hold: snapshot, dead_rows: 20_000, remedy: None },
        Case { database: "postgres", hold: snapshot, dead_rows: 100, remedy: None },
    ];
    let servers = cases.each_ref().map(|_| server_with_a_plain_role());
    futures_util::future::join_all(cases.iter().zip(&servers).map(|(case, server)| case.check(server))).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_slot_of_a_standby_that_is_gone_is_a_concern() {
    let server = server_with_a_plain_role();
    let store = store(&format!("{} user=shop", server.url())).await;
    server.sql("SELECT pg_create_physical_replication_slot('spare')");
    let standby = server.replicate();
    standby.crash();
    standby.resume_with(
        "-c hot_standby_feedback=on -c primary_slot_name=spare -c wal_receiver_status_interval=1",
    );

    let deadline = Instant::now() + PATIENCE;
    while server.sql("SELECT xmin FROM pg_replication_slots").is_empty() {
        assert!(Instant::now() < deadline, "the standby sends no feedback");
        sleep(Duration::from_millis(100)).await;
    }
    standby.crash();
    leave_dead_rows(&server, 20_000);

    let concerns = watch(&store, PATIENCE, |concerns| !concerns.is_empty()).await;
    assert!(concerns.contains("pg_drop_replication_slot('spare')"), "{concerns}");
}

struct Case {
    database: &'static str,
    /// What a session of another role runs.
    hold: &'static str,
    dead_rows: u32,
    /// What the concern advises, if there is one.
    remedy: Option<&'static str>,
}

impl Case {
    async fn check(&self, server: &Server) {
        let store = store(&format!("{} user=shop", server.url())).await;
        let holder = session(&format!("{} dbname={}", server.url(), self.database)).await;
        let pid: i32 = holder.query_one("SELECT pg_backend_pid()", &[]).await.expect("it answers").get(0);
        run(&holder, self.hold).await;
        leave_dead_rows(server, self.dead_rows);

        let Some(remedy) = self.remedy else {
            // The other cases are reported within this time.
            return assert_eq!(
                watch(&store, Duration::from_secs(20), |concerns| !concerns.is_empty()).await,
                ""
            );
        };
        let remedy = remedy.replace("PID", &pid.to_string());
        let concerns = watch(&store, PATIENCE, |concerns| !concerns.is_empty()).await;
        assert!(concerns.contains("transaction") && concerns.contains(&remedy), "{remedy}: {concerns}");

        run(&session(&format!("{} dbname={}", server.url(), self.database)).await, &remedy).await;
        assert_eq!(watch(&store, PATIENCE, str::is_empty).await, "");
    }
}

/// The role `shop` does not see when the transactions of `test` have begun.
fn server_with_a_plain_role() -> Server {
    let server = Server::start();
    server.sql("ALTER SYSTEM SET max_prepared_transactions = 1");
    server.crash();
    server.resume();
    server.sql("CREATE ROLE shop LOGIN; GRANT CREATE ON SCHEMA public TO shop");
    server.sql("CREATE DATABASE other");
    server
}

fn leave_dead_rows(server: &Server, rows: u32) {
    server.sql(&format!(
        "INSERT INTO regatta_messages SELECT 'cart', 0, int4send(n), '' FROM generate_series(1, {rows}) AS n"
    ));
    server.sql("DELETE FROM regatta_messages");
}

/// Counts the backlog as a host does, until the concerns fit or the time is over.
async fn watch(store: &Postgres, time: Duration, fit: impl Fn(&str) -> bool) -> String {
    let deadline = Instant::now() + time;
    loop {
        store.backlog(1).await.expect("it counts");
        let concerns = store.concerns().join("\n");
        if fit(&concerns) || Instant::now() > deadline {
            return concerns;
        }
        sleep(Duration::from_millis(250)).await;
    }
}

async fn store(url: &str) -> Postgres {
    let store = Postgres::new(url).expect("a URL");
    store.open("cart", 1).await.expect("it opens");
    store.enable("cart").await.expect("it is enabled");
    store
}

pub(super) async fn session(url: &str) -> Client {
    let (client, connection) = tokio_postgres::connect(url, NoTls).await.expect("it connects");
    tokio::spawn(connection);
    client
}

async fn run(session: &Client, sql: &str) {
    session.batch_execute(sql).await.expect("it runs");
}

/// Several times what a concern needs to appear.
const PATIENCE: Duration = Duration::from_secs(60);
