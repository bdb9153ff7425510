//! The contract of a store, for each of them; and what only one has.

use std::path::Path;
use std::process::Command;

use futures_util::FutureExt;
use futures_util::future::{join_all, select_all};
use regatta_entities::store::{Change, Commit, Epoch, Postgres, SharedStore, Simulated, Sqlite, Store};
use tokio_postgres::{Client, NoTls};

use super::postgres::Server;
use super::world::{run, until};

pub(crate) fn put(key: &str, record: &[u8], due_us: Option<u64>) -> Change {
    Change { key: key.into(), record: Some(record.to_vec().into()), due_us }
}

pub(crate) fn commit(shard: u32, epoch: Epoch, changes: impl Into<Vec<Change>>) -> Commit {
    Commit { shard, epoch, changes: changes.into() }
}

/// `one` and `other` are two clients of an empty store.
pub(crate) async fn keeps_the_contract(one: impl Store, other: impl Store) {
    keeps_records(&one, &other).await;
    super::outbox::contract::keeps_the_contract(&one, &other).await;
    super::roster::keeps_the_contract(&one, &other).await;
}

/// The part of the contract that creates no further tables.
pub(crate) async fn keeps_records(one: &impl Store, other: &impl Store) {
    let (opened, again) = tokio::join!(one.open("cart", 8), other.open("cart", 8));
    assert_eq!(opened.as_ref().map(|opened| opened.shards), Ok(8));
    assert_eq!(again, opened);
    assert_eq!(other.open("cart", 9).await, opened);
    assert_eq!(other.open("room", 9).await.map(|opened| opened.shards), Ok(9));

    fences(one, other).await;
    keeps_any_bytes(one).await;
    finds_what_is_due(one).await;
    lists_keys_and_kinds(one).await;
    loses_no_accepted_commit_to_a_claim(one, other).await;
}

async fn fences(one: &impl Store, other: &impl Store) {
    let first = one.claim("cart", 0).await.expect("a claim");
    let beside = one.claim("cart", 1).await.expect("a claim");
    assert_eq!(one.commit("cart", vec![commit(0, first, [put("a", b"1", None)])]).await, Ok(vec![0]));

    let second = other.claim("cart", 0).await.expect("a claim");
    assert!(second > first);
    let delete = Change { key: "a".into(), record: None, due_us: None };
    let stale = commit(0, first, [delete.clone(), put("b", b"2", None)]);
    assert_eq!(one.commit("cart", vec![stale, commit(1, beside, [put("c", b"3", None)])]).await, Ok(vec![1]));
    assert_eq!(one.commit("cart", vec![commit(0, first, []), commit(1, beside, [])]).await, Ok(vec![1]));
    assert_eq!(one.commit("room", vec![commit(1, beside, [put("c", b"4", None)])]).await, Ok(vec![]));

    assert_eq!(other.load("cart", 0, "a").await, Ok(Some(b"1".to_vec())));
    assert_eq!(other.load("cart", 0, "b").await, Ok(None));
    assert_eq!(other.load("cart", 1, "c").await, Ok(Some(b"3".to_vec())));
    assert_eq!(other.load("room", 1, "c").await, Ok(None));

    assert_eq!(other.commit("cart", vec![commit(0, second, [delete])]).await, Ok(vec![0]));
    assert_eq!(one.load("cart", 0, "a").await, Ok(None));
}

async fn keeps_any_bytes(store: &impl Store) {
    let epoch = store.claim("cart", 2).await.expect("a claim");
    let long = "ü".repeat(256);
    let large: Vec<u8> = (0..=255).cycle().take(2 << 20).collect();
    let records = [
        ("", &b"empty"[..]),
        ("\0", b"\0"),
        ("\0x", b""),
        ("'); DROP TABLE x; --", b"\xff"),
        (&long, &large),
    ];

    let changes = records.map(|(key, record)| put(key, record, None));
    assert_eq!(store.commit("cart", vec![commit(2, epoch, changes)]).await, Ok(vec![2]));
    for (key, record) in records {
        assert!(store.load("cart", 2, key).await == Ok(Some(record.to_vec())), "{key:?}");
    }
}

