//! A request that its caller has given an id. The rows lie in the order of their days, in which they expire.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use super::push_text;
use crate::record;
use crate::record::trailer::{self, NO_CAUSES};

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredRequest {
    /// The hash of the request's bytes.
    pub(crate) digest: u64,
    /// In CBOR.
    #[serde(with = "serde_bytes")]
    pub(crate) reply: Vec<u8>,
    /// In CBOR, for a repeat that is encoded otherwise. It is in the trailer, which release 0.1.3 does not write.
    #[serde(skip)]
    pub(crate) request: Option<ByteBuf>,
}

impl StoredRequest {
    pub(crate) fn encode(&self) -> Vec<u8> {
        trailer::append(record::encode(self), NO_CAUSES, &self.request)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let (stored, rest) = record::take(bytes)?;
        Ok(Self { request: trailer::read::<(), _>(rest).1, ..stored })
    }

    pub(crate) const fn day(unix_us: u64) -> u32 {
        (unix_us / DAY_US) as u32
    }

    /// When a day begins.
    pub(crate) const fn start_us(day: u32) -> u64 {
        day as u64 * DAY_US
    }

    /// The days under which an id may be stored. Tomorrow too, because the previous owner's clock may have been ahead.
    pub(crate) const fn days_around(today: u32) -> RangeInclusive<u32> {
        today.saturating_sub(1)..=today + 1
    }

    /// The entity and the id in a key.
    pub(crate) fn without_day(key: &[u8]) -> &[u8] {
        key.get(size_of::<u32>()..).unwrap_or_default()
    }

    pub(crate) fn key(day: u32, entity: &str, id: &str) -> Vec<u8> {
        let mut key = Self::prefix(day, entity);
        push_text(&mut key, id);
        key
    }

    /// Where the ids of an entity begin, among those of a day.
    pub(crate) fn prefix(day: u32, entity: &str) -> Vec<u8> {
        let mut prefix = day.to_be_bytes().to_vec();
        push_text(&mut prefix, entity);
        prefix
    }

    #[cfg(feature = "transfer")]
    pub(crate) fn entity_of(key: &[u8]) -> Option<&str> {
        super::take_text(&mut key.get(size_of::<u32>()..)?)
    }
}

const DAY_US: u64 = 86_400_000_000;
