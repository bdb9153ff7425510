//! Undoes the escapes of URLs, of strings in JSON and most languages, and of XML.
//!
//! Encoders differ in which characters they escape, and how. With the escapes undone, all their outputs are the same.

use std::iter;

/// A text with some levels of escapes undone, and with a space for each `+`, as in a form.
pub(super) struct Reading {
    pub(super) bytes: Vec<u8>,
    /// Where each byte begins in the text, and then where the text ends.
    pub(super) offsets: Vec<usize>,
}

/// The text as it is, and then with one more level undone each time. What looks like an escape may be none, so each reading counts.
pub(super) fn readings(text: &str) -> impl Iterator<Item = Reading> {
    let first = Reading { bytes: text.bytes().map(spaced).collect(), offsets: (0..=text.len()).collect() };
    iter::successors(Some(first), Reading::unescaped).take(READINGS_MAX)
}

impl Reading {
    /// `None` if it has no escape.
    fn unescaped(&self) -> Option<Self> {
        let mut next = Self { bytes: Vec::new(), offsets: Vec::new() };
        let mut at = 0;
        while at < self.bytes.len() {
            let (unit, length) = escape(&self.bytes[at..]).unwrap_or((Unit::Byte(self.bytes[at]), 1));
            match unit {
                Unit::Byte(byte) => next.bytes.push(spaced(byte)),
                Unit::Char(char) => next.bytes.extend(char.encode_utf8(&mut [0; 4]).bytes().map(spaced)),
            }
            next.offsets.resize(next.bytes.len(), self.offsets[at]);
            at += length;
        }
        next.offsets.push(self.offsets[at]);
        (next.bytes.len() < self.bytes.len()).then_some(next)
    }
}

/// What an escape stands for.
enum Unit {
    Byte(u8),
    Char(char),
}

/// The escape with which these bytes begin, and its length.
fn escape(bytes: &[u8]) -> Option<(Unit, usize)> {
    let byte = |at: usize| Some((Unit::Byte(number(bytes.get(at..at + 2)?, 16)? as u8), at + 2));
    let enclosed = |at: usize, radix, end| {
        let digits = bytes[at..].iter().take(DIGITS_MAX + 1).position(|byte| *byte == end)?;
        Some((Unit::Char(char::from_u32(number(&bytes[at..at + digits], radix)?)?), at + digits + 1))
    };
    match bytes {
        [b'%', ..] => byte(1),
        [b'\\', b'x', ..] => byte(2),
        [b'\\', b'u', b'{', ..] => enclosed(3, 16, b'}'),
        [b'\\', b'u', ..] => {
            // A character beyond 16 bits takes two such escapes.
            let escapes = bytes.as_chunks::<6>().0.iter();
            let units = escapes.map_while(|it| Some(number(it.strip_prefix(b"\\u")?, 16)? as u16));
            let char = char::decode_utf16(units).next()?.ok()?;
            Some((Unit::Char(char), 6 * char.len_utf16()))
        }
        [b'\\', other, ..] if other.is_ascii_punctuation() || *other == b' ' => Some((Unit::Byte(*other), 2)),
        [b'&', b'#', b'x', ..] => enclosed(3, 16, b';'),
        [b'&', b'#', ..] => enclosed(2, 10, b';'),
        [b'\\' | b'&', ..] => {
            let (name, byte) = NAMED.iter().find(|(name, _)| bytes.starts_with(name.as_bytes()))?;
            Some((Unit::Byte(*byte), name.len()))
        }
        _ => None,
    }
}

fn number(digits: &[u8], radix: u32) -> Option<u32> {
    u32::from_str_radix(str::from_utf8(digits).ok()?, radix).ok()
}

const fn spaced(byte: u8) -> u8 {
    if byte == b'+' { b' ' } else { byte }
}

/// Enough for a URL within JSON that a report quotes.
const READINGS_MAX: usize = 4;
/// The last character of Unicode has so many in decimal.
const DIGITS_MAX: usize = 7;
const NAMED: [(&str, u8); 10] = [
    ("\\n", b'\n'),
    ("\\r", b'\r'),
    ("\\t", b'\t'),
    ("\\b", 0x08),
    ("\\f", 0x0c),
    ("&amp;", b'&'),
    ("&lt;", b'<'),
    ("&gt;", b'>'),
    ("&quot;", b'"'),
    ("&apos;", b'\''),
];