async fn finds_what_is_due(store: &impl Store) {
    let epoch = store.claim("cart", 3).await.expect("a claim");
    let dues = [("third", 30), ("first", 10), ("zweite ü", 20), ("never", i64::MAX as u64)];
    let changes = dues.map(|(key, due_us)| put(key, b"r", Some(due_us)));
    store.commit("cart", vec![commit(3, epoch, changes)]).await.expect("a commit");

    let due =
        async |shards, now_us, max| store.due("cart", shards, now_us, max).await.expect("keys").join(",");
    assert_eq!(due(vec![0, 3], 30, 9).await, "first,zweite ü,third");
    assert_eq!(due(vec![3], 29, 9).await, "first,zweite ü");
    assert_eq!(due(vec![3], 30, 1).await, "first");
    assert_eq!(due(vec![0, 1], 30, 9).await, "");

    store.commit("cart", vec![commit(3, epoch, [put("first", b"r", None)])]).await.expect("a commit");
    assert_eq!(due(vec![3], 10, 9).await, "");
}

async fn lists_keys_and_kinds(store: &impl Store) {
    for (shard, keys) in [(0, ["b", "ü"]), (1, ["a", "c"]), (2, ["aa", "z"])] {
        let epoch = store.claim("room", shard).await.expect("a claim");
        store
            .commit("room", vec![commit(shard, epoch, keys.map(|key| put(key, b"r", None)))])
            .await
            .expect("a commit");
    }

    let keys =
        async |shards, first, max| store.keys("room", shards, first, max).await.expect("keys").join(",");
    assert_eq!(keys(0..9, "", 9).await, "a,aa,b,c,z,ü");
    assert_eq!(keys(0..2, "a\0", 2).await, "b,c");
    assert_eq!(store.kinds().await, Ok(vec![("cart".to_owned(), 8), ("room".to_owned(), 9)]));
}

/// What a new owner loads after its claim is the last that the previous one has had accepted.
async fn loses_no_accepted_commit_to_a_claim(owner: &impl Store, successor: &impl Store) {
    for round in 0..20 {
        let key = format!("round {round}");
        let epoch = owner.claim("cart", 4).await.expect("a claim");
        let write = async {
            let mut accepted = None;
            for number in 0_u32.. {
                let record = number.to_le_bytes().to_vec();
                let commits = vec![commit(4, epoch, [put(&key, &record, None)])];
                if owner.commit("cart", commits).await.expect("a commit").is_empty() {
                    break;
                }
                accepted = Some(record);
                // SQLite is not fair to a writer that waits.
                tokio::time::sleep(std::time::Duration::from_millis(u64::from(number / 8))).await;
            }
            accepted
        };
        let take_over = async {
            for _ in 0..round {
                successor.load("cart", 4, &key).await.expect("a load");
            }
            successor.claim("cart", 4).await.expect("a claim");
            successor.load("cart", 4, &key).await.expect("a load")
        };

        let (accepted, loaded) = tokio::join!(write, take_over);
        assert_eq!(loaded, accepted);
    }
}

#[test]
fn the_simulated_store_keeps_the_contract() {
    let store = std::sync::Arc::<Simulated>::default();
    run(keeps_the_contract(SharedStore::new(store.clone()), store));
}

#[test]
fn sqlite_keeps_the_contract() {
    let folder = tempfile::tempdir().expect("a folder");
    let open = || Sqlite::open(folder.path().join("store.db")).expect("it opens");
    let [one, other] = std::thread::scope(|scope| {
        [scope.spawn(open), scope.spawn(open)].map(|it| it.join().expect("a store"))
    });
    run(keeps_the_contract(one, other));
}

