//! A field that the reader does not know is refused, wherever serde would drop it.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use proptest::prelude::*;
use regatta::server::{Codec, Discarded, Message};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

macro_rules! messages {
    ($($item:item)*) => {$(#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)] $item)*};
}

messages! {
    struct Order { price: u32 }
    struct With<T> { price: u32, new: T }
    #[serde(tag = "type")]
    enum Entry { Deposit { cents: u32, note: Option<String> }, Withdrawal { cents: u32 } }
    struct Line { id: String, #[serde(flatten)] entry: Entry }
}

/// Why a build with the type `R` refuses a message.
fn refusal<R: Message>(sent: &impl Serialize) -> Option<String> {
    let bytes = Codec::Cbor.encode(sent).expect("it can be encoded");
    assert!(Codec::Cbor.decode_lenient::<R>(&bytes).is_ok(), "only an unknown field can be in the way");
    Codec::Cbor.decode::<R>(&bytes).err().map(|error| error.to_string())
}

#[track_caller]
fn assert_refused<R: Message>(sent: &impl Serialize, cause: &str) {
    assert_eq!(refusal::<R>(sent), Some(format!("{cause}, whose value would be lost")));
}

#[test]
fn only_none_false_zero_and_empty_may_be_dropped() {
    fn is_refused(new: impl Serialize) -> bool {
        refusal::<Order>(&With { price: 1, new }).is_some()
    }

    for blank in [json!(null), json!(false), json!(0), json!(0.0), json!(""), json!([]), json!({})] {
        assert!(!is_refused(&blank), "{blank}");
    }
    assert!(!is_refused(Duration::ZERO) && !is_refused(0_u128) && !is_refused(0_f32));

    // A map may count something as zero, and a variant may hold a zero. Both look like a struct of blank fields.
    for value in [json!(true), json!(-1), json!(0.5), json!(" "), json!([0]), json!({ "tea": 0 })] {
        assert!(is_refused(&value), "{value}");
    }
    assert!(is_refused(Some(None::<u8>)) && is_refused(Duration::from_nanos(1)) && is_refused(u128::MAX));
}

#[test]
fn the_refusal_names_the_field_and_its_place() {
    messages! {
        enum Ask { Buy { orders: Vec<Order> } }
    }
    let orders = json!([{ "price": 1 }, { "price": 2, "coupon": { "cents": 30 } }]);
    assert_refused::<Ask>(&json!({ "Buy": { "orders": orders } }), "in `Buy.orders`: unknown field `coupon`");
}

#[test]
fn a_field_that_was_renamed_or_moved_is_refused() {
    messages! {
        struct Limits { limit: Option<u32> }
        struct Renamed { daily: Option<u32> }
        struct Moved { #[serde(default = "no_limits")] limits: Limits }
    }
    const fn no_limits() -> Limits {
        Limits { limit: None }
    }
    assert_refused::<Renamed>(&Limits { limit: Some(5) }, "unknown field `limit`");
    assert_refused::<Moved>(&Limits { limit: Some(5) }, "unknown field `limit`");
}

#[test]
fn a_field_is_refused_also_where_serde_buffers_it() {
    messages! {
        #[serde(untagged)]
        enum Untagged { Text(String), Order(Order) }
        #[serde(tag = "type", content = "content")]
        enum Adjacent { Buy(Order) }
        struct Flat { #[serde(flatten)] order: Order }
    }
    let order = With { price: 1, new: 30 };
    assert_refused::<Untagged>(&order, "unknown field `new`");
    assert_refused::<Flat>(&order, "unknown field `new`");
    assert_refused::<Adjacent>(
        &json!({ "content": order, "type": "Buy" }),
        "in `content`: unknown field `new`",
    );
    assert_refused::<Entry>(
        &json!({ "type": "Withdrawal", "cents": 1, "note": "rent" }),
        "unknown field `note`",
    );
    assert_eq!(refusal::<Flat>(&With { price: 1, new: 0 }), None);
}

#[test]
fn a_field_of_one_variant_does_not_excuse_its_namesake_in_another() {
    messages! {
        #[serde(tag = "type")]
        enum NewEntry { Deposit { cents: u32, note: String }, Withdrawal { cents: u32, note: String } }
        struct NewLine { id: String, #[serde(flatten)] entry: NewEntry }
    }
    let deposit = NewEntry::Deposit { cents: 1, note: "pay".to_owned() };
    let mut entries = vec![deposit; 100];
    entries.push(NewEntry::Withdrawal { cents: 1, note: "rent".to_owned() });
    assert_refused::<Vec<Entry>>(&entries, "unknown field `note`");

    let lines = entries.into_iter().enumerate().map(|(id, entry)| NewLine { id: id.to_string(), entry });
    assert_refused::<Vec<Line>>(&Vec::from_iter(lines), "unknown field `note`");
}

#[test]
fn one_variant_can_discard_a_field_that_another_keeps() {
    messages! {
        #[serde(tag = "type")]
        enum Terse { Deposit { note: String }, Withdrawal { #[serde(default, skip_serializing)] note: Discarded } }
    }
    let entry = |id: usize| json!({ "type": (["Deposit", "Withdrawal"][id % 2]), "note": id.to_string() });
    assert_eq!(refusal::<Vec<Terse>>(&Vec::from_iter((0..1_000).map(entry))), None);
}

#[test]
fn a_type_reads_all_that_it_writes_itself() {
    messages! {
        #[serde(tag = "type")]
        struct Tagged { price: u32, #[serde(skip_deserializing)] total: u32 }
        #[serde(tag = "type")]
        enum Unordered { All { counts: HashMap<String, u32>, sets: HashSet<BTreeMap<String, u32>>, any: Value } }
    }
    assert_eq!(refusal::<Tagged>(&Tagged { price: 1, total: 2 }), None);

    let counts: HashMap<_, _> = (0..1_000).map(|count| (count.to_string(), count)).collect();
    let sets = counts.clone().into_iter().map(|entry| BTreeMap::from([entry])).collect();
    assert_eq!(refusal::<Unordered>(&Unordered::All { any: json!(counts), counts, sets }), None);
}

#[test]
fn an_alias_reads_its_field_and_hides_no_unknown_field_within() {
    messages! {
        #[serde(tag = "type")]
        enum Item { #[serde(alias = "Good")] Product { #[serde(alias = "cost")] price: u32 } }
        struct Shelf { #[serde(alias = "goods")] items: HashMap<String, Item> }
    }
    let mut goods: Value =
        (0..1_000).map(|key| (key.to_string(), json!({ "type": "Good", "cost": 1 }))).collect();
    assert_eq!(refusal::<Shelf>(&json!({ "goods": goods })), None);

    goods["999"]["colour"] = json!("red");
    assert_refused::<Shelf>(&json!({ "goods": goods }), "in `goods.999`: unknown field `colour`");
}

#[test]
fn a_type_discards_only_what_it_declares() {
    messages! {
        struct One { price: u32, #[serde(default, skip_serializing)] old: Discarded }
        #[serde(tag = "type")]
        enum Buffered { One(One) }
        struct All { price: u32, #[serde(flatten)] rest: Discarded }
    }
    let large: Value = (0..1_000).map(|key| (key.to_string(), json!([key, "text", 0.5]))).collect();
    for old in [json!(5), large] {
        assert_eq!(refusal::<One>(&json!({ "price": 1, "old": old })), None);
        assert_eq!(refusal::<Buffered>(&json!({ "type": "One", "price": 1, "old": old })), None);

        let more = json!({ "price": 1, "old": old, "other": 2 });
        assert_refused::<One>(&more, "unknown field `other`");
        assert_eq!(refusal::<All>(&more), None);
    }
    let many: Value = (0..1_000).map(|key| (key.to_string(), 1)).chain([("price".to_owned(), 1)]).collect();
    assert_eq!(refusal::<All>(&many), None);
}

#[test]
fn a_field_that_moves_to_another_variant_is_refused() {
    let entries =
        json!([{ "type": "Deposit", "cents": 1 }, { "type": "Withdrawal", "cents": 1, "note": "rent" }]);
    assert_refused::<Vec<Entry>>(&entries, "unknown field `note`");
}

#[test]
fn a_variant_that_discards_a_field_hides_no_other_variant_that_lacks_it() {
    messages! {
        #[serde(tag = "type")]
        enum Event { Paid { id: String, #[serde(default, skip_serializing)] note: Discarded }, Refund { id: String } }
    }
    let event = |id: usize, kind| json!({ "type": kind, "id": id.to_string(), "note": "text" });
    let mut events = Vec::from_iter((0..20_000).map(|id| event(id, "Paid")));
    assert_eq!(refusal::<Vec<Event>>(&events), None);

    events.push(event(0, "Refund"));
    assert_refused::<Vec<Event>>(&events, "unknown field `note`");
}

#[test]
fn a_type_that_reads_through_a_json_value_refuses_a_field_too() {
    messages! {
        struct Wrapped { #[serde(deserialize_with = "through_json")] order: Order }
    }
    fn through_json<'de, D: serde::Deserializer<'de>>(input: D) -> Result<Order, D::Error> {
        serde_json::from_value(Value::deserialize(input)?).map_err(serde::de::Error::custom)
    }
    assert_refused::<Wrapped>(
        &json!({ "order": { "price": 1, "tips": 5 } }),
        "in `order`: unknown field `tips`",
    );
}

#[test]
fn a_known_field_is_read_where_serde_swallows_errors_or_leaves_out_a_default() {
    messages! {
        struct Inner { #[serde(alias = "cost")] price: u32 }
        struct Optional { #[serde(flatten)] inner: Option<Inner> }
        #[serde(untagged)]
        enum Either { Inner(Inner), Empty {} }
        #[serde(tag = "type")]
        struct Row { #[serde(default = "one", skip_serializing_if = "is_one")] count: u32 }
        struct Rows { rows: Vec<Row>, more: Value }
    }
    const fn one() -> u32 {
        1
    }
    const fn is_one(count: &u32) -> bool {
        *count == 1
    }
    assert_eq!(refusal::<Optional>(&json!({ "cost": 1 })), None);
    assert_eq!(refusal::<Either>(&json!({ "cost": 1 })), None);

    let rows = Vec::from_iter((0..100).map(|row| json!({ "type": "Row", "count": 1 + row / 99 })));
    assert_eq!(refusal::<Rows>(&json!({ "rows": rows, "more": { "a": 1 } })), None);
}

#[test]
fn a_value_that_needs_too_many_probes_is_refused() {
    messages! {
        struct Open { #[serde(flatten)] rest: Discarded }
    }
    let different = Vec::from_iter((0..2_000).map(|key| json!({ key.to_string(): "x".repeat(4_000) })));
    let refusal = refusal::<Vec<Open>>(&different).expect("the work is bounded");
    assert!(refusal.starts_with("too many fields differ"), "{refusal}");
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// Each line is a deposit or not, and may have a note and a fee. Only a deposit knows a note, and no line knows a fee.
    #[test]
    fn lines_are_refused_exactly_if_a_value_would_be_lost(
        lines in prop::collection::vec((prop::bool::weighted(0.9), any::<bool>(), prop::bool::weighted(0.02)), 0..40),
    ) {
        let is_lost = lines.iter().any(|&(is_deposit, has_note, has_fee)| has_fee || has_note && !is_deposit);
        let sent = lines.iter().enumerate().map(|(id, &(is_deposit, has_note, has_fee))| {
            json!({
                "id": id.to_string(),
                "type": if is_deposit { "Deposit" } else { "Withdrawal" },
                "cents": id,
                "note": has_note.then_some("text"),
                "fee": has_fee,
            })
        });
        prop_assert_eq!(refusal::<Vec<Line>>(&Vec::from_iter(sent)).is_some(), is_lost);
    }
}
