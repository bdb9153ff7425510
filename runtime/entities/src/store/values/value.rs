//! A parameter of a statement, or the value of a column.

use std::time::SystemTime;

use serde::ser::Error as _;
use serde::{Serialize, Serializer};

use super::calendar;

/// A parameter, or the value of a column.
///
/// | Column | Bind | [Fetch](crate::store::Sql::fetch) as |
/// |---|---|---|
/// | `uuid` | `uuid::Uuid` (feature `uuid`), or [`Uuid`](Self::Uuid) | `uuid::Uuid`, `String` |
/// | `timestamptz`, `timestamp` | `SystemTime` | `SystemTime` from 1970 on, `String` |
/// | `jsonb`, `json` | `serde_json::Value` (feature `json`), or [`Json`](Self::Json) | `Json<T>` (feature `json`), `String` |
/// | `numeric` | an integer, `f64`, or [`Decimal`](Self::Decimal) | `String`, an integer if it is whole, the nearest `f64` |
/// | `date` | | `SystemTime`, `String` |
///
/// Do not cast a parameter to such a type: SQLite makes a number of it. A store returns a UUID, a time, a date and JSON as
/// [`Text`](Self::Text).
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(untagged)]
#[non_exhaustive]
pub enum SqlValue {
    /// `NULL`.
    Null,
    /// A truth value. SQLite returns it as an integer.
    Bool(bool),
    /// An integer.
    Integer(i64),
    /// A floating-point number.
    Real(f64),
    /// A text. PostgreSQL cannot store a zero byte, so it gets U+FFFF U+FFFE for that, and U+FFFF twice for U+FFFF. Rows come
    /// back with the original text.
    Text(String),
    /// Bytes.
    Bytes(#[serde(with = "serde_bytes")] Vec<u8>),
    /// A UUID. Its text has hyphens and lowercase letters.
    Uuid(#[serde(serialize_with = "serialize_uuid")] [u8; 16]),
    /// A time, rounded down to microseconds. Its text is in UTC, such as `2026-01-31T10:00:00.000000Z`, and so is a column
    /// without a time zone. A statement with a time outside of the years 1 to 9999 fails.
    Timestamp(#[serde(serialize_with = "serialize_time")] SystemTime),
    /// The text of a JSON value. SQLite compares it as text. It stores JSON that is only a number as that number, or as bytes
    /// if it would round the number.
    Json(String),
    /// A number with all its digits, such as `0.10`. SQLite has only `i64` and `f64`, and refuses a number that it would round.
    ///
    /// A field that takes any value, such as a `serde_json::Value`, gets a float, or this text if a float would lose digits.
    Decimal(String),
}

macro_rules! values_from {
    ($($source:ty => $variant:ident),*) => {$(
        impl From<$source> for SqlValue {
            fn from(value: $source) -> Self {
                Self::$variant(value.into())
            }
        }
    )*};
}

// A further integer, slice or vector would change what `bind(3)` and `bind(vec![0])` infer.
values_from!(bool => Bool, i32 => Integer, u32 => Integer, i64 => Integer, f64 => Real);
values_from!(&str => Text, &String => Text, String => Text, &[u8] => Bytes, Vec<u8> => Bytes);
values_from!(SystemTime => Timestamp);

#[cfg(feature = "uuid")]
impl From<uuid::Uuid> for SqlValue {
    fn from(id: uuid::Uuid) -> Self {
        Self::Uuid(id.into_bytes())
    }
}

impl<T: Into<Self>> From<Option<T>> for SqlValue {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

/// The form of RFC 9562, section 4, which sorts as the bytes do.
pub(in crate::store) fn uuid_text(id: [u8; 16]) -> String {
    let digits = format!("{:032x}", u128::from_be_bytes(id));
    [&digits[..8], &digits[8..12], &digits[12..16], &digits[16..20], &digits[20..]].join("-")
}

fn serialize_uuid<S: Serializer>(id: &[u8; 16], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&uuid_text(*id))
}

fn serialize_time<S: Serializer>(time: &SystemTime, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&calendar::time_text(calendar::unix_us(*time)).map_err(S::Error::custom)?)
}
