//! A request that its caller has given an id. The rows lie in the order of their days, in which they expire.

use serde::{Deserialize, Serialize};

use super::push_text;

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredRequest {
    /// The hash of the request.
    pub(crate) digest: u64,
    /// In CBOR.
    #[serde(with = "serde_bytes")]
    pub(crate) reply: Vec<u8>,
}

impl StoredRequest {
    pub(crate) const fn day(unix_us: u64) -> u32 {
        (unix_us / 86_400_000_000) as u32
    }

    pub(crate) fn key(day: u32, entity: &str, id: &str) -> Vec<u8> {
        let mut key = day.to_be_bytes().to_vec();
        push_text(&mut key, entity);
        push_text(&mut key, id);
        key
    }

    #[cfg(feature = "transfer")]
    pub(crate) fn entity_of(key: &[u8]) -> Option<&str> {
        super::take_text(&mut key.get(size_of::<u32>()..)?)
    }
}