#[test]
fn sqlite_refuses_a_file_of_a_later_release_or_of_another_program_and_leaves_it() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("store.db");
    let refusal = || Sqlite::open(&path).expect_err("it is refused").to_string();

    drop(Sqlite::open(&path).expect("it opens"));
    rusqlite::Connection::open(&path)
        .and_then(|db| db.execute("UPDATE regatta_store SET format = 4", []))
        .expect("SQL");
    assert!(
        refusal()
            .ends_with("store.db: its tables have format 4, and this release reads 1 to 3; upgrade Regatta")
    );

    assert!(Sqlite::open(":memory:").is_err_and(|error| error.to_string().contains("must be a file")));

    let letter = "Dear customer, ".repeat(100);
    std::fs::write(&path, &letter).expect("it is written");
    assert!(refusal().ends_with("store.db: file is not a database"), "{}", refusal());
    assert_eq!(std::fs::read_to_string(&path).expect("it is there"), letter);
}

/// It runs itself again where the file is mounted, as in a container.
#[test]
#[ignore = "needs the right to make a mount namespace"]
fn sqlite_refuses_a_file_that_is_mounted_without_its_folder() {
    if let Some(mounted) = std::env::var_os("MOUNTED_FILE") {
        let error = Sqlite::open(&mounted).expect_err("it is refused").to_string();
        assert!(error.ends_with("mount its folder"), "{error}");
        Sqlite::open(Path::new(&mounted).with_file_name("beside.db"))
            .expect("another file of the folder opens");
        return;
    }

    let folder = tempfile::tempdir().expect("a folder");
    let [volume, mounted] = ["volume.db", "my store.db"].map(|name| folder.path().join(name));
    for file in [&volume, &mounted] {
        std::fs::write(file, "").expect("it is written");
    }

    let script = r#"mount --bind "$1" "$MOUNTED_FILE" && exec "$0" --ignored mounted_without_its_folder"#;
    let output = Command::new("unshare")
        .args(["--map-root-user", "--mount", "sh", "-c", script])
        .args([std::env::current_exe().expect("this program"), volume.clone()])
        .env("MOUNTED_FILE", mounted)
        .output()
        .expect("util-linux is installed");
    assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
    assert_eq!(std::fs::read(volume).expect("it is there"), b"");
}

pub(crate) async fn session(server: &Server) -> Client {
    let (client, connection) = tokio_postgres::connect(&server.url(), NoTls).await.expect("it connects");
    tokio::spawn(connection);
    client
}

