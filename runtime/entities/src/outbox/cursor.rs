//! A place in a feed.

use std::fmt;
use std::ops::Range;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use serde::{Deserialize, Serialize};

use super::StoredEvent;
use crate::placement::{bytes_hash, shard_of};
use crate::record::{decode, encode};
use crate::store::{OutboxStore, Row, StoreError};

/// A place in the [feed](crate::Feed) of a kind or of one key. It is valid on every node, until an event after it expires.
///
/// As text it has only letters, digits, `-` and `_`: about 35 for one key, and one to five more for each shard of a kind.
///
/// With more than 1,024 shards, the cursor of a kind may be too long for an HTTP header.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// The hash of the kind and the key.
    feed: u32,
    /// Those of the kind.
    pub(crate) shard_count: u32,
    first_shard: u32,
    /// For each shard of the feed, the number of the next event.
    next: Vec<u64>,
    pub(crate) witness: Option<Witness>,
}

/// The latest event before a cursor. If a store has another in its place, it is another store or was restored from a backup.
///
/// A restore loses the latest commits, so it loses this event if it loses any before the cursor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Witness {
    pub(crate) shard: u32,
    pub(crate) number: u64,
    pub(crate) at_us: u64,
}

impl Witness {
    /// The event in a row. `None` for a tombstone, and for a row that cannot be read.
    pub(crate) fn of(shard: u32, row: &Row) -> Option<Self> {
        let number = StoredEvent::number(&row.key).ok()?;
        Some(Self { shard, number, at_us: decode::<StoredEvent>(&row.value).ok()?.at_us })
    }
}

impl Cursor {
    /// Before the first event that there has ever been.
    pub(crate) fn new(kind: &str, key: Option<&str>, shard_count: u32) -> Self {
        Self {
            feed: bytes_hash(format!("{kind}/{}", key.unwrap_or_default()).as_bytes()) as u32,
            shard_count,
            first_shard: key.map_or(0, |key| shard_of(key, shard_count)),
            next: vec![0; if key.is_some() { 1 } else { shard_count as usize }],
            witness: None,
        }
    }

    /// Whether it belongs to this feed. Check this first: a cursor may come from a browser.
    pub(crate) fn is_of(&self, kind: &str, key: Option<&str>) -> bool {
        if !(1..=crate::placement::SHARDS_MAX).contains(&self.shard_count) {
            return false;
        }
        let new = Self::new(kind, key, self.shard_count);
        (self.feed, self.first_shard, self.next.len()) == (new.feed, new.first_shard, new.next.len())
            && self
                .witness
                .is_none_or(|last| new.shards().contains(&last.shard) && last.number < self.next(last.shard))
    }

    /// The cursor of one key that is behind all of its events so far.
    pub(crate) async fn now_of(
        store: &dyn OutboxStore,
        kind: &'static str,
        key: &str,
        shard_count: u32,
    ) -> Result<Self, StoreError> {
        let mut cursor = Self::new(kind, Some(key), shard_count);
        let last = store.last_events(kind, cursor.shards()).await?.pop().flatten();
        cursor.set_next(cursor.first_shard, StoredEvent::head(last)?);
        Ok(cursor)
    }

    pub(crate) const fn shards(&self) -> Range<u32> {
        self.first_shard..self.first_shard + self.next.len() as u32
    }

    pub(crate) fn next(&self, shard: u32) -> u64 {
        self.next[(shard - self.first_shard) as usize]
    }

    pub(crate) fn set_next(&mut self, shard: u32, number: u64) {
        if let Some(next) = self.next.get_mut(shard.wrapping_sub(self.first_shard) as usize) {
            *next = number;
        }
    }

    /// Whether it is behind every event that another cursor of its kind is behind.
    pub(crate) fn includes(&self, other: &Self) -> bool {
        let is_behind = |shard| self.shards().contains(&shard) && self.next(shard) >= other.next(shard);
        self.shard_count == other.shard_count && other.shards().all(is_behind)
    }

    /// Moves behind an event.
    pub(crate) fn pass(&mut self, event: Witness) {
        self.set_next(event.shard, event.number.saturating_add(1));
        // Within a shard, the numbers give the order of the commits. Between shards, only the times do.
        if self.witness.is_none_or(|latest| latest.shard == event.shard || latest.at_us <= event.at_us) {
            self.witness = Some(event);
        }
    }

    pub(crate) fn from_text(text: &str) -> Option<Self> {
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text.trim()).ok()?;
        let (fields, sum) = bytes.split_last_chunk()?;
        decode(fields).ok().filter(|_| *sum == checksum(fields))
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = encode(self);
        bytes.extend(checksum(&bytes));
        f.write_str(&BASE64_URL_SAFE_NO_PAD.encode(bytes))
    }
}

/// A cursor with one wrong character would otherwise skip events.
fn checksum(fields: &[u8]) -> [u8; 4] {
    (bytes_hash(fields) as u32).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cursor() -> Cursor {
        let mut cursor = Cursor::new("cart", None, 4);
        cursor.pass(Witness { shard: 2, number: 300, at_us: 7 });
        cursor
    }

    #[test]
    fn its_text_stays_as_it_is_and_no_changed_or_cut_one_is_taken() {
        let text = cursor().to_string();
        assert_eq!(text, "Acqohe4MBAAEAACtAgABAqwCB_qnKPg");
        assert_eq!(Cursor::from_text(&format!(" {text}\r\n")), Some(cursor()));

        for at in 0..text.len() {
            let other = if &text[at..=at] == "A" { "B" } else { "A" };
            assert_eq!(Cursor::from_text(&[&text[..at], other, &text[at + 1..]].concat()), None);
            assert_eq!(Cursor::from_text(&text[..at]), None);
        }
    }

    #[test]
    fn an_older_event_of_another_shard_does_not_replace_the_witness() {
        let mut cursor = cursor();
        let witness = cursor.witness;
        cursor.pass(Witness { shard: 1, number: 0, at_us: 6 });
        assert_eq!(cursor.witness, witness);

        let later = Witness { shard: 2, number: 301, at_us: 5 };
        cursor.pass(later);
        assert_eq!(cursor.witness, Some(later));
    }

    #[test]
    fn one_of_another_feed_or_with_impossible_fields_does_not_belong() {
        assert!(cursor().is_of("cart", None));
        assert!(!cursor().is_of("cart", Some("ann")) && !cursor().is_of("wallet", None));

        for forged in [
            Cursor { shard_count: 0, ..cursor() },
            Cursor { shard_count: u32::MAX, ..cursor() },
            Cursor { first_shard: u32::MAX, ..cursor() },
            Cursor { next: Vec::new(), ..cursor() },
            Cursor { witness: Some(Witness { shard: 4, number: 0, at_us: 0 }), ..cursor() },
            Cursor { witness: Some(Witness { shard: 2, number: u64::MAX, at_us: 0 }), ..cursor() },
        ] {
            assert!(!forged.is_of("cart", None), "{forged:?}");
        }
    }
}
