//! Makes a value of items.

use cbor4ii::core::{major, marker};
use serde::de::value::BorrowedStrDeserializer;
use serde::de::{
    DeserializeOwned, DeserializeSeed, EnumAccess, Error as _, Expected, MapAccess, SeqAccess, VariantAccess,
    Visitor,
};
use serde::{Deserializer, Serialize, forward_to_deserialize_any};

use super::error::{Error, Result};
use super::item::{Input, Item, Length};
use super::{DEPTH_MAX, encode, unknown};

/// What the bytes were made of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::server) enum Source {
    /// A Rust value.
    Value,
    /// JSON, which has only strings as keys, only one kind of list, and only one kind of number.
    Json,
}

/// Decodes a value that takes up all of `bytes`, and refuses an unknown field that is not blank.
pub(in crate::server) fn decode<T: Serialize + DeserializeOwned>(bytes: &[u8], source: Source) -> Result<T> {
    let mut decoder = Decoder::new(bytes, source);
    let value = decoder.whole()?;
    if decoder.may_have_dropped {
        // If a value cannot be encoded, only the probes that fail show which fields it has read.
        let kept = |value: &T| encode(value).unwrap_or_default();
        unknown::check(bytes, &kept(&value), &|probed| Ok(kept(&decode_lenient(probed, source)?)))?;
    }
    Ok(value)
}

/// Decodes a value that takes up all of `bytes`, and skips its unknown fields.
pub(in crate::server) fn decode_lenient<T: DeserializeOwned>(bytes: &[u8], source: Source) -> Result<T> {
    Decoder::new(bytes, source).whole()
}

struct Decoder<'de> {
    input: Input<'de>,
    depth: usize,
    source: Source,
    /// Whether the type has skipped a value, or has taken fields to read them later.
    may_have_dropped: bool,
}

impl<'de> Decoder<'de> {
    const fn new(bytes: &'de [u8], source: Source) -> Self {
        Self { input: Input(bytes), depth: 0, source, may_have_dropped: false }
    }

    fn whole<T: DeserializeOwned>(&mut self) -> Result<T> {
        let value = T::deserialize(&mut *self)?;
        match self.input.0.len() {
            0 => Ok(value),
            left => Err(Error::new(format_args!("{left} bytes are left over"))),
        }
    }

    /// Calls `read` one level deeper.
    #[inline]
    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth == DEPTH_MAX {
            return Err(Error::too_deep());
        }
        self.depth += 1;
        let value = read(self);
        self.depth -= 1;
        value
    }

    /// Lets `read` take the elements or entries that follow. It must take all.
    #[inline]
    fn content<T>(
        &mut self,
        shape: Shape,
        left: Length,
        read: impl FnOnce(&mut Content<'_, 'de>) -> Result<T>,
    ) -> Result<T> {
        self.nested(|decoder| {
            let mut content = Content { decoder, shape, left, field: None };
            let value = read(&mut content)?;
            content.end()?;
            Ok(value)
        })
    }

    /// Reads an integer that is negative or large, or in JSON a key.
    fn other_integer(&mut self) -> Result<Item<'de>> {
        Ok(match self.input.item()? {
            Item::Text(text) if self.source == Source::Json => (text.parse().map(Item::Unsigned))
                .or_else(|_| text.parse().map(Item::Negative))
                .or_else(|_| text.parse().map(Item::BigUnsigned))
                .or_else(|_| text.parse().map(Item::BigNegative))
                .unwrap_or(Item::Text(text)),
            item => item,
        })
    }

    /// Reads a number that `narrow` does not change. Serde would round it.
    fn exact(&mut self, narrow: fn(f64) -> f64, expected: &dyn Expected) -> Result<f64> {
        let item = self.input.item()?;
        let (number, is_exact) = match item {
            Item::F32(number) => (number.into(), true),
            Item::F64(number) => (number, true),
            Item::Unsigned(integer) => (integer as f64, integer as f64 as i128 == integer.into()),
            Item::Negative(integer) => (integer as f64, integer as f64 as i128 == integer.into()),
            _ => return Err(mismatch(item, expected)),
        };

        let is_kept = number.is_nan() || narrow(number).to_bits() == number.to_bits();
        if is_exact && is_kept || self.source == Source::Json {
            Ok(number)
        } else {
            Err(Error::new(format_args!("{} does not fit into {expected}", item.unexpected())))
        }
    }

    /// Reads the name of a field or variant.
    #[inline]
    fn name(&mut self) -> Result<&'de str> {
        match self.input.text() {
            Some(name) => Ok(name),
            None => Err(mismatch(self.input.item()?, &"the name of a field or variant")),
        }
    }

    /// Reads the start of a tuple variant's fields, if that is next.
    #[inline]
    fn fields(&mut self) -> Option<Length> {
        match self.input.tagged_if(|item| matches!(item, Item::Fields(_))) {
            Some(Item::Fields(length)) => Some(length),
            _ => None,
        }
    }
}

