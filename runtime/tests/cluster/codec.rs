//! The default codec: what one build makes of the messages of another, and of arbitrary bytes.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use proptest::prelude::*;
use regatta::server::Codec;
use regatta::{ExitReason, Incarnation, Pid};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

macro_rules! messages {
    ($($item:item)*) => {$(#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)] $item)*};
}

trait Message: Debug + PartialEq + Serialize + DeserializeOwned {}

impl<T: Debug + PartialEq + Serialize + DeserializeOwned> Message for T {}

/// What a build with the type `R` makes of a message.
fn read<R: Message>(sent: &impl Message) -> Result<R, String> {
    let bytes = Codec::Cbor.encode(sent).expect("it can be encoded");
    Codec::Cbor.decode(&bytes).map_err(|error| error.to_string())
}

/// Each build reads the other's value as its own.
#[track_caller]
fn both_ways<Old: Message, New: Message>(old: Old, new: New) {
    let (to_new, to_old) = (read::<New>(&old), read::<Old>(&new));
    assert_eq!(to_new, Ok(new), "old to new");
    assert_eq!(to_old, Ok(old), "new to old");
}

#[track_caller]
fn refused<R: Message>(sent: &impl Message, cause: &str) {
    let read = read::<R>(sent);
    assert!(read.as_ref().is_err_and(|error| error.contains(cause)), "{sent:?} was read as {read:?}");
}

#[track_caller]
fn refused_both_ways<Old: Message, New: Message>(old: Old, to_new: &str, new: New, to_old: &str) {
    refused::<New>(&old, to_new);
    refused::<Old>(&new, to_old);
}

#[track_caller]
fn round_trips<T: Message>(value: T) {
    assert_eq!(read::<T>(&value), Ok(value));
}

messages! {
    enum Ask { Get(u32), Clear(u32), Stop, Move(u8, u8), Put { key: u32, value: u32 } }
    struct Point { x: u8, y: u8 }
    struct Id(u32);
    struct Unit;
}

const POINT: Point = Point { x: 1, y: 2 };

#[test]
fn variants_can_be_added_removed_and_reordered() {
    messages! {
        enum New { First, Put { key: u32, value: u32 }, Reserve(u32), Clear(u32), Get(u32), Stop, Last(u8, u8) }
    }
    both_ways(Ask::Get(42), New::Get(42));
    both_ways(Ask::Clear(42), New::Clear(42));
    both_ways(Ask::Stop, New::Stop);
    both_ways(Ask::Put { key: 1, value: 2 }, New::Put { key: 1, value: 2 });
    refused::<Ask>(&New::First, "unknown variant `First`");
    refused::<Ask>(&New::Reserve(5), "unknown variant `Reserve`");
    refused_both_ways(Ask::Move(1, 2), "unknown variant `Move`", New::Last(1, 2), "unknown variant `Last`");
}

#[test]
fn fields_can_be_reordered_and_optional_ones_added_and_removed() {
    messages! {
        struct Swapped { y: u8, x: u8 }
        struct Optional { z: Option<u8>, x: u8, #[serde(default)] tags: Vec<String>, y: u8 }
        struct Required { x: u8, y: u8, z: u8 }
        #[serde(deny_unknown_fields)]
        struct Strict { x: u8, y: u8, #[serde(default, skip_serializing_if = "Option::is_none")] z: Option<u8> }
        enum New { Put { ttl: Option<u8>, value: u32, key: u32 } }
    }
    both_ways(POINT, Swapped { y: 2, x: 1 });
    both_ways(POINT, Optional { z: None, x: 1, tags: Vec::new(), y: 2 });
    both_ways(Ask::Put { key: 1, value: 2 }, New::Put { ttl: None, value: 2, key: 1 });
    refused::<Point>(&Optional { z: Some(3), x: 1, tags: Vec::new(), y: 2 }, "unknown field `z`");

    refused::<Point>(&Required { x: 1, y: 2, z: 3 }, "unknown field `z`");
    refused::<Required>(&POINT, "missing field `z`");
    both_ways(POINT, Strict { x: 1, y: 2, z: None });
    refused::<Strict>(&Optional { z: None, x: 1, tags: Vec::new(), y: 2 }, "unknown field `tags`");
}

#[test]
fn an_optional_field_can_be_appended_to_a_tuple_variant() {
    messages! {
        enum New { Get(u32, #[serde(default)] Option<u8>), Move(u8, u8, #[serde(default)] Option<u8>), Clear(u32, u8) }
        enum List { Get(Vec<Option<u32>>) }
    }
    both_ways(Ask::Get(1), New::Get(1, None));
    both_ways(Ask::Move(1, 2), New::Move(1, 2, None));
    refused::<Ask>(&New::Get(1, Some(2)), "in `Get`: found more");
    refused::<Ask>(&New::Move(1, 2, Some(3)), "in `Move`: found more");
    refused_both_ways(Ask::Clear(1), "invalid length 1", New::Clear(1, 2), "found more");
    // A list is not taken for the fields, nor the reverse.
    refused_both_ways(List::Get(vec![Some(1), None]), "found a list", New::Get(1, None), "found integer");
}

#[test]
fn a_new_name_is_refused_unless_the_old_one_stays_on_the_wire() {
    messages! {
        struct Renamed { x: u8, height: u8 }
        struct Kept { x: u8, #[serde(rename = "y", alias = "height")] height: u8 }
        enum New { Fetch(u32), #[serde(rename = "Clear")] Erase(u32) }
    }
    refused_both_ways(POINT, "missing field `height`", Renamed { x: 1, height: 2 }, "missing field `y`");
    both_ways(POINT, Kept { x: 1, height: 2 });
    assert_eq!(read(&Renamed { x: 1, height: 2 }), Ok(Kept { x: 1, height: 2 }));
    refused_both_ways(Ask::Get(1), "unknown variant", New::Fetch(1), "unknown variant");
    both_ways(Ask::Clear(1), New::Erase(1));
}

#[test]
fn a_value_can_change_its_type_if_it_stays_the_same() {
    both_ways(200_u8, 200_u64);
    both_ways(5_u32, 5_i128);
    both_ways(-5_i8, -5_i64);
    both_ways(0.5_f32, 0.5_f64);
    both_ways(7_u32, Id(7));
    both_ways(7_u32, Some(7_u32));
    both_ways('a', "a".to_owned());
    both_ways((1_u8, 2_u8), vec![1_u16, 2]);
    both_ways(vec![200_u8; 20], vec![200_u32; 20]);
    both_ways(vec![200_u8; 20], CString::new([200; 20]).expect("it has no zero"));
    both_ways(POINT, BTreeMap::from([("x".to_owned(), 1_u8), ("y".to_owned(), 2)]));
    both_ways(Ask::Put { key: 1, value: 2 }, json!({ "Put": { "key": 1, "value": 2 } }));

    refused::<u8>(&300_u64, "`300`, expected u8");
    refused::<u32>(&-1_i32, "`-1`, expected u32");
    refused::<u64>(&u128::MAX, "expected u64");
    refused::<f32>(&0.1_f64, "does not fit into f32");
    refused::<f32>(&16_777_217_u32, "does not fit into f32");
    refused::<f64>(&u64::MAX, "does not fit into f64");
    refused::<u32>(&1.0_f64, "expected u32");
    refused::<u32>(&None::<u32>, "found no value");
    refused::<char>(&"ab".to_owned(), "expected a character");
}

#[test]
fn a_value_of_another_shape_is_refused() {
    messages! {
        enum New { Get, Stop(u32), Move { y: u8, x: u8 }, Put(u32, u32), Clear { key: u32 } }
    }
    refused_both_ways(5_u32, "expected a string", "5".to_owned(), "found a string, expected u32");
    refused_both_ways(1_u8, "expected a boolean", true, "expected u8");
    refused_both_ways(0_u32, "expected enum Ask", Ask::Stop, "expected u32");
    refused_both_ways((1_u8, 2_u8), "found a list", POINT, "found a struct");
    refused_both_ways(BTreeMap::from([(0_u8, 1_u8), (1, 2)]), "expected the name", POINT, "expected u8");
    refused_both_ways(vec![b'a'; 9], "found a list", "a".repeat(9), "found a string");
    refused_both_ways(((1_u8, 2_u8), 3_u8), "invalid length 2", ((1_u8, 2_u8, 3_u8), 4_u8), "found more");
    refused_both_ways([1_u8; 16], "invalid length 16", [1_u8; 17], "found more");
    // What follows a variant is not taken for its content, nor the reverse.
    refused_both_ways((Ask::Get(1), 2_u8), "expected none", (New::Get, 2_u8), "found no fields");
    refused_both_ways((Ask::Stop, 2_u8), "found no fields", (New::Stop(1), 2_u8), "expected none");
    refused_both_ways(Ask::Move(1, 2), "found unnamed fields", New::Move { y: 2, x: 1 }, "found a struct");
    refused_both_ways(
        Ask::Put { key: 1, value: 2 },
        "found a struct",
        New::Put(1, 2),
        "found unnamed fields",
    );
    refused_both_ways(Ask::Clear(1), "found integer", New::Clear { key: 1 }, "found a struct");
}

/// The list in `docs/VERSIONS.md`.
#[test]
fn a_change_that_leaves_no_trace_in_the_message_is_not_noticed() {
    messages! {
        struct Note { note: Option<u8> }
        struct Comment { comment: Option<u8> }
        #[serde(untagged)] enum Old { Key(u32), Pair(u8, u8) }
        #[serde(untagged)] enum New { Count(u32), Key(u32), Pair(Point), Ratio(f32) }
        enum Swapped { Move(/* y */ u8, /* x */ u8) }
    }
    assert_eq!(read(&Note { note: Some(0) }), Ok(Comment { comment: None }));
    assert_eq!(read(&Old::Key(1)), Ok(New::Count(1)));
    assert_eq!(read(&Old::Pair(1, 2)), Ok(New::Pair(POINT)));
    assert_eq!(read(&0.1_f64), Ok(New::Ratio(0.1)));
    assert_eq!(read(&Ask::Move(1, 2)), Ok(Swapped::Move(1, 2)));
}

#[test]
fn a_cause_names_the_field_and_quotes_no_string() {
    let sent = json!({ "Put": { "key": 1, "value": "secret" } });
    assert_eq!(read::<Ask>(&sent), Err("in `Put.value`: found a string, expected u32".to_owned()));
}

messages! {
    /// What formats lose or get wrong.
    struct Awkward {
        options: Vec<Option<Option<Option<u8>>>>,
        units: (Option<()>, Option<Unit>, (), Option<Value>),
        pid: Pid,
        address: SocketAddr,
        reason: ExitReason,
        times: (Duration, SystemTime),
        list: Vec<u8>,
        wrapped: Vec<Option<u8>>,
        mixed: Vec<Value>,
        nested: Vec<[u8; 8]>,
        bytes: CString,
        keys: BTreeMap<(i8, bool), char>,
        asks: Vec<Ask>,
        extremes: (u64, i64, f32, f64),
        #[serde(default, skip_serializing_if = "Option::is_none")]
        skipped: Option<u8>,
    }
    #[serde(untagged)]
    enum Untagged { Byte(u8), Awkward(Box<Awkward>), Other(Value) }
}

fn awkward() -> Awkward {
    Awkward {
        options: vec![None, Some(None), Some(Some(None)), Some(Some(Some(0)))],
        units: (Some(()), Some(Unit), (), Some(Value::Null)),
        pid: Pid::new(Incarnation::from_raw(u64::MAX), 7),
        address: "[fe80::1%3]:4000".parse().expect("an address"),
        reason: ExitReason::custom([0xff; 9]),
        times: (Duration::MAX, SystemTime::UNIX_EPOCH),
        list: (0..=255).collect(),
        wrapped: vec![Some(0xf6); 9],
        mixed: vec![json!(null), json!(-1), json!(0.1), json!("a"), json!([[], {}])],
        nested: vec![[0xff; 8]; 8],
        bytes: c"\xff\x01".into(),
        keys: BTreeMap::from([((-1, true), 'ä')]),
        asks: vec![Ask::Stop, Ask::Get(1), Ask::Move(1, 2), Ask::Put { key: 1, value: 2 }],
        extremes: (u64::MAX, i64::MIN, 0.1, f64::INFINITY),
        skipped: None,
    }
}

#[test]
fn every_form_of_serde_arrives_unchanged() {
    messages! {
        struct Flattened { id: Id, #[serde(flatten)] rest: Awkward }
        #[serde(tag = "kind")] enum Internal { Unit, Awkward(Box<Awkward>) }
        #[serde(tag = "kind", content = "body")] enum Adjacent { Unit, Pair(u8, u8), Awkward(Box<Awkward>) }
    }
    round_trips(awkward());
    round_trips(Untagged::Awkward(awkward().into()));
    round_trips(Untagged::Other(json!({ "a": [1, null, { "b": 1.5 }] })));
    round_trips(Flattened { id: Id(1), rest: awkward() });
    round_trips([Internal::Unit, Internal::Awkward(awkward().into())]);
    round_trips([Adjacent::Unit, Adjacent::Pair(1, 2), Adjacent::Awkward(awkward().into())]);
    round_trips((u128::MAX, i128::MIN, i128::from(i64::MIN) - 1));

    // A list that begins with bytes, and turns out to have more.
    let bytes = vec![Untagged::Byte(200); 9];
    round_trips([bytes.clone(), vec![Untagged::Other(json!("a"))], bytes].concat());

    let buffered = Codec::Cbor.encode(&[u128::MAX]).expect("it can be encoded");
    assert!(Codec::Cbor.decode::<Untagged>(&buffered).is_err(), "serde buffers no integer of 128 bits");
}

/// Golden vectors. A change here is a change of the protocol.
#[test]
fn the_bytes_of_messages_are_stable() {
    fn hex(value: &impl Serialize) -> String {
        let bytes = Codec::Cbor.encode(value).expect("it can be encoded");
        bytes.iter().fold(String::new(), |text, byte| text + &format!("{byte:02x}"))
    }
    assert_eq!(hex(&POINT), "a2617801617902");
    assert_eq!(hex(&Ask::Stop), "6453746f70");
    assert_eq!(hex(&Ask::Get(42)), "a163476574182a");
    assert_eq!(hex(&Ask::Move(1, 2)), "a1644d6f7665d9cb02820102");
    assert_eq!(hex(&(None::<u8>, Some(1), Some(()))), "83f601d9cb01f6");
    assert_eq!(hex(&[0xff_u8; 8]), "d84048ffffffffffffffff");
    assert_eq!(hex(&(1_u128 << 64)), "c249010000000000000000");
    assert_eq!(hex(&Pid::new(Incarnation::from_raw(1), 2)), "653c312e323e");
    assert_eq!(Codec::Postcard.encode(&Ask::Clear(42)), Ok(vec![1, 42]));
}

messages! {
    enum Chain { End, Link(Box<Self>) }
}

#[test]
fn what_is_nested_too_deeply_is_neither_written_nor_read() {
    let chain = |links| (0..links).fold(Chain::End, |chain, _| Chain::Link(chain.into()));
    round_trips(chain(128));
    let error = Codec::Cbor.encode(&chain(129)).expect_err("it is too deep");
    assert_eq!(error.to_string(), "it is nested more than 128 levels deep");

    fn too_deep<T: DeserializeOwned + Debug>(codec: Codec, start: &[u8], level: &[u8]) {
        let error =
            codec.decode_lenient::<T>(&[start, &level.repeat(200_000)].concat()).expect_err("it is too deep");
        assert!(error.to_string().contains("it is nested"), "{error}");
    }
    messages! {
        /// Descends without reading a byte.
        struct Endless(Option<Box<Self>>);
    }
    too_deep::<Chain>(Codec::Cbor, b"", b"\xa1\x64Link");
    too_deep::<Value>(Codec::Cbor, b"", b"\x81");
    too_deep::<Untagged>(Codec::Cbor, b"", b"\xbf\x60");
    too_deep::<IgnoredAny>(Codec::Cbor, b"", b"\xd9\xcb\x01");
    too_deep::<Point>(Codec::Cbor, b"\xa1\x67unknown", b"\x9f");
    too_deep::<Endless>(Codec::Cbor, b"", b"\x01");
    too_deep::<Chain>(Codec::Postcard, b"", b"\x01");
    too_deep::<Endless>(Codec::Postcard, b"", b"\x01");
}

#[test]
fn a_false_length_a_cut_and_trailing_bytes_are_refused() {
    for head in [0x5b, 0x7b, 0x9b, 0xbb] {
        assert!(
            Codec::Cbor.decode::<Untagged>(&[head, 0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]).is_err()
        );
    }

    let mut bytes = Codec::Cbor.encode(&awkward()).expect("it can be encoded");
    for len in 0..bytes.len() {
        assert!(Codec::Cbor.decode::<Awkward>(&bytes[..len]).is_err(), "{len} bytes");
    }
    bytes.push(0);
    let error = Codec::Cbor.decode::<Awkward>(&bytes).expect_err("it goes on");
    assert_eq!(error.to_string(), "1 bytes are left over");
}

proptest! {
    #[test]
    fn a_damaged_message_is_refused_or_is_a_message(damage: Vec<(prop::sample::Index, u8)>) {
        let mut bytes = Codec::Cbor.encode(&awkward()).expect("it can be encoded");
        for (at, byte) in damage.iter().take(3) {
            *at.get_mut(&mut bytes) = *byte;
        }

        drop(Codec::Cbor.decode::<Untagged>(&bytes));
        if let Ok(read) = Codec::Cbor.decode::<Awkward>(&bytes) {
            // As bytes, because a NaN is not equal to itself.
            let again = Codec::Cbor.encode(&read).expect("what can be read can be written");
            let read = Codec::Cbor.decode::<Awkward>(&again).expect("and read again");
            prop_assert_eq!(Codec::Cbor.encode(&read), Ok(again));
        }
    }

    #[test]
    fn arbitrary_values_arrive_unchanged(
        value: (Vec<Option<Option<u8>>>, Vec<Vec<u8>>, (u8, u8, u8, u8, u8, u8, u8, i16, u8), BTreeMap<i128, String>),
    ) {
        prop_assert_eq!(read(&value), Ok(value));
    }
}
