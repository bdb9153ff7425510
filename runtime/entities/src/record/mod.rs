//! What is stored of one entity: one value, so that its state, timers and requests change together.
//!
//! The first byte of a stored record is its format. In format 1, the fields of [`Record`] follow as postcard. Format 2 is
//! only for a record with the data of timers, which follow those. `requests`
//! has the recent requests, and `horizons` covers the others. A shard has one more record, under the empty key: see [`ShardRecord`].
//!
//! Each stored value may end with a [trailer]. `interruptions` and `work_id` are notes that messages, effects and timers share.

mod horizons;
mod interruptions;
mod requests;
mod shard;
pub(crate) mod trailer;
mod work_id;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use regatta::Runtime;
use regatta::telemetry::TraceContext;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use crate::store::Change;
use crate::time::unix_us_in;
pub(crate) use interruptions::{Fate, Interruptions};
pub(crate) use requests::{Recall, Requests};
pub(crate) use shard::{Owner, ProjectionVersions, ShardNotes, ShardRecord};
pub(crate) use work_id::{ChildType, WorkId};

/// The timers of an entity: when each is due, in microseconds since 1970.
pub(crate) type Timers = BTreeMap<String, u64>;

/// The data of those timers that have any, in CBOR.
pub(crate) type TimerData = BTreeMap<String, ByteBuf>;

/// The contexts of those timers that were set within a distributed trace.
pub(crate) type TimerCauses = BTreeMap<String, TraceContext>;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct TimerNotes {
    /// `None` for a timer that was written without an outbox, or by release 0.1.3 or an earlier one.
    pub(crate) id: Option<WorkId>,
    /// Those that have failed.
    pub(crate) attempts: u32,
    /// Why the last one has.
    pub(crate) error: Option<String>,
    pub(crate) interruptions: Interruptions,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Record {
    /// The [`Durable::VERSION`](crate::typed::Durable::VERSION) of the state. A build may also write the version before its own.
    pub(crate) version: u32,
    /// In CBOR.
    #[serde(with = "serde_bytes")]
    pub(crate) state: Vec<u8>,
    pub(crate) timers: Timers,
    /// When the record is deleted. Set while the state is the default, and there is no timer.
    pub(crate) expires_us: Option<u64>,
    pub(crate) requests: Requests,
    #[serde(skip)]
    pub(crate) timer_data: TimerData,
    #[serde(skip)]
    pub(crate) timer_causes: TimerCauses,
    /// For those timers that have any.
    #[serde(skip)]
    pub(crate) timer_notes: BTreeMap<String, TimerNotes>,
}

impl Record {
    /// That of an entity with the default state, which has forgotten the requests up to this stamp.
    pub(crate) const fn blank(version: u32, floor_us: u64) -> Self {
        Self {
            version,
            state: Vec::new(),
            timers: Timers::new(),
            expires_us: None,
            requests: Requests::after(floor_us),
            timer_data: TimerData::new(),
            timer_causes: TimerCauses::new(),
            timer_notes: BTreeMap::new(),
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let bytes_expected = self.state.len() + self.requests.bytes();
        let bytes = if self.timer_data.is_empty() {
            encode_as(FORMAT, self, bytes_expected)
        } else {
            encode_as(WITH_TIMER_DATA, &(self, &self.timer_data), bytes_expected)
        };
        let bytes = trailer::append(
            bytes,
            Some(&self.timer_causes).filter(|causes| !causes.is_empty()),
            &self.timer_notes,
        );
        let departures: BTreeMap<_, _> = self
            .timer_notes
            .iter()
            .filter_map(|(name, notes)| Some((name, notes.interruptions.departures()?)))
            .collect();
        let bytes =
            trailer::append_later(bytes, trailer::LATER_NOTES, Some(&departures).filter(|it| !it.is_empty()));
        trailer::append_later(bytes, trailer::HORIZONS, self.requests.by_caller.as_ref())
    }

    /// # Errors
    /// Why these bytes are no record that this release reads.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let ((mut record, timer_data), rest): ((Self, _), _) = match bytes {
            [WITH_TIMER_DATA, fields @ ..] => take_fields(fields)?,
            _ => take(bytes).map(|(record, rest)| ((record, TimerData::new()), rest))?,
        };
        let (timer_causes, mut timer_notes, mut later) =
            trailer::read_with_later::<_, BTreeMap<String, TimerNotes>>(rest);
        let departures: BTreeMap<String, u8> = later.take(trailer::LATER_NOTES).unwrap_or_default();
        for (name, notes) in &mut timer_notes {
            notes.interruptions.restore_departures(departures.get(name).copied());
        }
        record.requests.by_caller = later.take(trailer::HORIZONS);
        Ok(Self { timer_data, timer_causes: timer_causes.unwrap_or_default(), timer_notes, ..record })
    }

    /// Replaces the timers. Those that are new or have moved get `cause`, if its span is recorded, and their `id`.
    pub(crate) fn set_timers(
        &mut self,
        timers: Timers,
        cause: impl FnOnce() -> Option<TraceContext>,
        id: impl Fn(&str) -> WorkId,
    ) {
        if timers == self.timers {
            return;
        }

        let is_same = |name: &String| timers.get(name) == self.timers.get(name);
        self.timer_causes.retain(|name, _| is_same(name));
        self.timer_notes.retain(|name, _| is_same(name));

        let cause = cause().filter(TraceContext::is_sampled);
        for name in timers.keys().filter(|name| !is_same(name)) {
            if let Some(cause) = &cause {
                self.timer_causes.insert(name.clone(), cause.clone());
            }
            self.timer_notes.insert(name.clone(), TimerNotes { id: Some(id(name)), ..TimerNotes::default() });
        }
        self.timers = timers;
    }

    pub(crate) fn remove_timer(&mut self, name: &str) {
        self.timers.remove(name);
        self.timer_data.remove(name);
        self.timer_causes.remove(name);
        self.timer_notes.remove(name);
    }

    /// The change that stores it. A record with nothing but requests expires.
    pub(crate) fn change(&mut self, key: &Arc<str>, runtime: &Runtime) -> Change {
        let is_blank = self.state.is_empty() && self.timers.is_empty();
        self.expires_us = is_blank.then(|| unix_us_in(runtime, BLANK_KEPT));
        Change { key: key.clone(), record: Some(self.encode().into()), due_us: self.due_us() }
    }

    /// When the entity must be woken next.
    pub(crate) fn due_us(&self) -> Option<u64> {
        self.timers.values().copied().min().or(self.expires_us)
    }
}

