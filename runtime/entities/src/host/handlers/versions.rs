//! Chooses the version in which a state is stored.

use regatta::server::Codec;
use serde::Serialize;

use super::failure::shortened;
use super::same_state::is_same_state;
use crate::entity::{Durable, StoredState};
use crate::host::health::findings::Concern;
use crate::host::terms::job::ActiveEntity;
use crate::protocol::State;
use crate::record::Record;

/// What is stored of a state that is not the default. `current` is its encoding in the current version.
pub(super) fn stored_form<E: Durable>(entity: &ActiveEntity, state: &E, current: Vec<u8>) -> State {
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
pub(super) fn blank_form<E: Durable>(default: &E) -> State {
    State { version: previous_version(default).map_or(E::VERSION, |(version, _)| version), bytes: Vec::new() }
}

/// Whether the record has this state already.
pub(super) fn is_in(record: &Record, state: &State) -> bool {
    record.state == state.bytes && (record.version == state.version || state.bytes.is_empty())
}

fn previous_version<E: Durable>(state: &E) -> Option<(u32, impl Serialize)> {
    E::VERSION.checked_sub(1).zip(state.to_previous_version())
}

/// Encodes a state in its previous version, unless that loses something. An error goes on "a value that".
fn checked<E: Durable>(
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
