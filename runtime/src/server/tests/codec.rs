//! Random values through the codecs, and into the types of another build. `tests/cluster/codec.rs` has the fixed cases.

use std::collections::BTreeMap;
use std::fmt::Debug;

use fastrand::Rng;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::ser::SerializeSeq;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::json;

use crate::actor::tests::world::{assert_fails, pick, seeded};
use crate::server::{Codec, CodecError, LocalOnly};
use crate::{ExitReason, Incarnation, Pid, Reference};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum Value {
    Unit,
    Unsigned(u8, u16, u32, u64, u128),
    Signed(i8, i16, i32, i64, i128),
    Scalars {
        flag: bool,
        letter: char,
        narrow: f32,
        wide: f64,
        marker: Marker,
    },
    Text(String),
    Bytes(Vec<u8>),
    /// Serde writes this one as bytes, and not as a list.
    Raw(std::ffi::CString),
    Array([u8; 9]),
    /// Starts like a list of bytes.
    Mixed((u8, u8, Wrapped, u8, Option<u8>, u16, u8, u8)),
    Options(Option<Option<Option<()>>>),
    Ids(Pid, Reference, ExitReason),
    Pair(Pair),
    Boxed(Box<Value>),
    List(Vec<Value>),
    Map(BTreeMap<i64, Value>),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Marker;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Wrapped(u8);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Pair(u8, bool);

/// A list that announces so many elements, and has one.
struct Announced(Option<usize>);

impl Serialize for Announced {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(self.0)?;
        list.serialize_element(&true)?;
        list.end()
    }
}

