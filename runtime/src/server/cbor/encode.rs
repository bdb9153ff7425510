//! Writes a value as items.

use std::any::type_name;
use std::convert::Infallible;
use std::fmt::{self, Write as _};

use cbor4ii::core::enc::{self, Encode};
use cbor4ii::core::{major, marker, types};
use serde::ser::{
    SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple,
    SerializeTupleStruct, SerializeTupleVariant,
};
use serde::{Serialize, Serializer};

use super::error::{Error, Result};
use super::item::{Input, Item, Length};
use super::{DEPTH_MAX, tag};

/// Encodes a value.
pub(in crate::server) fn encode<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>> {
    encode_into(Vec::with_capacity(CAPACITY), value)
}

/// Encodes a value into an empty buffer, and returns that.
pub(in crate::server) fn encode_into<T: Serialize + ?Sized>(mut out: Vec<u8>, value: &T) -> Result<Vec<u8>> {
    out.reserve(CAPACITY);
    let mut encoder = Encoder { out: Output(out), depth: 0, element_at: None, byte: None };
    value.serialize(&mut encoder)?;
    Ok(encoder.out.0)
}

struct Encoder {
    out: Output,
    depth: usize,
    /// Where an element of a packed list starts. A `u8` is not written there, but left in `byte`.
    element_at: Option<usize>,
    byte: Option<u8>,
}

impl Encoder {
    #[inline]
    fn enter(&mut self) -> Result<()> {
        if self.depth == DEPTH_MAX {
            return Err(Error::too_deep());
        }
        self.depth += 1;
        Ok(())
    }

    /// Writes the only content of an option, a struct or a variant.
    #[inline]
    fn nested<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        // A `u8` in a wrapper is not packed, because older nodes could not read that.
        self.element_at = None;
        self.enter()?;
        value.serialize(&mut *self)?;
        self.depth -= 1;
        Ok(())
    }

    /// Starts a variant that has content.
    #[inline]
    fn variant(&mut self, name: &str) {
        self.out.head(major::MAP, Some(1));
        self.out.text(name);
    }

    /// Starts a list or a map. Its end returns to the depth `outside`.
    #[inline]
    fn content(&mut self, major: u8, len: Length, outside: usize) -> Result<Content<'_>> {
        self.enter()?;
        self.out.head(major, len);
        Ok(Content { encoder: self, len, written: 0, outside, packed: None })
    }

    #[inline]
    fn list(&mut self, len: Length) -> Result<Content<'_>> {
        let head = self.out.len();
        let mut list = self.content(major::ARRAY, len, self.depth)?;
        if len.is_some_and(|len| len >= PACKED_MIN) {
            list.packed = Some(Packed { head, first: list.encoder.out.len() });
        }
        Ok(list)
    }
}

macro_rules! scalars {
    ($($method:ident($type:ty))*) => {$(
        #[inline]
        fn $method(self, value: $type) -> Result<()> {
            self.out.put(value);
            Ok(())
        }
    )*};
}

impl<'a> Serializer for &'a mut Encoder {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Content<'a>;
    type SerializeTuple = Content<'a>;
    type SerializeTupleStruct = Content<'a>;
    type SerializeTupleVariant = Content<'a>;
    type SerializeMap = Content<'a>;
    type SerializeStruct = Content<'a>;
    type SerializeStructVariant = Content<'a>;

    scalars! {
        serialize_bool(bool) serialize_f32(f32) serialize_f64(f64)
        serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
    }

    #[inline]
    fn serialize_u8(self, value: u8) -> Result<()> {
        if self.element_at == Some(self.out.len()) {
            self.byte = Some(value);
        } else {
            self.out.put(value);
        }
        Ok(())
    }

    #[inline]
    fn serialize_str(self, text: &str) -> Result<()> {
        self.out.text(text);
        Ok(())
    }

    fn serialize_char(self, value: char) -> Result<()> {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }

    #[inline]
    fn serialize_bytes(self, bytes: &[u8]) -> Result<()> {
        self.out.put(types::Bytes(bytes));
        Ok(())
    }

