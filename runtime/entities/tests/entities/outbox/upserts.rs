//! PostgreSQL gets merged upserts. These tests compare them with the same statements one by one.

use std::time::{Duration, Instant};

use regatta_entities::store::{Postgres, Sql, SqlRow, SqlStore, SqlValue, Upsert};
use regatta_harness::behaviour::Random;

use crate::entities::postgres::Server;
use crate::entities::stores::session;
use crate::entities::world::run;

/// Each creates the table `T`, with the key `k` and the value `v`.
const TABLES: [&str; 13] = [
    "CREATE TABLE T (k text PRIMARY KEY, v bigint)",
    "CREATE TABLE T (k text PRIMARY KEY, v bigint NOT NULL)",
    "CREATE TABLE T (k text PRIMARY KEY, v bigint UNIQUE)",
    "CREATE TABLE T (k text PRIMARY KEY, v bigint UNIQUE DEFERRABLE)",
    "CREATE TABLE T (k text PRIMARY KEY, v bigint CHECK (v <> 7))",
    "CREATE TABLE T (k text PRIMARY KEY, v bigint, n serial)",
    "CREATE DOMAIN T_value AS bigint CHECK (VALUE <> 7); CREATE TABLE T (k text PRIMARY KEY, v T_value)",
    "CREATE TABLE T (k text PRIMARY KEY, v bigint, inverse bigint GENERATED ALWAYS AS (10 / v) STORED)",
    // Keys that differ in their trailing spaces are one key here.
    "CREATE TABLE T (k bpchar PRIMARY KEY, v bigint)",
    "CREATE TABLE T (k text PRIMARY KEY, v bigint REFERENCES numbers)",
    "CREATE TABLE T (k text PRIMARY KEY, v bigint, history text);
     CREATE TRIGGER remember BEFORE UPDATE ON T FOR EACH ROW EXECUTE FUNCTION remember()",
    "CREATE TABLE T_rows (k text PRIMARY KEY, v bigint, history text); CREATE VIEW T AS TABLE T_rows;
     CREATE TRIGGER remember BEFORE UPDATE ON T_rows FOR EACH ROW EXECUTE FUNCTION remember()",
    "CREATE TABLE T (k text PRIMARY KEY, v bigint, history text) PARTITION BY LIST (k);
     CREATE TABLE T_rows PARTITION OF T DEFAULT;
     CREATE TRIGGER remember BEFORE UPDATE ON T_rows FOR EACH ROW EXECUTE FUNCTION remember()",
];

#[test]
#[ignore = "needs PostgreSQL"]
fn merged_upserts_give_what_the_single_statements_give_and_are_never_much_slower() {
    let server = Server::start();
    server.sql(
        "CREATE TABLE numbers (n bigint PRIMARY KEY); INSERT INTO numbers SELECT generate_series(1, 999);
         CREATE FUNCTION remember() RETURNS trigger LANGUAGE plpgsql
         AS 'BEGIN NEW.history = concat(OLD.history, OLD.v); RETURN NEW; END'",
    );
    // The times must not depend on the disk.
    server.crash();
    server.resume_with("-c fsync=off");
    run(async {
        let store = Postgres::new(&server.url()).expect("settings");
        let admin = session(&server).await;
        let mut all_times = Vec::new();
        let mut applied = Vec::new();

        for (seed, schema) in (0..130).zip(TABLES.iter().cycle()) {
            let mut times = [Duration::ZERO; 2];
            let mut results = Vec::new();
            for (way, time) in ["merged", "single"].into_iter().zip(&mut times) {
                let table: &str = format!("{way}_{seed}").leak();
                let create =
                    schema.replace(" T ", &format!(" {table} ")).replace(" T_", &format!(" {table}_"));
                admin.batch_execute(&create).await.expect(&create);

                let random = &mut Random::apart(seed, "upserts");
                let mut steps = Vec::new();
                for _ in 0..3 {
                    let mut statements = draw(random, table);
                    if way == "single" {
                        statements.iter_mut().for_each(|changed| changed.text += " ");
                    }
                    let begun = Instant::now();
                    let is_applied = store.transact(Sql::new("SELECT 1"), statements).await.is_ok();
                    *time += begun.elapsed();
                    applied.push(is_applied);
                    steps.push((is_applied, content(&store, table).await));
                }
                results.push(steps);
            }
            assert_eq!(results[0], results[1], "seed {seed}: {schema}");
            all_times.push(times);
        }

        let failed = applied.iter().filter(|is_applied| !**is_applied).count();
        assert!(
            (1..applied.len() / 2).contains(&failed),
            "most of the transactions should be valid, but not all"
        );

        // Each table is new, so most lose an attempt in their first transaction. That is the worst case for merging.
        let total = |way: usize| all_times.iter().map(|times| times[way]).sum::<Duration>();
        println!("merged: {:?}, single: {:?}", total(0), total(1));
        assert!(total(0) < 2 * total(1));

        // A few milliseconds are noisy, so each schema is judged by its median.
        for (index, schema) in TABLES.iter().enumerate() {
            let own = all_times.iter().skip(index).step_by(TABLES.len());
            let mut ratios = Vec::from_iter(own.map(|[merged, single]| merged.div_duration_f64(*single)));
            ratios.sort_by(f64::total_cmp);
            let median = ratios[ratios.len() / 2];
            println!("{median:.2}: {schema}");
            assert!(median < 3.0, "{ratios:.1?}");
        }
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn upserts_are_merged_until_their_table_gets_a_constraint_and_one_attempt_is_lost_then() {
    let server = Server::start();
    server.sql("CREATE TABLE prices (k bigint PRIMARY KEY, v bigint, n serial)");
    run(async {
        let store = Postgres::new(&server.url()).expect("settings");
        // Each row that reaches the server draws a number, also in a transaction that is rolled back.
        let rows_so_far = async || {
            let upserts = (0..100).map(|turn| Upsert::new("prices").key("k", turn % 5).set("v", turn).into());
            assert_eq!(store.transact(Sql::new("SELECT 1"), upserts.collect()).await, Ok(true));
            server.sql("SELECT last_value FROM prices_n_seq")
        };

        assert_eq!(rows_so_far().await, "5");
        server.sql("ALTER TABLE prices ADD UNIQUE (v)");
        assert_eq!([rows_so_far().await, rows_so_far().await], ["110", "210"]);
    });
}

/// Mostly upserts of few keys. Some transactions have more keys than fit into one statement.
fn draw(random: &mut Random, table: &'static str) -> Vec<Sql> {
    let (count, keys, others) = if random.happens(0.03) { (500, 300, 0.0) } else { (12, 3, 0.05) };
    let values = if random.happens(0.5) { 12 } else { 1_000 };

    let statement = |_| {
        let key = format!("{}{}", random.below(keys), if random.happens(0.05) { " " } else { "" });
        let value = if random.happens(0.03) { SqlValue::Null } else { (random.below(values) as i64).into() };
        if !random.happens(others) {
            Upsert::new(table).key("k", key).set("v", value).into()
        } else if random.happens(0.5) {
            Upsert::new(table).key("k", key).into()
        } else {
            Sql::new(format!("DELETE FROM {table} WHERE k = $1")).bind(key)
        }
    };
    (0..count).map(statement).collect()
}

/// A sequence promises the order of its numbers, but not their gaps.
async fn content(store: &Postgres, table: &str) -> Vec<SqlRow> {
    let rows = format!("SELECT to_jsonb(it) - 'n' AS row FROM {table} AS it ORDER BY to_jsonb(it) -> 'n', k");
    store.query(Sql::new(rows), usize::MAX).await.expect("SQL")
}