#[test]
#[ignore = "needs PostgreSQL"]
fn postgres_keeps_the_contract() {
    let server = Server::start();
    let connect = || Postgres::new(&server.url()).expect("settings");
    run(keeps_the_contract(connect(), connect()));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn postgres_lets_claims_pass_an_owner_that_has_stopped_within_its_commit() {
    let server = Server::start();
    run(async {
        let store = Postgres::new(&server.url()).expect("settings");
        store.open("cart", 8).await.expect("it opens");
        let claim_all = async || join_all((0..8).map(|shard| store.claim("cart", shard))).await;
        assert_eq!(claim_all().await, vec![Ok(Epoch(1)); 8]);

        // As the server sees an owner whose last bytes are missing: it has the locks, and the server waits for more.
        let stopped = session(&server).await;
        let begun =
            "SET application_name = 'regatta-entities'; BEGIN; SELECT 1 FROM regatta_shards FOR SHARE;
                     INSERT INTO regatta_entities VALUES ('cart', 0, 'k', 'half', NULL)";
        stopped.batch_execute(begun).await.expect("SQL");

        assert_eq!(claim_all().await, vec![Ok(Epoch(2)); 8]);
        assert!(stopped.batch_execute("COMMIT").await.is_err());
        assert_eq!(store.load("cart", 0, "k").await, Ok(None));
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn postgres_fails_while_the_server_is_away_and_refuses_tables_of_a_later_release() {
    let server = Server::start();
    run(async {
        let store = Postgres::new(&server.url()).expect("settings");
        let opened = store.open("cart", 8).await.expect("it opens");
        server.crash();
        store.claim("cart", 0).await.expect_err("the connection is lost");
        let error = store.claim("cart", 0).await.expect_err("the server is away");
        assert!(error.to_string().starts_with("error connecting to server: "), "{error}");

        server.resume();
        until(async || store.open("cart", 8).await == Ok(opened)).await;

        session(&server).await.batch_execute("UPDATE regatta_store SET format = 4").await.expect("SQL");
        let error =
            Postgres::new(&server.url()).expect("settings").open("cart", 8).await.expect_err("it is refused");
        assert_eq!(
            error.to_string(),
            "its tables have format 4, and this release reads 1 to 3; upgrade Regatta"
        );
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn postgres_loads_neither_from_a_standby_nor_from_a_server_that_lacks_the_claim() {
    let server = Server::start();
    run(async {
        let store = Postgres::new(&server.url()).expect("settings");
        store.open("cart", 8).await.expect("it opens");
        store.claim("cart", 0).await.expect("a claim");

        // As a server looks that was left behind by a fail-over.
        session(&server).await.batch_execute("DELETE FROM regatta_shards").await.expect("SQL");
        let error = store.load("cart", 0, "k").await.expect_err("it is behind");
        assert!(error.to_string().contains("lacks a claim"), "{error}");

        let standby = format!("{} options='-c default_transaction_read_only=on'", server.url());
        let error =
            Postgres::new(&standby).expect("settings").load("cart", 0, "k").await.expect_err("it only reads");
        assert!(error.to_string().contains("does not allow writes"), "{error}");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn postgres_reads_only_the_rows_that_it_needs_of_a_table_that_was_analysed_while_small() {
    let server = Server::start();
    run(async {
        let admin = session(&server).await;
        let store = Postgres::new(&server.url()).expect("settings");
        store.open("cart", 8).await.expect("it opens");
        let epoch = store.claim("cart", 0).await.expect("a claim");
        let use_each_statement = async |key: &str| {
            let delete = Change { key: key.into(), record: None, due_us: None };
            for change in [put(key, b"r", Some(5)), put(key, b"s", Some(5)), delete] {
                let record = change.record.as_deref().map(<[u8]>::to_vec);
                assert_eq!(store.commit("cart", vec![commit(0, epoch, [change])]).await, Ok(vec![0]));
                let due = store.due("cart", vec![0, 1], 9, 9).await.expect("keys");
                assert_eq!(due.len(), usize::from(record.is_some()));
                assert_eq!(store.load("cart", 0, key).await, Ok(record));
            }
        };

        let one_row = "ALTER TABLE regatta_entities SET (autovacuum_enabled = off);
                       INSERT INTO regatta_entities VALUES ('cart', 0, 'only', 'r', NULL); ANALYZE";
        admin.batch_execute(one_row).await.expect("SQL");
        use_each_statement("early").await;

        let grow = "INSERT INTO regatta_entities SELECT 'cart', 0, n::text::bytea, 'r' FROM generate_series(1, 20000) AS n";
        admin.batch_execute(grow).await.expect("SQL");
        use_each_statement("late").await;

        // A session reports what it has read when it ends.
        drop(store);
        let count = async |sql| admin.query_one(sql, &[]).await.expect("SQL").get::<_, i64>(0);
        let sessions = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'regatta-entities'";
        until(async || count(sessions).await == 0).await;

        let read =
            "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = 'regatta_entities'";
        let rows = count(read).await;
        assert!((1..100).contains(&rows), "{rows} rows were read");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn postgres_gives_each_of_many_loads_its_record_although_some_are_dropped() {
    let server = Server::start();
    run(async {
        let store = Postgres::new(&server.url()).expect("settings");
        let keys: Vec<String> = (0..300).map(|number| number.to_string()).collect();
        for kind in ["cart", "room"] {
            store.open(kind, 1).await.expect("it opens");
            let epoch = store.claim(kind, 0).await.expect("a claim");
            let changes =
                keys.iter().step_by(2).map(|key| put(key, format!("{kind} {key}").as_bytes(), None));
            store
                .commit(kind, vec![commit(0, epoch, changes.collect::<Vec<_>>())])
                .await
                .expect("it commits");
        }

        let load = async |(number, key): (usize, &String)| {
            let kind = if number % 3 == 0 { "room" } else { "cart" };
            let mut load = Box::pin(store.load(kind, 0, key));
            // These are dropped after a few polls, some of them while they read for others.
            if number % 5 == 0 {
                for _ in 0..=number % 7 {
                    if load.as_mut().now_or_never().is_some() {
                        break;
                    }
                    tokio::task::yield_now().await;
                }
                return;
            }
            let expected = (number % 2 == 0).then(|| format!("{kind} {key}").into_bytes());
            assert_eq!(load.await, Ok(expected));
        };
        join_all(keys.iter().enumerate().map(load)).await;
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn in_postgres_a_slow_commit_of_one_kind_does_not_hold_up_another_kind() {
    let server = Server::start();
    run(async {
        let store = Postgres::new(&server.url()).expect("settings");
        let write =
            async |kind, epoch| store.commit(kind, vec![commit(0, epoch, [put("k", b"r", None)])]).await;
        let claim = async |kind| {
            store.open(kind, 1).await.expect("it opens");
            store.claim(kind, 0).await.expect("a claim")
        };
        let slow = join_all(["a", "b", "c", "d", "e"].map(async |kind| (kind, claim(kind).await))).await;
        let quick = claim("quick").await;
        server.sql(
            "CREATE FUNCTION dawdle() RETURNS trigger AS 'BEGIN PERFORM pg_sleep(3); RETURN NEW; END' LANGUAGE plpgsql;
             CREATE TRIGGER dawdle BEFORE INSERT ON regatta_entities FOR EACH ROW WHEN (NEW.kind <> 'quick') EXECUTE FUNCTION dawdle()",
        );

        tokio::select! {
            biased;
            _ = select_all(slow.into_iter().map(|(kind, epoch)| Box::pin(write(kind, epoch)))) => panic!("the commits have followed each other"),
            committed = write("quick", quick) => assert_eq!(committed, Ok(vec![0])),
        }
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn in_postgres_commits_of_two_kinds_succeed_although_no_further_connection_can_be_had() {
    let server = Server::start();
    run(async {
        let store = Postgres::new(&server.url()).expect("settings");
        let write =
            async |kind, epoch| store.commit(kind, vec![commit(0, epoch, [put("k", b"r", None)])]).await;
        let begin = async |kind| {
            store.open(kind, 1).await.expect("it opens");
            let epoch = store.claim(kind, 0).await.expect("a claim");
            write(kind, epoch).await.expect("it commits");
            epoch
        };
        let (cart, room) = (begin("cart").await, begin("room").await);

        server.sql("UPDATE pg_database SET datallowconn = false WHERE datname = current_database()");
        assert_eq!(tokio::join!(write("cart", cart), write("room", room)), (Ok(vec![0]), Ok(vec![0])));
    });
}

#[test]
fn a_crowd_of_loads_ends_within_seconds_if_postgres_is_silent() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("postgres://user@{}/db", silent.local_addr().expect("it is bound"));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
    runtime.expect("a runtime").block_on(async {
        let store = Postgres::new(&url).expect("settings");
        let begun = tokio::time::Instant::now();
        let loads = join_all((0..1_000).map(|_| store.load("cart", 0, "k"))).await;
        assert!(loads.iter().all(Result::is_err));
        assert!(begun.elapsed().as_secs() <= 10, "{:?}", begun.elapsed());
    });
}