    /// Copies a `Vec<u8>` in one loop.
    #[inline]
    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, elements: I) -> Result<()> {
        let mut elements = elements.into_iter();
        let len = Some(elements.size_hint()).filter(|(min, max)| Some(*min) == *max).map(|(len, _)| len);
        let mut list = self.list(len)?;
        if list.packed.is_some() && type_name::<I::Item>() == type_name::<&u8>() {
            let start = list.encoder.out.len();
            list.encoder.out.0.extend(elements.map(byte));
            list.written = list.encoder.out.len() - start;
        } else {
            elements.try_for_each(|element| list.element(&element))?;
        }
        list.finish()
    }

    /// The default would allocate.
    fn collect_str<T: fmt::Display + ?Sized>(self, value: &T) -> Result<()> {
        let start = self.out.len();
        write!(self.out, "{value}").map_err(Error::new)?;
        let len = self.out.len() - start;
        self.out.insert(start, |out| out.head(major::STRING, Some(len)));
        Ok(())
    }

    #[inline]
    fn serialize_none(self) -> Result<()> {
        self.serialize_unit()
    }

    #[inline]
    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<()> {
        let start = self.out.len();
        self.nested(value)?;

        let mut content = Input(&self.out.0[start..]);
        if content.skip(marker::NULL) || content.tagged_if(|item| matches!(item, Item::Some)).is_some() {
            self.out.insert(start, |out| out.tag(tag::SOME));
        }
        Ok(())
    }

    #[inline]
    fn serialize_unit(self) -> Result<()> {
        self.out.put(types::Null);
        Ok(())
    }

    #[inline]
    fn serialize_unit_struct(self, _: &'static str) -> Result<()> {
        self.serialize_unit()
    }

    #[inline]
    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<()> {
        self.serialize_str(variant)
    }

    #[inline]
    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<()> {
        self.nested(value)
    }

    #[inline]
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<()> {
        self.variant(variant);
        self.nested(value)
    }

    #[inline]
    fn serialize_seq(self, len: Option<usize>) -> Result<Content<'a>> {
        self.list(len)
    }

    #[inline]
    fn serialize_tuple(self, len: usize) -> Result<Content<'a>> {
        self.list(Some(len))
    }

    #[inline]
    fn serialize_tuple_struct(self, _: &'static str, len: usize) -> Result<Content<'a>> {
        self.list(Some(len))
    }

    #[inline]
    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        len: usize,
    ) -> Result<Content<'a>> {
        let outside = self.depth;
        self.enter()?;
        self.variant(variant);
        self.out.tag(tag::FIELDS);
        self.content(major::ARRAY, Some(len), outside)
    }

    #[inline]
    fn serialize_map(self, len: Option<usize>) -> Result<Content<'a>> {
        self.content(major::MAP, len, self.depth)
    }

    #[inline]
    fn serialize_struct(self, _: &'static str, len: usize) -> Result<Content<'a>> {
        self.serialize_map(Some(len))
    }

    #[inline]
    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        len: usize,
    ) -> Result<Content<'a>> {
        let outside = self.depth;
        self.enter()?;
        self.variant(variant);
        self.content(major::MAP, Some(len), outside)
    }
}

/// The value of a `&u8`, which generic code can only get by serializing it. The compiler removes all of this.
#[inline]
fn byte(element: impl Serialize) -> u8 {
    let mut encoder = Encoder { out: Output(Vec::new()), depth: 0, element_at: Some(0), byte: None };
    let _infallible = element.serialize(&mut encoder);
    encoder.byte.expect("the element is a `&u8`")
}

/// A list or a map that is being written.
struct Content<'a> {
    encoder: &'a mut Encoder,
    len: Length,
    /// Elements or entries so far.
    written: usize,
    /// The depth around it.
    outside: usize,
    /// Set while all elements of a list have been `u8`. As items, most of them would take two bytes.
    packed: Option<Packed>,
}

/// Where the parts of a list start.
#[derive(Clone, Copy)]
struct Packed {
    head: usize,
    first: usize,
}

