//! Random typed values through the codecs, and into the types of another build.

use std::collections::BTreeMap;
use std::fmt::Debug;

use regatta::server::{Codec, CodecError, LocalOnly};
use regatta::{ExitReason, Incarnation, Pid, Reference};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::ser::SerializeSeq;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::json;

use crate::dice::Dice;
use crate::drills::lab::Lab;
use crate::drills::support::{Checked, expect, expect_error, expect_like};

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

pub(in crate::drills) async fn run(mut dice: Dice, _: Lab) -> Checked {
    for _ in 0..10 {
        let value = draw(&mut dice, 3);
        for codec in [Codec::Cbor, Codec::Postcard] {
            let mut bytes = codec.encode(&value)?;
            expect("a decoded value", &codec.decode::<Value>(&bytes)?, &value)?;
            expect_like!(
                "a part of a value",
                codec.decode::<Value>(&bytes[..dice.below(bytes.len())]),
                Err(_)
            )?;
            bytes.push(0);
            expect_error("a byte too many", codec.decode::<Value>(&bytes), "left over")?;
        }
        changed_types(&mut dice, value)?;
        numbers(&mut dice)?;
    }
    shapes(&mut dice)?;
    nesting(&mut dice)
}

fn draw(dice: &mut Dice, depth: u32) -> Value {
    let number = integer(dice);
    let byte = number as u8;
    let length = dice.pick(&[0, 1, 7, 8, 23, 24, 255, 256]);

    match dice.below(if depth == 0 { 12 } else { 18 }) {
        0 => Value::Unit,
        1 => Value::Unsigned(byte, number as _, number as _, number as _, number as _),
        2 => Value::Signed(number as _, number as _, number as _, number as _, number),
        3 => Value::Scalars {
            flag: dice.happens(0.5),
            letter: byte.into(),
            narrow: number as f32 / 3.0,
            wide: number as f64 / 3.0,
            marker: Marker,
        },
        4 => Value::Text(dice.pick(&["a", "ß"]).repeat(length)),
        5 => Value::Bytes((0..length).map(|at| byte ^ at as u8).collect()),
        6 => Value::Raw(std::ffi::CString::new(vec![byte; length]).unwrap_or_default()),
        7 => Value::Array([byte; 9]),
        8 => Value::Mixed((byte, 200, Wrapped(byte), 1, Some(byte), number as _, 2, byte)),
        9 => Value::Options(dice.pick(&[None, Some(None), Some(Some(None)), Some(Some(Some(())))])),
        10 => {
            let reason =
                dice.pick(&[ExitReason::Denied, ExitReason::custom([byte]), ExitReason::Panic("a".into())]);
            Value::Ids(
                Pid::new(Incarnation::from_raw(number as _), byte.into()),
                Reference::from_raw(number as _),
                reason,
            )
        }
        11 => Value::Pair(Pair(byte, dice.happens(0.5))),
        12 | 13 => Value::Boxed(Box::new(draw(dice, depth - 1))),
        14 | 15 => Value::List((0..length % 10).map(|_| draw(dice, depth - 1)).collect()),
        _ => Value::Map((0..length % 4).map(|_| (integer(dice) as i64, draw(dice, depth - 1))).collect()),
    }
}

/// Near a number at which its encoding or a type ends.
fn integer(dice: &mut Dice) -> i128 {
    let edge: i128 =
        dice.pick(&[0, 24, 1 << 8, 1 << 16, 1 << 24, 1 << 32, 1 << 53, 1 << 63, 1 << 64, 1 << 100]);
    dice.pick(&[edge, -edge]) + dice.pick(&[-1, 0, 1])
}

fn convert<T: DeserializeOwned>(value: &impl Serialize) -> Result<T, CodecError> {
    Codec::Cbor.decode(&Codec::Cbor.encode(value)?)
}

fn reads_as<T: DeserializeOwned + PartialEq + Debug>(
    value: impl Serialize + Debug,
    expected: Option<T>,
) -> Checked {
    expect(&format!("{value:?} in another type"), convert(&value).ok(), expected)
}

