//! Finds a field whose value a type has dropped while it was decoded.
//!
//! The decoder cannot tell that by itself. Serde buffers the fields of `tag`, `untagged` and `flatten`, and drops the unknown
//! ones out of its sight. Serde also skips fields that the type itself writes, such as the `tag` of a struct. So a field is
//! *unknown* if both of these hold:
//!
//! 1. The decoded value does not write the field again.
//! 2. The type still accepts the bytes when the field's value is replaced by a [probe](PROBE) that no type reads. That clears
//!    an `alias`, and a field that is read only to be discarded.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, Hash};
use std::ops::Range;

use foldhash::quality::FixedState;

use super::error::{Error, Result};
use super::item::{Input, Item, Length};

/// Fails if `sent` has an unknown field that is not blank. `kept` is the encoding of the decoded value, and `is_read` decodes
/// other bytes as the same type. The decoder has bounded the depth of both encodings.
pub(super) fn check(sent: &[u8], kept: &[u8], is_read: &dyn Fn(&[u8]) -> bool) -> Result<()> {
    // Mostly, the bytes differ at most in the order of a hash map.
    if sent == kept || sum_of_paths(sent) == sum_of_paths(kept) {
        return Ok(());
    }

    let suspects = suspects(sent, kept);
    first_unknown(sent, &suspects, is_read).map_or(Ok(()), |field| Err(refusal(sent, field)))
}

/// A field with a value that the type may not have written again.
struct Suspect<'de> {
    field: Field<'de>,
    /// Whether the type has written some of the suspects with this path, and the counts do not show which.
    is_ambiguous: bool,
}

fn suspects<'de>(sent: &'de [u8], kept: &[u8]) -> Vec<Suspect<'de>> {
    let mut by_path = Counts::default();
    let mut by_place = Counts::default();
    let mut by_name = Counts::default();
    for (bytes, side) in [(sent, Side::Sent), (kept, Side::Kept)] {
        for_each_field(bytes, &mut |field| {
            by_path.entry(field.path).or_default().add(side, field);
            by_place.entry(field.place).or_default().add(side, field);
            by_name.entry(hash(field.name)).or_default().add(side, field);
        });
    }

    let mut outer = Vec::new();
    let mut nested = Vec::new();
    let mut nested_names = BTreeSet::new();
    let mut per_path: HashMap<u64, usize, FixedState> = HashMap::default();
    for_each_field(sent, &mut |field| {
        if field.is_blank || !by_path[&field.path].has_loss() || !by_place[&field.place].has_loss() {
            return;
        }
        *per_path.entry(field.path).or_default() += 1;

        // Below an alias, every path differs, and only the name can be found again.
        if by_path.get(&field.parent).is_none_or(|parent| parent.kept.all > 0) {
            outer.push(field.clone());
        } else if by_name[&hash(field.name)].has_loss() && nested_names.insert(field.name) {
            nested.push(field.clone());
        }
    });

    // A discarded map loses all its keys, so a sample of the nested fields must do.
    nested.truncate(NESTED_PROBES_MAX);
    let suspect = |field: Field<'de>| {
        let count = &by_path[&field.path];
        Suspect { is_ambiguous: per_path[&field.path] > count.sent.with_value - count.kept.with_value, field }
    };
    outer.into_iter().chain(nested).map(suspect).collect()
}

/// Probes a sample of the suspects of each name. Where that cannot settle it, the field counts as unknown.
fn first_unknown<'a, 'de>(
    sent: &[u8],
    suspects: &'a [Suspect<'de>],
    is_read: &dyn Fn(&[u8]) -> bool,
) -> Option<&'a Field<'de>> {
    let probe = super::encode(&Probe).expect("the probe is plain data");
    let mut probed: Vec<&str> = Vec::new();

    let unknown = suspects.iter().find(|Suspect { field, is_ambiguous }| {
        if probed.iter().filter(|name| **name == field.name).count() == PROBES_PER_NAME_MAX {
            return *is_ambiguous;
        }
        if probed.len() == PROBES_MAX {
            return true;
        }

        probed.push(field.name);
        is_read(&[&sent[..field.value.start], &probe, &sent[field.value.end..]].concat())
    });
    unknown.map(|suspect| &suspect.field)
}

#[cold]
fn refusal(sent: &[u8], unknown: &Field<'_>) -> Error {
    let mut error = Error::new(format_args!("unknown field `{}`, whose value would be lost", unknown.name));
    for_each_field(sent, &mut |field| {
        if field.value.start < unknown.value.start && unknown.value.end <= field.value.end {
            error.add_parent(field.name);
        }
    });
    error
}

fn sum_of_paths(bytes: &[u8]) -> u64 {
    let mut sum = 0_u64;
    for_each_field(bytes, &mut |field| sum = sum.wrapping_add(field.path));
    sum
}

