//! Makes a value of items.

use cbor4ii::core::{major, marker};
use serde::de::value::{BorrowedStrDeserializer, U8Deserializer};
use serde::de::{
    DeserializeOwned, DeserializeSeed, EnumAccess, Error as _, Expected, MapAccess, SeqAccess, VariantAccess,
    Visitor,
};
use serde::{Deserializer, forward_to_deserialize_any};

use super::DEPTH_MAX;
use super::error::{Error, Result};
use super::item::{Input, Item, Length};

/// What the bytes were made of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::server) enum Source {
    /// A Rust value.
    Value,
    /// JSON, which has only strings as keys, only one kind of list, and only one kind of number.
    Json,
}

/// Decodes a value that takes up all of `bytes`.
pub(in crate::server) fn decode<T: DeserializeOwned>(bytes: &[u8], source: Source) -> Result<T> {
    let mut decoder = Decoder { input: Input(bytes), depth: 0, source };
    let value = T::deserialize(&mut decoder)?;

    match decoder.input.0.len() {
        0 => Ok(value),
        left => Err(Error::new(format_args!("{left} bytes are left over"))),
    }
}

struct Decoder<'de> {
    input: Input<'de>,
    depth: usize,
    source: Source,
}

impl<'de> Decoder<'de> {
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
            Item::Packed(bytes) => visit_packed(bytes, visitor),
            Item::Some => self.nested(|decoder| visitor.visit_some(decoder)),
            Item::List(len) | Item::Fields(len) => {
                self.content(Shape::Any, len, |list| visitor.visit_seq(list))
            }
            Item::Map(len) => self.content(Shape::Any, len, |map| visitor.visit_map(map)),
        }
    }

    forward_to_deserialize_any!(unit unit_struct identifier ignored_any);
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
            Item::Packed(bytes) | Item::Bytes(bytes) => visit_packed(bytes, visitor),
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
        match &mut self.left {
            Some(0) => false,
            Some(left) => {
                *left -= 1;
                true
            }
            None if self.decoder.input.skip(marker::BREAK) => {
                self.left = Some(0);
                false
            }
            None => true,
        }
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
struct Packed<'de>(std::slice::Iter<'de, u8>);

impl<'de> SeqAccess<'de> for Packed<'de> {
    type Error = Error;

    #[inline]
    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>> {
        self.0.next().map(|byte| seed.deserialize(U8Deserializer::new(*byte))).transpose()
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        Some(self.0.len())
    }
}

fn visit_packed<'de, V: Visitor<'de>>(bytes: &'de [u8], visitor: V) -> Result<V::Value> {
    let mut list = Packed(bytes.iter());
    let value = visitor.visit_seq(&mut list)?;
    if list.0.len() == 0 { Ok(value) } else { Err(left_over()) }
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
