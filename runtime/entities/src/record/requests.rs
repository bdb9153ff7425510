//! The recent requests of an entity with their replies, so that each request takes effect once.
//!
//! An entity cannot tell a request that it has forgotten from one that it never saw. So it keeps *horizons*, the latest
//! stamps that it has forgotten, and refuses what is not later. That is safe with any clocks. [`Horizons`] narrows it down
//! to the requests of the same caller, so that a wrong clock does not get requests refused either.
//!
//! A retry may follow any forgotten request. A first attempt can only follow its own retry, which has overtaken it. Such
//! retries are rare, so their horizon lies far back, and a busy entity does not refuse the first attempts of slow callers.

use serde::{Deserialize, Serialize};

use super::horizons::Horizons;
use crate::protocol::RequestId;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Requests {
    /// The latest stamp of a forgotten request.
    horizon_us: u64,
    /// The same for those that were handled as a retry.
    retries_horizon_us: u64,
    count: u32,
    /// [`Entry`] after entry, the oldest first. One buffer takes a third of the memory of a list.
    #[serde(with = "serde_bytes")]
    entries: Vec<u8>,
    /// In the trailer of the record. `None` until a request is forgotten, and after a release without them has written the record.
    #[serde(skip)]
    pub(super) by_caller: Option<Box<Horizons>>,
}

#[derive(Serialize, Deserialize)]
struct Entry<'a> {
    id: RequestId,
    is_retry: bool,
    #[serde(with = "serde_bytes")]
    reply: &'a [u8],
}

/// What an entity knows of a request.
#[derive(Debug, PartialEq)]
pub(crate) enum Recall<'a> {
    New,
    /// It was handled, with this reply.
    Replied(&'a [u8]),
    /// It may have been handled.
    Forgotten {
        horizon_us: u64,
    },
}

impl Requests {
    /// None, with all up to this stamp forgotten.
    pub(crate) const fn after(horizon_us: u64) -> Self {
        Self { horizon_us, retries_horizon_us: horizon_us, count: 0, entries: Vec::new(), by_caller: None }
    }

    pub(crate) fn recall(&self, id: RequestId, is_retry: bool) -> Recall<'_> {
        if !self.entries.is_empty()
            && let Some(entry) = self.iter().find(|entry| entry.id == id)
        {
            return Recall::Replied(entry.reply);
        }
        let horizon_us = if is_retry { self.horizon_us } else { self.retries_horizon_us };
        let may_be_forgotten =
            id.stamp_us <= horizon_us && self.by_caller.as_ref().is_none_or(|it| it.may_have_forgotten(id));
        if may_be_forgotten { Recall::Forgotten { horizon_us } } else { Recall::New }
    }

    /// Adds a request, and forgets the oldest ones above the bounds. The latest one always stays.
    pub(crate) fn remember(&mut self, id: RequestId, is_retry: bool, reply: &[u8]) {
        let mut kept = &self.entries[..];
        while (self.count >= COUNT_MAX || kept.len() + reply.len() > BYTES_MAX)
            && let Ok((oldest, rest)) = postcard::take_from_bytes::<Entry<'_>>(kept)
        {
            self.by_caller
                .get_or_insert_with(|| Box::new(Horizons::after(self.horizon_us)))
                .forget(oldest.id);
            self.horizon_us = self.horizon_us.max(oldest.id.stamp_us);
            if oldest.is_retry {
                self.retries_horizon_us = self.retries_horizon_us.max(oldest.id.stamp_us);
            }
            self.count = self.count.saturating_sub(1);
            kept = rest;
        }

        let entry =
            postcard::to_allocvec(&Entry { id, is_retry, reply }).expect("numbers and bytes can be encoded");

        // A busy entity keeps its buffer, which is too large for the allocator's quick path. It stays about as long as its entries.
        let forgotten = self.entries.len() - kept.len();
        self.entries.drain(..forgotten);
        self.entries.reserve_exact(entry.len());
        self.entries.extend(entry);
        self.entries.shrink_to(self.entries.len() + SPARE_BYTES);
        self.count += 1;
    }

    /// The latest stamp of any request, forgotten or not.
    pub(crate) fn latest_us(&self) -> u64 {
        self.iter().map(|entry| entry.id.stamp_us).fold(self.horizon_us, u64::max)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.entries.len() + self.by_caller.as_deref().map_or(0, Horizons::bytes)
    }

    fn iter(&self) -> impl Iterator<Item = Entry<'_>> {
        let mut left = &self.entries[..];
        std::iter::from_fn(move || {
            let (entry, rest) = postcard::take_from_bytes(left).ok()?;
            left = rest;
            Some(entry)
        })
    }
}

/// Entries differ in length by a few bytes, which is not worth a new buffer.
const SPARE_BYTES: usize = 32;
const COUNT_MAX: u32 = 32;
const BYTES_MAX: usize = 16 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    fn id(stamp_us: u64) -> RequestId {
        RequestId { stamp_us, runtime: 1, number: stamp_us }
    }

    fn after_more_than_fit(first_is_retry: bool) -> Requests {
        let mut requests = Requests::after(0);
        requests.remember(id(100), first_is_retry, b"first");
        (101..=132).for_each(|stamp| requests.remember(id(stamp), false, b"later"));
        requests
    }

    #[test]
    fn the_last_32_are_remembered_and_an_older_retry_is_refused() {
        let requests = after_more_than_fit(false);
        assert_eq!(requests.recall(id(101), true), Recall::Replied(b"later"));
        assert_eq!(requests.recall(id(100), true), Recall::Forgotten { horizon_us: 100 });
        assert_eq!(requests.recall(id(133), true), Recall::New);
        assert_eq!(requests.latest_us(), 132);
    }

    #[test]
    fn a_late_first_attempt_is_refused_only_if_a_retry_may_have_overtaken_it() {
        assert_eq!(after_more_than_fit(false).recall(id(50), false), Recall::New);
        assert_eq!(after_more_than_fit(true).recall(id(100), false), Recall::Forgotten { horizon_us: 100 });
    }

    #[test]
    fn a_large_reply_replaces_all_others() {
        let mut requests = after_more_than_fit(false);
        let large = vec![7; 2 * BYTES_MAX];
        requests.remember(id(200), false, &large);
        assert_eq!(requests.recall(id(200), true), Recall::Replied(&large));
        assert_eq!(requests.recall(id(132), true), Recall::Forgotten { horizon_us: 132 });

        requests.remember(id(201), false, b"small");
        assert!(requests.bytes() < 100);
    }
}
