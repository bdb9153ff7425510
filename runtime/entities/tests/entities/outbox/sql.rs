//! A program's SQL means the same in every store, or a replay says where it does not. It also takes a bounded share of time.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use regatta_entities::store::{
    Change, Commit, Difference, Json, Postgres, Recording, RecordingError, Simulated, Sql, SqlValue, Sqlite,
    Store, StoreError, Table, Write,
};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::time::Instant;
use uuid::Uuid;

use crate::entities::postgres::Server;

#[tokio::test]
async fn sqlite_and_the_simulated_store_keep_values() {
    let folder = tempfile::tempdir().expect("a folder");
    keeps_values(&sqlite(&folder).await).await;
    keeps_values(&Simulated::default()).await;
    keeps_json_that_is_only_a_number(&sqlite(&folder).await).await;
}

#[tokio::test]
async fn sqlite_refuses_a_decimal_that_it_would_round() {
    let store = Simulated::default();
    let select = |digits: &str| Sql::new("SELECT $1").bind(SqlValue::Decimal(digits.to_owned()));
    assert_eq!(column::<String>(&store, select("12.5")).await, ["12.5"]);

    let rounded = select("1.000000000000000001").fetch::<BTreeMap<String, String>>(&store).await;
    assert!(rounded.is_err_and(|error| error.to_string().contains("cannot hold the decimal in $1")));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn postgres_keeps_values_in_any_time_zone() {
    let server = Server::start();
    server.sql("ALTER DATABASE postgres SET timezone = 'Asia/Tokyo'");
    keeps_values(&postgres(&server).await).await;
    keeps_json_that_is_only_a_number(&postgres(&server).await).await;

    // Other programs see an ordinary text as it is, and the instant that was meant.
    assert_eq!(server.sql("SELECT count(*) FROM texts WHERE it = 'ann\u{fffd}'"), "1");
    assert_eq!(
        server.sql("SELECT max(at), max(plain) FROM things"),
        "2024-03-01 08:59:59.000001+09|2024-02-29 23:59:59.000001"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn numbers_and_dates_of_postgres_are_read_as_it_prints_them() {
    let server = Server::start();
    let store = postgres(&server).await;

    for number in [0, 7, -10_000, 100_000_000, 12_345_678_901, i64::MAX, i64::MIN] {
        assert_eq!(column::<i64>(&store, Sql::new("SELECT $1::numeric").bind(number)).await, [number]);
    }
    for text in ["0.00", "-0.00001234", "12345.678", "1e30", "1e300", "9223372036854775808"] {
        let number: f64 = text.parse().expect("a number");
        assert_eq!(column::<f64>(&store, Sql::new("SELECT $1::numeric").bind(text)).await, [number]);
    }
    for text in ["0.00", "-0.00001234", "10000.5", "7", "1.000000000000000001", "-123456789012345678901234"] {
        let number = SqlValue::Decimal(text.to_owned());
        assert_eq!(column::<String>(&store, Sql::new("SELECT $1").bind(number)).await, [text]);
    }
    let select = |number: &str| Sql::new(format!("SELECT {number}"));
    assert_eq!(column::<u64>(&store, select("9223372036854775809.00")).await, [9_223_372_036_854_775_809]);
    assert_eq!(column::<i128>(&store, select(&i128::MIN.to_string())).await, [i128::MIN]);
    assert_eq!(
        column::<Value>(&store, select("2.50 UNION ALL SELECT 1.000000000000000001")).await,
        [json!(2.5), json!("1.000000000000000001")]
    );
    let not_whole = select("1.000000000000000001").fetch::<BTreeMap<String, u64>>(&store).await;
    assert!(not_whole.is_err_and(|error| error.to_string().contains("does not fit into an integer")));

    // Steps of 367 days meet every day of the year, and the steps of one day two turns of a century.
    for days in ["0, 3652058, 367", "693000, 695000", "729000, 731000", "3652000, 3652058"] {
        let dates =
            format!("FROM (SELECT date '0001-01-01' + n AS day FROM generate_series({days}) AS n) AS days");
        assert_eq!(
            column::<String>(&store, Sql::new(format!("SELECT day {dates}"))).await,
            column::<String>(&store, Sql::new(format!("SELECT day::text {dates}"))).await
        );
    }
}

#[tokio::test]
async fn a_field_takes_any_value_that_it_holds_exactly() {
    #[derive(Debug, PartialEq, Deserialize)]
    enum Size {
        Large,
    }
    #[derive(Debug, PartialEq, Deserialize)]
    struct Cents(u32);

    let store = Simulated::default();
    let select = |value: &str| Sql::new(format!("SELECT {value}"));
    assert_eq!(column::<Size>(&store, select("'Large'")).await, [Size::Large]);
    assert_eq!(
        column::<Option<Cents>>(&store, select("3 UNION ALL SELECT NULL")).await,
        [Some(Cents(3)), None]
    );
    assert_eq!(column::<Vec<u8>>(&store, select("x'0102'")).await, [[1, 2]]);
    assert_eq!(column::<[u8; 2]>(&store, select("x'0102'")).await, [[1, 2]]);
    assert_eq!(column::<f32>(&store, select("0.5 UNION ALL SELECT -2")).await, [0.5, -2.0]);
    assert_eq!(column::<Json<u32>>(&store, select("5")).await, [Json(5)]);
    assert_eq!(column::<bool>(&store, select("2 > 1")).await, [true]);
    assert_eq!(
        column::<SystemTime>(&store, select("datetime(60, 'unixepoch')")).await,
        [UNIX_EPOCH + secs(60)]
    );

    assert!(select("0.1").fetch::<BTreeMap<String, f32>>(&store).await.is_err());
    assert!(select("0.5").fetch::<BTreeMap<String, i64>>(&store).await.is_err());
    assert!(select("9007199254740993").fetch::<BTreeMap<String, f64>>(&store).await.is_err());
    assert!(select("'2023-02-29'").fetch::<BTreeMap<String, SystemTime>>(&store).await.is_err());
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_replay_reports_what_postgres_does_otherwise() {
    let server = Server::start();
    let postgres = postgres(&server).await;
    server.sql("CREATE TABLE t AS SELECT 'precious' AS it");

    let table = || Sql::new("CREATE TABLE t (k text PRIMARY KEY, n bigint)");
    let rows = || Sql::new("INSERT INTO t VALUES ('Tea', 1), ('mug', NULL)");
    let insert = || Sql::new("INSERT INTO t VALUES ($1)");
    let add = || {
        Sql::new("INSERT INTO t VALUES ($1, $2) ON CONFLICT (k) DO UPDATE SET n = n + $2").bind("a").bind(1)
    };
    // The server would compress a regular text.
    let long: String = (1..250_u64)
        .map(|n| format!("{:x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_pow(3)))
        .collect();
    let lost = "the table `t` ends with other rows";

    let cases: [(Vec<Sql>, &str, &[&str]); 9] = [
        (vec![table(), rows()], "SELECT sum(n) AS s, avg(n) AS a FROM t", &[]),
        (vec![table(), add(), add()], "SELECT 1 AS n", &["ambiguous", lost]),
        (
            vec![Sql::new("CREATE TABLE t (at timestamp)"), insert().bind("2026-01-01")],
            "SELECT 1 AS n",
            &["type text", lost],
        ),
        (
            vec![Sql::new("CREATE TABLE t (n integer)"), insert().bind(1_i64 << 40)],
            "SELECT 1 AS n",
            &["out of range", lost],
        ),
        (
            vec![Sql::new("CREATE TABLE t (k text PRIMARY KEY)"), insert().bind(long)],
            "SELECT 1 AS n",
            &["index row", lost],
        ),
        (
            vec![table(), rows()],
            "SELECT k FROM t WHERE k LIKE 't%'",
            &[r#"(k = "Tea") of 1 rows in the simulated store, and missing"#],
        ),
        (
            vec![table(), rows()],
            "SELECT k FROM t ORDER BY n DESC LIMIT 1",
            &[r#"(k = "mug") of 1 rows in PostgreSQL"#],
        ),
        (vec![table(), rows()], "SELECT k FROM t ORDER BY n", &["has other rows"]),
        (vec![table(), rows()], "SELECT k FROM (SELECT k FROM t ORDER BY n LIMIT 9) AS unordered", &[]),
    ];
    for (statements, query, expected) in cases {
        let store = Simulated::default();
        store.record();
        transact(&store, [vec![Sql::new("DROP TABLE IF EXISTS t")], statements].concat())
            .await
            .expect("SQLite runs it");
        column::<Value>(&store, Sql::new(query)).await;

        let found =
            store.recording().expect("it has recorded").replay_on(&postgres).await.expect("it is replayed");
        let fits = found.iter().zip(expected).all(|(found, part)| found.to_string().contains(part));
        assert!(fits && found.len() == expected.len(), "{expected:?}: {found:#?}");
    }

    assert_eq!(server.sql("SELECT * FROM t"), "precious");
    assert_eq!(server.sql("SELECT count(*) FROM regatta_projections"), "0");
    assert_eq!(server.sql("SELECT count(*) FROM pg_namespace WHERE nspname LIKE 'regatta%'"), "0");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_replay_of_a_file_reports_a_statement_once_for_all_rebuilds() {
    let store = Simulated::default();
    store.record();
    keeps_values(&store).await;
    for rebuild in 8..12 {
        let statements = ["CREATE TABLE # (n int)", "INSERT INTO #(n) VALUES (ifnull(1, 2))", "DROP TABLE #"];
        let named = statements.map(|it| Sql::new(it.replace('#', &format!("regatta_orders_v2_{rebuild}"))));
        transact(&store, named.into()).await.expect("SQLite runs it");
    }
    let mixed_case = [r#"CREATE TABLE "Quoted" (Amount int)"#, "CREATE TABLE Folded AS SELECT 1 AS Amount"];
    transact(&store, mixed_case.map(Sql::new).into()).await.expect("SQLite runs it");

    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("recording");
    store.recording().and_then(|recording| recording.save(&file)).expect("it is saved");

    let server = Server::start();
    let postgres = Postgres::new(&server.url()).expect("a URL");
    let found = Recording::load(file).expect("it loads").replay_on(&postgres).await.expect("it is replayed");
    assert!(
        matches!(&found[..], [Difference::Fails { error, .. }] if error.contains("ifnull")),
        "{found:#?}"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_rows_of_projections_are_read_without_a_transaction() {
    let server = Server::start();
    let store = Postgres::new(&server.url()).expect("a URL");
    store.outbox().expect("it has one").enable("cart").await.expect("it is enabled");

    let rows = store.sql().expect("it runs SQL").projection_rows("cart/".to_owned()).await;
    assert_eq!(rows, Ok(Vec::new()));

    // The server shows the last statement of each session, which in a transaction would be the commit.
    let state = "SELECT state FROM pg_stat_activity WHERE query LIKE 'SELECT name, checkpoint%'";
    assert_eq!(server.sql(state), "idle");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_rows_of_projections_are_read_after_a_session_has_lost_its_statements() {
    let server = Server::start();
    let store = Postgres::new(&server.url()).expect("a URL");
    store.outbox().expect("it has one").enable("cart").await.expect("it is enabled");
    let read = || store.sql().expect("it runs SQL").projection_rows("cart/".to_owned());
    assert_eq!(read().await, Ok(Vec::new()));

    // A pooler has the same effect when it leads the connection to another session.
    transact(&store, vec![Sql::new("DEALLOCATE ALL")]).await.expect("it commits");

    assert_eq!(read().await, Ok(Vec::new()));
}

#[tokio::test]
async fn a_recording_that_lacks_a_step_is_refused() {
    let late = Simulated::default();
    transact(&late, Vec::new()).await.expect("it commits");
    late.record();
    assert!(matches!(late.recording(), Err(RecordingError::NotRecorded)));

    let store = Simulated::default();
    store.record();
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("recording");
    store.recording().and_then(|recording| recording.save(&file)).expect("it is saved");
    let bytes = std::fs::read(&file).expect("it is there");
    std::fs::write(&file, &bytes[..bytes.len() - 1]).expect("it is cut off");
    assert!(matches!(Recording::load(&file), Err(RecordingError::Format { .. })));

    transact(&store, vec![Sql::new("SELECT length($1)").bind(vec![0; 64 << 20])])
        .await
        .expect("the store goes on");
    assert!(matches!(store.recording(), Err(RecordingError::TooLong)));
}

#[tokio::test(start_paused = true)]
async fn the_time_of_the_simulated_store_grows_with_a_batch() {
    let store = Simulated::default();
    let epoch = store.claim("cart", 0).await.expect("it is claimed");
    let outbox = store.outbox().expect("it has one");

    for (rows, expected_ms, backlog) in
        [(48_u32, 2, 48), (49, 3, 49), (4_999, 102, 4_999), (200_049, 4_001, 4_999)]
    {
        let changes = vec![Change { key: "ann".into(), record: None, due_us: None }];
        let write =
            |n: u32| Write::new(Table::Messages, "cart".into(), 0, n.to_be_bytes().into(), Some("".into()));
        let began = Instant::now();
        let commits = vec![Commit { shard: 0, epoch, changes }];
        let result = outbox.commit_with("cart", commits, (0..rows).map(write).collect()).await;

        assert_eq!((began.elapsed().as_millis(), result.is_ok()), (expected_ms, rows == backlog));
        assert_eq!(outbox.backlog(u64::MAX).await, Ok(backlog.into()));
    }

    let sql = store.sql().expect("it runs SQL");
    let statements = || vec![Sql::new("SELECT 1"); 500];
    let error = sql
        .transact_within(guard(), statements(), Duration::from_millis(9))
        .await
        .expect_err("it needs 10 ms");
    assert!(error.to_string().contains("limit of 9ms"), "{error}");
    assert_eq!(sql.transact_within(guard(), statements(), Duration::from_millis(10)).await, Ok(true));
}

#[tokio::test]
async fn sqlite_rolls_back_a_transaction_that_passes_its_limit() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = sqlite(&folder).await;
    let sql = store.sql().expect("it runs SQL");

    let error = sql
        .transact_within(guard(), vec![slow(); 10_000], Duration::from_millis(50))
        .await
        .expect_err("too slow");
    assert!(error.to_string().contains("rolled back at its limit of 50ms"), "{error}");
    assert_eq!(column::<u32>(&store, Sql::new("SELECT count(*) FROM regatta_projections")).await, [0]);

    // Nothing is gained by undoing work that is done.
    assert_eq!(sql.transact_within(guard(), vec![slow()], Duration::ZERO).await, Ok(true));
}

#[tokio::test]
async fn slow_projections_leave_the_file_of_sqlite_to_other_processes() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = sqlite(&folder).await;
    // It has its own connections, as another process does.
    let other = sqlite(&folder).await;

    let project = async || loop {
        transact(&store, vec![slow(); 4]).await.expect("it commits");
    };
    let claims = async {
        for _ in 0..10 {
            // Each claim comes at another moment of the projections' work.
            tokio::time::sleep(Duration::from_millis(100)).await;
            other.claim("cart", 0).await.expect("the file is free within 5 s");
        }
    };
    tokio::select! {
        () = claims => {}
        () = project() => {}
        () = project() => {}
    }
}

/// Time is paused, so only pauses move it.
#[tokio::test(start_paused = true)]
async fn only_a_slow_transaction_of_sqlite_is_followed_by_a_pause() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = sqlite(&folder).await;
    let pause = async |statements| {
        let began = Instant::now();
        transact(&store, statements).await.expect("it commits");
        began.elapsed()
    };
    assert!(pause(vec![slow(); 16]).await >= Duration::from_millis(25));

    // On a busy machine, any one of them may be slow.
    for _ in 0..100 {
        if pause(Vec::new()).await.is_zero() {
            return;
        }
    }
    panic!("every empty transaction has paused");
}

#[derive(Debug, PartialEq, Deserialize)]
struct Thing {
    id: Uuid,
    at: SystemTime,
    plain: SystemTime,
    data: Json<Value>,
}

async fn keeps_values(store: &impl Store) {
    keeps_texts_apart(store).await;
    keeps_digits(store).await;

    let thing = |id, at, data| Thing { id: Uuid::from_u128(id), at, plain: at, data: Json(data) };
    let things = [
        thing(9, UNIX_EPOCH, json!([5])),
        thing(10, UNIX_EPOCH + Duration::from_millis(500), json!("5")),
        thing(
            u128::MAX,
            UNIX_EPOCH + Duration::new(1_709_251_199, 1_000),
            json!({"b": [1.5, null], "aa\0": "\\u0000\u{ffff}"}),
        ),
    ];
    let create = Sql::new(
        "CREATE TABLE things (id uuid PRIMARY KEY, at timestamptz, plain timestamp, data jsonb, n bigint)",
    );
    let insert = |it: &Thing| {
        let insert = Sql::new("INSERT INTO things VALUES ($1, $2, $3, $4, 2)");
        insert.bind(it.id).bind(it.at).bind(it.plain).bind(it.data.0.clone())
    };
    transact(store, [create].into_iter().chain(things.iter().rev().map(insert)).collect())
        .await
        .expect("it commits");

    for order in ["id", "at", "plain"] {
        let all = Sql::new(format!("SELECT * FROM things ORDER BY {order}")).fetch::<Thing>(store).await;
        assert_eq!(all.as_deref(), Ok(&things[..]));
    }
    let [_, middle, last] = &things;
    let conditions: [(_, SqlValue); 4] = [
        ("id =", last.id.into()),
        ("at >", middle.at.into()),
        ("plain >", middle.at.into()),
        ("data =", last.data.0.clone().into()),
    ];
    for (condition, value) in conditions {
        let query = Sql::new(format!("SELECT id FROM things WHERE {condition} $1")).bind(value);
        assert_eq!(column::<Uuid>(store, query).await, [last.id], "{condition}");
    }

    let of_last = |it| Sql::new(format!("SELECT {it} AS it FROM things WHERE id = $1")).bind(last.id);
    assert_eq!(column::<String>(store, of_last("at")).await, ["2024-02-29T23:59:59.000001Z"]);
    assert_eq!(column::<String>(store, of_last("date(plain)")).await, ["2024-02-29"]);
    assert_eq!(column::<String>(store, of_last("data")).await, [last.data.0.to_string()]);
    assert_eq!(column::<SystemTime>(store, Sql::new("SELECT max(at) AS it FROM things")).await, [last.at]);
    assert_eq!(column::<i64>(store, Sql::new("SELECT sum(n) AS it FROM things")).await, [6]);
    assert_eq!(column::<f64>(store, Sql::new("SELECT avg(n) AS it FROM things")).await, [2.0]);

    // PostgreSQL prepares a statement that comes so often, which must change no value.
    let copy =
        Sql::new("CREATE TABLE copies (id uuid, at timestamptz, plain timestamp, data jsonb, n bigint)");
    let insert = Sql::new("INSERT INTO copies VALUES ($1, $2, $3, $4, $5)").bind(last.id).bind(last.at);
    let insert = insert.bind(last.plain).bind(last.data.0.clone()).bind(SqlValue::Null);
    transact(store, [vec![copy], vec![insert; 40]].concat()).await.expect("it commits");
    let copies = Sql::new("SELECT * FROM copies").fetch::<Thing>(store).await.expect("it reads");
    assert!(copies.len() == 40 && copies.iter().all(|copy| copy == last), "{copies:?}");

    let select = |time| Sql::new("SELECT $1 AS it").bind(time);
    assert_eq!(
        column::<String>(store, select(UNIX_EPOCH - Duration::from_nanos(1))).await,
        ["1969-12-31T23:59:59.999999Z"]
    );
    let error = transact(store, vec![select(UNIX_EPOCH + secs(1 << 38))])
        .await
        .expect_err("its year has five digits");
    assert!(error.to_string().contains("years 1 to 9999"), "{error}");
}

async fn keeps_digits(store: &impl Store) {
    let times = Vec::from_iter((1..=200).map(|step| 1_767_225_600.0 + f64::from(step) * 0.123_456_7));
    let long = r#"{"a":[123456789012345678901234,1.000000000000000001],"bb":2.50,"c":"1.0"}"#;
    let create = Sql::new("CREATE TABLE numbers (id bigint, data jsonb, exact numeric, near float)");
    let json = |id: i32, data: SqlValue| {
        Sql::new("INSERT INTO numbers (id, data) VALUES ($1, $2)").bind(id).bind(data)
    };
    let float =
        |time: &f64| Sql::new("INSERT INTO numbers (exact, near) VALUES ($1, $2)").bind(*time).bind(*time);
    let statements = [
        create,
        json(1, json!(times).into()),
        json(2, SqlValue::Json(long.to_owned())),
        json(3, json!([1e-7, 1e21]).into()),
    ];
    transact(store, statements.into_iter().chain(times.iter().map(float)).collect())
        .await
        .expect("it commits");

    let data = |id: i32| Sql::new("SELECT data FROM numbers WHERE id = $1").bind(id);
    assert_eq!(column::<String>(store, data(1)).await, [json!(times).to_string()]);
    assert_eq!(column::<Json<Vec<f64>>>(store, data(1)).await, [Json(times.clone())]);
    assert_eq!(column::<String>(store, data(2)).await, [long]);
    assert_eq!(column::<Json<[f64; 2]>>(store, data(3)).await, [Json([1e-7, 1e21])]);
    for name in ["exact", "near"] {
        let all = Sql::new(format!("SELECT {name} FROM numbers WHERE id IS NULL ORDER BY 1"));
        assert_eq!(column::<f64>(store, all).await, times, "{name}");
    }
}

/// A replay reports these, because the stores return other types for them.
async fn keeps_json_that_is_only_a_number(store: &impl Store) {
    let times = (1..=200).map(|step| (1_767_225_600.0 + f64::from(step) * 0.123_456_7).to_string());
    let numbers = Vec::from_iter(times.chain([u64::MAX.to_string(), "1.000000000000000001".to_owned()]));
    let create = Sql::new("CREATE TABLE bare (id bigint, data jsonb)");
    let inserts = (0..).zip(&numbers).map(|(id, number): (i32, _)| {
        Sql::new("INSERT INTO bare VALUES ($1, $2)").bind(id).bind(SqlValue::Json(number.clone()))
    });
    transact(store, [create].into_iter().chain(inserts).collect()).await.expect("it commits");

    assert_eq!(column::<String>(store, Sql::new("SELECT data FROM bare ORDER BY id")).await, numbers);
    let largest = Sql::new("SELECT data FROM bare WHERE id = 200");
    assert_eq!(column::<Json<u64>>(store, largest).await, [Json(u64::MAX)]);
}

async fn keeps_texts_apart(store: &impl Store) {
    let ends = [
        "",
        "\0",
        "\0\0",
        "\u{fffd}",
        "\u{fffe}",
        "\u{ffff}",
        "\u{ffff}\0",
        "\u{ffff}\u{fffe}",
        "\u{ffff}\u{ffff}",
    ];
    let texts = ends.map(|end| format!("ann{end}"));
    let create = Sql::new("CREATE TABLE texts (it text PRIMARY KEY)");
    let inserts = texts.iter().map(|text| Sql::new("INSERT INTO texts VALUES ($1)").bind(text));
    transact(store, [create].into_iter().chain(inserts).collect()).await.expect("no two keys are the same");

    for text in texts {
        assert_eq!(
            column::<String>(store, Sql::new("SELECT it FROM texts WHERE it = $1").bind(&text)).await,
            [text]
        );
    }
}

async fn sqlite(folder: &TempDir) -> Sqlite {
    with_outbox(Sqlite::open(folder.path().join("store.db")).expect("it opens")).await
}

async fn postgres(server: &Server) -> Postgres {
    with_outbox(Postgres::new(&server.url()).expect("a URL")).await
}

async fn with_outbox<S: Store>(store: S) -> S {
    store.open("cart", 1).await.expect("it opens");
    store.outbox().expect("it has one").enable("cart").await.expect("it is enabled");
    store
}

/// It always changes a row.
fn guard() -> Sql {
    let add = "INSERT INTO regatta_projections VALUES ('test', $1) ON CONFLICT (name) DO UPDATE SET checkpoint = $1";
    Sql::new(add).bind(vec![0])
}

/// It takes SQLite some tens of milliseconds.
fn slow() -> Sql {
    Sql::new(
        "WITH RECURSIVE it (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM it WHERE n < 100000) SELECT max(n) FROM it",
    )
}

async fn transact(store: &impl Store, statements: Vec<Sql>) -> Result<bool, StoreError> {
    store.sql().expect("it runs SQL").transact(guard(), statements).await
}

/// One value of each row.
async fn column<T: DeserializeOwned>(store: &impl Store, query: Sql) -> Vec<T> {
    let rows: Vec<BTreeMap<String, T>> = query.fetch(store).await.expect("it is fetched");
    rows.into_iter().filter_map(|row| row.into_values().next()).collect()
}

const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}
