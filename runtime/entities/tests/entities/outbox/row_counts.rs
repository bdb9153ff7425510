//! A commit that a store accepts has changed each of its rows, even if other sessions or triggers interfere.

use std::time::Duration;

use regatta_entities::store::{
    Change, Epoch, JointCommit, Part, Postgres, Span, Sqlite, Store, Table, Verdict, Write,
};
use tokio::time::sleep;

use crate::entities::postgres::Server;
use crate::entities::stores::{commit, put, session};
use crate::entities::world::{run, until};

#[test]
#[ignore = "needs PostgreSQL"]
fn a_row_that_another_session_rewrites_is_changed_or_fails_the_whole_commit() {
    let server = Server::start();
    run(async {
        let shard = Shard::of(Postgres::new(&server.url()).expect("settings")).await;
        let other = session(&server).await;

        for edit in Edit::all().filter(|edit| edit.before.is_some()) {
            let table = edit.table.name();
            let in_place = format!("UPDATE {table} SET key = key");
            let anew =
                format!("WITH gone AS (DELETE FROM {table} RETURNING *) INSERT INTO {table} TABLE gone");
            let is_accepted_beside = async |rewrite: &str| {
                shard.prepare(edit).await;
                other.batch_execute(&format!("BEGIN; {rewrite}")).await.expect("SQL");
                let end_rewrite = async {
                    // By then the commit waits for the row. On a busy machine it may have given up.
                    sleep(Duration::from_millis(30)).await;
                    other.batch_execute("COMMIT").await.expect("SQL");
                };
                let (is_accepted, ()) = tokio::join!(shard.commit(edit), end_rewrite);
                shard.check(edit, is_accepted).await;
                is_accepted
            };
            until(async || is_accepted_beside(&in_place).await).await;
            is_accepted_beside(&anew).await;
        }
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn postgres_refuses_a_commit_whose_row_a_trigger_skips() {
    let server = Server::start();
    server.sql("CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'");
    run(async {
        let shard = Shard::of(Postgres::new(&server.url()).expect("settings")).await;
        let admin = session(&server).await;
        for edit in Edit::all() {
            shard.prepare(edit).await;
            admin.batch_execute(&edit.trigger("EXECUTE FUNCTION skip()")).await.expect("SQL");
            assert!(!shard.commit(edit).await, "{edit:?}");
            shard.check(edit, false).await;
            admin.batch_execute(&format!("DROP TRIGGER skip ON {}", edit.table.name())).await.expect("SQL");
        }
    });
}

#[test]
fn sqlite_refuses_a_commit_whose_row_a_trigger_skips() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("store.db");
    run(async {
        let shard = Shard::of(Sqlite::open(&file).expect("it opens")).await;
        let admin = rusqlite::Connection::open(&file).expect("it opens");
        for edit in Edit::all() {
            shard.prepare(edit).await;
            admin.execute_batch(&edit.trigger("BEGIN SELECT RAISE(IGNORE); END")).expect("SQL");
            assert!(!shard.commit(edit).await, "{edit:?}");
            shard.check(edit, false).await;
            admin.execute_batch("DROP TRIGGER skip").expect("SQL");
        }
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_commit_that_was_planned_on_tiny_tables_reads_only_its_own_rows_of_large_tables() {
    const OTHER_ROWS: u32 = 5_000;
    let server = Server::start();
    server.sql("ALTER SYSTEM SET autovacuum = off");
    server.sql("SELECT pg_reload_conf()");
    run(async {
        let shard = Shard::of(Postgres::new(&server.url()).expect("settings")).await;
        let edit_all = async || {
            for edit in Edit::all() {
                shard.prepare(edit).await;
                assert!(shard.commit(edit).await, "{edit:?}");
            }
        };
        server.sql("VACUUM ANALYZE");
        edit_all().await;

        for table in tables().map(Table::name) {
            server.sql(&format!(
                "INSERT INTO {table} SELECT 'cart', 0, int4send(n), '' FROM generate_series(1, {OTHER_ROWS}) AS n"
            ));
        }
        edit_all().await;
        let of_absent_key = Edit { table: Table::Entities, before: None, after: None, is_joint: true };
        assert!(shard.commit(of_absent_key).await);

        // A session reports its counts when it ends.
        drop(shard);
        let sessions = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'regatta-entities'";
        until(async || server.sql(sessions) == "0").await;
        let most = server.sql("SELECT max(seq_tup_read + idx_tup_fetch) FROM pg_stat_user_tables");
        assert!((1..OTHER_ROWS).contains(&most.parse().expect("a number")), "{most} rows were read");
    });
}

/// One way to change one row.
#[derive(Debug, Clone, Copy)]
struct Edit {
    table: Table,
    before: Option<&'static str>,
    after: Option<&'static str>,
    is_joint: bool,
}

impl Edit {
    fn all() -> impl Iterator<Item = Self> {
        let values = [(None, Some("new")), (Some("old"), Some("new")), (Some("old"), None)];
        let rows = tables().flat_map(move |table| values.map(|(before, after)| (table, before, after)));
        rows.flat_map(|(table, before, after)| {
            [false, true].map(|is_joint| Self { table, before, after, is_joint })
        })
    }

    /// Creates the trigger `skip`, which runs before this edit and no other.
    fn trigger(self, action: &str) -> String {
        let (event, row) = match (self.before, self.after) {
            (None, _) => ("INSERT", "NEW"),
            (_, Some(_)) => ("UPDATE", "NEW"),
            (_, None) => ("DELETE", "OLD"),
        };
        let table = self.table.name();
        format!(
            "CREATE TRIGGER skip BEFORE {event} ON {table} FOR EACH ROW WHEN (length({row}.key) = 1) {action}"
        )
    }
}

fn tables() -> impl Iterator<Item = Table> {
    Table::OF_OUTBOX.iter().copied().chain([Table::Entities])
}

/// Each commit changes the row `k` of a table, and copies its new value to the record `witness`.
struct Shard<S> {
    store: S,
    epoch: Epoch,
}

impl<S: Store> Shard<S> {
    async fn of(store: S) -> Self {
        store.open("cart", 1).await.expect("it opens");
        store.outbox().expect("it has one").enable("cart").await.expect("it is enabled");
        Self { epoch: store.claim("cart", 0).await.expect("a claim"), store }
    }

    async fn prepare(&self, edit: Edit) {
        assert!(self.commit(Edit { after: edit.before, is_joint: false, ..edit }).await, "{edit:?}");
    }

    /// Returns whether the store has accepted it.
    async fn commit(&self, Edit { table, before, after, is_joint }: Edit) -> bool {
        let witness = put("witness", after.unwrap_or_default().as_bytes(), None);
        let mut part = Part::new("cart", vec![commit(0, self.epoch, [witness])], Vec::new());
        if table == Table::Entities {
            part.commits[0].changes.push(Change {
                key: "k".into(),
                record: after.map(Into::into),
                due_us: None,
            });
            part.has_record.insert("k".into(), before.is_some());
        } else {
            part.writes.push(Write::new(table, "cart".into(), 0, b"k".to_vec(), after.map(Into::into)));
            part.writes[0].is_new = before.is_none();
        }

        if is_joint {
            let mut joint = JointCommit::default();
            joint.parts.push(part);
            return self.store.joint().expect("it has one").commit_jointly(joint).await
                == Ok(Verdict::Applied);
        }
        let outbox = self.store.outbox().expect("it has one");
        outbox.commit_with("cart", part.commits, part.writes).await == Ok(vec![0])
    }

    /// Demands that all of the commit has taken effect, or nothing.
    async fn check(&self, edit: Edit, is_accepted: bool) {
        let expected = if is_accepted { edit.after } else { edit.before }.map(str::as_bytes);
        let span = Span::new(edit.table, 0, b"k".to_vec()..b"l".to_vec(), 1);
        let rows = self.store.outbox().expect("it has one").read("cart", vec![span], 99).await.expect("rows");
        assert_eq!(rows[0].first().map(|row| &row.value[..]), expected, "{edit:?}");

        let witness = self.store.load("cart", 0, "witness").await.expect("a load");
        assert_eq!(witness.as_deref(), Some(expected.unwrap_or_default()), "{edit:?}");
    }
}
