//! Cuts bytes into items. The bytes may be anything.

use std::convert::Infallible;

use cbor4ii::core::dec::{self, Decode, Reference};
use cbor4ii::core::{major, marker, types};
use serde::de::Unexpected;

use super::error::{Error, Result};
use super::tag;

/// A value without content, or the start of one whose content follows.
#[derive(Clone, Copy)]
pub(super) enum Item<'de> {
    Null,
    Bool(bool),
    Unsigned(u64),
    Negative(i64),
    BigUnsigned(u128),
    BigNegative(i128),
    F32(f32),
    F64(f64),
    Text(&'de str),
    Bytes(&'de [u8]),
    /// A list of `u8`.
    Packed(&'de [u8]),
    Some,
    List(Length),
    /// The fields of a tuple variant.
    Fields(Length),
    Map(Length),
}

/// How many elements or entries follow. `None` if a break ends them.
pub(super) type Length = Option<usize>;

impl Item<'_> {
    /// Whether it is `None`, false, zero or empty. A list or a map that a break ends does not show that yet.
    pub(super) fn is_blank(&self) -> bool {
        match *self {
            Self::Null | Self::Bool(false) | Self::Unsigned(0) | Self::BigUnsigned(0) => true,
            Self::Text("") | Self::Bytes([]) | Self::Packed([]) => true,
            Self::List(Some(0)) | Self::Map(Some(0)) => true,
            Self::F32(number) => number == 0.0,
            Self::F64(number) => number == 0.0,
            _ => false,
        }
    }

    /// What an error calls it.
    pub(super) fn unexpected(&self) -> Unexpected<'_> {
        match *self {
            Self::Null => Unexpected::Unit,
            Self::Bool(value) => Unexpected::Bool(value),
            Self::Unsigned(value) => Unexpected::Unsigned(value),
            Self::Negative(value) => Unexpected::Signed(value),
            Self::BigUnsigned(_) | Self::BigNegative(_) => Unexpected::Other("an integer of 128 bits"),
            Self::F32(value) => Unexpected::Float(value.into()),
            Self::F64(value) => Unexpected::Float(value),
            Self::Text(text) => Unexpected::Str(text),
            Self::Bytes(_) => Unexpected::Other("bytes"),
            Self::Some => Unexpected::Other("an option"),
            Self::Packed(_) | Self::List(_) => Unexpected::Other("a list"),
            Self::Fields(_) => Unexpected::Other("unnamed fields"),
            Self::Map(_) => Unexpected::Other("a struct or map"),
        }
    }
}

/// The bytes that have not been read yet.
#[derive(Clone, Copy)]
pub(super) struct Input<'de>(pub(super) &'de [u8]);

