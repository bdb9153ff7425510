//! Makes the program's type of a row.
//!
//! The stores differ in the types that they return: SQLite has no truth values, and either may return a whole number as a
//! float. So the type of the field decides how a value is read. No conversion loses anything, except that a float
//! field takes the nearest float of a decimal.

use regatta_text::numbers::exact_float;
use serde::de::value::{Error, MapAccessDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{DeserializeOwned, Error as _, IntoDeserializer, Visitor};
use serde::{Deserializer, forward_to_deserialize_any};

use super::calendar::{self, SECOND_US};
use super::value::SqlValue;
use crate::store::SqlRow;

pub(in crate::store) fn row<T: DeserializeOwned>(row: SqlRow) -> Result<T, Error> {
    T::deserialize(Columns(row))
}

/// The integer that a float stands for, if no other integer rounds to that float.
pub(in crate::store) fn whole(number: f64) -> Option<i64> {
    (number.fract() == 0.0 && number.abs() < EXACT_BELOW).then_some(number as i64)
}

struct Columns(SqlRow);

impl Columns {
    fn into_map<'de>(self) -> MapDeserializer<'de, impl Iterator<Item = (Column, Column)>, Error> {
        MapDeserializer::new(self.0.into_iter().map(|(name, value)| (Column(name.into()), Column(value))))
    }
}

impl<'de> Deserializer<'de> for Columns {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.into_map().deserialize_any(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        match self.0.len() {
            1 => visitor.visit_enum(MapAccessDeserializer::new(self.into_map())),
            _ => self.deserialize_any(visitor),
        }
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct seq tuple
        tuple_struct map struct identifier ignored_any
    }
}

struct Column(SqlValue);

impl Column {
    fn deserialize_integer<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            SqlValue::Bool(truth) => visitor.visit_u64(truth.into()),
            SqlValue::Real(number) => {
                whole(number).map_or(self, |number| Self(number.into())).deserialize_any(visitor)
            }
            SqlValue::Decimal(digits) => {
                let integer = match digits.split_once('.') {
                    Some((integer, places)) if places.bytes().all(|digit| digit == b'0') => integer,
                    _ => &digits,
                };
                // Serde's narrower integers take no integer of 128 bits, however small it is.
                if let Ok(number) = integer.parse::<i64>() {
                    Self(number.into()).deserialize_any(visitor)
                } else if let Ok(number) = integer.parse() {
                    visitor.visit_u64(number)
                } else if let Ok(number) = integer.parse() {
                    visitor.visit_u128(number)
                } else if let Ok(number) = integer.parse() {
                    visitor.visit_i128(number)
                } else {
                    Err(Error::custom(format_args!("`{digits}` does not fit into an integer")))
                }
            }
            _ => self.deserialize_any(visitor),
        }
    }

    /// Refuses a number that the field's type, which `narrow` converts to, would round.
    fn into_float(self, narrow: fn(f64) -> f64) -> Result<Self, Error> {
        match self.0 {
            SqlValue::Decimal(digits) => {
                Self(SqlValue::Real(digits.parse().map_err(Error::custom)?)).into_float(narrow)
            }
            SqlValue::Integer(number) if narrow(number as f64) as i128 != number.into() => {
                Err(Error::custom(format_args!("integer `{number}` does not fit into the float")))
            }
            SqlValue::Real(number) if !number.is_nan() && narrow(number) != number => {
                Err(Error::custom(format_args!("floating point `{number}` does not fit into f32")))
            }
            _ => Ok(self),
        }
    }
}

macro_rules! integers {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            self.deserialize_integer(visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for Column {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            SqlValue::Null => visitor.visit_unit(),
            SqlValue::Bool(truth) => visitor.visit_bool(truth),
            SqlValue::Integer(number @ 0..) => visitor.visit_u64(number.cast_unsigned()),
            SqlValue::Integer(number) => visitor.visit_i64(number),
            SqlValue::Real(number) => visitor.visit_f64(number),
            SqlValue::Decimal(digits) => match exact_float(&digits) {
                Some(number) => visitor.visit_f64(number),
                None => visitor.visit_string(digits),
            },
            SqlValue::Text(text) | SqlValue::Json(text) => visitor.visit_string(text),
            SqlValue::Bytes(bytes) => visitor.visit_byte_buf(bytes),
            SqlValue::Uuid(id) => visitor.visit_string(super::value::uuid_text(id)),
            SqlValue::Timestamp(time) => {
                visitor.visit_string(calendar::time_text(calendar::unix_us(time)).map_err(Error::custom)?)
            }
        }
    }

    integers!(deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128);
    integers!(deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128);

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            SqlValue::Integer(number @ (0 | 1)) => visitor.visit_bool(number == 1),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.into_float(|number| (number as f32).into())?.deserialize_any(visitor)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.into_float(|number| number)?.deserialize_any(visitor)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        // A `numeric` column can give any of these, by its value and by the store.
        match self.0 {
            SqlValue::Integer(number) => visitor.visit_string(number.to_string()),
            SqlValue::Real(number) => visitor.visit_string(number.to_string()),
            SqlValue::Decimal(digits) => visitor.visit_string(digits),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_string(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            SqlValue::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &str, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            // SQLite has JSON as bytes if it is only a long number.
            SqlValue::Bytes(bytes) if name == "JsonColumn" => {
                visitor.visit_newtype_struct(Self(String::from_utf8(bytes).map_err(Error::custom)?.into()))
            }
            _ => visitor.visit_newtype_struct(self),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            SqlValue::Bytes(bytes) => {
                let items = bytes.into_iter().map(|byte| Self(SqlValue::Integer(byte.into())));
                SeqDeserializer::new(items).deserialize_any(visitor)
            }
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &str,
        _: &[&str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let text = match self.0 {
            SqlValue::Text(text) if name == "SystemTime" => text,
            SqlValue::Timestamp(time) if name == "SystemTime" => {
                calendar::time_text(calendar::unix_us(time)).map_err(Error::custom)?
            }
            _ => return self.deserialize_any(visitor),
        };

        // Serde reads a `SystemTime` as the seconds and nanoseconds since 1970, without a sign.
        let Some(unix_us @ 0..) = calendar::parse(&text) else {
            return Err(Error::custom(format_args!(
                "{text:?} is no time in UTC from 1970 on; read it as a `String`"
            )));
        };
        let parts = [unix_us / SECOND_US, unix_us % SECOND_US * 1_000];
        SeqDeserializer::new(parts.into_iter()).deserialize_any(visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            SqlValue::Text(variant) => visitor.visit_enum(variant.into_deserializer()),
            _ => self.deserialize_any(visitor),
        }
    }

    forward_to_deserialize_any!(char bytes byte_buf unit unit_struct map identifier ignored_any);
}

impl IntoDeserializer<'_, Error> for Column {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// An `f64` has every integer below this.
const EXACT_BELOW: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;