macro_rules! integers {
    ($($method:ident)*) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            if let Some(value) = self.input.head(major::UNSIGNED) {
                return visitor.visit_u64(value);
            }
            match self.other_integer()? {
                Item::Unsigned(value) => visitor.visit_u64(value),
                Item::Negative(value) => visitor.visit_i64(value),
                Item::BigUnsigned(value) => visitor.visit_u128(value),
                Item::BigNegative(value) => visitor.visit_i128(value),
                item => Err(mismatch(item, &visitor)),
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Decoder<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.input.item()? {
            // Serde reads a buffered unit as `None` too, but not `None` as a unit.
            Item::Null => visitor.visit_unit(),
            Item::Bool(value) => visitor.visit_bool(value),
            Item::Unsigned(value) => visitor.visit_u64(value),
            Item::Negative(value) => visitor.visit_i64(value),
            Item::BigUnsigned(value) => visitor.visit_u128(value),
            Item::BigNegative(value) => visitor.visit_i128(value),
            Item::F32(value) => visitor.visit_f32(value),
            Item::F64(value) => visitor.visit_f64(value),
            Item::Text(text) => visitor.visit_borrowed_str(text),
            Item::Bytes(bytes) => visitor.visit_borrowed_bytes(bytes),
            Item::Packed(bytes) => visit_packed(bytes, self.depth, visitor),
            Item::Some => self.nested(|decoder| visitor.visit_some(decoder)),
            Item::List(len) | Item::Fields(len) => {
                self.content(Shape::Any, len, |list| visitor.visit_seq(list))
            }
            Item::Map(len) => {
                self.may_have_dropped |= len != Some(0);
                self.content(Shape::Any, len, |map| visitor.visit_map(map))
            }
        }
    }

    /// Only a struct with `flatten` reads its names through this.
    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.may_have_dropped = true;
        self.deserialize_any(visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let mut ahead = self.input;
        self.may_have_dropped |= !ahead.item()?.is_blank();
        self.deserialize_any(visitor)
    }

    forward_to_deserialize_any!(unit unit_struct);
    integers!(deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128);
    integers!(deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128);

    #[inline]
    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let value = self.input.skip(marker::TRUE);
        if value || self.input.skip(marker::FALSE) {
            visitor.visit_bool(value)
        } else {
            Err(mismatch(self.input.item()?, &visitor))
        }
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let number = self.exact(|number| (number as f32).into(), &visitor)?;
        visitor.visit_f32(number as f32)
    }

    #[inline]
    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let number = self.input.f64().map_or_else(|| self.exact(|number| number, &visitor), Ok)?;
        visitor.visit_f64(number)
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_str(visitor)
    }

    #[inline]
    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.input.text() {
            Some(text) => visitor.visit_borrowed_str(text),
            None => Err(mismatch(self.input.item()?, &visitor)),
        }
    }

    #[inline]
    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_str(visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.input.item()? {
            Item::Bytes(bytes) | Item::Packed(bytes) => visitor.visit_borrowed_bytes(bytes),
            Item::Text(text) => visitor.visit_borrowed_str(text),
            Item::List(len) => self.content(Shape::Any, len, |list| visitor.visit_seq(list)),
            item => Err(mismatch(item, &visitor)),
        }
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_bytes(visitor)
    }

    #[inline]
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if self.input.skip(marker::NULL) {
            return visitor.visit_none();
        }
        self.input.tagged_if(|item| matches!(item, Item::Some));
        self.nested(|decoder| visitor.visit_some(decoder))
    }

    #[inline]
    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value> {
        self.nested(|decoder| visitor.visit_newtype_struct(decoder))
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.input.item()? {
            Item::List(len) => self.content(Shape::Any, len, |list| visitor.visit_seq(list)),
            Item::Packed(bytes) | Item::Bytes(bytes) => visit_packed(bytes, self.depth, visitor),
            item => Err(mismatch(item, &visitor)),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: usize,
        visitor: V,
    ) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.input.item()? {
            Item::Map(len) => self.content(Shape::Any, len, |map| visitor.visit_map(map)),
            item => Err(mismatch(item, &visitor)),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        match self.input.map_or_item()? {
            Item::Map(len) => self.content(Shape::Struct, len, |fields| visitor.visit_map(fields)),
            item => Err(mismatch(item, &visitor)),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        match self.input.map_or_item()? {
            Item::Text(name) => visitor.visit_enum(Variant { name, content: None }),
            Item::Map(Some(1)) => {
                let name = self.name()?;
                self.nested(|decoder| visitor.visit_enum(Variant { name, content: Some(decoder) }))
            }
            item => Err(mismatch(item, &visitor)),
        }
    }
}

/// The elements of a list, or the entries of a map.
struct Content<'a, 'de> {
    decoder: &'a mut Decoder<'de>,
    shape: Shape,
    left: Length,
    /// The field of a struct whose value is next.
    field: Option<&'de str>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    Any,
    /// The keys are names.
    Struct,
    /// The fields of a tuple variant. Those that the reader lacks may be `None`.
    Fields,
}

impl Content<'_, '_> {
    /// Whether another element or entry follows.
    #[inline]
    fn advance(&mut self) -> bool {
        self.decoder.input.advance_in(&mut self.left)
    }

    #[inline]
    fn end(&mut self) -> Result<()> {
        while self.advance() {
            if self.shape != Shape::Fields || !self.decoder.input.skip(marker::NULL) {
                return Err(left_over());
            }
        }
        Ok(())
    }

    /// At most as many as there are bytes, so that a false length allocates nothing.
    fn size(&self) -> Option<usize> {
        self.left.map(|left| left.min(self.decoder.input.0.len()))
    }
}

impl<'de> SeqAccess<'de> for Content<'_, 'de> {
    type Error = Error;

    #[inline]
    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        if self.advance() { seed.deserialize(&mut *self.decoder).map(Some) } else { Ok(None) }
    }

    fn size_hint(&self) -> Option<usize> {
        self.size()
    }
}

