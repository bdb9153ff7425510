//! Whose events have expired in a shard. With that, the reader of a quiet key can pass over the expired events of other keys.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::{StoredEvent, Witness, key_after};
use crate::placement::bytes_hash;
use crate::record::{decode, encode};
use crate::store::{Row, Span, Table};

/// The last expired event of each key, for the keys whose events have expired most recently.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct ExpiredKeys {
    /// The number behind the last event that this has seen expire.
    end: u64,
    /// In the order of their numbers. From the first one on, this has seen every event.
    last_events: VecDeque<LastEvent>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct LastEvent {
    /// Too short to identify a key that is erased. Two keys with one hash can only make a cursor expire.
    key_hash: u16,
    number: u64,
    /// The low bits of its time, which tell it from an event that had its number before a restore.
    time: u16,
}

impl ExpiredKeys {
    /// The greatest key among the events is the head of the shard, so the row cannot be there.
    pub(crate) const TABLE: Table = Table::Requests;
    /// No scan reaches this key, so exports and earlier releases pass over the row.
    pub(crate) const KEY: [u8; 1] = [u8::MAX];

    pub(crate) fn span(shard: u32) -> Span {
        Span::new(Self::TABLE, shard, Self::KEY.to_vec()..key_after(&Self::KEY), 1)
    }

    /// From the rows of its span. Without a row that can be read, it knows no key.
    pub(crate) fn of(rows: &[Row]) -> Self {
        rows.first().and_then(|row| decode(&row.value).ok()).unwrap_or_default()
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        encode(self)
    }

    pub(crate) const fn end(&self) -> u64 {
        self.end
    }

    /// Whether the key has no event between this one and the [`end`](Self::end).
    pub(crate) fn is_last_of(&self, key: &str, event: Witness) -> bool {
        self.last_events.contains(&LastEvent::new(key, event.number, event.at_us))
    }

    /// Notes the event in a row that expires. A tombstone, or a row that cannot be read, leaves a gap.
    pub(crate) fn add(&mut self, row: &Row) {
        let (Ok(number), Ok(event)) = (StoredEvent::number(&row.key), decode::<StoredEvent>(&row.value))
        else {
            return;
        };

        // An earlier release may have deleted the events in a gap, and any key may have emitted them.
        if number != self.end {
            self.last_events.clear();
        }
        self.end = number + 1;
        if event.is_mark() {
            return;
        }

        let last = LastEvent::new(&event.entity, number, event.at_us);
        self.last_events.retain(|earlier| earlier.key_hash != last.key_hash);
        self.last_events.push_back(last);
        if self.last_events.len() > KEYS_MAX {
            self.last_events.pop_front();
        }
    }
}

impl LastEvent {
    fn new(key: &str, number: u64, at_us: u64) -> Self {
        Self { key_hash: bytes_hash(key.as_bytes()) as u16, number, time: at_us as u16 }
    }
}

/// Each deletion of events writes the row again. With so many keys, it has about 1 KiB.
const KEYS_MAX: usize = 128;

#[cfg(test)]
mod tests {
    use super::*;

    fn row(number: u64, key: &str) -> Row {
        let event = StoredEvent { at_us: 7, entity: key.to_owned(), body: Vec::new() };
        Row { key: StoredEvent::key(number), value: encode(&event) }
    }

    const FIRST: Witness = Witness { shard: 0, number: 0, at_us: 7 };

    #[test]
    fn a_key_is_known_until_too_many_others_follow_it() {
        let mut expired = ExpiredKeys::default();
        expired.add(&row(0, "quiet"));
        for number in 1..1_000 {
            expired.add(&row(number, &(number % (KEYS_MAX as u64 - 1)).to_string()));
        }
        assert!(expired.is_last_of("quiet", FIRST));
        assert!(!expired.is_last_of("quiet", Witness { at_us: 8, ..FIRST }));

        expired.add(&row(1_000, "one more"));
        assert!(!expired.is_last_of("quiet", FIRST));
    }

    #[test]
    fn a_gap_may_hide_an_event_of_any_key() {
        let mut expired = ExpiredKeys::default();
        expired.add(&row(0, "quiet"));
        expired.add(&Row { key: StoredEvent::key(1), value: Vec::new() });
        assert_eq!(expired.end(), 1);

        expired.add(&row(2, "busy"));
        assert!(!expired.is_last_of("quiet", FIRST));
    }

    #[test]
    fn its_row_stays_as_it_is() {
        let last_events = [LastEvent { key_hash: 3, number: 4, time: 5 }].into();
        assert_eq!(ExpiredKeys { end: 6, last_events }.encode(), [1, 6, 1, 3, 4, 5]);
    }
}