impl Content<'_> {
    #[inline]
    fn element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.written += 1;
        let Some(Packed { first, .. }) = self.packed else { return value.serialize(&mut *self.encoder) };

        let at = self.encoder.out.len();
        self.encoder.element_at = Some(at);
        value.serialize(&mut *self.encoder)?;
        if let Some(byte) = self.encoder.byte.take() {
            self.encoder.out.0.push(byte);
        } else {
            self.packed = None;
            self.encoder.out.unpack(first, at);
        }
        Ok(())
    }

    #[inline]
    fn field<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result<()> {
        self.written += 1;
        self.encoder.out.text(name);
        value.serialize(&mut *self.encoder).map_err(|error| error.within(name))
    }

    #[inline]
    fn finish(self) -> Result<()> {
        let Self { encoder, len, written, outside, packed } = self;
        encoder.depth = outside;
        match len {
            None => encoder.out.0.push(marker::BREAK),
            Some(len) if len == written => {}
            // What follows would be read as part of it, or the reverse.
            Some(len) => {
                return Err(Error::new(format_args!("it announced {len} elements, but has {written}")));
            }
        }

        if let Some(Packed { head, .. }) = packed {
            // The heads of a list and a byte string differ only in their major type.
            encoder.out.0[head] ^= (major::ARRAY ^ major::BYTES) << 5;
            encoder.out.insert(head, |out| out.tag(tag::PACKED));
        }
        Ok(())
    }
}

macro_rules! contents {
    ($($kind:ident::$method:ident($($name:ident)?) => $write:ident)*) => {$(
        impl $kind for Content<'_> {
            type Ok = ();
            type Error = Error;

            #[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> Result<()> {
                self.$write($($name,)? value)
            }

            #[inline]
            fn end(self) -> Result<()> {
                self.finish()
            }
        }
    )*};
}

contents! {
    SerializeSeq::serialize_element() => element
    SerializeTuple::serialize_element() => element
    SerializeTupleStruct::serialize_field() => element
    SerializeTupleVariant::serialize_field() => element
    SerializeStruct::serialize_field(name) => field
    SerializeStructVariant::serialize_field(name) => field
}

impl SerializeMap for Content<'_> {
    type Ok = ();
    type Error = Error;

    #[inline]
    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        self.element(key)
    }

    #[inline]
    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        value.serialize(&mut *self.encoder)
    }

    #[inline]
    fn end(self) -> Result<()> {
        self.finish()
    }
}

/// The bytes so far. Writing them cannot fail.
struct Output(Vec<u8>);

impl Output {
    #[inline]
    fn len(&self) -> usize {
        self.0.len()
    }

    #[inline]
    fn put(&mut self, item: impl Encode) {
        let _infallible = item.encode(self);
    }

    #[inline(always)]
    fn text(&mut self, text: &str) {
        self.head(major::STRING, Some(text.len()));
        self.0.extend_from_slice(text.as_bytes());
    }

    #[inline]
    fn tag(&mut self, tag: u64) {
        self.put(types::Tag(tag, types::Nothing));
    }

    /// Starts a list, a map or a text. A head is its length as an unsigned integer, with another major type.
    #[inline]
    fn head(&mut self, major: u8, len: Length) {
        let at = self.len();
        match len {
            Some(len @ ..24) => return self.0.push(major << 5 | len as u8),
            Some(len) => self.put(len as u64),
            None => self.0.push(marker::START),
        }
        self.0[at] |= major << 5;
    }

    /// Moves what `write` appends to the offset `at`.
    fn insert(&mut self, at: usize, write: impl FnOnce(&mut Self)) {
        let end = self.len();
        write(self);
        let added = self.len() - end;
        self.0[at..].rotate_right(added);
    }

    /// Makes items of the bare bytes from `start` to `end`.
    fn unpack(&mut self, start: usize, end: usize) {
        if start < end {
            let mut items = Self(Vec::new());
            self.0[start..end].iter().for_each(|byte| items.put(*byte));
            self.0.splice(start..end, items.0);
        }
    }
}

impl enc::Write for Output {
    type Error = Infallible;

    #[inline]
    fn push(&mut self, bytes: &[u8]) -> std::result::Result<(), Infallible> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

impl fmt::Write for Output {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.extend_from_slice(text.as_bytes());
        Ok(())
    }
}

/// Bytes that most messages fit into, so that encoding allocates once.
const CAPACITY: usize = 128;
/// A shorter list of `u8` is not worth its tag.
const PACKED_MIN: usize = 8;