impl<'de> MapAccess<'de> for Content<'_, 'de> {
    type Error = Error;

    #[inline]
    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>> {
        if !self.advance() {
            return Ok(None);
        }
        if self.shape != Shape::Struct {
            return seed.deserialize(&mut *self.decoder).map(Some);
        }

        let name = self.decoder.name()?;
        self.field = Some(name);
        seed.deserialize(BorrowedStrDeserializer::new(name)).map(Some)
    }

    #[inline]
    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value> {
        seed.deserialize(&mut *self.decoder).map_err(|error| match self.field {
            Some(name) => error.within(name),
            None => error,
        })
    }

    fn size_hint(&self) -> Option<usize> {
        self.size()
    }
}

/// The elements of a list of `u8`.
struct Packed<'de> {
    bytes: std::slice::Iter<'de, u8>,
    /// That of the elements.
    depth: usize,
}

impl<'de> SeqAccess<'de> for Packed<'de> {
    type Error = Error;

    #[inline]
    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        self.bytes.next().map(|&value| seed.deserialize(Byte { value, depth: self.depth })).transpose()
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        Some(self.bytes.len())
    }
}

fn visit_packed<'de, V: Visitor<'de>>(bytes: &'de [u8], depth: usize, visitor: V) -> Result<V::Value> {
    let mut list = Packed { bytes: bytes.iter(), depth: depth + 1 };
    let value = visitor.visit_seq(&mut list)?;
    if list.bytes.len() == 0 { Ok(value) } else { Err(left_over()) }
}

/// An element of a list of `u8`. Like any number, it can be read into newtypes and options.
struct Byte {
    value: u8,
    depth: usize,
}

impl Byte {
    #[inline]
    fn nested(self) -> Result<Self> {
        if self.depth >= DEPTH_MAX {
            return Err(Error::too_deep());
        }
        Ok(Self { depth: self.depth + 1, ..self })
    }
}

impl<'de> Deserializer<'de> for Byte {
    type Error = Error;

