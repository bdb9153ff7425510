//! An event of the feed. Those of a shard have the numbers 0, 1, 2 and so on, so a reader sees any gap.
//!
//! The last event that has expired stays as a tombstone, a row with an empty value, so that the numbers go on.
//!
//! An event with an empty key is a [`Mark`]. Readers skip it.

use serde::{Deserialize, Serialize};

use crate::record::{ProjectionVersions, decode, encode};
use crate::store::StoreError;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StoredEvent {
    pub(crate) at_us: u64,
    /// The key of the entity that has emitted it.
    pub(crate) entity: String,
    /// In CBOR.
    #[serde(with = "serde_bytes")]
    pub(crate) body: Vec<u8>,
}

/// What takes the place of an event, to tell projections of a change that no entity has emitted.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Mark {
    /// There was an event, which was erased.
    Erased,
    /// An operator has deleted or erased this key. Once an erasure is done, its mark no longer has the key.
    Removed(Option<String>),
    /// The shard's previous owner had only these projections, so it may not have emitted what others need.
    OwnerHad(ProjectionVersions),
}

impl StoredEvent {
    pub(crate) fn of_mark(mark: &Mark, at_us: u64) -> Self {
        Self { at_us, entity: String::new(), body: encode(mark) }
    }

    pub(crate) fn is_mark(&self) -> bool {
        self.entity.is_empty()
    }

    /// A mark that cannot be read may stand for any change.
    pub(crate) fn mark(&self) -> Option<Mark> {
        self.is_mark().then(|| decode(&self.body).unwrap_or(Mark::Removed(None)))
    }

    pub(crate) fn key(number: u64) -> Vec<u8> {
        number.to_be_bytes().to_vec()
    }

    pub(crate) fn number(key: &[u8]) -> Result<u64, StoreError> {
        let number = key.try_into().ok().map(u64::from_be_bytes).filter(|number| *number < 1 << 63);
        number.ok_or_else(|| StoreError::new("the key of an event is damaged"))
    }

    /// The *head* of a shard, from its last key: the number of its next event.
    pub(crate) fn head(last: Option<Vec<u8>>) -> Result<u64, StoreError> {
        last.map_or(Ok(0), |key| Ok(Self::number(&key)? + 1))
    }
}