/// An entry of a map whose key is a text. Without the type, a struct, a variant and a map look alike.
#[derive(Clone)]
struct Field<'de> {
    name: &'de str,
    /// A hash of the keys that lead to it. The elements of a list share a path, so their order does not matter.
    path: u64,
    parent: u64,
    /// A hash of its path and of the texts in its map. Those include the `tag` of an enum, so the variants in a list differ.
    place: u64,
    value: Range<usize>,
    /// Whether the value is `None`, false, zero or empty.
    is_blank: bool,
}

/// Visits each field after the fields within it.
fn for_each_field<'de>(bytes: &'de [u8], visit: &mut dyn FnMut(&Field<'de>)) {
    // Only the empty encoding of a value that could not be encoded ends early, and it has no fields.
    let _ends_early = Walk { input: Input(bytes), len: bytes.len(), open: Vec::new(), visit }.value(0);
}

struct Walk<'a, 'de> {
    input: Input<'de>,
    len: usize,
    /// The fields of the maps that have not ended yet.
    open: Vec<Field<'de>>,
    visit: &'a mut dyn FnMut(&Field<'de>),
}

impl Walk<'_, '_> {
    /// Reads one value, and returns whether it is blank.
    fn value(&mut self, path: u64) -> Result<bool> {
        let is_zero_duration = self.input.0.starts_with(ZERO_DURATION);
        Ok(match self.input.item()? {
            Item::Some => {
                self.value(path)?;
                false
            }
            Item::List(mut left) | Item::Fields(mut left) => {
                let mut is_empty = true;
                while self.input.advance_in(&mut left) {
                    self.value(path)?;
                    is_empty = false;
                }
                is_empty
            }
            Item::Map(left) => self.entries(left, path)? || is_zero_duration,
            item => item.is_blank(),
        })
    }

    /// Reads the entries of a map, and returns whether there are none.
    fn entries(&mut self, mut left: Length, parent: u64) -> Result<bool> {
        let first = self.open.len();
        let mut texts = 0_u64;
        let mut is_empty = true;
        while self.input.advance_in(&mut left) {
            is_empty = false;
            let before = self.input.0;
            let name = self.input.text();
            if name.is_none() {
                self.value(parent)?;
            }
            let path = hash((parent, &before[..before.len() - self.input.0.len()]));

            let mut ahead = self.input;
            texts = texts.wrapping_add(ahead.text().filter(|text| !text.is_empty()).map_or(0, hash));
            let start = self.offset();
            let is_blank = self.value(path)?;
            if let Some(name) = name {
                self.open.push(Field { name, path, parent, place: 0, value: start..self.offset(), is_blank });
            }
        }

        for field in self.open.drain(first..) {
            (self.visit)(&Field { place: hash((field.path, texts)), ..field });
        }
        Ok(is_empty)
    }

    const fn offset(&self) -> usize {
        self.len - self.input.0.len()
    }
}

type Counts = HashMap<u64, Count, FixedState>;

/// How often a path or a name occurs.
#[derive(Default)]
struct Count {
    sent: Occurrences,
    kept: Occurrences,
}

#[derive(Default)]
struct Occurrences {
    all: usize,
    with_value: usize,
}

#[derive(Clone, Copy)]
enum Side {
    Sent,
    Kept,
}

impl Count {
    fn add(&mut self, side: Side, field: &Field<'_>) {
        let occurrences = match side {
            Side::Sent => &mut self.sent,
            Side::Kept => &mut self.kept,
        };
        occurrences.all += 1;
        if !field.is_blank {
            occurrences.with_value += 1;
        }
    }

    /// A type may leave out its blank fields, or write a field as blank that it never reads. Neither is a loss.
    const fn has_loss(&self) -> bool {
        self.sent.all > self.kept.all && self.sent.with_value > self.kept.with_value
    }
}

fn hash(value: impl Hash) -> u64 {
    FixedState::default().hash_one(value)
}

/// A map from `null` to [`PROBE`]. No struct, enum or JSON value has such a key.
struct Probe;

impl serde::Serialize for Probe {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        serializer.collect_map([((), PROBE)])
    }
}

/// A type that reads any value refuses this text, to show that it has read the field.
pub(in crate::server) const PROBE: &str = "\0is this field read?\0";

/// Each probe decodes the whole value again, so these bound the work for a peer's bytes.
const PROBES_MAX: usize = 256;
const PROBES_PER_NAME_MAX: usize = 16;
const NESTED_PROBES_MAX: usize = 16;

/// Serde writes a `Duration` as a struct.
const ZERO_DURATION: &[u8] = b"\xa2\x64secs\x00\x65nanos\x00";