    #[inline]
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_u8(self.value)
    }

    #[inline]
    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_some(self.nested()?)
    }

    #[inline]
    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value> {
        visitor.visit_newtype_struct(self.nested()?)
    }

    forward_to_deserialize_any! {
        bool u8 u16 u32 u64 u128 i8 i16 i32 i64 i128 f32 f64 char str string bytes byte_buf
        unit unit_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

/// A variant of an enum.
struct Variant<'a, 'de> {
    name: &'de str,
    /// Reads its content, if it has any.
    content: Option<&'a mut Decoder<'de>>,
}

impl<'de> Variant<'_, 'de> {
    #[inline]
    fn read<T>(self, read: impl FnOnce(&mut Decoder<'de>) -> Result<T>) -> Result<T> {
        let value = self.content.map_or_else(|| Err(Error::new("found no fields, expected some")), read);
        value.map_err(|error| error.within(self.name))
    }
}

impl<'de> EnumAccess<'de> for Variant<'_, 'de> {
    type Error = Error;
    type Variant = Self;

    #[inline]
    fn variant_seed<V: DeserializeSeed<'de>>(self, seed: V) -> Result<(V::Value, Self)> {
        Ok((seed.deserialize(BorrowedStrDeserializer::<Error>::new(self.name))?, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'_, 'de> {
    type Error = Error;

    #[inline]
    fn unit_variant(self) -> Result<()> {
        match self.content {
            None => Ok(()),
            Some(_) => Err(Error::new("found fields, expected none").within(self.name)),
        }
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value> {
        self.read(|decoder| match decoder.fields() {
            None => seed.deserialize(decoder),
            // The sender's variant has further fields.
            Some(len) => decoder.content(Shape::Fields, len, |fields| {
                fields.next_element_seed(seed)?.ok_or_else(|| Error::invalid_length(0, &"one field"))
            }),
        })
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.read(|decoder| {
            if decoder.source == Source::Json {
                return decoder.deserialize_seq(visitor);
            }
            // Without the tag, the sender's variant has only the first field.
            let len = decoder.fields().unwrap_or(Some(1));
            decoder.content(Shape::Fields, len, |fields| visitor.visit_seq(fields))
        })
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        self.read(|decoder| decoder.deserialize_struct("", fields, visitor))
    }
}

#[cold]
fn mismatch(found: Item<'_>, expected: &dyn Expected) -> Error {
    Error::invalid_type(found.unexpected(), expected)
}

#[cold]
fn left_over() -> Error {
    Error::new("found more elements or unnamed fields than expected")
}

#[cfg(test)]
mod tests {
    use std::fmt::Debug;

    use serde::Deserialize;

    use super::*;

    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    struct Wrapped<T>(T);

    fn convert<T: Serialize + DeserializeOwned>(value: &impl Serialize) -> Result<T> {
        decode(&encode(value)?, Source::Value)
    }

    /// Checks both directions, with lists that are packed and lists that are too short for that.
    fn check_change<T: Debug + PartialEq + Serialize + DeserializeOwned>(change: fn(u8) -> T) {
        for len in [0, 7, 8, 255] {
            let old: Vec<u8> = (0..len).collect();
            let new: Vec<T> = (0..len).map(change).collect();
            assert_eq!(convert::<Vec<T>>(&old).expect("the new build reads it"), new);
            assert_eq!(convert::<Vec<u8>>(&new).expect("the old build reads it"), old);
        }
    }

    #[test]
    fn the_bytes_of_a_list_can_become_newtypes() {
        check_change(Wrapped);
        check_change(|byte| Wrapped(Wrapped(i128::from(byte))));
    }

    #[test]
    fn the_bytes_of_a_list_can_become_options() {
        check_change(Some);
        check_change(|byte| Some(Wrapped(Some(u16::from(byte)))));
    }

    #[test]
    fn each_byte_of_an_array_or_tuple_can_change_by_itself() {
        let new = (Wrapped(1_u8), Some(2_u8), 3_u8, 4_i8, 5_u64, 6_u128, 7_f32, 8_f64);
        assert_eq!(convert(&[1_u8, 2, 3, 4, 5, 6, 7, 8]).ok(), Some(new));
    }

    #[test]
    fn a_byte_that_does_not_fit_is_refused() {
        assert!(convert::<Vec<Wrapped<i8>>>(&[200_u8; 8]).is_err());
        assert!(convert::<Vec<Option<String>>>(&[200_u8; 8]).is_err());
    }

    #[test]
    fn endless_wrappers_around_a_byte_are_refused() {
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        struct Endless(Option<Box<Self>>);

        let error = convert::<Vec<Endless>>(&[1_u8; 8]).expect_err("no level holds a number");
        assert_eq!(error.to_string(), Error::too_deep().to_string());
    }
}
