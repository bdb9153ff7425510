//! Chooses the version in which a state is stored, and reports what a change of its type would lose.

use std::collections::BTreeMap;

use regatta::server::Codec;
use serde::Serialize;

use super::cbor::Item;
use super::failure::shortened;
use super::same_state::is_same_state;
use crate::entity::{Entity, StoredState};
use crate::host::health::findings::Concern;
use crate::host::terms::job::ActiveEntity;
use crate::protocol::State;
use crate::record::Record;

/// What is stored of a state that is not the default. `current` is its encoding in the current version.
pub(super) fn stored_form<E: Entity>(entity: &ActiveEntity, state: &E, current: Vec<u8>) -> State {
    let host = &entity.term.host;
    if let Some((version, previous)) = previous_version(state) {
        match checked::<E>(version, &previous, &current, host.settings.state_bytes_max) {
            Ok(bytes) => return State { version, bytes },
            Err(why) => host.health.note_incident_of(&entity.key,
                Concern::Rollback,
                format!(
                    "{} is stored in version {}, which the previous release cannot read, so do not roll back; \
                     its `to_previous_version` returns a value that {}",
                    host.describe(&entity.key),
                    E::VERSION,
                    shortened(&why).escape_debug()
                ),
            ),
        }
    }
    State { version: E::VERSION, bytes: current }
}

/// What is stored of the default state. It has no bytes, but a build refuses a later version all the same.
pub(super) fn blank_form<E: Entity>(default: &E) -> State {
    State { version: previous_version(default).map_or(E::VERSION, |(version, _)| version), bytes: Vec::new() }
}

/// Whether the record has this state already.
pub(super) fn is_in(record: &Record, state: &State) -> bool {
    record.state == state.bytes && (record.version == state.version || state.bytes.is_empty())
}

/// Reports a value that was stored in the current version, and that the type has no field for. `kept` is what the type writes.
///
/// The state is not refused, because a release may have removed the field on purpose, and without a new version.
pub(super) fn note_dropped_field(entity: &ActiveEntity, stored: &[u8], kept: &[u8]) {
    // Most states are written as they were read, or with a hash map in another order.
    if stored.len() == kept.len() {
        return;
    }
    let Some(field) = dropped_field(stored, kept) else { return };

    let host = &entity.term.host;
    let cause = format_args!(
        "an entity has a value in `{field}`, which this build lacks and drops with its next write; \
         raise `VERSION` with each change of the fields"
    );
    host.runtime.note_refusal("stored field", host.kind, &cause);
}

fn previous_version<E: Entity>(state: &E) -> Option<(u32, impl Serialize)> {
    E::VERSION.checked_sub(1).zip(state.to_previous_version())
}

/// Encodes a state in its previous version, unless that loses something. An error goes on "a value that".
fn checked<E: Entity>(
    version: u32,
    previous: &impl Serialize,
    current: &[u8],
    bytes_max: usize,
) -> Result<Vec<u8>, String> {
    let bytes = Codec::Cbor.encode(previous).map_err(|error| format!("cannot be encoded: {error}"))?;
    if bytes.len() > bytes_max {
        return Err(format!("has {} bytes, and `state_bytes_max` is {bytes_max}", bytes.len()));
    }

    let again = E::migrate(StoredState { version, bytes: &bytes })
        .and_then(|state| Codec::Cbor.encode(&state))
        .map_err(|error| format!("`migrate` cannot read: {error}"))?;
    if is_same_state::<E>(current, &again) {
        Ok(bytes)
    } else {
        Err(format!(
            "`migrate` turns into another state; if `migrate` misreads version {version}, mend that at once"
        ))
    }
}

/// The path of a field that is not blank in `stored`, and is not in `kept`.
fn dropped_field(stored: &[u8], kept: &[u8]) -> Option<String> {
    let stored = Item::of(stored)?;
    let kept = Item::of(kept)?;
    let path = first_missing(&stored, &Fields::of(&kept))?;
    Some(path.join("."))
}

/// The keys of all maps at one place in a value. The elements of a list share a place, so their order does not matter.
#[derive(Default)]
struct Fields<'a>(BTreeMap<&'a Item<'a>, Self>);

impl<'a> Fields<'a> {
    fn of(item: &'a Item<'a>) -> Self {
        let mut fields = Self::default();
        fields.add(item);
        fields
    }

    fn add(&mut self, item: &'a Item<'a>) {
        match item {
            Item::Tagged(_, item) => self.add(item),
            Item::List(items) => items.iter().for_each(|item| self.add(item)),
            Item::Map(entries) => {
                entries.iter().for_each(|(key, value)| self.0.entry(key).or_default().add(value));
            }
            Item::Plain(_) | Item::Bytes(_) | Item::Text(_) => {}
        }
    }
}

fn first_missing<'a>(stored: &'a Item<'a>, kept: &Fields<'a>) -> Option<Vec<String>> {
    match stored {
        Item::Tagged(_, item) => first_missing(item, kept),
        Item::List(items) => items.iter().find_map(|item| first_missing(item, kept)),
        Item::Map(entries) => entries.iter().find_map(|(key, value)| {
            let mut path = match kept.0.get(key) {
                Some(within) => first_missing(value, within)?,
                None if value.is_blank() => return None,
                None => Vec::new(),
            };
            let name = if let Item::Text(name) = key { String::from_utf8_lossy(name) } else { "_".into() };
            path.insert(0, name.into_owned());
            Some(path)
        }),
        Item::Plain(_) | Item::Bytes(_) | Item::Text(_) => None,
    }
}