/// The table of changes in `docs/UPGRADE.md`.
fn changed_types(dice: &mut Dice, extra: Value) -> Checked {
    let key = dice.below(256) as u8;
    let appended = dice.pick(&[None, Some(key)]);

    reads_as(Old::Get(key), Some(New::Get(key, None)))?;
    reads_as(Old::Move(key, 1), Some(New::Move(key, 1, None)))?;
    reads_as(Old::Put { key }, Some(New::Put { extra: None, key: key.into() }))?;
    reads_as(Old::Clear, None::<New>)?;

    reads_as(New::Get(key, appended), appended.is_none().then_some(Old::Get(key)))?;
    reads_as(New::Move(key, 1, appended), appended.is_none().then_some(Old::Move(key, 1)))?;
    expect(
        "a field that is new",
        convert(&New::Put { extra: Some(extra), key: key.into() }),
        Ok(Old::Put { key }),
    )?;
    reads_as(key, Some(Some(Wrapped(key))))?;
    reads_as(appended, appended)
}

fn numbers(dice: &mut Dice) -> Checked {
    let number = integer(dice);
    reads_as(number, u8::try_from(number).ok())?;
    reads_as(number, i32::try_from(number).ok())?;
    reads_as(number, u64::try_from(number).ok())?;
    reads_as(number.to_string(), None::<i128>)?;

    let small = number as i64;
    let wide = small as f64;
    let narrow = wide as f32;
    reads_as(small, (wide as i128 == small.into()).then_some(wide))?;
    reads_as(wide, (f64::from(narrow) == wide).then_some(narrow))?;
    reads_as(narrow, Some(f64::from(narrow)))?;

    let typed = Codec::Cbor.encode(&json!([number.to_string(), 0.1, { "Move": [1, 2] }]))?;
    expect(
        "what an operator has typed",
        Codec::decode_from_json(&typed),
        Ok((number, 0.1_f32, Old::Move(1, 2))),
    )
}

fn shapes(dice: &mut Dice) -> Checked {
    let id = dice.below(256) as u8;
    let open =
        || Open { id, rest: [("all".to_owned(), json!([null, true, -1, 0.5, "a", { "id": id }]))].into() };
    reads_as((open(), id), Some((open(), id)))?;
    reads_as([id; 9], None::<[u8; 8]>)?;
    reads_as((id, true, ()), None::<Pair>)?;
    reads_as("ab", Some(c"ab".to_owned()))?;
    reads_as(b"ab", Some(c"ab".to_owned()))?;
    reads_as(c"ab", Some(b"ab".to_vec()))?;
    expect_like!("not a number", convert::<f32>(&f64::NAN), Ok(number) if number.is_nan())?;

    expect("a list without a length", convert(&Announced(None)), Ok(vec![true]))?;
    expect_error("one with a wrong length", Codec::Cbor.encode(&Announced(Some(2))), "announced")?;

    let packed = [&[0xd8, 64, 0x48][..], &[id; 8]].concat();
    expect("a list of bytes", &Codec::Cbor.encode(&vec![id; 8])?, &packed)?;
    expect("an array of bytes", &Codec::Cbor.encode(&[id; 8])?, &packed)?;

    expect_error("a new variant", convert::<Old>(&New::Added), "Added")?;
    expect_error("new fields", convert::<Old>(&New::Clear(id)), "in `Clear`")?;
    expect_error("a wider field", convert::<Old>(&New::Put { extra: None, key: 256 }), "in `Put.key`")?;
    expect_error("a text for a number", convert::<u8>(&"secret"), "found a string")?;
    expect_error("nothing for a number", convert::<u8>(&()), "found no value")?;
    expect_error("`LocalOnly`", Codec::Cbor.encode(&LocalOnly(id)), "cannot leave")
}

fn nesting(dice: &mut Dice) -> Checked {
    let depth = dice.within(127..=130) as usize;
    let deep = (0..depth).fold(Value::Unit, |inner, _| Value::Boxed(Box::new(inner)));
    expect("a deep value is encoded", Codec::Cbor.encode(&deep).is_ok(), depth <= 128)?;

    let lists = [vec![0x81; depth], vec![0]].concat();
    expect("a deep value is decoded", Codec::Cbor.decode::<IgnoredAny>(&lists).is_ok(), depth <= 128)?;

    // Neighbours do not add up to a depth.
    let wide = vec![Some(Wrapped(1)); 200];
    expect("a wide value", convert(&wide), Ok(wide))
}