/// A map that does not announce its length.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Open {
    id: u8,
    #[serde(flatten)]
    rest: BTreeMap<String, serde_json::Value>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Old {
    Get(u8),
    Move(u8, u8),
    Put { key: u8 },
    Clear,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum New {
    Added,
    Clear(u8),
    Put { extra: Option<Value>, key: u64 },
    Move(u8, u8, #[serde(default)] Option<u8>),
    Get(u8, #[serde(default)] Option<u8>),
}

#[test]
fn a_value_is_decoded_whole_or_not_at_all() {
    seeded(async |rng| {
        for _ in 0..20 {
            let value = draw(rng, 3);
            for codec in [Codec::Cbor, Codec::Postcard] {
                let mut bytes = codec.encode(&value).expect("it can be encoded");
                assert_eq!(
                    codec.decode::<Value>(&bytes).expect("it can be decoded"),
                    value,
                    "a decoded value"
                );
                assert!(
                    codec.decode::<Value>(&bytes[..rng.usize(..bytes.len())]).is_err(),
                    "a part of a value"
                );
                bytes.push(0);
                assert_fails(codec.decode::<Value>(&bytes), "left over");
            }

            let newer = New::Put { extra: Some(value), key: 7 };
            let bytes = Codec::Cbor.encode(&newer).expect("it can be encoded");
            assert_eq!(
                Codec::Cbor.decode_lenient(&bytes),
                Ok(Old::Put { key: 7 }),
                "a reply skips an unknown field"
            );
        }
    });
}

/// The table of changes in `docs/VERSIONS.md`.
#[test]
fn a_changed_type_reads_what_it_can_hold() {
    seeded(async |rng| {
        let key = rng.u8(..);
        let appended = pick(rng, &[None, Some(key)]);

        assert_reads_as(Old::Get(key), Some(New::Get(key, None)));
        assert_reads_as(Old::Move(key, 1), Some(New::Move(key, 1, None)));
        assert_reads_as(Old::Put { key }, Some(New::Put { extra: None, key: key.into() }));
        assert_reads_as(Old::Clear, None::<New>);

        assert_reads_as(New::Get(key, appended), appended.is_none().then_some(Old::Get(key)));
        assert_reads_as(New::Move(key, 1, appended), appended.is_none().then_some(Old::Move(key, 1)));

        assert_reads_as(key, Some(Some(Wrapped(key))));
        assert_reads_as(appended, appended);
    });
}

#[test]
fn a_number_is_read_into_another_type_only_if_it_stays_the_same() {
    for number in numbers() {
        assert_reads_as(number, u8::try_from(number).ok());
        assert_reads_as(number, i32::try_from(number).ok());
        assert_reads_as(number, u64::try_from(number).ok());
        assert_reads_as(number.to_string(), None::<i128>);

        let small = number as i64;
        let wide = small as f64;
        let narrow = wide as f32;
        assert_reads_as(small, (wide as i128 == small.into()).then_some(wide));
        assert_reads_as(wide, (f64::from(narrow) == wide).then_some(narrow));
        assert_reads_as(narrow, Some(f64::from(narrow)));

        let typed = Codec::Cbor
            .encode(&json!([number.to_string(), 0.1, { "Move": [1, 2] }]))
            .expect("it can be encoded");
        assert_eq!(
            Codec::decode_from_json(&typed),
            Ok((number, 0.1_f32, Old::Move(1, 2))),
            "what an operator has typed"
        );
    }
}

#[test]
fn a_value_of_an_unusual_shape_is_read_or_refused_with_the_cause() {
    seeded(async |rng| {
        let id = rng.u8(..);
        let open = || Open {
            id,
            rest: [("all".to_owned(), json!([null, true, -1, 0.5, "a", { "id": id }]))].into(),
        };
        assert_reads_as((open(), id), Some((open(), id)));
        assert_reads_as([id; 9], None::<[u8; 8]>);
        assert_reads_as((id, true, ()), None::<Pair>);
        assert_reads_as("ab", Some(c"ab".to_owned()));
        assert_reads_as(b"ab", Some(c"ab".to_owned()));
        assert_reads_as(c"ab", Some(b"ab".to_vec()));
        let found = convert::<f32>(&f64::NAN);
        assert!(matches!(&found, Ok(number) if number.is_nan()), "not a number: {found:?}");

        assert_eq!(convert(&Announced(None)), Ok(vec![true]), "a list without a length");
        assert_fails(Codec::Cbor.encode(&Announced(Some(2))), "announced");

        let packed = [&[0xd8, 64, 0x48][..], &[id; 8]].concat();
        assert_eq!(Codec::Cbor.encode(&vec![id; 8]).expect("it can be encoded"), packed, "a list of bytes");
        assert_eq!(Codec::Cbor.encode(&[id; 8]).expect("it can be encoded"), packed, "an array of bytes");

        assert_fails(convert::<Old>(&New::Added), "Added");
        assert_fails(convert::<Old>(&New::Clear(id)), "in `Clear`");
        assert_fails(convert::<Old>(&New::Put { extra: None, key: 256 }), "in `Put.key`");
        assert_fails(convert::<u8>(&"secret"), "found a string");
        assert_fails(convert::<u8>(&()), "found no value");
        assert_fails(Codec::Cbor.encode(&LocalOnly(id)), "cannot leave");
    });
}

#[test]
fn a_value_may_be_nested_128_levels_deep() {
    for depth in 127..=130 {
        let deep = (0..depth).fold(Value::Unit, |inner, _| Value::Boxed(Box::new(inner)));
        assert_eq!(Codec::Cbor.encode(&deep).is_ok(), depth <= 128, "a deep value is encoded");

        let lists = [vec![0x81; depth], vec![0]].concat();
        assert_eq!(
            Codec::Cbor.decode_lenient::<IgnoredAny>(&lists).is_ok(),
            depth <= 128,
            "a deep value is decoded"
        );
    }

    // Neighbours do not add up to a depth.
    let wide = vec![Some(Wrapped(1)); 200];
    assert_eq!(convert(&wide), Ok(wide), "a wide value");
}

fn draw(rng: &mut Rng, depth: u32) -> Value {
    let number = pick(rng, &numbers());
    let byte = number as u8;
    let length = pick(rng, &[0, 1, 7, 8, 23, 24, 255, 256]);

    match rng.usize(..if depth == 0 { 12 } else { 18 }) {
        0 => Value::Unit,
        1 => Value::Unsigned(byte, number as _, number as _, number as _, number as _),
        2 => Value::Signed(number as _, number as _, number as _, number as _, number),
        3 => Value::Scalars {
            flag: rng.bool(),
            letter: byte.into(),
            narrow: number as f32 / 3.0,
            wide: number as f64 / 3.0,
            marker: Marker,
        },
        4 => Value::Text(pick(rng, &["a", "ß"]).repeat(length)),
        5 => Value::Bytes((0..length).map(|at| byte ^ at as u8).collect()),
        6 => Value::Raw(std::ffi::CString::new(vec![byte; length]).unwrap_or_default()),
        7 => Value::Array([byte; 9]),
        8 => Value::Mixed((byte, 200, Wrapped(byte), 1, Some(byte), number as _, 2, byte)),
        9 => Value::Options(pick(rng, &[None, Some(None), Some(Some(None)), Some(Some(Some(())))])),
        10 => {
            let reason =
                pick(rng, &[ExitReason::Denied, ExitReason::custom([byte]), ExitReason::Panic("a".into())]);
            Value::Ids(
                Pid::new(Incarnation::from_raw(number as _), byte.into()),
                Reference::from_raw(number as _),
                reason,
            )
        }
        11 => Value::Pair(Pair(byte, rng.bool())),
        12 | 13 => Value::Boxed(Box::new(draw(rng, depth - 1))),
        14 | 15 => Value::List((0..length % 10).map(|_| draw(rng, depth - 1)).collect()),
        _ => Value::Map(
            (0..length % 4).map(|_| (pick(rng, &numbers()) as i64, draw(rng, depth - 1))).collect(),
        ),
    }
}

/// Those near a number at which an encoding or a type ends.
fn numbers() -> Vec<i128> {
    let edges: [i128; 10] = [0, 24, 1 << 8, 1 << 16, 1 << 24, 1 << 32, 1 << 53, 1 << 63, 1 << 64, 1 << 100];
    edges.into_iter().flat_map(|edge| [edge, -edge]).flat_map(|edge| [edge - 1, edge, edge + 1]).collect()
}

fn convert<T: Serialize + DeserializeOwned>(value: &impl Serialize) -> Result<T, CodecError> {
    Codec::Cbor.decode(&Codec::Cbor.encode(value)?)
}

#[track_caller]
fn assert_reads_as<T: Serialize + DeserializeOwned + PartialEq + Debug>(
    value: impl Serialize + Debug,
    expected: Option<T>,
) {
    assert_eq!(convert(&value).ok(), expected, "{value:?} in another type");
}
