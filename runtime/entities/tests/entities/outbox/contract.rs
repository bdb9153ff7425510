//! The contracts of `OutboxStore` and `SqlStore`, for each store.

use std::collections::BTreeMap;

use regatta_entities::store::{OutboxStore, Row, Span, Sql, Store, Table, Write};
use serde::Deserialize;

use crate::entities::stores::{commit, put};

/// `one` and `other` are two clients of a store of format 1, which has `cart` in 8 shards and `room` in 9.
pub(crate) async fn keeps_the_contract(one: &impl Store, other: &impl Store) {
    assert_eq!(outbox(one).enabled().await, Ok(Vec::new()));
    assert_eq!(tokio::join!(outbox(one).enable("cart"), outbox(other).enable("cart")), (Ok(()), Ok(())));
    assert_eq!(outbox(other).enabled().await, Ok(vec![("cart".to_owned(), 8)]));

    fences_writes(one, other).await;
    reads_spans(one).await;
    reads_at_one_instant(one, other).await;
    runs_sql(one, other).await;
    super::joint::keeps_the_contract(one, other).await;
}

fn outbox(store: &impl Store) -> &dyn OutboxStore {
    store.outbox().expect("it has an outbox")
}

fn write(table: Table, shard: u32, key: &[u8], value: Option<&[u8]>) -> Write {
    Write::new(table, "room".into(), shard, key.to_vec(), value.map(|value| value.to_vec().into()))
}

fn all(table: Table, shard: u32) -> Span {
    Span::new(table, shard, Vec::new()..vec![255], u32::MAX)
}

async fn values(store: &impl Store, spans: &[Span], bytes_max: usize) -> Vec<String> {
    let found = outbox(store).read("room", spans.to_vec(), bytes_max).await.expect("rows");
    found.iter().map(|rows| rows.iter().map(|row| String::from_utf8_lossy(&row.value)).collect()).collect()
}

/// The commits are of another kind and other shards than their rows.
async fn fences_writes(one: &impl Store, other: &impl Store) {
    let stale = one.claim("cart", 0).await.expect("a claim");
    let valid = one.claim("cart", 1).await.expect("a claim");
    other.claim("cart", 0).await.expect("a claim");
    let spans = Vec::from_iter(Table::OF_OUTBOX.iter().map(|table| all(*table, 8)));

    for (fence, value, expected) in
        [(1, Some("1"), "1"), (0, Some("2"), "1"), (0, None, "1"), (1, Some("3"), "3"), (1, None, "")]
    {
        let mut writes = Vec::from_iter(
            Table::OF_OUTBOX.iter().map(|table| write(*table, 8, b"k", value.map(str::as_bytes))),
        );
        writes.iter_mut().for_each(|write| write.fence = fence);
        let commits = vec![commit(0, stale, []), commit(1, valid, [])];

        assert_eq!(outbox(one).commit_with("cart", commits, writes).await, Ok(vec![1]));
        assert_eq!(values(other, &spans, 99).await, [expected; 4]);
        assert_eq!(outbox(other).backlog(u64::MAX).await, Ok(2 * expected.len() as u64));
        assert_eq!(outbox(other).backlog(1).await, Ok(expected.len() as u64));
        assert_eq!(outbox(other).read("cart", spans.clone(), 99).await, Ok(vec![Vec::new(); 4]));
    }
}

async fn reads_spans(store: &impl Store) {
    let epoch = store.claim("room", 7).await.expect("a claim");
    let long = Row { key: (0..1_200_u32).map(|at| (at * at / 7) as u8).collect(), value: vec![7; 2 << 20] };
    let rows = [(&[200][..], "d"), (&[0, 0], "b"), (&[0], "a"), (&[1], "c"), (&[201], "")];
    let mut writes = rows.map(|(key, value)| write(Table::Events, 7, key, Some(value.as_bytes()))).to_vec();
    writes.push(write(Table::Requests, 7, &long.key, Some(&long.value)));
    outbox(store)
        .commit_with("room", vec![commit(7, epoch, [put("ü", b"r", None)])], writes)
        .await
        .expect("a commit");

    let part = |keys, max| Span::new(Table::Events, 7, keys, max);
    let spans = [
        part(vec![0, 0]..vec![200], 9),
        part(vec![1]..vec![1], 9),
        part(vec![]..vec![255], 3),
        all(Table::Entities, 7),
    ];
    assert_eq!(values(store, &spans, usize::MAX).await, ["bc", "", "abc", "r"]);
    assert_eq!(values(store, &spans, 6).await, ["bc", "", "a", ""]);
    assert_eq!(values(store, &spans, 5).await, ["bc", "", "", ""]);
    assert!(values(store, &[], 5).await.is_empty());
    assert!(outbox(store).read("room", vec![all(Table::Requests, 7)], 1).await == Ok(vec![vec![long]]));
    assert_eq!(outbox(store).last_events("room", 6..9).await, Ok(vec![None, Some(vec![201]), None]));
}

