//! The contract of `JointStore`, for each store.

use regatta_entities::store::{
    Change, Condition, JointCommit, JointStore, Part, Span, Store, Table, Verdict, Write,
};

use crate::entities::stores::{commit, put};

/// `one` and `other` are two clients of a store with an outbox, which has `cart` and `room`, and no key `k` and no message in their shards 5.
pub(super) async fn keeps_the_contract(one: &impl Store, other: &impl Store) {
    applies_all_or_nothing(one, other).await;
    checks_conditions(one, other).await;
    applies_or_refuses_a_wrong_guess(one).await;
}

fn joint(store: &impl Store) -> &dyn JointStore {
    store.joint().expect("it takes joint commits")
}

fn message(key: &[u8], value: Option<&[u8]>) -> Write {
    Write::new(Table::Messages, "room".into(), SHARD, key.to_vec(), value.map(|value| value.to_vec().into()))
}

fn together(
    parts: impl IntoIterator<Item = Part>,
    conditions: impl IntoIterator<Item = Condition>,
) -> JointCommit {
    let mut commit = JointCommit::default();
    commit.parts.extend(parts);
    commit.conditions.extend(conditions);
    commit
}

/// A part under a new epoch.
async fn part(store: &impl Store, kind: &'static str, change: Change, writes: Vec<Write>) -> Part {
    let epoch = store.claim(kind, SHARD).await.expect("a claim");
    Part::new(kind, vec![commit(SHARD, epoch, [change])], writes)
}

/// The records of `k` in both kinds, and the values of the messages.
async fn contents(store: &impl Store) -> String {
    let all = Span::new(Table::Messages, SHARD, Vec::new()..vec![255], 9);
    let rows = store.outbox().expect("it has one").read("room", vec![all], 99).await.expect("rows").concat();

    let mut values = Vec::new();
    for kind in ["cart", "room"] {
        values.push(store.load(kind, SHARD, "k").await.expect("a load").unwrap_or_default());
    }
    values.extend(rows.into_iter().map(|row| row.value));
    String::from_utf8_lossy(&values.join(&b' ')).into_owned()
}

async fn applies_all_or_nothing(one: &impl Store, other: &impl Store) {
    let sent = vec![message(b"m1", Some(b"1")), message(b"m3", Some(b"3"))];
    let carts = part(one, "cart", put("k", b"c", None), sent).await;
    let stale = part(one, "room", put("k", b"r", None), Vec::new()).await;
    other.claim("room", SHARD).await.expect("a claim");
    assert_eq!(joint(one).commit_jointly(together([carts.clone(), stale], [])).await, Ok(Verdict::Refused));
    assert_eq!(contents(other).await, " ");

    let rooms = part(one, "room", put("k", b"r", None), Vec::new()).await;
    assert_eq!(joint(one).commit_jointly(together([carts, rooms], [])).await, Ok(Verdict::Applied));
    assert_eq!(contents(other).await, "c r 1 3");
}

async fn checks_conditions(one: &impl Store, other: &impl Store) {
    let condition = |table, first: &[u8], key: &[u8], value: Option<&[u8]>| {
        let mut condition =
            Condition::new(table, "room", SHARD, key.to_vec(), value.map(|it| it.to_vec().into()));
        condition.first = first.to_vec();
        condition
    };
    let holding = [
        condition(Table::Messages, b"m", b"m1", Some(b"1")),
        condition(Table::Messages, b"m1\0", b"m3", Some(b"3")),
        condition(Table::Messages, b"m1\0", b"m2", None),
        condition(Table::Entities, b"j", b"j", None),
    ];
    let failing = [
        // An earlier row, other bytes, no row, and rows where there must be none.
        condition(Table::Messages, b"m", b"m3", Some(b"3")),
        condition(Table::Messages, b"m", b"m1", Some(b"forged")),
        condition(Table::Messages, b"m2", b"m2", Some(b"2")),
        condition(Table::Messages, b"m", b"m2", None),
        condition(Table::Entities, b"k", b"k", None),
    ];
    let handled = part(one, "room", put("k", b"R", None), vec![message(b"m1", None)]).await;
    let mut check = handled.clone();
    check.commits[0].changes.clear();
    check.writes.clear();

    for part in [&handled, &check] {
        let all = together([part.clone()], [&holding[..], &failing].concat());
        assert_eq!(joint(one).commit_jointly(all).await, Ok(Verdict::Unmet(vec![4, 5, 6, 7, 8])));
    }
    assert_eq!(contents(other).await, "c r 1 3");
    assert_eq!(joint(one).commit_jointly(together([handled], holding)).await, Ok(Verdict::Applied));
    assert_eq!(contents(other).await, "c R 3");
}

async fn applies_or_refuses_a_wrong_guess(store: &impl Store) {
    for (key, has_record, is_new) in [("k", false, false), ("absent", true, false), ("k", true, true)] {
        let value = format!("{key}-{has_record}");
        let mut rewritten = message(b"m3", Some(value.as_bytes()));
        rewritten.is_new = is_new;
        let mut guess = part(store, "room", put(key, value.as_bytes(), None), vec![rewritten]).await;
        guess.has_record.insert(key.into(), has_record);

        let is_applied =
            joint(store).commit_jointly(together([guess], [])).await.expect("a verdict") == Verdict::Applied;
        let record = store.load("room", SHARD, key).await.expect("a load");
        assert_eq!(record.as_deref() == Some(value.as_bytes()), is_applied, "{value}");
        assert_eq!(contents(store).await.ends_with(&value), is_applied, "{value}");
    }
}

const SHARD: u32 = 5;
