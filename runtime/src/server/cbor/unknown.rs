//! Finds a field whose value a type has dropped while it was decoded.
//!
//! The decoder cannot tell that by itself. Serde buffers the fields of `tag`, `untagged` and `flatten`, and drops the unknown
//! ones out of its sight. So the decoded value is encoded again, and a field is *unknown* if all of these hold:
//!
//! 1. That encoding lacks the field's value.
//! 2. The type does not write the field there at all. It may write a field that it never reads, as with `skip_deserializing`.
//! 3. The type takes no notice when the value is replaced by a [probe](PROBE). That clears an `alias`, a default that is not
//!    written, and a field that is read only to be discarded.

use std::collections::{BTreeMap, HashMap, HashSet};

use foldhash::quality::FixedState;

use super::error::{Error, Result};
use super::fields::{Field, Fields, hash};

/// Decodes bytes leniently as the type in question, and encodes the value again.
pub(super) type Recode<'a> = &'a dyn Fn(&[u8]) -> Result<Vec<u8>>;

/// Fails if `sent` has an unknown field that is not blank. `kept` is the encoding of its decoded value.
pub(super) fn check(sent: &[u8], kept: &[u8], recode: Recode<'_>) -> Result<()> {
    if sent == kept {
        return Ok(());
    }
    let fields = Fields::of(sent);
    let kept = Fields::of(kept);
    // Mostly, the bytes differ only in blank fields, or in the order of a hash map.
    if sum(&fields, named_value) == sum(&kept, named_value) {
        return Ok(());
    }

    let probe = super::encode(&[BTreeMap::from([(PROBE, PROBE)])]).expect("the probe is plain data");
    let kept_paths = sum(&kept, |field| Some(field.path));
    let classes = classes(&fields);
    let mut probed = Set::default();
    let mut discarded = 0..0;

    for (field, class) in suspects(&fields, &kept).map(|index| (&fields.all[index], classes[index])) {
        if discarded.contains(&field.bytes.start) || !probed.insert(class) {
            continue;
        }
        if probed.len().saturating_mul(sent.len()) > PROBED_BYTES_MAX {
            return Err(refusal(
                &fields,
                field,
                "too many fields differ to tell whether this build knows",
                "",
            ));
        }

        match recode(&[&sent[..field.bytes.start], &probe, &sent[field.bytes.end..]].concat()) {
            Ok(again) if sum(&Fields::of(&again), |field| Some(field.path)) == kept_paths => {
                return Err(refusal(&fields, field, "unknown field", ", whose value would be lost"));
            }
            Err(error) if error.says(PROBE) => discarded = field.bytes.clone(),
            // Serde swallows an error within a flattened `Option`, and before a later `untagged` variant. The value then differs.
            Ok(_) | Err(_) => {}
        }
    }
    Ok(())
}

/// The indexes of the fields for which the first two conditions hold.
fn suspects<'a>(sent: &'a Fields<'_>, kept: &'a Fields<'_>) -> impl Iterator<Item = usize> {
    let sent_values = count(sent.all.iter().filter_map(named_value));
    let kept_values = count(kept.all.iter().filter_map(named_value));
    let is_lost = move |value: u64| kept_values.get(&value) < sent_values.get(&value);

    // The elements of a list may be different variants. So the field must be in all of them, or beside the same other values.
    let maps = count(kept.maps.iter().map(|map| kept.path_of(map)));
    let paths = count(kept.all.iter().map(|field| field.path));
    let place = |fields: &Fields<'_>, field: &Field<'_>| {
        hash((field.path, fields.maps[field.map].digests.wrapping_sub(field.value.digest)))
    };
    let places: Set = kept.all.iter().map(|field| place(kept, field)).collect();
    let is_written = move |field: &Field<'_>| {
        let map_count = maps.get(&sent.path_of(&sent.maps[field.map]));
        map_count.is_some() && paths.get(&field.path) == map_count || places.contains(&place(sent, field))
    };

    (0..sent.all.len()).filter(move |index| {
        let field = &sent.all[*index];
        named_value(field).is_some_and(&is_lost) && !is_written(field)
    })
}

/// A class for each field. The same code reads all fields of a class, so one probe stands for all of them.
///
/// Their maps, and all maps around those, have the same keys and the same tags. Any text may be a tag, unless its field has many
/// different texts, as an id does.
fn classes(fields: &Fields<'_>) -> Vec<u64> {
    let texts = fields.all.iter().filter(|field| field.value.is_text);
    let distinct: HashSet<_, FixedState> = texts.map(|field| (field.name, field.value.digest)).collect();
    let text_counts = count(distinct.iter().map(|(name, _)| hash(name)));
    // The keys of a larger map are data.
    let name =
        |field: &Field<'_>| field.name.filter(|_| fields.maps[field.map].len <= STRUCT_FIELDS_MAX).map(hash);

    let mut shapes = vec![0_u64; fields.maps.len()];
    for field in fields.all.iter().filter(|field| name(field).is_some()) {
        let is_tag = field.value.is_text && text_counts[&hash(field.name)] <= TAGS_MAX;
        let part = hash((field.name, is_tag.then_some(field.value.digest)));
        shapes[field.map] = shapes[field.map].wrapping_add(part);
    }

    let mut classes = Vec::new();
    for field in &fields.all {
        let outer: Option<u64> = fields.maps[field.map].holder.map(|holder| classes[holder]);
        classes.push(hash((outer, shapes[field.map], name(field))));
    }
    classes
}

#[cold]
fn refusal(fields: &Fields<'_>, field: &Field<'_>, before: &str, after: &str) -> Error {
    let error = Error::new(format_args!("{before} `{}`{after}", field.name.unwrap_or_default()));
    fields.around(field).filter_map(|outer| outer.name).fold(error, Error::within)
}

/// A hash of the name and the value of a field that is not blank.
fn named_value(field: &Field<'_>) -> Option<u64> {
    field.name.filter(|_| !field.value.is_blank()).map(|name| hash((name, field.value.digest)))
}

fn sum(fields: &Fields<'_>, part: fn(&Field<'_>) -> Option<u64>) -> u64 {
    fields.all.iter().filter_map(part).fold(0, u64::wrapping_add)
}

fn count(hashes: impl Iterator<Item = u64>) -> HashMap<u64, usize, FixedState> {
    let mut counts = HashMap::default();
    hashes.for_each(|hash| *counts.entry(hash).or_default() += 1);
    counts
}

type Set = HashSet<u64, FixedState>;

/// A probe is a list with a map from this text to itself. Hardly any type reads that, but it passes through a JSON value.
/// [`Discarded`](crate::server::Discarded) fails with this text.
pub(in crate::server) const PROBE: &str = "\0is this field read?\0";

/// Each probe decodes the whole value again, so this bounds the work for a peer's bytes.
const PROBED_BYTES_MAX: usize = 128 << 20;
const STRUCT_FIELDS_MAX: usize = 256;
const TAGS_MAX: usize = 64;
