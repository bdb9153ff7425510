//! PostgreSQL as it is run: behind a pooler, with few privileges, beside other sessions, and restored from a backup.

use std::fs;
use std::process::{Child, Command, Stdio};

use regatta::cluster::{RosterRow, RosterWrite};
use regatta_entities::Cause;
use regatta_entities::store::{
    JointCommit, JointStore as _, OutboxStore as _, Part, Postgres, RosterStore as _, Sql, SqlStore as _,
    Store, Verdict, use_roster,
};

use super::postgres::{Server, find};
use super::processes::Load;
use super::stores::{commit, keeps_records, keeps_the_contract, put, session};
use super::world::{
    Do, LONG, SHARDS, SHORT, Tally, alone, alone_with_clock, health, host, run, until, until_concern,
};
use crate::kind::Hosting;

pub(super) fn on(store: Postgres) -> Hosting<Tally> {
    Hosting::on(store).shards(SHARDS)
}

fn connect(url: &str) -> Postgres {
    Postgres::new(url).expect("settings")
}

/// PgBouncer, on a socket beside that of its server.
pub(super) struct Pooler(Child);

impl Pooler {
    pub(super) fn start(server: &Server, settings: &str) -> (Self, String) {
        let folder = server.folder().display();
        let file = format!(
            "[databases]\npostgres = host={folder}\n[pgbouncer]\nunix_socket_dir = {folder}\nlisten_port = 6432\n\
             auth_type = trust\nauth_file = users\n{settings}\n"
        );
        fs::write(server.folder().join("pool.ini"), file).expect("it is written");
        fs::write(server.folder().join("users"), r#""test" """#).expect("it is written");
        let child = server.command("pgbouncer").arg("pool.ini").stderr(Stdio::null()).spawn();
        (Self(child.expect("PgBouncer is installed")), format!("{} port=6432", server.url()))
    }
}

impl Drop for Pooler {
    fn drop(&mut self) {
        let _ended = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn works_behind_pgbouncer(settings: &str) {
    let server = Server::start();
    let (_pooler, url) = Pooler::start(&server, settings);
    run(async {
        until(async || server.folder().join(".s.PGSQL.6432").exists()).await;
        // A session lists those of PL/pgSQL once it has run any.
        let shown = "SELECT name, setting FROM pg_settings WHERE name NOT LIKE 'plpgsql.%'";
        let of_another_client = || server.run("psql", ["--no-psqlrc", "--command", shown, &url]);
        let before = of_another_client();
        keeps_the_contract(connect(&url), connect(&url)).await;

        let node = alone();
        let tallies = host(on(connect(&url)), &node).await;
        let load = Load::start(node.runtime());
        until(async || tallies.call("0/0", Do::Read).await.is_ok_and(|count| count >= 2)).await;
        (0..5).for_each(|_| assert!(of_another_client() == before, "the pool has kept a setting"));
        load.finish().await;
        assert!(!health(&node).await.concerns.iter().any(|concern| concern.text.contains("store")));
    });
}

#[test]
#[ignore = "needs PostgreSQL and PgBouncer"]
fn pgbouncer_in_transaction_mode_works_and_keeps_none_of_our_settings() {
    for tracking in ways_to_track_statements() {
        works_behind_pgbouncer(&format!("pool_mode = transaction\ndefault_pool_size = 2\n{tracking}"));
    }
}

#[test]
#[ignore = "needs PostgreSQL and PgBouncer"]
fn pgbouncer_in_session_mode_works_also_if_it_ignores_options() {
    works_behind_pgbouncer("pool_mode = session\nignore_startup_parameters = options");
}

#[test]
#[ignore = "needs PostgreSQL and PgBouncer"]
fn statements_are_prepared_behind_pgbouncer_exactly_if_it_keeps_track_of_them() {
    for tracking in ways_to_track_statements() {
        let server = Server::start();
        let (_pooler, url) =
            Pooler::start(&server, &format!("pool_mode = transaction\ndefault_pool_size = 1\n{tracking}"));
        let store = connect(&url);
        run(until(async || store.kinds().await.is_ok()));

        let prepared =
            server.run("psql", ["-XAt", "--command", "SELECT statement FROM pg_prepared_statements", &url]);
        assert_eq!(prepared.contains("regatta_kinds"), *tracking == TRACKING, "{prepared}");
        assert_eq!(prepared.is_empty(), *tracking != TRACKING, "{prepared}");
    }
}

/// The settings for prepared statements that the installed PgBouncer has. The first came with version 1.21.
fn ways_to_track_statements() -> &'static [&'static str] {
    let version =
        Command::new(find("pgbouncer")).arg("--version").output().expect("PgBouncer is installed").stdout;
    if version[..] < b"PgBouncer 1.21"[..] { &[""] } else { &["max_prepared_statements = 0", TRACKING] }
}

const TRACKING: &str = "max_prepared_statements = 200";

#[test]
#[ignore = "needs PostgreSQL 14 with lz4, and PgBouncer"]
fn a_large_record_is_compressed_with_lz4_unless_an_administrator_has_chosen() {
    let server = Server::start();
    let (_pooler, pooled) = Pooler::start(&server, "pool_mode = transaction");
    run(async {
        until(async || server.folder().join(".s.PGSQL.6432").exists()).await;
        let method_of = async |url: &str, key: &str| {
            let store = connect(url);
            store.open("cart", 1).await.expect("it opens");
            let epoch = store.claim("cart", 0).await.expect("a claim");
            let large = commit(0, epoch, [put(key, &[7; 100_000], None)]);
            assert_eq!(store.commit("cart", vec![large]).await, Ok(vec![0]));
            server.sql(&format!(
                "SELECT pg_column_compression(record) FROM regatta_entities WHERE key = '{key}'"
            ))
        };

        assert_eq!([method_of(&server.url(), "own").await, method_of(&pooled, "pooled").await], ["lz4"; 2]);
        server.sql("ALTER ROLE test SET default_toast_compression = pglz");
        assert_eq!(method_of(&server.url(), "chosen").await, "pglz");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_locked_row_fails_only_its_own_key_ends_no_term_and_is_named() {
    let server = Server::start();
    run(async {
        let node = alone();
        let tallies = host(on(connect(&server.url())).shards(1), &node).await;
        assert_eq!(tallies.call("locked", Do::Add).await, Ok(1));

        let operator = session(&server).await;
        operator
            .batch_execute("BEGIN; SELECT FROM regatta_entities WHERE key = 'locked' FOR UPDATE")
            .await
            .expect("SQL");
        let hasty = tallies.with_timeout(SHORT);
        for count in 1..=2 {
            let (locked, other) = tokio::join!(hasty.call("locked", Do::Add), tallies.call("other", Do::Add));
            let error = locked.expect_err("it is locked");
            assert!(
                matches!(error.cause(), Cause::Store(text) if text.contains("locked its row")),
                "{error}"
            );
            assert_eq!(other, Ok(count));
        }
        until_concern(&node, "the tally `locked` cannot be committed").await;
        assert_eq!(server.sql("SELECT epoch FROM regatta_shards WHERE shard = 0"), "1");

        operator.batch_execute("ROLLBACK").await.expect("SQL");
        assert_eq!(tallies.call("locked", Do::Add).await, Ok(2));
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn after_a_restore_under_the_same_epoch_a_node_drops_what_it_holds_and_says_so() {
    let server = Server::start();
    run(async {
        let node = alone();
        let tallies = host(on(connect(&server.url())).shards(1), &node).await;
        assert_eq!(tallies.call("k", Do::Add).await, Ok(1));
        let backup = server.replicate();
        backup.run("pg_ctl", ["promote", "--pgdata=data", "--wait"]);
        backup.crash();
        assert_eq!(tallies.call("k", Do::Add).await, Ok(2));

        // The node has no call in between, so no commit of it fails.
        server.crash();
        fs::remove_dir_all(server.folder().join("data")).expect("it is removed");
        fs::rename(backup.folder().join("data"), server.folder().join("data")).expect("it is moved");
        server.resume();

        until_concern(&node, "PostgreSQL has lost commits").await;
        assert_eq!(tallies.call("k", Do::Add).await, Ok(2));
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_crash_of_a_server_with_synchronous_commit_off_loses_no_confirmed_write() {
    let server = Server::start();
    server.crash();
    // The server would otherwise write the commits within 0.2 s by itself.
    server.resume_with("-c synchronous_commit=off -c wal_writer_delay=10s");
    run(async {
        let store = connect(&server.url());
        store.open("cart", 1).await.expect("it opens");
        let epoch = store.claim("cart", 0).await.expect("a claim");
        for key in 0..50 {
            let change = put(&key.to_string(), b"paid", None);
            assert_eq!(store.commit("cart", vec![commit(0, epoch, [change])]).await, Ok(vec![0]));
        }
    });

    server.crash();
    server.resume();
    assert_eq!(server.sql("SELECT count(*) FROM regatta_entities"), "50");
}

#[test]
#[ignore = "needs PostgreSQL and PgBouncer"]
fn each_write_commits_synchronously_and_a_stronger_setting_stays_also_behind_pgbouncer() {
    let server = Server::start();
    let (_pooler, pooled) = Pooler::start(&server, "pool_mode = transaction\ndefault_pool_size = 1");
    run(async {
        until(async || server.folder().join(".s.PGSQL.6432").exists()).await;
        let stores = [connect(&server.url()), connect(&pooled)];
        for store in &stores {
            use_roster(store).await.expect("the tables are created");
        }
        server.sql(NOTE_COMMITS);

        // The sessions stay open, so each must follow a change of the setting.
        let mut round = 0;
        for (setting, expected) in [("on", "on"), ("off", "on"), ("remote_apply", "remote_apply")] {
            server.sql(&format!("ALTER SYSTEM SET synchronous_commit = {setting}"));
            server.sql("SELECT pg_reload_conf()");
            let of_another_client = || server.run("psql", ["-XAtc", "SHOW synchronous_commit", &pooled]);
            until(async || server.sql("SHOW synchronous_commit") == setting).await;

            for store in &stores {
                round += 1;
                server.sql("TRUNCATE commits");
                write_each_table(store, round).await;

                let noted = "SELECT count(DISTINCT target), string_agg(DISTINCT setting, ',') FROM commits";
                assert_eq!(server.sql(noted), format!("6|{expected}"), "round {round}");
                assert_eq!(of_another_client().trim(), setting);
            }
        }
    });
}

/// Notes the setting with which each change of a row commits. A deferred trigger runs as a part of the commit.
const NOTE_COMMITS: &str = "
    CREATE TABLE commits (target text, setting text);
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
    AS $$ BEGIN INSERT INTO commits VALUES (TG_TABLE_NAME, current_setting('synchronous_commit')); RETURN NULL; END $$;
    DO $$ DECLARE name text; BEGIN
        FOR name IN SELECT tablename FROM pg_tables WHERE tablename LIKE 'regatta%' LOOP
            EXECUTE 'CREATE CONSTRAINT TRIGGER note AFTER INSERT OR UPDATE OR DELETE ON ' || name
                || ' INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note()';
        END LOOP;
    END $$";

/// Writes a kind, its outbox, a claim, an entity, a member and a projection.
async fn write_each_table(store: &Postgres, round: u64) {
    let kind: &str = format!("cart{round}").leak();
    store.open(kind, 1).await.expect("it opens");
    store.enable(kind).await.expect("it is enabled");
    let epoch = store.claim(kind, 0).await.expect("a claim");

    let commits = || vec![commit(0, epoch, [put("ann", b"paid", None)])];
    assert_eq!(store.commit(kind, commits()).await, Ok(vec![0]));
    let mut joint = JointCommit::default();
    joint.parts.push(Part::new(kind, commits(), Vec::new()));
    assert_eq!(store.commit_jointly(joint).await, Ok(Verdict::Applied));

    let member = RosterRow { id: round, stamp: 1, value: Vec::new() };
    assert_eq!(store.write_roster(RosterWrite::Insert(member)).await, Ok(true));
    let checkpoint = Sql::new("INSERT INTO regatta_projections VALUES ($1, '')").bind(kind);
    assert_eq!(store.transact(checkpoint, Vec::new()).await, Ok(true));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_role_with_the_documented_privileges_is_enough_once_the_tables_exist() {
    let server = Server::start();
    run(async {
        connect(&server.url()).kinds().await.expect("the tables are created");
        server.sql("CREATE ROLE shop LOGIN; GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO shop");

        let url = server.url().replace("user=test", "user=shop");
        keeps_records(&connect(&url), &connect(&url)).await;

        let enable = async |url: &str, kind| connect(url).outbox().expect("it has one").enable(kind).await;
        enable(&server.url(), "cart").await.expect("the tables of the outbox are created");
        server.sql("GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO shop");
        assert_eq!(enable(&url, "room").await, Ok(()));
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_locked_record_of_the_shard_itself_holds_up_only_deletions() {
    let server = Server::start();
    run(async {
        let (node, clock) = alone_with_clock();
        let tallies = host(on(connect(&server.url())).shards(1), &node).await;
        let clear = async |key| {
            assert_eq!(
                [tallies.call(key, Do::Add).await, tallies.call(key, Do::Clear).await],
                [Ok(1), Ok(0)]
            );
            clock.skip(10 * LONG);
        };
        clear("first").await;
        until(async || server.sql("SELECT count(*) FROM regatta_entities WHERE key = ''") == "1").await;

        let operator = session(&server).await;
        operator
            .batch_execute("BEGIN; SELECT FROM regatta_entities WHERE key = '' FOR UPDATE")
            .await
            .expect("SQL");
        clear("second").await;
        until_concern(&node, "the tally `second` cannot be committed").await;

        assert_eq!(tallies.call("other", Do::Add).await, Ok(1));
        assert_eq!(server.sql("SELECT epoch FROM regatta_shards WHERE shard = 0"), "1");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_server_that_is_slow_but_answers_keeps_its_connections_and_terms() {
    let server = Server::start();
    run(async {
        let node = alone();
        let tallies = host(on(connect(&server.url())).shards(1), &node).await;
        assert_eq!(tallies.call("k", Do::Add).await, Ok(1));
        server.sql(
            "CREATE FUNCTION dawdle() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(1.2); RETURN NEW; END';
             CREATE TRIGGER dawdle BEFORE UPDATE ON regatta_entities FOR EACH ROW EXECUTE FUNCTION dawdle()",
        );

        for count in 2..=5 {
            assert_eq!(tallies.call("k", Do::Add).await, Ok(count));
        }
        assert_eq!(server.sql("SELECT epoch FROM regatta_shards WHERE shard = 0"), "1");
    });
}
