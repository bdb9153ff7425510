//! An effect that has no result yet. The rows of a name lie in the order in which they are due.

use regatta::telemetry::TraceContext;
use serde::{Deserialize, Serialize};

use super::{push_text, take_text};
use crate::record::{self, causes};

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredEffect {
    /// Its idempotency key.
    pub(crate) id: u128,
    /// The key of the entity that has requested it.
    pub(crate) entity: String,
    /// In CBOR.
    #[serde(with = "serde_bytes")]
    pub(crate) request: Vec<u8>,
    pub(crate) requested_us: u64,
    /// Those that are known to have failed.
    pub(crate) attempts: u32,
    #[serde(skip)]
    pub(crate) cause: Option<TraceContext>,
}

impl StoredEffect {
    pub(crate) fn encode(&self) -> Vec<u8> {
        causes::append(record::encode(self), self.cause.as_ref())
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, String> {
        record::take(bytes).map(|(stored, rest)| Self { cause: causes::read(rest), ..stored })
    }

    pub(crate) fn key(&self, name: &str, due_us: u64) -> Vec<u8> {
        let mut key = Self::first_key(name, due_us);
        key.extend(self.id.to_be_bytes());
        key
    }

    pub(crate) fn name_of(mut key: &[u8]) -> Option<&str> {
        take_text(&mut key)
    }

    /// Where the effects begin that are due at this time or later.
    pub(crate) fn first_key(name: &str, due_us: u64) -> Vec<u8> {
        let mut key = Vec::with_capacity(64);
        push_text(&mut key, name);
        key.extend(due_us.to_be_bytes());
        key
    }
}