/// Any value in format 1.
pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    encode_as(FORMAT, value, 0)
}

pub(crate) fn encode_as(format: u8, value: &impl Serialize, bytes_expected: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(bytes_expected + 64);
    bytes.push(format);
    postcard::to_extend(value, bytes).expect("numbers, texts and bytes can be encoded")
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    take(bytes).map(|(value, _)| value)
}

/// A value in format 1, and the bytes behind it.
pub(crate) fn take<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), String> {
    match bytes {
        [FORMAT, fields @ ..] => take_fields(fields),
        [] | [0, ..] => Err("it is damaged: it has no format".to_owned()),
        [later, ..] => {
            Err(format!("it has format {later}, which this release does not read; upgrade Regatta"))
        }
    }
}

pub(crate) fn take_fields<T: DeserializeOwned>(fields: &[u8]) -> Result<(T, &[u8]), String> {
    postcard::take_from_bytes(fields).map_err(|error| format!("it is damaged: {error}"))
}

const FORMAT: u8 = 1;
const WITH_TIMER_DATA: u8 = 2;
/// How long a record with the default state is kept, for the retries of its last requests.
const BLANK_KEPT: Duration = Duration::from_secs(600);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::RequestId;

    #[test]
    fn format_1_stays_readable() {
        let mut requests = Requests::after(5);
        requests.remember(RequestId { stamp_us: 6, runtime: 7, number: 8 }, true, &[0xf5]);
        let timers = [("t".to_owned(), 9)].into();
        let record = Record { state: vec![0x03], timers, requests, ..Record::blank(2, 0) };

        let stored = [1, 2, 1, 0x03, 1, 1, b't', 9, 0, 5, 5, 1, 6, 6, 7, 8, 1, 1, 0xf5];
        assert_eq!(record.encode(), stored);
        assert_eq!(Record::decode(&stored), Ok(record));
    }

    #[test]
    fn the_horizons_of_callers_stay_readable_and_a_record_is_safe_without_them() {
        let id = |stamp_us, runtime| RequestId { stamp_us, runtime, number: stamp_us };
        let mut record = Record::blank(1, 5);
        (60..93).for_each(|stamp_us| record.requests.remember(id(stamp_us, 7), false, &[]));

        let stored = record.encode();
        assert_eq!(record.requests.recall(id(30, 8), true), Recall::New);
        assert_eq!(Record::decode(&stored), Ok(record));

        // This is what an earlier release writes again.
        let without = stored.strip_suffix(&[5, 5, 1, 60, 7, 60]).expect("part 5 of the trailer");
        let mut requests = Record::decode(without).expect("a record").requests;
        requests.remember(id(93, 7), false, &[]);
        assert_eq!(requests.recall(id(30, 8), true), Recall::Forgotten { horizon_us: 61 });
    }

    #[test]
    fn format_2_adds_the_data_of_timers() {
        let stored = [2, 1, 0, 1, 1, b't', 9, 0, 0, 0, 0, 0, 1, 1, b't', 1, 0xf5];
        let record = Record::decode(&stored).expect("a record");
        assert_eq!(record.timer_data, [("t".to_owned(), vec![0xf5].into())].into());
        assert_eq!(record.encode(), stored);
    }

    #[test]
    fn a_timer_keeps_its_cause_until_it_is_moved_or_cancelled() {
        let timers = |list: &[(&str, u64)]| list.iter().map(|(name, at)| ((*name).to_owned(), *at)).collect();
        let cause = |span| TraceContext::new(1, span, 1, "");
        let mut record = Record::decode(&[1, 1, 0, 0, 0, 0, 0, 0, 0]).expect("a record");

        let id = |_: &str| WorkId::from_number(1);
        record.set_timers(
            timers(&[("stays", 1), ("moves", 1), ("untraced", 1), ("ends", 1)]),
            || cause(1),
            id,
        );
        record.set_timers(timers(&[("stays", 1), ("moves", 2), ("untraced", 1)]), || cause(2), id);
        record.set_timers(timers(&[("stays", 1), ("moves", 2), ("untraced", 3)]), || None, id);

        let spans: Vec<_> =
            record.timer_causes.iter().map(|(name, cause)| (&**name, cause.span_id())).collect();
        assert_eq!(spans, [("moves", 2), ("stays", 1)]);
        assert_eq!(Record::decode(&record.encode()), Ok(record));
    }

    #[test]
    fn a_later_format_and_a_damaged_record_are_refused() {
        assert_eq!(
            Record::decode(&[3, 0]),
            Err("it has format 3, which this release does not read; upgrade Regatta".to_owned())
        );
        for damaged in [&[][..], &[0], &[1], &[1, 2, 200]] {
            assert!(Record::decode(damaged).is_err_and(|error| error.contains("damaged")));
        }
    }
}
