//! The fields of an encoded value, without its type. A struct, a variant and a map look alike here.

use std::hash::{BuildHasher, Hash};
use std::ops::Range;

use foldhash::quality::FixedState;

use super::error::Result;
use super::item::{Input, Item, Length};

/// All entries of all maps in a value. Each comes before the entries within it.
#[derive(Default)]
pub(super) struct Fields<'de> {
    pub(super) all: Vec<Field<'de>>,
    pub(super) maps: Vec<Map>,
}

pub(super) struct Field<'de> {
    /// `None` if the key is no text, so that this is no field of a struct.
    pub(super) name: Option<&'de str>,
    /// A hash of the keys that lead to it. The elements of a list share a path, so their order does not matter.
    pub(super) path: u64,
    /// The index of its map.
    pub(super) map: usize,
    /// Where its value is in the bytes.
    pub(super) bytes: Range<usize>,
    pub(super) value: Value,
}

pub(super) struct Map {
    /// The index of the nearest field around it.
    pub(super) holder: Option<usize>,
    pub(super) len: usize,
    /// The sum of the [digests](Value::digest) of its values.
    pub(super) digests: u64,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Value {
    /// A hash of its content, without keys, blank fields and the order of elements. It is 0 for a blank value.
    pub(super) digest: u64,
    pub(super) is_text: bool,
}

impl<'de> Fields<'de> {
    /// Reads bytes that the codec has written or read, and whose depth it has thereby bounded. No bytes have no fields.
    pub(super) fn of(bytes: &'de [u8]) -> Self {
        let mut reader = Reader { input: Input(bytes), len: bytes.len(), fields: Self::default() };
        reader.value(None).map_or_else(|_| Self::default(), |_| reader.fields)
    }

    /// The path of the nearest field around a map.
    pub(super) fn path_of(&self, map: &Map) -> u64 {
        map.holder.map_or(0, |holder| self.all[holder].path)
    }

    /// The fields around a field, innermost first.
    pub(super) fn around(&self, field: &Field<'de>) -> impl Iterator<Item = &Field<'de>> {
        let holder = |field: &Field<'de>| self.maps[field.map].holder.map(|holder| &self.all[holder]);
        std::iter::successors(holder(field), move |field| holder(field))
    }
}

impl Value {
    /// Whether it is `None`, false, zero or empty.
    pub(super) const fn is_blank(self) -> bool {
        self.digest == 0
    }

    fn of(content: impl Hash) -> Self {
        Self { digest: hash(content) | 1, is_text: false }
    }
}

pub(super) fn hash(value: impl Hash) -> u64 {
    FixedState::default().hash_one(value)
}

struct Reader<'de> {
    input: Input<'de>,
    len: usize,
    fields: Fields<'de>,
}

impl Reader<'_> {
    fn value(&mut self, holder: Option<usize>) -> Result<Value> {
        let start = self.input.0;
        Ok(match self.input.item()? {
            item if item.is_blank() => Value::default(),
            Item::Some => Value::of(self.value(holder)?.digest),
            Item::List(mut left) | Item::Fields(mut left) => {
                let mut sum = None;
                while self.input.advance_in(&mut left) {
                    sum = Some(hash(self.value(holder)?.digest).wrapping_add(sum.unwrap_or(0)));
                }
                sum.map(Value::of).unwrap_or_default()
            }
            Item::Map(left) => {
                let map = self.entries(left, holder)?;
                let is_blank = map.len == 0 || start.starts_with(ZERO_DURATION);
                if is_blank { Value::default() } else { Value::of(map.digests) }
            }
            Item::Text(text) => Value { is_text: true, ..Value::of(text) },
            _ => Value::of(&start[..start.len() - self.input.0.len()]),
        })
    }

    fn entries(&mut self, mut left: Length, holder: Option<usize>) -> Result<&Map> {
        let map = self.fields.maps.len();
        self.fields.maps.push(Map { holder, len: 0, digests: 0 });
        let parent = self.fields.path_of(&self.fields.maps[map]);

        while self.input.advance_in(&mut left) {
            let name = self.input.text();
            let path = match name {
                Some(name) => hash((parent, name)),
                None => hash((parent, self.value(holder)?.digest)),
            };

            let index = self.fields.all.len();
            let start = self.offset();
            self.fields.all.push(Field { name, path, map, bytes: start..start, value: Value::default() });
            let value = self.value(Some(index))?;
            self.fields.all[index].bytes.end = self.offset();
            self.fields.all[index].value = value;

            let Map { len, digests, .. } = &mut self.fields.maps[map];
            *len += 1;
            *digests = digests.wrapping_add(value.digest);
        }
        Ok(&self.fields.maps[map])
    }

    const fn offset(&self) -> usize {
        self.len - self.input.0.len()
    }
}

/// Serde writes a `Duration` as a struct.
const ZERO_DURATION: &[u8] = b"\xa2\x64secs\x00\x65nanos\x00";