impl<'de> Input<'de> {
    /// Reads the next item.
    pub(super) fn item(&mut self) -> Result<Item<'de>> {
        let first = *self.0.first().ok_or_else(malformed)?;
        Ok(match dec::if_major(first) {
            major::UNSIGNED => Item::Unsigned(self.read()?),
            major::NEGATIVE => {
                let value: i128 = self.read()?;
                i64::try_from(value).map_or(Item::BigNegative(value), Item::Negative)
            }
            major::BYTES => Item::Bytes(self.bytes()?),
            major::STRING => Item::Text(self.read()?),
            major::ARRAY => Item::List(self.list()?),
            major::MAP => Item::Map(types::Map::len(self).map_err(|_| malformed())?),
            major::TAG => self.tagged()?,
            _ => match first {
                marker::TRUE | marker::FALSE => Item::Bool(self.read()?),
                marker::F32 => Item::F32(self.read()?),
                marker::F64 => Item::F64(self.read()?),
                _ if self.skip(marker::NULL) => Item::Null,
                _ => return Err(malformed()),
            },
        })
    }

    /// Reads the head of the next item if it has this major type and a number: an unsigned integer, or a length.
    ///
    /// This and the next three methods read what most of a message consists of, several times as fast as [`item`](Self::item).
    #[inline]
    pub(super) fn head(&mut self, major: u8) -> Option<u64> {
        let (first, rest) = self.0.split_first()?;
        let (number, rest) = match first ^ (major << 5) {
            small @ ..24 => (small.into(), rest),
            24 => rest.split_first().map(|(byte, rest)| ((*byte).into(), rest))?,
            25 => rest.split_first_chunk().map(|(bytes, rest)| (u16::from_be_bytes(*bytes).into(), rest))?,
            26 => rest.split_first_chunk().map(|(bytes, rest)| (u32::from_be_bytes(*bytes).into(), rest))?,
            27 => rest.split_first_chunk().map(|(bytes, rest)| (u64::from_be_bytes(*bytes), rest))?,
            _ => return None,
        };
        self.0 = rest;
        Some(number)
    }

    /// Reads the next item if it is a text.
    #[inline]
    pub(super) fn text(&mut self) -> Option<&'de str> {
        let mut ahead = *self;
        let len = usize::try_from(ahead.head(major::STRING)?).ok()?;
        let (bytes, rest) = ahead.0.split_at_checked(len)?;
        let text = if is_ascii(bytes) {
            // SAFETY: ASCII is UTF-8.
            unsafe { str::from_utf8_unchecked(bytes) }
        } else {
            str::from_utf8(bytes).ok()?
        };
        self.0 = rest;
        Some(text)
    }

    /// Reads the next item if it is an `f64`.
    #[inline]
    pub(super) fn f64(&mut self) -> Option<f64> {
        let (bytes, rest) = self.0.strip_prefix(&[marker::F64])?.split_first_chunk()?;
        self.0 = rest;
        Some(f64::from_be_bytes(*bytes))
    }

    /// Reads the start of a map, or else the item that is there.
    #[inline]
    pub(super) fn map_or_item(&mut self) -> Result<Item<'de>> {
        match self.head(major::MAP) {
            Some(len) => Ok(Item::Map(Some(usize::try_from(len).map_err(|_| malformed())?))),
            None => self.item(),
        }
    }

    /// Reads the next item if it has a tag, and `wanted` accepts it.
    #[inline]
    pub(super) fn tagged_if(&mut self, wanted: fn(&Item<'de>) -> bool) -> Option<Item<'de>> {
        if !self.is_at(major::TAG) {
            return None;
        }
        let mut ahead = *self;
        let item = ahead.tagged().ok().filter(wanted)?;
        *self = ahead;
        Some(item)
    }

    /// Whether another element or entry follows, in a list or a map of which so many are `left`.
    #[inline]
    pub(super) fn advance_in(&mut self, left: &mut Length) -> bool {
        match left {
            Some(0) => false,
            Some(left) => {
                *left -= 1;
                true
            }
            None if self.skip(marker::BREAK) => {
                *left = Some(0);
                false
            }
            None => true,
        }
    }

    /// Reads the next byte if it is this one.
    #[inline]
    pub(super) fn skip(&mut self, byte: u8) -> bool {
        match self.0 {
            [first, rest @ ..] if *first == byte => {
                self.0 = rest;
                true
            }
            _ => false,
        }
    }

    #[inline]
    fn is_at(&self, major: u8) -> bool {
        self.0.first().is_some_and(|first| dec::if_major(*first) == major)
    }

    fn tagged(&mut self) -> Result<Item<'de>> {
        let with_tag = *self;
        Ok(match types::Tag::tag(self).map_err(|_| malformed())? {
            tag::SOME => Item::Some,
            tag::FIELDS => Item::Fields(self.list()?),
            tag::PACKED => Item::Packed(self.bytes()?),
            tag::BIG_UNSIGNED => {
                *self = with_tag;
                Item::BigUnsigned(self.read()?)
            }
            tag::BIG_NEGATIVE => {
                *self = with_tag;
                Item::BigNegative(self.read()?)
            }
            _ => return Err(malformed()),
        })
    }

    fn list(&mut self) -> Result<Length> {
        types::Array::len(self).map_err(|_| malformed())
    }

    fn bytes(&mut self) -> Result<&'de [u8]> {
        self.read().map(|types::Bytes(bytes)| bytes)
    }

    #[inline]
    fn read<T: Decode<'de>>(&mut self) -> Result<T> {
        T::decode(self).map_err(|_| malformed())
    }
}

impl<'de> dec::Read<'de> for Input<'de> {
    type Error = Infallible;

    #[inline]
    fn fill<'short>(&'short mut self, _: usize) -> std::result::Result<Reference<'de, 'short>, Infallible> {
        Ok(Reference::Long(self.0))
    }

    #[inline]
    fn advance(&mut self, bytes: usize) {
        self.0 = self.0.get(bytes..).unwrap_or_default();
    }
}

/// `is_ascii` of the standard library takes a short text byte by byte, and most texts are short names.
#[inline]
fn is_ascii(bytes: &[u8]) -> bool {
    // The last word overlaps those before it, so that no single bytes are left.
    if let Some(last) = bytes.last_chunk() {
        let is_good = |word: &[u8; 8]| u64::from_ne_bytes(*word) & 0x8080_8080_8080_8080 == 0;
        if bytes.len() < 64 {
            is_good(last) && bytes.as_chunks().0.iter().all(is_good)
        } else {
            bytes.is_ascii()
        }
    } else if let (Some(first), Some(last)) = (bytes.first_chunk(), bytes.last_chunk()) {
        (u32::from_ne_bytes(*first) | u32::from_ne_bytes(*last)) & 0x8080_8080 == 0
    } else {
        bytes.iter().all(u8::is_ascii)
    }
}

#[cold]
fn malformed() -> Error {
    Error::new("the bytes end too early, or are not the CBOR of a message")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_beyond_ascii_is_found_at_every_place() {
        for len in 0..70 {
            let text = vec![0x7f; len];
            assert!(is_ascii(&text));

            for at in 0..len {
                let mut text = text.clone();
                text[at] = 0x80;
                assert!(!is_ascii(&text), "byte {at} of {len}");
            }
        }
    }
}