async fn reads_at_one_instant(one: &impl Store, other: &impl Store) {
    let epoch = one.claim("room", 6).await.expect("a claim");
    let spans =
        [vec![all(Table::Events, 6)], vec![all(Table::Effects, 6); 200], vec![all(Table::Entities, 6)]]
            .concat();

    for value in b'a'..=b'z' {
        let commits = vec![commit(6, epoch, [put("k", &[value], None)])];
        let writing =
            outbox(one).commit_with("room", commits, vec![write(Table::Events, 6, b"k", Some(&[value]))]);
        let (accepted, found) = tokio::join!(writing, values(other, &spans, 99));
        assert_eq!((accepted, found.first()), (Ok(vec![6]), found.last()));
    }
}

#[derive(Debug, PartialEq, Deserialize)]
struct Thing {
    name: String,
    count: u32,
    weight: f64,
    spare: Option<i64>,
}

async fn runs_sql(one: &impl Store, other: &impl Store) {
    let transact = async |name: &str, statements| {
        let guard = Sql::new("INSERT INTO regatta_projections VALUES ($1, $2) ON CONFLICT DO NOTHING");
        one.sql().expect("it runs SQL").transact(guard.bind(name).bind(vec![0]), statements).await
    };
    let create = Sql::new("CREATE TABLE things (name text, count int, weight real, spare int)");
    let insert = |name| {
        Sql::new("INSERT INTO things VALUES ($2, $1, $3, $4) RETURNING count")
            .bind(0)
            .bind(name)
            .bind(0.5)
            .bind(None::<i32>)
    };
    let counts =
        (0..200).map(|count| Sql::new("UPDATE things SET count = count + 1 WHERE count = $1").bind(count));

    assert_eq!(transact("a", [create, insert("'); --")].into_iter().chain(counts).collect()).await, Ok(true));
    assert_eq!(transact("a", vec![insert("guarded")]).await, Ok(false));
    let error =
        transact("b", vec![insert("undone\0"), Sql::new("DELETE FROM nothing_here"), insert("later")]).await;
    assert!(error.as_ref().is_err_and(|error| error.to_string().contains("nothing_here")), "{error:?}");
    assert_eq!(transact("b", Vec::new()).await, Ok(true));

    let projection_rows = |prefix: &str| other.sql().expect("it runs SQL").projection_rows(prefix.to_owned());
    let row = [("name".to_owned(), "b".into()), ("checkpoint".to_owned(), vec![0].into())];
    assert_eq!(projection_rows("b").await, Ok(vec![row.into()]));
    assert_eq!(projection_rows("").await.map(|rows| rows.len()), Ok(2));
    assert_eq!(projection_rows("%").await, Ok(Vec::new()), "a prefix is no pattern");

    let endless = "WITH RECURSIVE it (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM it) SELECT n FROM it";
    for (query, reason) in [
        ("DELETE FROM things RETURNING count", "read-only"),
        ("SELECT name FROM things", "a row is no"),
        ("SELECT count FROM things WHERE name = $1", "parameter"),
        (endless, "more than 10000 rows"),
    ] {
        let error = Sql::new(query).fetch::<BTreeMap<String, i64>>(other).await.expect_err(reason);
        assert!(error.to_string().contains(reason), "{error}");
    }
    let thing = Thing { name: "'); --".to_owned(), count: 200, weight: 0.5, spare: None };
    assert_eq!(Sql::new("SELECT * FROM things").fetch(other).await, Ok(vec![thing]));
}
