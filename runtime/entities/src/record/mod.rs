//! What is stored of one entity: one value, so that its state, timers and requests change together.
//!
//! The first byte of a stored record is its format. In format 1, the fields of [`Record`] follow as postcard. Format 2 is
//! only for a record with the data of timers, which follow those. `requests`
//! has the recent requests. A shard has one more record, under the empty key: its [floor](encode_floor).
//!
//! Records, messages and effects may end with [trace contexts](causes).

pub(crate) mod causes;
mod requests;

use std::collections::BTreeMap;

use regatta::telemetry::TraceContext;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

pub(crate) use requests::{Recall, Requests};

/// The timers of an entity: when each is due, in microseconds since 1970.
pub(crate) type Timers = BTreeMap<String, u64>;

/// The data of those timers that have any, in CBOR.
pub(crate) type TimerData = BTreeMap<String, ByteBuf>;

/// The contexts of those timers that were set within a distributed trace.
pub(crate) type TimerCauses = BTreeMap<String, TraceContext>;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Record {
    /// The [`Entity::VERSION`](crate::Entity::VERSION) of the state.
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
}

impl Record {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let bytes_expected = self.state.len() + self.requests.bytes();
        let bytes = if self.timer_data.is_empty() {
            encode_as(FORMAT, self, bytes_expected)
        } else {
            encode_as(WITH_TIMER_DATA, &(self, &self.timer_data), bytes_expected)
        };
        causes::append(bytes, Some(&self.timer_causes).filter(|causes| !causes.is_empty()))
    }

    /// # Errors
    /// Why these bytes are no record that this release reads.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let ((record, timer_data), rest) = match bytes {
            [WITH_TIMER_DATA, fields @ ..] => take_fields(fields)?,
            _ => take(bytes).map(|(record, rest)| ((record, TimerData::new()), rest))?,
        };
        Ok(Self { timer_data, timer_causes: causes::read(rest).unwrap_or_default(), ..record })
    }

    /// Replaces the timers. Those that are new or have moved get `cause`, if its span is recorded.
    pub(crate) fn set_timers(&mut self, timers: Timers, cause: impl FnOnce() -> Option<TraceContext>) {
        if timers == self.timers {
            return;
        }

        let is_same = |name: &String| timers.get(name) == self.timers.get(name);
        self.timer_causes.retain(|name, _| is_same(name));
        if let Some(cause) = cause().filter(TraceContext::is_sampled) {
            let set = timers.keys().filter(|name| !is_same(name));
            self.timer_causes.extend(set.map(|name| (name.clone(), cause.clone())));
        }
        self.timers = timers;
    }

    /// When the entity must be woken next.
    pub(crate) fn due_us(&self) -> Option<u64> {
        self.timers.values().copied().min().or(self.expires_us)
    }
}

/// The latest stamp of a request in any deleted record of a shard. An entity without a record has forgotten those up to it.
pub(crate) fn encode_floor(floor_us: u64) -> Vec<u8> {
    encode(&floor_us)
}

pub(crate) fn decode_floor(bytes: &[u8]) -> Result<u64, String> {
    decode(bytes)
}

/// Any value in format 1.
pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    encode_as(FORMAT, value, 0)
}

fn encode_as(format: u8, value: &impl Serialize, bytes_expected: usize) -> Vec<u8> {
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

fn take_fields<T: DeserializeOwned>(fields: &[u8]) -> Result<(T, &[u8]), String> {
    postcard::take_from_bytes(fields).map_err(|error| format!("it is damaged: {error}"))
}

const FORMAT: u8 = 1;
const WITH_TIMER_DATA: u8 = 2;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::RequestId;

    #[test]
    fn format_1_stays_readable() {
        let mut requests = Requests::after(5);
        requests.remember(RequestId { stamp_us: 6, runtime: 7, number: 8 }, true, &[0xf5]);
        let timers = [("t".to_owned(), 9)].into();
        let record = Record {
            version: 2,
            state: vec![0x03],
            timers,
            expires_us: None,
            requests,
            timer_data: TimerData::new(),
            timer_causes: TimerCauses::new(),
        };

        let stored = [1, 2, 1, 0x03, 1, 1, b't', 9, 0, 5, 5, 1, 6, 6, 7, 8, 1, 1, 0xf5];
        assert_eq!(record.encode(), stored);
        assert_eq!(Record::decode(&stored), Ok(record));
        assert_eq!((encode_floor(9), decode_floor(&[1, 9])), (vec![1, 9], Ok(9)));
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

        record.set_timers(timers(&[("stays", 1), ("moves", 1), ("untraced", 1), ("ends", 1)]), || cause(1));
        record.set_timers(timers(&[("stays", 1), ("moves", 2), ("untraced", 1)]), || cause(2));
        record.set_timers(timers(&[("stays", 1), ("moves", 2), ("untraced", 3)]), || None);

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
